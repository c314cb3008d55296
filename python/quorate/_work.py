"""The work of one connection or session in a block, from its beginning to the outcome.

A signal handler can raise an exception anywhere, also inside a driver or an ORM. So a step of the release counts as
done only when it has returned, and the release is repeated after an exception. The repetition closes a connection that
the first attempt has left in an unknown state, and makes its ORM discard it.
"""

from __future__ import annotations

import contextlib
import dataclasses
import inspect
import logging
import sys
from collections.abc import Callable, Sequence
from typing import cast

from quorate import _asyncpg, _mysql, _psycopg, _psycopg2, _substitute
from quorate._driver import Driver, Statements
from quorate._errors import TransactionError
from quorate._owner import Owner
from quorate._sync import result


class Work:
    """Call `connect`, `begin`, `finish_all` and `end` in this order, and finally `release`, also after a failure."""

    owner: Owner
    driver: Driver

    def __init__(self, target: object, is_async: bool, bind: object = None, others: Sequence[Work] = ()) -> None:
        """`bind` is one of a session's engines. `others` is the open work of the same block."""
        self.owner = _owner_of(target, is_async, bind, [work.owner for work in others])
        self._is_async = is_async
        self._is_attached = self._is_open = self._has_begun = False
        #: Whether the owner may be in another state than before `attach`.
        self._is_owner_changed = False

    async def connect(self) -> None:
        """Rejects a connection whose transactions this package cannot control."""
        connection = await self.owner.connection()
        self.driver = _driver_of(getattr(connection, "driver_connection", connection))
        if self.driver.is_async and not self._is_async:
            raise TypeError("an asyncio connection needs quorate.aio")
        self.driver.is_nested = self.owner.is_nested and _substitute.is_local()
        try:
            await self.owner.admit(self.driver)
        except BaseException:
            if self.driver.is_closed():
                await _log_failure(lambda: self.owner.discard(False), False)
            raise

    async def begin(self, statements: Statements | None) -> None:
        self.driver.statements = self.driver.local_statements() if self.driver.is_nested else statements
        self._is_owner_changed = True
        await self.owner.attach(self.driver, self.abandon)
        self._is_attached = self._is_open = True
        await self.driver.begin()
        self._has_begun = True
        if self.may_only_read:
            await self.driver.expect_only_reads()

    @property
    def may_only_read(self) -> bool:
        """Whether it is worth asking the database if the branch needs to be prepared."""
        statements = self.driver.statements
        return self.owner.may_only_read and statements is not None and bool(statements.commit_read_only)

    @property
    def lasting_writes(self) -> str | None:
        """See `Driver.lasting_writes`."""
        return self.driver.lasting_writes if self._has_begun else None

    async def end_read_only(self) -> Statements:
        """Commits a branch without writes instead of preparing it. Returns the branch's statements."""
        assert self.driver.statements
        self.driver.statements = dataclasses.replace(
            self.driver.statements, prepare=self.driver.statements.commit_read_only
        )
        await self.end()
        return self.driver.statements

    async def end(self) -> None:
        await self.driver.end()
        self._is_open = False

    async def abandon(self) -> None:
        if self._is_open:
            await self.driver.abandon()
            self._is_open = False

    async def release(self, has_committed: bool) -> None:
        await release_all([self], has_committed)

    async def detach(self, has_committed: bool) -> None:
        await self.abandon()
        if self._is_attached:
            self._is_attached = False
            await _log_failure(lambda: self._release_owner(has_committed), has_committed)
        if self._is_owner_changed:
            await _log_failure(lambda: self._discard(has_committed), has_committed)

    async def _release_owner(self, has_committed: bool) -> None:
        try:
            await self.owner.release(has_committed)
        except Exception:
            # Once the exception is freed, finalizers can leave SQLAlchemy's transaction unable to close.
            await self._discard(has_committed)
            raise
        self._is_owner_changed = False

    async def _discard(self, has_committed: bool) -> None:
        await self.owner.discard(has_committed)
        self._is_owner_changed = False


async def release_all(works: list[Work], has_committed: bool) -> None:
    """Runs the hooks last, because a hook may use any of the connections."""
    try:
        await _detach_all(works, has_committed)
    except BaseException:
        await _detach_all(works, has_committed)
        raise
    finally:
        await _run_hooks(works, has_committed)


async def _detach_all(works: list[Work], has_committed: bool) -> None:
    async with contextlib.AsyncExitStack() as stack:
        for work in reversed(works):
            stack.push_async_callback(work.detach, has_committed)
        # A session with several engines gives up all its connections at once, so the drivers' transactions end first.
        for work in reversed(works):
            stack.push_async_callback(work.abandon)


async def _run_hooks(works: list[Work], has_committed: bool) -> None:
    # A request to stop interrupts only the hook in which it arrives.
    async with contextlib.AsyncExitStack() as stack:
        for work in reversed(works):
            while work.owner.hooks:
                stack.push_async_callback(_log_failure, work.owner.hooks.pop(), has_committed)


async def _log_failure(function: Callable[[], object], has_committed: bool) -> None:
    """Never raises an `Exception`, which would misreport the outcome."""
    try:
        await result(function())
    except Exception:
        level = logging.ERROR if has_committed else logging.DEBUG
        logging.getLogger("quorate").log(level, "the ORM or a hook failed after the outcome", exc_info=True)


async def finish_all(works: list[Work]) -> None:
    """Makes the ORMs write their changes. The hooks of one ORM may change the objects of another."""
    for _ in range(_FLUSHES_MAX):
        for work in (changed := [work for work in works if work.owner.has_changes()]):
            await work.owner.flush()
        if not changed:
            break
    for work in works:
        await work.owner.finish()
    refuse_late_changes(works)


def refuse_late_changes(works: list[Work]) -> None:
    if any(work.owner.has_changes() for work in works):
        raise TransactionError("an object has changed after the last flush of its session")


def _driver_of(connection: object) -> Driver:
    """Goes by attributes, because pools and tracing libraries wrap connections in classes of their own."""
    if hasattr(connection, "pgconn"):
        return _psycopg.Psycopg(cast("_psycopg.Connection", connection))
    if hasattr(connection, "get_transaction_status") and not getattr(connection, "async_", True):
        return _psycopg2.Psycopg2(cast("_psycopg2.Connection", connection))
    if hasattr(connection, "get_server_pid"):
        return _asyncpg.Asyncpg(cast("_asyncpg.Connection", connection))
    query = getattr(connection, "query", None)
    if hasattr(connection, "get_autocommit") and query and not inspect.iscoroutinefunction(query):
        kind = _mysql.MySql if hasattr(connection, "server_status") else _mysql.MySqlClient
        return kind(cast("_mysql.Connection", connection))
    raise TypeError(
        "expected one connection of psycopg, psycopg2, asyncpg, PyMySQL or mysqlclient, or a SQLAlchemy Session or "
        f"Django connection that uses one, not {type(connection)}"
    )


def _owner_of(target: object, is_async: bool, bind: object, others: Sequence[Owner]) -> Owner:
    """The ORMs are optional, and a program that uses one has imported it."""
    owner = None
    if "django.db" in sys.modules:
        from quorate import _django  # noqa: PLC0415

        owner = _django.owner_of(target)
    if owner is None and "sqlalchemy.orm" in sys.modules:
        from quorate import _sqlalchemy  # noqa: PLC0415

        owner = _sqlalchemy.owner_of(target, is_async, bind, others)
    return owner or Owner(target)


# As in SQLAlchemy's own commit.
_FLUSHES_MAX = 100
