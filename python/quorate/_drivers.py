"""Adapters for psycopg 3 and PyMySQL that work without importing them."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Iterator
from typing import Protocol, runtime_checkable


class Cursor(Protocol):
    @property
    def rowcount(self) -> int: ...
    def execute(self, query: str, /) -> object: ...
    def close(self) -> None: ...


class Connection(Protocol):
    """A psycopg 3 or PyMySQL connection."""

    def cursor(self) -> Cursor: ...
    def commit(self) -> None: ...
    def rollback(self) -> None: ...
    def close(self) -> None: ...


class _Info(Protocol):
    @property
    def transaction_status(self) -> int: ...


@runtime_checkable
class Psycopg(Protocol):
    @property
    def info(self) -> _Info: ...
    def transaction(self) -> contextlib.AbstractContextManager[object]: ...
    def execute(self, query: str, /, *, prepare: bool) -> Cursor: ...


def run(connection: Connection, statement: str) -> int:
    """Runs a statement, and returns how many rows it changed or found."""
    if isinstance(connection, Psycopg):
        # A prepared statement would fail behind PgBouncer.
        return connection.execute(statement, prepare=False).rowcount
    with contextlib.closing(connection.cursor()) as cursor:
        cursor.execute(statement)
        return cursor.rowcount


def check(connection: Connection) -> None:
    """Rejects a connection whose transactions this package cannot control."""
    is_known = isinstance(connection, Psycopg) or callable(getattr(connection, "autocommit", None))
    if not is_known or inspect.iscoroutinefunction(connection.commit):
        raise TypeError(f"expected a synchronous connection of psycopg 3 or PyMySQL, not {type(connection)}")
    if isinstance(connection, Psycopg):
        is_open = connection.info.transaction_status in _PSYCOPG_IN_TRANSACTION
    else:
        is_open = bool(getattr(connection, "server_status", 0) & _MYSQL_IN_TRANSACTION)
    if is_open:
        raise ValueError("the connection has an open transaction: commit it or roll it back first")


@contextlib.contextmanager
def local_transaction(connection: Connection) -> Iterator[None]:
    """Commits at the end of the block, or rolls back after an exception."""
    check(connection)
    if isinstance(connection, Psycopg):
        with connection.transaction():
            yield
            # COMMIT would roll back without an error.
            if connection.info.transaction_status == _PSYCOPG_FAILED:
                raise RuntimeError("a statement has failed, so the transaction cannot commit")
        return
    run(connection, "BEGIN")
    try:
        yield
    except BaseException:
        with contextlib.suppress(Exception):
            connection.rollback()
        raise
    connection.commit()


_PSYCOPG_FAILED = 3
_PSYCOPG_IN_TRANSACTION = (1, 2, _PSYCOPG_FAILED)
_MYSQL_IN_TRANSACTION = 1
