"""Transactions in PostgreSQL, for all its drivers. No driver is imported.

- A holdable cursor guards the transaction. `COMMIT` has to evaluate its query, which fails. The cursor is closed at
  the end, which in turn fails in any other transaction.
- If the program rolls back, its next transaction is read-only, and an ORM's next statement is refused.
- Statements in one string with that `ROLLBACK`, or after the program's own `BEGIN`, are refused only if the whole
  session is read-only. Otherwise they may commit, so `lasting_writes` reports any transaction that the program ends.

Behind a pooler no setting outlasts the transaction, so PgBouncer may be in transaction mode.
"""

from __future__ import annotations

import abc
import contextlib
from collections.abc import Awaitable, Callable, Sequence

from quorate._driver import ENDED, Driver, Statements
from quorate._errors import AbortedError, BranchEndedError
from quorate._sync import result


class Postgres(Driver):
    #: An ORM's open transaction, which is continued. Leaving this block commits it or rolls it back.
    joined: contextlib.AbstractAsyncContextManager[None] | None = None

    def __init__(self) -> None:
        #: Ends the driver's transaction, and then restores the connection's settings.
        self._block = contextlib.AsyncExitStack()
        #: How many settings are not restored. With any, the connection could lose the program's later writes.
        self._changed_settings = 0
        #: Whether leaving `_block` sends `COMMIT` even if no transaction is open.
        self._always_sends_commit = True
        self._writes: dict[object, object] = {}
        #: Whether the program has the connection, so that only it can have ended the transaction.
        self._is_working = False
        self._is_session_read_only = False

    @abc.abstractmethod
    def status(self) -> int:
        """The transaction status, as libpq defines it."""

    @abc.abstractmethod
    async def _open(self, begin: list[str]) -> None:
        """Begins the driver's transaction in `_block`, and runs these statements and the guard."""

    @abc.abstractmethod
    async def _rows(self, query: str) -> Sequence[Sequence[object]]: ...

    @abc.abstractmethod
    def _close(self) -> None: ...

    async def is_in_transaction(self) -> bool:
        return self.status() in (ACTIVE, IN_TRANSACTION, FAILED)

    def is_closed(self) -> bool:
        return self.status() == CLOSED

    def has_left_transaction(self) -> bool:
        return self.status() == IDLE

    async def has_written(self) -> bool:
        """Whether the open transaction has changed a row. Locking a row also assigns it an ID."""
        return bool(await self.execute(f"{_WRITE_LOCKS} AND txid_current_if_assigned() IS NOT NULL"))

    def local_statements(self) -> Statements:
        # The savepoint keeps the constraints deferred for the rest of a test.
        constraints = ["SAVEPOINT quorate", "SET CONSTRAINTS ALL IMMEDIATE", "ROLLBACK TO quorate", "RELEASE quorate"]
        return Statements(check=[_FIND_GUARD, *constraints], release=[_CLOSE_GUARD])

    async def begin(self) -> None:
        begin = [one for one in self.statements.begin if one != "BEGIN"] if self.statements else []
        if self.joined:
            await self._block.enter_async_context(self.joined)
        if self.joined or self.is_nested:
            await self._run(*begin, GUARD)
        else:
            await self._open(begin)
        self._is_working = True

    async def check(self, statements: Sequence[str]) -> None:
        try:
            await self._run(*statements)
        except Exception as error:
            code = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
            if code == _NO_SUCH_CURSOR:
                self._note_early_end()
                raise BranchEndedError(ENDED) from error
            if code == _IN_FAILED_TRANSACTION:
                kind = AbortedError if self.statements else RuntimeError
                raise kind("a statement has failed, so the transaction cannot commit: use a savepoint") from None
            raise

    async def end(self) -> None:
        statements = self.statements or Statements(release=[_CLOSE_GUARD])
        prepare = list(statements.prepare)
        if prepare and self._always_sends_commit:
            prepare.append("BEGIN")  # otherwise that COMMIT causes a warning
        if self.has_left_transaction():
            self._note_early_end()
        self._is_working = False
        await self.check([*statements.release, *prepare])
        await self._block.aclose()
        if self._changed_settings:
            self._close()
        # A driver in autocommit mode does not end a transaction that the program has begun in SQL.
        if self.joined and self.status() == IN_TRANSACTION:
            await self._run("COMMIT")

    async def abandon(self) -> None:
        try:
            with contextlib.suppress(Exception):
                await self._check_failed_work()
            with contextlib.suppress(Exception):
                await self._block.__aexit__(AbortedError, AbortedError(), None)
        finally:
            if not self._is_reusable() and not self.is_nested:
                self._close()

    async def insert_if_new(self, table_and_values: str) -> bool:
        return await self.execute(f"INSERT INTO {table_and_values} ON CONFLICT DO NOTHING") == 1

    async def expect_only_reads(self) -> None:
        """PostgreSQL tracks the writes of every transaction."""

    async def has_only_read(self) -> bool:
        # A write to a foreign table takes a lock, but assigns no transaction ID.
        query = f"SELECT 1 WHERE txid_current_if_assigned() IS NOT NULL OR EXISTS ({_WRITE_LOCKS})"
        return self.status() == IN_TRANSACTION and not await self.execute(query)

    async def watch_writes(self) -> None:
        self._writes = {table: count for table, count, _ in await self._rows(_WRITES)}

    async def may_have_written(self) -> bool:
        if self.status() == FAILED:
            return True
        # The counts include writes that a savepoint has undone, but that also releases their lock.
        tables = await self._rows(_WRITES)
        return not tables or any(is_locked and count != self._writes.get(table) for table, count, is_locked in tables)

    async def _check_failed_work(self) -> None:
        was_working, self._is_working = self._is_working, False
        if not was_working or self._is_session_read_only:
            return
        if self.has_left_transaction():
            self._note_early_end()
        elif self.status() == IN_TRANSACTION:
            await self.check([_FIND_GUARD])

    def _note_early_end(self) -> None:
        if not self._is_session_read_only:
            self.lasting_writes = _ENDED_EARLY

    def _is_reusable(self) -> bool:
        return self.status() == IDLE and not self._changed_settings

    async def _run(self, *statements: str) -> None:
        await self.execute("; ".join(statements))

    async def _guard(self, begin: list[str], read_only: object) -> None:
        """Gives a transaction that was begun read-only the program's access mode. None is the session's default."""
        access = [] if read_only else [READ_WRITE]
        await self._run(*begin, *access, GUARD, *[_DEFAULT_ACCESS] if read_only is None else [])

    async def _make_session_read_only(self, pid: int, execute: Callable[[str], Awaitable[int]]) -> bool:
        """For drivers that would commit each statement after a `ROLLBACK` in SQL. Returns whether it has had an effect.

        A pooler reports a `pid` of its own to the driver. There, the setting would reach other clients.
        """
        # The setting is unknown until the response arrives.
        self._changed_settings += 1
        if has_changed := bool(await execute(f"{_SESSION_READ_ONLY} AND pg_backend_pid() = {pid}")):
            self._restore_later(lambda: execute("SET default_transaction_read_only = off"))
        self._changed_settings -= 1
        self._is_session_read_only = has_changed
        return has_changed

    async def _set(self, connection: object, name: str, value: object) -> object:
        """Changes an attribute of the connection until the transaction ends. Returns its old value."""

        async def assign(value: object) -> None:
            if self.is_async:
                await getattr(connection, f"set_{name}")(value)
            else:
                setattr(connection, name, value)

        if (old := getattr(connection, name)) != value:
            self._restore_later(lambda: assign(old))
            await assign(value)
        return old

    def _restore_later(self, restore: Callable[[], object]) -> None:
        """If `restore` fails or an interruption skips it, the end of the transaction closes the connection."""

        async def attempt() -> None:
            # The transaction may have committed, so an exception would misreport it.
            with contextlib.suppress(Exception):
                await result(restore())
                self._changed_settings -= 1

        self._changed_settings += 1
        self._block.push_async_callback(attempt)


