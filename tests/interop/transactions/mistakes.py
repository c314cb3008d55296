"""Mistakes with ORMs, asyncio and the barrier that generated programs do not make: mistakes.py API POSTGRES SOCKET"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import signal
import sys
import threading
import uuid
import warnings
from collections.abc import AsyncIterator, Callable, Iterator

import asyncpg
import django.db
import psycopg
import pymysql
import sqlalchemy
from quorate import aio, barrier
from quorate.tx import BranchEndedError, Coordinator, TransactionError
from sqlalchemy import event, orm
from sqlalchemy.ext.asyncio import AsyncSession
from transactions import connections
from transactions.cancellations import cancelled_at
from transactions.connections import IDS, Entry
from transactions.faults import Proxy
from transactions.scenarios import BANK, SHOP, URL, coordinator, databases, expect, insert, tally


@contextlib.contextmanager
def both() -> Iterator[tuple[orm.Session, orm.Session, Callable[[], None]]]:
    with orm.Session(BANK) as bank, orm.Session(SHOP) as shop, coordinator.transaction() as tx:
        yield tx.enlist("bank", bank), tx.enlist("shop", shop), tx.prepare


def sessions() -> None:
    with expect("a hook that fails after the commit", [-3, 0]), orm.Session(BANK) as session:
        session.add(entry := Entry(id=next(IDS), amount=0))
        session.commit()
        event.listen(session, "after_commit", lambda _: 1 / 0, once=True)
        for _ in range(3):
            with coordinator.transaction() as tx:
                tx.enlist("bank", session)
                entry.amount -= 1
    for hook, change, error in ("before_flush", [1, -1], None), ("before_commit", [0, 0], TransactionError):
        with expect(f"a {hook} hook that writes to another session", change, error), both() as (bank, shop, _):
            event.listen(shop, hook, lambda *_, bank=bank: bank.add(Entry(id=next(IDS), amount=1)), once=True)
            shop.add(Entry(id=next(IDS), amount=-1))
    with expect("a change after prepare", [0, 0], TransactionError), both() as (bank, _, prepare):
        bank.add(entry := Entry(id=next(IDS), amount=0))
        prepare()
        entry.amount = 1
    with expect("a second engine", [0, 0], ValueError), orm.Session(SHOP, binds={Entry: BANK}) as session:
        session.get(Entry, 1)
        with coordinator.transaction() as tx:
            tx.enlist("shop", session).add(Entry(id=next(IDS), amount=1))
    with (
        expect("the session's connection after a rollback", [0, 0], BranchEndedError),
        SHOP.connect() as connection,
        orm.Session(connection) as session,
        coordinator.transaction() as tx,
    ):
        tx.enlist("shop", session).rollback()
        connection.exec_driver_sql(insert(1))
        connection.commit()


def objects_after_a_commit() -> None:
    """Hooks and the program see the objects in the same states as after `session.commit()`."""

    def states(uses_block: bool) -> list[object]:
        def note(*_: object) -> None:
            seen.append([(one.expired, one.detached) for one in map(orm.attributes.instance_state, entries)])

        seen: list[object] = []
        with orm.Session(BANK) as session:
            session.add_all(entries := [Entry(id=next(IDS), amount=0) for _ in range(2)])
            session.commit()
            event.listen(session, "after_commit", note)
            with contextlib.ExitStack() as stack:
                if uses_block:
                    stack.enter_context(coordinator.transaction()).enlist("bank", session)
                else:
                    stack.callback(session.commit)
                session.refresh(entries[0])
                session.delete(entries[1])
            note()
        return seen

    tally.same("the objects after a commit", states(False), states(True))
    with expect("a hook that changes an object", [0, 5]), orm.Session(BANK) as bank, orm.Session(SHOP) as shop:
        with coordinator.transaction() as tx:
            event.listen(tx.enlist("bank", bank), "after_commit", lambda _: setattr(entries[0], "amount", 5))
            tx.enlist("shop", shop).add_all(entries := [Entry(id=next(IDS), amount=0) for _ in range(2)])
        tally.same("the other object expires", False, "amount" in vars(entries[1]))
        shop.commit()


def django_connections() -> None:
    shop = django.db.connections["shop"]
    with expect("Django after prepare", [0, 0], BranchEndedError), coordinator.transaction() as tx:
        tx.enlist("shop", shop).cursor().execute(insert(1))
        tx.prepare()
        shop.cursor().execute(insert(1))
    with expect("Django connects again", [0, 0], BranchEndedError), coordinator.transaction() as tx:
        tx.enlist("shop", shop).close()
        shop.connect()
        shop.cursor().execute(insert(1))


def another_database() -> None:
    other = psycopg.connect(databases.postgres, dbname="template1", autocommit=True)
    with expect("another database", [0, 0], psycopg.Error), coordinator.transaction() as tx:
        tx.enlist("bank", other).execute("CREATE TABLE stray (a INT)")
    prepared = other.execute("SELECT count(*) FROM pg_prepared_xacts WHERE database = 'template1'")
    tally.same("no branch is left there", (0,), prepared.fetchone())


async def cancellations(driver: str) -> None:
    """Cancels a block twice, at each of its suspensions in turn."""
    engine, client = databases.async_engine(driver), aio.Coordinator(URL)
    for uses_session in False, True:
        for turns in itertools.count():
            key = uuid.uuid4().hex
            async with AsyncSession(engine) if uses_session else checked_afterwards(driver) as target:
                outcome = await asyncio.create_task(cancelled_at(range(turns, turns + 2), write(client, key, target)))
            tally.same(f"the outcome after turn {turns}", True, outcome in ("cancelled", "committed", "returned"))
            if outcome == "cancelled":
                # The same key waits for the first transaction to end, and fails if that has committed.
                with expect(f"a cancellation after turn {turns}", [0, 0]), coordinator.transaction(key=key):
                    pass
            if outcome == "returned":
                break
    await engine.dispose()


@contextlib.asynccontextmanager
async def checked_afterwards(driver: str) -> AsyncIterator[psycopg.AsyncConnection | asyncpg.Connection]:
    """The connection must end up closed, or commit its writes as it did before."""
    raw: psycopg.AsyncConnection | asyncpg.Connection
    if driver == "asyncpg":
        yield (raw := await asyncpg.connect(**databases.for_asyncpg()))
        is_closed = raw.is_closed()
        if is_closed:
            with expect("a closed connection of asyncpg", [0, 0], ConnectionError):
                async with aio.Coordinator(URL).transaction() as tx:
                    await tx.enlist("bank", raw)
    else:
        yield (raw := await psycopg.AsyncConnection.connect(databases.postgres, autocommit=True))
        is_closed = raw.closed
    if not is_closed:
        with expect(f"{driver} after a cancellation", [3, 0]):
            async with raw.transaction():
                await raw.execute(insert(1))
            await raw.execute(insert(2))
    await raw.close()


async def write(
    client: aio.Coordinator, key: str, target: AsyncSession | psycopg.AsyncConnection | asyncpg.Connection
) -> str:
    tx = None
    try:
        async with client.transaction(key=key, timeout=3) as tx:
            await tx.enlist("bank", target)
            if isinstance(target, AsyncSession):
                target.add(Entry(id=next(IDS), amount=0))
            else:
                await target.execute(insert(0))
    except (asyncio.CancelledError, psycopg.Error, sqlalchemy.exc.DBAPIError):
        return "cancelled" if tx is None or tx.outcome == "aborted" else tx.outcome
    return "returned"


def a_signal_during_begin(kind: type[BaseException]) -> None:
    """The block has no handle on its transaction yet, which must not keep the key."""
    proxy, key, has_struck = Proxy(), uuid.uuid4().hex, threading.Event()

    def handler(*_: object) -> None:
        has_struck.set()
        raise kind("a signal")

    def interrupt() -> None:
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGALRM)
        has_struck.wait()

    signal.signal(signal.SIGALRM, handler)
    proxy.after_begin = interrupt
    with proxy.serving(URL) as url, contextlib.suppress(kind), Coordinator(url).transaction(key=key, timeout=600):
        tally.fail(f"{kind} has not interrupted the begin")
    with expect(f"the key after {kind}", [0, 0]), Coordinator(URL, patience=1).transaction(key=key, timeout=5):
        pass


def refusals() -> None:
    """Each try changes nothing in the end, so its cancel must do nothing."""
    for connection in databases.bank(), databases.shop():
        barrier.create_table(connection)
        taken, cursor = next(IDS), connection.cursor()
        cursor.execute(insert(0, taken))
        connection.commit()
        tries = [["SAVEPOINT s", insert(-1), insert(-1, taken), "ROLLBACK TO SAVEPOINT s"]]
        if not isinstance(connection, psycopg.Connection):
            tries += [[insert(-1, taken)], [insert(-1, taken).replace("INSERT", "INSERT IGNORE")]]
        for statements in tries:
            headers = {"Quorate-Transaction": uuid.uuid4().hex, "Quorate-Step": "s"}
            with expect(f"the refusal {statements}", [0, 0]):
                for action, work in ("try", statements), ("cancel", [insert(1)]):
                    with barrier.barrier(connection, headers | {"Quorate-Action": action}) as is_new:
                        for statement in work if is_new else []:
                            with contextlib.suppress(psycopg.IntegrityError, pymysql.IntegrityError):
                                cursor.execute(statement)
    shop, headers = databases.shop(), {"Quorate-Transaction": "t", "Quorate-Step": "s", "Quorate-Action": "try"}
    with expect("a rollback after a commit", [0, 0], BranchEndedError), barrier.barrier(shop, headers):
        shop.cursor().execute(insert(1))
        shop.commit()
        shop.rollback()
    with expect("autocommit in the barrier", [0, 0], RuntimeError), barrier.barrier(shop, headers):
        shop.cursor().execute(insert(1))
        shop.autocommit(True)


def main() -> int:
    logging.disable()
    warnings.simplefilter("ignore")
    connections.configure_django(databases, "psycopg")
    sessions()
    objects_after_a_commit()
    django_connections()
    another_database()
    for driver in "psycopg", "asyncpg":
        asyncio.run(cancellations(driver))
    for kind in KeyboardInterrupt, TimeoutError:
        a_signal_during_begin(kind)
    refusals()
    print(f"mistakes: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
