"""Transfers money endlessly, and prints each outcome: teller.py NUMBER POSTGRES MARIADB_SOCKET SERVICE URL..."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import random
import sys
import time

import asyncpg
import MySQLdb
import psycopg
import psycopg2
import pymysql
from quorate import aio
from quorate.tx import AlreadyCommittedError, Call, Coordinator, OutcomeUnknownError, Step, TransactionError
from transactions import dtm_accounts
from transactions.dtm_caller import DtmCaller

ACCOUNTS = 20
# A paused teller would otherwise keep an account locked, and soon block all others.
IDLE_LIMIT = "SET LOCAL idle_in_transaction_session_timeout = '3s'"
DRIVERS = ["psycopg", "psycopg2", "async-psycopg", "asyncpg"]
KINDS = [*DRIVERS, "key", "saga", "block-message", "local-message", "dtm-saga", "dtm-msg", "dtm-tcc", "dtm-xa"]
FAILURES: tuple[type[Exception], ...] = TransactionError, psycopg.Error, psycopg2.Error, pymysql.Error, MySQLdb.Error
# asyncpg has no common base class, and passes on the errors of its socket.
FAILURES += asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError, OSError
ASYNC_COORDINATOR = aio.Coordinator(*sys.argv[5:])


def work(name: str, amount: int) -> list[str]:
    return [
        f"UPDATE accounts SET balance = balance + {amount} WHERE id = {random.randrange(ACCOUNTS)}",
        f"INSERT INTO transfers VALUES ('{name}')",
    ]


def connect_branch(driver: str) -> pymysql.Connection:
    """The kind `psycopg2` uses mysqlclient, and all others use PyMySQL."""
    if driver == "psycopg2":
        return MySQLdb.connect(unix_socket=sys.argv[3], user="root", database="bank")
    return pymysql.connect(unix_socket=sys.argv[3], user="root", database="bank")


def run_block(coordinator: Coordinator, name: str, key: str | None, driver: str) -> None:
    amount, closes = random.randint(1, 20), random.random() < 0.5
    connect = psycopg2.connect if driver == "psycopg2" else psycopg.connect
    with (
        contextlib.closing(connect(sys.argv[2])) as bank,
        contextlib.ExitStack() as stack,
        coordinator.transaction(timeout=3, key=key) as tx,
    ):
        branch = connect_branch(driver)
        stack.callback(lambda: branch.close() if branch.open else None)
        for statement in work(name, -amount):
            tx.enlist("bank", bank).cursor().execute(statement)
        for statement in work(name, amount):
            tx.enlist("branch", branch).cursor().execute(statement)
        if closes:
            tx.prepare()
            bank.close()
            branch.close()


async def run_async_block(name: str, driver: str) -> None:
    amount = random.randint(1, 20)
    bank: asyncpg.Connection | psycopg.AsyncConnection
    async with contextlib.AsyncExitStack() as stack:
        if driver == "asyncpg":
            parameters = dict(pair.split("=") for pair in sys.argv[2].split())
            bank = await asyncpg.connect(database=parameters.pop("dbname"), **parameters)
        else:
            bank = await psycopg.AsyncConnection.connect(sys.argv[2])
        stack.push_async_callback(bank.close)
        branch = connect_branch(driver)
        stack.callback(lambda: branch.close() if branch.open else None)
        async with ASYNC_COORDINATOR.transaction(timeout=3) as tx:
            await tx.enlist("bank", bank)
            for statement in work(name, -amount):
                await bank.execute(statement)
            await tx.enlist("branch", branch)
            for statement in work(name, amount):
                branch.cursor().execute(statement)


def transfer(coordinator: Coordinator, name: str, key: str | None, driver: str = "psycopg") -> str:
    try:
        if driver.startswith("async"):
            asyncio.run(run_async_block(name, driver))
        else:
            run_block(coordinator, name, key, driver)
    except AlreadyCommittedError:
        return "committed before"
    except OutcomeUnknownError:
        return "unknown"
    except (psycopg.IntegrityError, pymysql.IntegrityError):
        return "ran again after its commit"
    except FAILURES:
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


def send_message(coordinator: Coordinator, name: str, is_local: bool) -> str:
    """Takes the money itself, and has a message give it."""
    amount = random.randint(1, 20)
    steps = [Step("deliver", Call(sys.argv[4], [name, random.randrange(ACCOUNTS), amount]))]
    try:
        with contextlib.closing(psycopg.connect(sys.argv[2])) as bank, contextlib.ExitStack() as stack:
            if is_local:
                stack.enter_context(coordinator.message(bank, steps, check=sys.argv[4], check_after=2))
                bank.execute(IDLE_LIMIT)
            else:
                tx = stack.enter_context(coordinator.transaction(timeout=3))
                tx.enlist("bank", bank)
                tx.submit(steps)
            dtm_accounts.move(bank, name, random.randrange(ACCOUNTS), -amount)
            if amount > dtm_accounts.AMOUNT_MAX:
                raise TransactionError  # noqa: TRY301
    except OutcomeUnknownError:
        return "unknown"
    except (TransactionError, psycopg.Error):
        return "aborted"
    return "committed"


def call_dtm(name: str, mode: str) -> str:
    caller, amount = DtmCaller(sys.argv[5:], sys.argv[4], name, mode), random.randint(1, 20)
    take, give = ((random.randrange(ACCOUNTS), change) for change in (-amount, amount))

    def commit_locally() -> bool:
        with contextlib.suppress(psycopg.Error), contextlib.closing(psycopg.connect(sys.argv[2])) as bank:
            bank.execute(IDLE_LIMIT)
            if dtm_accounts.is_new(bank, name, "00", "msg", "msg") and amount <= dtm_accounts.AMOUNT_MAX:
                dtm_accounts.move(bank, name, *take)
                bank.commit()
                return True
        return False

    if mode == "msg":
        return caller.message(give, commit_locally)
    return caller.saga([take, give]) if mode == "saga" else caller.branches([take, give])


def run(coordinators: list[Coordinator], name: str, kind: str) -> str:
    if kind.startswith("dtm-"):
        return call_dtm(name, kind.removeprefix("dtm-"))
    if kind.endswith("message"):
        return send_message(coordinators[0], name, kind == "local-message")
    if kind == "saga":
        return submit(coordinators[0], name)
    if kind in DRIVERS:
        return transfer(coordinators[0], name, None, kind)
    outcome = transfer(coordinators[0], name, name)
    # The other server must know the key.
    if outcome == "committed" and (again := transfer(coordinators[1], name, name)).startswith("ran"):
        return again
    return outcome


def main() -> None:
    number = int(sys.argv[1])
    random.seed(number)
    coordinators = [Coordinator(*urls) for urls in (sys.argv[5:], sys.argv[:4:-1])]
    for count, kind in enumerate(itertools.cycle(random.sample(KINDS, len(KINDS)))):
        name = f"{number}-{count}:{kind}"
        print(name, "begins", flush=True)
        outcome = run(coordinators, name, kind)
        print(name, outcome, flush=True)
        if outcome != "committed":
            time.sleep(0.05)


if __name__ == "__main__":
    main()
