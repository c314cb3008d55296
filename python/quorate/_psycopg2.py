"""psycopg2. Its methods cannot be replaced, and it does not notice when a statement ends the transaction."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Mapping, Sequence
from typing import Protocol

from quorate._driver import Cursor
from quorate._postgres import CLOSED, Postgres


class Connection(Protocol):
    autocommit: bool
    readonly: bool | None
    closed: int

    def cursor(self) -> Cursor: ...
    def get_backend_pid(self) -> int: ...
    def get_transaction_status(self) -> int: ...
    def commit(self) -> None: ...
    def rollback(self) -> None: ...
    def close(self) -> None: ...


class Psycopg2(Postgres):
    def __init__(self, connection: Connection) -> None:
        super().__init__()
        self._connection = connection

    def status(self) -> int:
        return CLOSED if self._connection.closed else self._connection.get_transaction_status()

    async def execute(self, statement: str) -> int:
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(statement)
            return cursor.rowcount

    async def _open(self, begin: list[str]) -> None:
        connection = self._connection
        # In autocommit mode these are settings of the session, which psycopg2 resets when it leaves that mode.
        for name in ("isolation_level", "readonly", "deferrable") if connection.autocommit else ():
            if (value := getattr(connection, name)) is not None:
                self._restore_later(functools.partial(setattr, connection, name, value))
        await self._set(connection, "autocommit", False)
        was_writable = await self._make_session_read_only(connection.get_backend_pid(), self._execute_and_commit)
        read_only = await self._set(connection, "readonly", True)
        self._block.push(lambda error, *_: connection.rollback() if error else connection.commit())
        await self._guard(begin, bool(read_only) if was_writable else read_only)

    async def _execute_and_commit(self, statement: str) -> int:
        # Autocommit saves two round trips, but leaving it would reset the session's access mode if `readonly` is set.
        self._connection.autocommit = self._connection.readonly is None
        count = await self.execute(statement)
        self._connection.commit()
        self._connection.autocommit = False
        return count

    async def _rows(self, query: str) -> Sequence[Sequence[object]]:
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(query)
            return [list(row.values()) if isinstance(row, Mapping) else row for row in cursor.fetchall()]

    def _close(self) -> None:
        self._connection.close()
