"""Transfers money in an endless loop, and prints each outcome: teller.py NUMBER POSTGRES MARIADB_SOCKET URL..."""

from __future__ import annotations

import contextlib
import itertools
import random
import sys
import time

import psycopg
import pymysql
from quorate.tx import AlreadyCommittedError, Coordinator, OutcomeUnknownError, TransactionError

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


def main() -> None:
    number = int(sys.argv[1])
    random.seed(number)
    coordinators = [Coordinator(*urls) for urls in (sys.argv[4:], sys.argv[:3:-1])]
    for count in itertools.count():
        name = f"{number}-{count}"
        key = name if count % 4 == 0 else None
        print(name, "begins", flush=True)
        outcome = transfer(coordinators[0], name, key)
        # The other server must know the key.
        if key and outcome == "committed" and (again := transfer(coordinators[1], name, key)).startswith("ran"):
            outcome = again
        print(name, outcome, flush=True)
        if outcome != "committed":
            time.sleep(0.05)


if __name__ == "__main__":
    main()
