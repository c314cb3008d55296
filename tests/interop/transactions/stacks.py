"""Open sessions, drivers' settings, Django's views and the test mode: stacks.py API POSTGRES SOCKET PGBOUNCER_PORT"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys
import tempfile
import unittest
import urllib.request
import uuid
from collections.abc import Callable, Iterator, Sequence
from unittest import mock

import asyncpg
import django.test
import psycopg2
import sqlalchemy
from django.core.exceptions import ImproperlyConfigured
from django.db import IntegrityError, connections, transaction
from django.http import Http404, HttpResponse
from harness import free_ports
from quorate import aio, barrier, testing
from quorate._api import Api
from quorate._sync import result
from quorate.django import atomic
from quorate.tx import (
    AbortedError,
    AlreadyCommittedError,
    BranchEndedError,
    Call,
    Coordinator,
    PartlyCommittedError,
    Step,
    Transaction,
    TransactionError,
    UnavailableError,
)
from sqlalchemy import orm, text
from sqlalchemy.ext.asyncio import AsyncSession
from transactions.connections import IDS, Databases, Entry, ShopEntry, configure_django
from transactions.frameworks import MIDDLEWARE, in_test_mode, site
from transactions.scenarios import BANK, SHOP, URL, admins, coordinator, databases, expect, insert, tally


def new_call() -> dict[str, str]:
    return {"Quorate-Transaction": uuid.uuid4().hex, "Quorate-Step": "s", "Quorate-Action": "try"}


async def open_sessions() -> None:
    """The branch keeps the session's objects, locks, settings and isolation level."""
    admins[0].run(insert(0, key := next(IDS)))
    blocking = [BANK, sqlalchemy.create_engine("postgresql+psycopg2://", creator=databases.bank2)]
    engines = [databases.async_engine(driver, poolclass=sqlalchemy.NullPool) for driver in ("psycopg", "asyncpg")]
    sessions: list[orm.Session | AsyncSession] = [*map(orm.Session, blocking), *map(AsyncSession, engines)]
    for session in sessions:
        connection: object = session.connection(execution_options={"isolation_level": "SERIALIZABLE"})
        await result(connection)
        await result(session.execute(text("SET LOCAL app.tenant = '7'")))
        user = await result(session.get(Entry, key, with_for_update=True))
        assert isinstance(user, Entry)
        with expect(f"a session that has read, in {session.get_bind()}", [1, 0]):
            async with aio.Coordinator(URL).transaction() as tx:
                await tx.enlist("bank", session)
                query = text("SELECT current_setting('transaction_isolation') || current_setting('app.tenant')")
                tally.same("its settings", "serializable7", await result(session.scalar(query)))
                unlocked = admins[0].run(f"SELECT id FROM entries WHERE id = {key} FOR UPDATE SKIP LOCKED")
                tally.same("its lock", 0, unlocked)
                user.amount += 1
        await result(session.close())


def session_with_binds() -> None:
    """Neither engine is the session's default."""

    @contextlib.contextmanager
    def block(*names: str) -> Iterator[orm.Session]:
        with coordinator.transaction() as tx:
            for name in names:
                tx.enlist(name, session, bind=engines[name])
            yield session

    def transfer() -> None:
        session.add_all([Entry(id=next(IDS), amount=-1), ShopEntry(id=next(IDS), amount=1)])

    engines, session = {"bank": BANK, "shop": SHOP}, orm.Session(binds={Entry: BANK, ShopEntry: SHOP})
    commits: list[object] = []
    sqlalchemy.event.listen(session, "after_commit", commits.append)
    for names in ("bank", "shop"), ("shop", "bank", "shop"):
        session.get(Entry, 0)
        with expect(f"binds in the order {names}", [-1, 1]), block(*names):
            transfer()
        with expect("binds and an exception", [0, 0], sqlalchemy.exc.DBAPIError), block(*names):
            transfer()
            session.flush()
            session.execute(text("SELECT nonsense"), bind_arguments={"bind": SHOP})
        with expect("binds and a rollback", [0, 0], BranchEndedError), block(*names):
            transfer()
            session.flush()
            session.rollback()
        for name, kill in ("bank", "SELECT pg_terminate_backend(pg_backend_pid())"), ("shop", "KILL CONNECTION_ID()"):
            with expect(f"binds and a lost connection to {name}", [0, 0], Exception), block(*names):
                transfer()
                session.flush()
                with contextlib.suppress(Exception):
                    session.execute(text(kill), bind_arguments={"bind": engines[name]})
    tally.same("one event for each commit", 2, len(commits))
    with expect("binds and a savepoint", [-1, 1]), block("bank", "shop"):
        transfer()
        savepoint = session.begin_nested()
        transfer()
        session.flush()
        savepoint.rollback()
    with expect("an engine that is not enlisted", [0, 0], BranchEndedError), block("bank"):
        transfer()
    session.get(Entry, 0)
    with expect("a statement on an open engine that is not enlisted", [0, 0], TransactionError), block("shop"):
        session.execute(text(f"{insert(1)}; COMMIT"), bind_arguments={"bind": BANK})
    session.execute(text(insert(1)), bind_arguments={"bind": BANK})
    with expect("an earlier write on an engine that is not enlisted", [0, 0], TransactionError), block("shop"):
        pass
    with expect("binds without bind", [0, 0], ValueError), coordinator.transaction() as tx:
        tx.enlist("bank", session)
    with expect("one engine under two names", [0, 0], ValueError), coordinator.transaction() as tx:
        tx.enlist("bank", session, bind=BANK)
        tx.enlist("shop", session, bind=BANK)
    with expect("binds after all these mistakes", [-1, 1]), block("bank", "shop"):
        transfer()
    with expect("binds with one engine", [1, 0]), orm.Session(binds={Entry: BANK}) as one:
        barrier.handle(one, new_call(), lambda: one.add(Entry(id=next(IDS), amount=1)))


