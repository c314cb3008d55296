"""Generates a request with a block, and cancels it at each of its suspensions in turn.

The client then retries with the same key, on the same pool of one connection. The retry must wait neither for the key
nor for the pool, and the two requests together must have made the transfer exactly once.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import random
import time
import types
import uuid
from collections.abc import AsyncIterator, Callable, Coroutine, Generator, Mapping

import asyncpg
import psycopg
from quorate import aio
from quorate.tx import AlreadyCommittedError
from sqlalchemy.ext.asyncio import AsyncSession
from transactions.blocks import Setting
from transactions.connections import Asyncpg, AsyncPsycopg, Client, Databases, Session

Pool = Callable[[], contextlib.AbstractAsyncContextManager[Client]]
POOLS = ["psycopg", "asyncpg", "SQLAlchemy with psycopg", "SQLAlchemy with asyncpg"]


class CancelledRequest:
    def __init__(self, setting: Setting, databases: Databases, rng: random.Random) -> None:
        self._setting, self._databases = setting, databases
        self._pool = rng.choice(POOLS)
        # Django refuses an event loop.
        self._shop = rng.choice([kind for kind in setting.clients["shop"] if not kind.startswith("Django")])
        self._order = rng.sample(["bank", "shop"], 2)
        self._has_savepoint = rng.random() < 0.3
        self._cancellations = rng.choice([1, 2])
        self._is_late = rng.random() < 0.5
        self._coordinator = aio.Coordinator(setting.server)

    def __str__(self) -> str:
        how = f"{self._cancellations} cancellations, late {self._is_late}"
        return f"a request with {self._pool} and {self._shop}, {self._order}, savepoint {self._has_savepoint}, {how}"

    def check(self) -> None:
        asyncio.run(self._check())

    async def _check(self) -> None:
        async with self._open_pool() as pool:
            for turn in itertools.count():
                if not await self._check_turn(pool, turn):
                    return

    async def _check_turn(self, pool: Pool, turn: int) -> bool:
        """Returns whether the request was long enough to be cancelled."""
        admins, key, blocks = self._setting.admins.values(), uuid.uuid4().hex, list[aio.Transaction]()
        wanted = [admin.balance() + 1 for admin in admins]
        turns = range(turn, turn + self._cancellations)
        async with self._clients(pool) as clients:
            request = asyncio.create_task(cancelled_at(turns, self._transfer(clients, key, blocks), self._is_late))
            await asyncio.wait([request])
        # A driver may report the cancellation as an error of its own.
        has_failed = request.cancelled() or request.exception() is not None
        outcome = blocks[0].outcome if blocks else "aborted"
        assert outcome == "committed" or (outcome == "aborted" and has_failed), f"{outcome} at turn {turn}"
        try:
            has_run = await asyncio.wait_for(self._retry(pool, key), _RETRY_MAX)
        except Exception as error:
            raise AssertionError(f"the retry after turn {turn} has raised {error!r}") from error
        assert has_run == (outcome == "aborted"), f"the retry has run: {has_run}, after {outcome} at turn {turn}"
        until = time.monotonic() + 10
        while (found := [admin.balance() for admin in admins]) != wanted:
            assert time.monotonic() < until, f"{found} instead of {wanted} after turn {turn}"
            time.sleep(0.02)
        assert request.cancelled() or not has_failed or turn < _TURNS_MAX, f"it always fails: {request.exception()!r}"
        return has_failed

    async def _retry(self, pool: Pool, key: str) -> bool:
        """Returns whether the block has run."""
        try:
            async with self._clients(pool) as clients:
                await self._transfer(clients, key, [])
        except AlreadyCommittedError:
            return False
        return True

    async def _transfer(self, clients: Mapping[str, Client], key: str, blocks: list[aio.Transaction]) -> None:
        async with self._coordinator.transaction(key=key, timeout=2 * _RETRY_MAX) as block:
            blocks.append(block)
            for name in self._order:
                client = clients[name]
                await block.enlist(name, await client.target())
                async with client.savepoint() if self._has_savepoint else contextlib.AsyncExitStack():
                    await client.add(1)

    @contextlib.asynccontextmanager
    async def _clients(self, pool: Pool) -> AsyncIterator[Mapping[str, Client]]:
        shop = self._setting.clients["shop"][self._shop]()
        try:
            async with pool() as bank:
                yield {"bank": bank, "shop": shop}
        finally:
            await shop.dispose()

    def _open_pool(self) -> contextlib.AbstractAsyncContextManager[Pool]:
        if self._pool == "psycopg":
            return _psycopg_pool(self._databases)
        if self._pool == "asyncpg":
            return _asyncpg_pool(self._databases)
        return _sqlalchemy_pool(self._databases, self._pool.split()[-1])


@contextlib.asynccontextmanager
async def _psycopg_pool(databases: Databases) -> AsyncIterator[Pool]:
    """It replaces the connection only if that is closed, so the next request notices anything that is left on it."""
    client = AsyncPsycopg(databases)

    @contextlib.asynccontextmanager
    async def borrow() -> AsyncIterator[Client]:
        nonlocal client
        if (await client.target()).closed:
            client = AsyncPsycopg(databases)
        connection: psycopg.AsyncConnection = await client.target()
        assert not connection.autocommit and not connection.read_only, "the block has left its settings"
        yield client

    try:
        yield borrow
    finally:
        await client.dispose()


@contextlib.asynccontextmanager
async def _asyncpg_pool(databases: Databases) -> AsyncIterator[Pool]:
    pool = await asyncpg.create_pool(min_size=1, max_size=1, **databases.for_asyncpg())

    @contextlib.asynccontextmanager
    async def borrow() -> AsyncIterator[Client]:
        connection = await pool.acquire()
        try:
            yield Asyncpg(databases, connection=connection)
        finally:
            await pool.release(connection)

    try:
        yield borrow
    finally:
        pool.terminate()


@contextlib.asynccontextmanager
async def _sqlalchemy_pool(databases: Databases, driver: str) -> AsyncIterator[Pool]:
    engine = databases.async_engine(driver, pool_size=1, max_overflow=0)

    @contextlib.asynccontextmanager
    async def borrow() -> AsyncIterator[Client]:
        async with AsyncSession(engine) as session:
            yield Session(session)

    try:
        yield borrow
    finally:
        await engine.dispose()


async def cancelled_at(turns: range, work: Coroutine[object, object, object], is_late: bool = False) -> object:
    """Cancels the present task at these suspensions of `work`. A late cancellation arrives with the awaited result."""
    task = asyncio.current_task()

    @types.coroutine
    def counted() -> Generator[object, None, object]:
        assert task
        error = None
        for turn in itertools.count():
            try:
                waited = work.throw(error) if error else work.send(None)
            except StopIteration as end:
                return end.value
            if turn in turns and is_late and isinstance(waited, asyncio.Future):
                waited.add_done_callback(lambda _: task.cancel())
            elif turn in turns:
                task.cancel()
            try:
                yield waited
                error = None
            except BaseException as thrown:
                error = thrown
        raise AssertionError

    return await counted()


_RETRY_MAX = 15.0
_TURNS_MAX = 200
