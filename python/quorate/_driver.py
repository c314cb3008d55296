"""What transactions need from a database driver."""

from __future__ import annotations

import abc
import dataclasses
from collections.abc import Mapping, Sequence
from typing import Protocol


@dataclasses.dataclass(frozen=True)
class Statements:
    """The statements of a branch, as a server returns them."""

    database: str = ""
    #: Tells the branches of one database apart.
    label: str = ""
    begin: Sequence[str] = ()
    #: These fail if the work may have written to a non-transactional table. Empty if the database has no such table.
    check_tables: Sequence[str] = ()
    release: Sequence[str] = ()
    prepare: Sequence[str] = ()
    #: These replace `prepare` in a branch without writes. The test mode has none.
    commit_read_only: Sequence[str] = ()
    abandon: Sequence[str] = ()
    #: Only in the test mode: these fail if the branch could not be prepared.
    check: Sequence[str] = ()


class Cursor(Protocol):
    @property
    def rowcount(self) -> int: ...
    @property
    def description(self) -> object: ...
    def execute(self, query: str, /) -> object: ...
    def fetchall(self) -> Sequence[Sequence[object] | Mapping[str, object]]: ...
    def close(self) -> None: ...


class Driver(abc.ABC):
    """One transaction on a connection: a branch if there are `statements`, and otherwise a local transaction.

    Between `begin` and `end`, the program cannot commit on the connection, and `end` fails unless the connection is
    still in the transaction that was begun.
    """

    statements: Statements | None = None
    is_async = False
    #: Whether the work is inside a test's transaction, where the ORM commits or rolls back a savepoint.
    is_nested = False
    #: Whether the program has rolled a local transaction back with the connection's method.
    was_rolled_back = False
    #: Why a rollback may leave some of the work in effect. It is final after `end` or `abandon`.
    lasting_writes: str | None = None

    @abc.abstractmethod
    async def is_in_transaction(self) -> bool: ...

    @abc.abstractmethod
    def is_closed(self) -> bool:
        """Whether the connection is known to be closed. It needs no round trip."""

    def has_left_transaction(self) -> bool:
        """Whether the next statement is known to run outside the transaction. It needs no round trip."""
        return False

    @abc.abstractmethod
    def local_statements(self) -> Statements:
        """The statements for the test mode, with which `end` commits instead of preparing."""

    @abc.abstractmethod
    async def begin(self) -> None: ...

    @abc.abstractmethod
    async def check(self, statements: Sequence[str]) -> None:
        """Runs statements, and translates the errors which show that the transaction has ended or failed."""

    @abc.abstractmethod
    async def end(self) -> None:
        """Prepares the branch, or commits the local transaction. After a failure, call `abandon`."""

    @abc.abstractmethod
    async def abandon(self) -> None:
        """Rolls back what is not prepared, or closes the connection, which has the same effect.

        It may follow a call of any method that was interrupted at any point, including itself.
        """

    @abc.abstractmethod
    async def execute(self, statement: str) -> int:
        """Returns how many rows the statement has changed or found."""

    @abc.abstractmethod
    async def insert_if_new(self, table_and_values: str) -> bool: ...

    @abc.abstractmethod
    async def expect_only_reads(self) -> None:
        """Call it before the work, if you will call `has_only_read`."""

    @abc.abstractmethod
    async def has_only_read(self) -> bool:
        """Whether the database confirms that the transaction has not even attempted a write."""

    @abc.abstractmethod
    async def watch_writes(self) -> None: ...

    @abc.abstractmethod
    async def may_have_written(self) -> bool:
        """False if no row is changed since `watch_writes`, as far as the database can tell."""


ENDED = "the transaction on this connection has ended before the block"
