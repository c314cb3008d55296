"""Makes a TCC or saga service safe against repeated calls, a cancel without a try, and a late try.

    with barrier(connection, request.headers) as is_new:
        if is_new:
            connection.execute("UPDATE ...")

A cancel also inserts the row of its try, so the primary key orders the two even when they run at the same time.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from typing import Protocol

from quorate import _drivers
from quorate._drivers import Connection

__all__ = ["MYSQL_TABLE", "POSTGRES_TABLE", "LateTryError", "barrier", "create_table"]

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


def create_table(connection: Connection) -> None:
    """Creates the table `quorate_barrier` if it is missing."""
    with _drivers.local_transaction(connection):
        _drivers.run(connection, POSTGRES_TABLE if isinstance(connection, _drivers.Psycopg) else MYSQL_TABLE)


@contextlib.contextmanager
def barrier(connection: Connection, headers: Headers) -> Iterator[bool]:
    """Opens a local transaction, and yields whether to do the work in it. Respond with 200 in both cases.

    An exception rolls back both the work and the barrier, as if the call had not been made.
    """
    transaction, step, action = (_header(headers, name) for name in ("Transaction", "Step", "Action"))
    if action not in ("try", "confirm", "cancel"):
        raise ValueError(f"{action!r} is not a valid action")
    verb, or_skip = "INSERT IGNORE", ""
    if isinstance(connection, _drivers.Psycopg):
        verb, or_skip = "INSERT", "ON CONFLICT DO NOTHING"

    def insert(action: str) -> bool:
        values = f"(transaction_id, step, action) VALUES ('{transaction}', '{step}', '{action}')"
        return _drivers.run(connection, f"{verb} INTO quorate_barrier {values} {or_skip}") == 1

    with _drivers.local_transaction(connection):
        was_never_tried = action == "cancel" and insert("try")
        is_new = insert(action)
        if action == "try" and not is_new:
            where = f"transaction_id = '{transaction}' AND step = '{step}' AND action = 'cancel'"
            if _drivers.run(connection, f"SELECT 1 FROM quorate_barrier WHERE {where}"):
                raise LateTryError(f"step {step} of {transaction} was cancelled")
        yield is_new and not was_never_tried


def _header(headers: Headers, name: str) -> str:
    value = headers.get(f"Quorate-{name}") or headers.get(f"quorate-{name.lower()}") or ""
    # The value is inserted into SQL, so it must not contain quotes.
    if not re.fullmatch(r"[A-Za-z0-9._-]{1,64}", value):
        raise ValueError(f"the header Quorate-{name} is missing or invalid")
    return value