async def async_session_with_binds() -> None:
    """Both engines connect to the bank, as two branches."""
    engines = [databases.async_engine(driver, poolclass=sqlalchemy.NullPool) for driver in ("psycopg", "asyncpg")]
    for error in None, LookupError:
        with expect("an AsyncSession with binds", [0 if error else 3, 0], error):
            async with (
                AsyncSession(binds={Entry: engines[0], ShopEntry: engines[1]}) as session,
                aio.Coordinator(URL).transaction() as tx,
            ):
                for engine in engines:
                    await tx.enlist("bank", session, bind=engine)
                session.add_all([Entry(id=next(IDS), amount=1), ShopEntry(id=next(IDS), amount=2)])
                await session.flush()
                if error:
                    raise error


def round_trips() -> None:
    bank, shop, client = databases.bank(), databases.shop(), Coordinator(URL)

    def transfer() -> None:
        with client.transaction() as tx:
            tx.enlist("bank", bank).execute(insert(-1))
            tx.enlist("shop", shop).cursor().execute(insert(1))

    transfer()
    # On a busy machine, the reservation could expire.
    with mock.patch("quorate._client._RESERVATION_MAX", 30), tempfile.TemporaryFile("w+") as trace:
        bank.pgconn.trace(trace.fileno())
        with expect("a transfer", [-1, 1]), mock.patch.object(Api, "ask", autospec=True, side_effect=Api.ask) as ask:
            transfer()
        bank.pgconn.untrace()
        trace.seek(0)
        tally.same("its requests", 2, ask.call_count)
        tally.same("its round trips to PostgreSQL", 3, trace.read().count("ReadyForQuery"))
    with expect("a reserved branch that is not used", [1, 0]), client.transaction() as tx:
        tx.enlist("bank", bank).execute(insert(1))
    with (
        expect("an expired reservation", [0, 0], AbortedError),
        mock.patch("quorate._client._RESERVATION_MAX", 0),
        client.transaction() as tx,
    ):
        abort(tx)
        tx.enlist("bank", bank)
        tally.fail("a branch has begun long after the abort")


def abort(tx: Transaction) -> None:
    urllib.request.urlopen(f"{URL}/v1/transactions/{tx.id}/abort", b"").close()


async def a_forgotten_await() -> None:
    with expect("a forgotten await", [0, 0], TransactionError):
        async with aio.Coordinator(URL).transaction() as tx:
            (await tx.enlist("bank", databases.bank())).execute(insert(1))
            call = tx.enlist("shop", databases.shop())
    call.close()


