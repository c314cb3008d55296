"""`quorate.tx` and `quorate.barrier` for asyncio, with asyncpg, psycopg and SQLAlchemy's `AsyncSession`.

    async with coordinator.transaction() as tx:
        await tx.enlist("bank", bank)
        await bank.execute("UPDATE ...")

Those modules document the methods, and define the steps and the exceptions.

From Python 3.11 on, a block raises a cancellation only if nothing has committed. Otherwise it returns, or raises
`OutcomeUnknownError` or `PartlyCommittedError`, and the task is cancelled at its next `await`. A timeout that ends
before that `await` has no effect. Likewise, a cancelled `submit` without a key raises `SubmissionUnknownError`.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import ssl
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from typing import TypeVar

from quorate import _barrier
from quorate._barrier import Headers
from quorate._client import Client, OpenTransaction
from quorate._errors import OutcomeUnknownError, PartlyCommittedError, SubmissionUnknownError, TransactionError
from quorate._message import LocalMessage, Message
from quorate._shield import Shield
from quorate._steps import Call, Step

__all__ = ["Coordinator", "Transaction", "check_back", "create_table", "handle"]

_C = TypeVar("_C")


class Coordinator:
    """See `quorate.tx.Coordinator`."""

    def __init__(
        self, *servers: str, token: str | None = None, tls: ssl.SSLContext | None = None, patience: float = 60.0
    ) -> None:
        self._client = Client(servers, token, tls, patience, is_async=True)

    @contextlib.asynccontextmanager
    async def transaction(
        self, *, timeout: float = 30.0, key: str | None = None, connect_timeout: float | None = None
    ) -> AsyncIterator[Transaction]:
        shield = Shield()
        transaction = await self._client.begin(timeout, key, connect_timeout)
        calls: list[Coroutine[object, None, object]] = []
        try:
            try:
                yield Transaction(transaction, calls)
                if any(inspect.getcoroutinestate(call) == inspect.CORO_CREATED for call in calls):
                    raise TransactionError("a call of enlist(), step() or submit() was not awaited")  # noqa: TRY301
                await transaction.prepare()
                await shield.run(transaction.commit(), transaction.grace)
            except BaseException as error:
                await shield.run(transaction.fail(error), transaction.grace)
                raise
        except BaseException as error:
            await transaction.fail(error)  # a signal may have interrupted the first call
            if transaction.outcome == "aborted" or not shield.postpone(error):
                raise
            _raise_unless_committed(transaction.id, transaction.outcome, transaction.partial_failure, error)

    @contextlib.asynccontextmanager
    async def message(  # noqa: PLR0913
        self,
        connection: object,
        steps: Iterable[Step],
        *,
        check: str | Call,
        key: str | None = None,
        check_after: float | None = None,
        timeout: float | None = None,
    ) -> AsyncIterator[Message]:
        shield = Shield()
        message = LocalMessage(self._client, connection)
        await message.prepare(steps, check, check_after, timeout)
        try:
            try:
                await message.begin(key)
                yield message.view
                await message.flush()
                await shield.run(message.commit(), message.grace)
            except BaseException as error:
                await shield.run(message.fail(error), message.grace)
                raise
        except BaseException as error:
            await message.fail(error)  # a signal may have interrupted the first call
            if message.view.outcome == "aborted" or not shield.postpone(error):
                raise
            _raise_unless_committed(message.view.id, message.view.outcome, message.partial_failure, error)

    async def state(self, transaction: str) -> str:
        return await self._client.state(transaction)

    async def submit(self, steps: Iterable[Step], *, key: str | None = None, timeout: float | None = None) -> str:
        if key is not None:
            return await self._client.submit(steps, key, timeout)
        shield, key = Shield(), str(uuid.uuid4())
        try:
            return await self._client.submit(steps, key, timeout)
        except asyncio.CancelledError as error:
            # A retry after a timeout would get another key, and so start a second saga.
            if not shield.postpone(error):
                raise
            raise SubmissionUnknownError(key, "the submission was cancelled") from error

    async def saga_state(self, saga: str | Message, *, wait: float = 0.0) -> str:
        return await self._client.saga_state(str(saga), wait)


class Transaction:
    """See `quorate.tx.Transaction`."""

    def __init__(self, transaction: OpenTransaction, calls: list[Coroutine[object, None, object]]) -> None:
        self._calls = calls
        self._transaction, self.id = transaction, transaction.id

    @property
    def outcome(self) -> str:
        return self._transaction.outcome

    @property
    def is_pending(self) -> bool:
        return self._transaction.is_pending

    def enlist(self, database: str, connection: _C, *, bind: object = None) -> Coroutine[object, None, _C]:
        async def enlist() -> _C:
            await self._transaction.enlist(database, connection, bind)
            return connection

        self._calls.append(call := enlist())
        return call

    def step(self, step: Step) -> Coroutine[object, None, str]:
        self._calls.append(call := self._transaction.step(step))
        return call

    def submit(self, steps: Iterable[Step], *, timeout: float | None = None) -> Coroutine[object, None, str]:
        self._calls.append(call := self._transaction.submit(steps, timeout))
        return call

    async def prepare(self) -> None:
        await self._transaction.prepare_early()


async def create_table(connection: object) -> None:
    """See `quorate.barrier.create_table`."""
    await _barrier.create_table(connection, is_async=True)


async def handle(connection: object, headers: Headers, work: Callable[[], Awaitable[int | None]]) -> int:
    """See `quorate.barrier.handle`."""
    return await _barrier.Barrier(connection, headers, is_async=True).handle(work)


async def check_back(connection: object, headers: Headers) -> int:
    """See `quorate.barrier.check_back`."""
    return await _barrier.check_back(connection, headers, is_async=True)


def _raise_unless_committed(
    name: str, outcome: str, partial_failure: PartlyCommittedError | None, cancellation: BaseException
) -> None:
    if partial_failure:
        raise partial_failure from cancellation
    if outcome != "committed":
        raise OutcomeUnknownError(name, "the commit was cancelled") from cancellation
