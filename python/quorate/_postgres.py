"""Transactions on a psycopg 3 connection, blocking or asyncio. psycopg is not imported.

- A holdable cursor guards the transaction. `COMMIT` has to evaluate its query, which fails. The cursor is closed at
  the end, which in turn fails in any other transaction.
- If the program rolls back, psycopg begins another transaction at the next statement. That one is read-only.

No setting outlasts the transaction, so PgBouncer may be in transaction mode.
"""

from __future__ import annotations

import contextlib
import inspect
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Protocol, Union, runtime_checkable

from quorate._driver import ENDED, Driver
from quorate._errors import AbortedError, BranchEndedError
from quorate._sync import result, run

# Python 3.9 evaluates this alias, and has no `|` for types.
_Block = Union[contextlib.AbstractContextManager[object], contextlib.AbstractAsyncContextManager[object]]  # noqa: UP007


class _Cursor(Protocol):
    @property
    def rowcount(self) -> int: ...
    def execute(self, query: str, /, *, prepare: bool) -> object: ...
    def fetchall(self) -> list[Sequence[object]] | Awaitable[list[Sequence[object]]]: ...


class _Libpq(Protocol):
    transaction_status: int
    pipeline_status: int

    def finish(self) -> None: ...


@runtime_checkable
class Psycopg(Protocol):
    pgconn: _Libpq
    cursor_factory: type

    def cursor(self, *, row_factory: Callable[[object], type]) -> _Cursor: ...
    def transaction(self) -> _Block: ...
    def pipeline(self) -> _Block: ...
    def commit(self) -> object: ...