IDLE, ACTIVE, IN_TRANSACTION, FAILED, CLOSED = range(5)
READ_WRITE = "SET TRANSACTION READ WRITE"
_SESSION_READ_ONLY = (
    "SELECT set_config('default_transaction_read_only', 'on', false)"
    " WHERE current_setting('default_transaction_read_only') = 'off'"
)
_IN_FAILED_TRANSACTION = "25P02"
_NO_SUCH_CURSOR = "34000"
# The error for the unknown setting quotes the text.
GUARD = "DECLARE quorate_guard CURSOR WITH HOLD FOR SELECT current_setting('only Quorate may commit this transaction')"
_FIND_GUARD = "MOVE 0 IN quorate_guard"
_CLOSE_GUARD = "CLOSE quorate_guard"
_ENDED_EARLY = "the program has ended a transaction in PostgreSQL itself, and its later statements may have committed"
_DEFAULT_ACCESS = "SELECT set_config('transaction_read_only', current_setting('default_transaction_read_only'), true)"
_WRITE_LOCKS = "SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock'"
# The tables with writes, how many, and whether the transaction has a write lock. No rows if nothing is counted.
_WRITES = (
    f"SELECT oid, writes, oid IN ({_WRITE_LOCKS})"
    " FROM (SELECT oid, pg_stat_get_xact_tuples_inserted(oid) + pg_stat_get_xact_tuples_updated(oid)"
    " + pg_stat_get_xact_tuples_deleted(oid) AS writes FROM pg_class WHERE relkind = 'r') counted WHERE writes > 0"
)
