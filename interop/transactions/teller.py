"""Transfers money endlessly, and prints each outcome: teller.py NUMBER POSTGRES MARIADB_SOCKET SERVICE URL..."""

from __future__ import annotations

import contextlib
import itertools
import random
import sys
import time

import psycopg
import pymysql
from quorate.tx import AlreadyCommittedError, Call, Coordinator, OutcomeUnknownError, Step, TransactionError

ACCOUNTS = 20


def work(name: str, amount: int) -> list[str]:
    return [
        f"UPDATE accounts SET balance = balance + {amount} WHERE id = {random.randrange(ACCOUNTS)}",
        f"INSERT INTO transfers VALUES ('{name}')",
    ]


def transfer(coordinator: Coordinator, name: str, key: str | None) -> str:
    amount, closes = random.randint(1, 20), random.random() < 0.5
    try:
        with (
            contextlib.closing(psycopg.connect(sys.argv[2])) as bank,
            contextlib.ExitStack() as stack,
            coordinator.transaction(timeout=3, key=key) as tx,
        ):
            branch = pymysql.connect(unix_socket=sys.argv[3], user="root", database="bank")
            stack.callback(lambda: branch.close() if branch.open else None)
            for statement in work(name, -amount):
                tx.enlist("bank", bank).execute(statement)
            for statement in work(name, amount):
                tx.enlist("branch", branch).cursor().execute(statement)
            if closes:
                tx.prepare()
                bank.close()
                branch.close()
    except AlreadyCommittedError:
        return "committed before"
    except OutcomeUnknownError:
        return "unknown"
    except (psycopg.IntegrityError, pymysql.IntegrityError):
        return "ran again after its commit"
    except (TransactionError, psycopg.Error, pymysql.Error):
        return "aborted"
    return "committed"


def submit(coordinator: Coordinator, name: str) -> str:
    """The teller often does not wait for the saga."""
    amount, steps = random.randint(1, 20), []
    for step, change in (("take", -amount), ("give", amount)):
        call = Call(sys.argv[4], [name, random.randrange(ACCOUNTS), change])
        steps.append(Step(step, call, cancel=call))
    try:
        state = coordinator.saga_state(coordinator.submit(steps), wait=random.choice([0, 2]))
    except TransactionError:
        return "unknown"
    return state if state in ("committed", "aborted") else "unknown"


def main() -> None:
    number = int(sys.argv[1])
    random.seed(number)
    coordinators = [Coordinator(*urls) for urls in (sys.argv[5:], sys.argv[:4:-1])]
    for count in itertools.count():
        name = f"{number}-{count}" + ("-saga" if count % 4 == 2 else "")
        key = name if count % 4 == 0 else None
        print(name, "begins", flush=True)
        outcome = submit(coordinators[0], name) if name.endswith("saga") else transfer(coordinators[0], name, key)
        # The other server must know the key.
        if key and outcome == "committed" and (again := transfer(coordinators[1], name, key)).startswith("ran"):
            outcome = again
        print(name, outcome, flush=True)
        if outcome != "committed":
            time.sleep(0.05)


if __name__ == "__main__":
    main()