def refused_sessions() -> None:
    """A refusal leaves the session's transaction as it is."""

    def refused(what: str, name: str, session: orm.Session, error: type[Exception] = ValueError) -> None:
        session.execute(text(insert(1, key := next(IDS))))
        with expect(what, [0, 0], error), coordinator.transaction() as tx:
            tx.enlist(name, session)
        tally.same(f"the write before {what}", True, session.get(Entry, key) is not None)

    with orm.Session(SHOP) as session:
        refused("an open transaction in MariaDB", "shop", session)
    with orm.Session(BANK) as session:
        refused("a session that has written", "bank", session)
    with expect("an unflushed change", [0, 0], ValueError), orm.Session(BANK) as session:
        session.execute(text("SELECT 1"))
        session.add(Entry(id=next(IDS), amount=1))
        with coordinator.transaction() as tx:
            tx.enlist("bank", session)
    with orm.Session(BANK) as session:
        session.begin_nested()
        refused("a savepoint", "bank", session)
    with BANK.connect() as connection, orm.Session(connection) as session:
        connection.begin()
        refused("a connection's transaction", "bank", session)
    with expect("the outer block", [1, 0]), orm.Session(BANK) as session, coordinator.transaction() as tx:
        refused("a second block", "bank", tx.enlist("bank", session))
    with expect("a write before the barrier", [0, 0], ValueError), orm.Session(BANK) as session:
        session.execute(text(insert(1)))
        barrier.handle(session, new_call(), lambda: 200)
    with orm.Session(BANK) as session, mock.patch.object(orm.SessionTransaction, "_prepare_impl"):
        del orm.SessionTransaction._prepare_impl
        refused("a missing private member", "bank", session, TypeError)


def psycopg2_settings() -> None:
    for autocommit in False, True:
        connection = databases.bank2(autocommit)
        connection.isolation_level = "SERIALIZABLE"
        cursor, query = connection.cursor(), "SHOW transaction_isolation"
        with expect("psycopg2 inside its own block", [3, 0]), connection:
            with coordinator.transaction() as tx:
                tx.enlist("bank", connection)
                cursor.execute(f"{insert(1)}; {query}")
                tally.same("the level in the block", ("serializable",), cursor.fetchone())
            cursor.execute(insert(2))
        with expect("an older cursor after ROLLBACK", [0, 0], psycopg2.Error), coordinator.transaction() as tx:
            tx.enlist("bank", connection)
            cursor.execute("ROLLBACK")
            cursor.execute(insert(1))
        cursor.execute(query)
        tally.same(
            "its settings afterwards", (autocommit, ("serializable",)), (connection.autocommit, cursor.fetchone())
        )
        connection.close()


async def behind_pgbouncer() -> None:
    """No setting may stay on the pooler's connections, or the last writes would fail."""
    pooler = Databases(f"host=127.0.0.1 port={sys.argv[4]} user=postgres dbname=postgres", "")
    blocking = psycopg2.connect(pooler.postgres)
    raw = await asyncpg.connect(**pooler.for_asyncpg() | {"server_settings": {}})
    with expect("both drivers behind PgBouncer", [3, 0]):
        async with aio.Coordinator(URL).transaction() as tx:
            (await tx.enlist("bank", blocking)).cursor().execute(insert(1))
            await (await tx.enlist("bank", raw)).execute(insert(2))
    engine = sqlalchemy.create_engine("postgresql+psycopg2://", creator=lambda: blocking)
    with expect("ROLLBACK behind PgBouncer", [4, 0], PartlyCommittedError), coordinator.transaction() as block:
        (session := block.enlist("bank", orm.Session(engine))).execute(text("ROLLBACK"))
        for _ in range(4):
            await raw.execute(insert(1))
        session.execute(text(insert(8)))
    await raw.close()


def write_both() -> None:
    for alias in "bank", "shop":
        connections[alias].cursor().execute(insert(1))


def view_that(action: Callable[[], object], status: int = 200) -> Callable[[object], HttpResponse]:
    def view(_: object) -> HttpResponse:
        write_both()
        action()
        return HttpResponse(status=status)

    return view


class HandlesExceptions:
    def __init__(self, get_response: Callable[[object], object]) -> None:
        self._get_response = get_response

    def __call__(self, request: object) -> object:
        return self._get_response(request)

    def process_exception(self, *_: object) -> HttpResponse:
        return HttpResponse(status=202)


