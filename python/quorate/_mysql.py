"""Transactions on a connection of PyMySQL or mysqlclient. Neither driver is imported.

In a branch, the database itself refuses to commit or roll back, also after a deadlock. A local transaction does not use
XA, which Galera and most proxies lack. It has a savepoint instead, which any later transaction lacks.

No rollback undoes writes to a non-transactional table. The database warns of them at the rollback, but not after a
prepare or a lost connection. So in a database with such tables, a branch is suspected until `check_tables` succeeds.
"""

from __future__ import annotations

import contextlib
import functools
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, TypeVar

from quorate._driver import ENDED, Cursor, Driver, Statements
from quorate._errors import AbortedError, BranchEndedError
from quorate._mysql_writes import Writes

_T = TypeVar("_T")


class Connection(Protocol):
    Error: type[Exception]

    def autocommit(self, value: bool, /) -> None: ...
    def get_autocommit(self) -> bool: ...
    def cursor(self) -> Cursor: ...
    def query(self, sql: str | bytes, /) -> object: ...
    def affected_rows(self) -> int: ...
    def ping(self, reconnect: bool, /) -> None: ...
    def rollback(self) -> None: ...
    def close(self) -> None: ...


class MySql(Driver):
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._restore = contextlib.ExitStack()
        self._replaced_methods: list[str] = []
        self._is_closed = False
        self._writes = Writes()
        self._attempts: int | None = None
        self._expects_commit = False
        #: The branch's `check_tables`, until they have run. After the transaction has ended, they would succeed.
        self._table_check: Sequence[str] = ()

    async def is_in_transaction(self) -> bool:
        # PyMySQL does not update the status after a statement that returns rows.
        self._run("DO 0")
        return bool(getattr(self._connection, "server_status", 0) & _IN_TRANSACTION)

    def is_closed(self) -> bool:
        return self._is_closed

    def local_statements(self) -> Statements:
        if self.is_nested:
            return Statements(begin=[_GUARD], check=[_RELEASE_GUARD, _GUARD], prepare=[_RELEASE_GUARD])
        xid = uuid.uuid4().hex
        start, end, commit, rollback = (f"XA {verb} '{xid}'" for verb in ("START", "END", "COMMIT", "ROLLBACK"))
        begin, abandon = [start, _CLEAR_WARNINGS], [end, rollback, _WARNINGS]
        return Statements(begin=begin, check=[end], prepare=[f"{commit} ONE PHASE"], abandon=abandon)

    async def begin(self) -> None:
        self._guard_connection()
        if self.statements:
            self._run(*self.statements.begin)
            self._table_check = self.statements.check_tables
            self.lasting_writes = _SUSPECTED if self._table_check else None
            return
        # After a deadlock or a rollback, a later write must not commit by itself.
        self._restore.callback(self._connection.autocommit, self._connection.get_autocommit())
        self._exchange(lambda: self._connection.autocommit(False))
        self._run("BEGIN", _GUARD)
        self._restore.callback(self._run, "SET SESSION TRANSACTION READ WRITE")
        self._run("SET SESSION TRANSACTION READ ONLY")
        # Both would commit the work so far. The end of the block commits instead.
        self._replace("begin", lambda: None)
        self._replace("commit", lambda: setattr(self, "_expects_commit", True))
        self._replace("autocommit", _refuse_autocommit)
        self._replace("rollback", self._note_rollback)

    async def check(self, statements: Sequence[str]) -> None:
        try:
            self._run(*statements)
        except Exception as error:
            code = _code_of(error)
            if code == _NO_SUCH_SAVEPOINT:
                raise BranchEndedError(ENDED) from error
            if code in _ROLLED_BACK:
                raise AbortedError("the database has rolled the branch back, as it does after a deadlock") from error
            raise

    async def end(self) -> None:
        await self._check_tables()
        await self.check(self.statements.prepare if self.statements else [_RELEASE_GUARD, "COMMIT"])
        self._finish([])

    async def abandon(self) -> None:
        statements = self.statements.abandon if self.statements else ["DO 0", "ROLLBACK", _WARNINGS]
        try:
            with contextlib.suppress(self._connection.Error, AbortedError):
                await self._check_failed_work()
            self._run(*statements[:1])
        except self._connection.Error:
            pass  # MySQL refuses the first statement after a deadlock, but still needs the others
        except Exception:
            self._close()  # MariaDB would accept the others without having rolled back
        self._finish(statements[1:])

    async def execute(self, statement: str) -> int:
        return self._exchange(lambda: self._count_rows(statement))

    async def insert_if_new(self, table_and_values: str) -> bool:
        return await self.execute(f"INSERT IGNORE INTO {table_and_values}") == 1

    async def expect_only_reads(self) -> None:
        self._attempts = self._count_attempts()

    async def has_only_read(self) -> bool:
        # After a deadlock or a lost connection, `end` reports the cause.
        with contextlib.suppress(self._connection.Error):
            return self._attempts is not None and self._count_attempts() == self._attempts
        return False

    async def watch_writes(self) -> None:
        query = self._connection.query

        def watched_query(sql: str | bytes, *arguments: object, **options: object) -> object:
            self._writes.note_attempt(sql)
            returned = query(sql, *arguments, **options)
            self._writes.note_success(sql, self._connection.affected_rows())
            return returned

        # Compatible databases and proxies may not count, or the sum would include the barrier's own row.
        self._attempts = self._count_attempts() or None
        self._replace("query", watched_query)

    async def may_have_written(self) -> bool:
        return not self._writes.are_all_void and (self._attempts is None or self._count_attempts() != self._attempts)

    async def _check_tables(self) -> None:
        statements, self._table_check = self._table_check, ()
        if not statements:
            return
        try:
            await self.check(statements)
        except self._connection.Error as error:
            if _code_of(error) not in (_LASTING_WRITES_REPORTED, _SAVEPOINT_REFUSED):
                raise
        else:
            self.lasting_writes = None

    async def _check_failed_work(self) -> None:
        # A deadlock has rolled the work back already, so its error carries the warning.
        if _DEADLOCK in (codes := self._warning_codes()):
            self._table_check = ()
            self.lasting_writes = _LASTING if _INCOMPLETE_ROLLBACK in codes else None
        await self._check_tables()

    def _roll_back(self, statements: Sequence[str]) -> None:
        """Runs statements of a rollback, and notes if one of them reports lasting writes."""
        for statement in statements:
            try:
                if statement != _WARNINGS:
                    self._run(statement)
                elif _INCOMPLETE_ROLLBACK in self._warning_codes():
                    self.lasting_writes = _LASTING
            except self._connection.Error as error:
                if _code_of(error) != _LASTING_WRITES_REPORTED:
                    raise
                self.lasting_writes = _LASTING

    def _warning_codes(self) -> list[int]:
        return self._exchange(lambda: self._numbers(_WARNINGS, "Code"))

    def _guard_connection(self) -> None:
        query = self._connection.query
        self._replace("query", lambda *arguments, **options: self._exchange(lambda: query(*arguments, **options)))
        # ping() would connect again, and later statements would run outside the transaction.
        self._replace("connect", _refuse_to_connect)
        self._replace("_connect", _refuse_to_connect)  # its name in PyMySQL 0.6

    def _count_attempts(self) -> int | None:
        """The rows that the connection has written, including those that were rejected or rolled back."""
        counts = self._numbers(_WRITES, "Value")
        return sum(counts) if counts else None

    def _numbers(self, query: str, second_column: str) -> list[int]:
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(query)
            values = [row[second_column] if isinstance(row, Mapping) else row[1] for row in cursor.fetchall()]
        return [int(str(value)) for value in values]

    def _finish(self, statements: Sequence[str]) -> None:
        """Leaves the connection as it was before the transaction, or closes it."""
        is_clean = False
        try:
            with contextlib.suppress(Exception):
                self._roll_back(statements)
                self._remove_replacements()
                self._restore.close()
                is_clean = True
        finally:
            if not is_clean:
                # Close first, because switching autocommit on would commit.
                for clean_up in (self._close, self._remove_replacements, self._restore.close):
                    with contextlib.suppress(Exception):
                        clean_up()

    def _note_rollback(self) -> None:
        self._roll_back(["ROLLBACK", _WARNINGS])
        # The program believes that its earlier work is committed, so the block must fail.
        self.was_rolled_back = not self._expects_commit

    def _replace(self, method: str, replacement: object) -> None:
        self._replaced_methods.append(method)
        setattr(self._connection, method, replacement)

    def _remove_replacements(self) -> None:
        for method in self._replaced_methods:
            self._remove_replacement(method)
        self._replaced_methods.clear()

    def _remove_replacement(self, method: str) -> None:
        with contextlib.suppress(AttributeError):
            delattr(self._connection, method)

    def _run(self, *statements: str) -> None:
        for statement in statements:
            self._exchange(functools.partial(self._count_rows, statement))

    def _count_rows(self, statement: str) -> int:
        cursor = self._connection.cursor()
        cursor.execute(statement)
        # An unbuffered cursor does not know how many rows it will return.
        count = len(cursor.fetchall()) if cursor.description else cursor.rowcount
        # After a failure, closing would raise an error that hides the first one.
        cursor.close()
        return count

    def _exchange(self, request: Callable[[], _T]) -> _T:
        """Closes the connection if an exception leaves a response unread, which the next statement would receive."""
        try:
            return request()
        except BaseException as error:
            if not self._is_in_sync_after(error):
                self._close()
            raise

    def _is_in_sync_after(self, error: BaseException) -> bool:
        """PyMySQL cannot tell, and may wait forever if it is not. It encodes a statement before it sends anything."""
        return isinstance(error, (self._connection.Error, UnicodeEncodeError))

    def _close(self) -> None:
        self._is_closed = True
        # After PyMySQL's close(), the program's own call would raise an error that hides the block's.
        with contextlib.suppress(Exception):
            getattr(self._connection, "_force_close", self._connection.close)()


