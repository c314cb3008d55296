"""A task's time limit strikes at each line of a commit in turn: time_limits.py API POSTGRES MARIADB_SOCKET SERVICE_PORT

The task has no key. It asks for the outcome after `OutcomeUnknownError`, and would retry after any other exception, so
no other exception may follow a commit.
"""

from __future__ import annotations

import asyncio
import contextlib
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
from harness import wait_until
from quorate import aio, barrier
from quorate.django import atomic
from quorate.tx import Call, Message, OutcomeUnknownError, Step, Transaction
from sqlalchemy import orm
from transactions.connections import IDS, Entry, configure_django
from transactions.scenarios import BANK, URL, admins, coordinator, databases, insert, tally
from transactions.service import service

if TYPE_CHECKING:
    from _typeshed import TraceFunction

PACKAGE = str(pathlib.Path(quorate.__file__).parent)
SERVICE = f"http://127.0.0.1:{sys.argv[4]}/"
STEPS = [Step("ship", Call(SERVICE))]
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


def main() -> int:
    logging.disable()
    warnings.simplefilter("ignore")
    configure_django(databases, "psycopg")
    barrier.create_table(databases.admin("bank"))
    # The limit must not strike in the finalizer of an earlier task's coroutine, so garbage is collected between tasks.
    gc.disable()
    gc.freeze()
    with service(int(sys.argv[4]), lambda *_: 200), django.test.override_settings(QUORATE_COORDINATOR=coordinator):
        for task in plain, with_sqlalchemy, with_django, with_message, with_asyncio, with_async_message:
            strike_everywhere(task, TimeLimitError)
        for task in plain, with_message:
            strike_everywhere(task, SystemExit)
    print(f"time limits: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
