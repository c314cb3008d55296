"""What transactions need from a database driver."""

from __future__ import annotations

import abc
import dataclasses


@dataclasses.dataclass(frozen=True)
class Statements:
    """The statements of a branch, as a server returns them."""

    begin: list[str]
    release: list[str]
    prepare: list[str]
    abandon: list[str]


class Driver(abc.ABC):
    """One transaction on a connection: a branch if there are `statements`, and otherwise a local transaction.

    Between `begin` and `end`, the program cannot commit on the connection, and `end` fails unless the connection is
    still in the transaction that was begun.
    """

    statements: Statements | None = None
    is_async = False
    #: Whether the program has rolled a local transaction back with the connection's method.
    was_rolled_back = False

    @abc.abstractmethod
    async def is_in_transaction(self) -> bool: ...

    @abc.abstractmethod
    async def begin(self) -> None: ...

    @abc.abstractmethod
    async def end(self) -> None:
        """Prepares the branch, or commits the local transaction. After a failure, call `abandon`."""

    @abc.abstractmethod
    async def abandon(self) -> None:
        """Rolls back what is not prepared, or closes the connection, which has the same effect."""

    @abc.abstractmethod
    async def execute(self, statement: str) -> int:
        """Returns how many rows the statement has changed or found."""

    @abc.abstractmethod
    async def insert_if_new(self, table_and_values: str) -> bool: ...

    @abc.abstractmethod
    async def watch_writes(self) -> None: ...

    @abc.abstractmethod
    async def may_have_written(self) -> bool:
        """False if no row is changed since `watch_writes`, as far as the database can tell."""


ENDED = "the transaction on this connection has ended before the block"
