"""The barrier, for both `quorate.barrier` and `quorate.aio`.

A cancel also inserts the row of its try, so the primary key orders the two even when they run at the same time. The
sender of a message and its check-back compete for the row `decided` in the same way.
"""

from __future__ import annotations

import inspect
import logging
import re
import warnings
from collections.abc import Callable
from typing import Protocol

from quorate._postgres import Postgres
from quorate._sync import result
from quorate._work import Work, finish_all

POSTGRES_TABLE = """CREATE TABLE IF NOT EXISTS quorate_barrier (
  transaction_id VARCHAR(64), step VARCHAR(64), action VARCHAR(8),
  created_at TIMESTAMPTZ NOT NULL DEFAULT now(),
  PRIMARY KEY (transaction_id, step, action))"""

MYSQL_TABLE = """CREATE TABLE IF NOT EXISTS quorate_barrier (
  transaction_id VARBINARY(64), step VARBINARY(64), action VARBINARY(8),
  created_at DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP,
  PRIMARY KEY (transaction_id, step, action)) ENGINE = InnoDB"""


class LateTryError(Exception):
    """The try has arrived after its cancel. Respond with status 409."""


class Headers(Protocol):
    """The headers of a request, as any web framework provides them."""

    def get(self, name: str, /) -> str | None: ...


class Barrier:
    """One call of a service. Call `open`, then `commit` if the work has succeeded, and finally `close`."""

    def __init__(self, connection: object, headers: Headers, is_async: bool) -> None:
        self._transaction, self._step, self._action = (_header(headers, name) for name in _HEADERS)
        if self._action not in ("try", "confirm", "cancel"):
            raise ValueError(f"{self._action!r} is not a valid action; a check-back needs check_back()")
        self._work, self._is_async = Work(connection, is_async), is_async
        self._expects_writes = self._has_logged = False

    async def handle(self, work: Callable[[], object]) -> int:
        try:
            return await self._handle(work)
        finally:
            await self.close()  # a signal may have interrupted the first call

    async def _handle(self, work: Callable[[], object]) -> int:
        try:
            try:
                is_new = await self.open()
            except LateTryError:
                return 409
            status = work() if is_new else None
            if inspect.isawaitable(status) and not self._is_async:
                raise TypeError("an async function needs quorate.aio")
            status = 200 if (status := await result(status)) is None else status
            if not isinstance(status, int) or not 200 <= status < 600:
                raise TypeError(f"the work must return an HTTP status or None, not {status!r}")
            if status < 300:
                await self.commit()
            return status
        finally:
            await self.close()

    async def open(self) -> bool:
        """Returns whether to do the work."""
        await self._work.connect()
        await self._work.begin(None)
        was_never_tried = self._action == "cancel" and await self._insert("try")
        is_new = await self._insert(self._action)
        may_be_late = self._action == "try" and not is_new
        if may_be_late and await self._work.driver.execute(f"SELECT 1 {self._row('cancel')}"):
            raise LateTryError(f"step {self._step} of {self._transaction} was cancelled")
        return is_new and not was_never_tried

    async def expect_writes(self) -> None:
        """Makes `commit` forget the call if the work writes nothing, because the service has then refused it."""
        self._expects_writes = True
        await self._work.driver.watch_writes()

    @property
    def was_rolled_back(self) -> bool:
        return self._work.driver.was_rolled_back

    async def commit(self) -> None:
        driver = self._work.driver
        await finish_all([self._work])
        if self._expects_writes and not await driver.may_have_written():
            await driver.execute(f"DELETE {self._row(self._action)}")
            warnings.warn(_NO_WRITES, RuntimeWarning, stacklevel=5)
        await self._work.end()
        await self._work.release(True)

    async def close(self) -> None:
        await self._work.release(False)
        # An exception would turn a refusal into a failure. The servers would retry that, and so repeat the writes.
        if self._work.lasting_writes and not self._has_logged:
            self._has_logged = True
            text = "the %s of step %s of %s has failed, but %s"
            logging.getLogger("quorate").error(
                text, self._action, self._step, self._transaction, self._work.lasting_writes
            )

    async def _insert(self, action: str) -> bool:
        return await insert_row(self._work, self._transaction, self._step, action)

    def _row(self, action: str) -> str:
        return _row(self._transaction, self._step, action)


async def insert_row(work: Work, transaction: str, step: str, action: str) -> bool:
    """Returns whether the row is new."""
    values = f"VALUES ('{transaction}', '{step}', '{action}')"
    return await work.driver.insert_if_new(f"quorate_barrier (transaction_id, step, action) {values}")


def _row(transaction: str, step: str, action: str) -> str:
    return f"FROM quorate_barrier WHERE transaction_id = '{transaction}' AND step = '{step}' AND action = '{action}'"


async def check_back(connection: object, headers: Headers, is_async: bool) -> int:
    if _header(headers, "Action") != "check":
        raise ValueError("the call is not a check-back")
    return 200 if await has_sent(connection, _header(headers, "Transaction"), is_async) else 409


async def has_sent(connection: object, message: str, is_async: bool) -> bool:
    """Whether the sender of a message has committed. If it has not, it never will."""
    work = Work(connection, is_async)
    await work.connect()
    try:
        await work.begin(None)
        await insert_row(work, message, MESSAGE_STEP, "decided")
        # A locking read sees the sender's commit, whatever snapshot the transaction has.
        rows = await work.driver.execute(f"SELECT 1 {_row(message, MESSAGE_STEP, 'sent')} FOR UPDATE")
        await finish_all([work])
        await work.end()
        await work.release(True)
    finally:
        await work.release(False)
    return rows > 0


async def create_table(connection: object, is_async: bool) -> None:
    work = Work(connection, is_async)
    await work.connect()
    if not isinstance(work.driver, Postgres):
        if work.driver.is_nested:
            raise ValueError("creating the table would commit the test's transaction: create it before the test")
        await work.driver.execute(MYSQL_TABLE)  # commits by itself
        return
    try:
        await work.begin(None)
        await work.driver.execute(POSTGRES_TABLE)
        await work.end()
        await work.release(True)
    finally:
        await work.release(False)


def _header(headers: Headers, name: str) -> str:
    value = headers.get(f"Quorate-{name}") or headers.get(f"quorate-{name.lower()}") or ""
    # The value is inserted into SQL, so it must not contain quotes.
    if not re.fullmatch(r"[A-Za-z0-9._-]{1,64}", value):
        raise ValueError(f"the header Quorate-{name} is missing or invalid")
    return value


MESSAGE_STEP = "message"
_HEADERS = ("Transaction", "Step", "Action")
_NO_WRITES = (
    "the block of the barrier has written nothing, so the call counts as refused and is not recorded; "
    "use quorate.barrier.handle to decide that by the status"
)