class MySqlClient(MySql):
    """mysqlclient hides the server's status, and connects again inside its C library."""

    async def is_in_transaction(self) -> bool:
        try:
            return bool(await self.execute("SELECT 1 FROM DUAL WHERE @@in_transaction"))
        except Exception as error:
            if _code_of(error) != _UNKNOWN_VARIABLE:
                raise
        # MySQL lacks MariaDB's variable, but refuses to set the next transaction's access mode inside a transaction.
        try:
            self._run("SET @@transaction_read_only = @@transaction_read_only")
        except Exception as error:
            if _code_of(error) != _TRANSACTION_IN_PROGRESS:
                raise
            return True
        return False

    def _guard_connection(self) -> None:
        ping = self._connection.ping
        self._replace("ping", lambda *_: ping(False))

    def _remove_replacement(self, method: str) -> None:
        # The connection refuses delattr().
        vars(self._connection).pop(method, None)

    def _is_in_sync_after(self, error: BaseException) -> bool:
        """The C library refuses a statement while a response is unread."""
        if isinstance(error, self._connection.Error):
            return _code_of(error) != _OUT_OF_SYNC
        try:
            self._count_rows("DO 0")
        except self._connection.Error:
            return False
        return True


def _code_of(error: Exception) -> object:
    return next(iter(error.args), None)


