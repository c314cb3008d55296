"""psycopg 3, blocking or asyncio. After a `ROLLBACK` it begins another transaction at the next statement."""

from __future__ import annotations

import contextlib
import inspect
import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol, Union

from quorate._postgres import GUARD, READ_WRITE, Postgres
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


class Connection(Protocol):
    pgconn: _Libpq
    cursor_factory: type
    _autocommit: bool
    _num_transactions: int

    def _get_tx_start_command(self) -> bytes: ...
    def cursor(self, *, row_factory: Callable[[object], type]) -> _Cursor: ...
    def transaction(self) -> _Block: ...
    def pipeline(self) -> _Block: ...
    def commit(self) -> object: ...
    def rollback(self) -> object: ...


class Psycopg(Postgres):
    def __init__(self, connection: Connection) -> None:
        super().__init__()
        self._connection = connection
        self.is_async = inspect.iscoroutinefunction(connection.commit)
        self._always_sends_commit = False

    def status(self) -> int:
        return self._connection.pgconn.transaction_status

    async def is_in_transaction(self) -> bool:
        if self._connection.pgconn.pipeline_status:
            await self._run()
        return await super().is_in_transaction()

    async def begin(self) -> None:
        if self.statements and self._connection.pgconn.pipeline_status:
            raise ValueError("a connection cannot be enlisted in pipeline mode: open the pipeline inside the block")
        await super().begin()
        if hasattr(self._connection, "_get_tx_start_command"):
            self._notice_next_transaction()

    async def execute(self, statement: str) -> int:
        return (await self._cursor(statement)).rowcount

    async def _open(self, begin: list[str]) -> None:
        await self._set(self._connection, "autocommit", False)
        read_only = await self._set(self._connection, "read_only", True)
        if self.statements and all(hasattr(self._connection, name) for name in _PRIVATE_MEMBERS):
            await self._open_in_one_request(begin, read_only)
        else:
            self._always_sends_commit = True
            # Within this block psycopg refuses commit() and rollback().
            await _enter(self._block, self._connection.transaction())
            await self._guard(begin, read_only)
        if self.statements and not self.is_async:
            self._allow_set_transaction(begin if read_only else [*begin, READ_WRITE])

    async def _open_in_one_request(self, begin: list[str], read_only: object) -> None:
        """Has the effect of psycopg's `transaction()`, which needs round trips of its own for `BEGIN` and `COMMIT`."""
        connection = self._connection

        async def leave(error: object, *_: object) -> None:
            connection._num_transactions -= 1
            await result(connection.rollback() if error else connection.commit())

        connection._num_transactions += 1
        self._block.push_async_exit(leave)
        # The public property cannot be reset inside a transaction.
        self._changed_settings += 1
        try:
            connection._autocommit = True
            await self._guard([connection._get_tx_start_command().decode(), *begin], read_only)
        finally:
            connection._autocommit = False
            self._changed_settings -= 1

    async def _rows(self, query: str) -> Sequence[Sequence[object]]:
        return await result((await self._cursor(query)).fetchall())

    def _is_reusable(self) -> bool:
        # After an interrupted start of its transaction block, psycopg refuses every commit.
        return super()._is_reusable() and not getattr(self._connection, "_num_transactions", 0)

    def _close(self) -> None:
        self._connection.pgconn.finish()

    async def _run(self, *statements: str) -> None:
        await self._cursor(*statements)

    async def _cursor(self, *statements: str) -> _Cursor:
        """Runs the statements, and waits for all results. A prepared statement would fail behind PgBouncer."""
        cursor = self._connection.cursor(row_factory=lambda _: tuple)
        if not self._connection.pgconn.pipeline_status:
            await result(cursor.execute("; ".join(statements), prepare=False))
            return cursor
        async with contextlib.AsyncExitStack() as stack:
            await _enter(stack, self._connection.pipeline())
            for statement in statements:
                await result(cursor.execute(statement, prepare=False))
        return cursor

    def _notice_next_transaction(self) -> None:
        """Once a statement has failed in psycopg's next transaction, no query can tell it from the block's."""
        connection, start_command = self._connection, self._connection._get_tx_start_command

        def note_start() -> bytes:
            if self._is_working:
                self._note_early_end()
            return start_command()

        self._restore_later(lambda: delattr(connection, "_get_tx_start_command"))
        setattr(connection, "_get_tx_start_command", note_start)  # noqa: B010

    def _allow_set_transaction(self, begin: list[str]) -> None:
        """Begins the branch again if its first statement is `SET TRANSACTION`, which must precede the guard."""
        connection, base = self._connection, self._connection.cursor_factory

        def execute(cursor: object, query: object, *arguments: object, **options: object) -> object:
            is_first, connection.cursor_factory = connection.cursor_factory is not base, base
            begins_again = is_first and isinstance(query, str) and _SET_TRANSACTION.match(query)
            if begins_again:
                self._is_working = False
                run(self._run(_FAIL_IF_WRITTEN, "ROLLBACK"))
                run(self._run(*begin))
            done = getattr(base, "execute")(cursor, query, *arguments, **options)  # noqa: B009
            if begins_again:
                run(self._run(GUARD))
                self._is_working = True
            return done

        self._restore_later(lambda: setattr(connection, "cursor_factory", base))
        connection.cursor_factory = type(base.__name__, (base,), {"execute": execute, "__slots__": ()})


async def _enter(stack: contextlib.AsyncExitStack, block: _Block) -> None:
    if isinstance(block, contextlib.AbstractAsyncContextManager):
        await stack.enter_async_context(block)
    else:
        stack.enter_context(block)


_PRIVATE_MEMBERS = ("_autocommit", "_num_transactions", "_get_tx_start_command")
_SET_TRANSACTION = re.compile(r"\s*SET\s+TRANSACTION\s", re.IGNORECASE)
_FAIL_IF_WRITTEN = (
    "SELECT current_setting('SET TRANSACTION must be the first statement') WHERE txid_current_if_assigned() IS NOT NULL"
)