class Postgres(Driver):
    def __init__(self, connection: Psycopg) -> None:
        self._connection = connection
        self.is_async = inspect.iscoroutinefunction(connection.commit)
        self._block = contextlib.AsyncExitStack()
        self._writes: dict[object, object] = {}

    async def is_in_transaction(self) -> bool:
        async with self._synchronized():
            pass
        return self._connection.pgconn.transaction_status in (_ACTIVE, _IN_TRANSACTION, _FAILED)

    async def begin(self) -> None:
        if self.statements and self._connection.pgconn.pipeline_status:
            raise ValueError("a connection cannot be enlisted in pipeline mode: open the pipeline inside the block")
        await self._set("autocommit", False)
        read_only = await self._set("read_only", True)
        # Within this block psycopg refuses commit() and rollback().
        await _enter(self._block, self._connection.transaction())
        begin = [one for one in self.statements.begin if one != "BEGIN"] if self.statements else []
        begin += [] if read_only else ["SET TRANSACTION READ WRITE"]
        guard = [_GUARD, _DEFAULT_ACCESS] if read_only is None else [_GUARD]
        await self._run(*begin, *guard)
        if self.statements and not self.is_async:
            self._allow_set_transaction(begin)

    async def end(self) -> None:
        async with self._synchronized():
            pass
        if self._connection.pgconn.transaction_status == _FAILED:
            error = AbortedError if self.statements else RuntimeError
            raise error("a statement has failed, so the transaction cannot commit")
        # psycopg ends its block with COMMIT, which needs a transaction.
        prepare = [*self.statements.prepare, "BEGIN"] if self.statements else []
        # The server's statements also close the cursor, but servers of earlier releases send none.
        release = (self.statements and self.statements.release) or ["CLOSE quorate_guard"]
        try:
            await self._run(*release, *prepare)
        except Exception as error:
            if getattr(error, "sqlstate", None) == _NO_SUCH_CURSOR:
                raise BranchEndedError(ENDED) from error
            raise
        await self._block.aclose()

    async def abandon(self) -> None:
        try:
            with contextlib.suppress(Exception):
                await self._block.__aexit__(AbortedError, AbortedError(), None)
        finally:
            if self._connection.pgconn.transaction_status != _IDLE:
                self._connection.pgconn.finish()

    async def execute(self, statement: str) -> int:
        return (await self._run(statement)).rowcount

    async def insert_if_new(self, table_and_values: str) -> bool:
        return await self.execute(f"INSERT INTO {table_and_values} ON CONFLICT DO NOTHING") == 1

    async def watch_writes(self) -> None:
        self._writes = {table: count for table, count, _ in await self._count_writes()}

    async def may_have_written(self) -> bool:
        if self._connection.pgconn.transaction_status == _FAILED:
            return True
        # The counts include writes that a savepoint has undone, but that also releases their lock.
        tables = await self._count_writes()
        return not tables or any(is_locked and count != self._writes.get(table) for table, count, is_locked in tables)

    async def _count_writes(self) -> list[Sequence[object]]:
        return await result((await self._run(_WRITES)).fetchall())

    async def _run(self, *statements: str) -> _Cursor:
        cursor = self._connection.cursor(row_factory=lambda _: tuple)
        async with self._synchronized():
            for statement in statements if self._connection.pgconn.pipeline_status else ["; ".join(statements)]:
                # A prepared statement would fail behind PgBouncer.
                await result(cursor.execute(statement, prepare=False))
        return cursor

    @contextlib.asynccontextmanager
    async def _synchronized(self) -> AsyncIterator[None]:
        """In pipeline mode, waits for all results at the end of the block."""
        async with contextlib.AsyncExitStack() as stack:
            if self._connection.pgconn.pipeline_status:
                await _enter(stack, self._connection.pipeline())
            yield

    async def _set(self, name: str, value: object) -> object:
        """Changes an attribute of the connection until the transaction ends. Returns its old value."""

        async def assign(value: object) -> None:
            if self.is_async:
                await getattr(self._connection, f"set_{name}")(value)
            else:
                setattr(self._connection, name, value)

        async def restore() -> None:
            try:
                await assign(old)
            finally:
                # After an interruption, a connection without its autocommit would lose the program's later writes.
                if getattr(self._connection, name) != old:
                    self._connection.pgconn.finish()

        old = getattr(self._connection, name)
        self._block.push_async_callback(restore)
        await assign(value)
        return old

    def _allow_set_transaction(self, begin: list[str]) -> None:
        """Begins the branch again if its first statement is `SET TRANSACTION`, which must precede the guard."""
        connection, base = self._connection, self._connection.cursor_factory

        def execute(cursor: object, query: object, *arguments: object, **options: object) -> object:
            is_first, connection.cursor_factory = connection.cursor_factory is not base, base
            begins_again = is_first and isinstance(query, str) and _SET_TRANSACTION.match(query)
            if begins_again:
                run(self._run(_FAIL_IF_WRITTEN, "ROLLBACK"))
                run(self._run(*begin))
            done = getattr(base, "execute")(cursor, query, *arguments, **options)  # noqa: B009
            if begins_again:
                run(self._run(_GUARD))
            return done

        self._block.callback(setattr, connection, "cursor_factory", base)
        connection.cursor_factory = type(base.__name__, (base,), {"execute": execute, "__slots__": ()})


async def _enter(stack: contextlib.AsyncExitStack, block: _Block) -> None:
    if isinstance(block, contextlib.AbstractAsyncContextManager):
        await stack.enter_async_context(block)
    else:
        stack.enter_context(block)


_IDLE, _ACTIVE, _IN_TRANSACTION, _FAILED = range(4)
_NO_SUCH_CURSOR = "34000"
# The error for the unknown setting quotes the text.
_GUARD = "DECLARE quorate_guard CURSOR WITH HOLD FOR SELECT current_setting('only Quorate may commit this transaction')"
_DEFAULT_ACCESS = "SELECT set_config('transaction_read_only', current_setting('default_transaction_read_only'), true)"
_SET_TRANSACTION = re.compile(r"\s*SET\s+TRANSACTION\s", re.IGNORECASE)
_FAIL_IF_WRITTEN = (
    "SELECT current_setting('SET TRANSACTION must be the first statement') WHERE txid_current_if_assigned() IS NOT NULL"
)
# The tables with writes, how many, and whether the transaction has a write lock. No rows if nothing is counted.
_WRITES = (
    "SELECT oid, writes, oid IN (SELECT relation FROM pg_locks"
    " WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock')"
    " FROM (SELECT oid, pg_stat_get_xact_tuples_inserted(oid) + pg_stat_get_xact_tuples_updated(oid)"
    " + pg_stat_get_xact_tuples_deleted(oid) AS writes FROM pg_class WHERE relkind = 'r') counted WHERE writes > 0"
)