def _refuse_to_connect() -> None:
    raise BranchEndedError(ENDED)


def _refuse_autocommit(value: bool) -> None:
    if value:
        raise RuntimeError("autocommit cannot be switched on inside the barrier")


_GUARD = "SAVEPOINT quorate_guard"
_RELEASE_GUARD = f"RELEASE {_GUARD}"
_IN_TRANSACTION = 1
_SAVEPOINT_REFUSED = 1178
_UNKNOWN_VARIABLE = 1193
_INCOMPLETE_ROLLBACK = 1196
_DEADLOCK = 1213
# The server's statements fail by giving a setting an invalid value.
_LASTING_WRITES_REPORTED = 1231
_NO_SUCH_SAVEPOINT = 1305
_TRANSACTION_IN_PROGRESS = 1568
_OUT_OF_SYNC = 2014
_ROLLED_BACK = (1399, 1402, 1613, 1614)
_WARNINGS = "SHOW WARNINGS"
# MariaDB keeps the warnings of earlier statements until a statement uses a table.
_CLEAR_WARNINGS = "DO (SELECT 1 FROM (SELECT 1) one)"
_LASTING = "writes to a non-transactional table, such as MyISAM's, could not be rolled back"
_SUSPECTED = "the database has non-transactional tables, such as MyISAM's, and writes to them may remain"
_WRITES = "SHOW SESSION STATUS WHERE Variable_name IN ('Handler_write', 'Handler_update', 'Handler_delete')"
