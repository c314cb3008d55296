"""A task's time limit strikes at each point in turn: time_limits.py API POSTGRES MARIADB_SOCKET SERVICE_PORT [DRIVER]

The task has no key. It asks for the outcome after `OutcomeUnknownError`, and would retry after any other exception, so
no other exception may follow a commit. Without DRIVER, the limit strikes at each line of a commit to check that.

With DRIVER (see `configure_django`), it strikes anywhere in a block, also inside the drivers and ORMs. The next task
then uses the same connection or pool, and its write must commit.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import gc
import itertools
import logging
import pathlib
import sys
import types
import urllib.request
import warnings
from collections.abc import Callable
from typing import TYPE_CHECKING

import django.db
import django.test
import quorate
import sqlalchemy
from harness import wait_until
from quorate import aio, barrier
from quorate.django import atomic
from quorate.tx import Call, Message, OutcomeUnknownError, Step, Transaction
from sqlalchemy import orm
from transactions.connections import IDS, Entry, configure_django
from transactions.scenarios import BANK, URL, admins, coordinator, databases, insert, tally
from transactions.service import service

if TYPE_CHECKING:
    import psycopg
    import pymysql
    from _typeshed import TraceFunction

PACKAGE = str(pathlib.Path(quorate.__file__).parent)
SERVICE = f"http://127.0.0.1:{sys.argv[4]}/"
STEPS = [Step("ship", Call(SERVICE))]
DRIVER = next(iter(sys.argv[5:]), None)
CONNECT: dict[str, Callable[[bool], psycopg.Connection | pymysql.Connection]]
if DRIVER == "psycopg2":
    CONNECT = {"bank": databases.bank2, "shop": databases.shop2}
    DIALECTS = {"bank": "postgresql+psycopg2://", "shop": "mysql+mysqldb://"}
else:
    CONNECT = {"bank": databases.bank, "shop": databases.shop}
    DIALECTS = {"bank": "postgresql+psycopg://", "shop": "mysql+pymysql://"}
async_coordinator = aio.Coordinator(URL)


class TimeLimitError(Exception):
    """Like Celery's `SoftTimeLimitExceeded`."""


class TimeLimit:
    """Raises an exception before one line of the package, as a signal handler can. It counts from the commit."""

    block: Transaction | aio.Transaction | Message

    def __init__(self, line: int, error: BaseException) -> None:
        self._lines_left, self._error = line, error
        self._is_committing = self.has_struck = False

    def trace(self, frame: types.FrameType, event: str, _: object) -> TraceFunction | None:
        if not frame.f_code.co_filename.startswith(PACKAGE):
            return None
        self._is_committing |= frame.f_code.co_name == "commit"
        if event == "line" and self._is_committing:
            self._lines_left -= 1
            if self._lines_left < 0:
                self.has_struck = True
                raise self._error  # Python also stops tracing
        return self.trace


def plain(limit: TimeLimit) -> None:
    with contextlib.closing(databases.bank()) as bank, coordinator.transaction() as limit.block:
        limit.block.enlist("bank", bank).execute(insert(1))


def with_sqlalchemy(limit: TimeLimit) -> None:
    with orm.Session(BANK) as session, coordinator.transaction() as limit.block:
        limit.block.enlist("bank", session).add(Entry(id=next(IDS), amount=1))


def with_django(limit: TimeLimit) -> None:
    # As at the end of a Celery task, the next one gets a new connection.
    with contextlib.closing(django.db.connections["bank"]) as bank:
        try:
            with atomic(using="bank") as limit.block:
                bank.cursor().execute(insert(1))
        finally:
            del django.db.connections["bank"]


def with_message(limit: TimeLimit) -> None:
    with contextlib.closing(databases.bank()) as bank, coordinator.message(bank, STEPS, check=SERVICE) as limit.block:
        bank.execute(insert(1))


async def with_asyncio(limit: TimeLimit) -> None:
    with contextlib.closing(databases.bank()) as bank:
        async with async_coordinator.transaction() as limit.block:
            (await limit.block.enlist("bank", bank)).execute(insert(1))


async def with_async_message(limit: TimeLimit) -> None:
    with contextlib.closing(databases.bank()) as bank:
        async with async_coordinator.message(bank, STEPS, check=SERVICE) as limit.block:
            bank.execute(insert(1))