def views() -> None:
    def post(view: object, status: int, middleware: Sequence[str] = (MIDDLEWARE,)) -> None:
        with site(view, coordinator, middleware):
            tally.same("the status", status, django.test.Client(enforce_csrf_checks=True).post("/").status_code)

    async def async_view(_: object) -> HttpResponse:
        return HttpResponse()

    def roll_back() -> None:
        transaction.set_rollback(True, "bank")

    not_found, other = mock.Mock(side_effect=Http404), f"{__name__}.HandlesExceptions"
    with expect("an exception that Django handles", [0, 0]):
        post(view_that(not_found), 404)
    with expect("an exception that other middleware handles", [0, 0]):
        post(view_that(not_found), 202, [other, MIDDLEWARE])
    with expect("the CSRF check", [0, 0]):
        post(view_that(list), 403, ["django.middleware.csrf.CsrfViewMiddleware", MIDDLEWARE])
    with expect("the wrong order", [0, 0], ImproperlyConfigured):
        post(view_that(list), 500, [MIDDLEWARE, other])
    with expect("an error status alone", [1, 1]):
        post(view_that(list, 400), 400)
    with expect("set_rollback and an error status", [0, 0]):
        post(view_that(roll_back, 400), 400)
    with expect("set_rollback and success", [0, 0], AbortedError):
        post(view_that(roll_back), 500)
    with expect("non_atomic_requests", [1, 0]):
        post(transaction.non_atomic_requests("bank")(view_that(not_found)), 404)
    with expect("REST framework", [0, 0], ImproperlyConfigured), mock.patch.dict(sys.modules, REST_FRAMEWORK):
        post(transaction.non_atomic_requests("bank")(view_that(list)), 500)
    with expect("an async view", [0, 0], TypeError):
        post(async_view, 500)
    post(transaction.non_atomic_requests("bank")(transaction.non_atomic_requests("shop")(async_view)), 200)
    for action, change in (mock.Mock(), 1), (not_found, 0):
        with expect("a view under ASGI", [change] * 2), site(view_that(action), coordinator, [MIDDLEWARE]):
            asyncio.run(django.test.AsyncClient().post("/"))


def views_that_only_read() -> None:
    def prepares() -> int:
        with contextlib.closing(databases.shop()) as shop, contextlib.closing(shop.cursor()) as cursor:
            cursor.execute("SHOW GLOBAL STATUS LIKE 'Com_xa_prepare'")
            return sum(int(str(count)) for _, count in cursor.fetchall())

    def view(_: object) -> HttpResponse:
        # PostgreSQL would refuse to prepare a transaction that has read a temporary table.
        connections["bank"].cursor().execute("SELECT * FROM scratch")
        connections["shop"].cursor().execute("SELECT * FROM entries")
        connections["shop"].on_commit(hook)
        return HttpResponse()

    connections["bank"].cursor().execute("CREATE TEMPORARY TABLE scratch (a INT)")
    with expect("an earlier write", [1, 1]), atomic():
        write_both()
    before, hook = prepares(), mock.Mock()
    with expect("a view that only reads", [0, 0]), site(view, coordinator, [MIDDLEWARE]):
        django.test.Client().post("/")
    tally.same("its prepares and hooks", (0, 1), (prepares() - before, hook.call_count))
    for alias, change in ("bank", [1, 0]), ("shop", [0, 1]):
        with expect(f"a write to {alias} that Django does not see", change), atomic():
            getattr(connections[alias].connection, "cursor")().execute(insert(1))  # noqa: B009
        with expect(f"such a write to {alias} after an abort", [0, 0], AbortedError), atomic() as tx:
            getattr(connections[alias].connection, "cursor")().execute(insert(1))  # noqa: B009
            abort(tx)
    with expect("a failed read", [0, 0], AbortedError), atomic(), contextlib.suppress(django.db.Error):
        connections["bank"].cursor().execute("SELECT nonsense")


def django_blocks() -> None:
    def ignores_an_error() -> None:
        with contextlib.suppress(Exception):
            connections["bank"].cursor().execute("SELECT nonsense")

    failures: list[Callable[[], object]] = [
        mock.Mock(side_effect=Http404),
        lambda: transaction.set_rollback(True, "bank"),
        ignores_an_error,
    ]
    succeeds: Callable[[], object] = list
    for action in succeeds, *failures:
        with expect(f"an inner block with {action}", [1 if action in failures else 2] * 2), atomic():
            write_both()
            with contextlib.suppress(Exception), atomic():
                view_that(action)(None)
    with expect("an inner key", [0, 0], ValueError), atomic(), atomic(key="k"):
        write_both()
    for using in None, "shop":
        with expect("an inner database", [0, 0], ValueError), atomic(using="bank"), atomic(using=using):
            write_both()
    for change, error in (1, None), (0, AbortedError):
        with expect("a savepoint around an inner block", [change] * 2, error), atomic(), transaction.atomic("bank"):
            with atomic():
                write_both()
            transaction.set_rollback(bool(error), "bank")
    with expect("a deferred constraint", [0, 0], IntegrityError), atomic():
        connections["bank"].cursor().execute(DEFERRED_VIOLATION)
    absent = Coordinator(f"http://127.0.0.1:{free_ports(1)[0]}", patience=3600)
    with (
        expect("no server", [0, 0], UnavailableError),
        django.test.override_settings(QUORATE_COORDINATOR=absent),
        mock.patch("quorate.django._CONNECT_TIMEOUT", 0.1),
        atomic(),
    ):
        write_both()


def without_a_server() -> None:
    bank, shop = databases.bank(), databases.shop()
    for change, error in (1, None), (0, AlreadyCommittedError):
        with expect("a key in the test mode", [change, 0], error), coordinator.transaction(key="k") as tx:
            tx.enlist("bank", bank).execute(insert(1))
    with expect("a deferred constraint", [0, 0], psycopg2.Error), coordinator.transaction() as tx:
        tx.enlist("shop", shop).cursor().execute(insert(1))
        tx.enlist("bank", databases.bank2()).cursor().execute(DEFERRED_VIOLATION)
    with expect("prepare in the test mode", [0, 0], TransactionError), coordinator.transaction() as tx:
        tx.prepare()
    with expect("a step in the test mode", [0, 0], TransactionError), coordinator.transaction() as tx:
        tx.step(Step("s", Call(URL)))
    for name, engine in ("bank", BANK), ("shop", SHOP):
        with expect(f"a test's transaction in {name}", [0, 0]), engine.connect() as connection:
            connection.begin()
            session, keys = orm.Session(connection, join_transaction_mode="create_savepoint"), [next(IDS), next(IDS)]
            for key in keys:
                with contextlib.suppress(AssertionError), coordinator.transaction() as tx:
                    tx.enlist(name, session).execute(text(insert(1, key)))
                    assert key == keys[0]
            tally.same("its rows", [True, False], [session.get(Entry, key) is not None for key in keys])


class InTestCase(django.test.TestCase):
    databases = frozenset(["bank", "shop"])

    def test_a_block_needs_the_test_mode(self) -> None:
        with self.assertRaisesRegex(ValueError, "WithoutServer"), atomic():
            write_both()

    def test_the_programs_atomic_block_is_still_refused(self) -> None:
        with (
            testing.without_server(),
            transaction.atomic("bank"),
            self.assertRaisesRegex(ValueError, "leave"),
            atomic(),
        ):
            write_both()

    def test_a_deferred_constraint_fails_the_block(self) -> None:
        with testing.without_server(), self.assertRaisesRegex(Exception, "duplicate key"), atomic():
            connections["bank"].cursor().execute(DEFERRED_VIOLATION)

    def test_the_barrier_forgets_a_refusal_and_skips_a_repetition(self) -> None:
        for alias in "bank", "shop":
            call, work = new_call(), mock.Mock(side_effect=[409, 201])
            with testing.without_server():
                self.assertEqual([barrier.handle(connections[alias], call, work) for _ in range(3)], [409, 201, 200])


def main() -> int:
    logging.disable()
    configure_django(databases, "psycopg2")
    for name in "bank", "shop":
        barrier.create_table(databases.admin(name))
    asyncio.run(open_sessions())
    session_with_binds()
    asyncio.run(async_session_with_binds())
    round_trips()
    asyncio.run(a_forgotten_await())
    refused_sessions()
    psycopg2_settings()
    asyncio.run(behind_pgbouncer())
    views()
    with expect("the test mode outside a test", [0, 0], RuntimeError):
        testing.without_server().__enter__()
    in_test_mode(without_a_server)
    with django.test.override_settings(QUORATE_COORDINATOR=coordinator):
        django_blocks()
        views_that_only_read()
        tests = unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromTestCase(InTestCase))
    tally.same("Django's TestCase", True, tests.wasSuccessful())
    print(f"stacks: {tally}")
    return 1 if tally.failed else 0


DEFERRED_VIOLATION = "CREATE TABLE late (a INT UNIQUE INITIALLY DEFERRED); INSERT INTO late VALUES (1), (1)"
REST_FRAMEWORK = {"rest_framework.views": mock.Mock()}

if __name__ == "__main__":
    sys.exit(main())