def run_task(task: Callable[[TimeLimit], object], limit: TimeLimit) -> BaseException | None:
    gc.collect()
    sys.settrace(limit.trace)
    try:
        if asyncio.iscoroutine(returned := task(limit)):
            asyncio.run(returned)
    except BaseException as error:
        return error
    finally:
        sys.settrace(None)
    return None


def has_committed(block: Transaction | aio.Transaction | Message) -> bool:
    if isinstance(block, Message):
        headers = {"Quorate-Transaction": block.id, "Quorate-Action": "check"}
        with contextlib.closing(databases.bank()) as bank:
            return barrier.check_back(bank, headers) == 200
    if coordinator.state(block.id) == "open":
        # The commit was never sent, and the timeout would have the same effect.
        urllib.request.urlopen(f"{URL}/v1/transactions/{block.id}/abort", b"").close()
    return coordinator.state(block.id).startswith("commit")


def strike_everywhere(task: Callable[[TimeLimit], object], kind: type[BaseException]) -> None:
    wanted, late_errors = admins[0].balance(), 0
    for line in itertools.count():
        error = kind()
        limit = TimeLimit(line, error)
        raised = run_task(task, limit)
        is_committed, outcome = has_committed(limit.block), limit.block.outcome
        wanted += is_committed
        what = f"{task.__name__}, {kind.__name__} at line {line}, {raised!r}"
        tally.same(f"{what}: {outcome}", True, outcome in ("committed" if is_committed else "aborted", "unknown"))
        if not limit.has_struck:
            tally.same(what, None, raised)
            break
        if not isinstance(error, Exception) or outcome == "aborted":
            tally.same(what, error, raised)
        elif raised is not None:
            tally.same(what, (OutcomeUnknownError, error), (type(raised), raised.__cause__))
        else:
            # The block logs the exception of a hook or an ORM, and cannot tell it from this one.
            tally.same(what, "committed", outcome)
        late_errors += raised is not None and outcome == "committed"
    tally.same(f"{task.__name__}: the limit has struck after a commit", True, late_errors > 0)
    tally.same(f"{task.__name__}: the balance", True, wait_until(lambda: admins[0].balance() == wanted, 10))


class Signal:
    """Raises an exception where CPython runs signal handlers: at the start of a function, or after a built-in one.

    It picks the first point that is not in `seen`. A library's point counts again for each caller in the package.
    """

    def __init__(self, seen: set[object]) -> None:
        self._seen = seen
        self._callers: list[object] = []
        self.place = ""
        self.is_outside_block = self.is_in_statement = False

    def profile(self, frame: types.FrameType, event: str, _: object) -> None:
        code = frame.f_code
        is_ours = code.co_filename.startswith(PACKAGE)
        if is_ours and event == "call":
            self._callers.append((code, frame.f_back and frame.f_back.f_lasti))
        if is_ours and event == "return":
            self._callers.pop()
        is_start = event == "call" and frame.f_lineno == code.co_firstlineno
        if not (is_start or event == "c_return") or not touches_connections(code.co_filename):
            return
        is_outermost = code.co_filename == contextlib.__file__ and not self._callers
        point = (code, frame.f_lasti, *self._callers)
        if (self._callers or is_outermost or self.is_in_statement) and point not in self._seen:
            self._seen.add(point)
            self.place, self.is_outside_block = f"{code.co_filename}:{frame.f_lineno}", is_outermost
            raise TimeLimitError  # Python also stops profiling


@functools.cache
def touches_connections(file: str) -> bool:
    parts = ("/django/db/", "/sqlalchemy/", "/psycopg/", "/pymysql/", "/MySQLdb/", "/contextlib.py", PACKAGE)
    return any(part in file for part in parts) and not file.endswith(("/_api.py", "/_steps.py"))


class Worker:
    """Keeps its connection to one database from task to task. This base class uses the driver directly."""

    def __init__(self, database: str) -> None:
        self.database = database
        self._connect = CONNECT[database]
        self._connection = self._connect(True)

    def target(self) -> object:
        return self._connection

    def execute(self, statement: str) -> None:
        self._connection.cursor().execute(statement)

    def write(self, statement: str) -> None:
        """Writes outside a block."""
        is_closed = getattr(self._connection, "closed", False) or not getattr(self._connection, "open", True)
        if is_closed:
            self._connection = self._connect(True)
        self.execute(statement)


class DjangoWorker(Worker):
    def target(self) -> object:
        return django.db.connections[self.database]

    def execute(self, statement: str) -> None:
        django.db.connections[self.database].cursor().execute(statement)

    def write(self, statement: str) -> None:
        self.execute(statement)


class SqlAlchemyWorker(Worker):
    def __init__(self, database: str) -> None:
        super().__init__(database)
        engine = sqlalchemy.create_engine(DIALECTS[database], creator=lambda: self._connect(False), max_overflow=-1)
        self._session = orm.Session(engine)

    def target(self) -> object:
        self._session.connection()
        return self._session

    def execute(self, statement: str) -> None:
        self._session.connection().connection.cursor().execute(statement)

    def write(self, statement: str) -> None:
        self._session.close()
        # A connection that is out of sync returns the response to an earlier statement, which has no rows.
        self._session.connection().exec_driver_sql("SELECT 1").one()
        self._session.connection().exec_driver_sql(statement)
        self._session.commit()


def commits(worker: Worker, target: object, work: Callable[[], None]) -> None:
    if isinstance(worker, DjangoWorker):
        with atomic(using=worker.database):
            work()
        return
    with coordinator.transaction() as tx:
        tx.enlist(worker.database, target)
        work()


def rolls_back(worker: Worker, target: object, work: Callable[[], None]) -> None:
    def fail() -> None:
        work()
        raise LookupError

    commits(worker, target, fail)


def sends_message(_: Worker, target: object, work: Callable[[], None]) -> None:
    with coordinator.message(target, STEPS, check=SERVICE):
        work()


def refuses_call(_: Worker, target: object, work: Callable[[], None]) -> None:
    def refuse() -> int:
        work()
        return 409

    barrier.handle(target, {"Quorate-Transaction": "1", "Quorate-Step": "a", "Quorate-Action": "try"}, refuse)


Task = Callable[[Worker, object, Callable[[], None]], None]


def run_with_signal(task: Task, worker: Worker, signal: Signal) -> BaseException | None:
    def work() -> None:
        signal.is_in_statement = True
        worker.execute(insert(0))
        signal.is_in_statement = False

    target = worker.target()
    sys.setprofile(signal.profile)
    try:
        task(worker, target, work)
    except Exception as error:
        return error
    finally:
        sys.setprofile(None)
    return None


def next_write_commits(worker: Worker) -> object:
    """Returns True, or what has gone wrong."""
    key = next(IDS)
    try:
        worker.write(insert(0, key))
    except Exception as error:
        return error
    return admins[worker.database == "shop"].run(f"SELECT count(*) FROM entries WHERE id = {key}") == 1


def check_connections(task: Task, worker: Worker, seen: set[object]) -> None:
    what = f"{type(worker).__name__} of {worker.database} {task.__name__}"
    while True:
        signal = Signal(seen)
        # As in an except clause, the exception keeps the frames alive, so no finalizer can repair the connection.
        raised = run_with_signal(task, worker, signal)
        if signal.is_outside_block:
            # No code of the package runs here. Python closes the block's generator when it frees the exception.
            raised = None
            gc.collect()
        found = next_write_commits(worker)
        tally.same(f"{what}: the write after {raised!r} at {signal.place}", True, found)
        if found is not True or not signal.place:
            break
        del raised
        gc.collect()
    tally.same(f"{what}: the last block, {raised!r}", True, raised is None or isinstance(raised, LookupError))


def check_outcomes() -> None:
    for task in plain, with_sqlalchemy, with_django, with_message, with_asyncio, with_async_message:
        strike_everywhere(task, TimeLimitError)
    for task in plain, with_message:
        strike_everywhere(task, SystemExit)


def check_all_connections() -> None:
    for kind, database in itertools.product((Worker, DjangoWorker, SqlAlchemyWorker), ("bank", "shop")):
        seen: set[object] = set()
        for task in commits, rolls_back, sends_message, refuses_call:
            check_connections(task, kind(database), seen)


def main() -> int:
    logging.disable()
    warnings.simplefilter("ignore")
    sys.unraisablehook = lambda _: None  # the limit also strikes in finalizers
    configure_django(databases, DRIVER or "psycopg")
    for database in "bank", "shop":
        barrier.create_table(databases.admin(database))
    # The limit must not strike in the finalizer of an earlier task's coroutine, so garbage is collected between tasks.
    gc.disable()
    gc.freeze()
    with service(int(sys.argv[4]), lambda *_: 200), django.test.override_settings(QUORATE_COORDINATOR=coordinator):
        check_all_connections() if DRIVER else check_outcomes()
    print(f"time limits: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
