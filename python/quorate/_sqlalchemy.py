"""SQLAlchemy's sessions, blocking or asyncio.

`_private` reads the members for which SQLAlchemy has no public equivalent. Its events cannot replace them, because a
session may have begun before this module is imported.
"""

from __future__ import annotations

import contextlib
import functools
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from typing import Protocol, TypeVar, cast

import sqlalchemy
from sqlalchemy import event, exc, util
from sqlalchemy.engine import Connection
from sqlalchemy.orm import Session, SessionTransaction, object_session, scoped_session
from sqlalchemy.pool import ConnectionPoolEntry

from quorate._asyncpg import Asyncpg
from quorate._driver import ENDED, Driver
from quorate._errors import AbortedError, BranchEndedError
from quorate._owner import Owner
from quorate._postgres import Postgres
from quorate._sync import run

_T = TypeVar("_T")


class _Listener(Protocol):
    def __call__(self, *arguments: object) -> None: ...


class SqlAlchemy(Owner):
    _connection: Connection
    _driver: Driver
    _pool_entry: ConnectionPoolEntry | None
    _transaction: SessionTransaction | None = None

    def __init__(self, session: Session, is_async: bool) -> None:
        super().__init__(session)
        self._session, self._is_async = session, is_async
        self._listeners = contextlib.ExitStack()
        #: The attributes that `release` replaces, each with its object and its original value.
        self._originals: list[tuple[object, str, object]] = []
        self._is_attached = self._has_ended = self._is_flushing = self._must_expire = False
        self._deleted: list[object] = []

    async def connection(self) -> object:
        session = self._session
        if _ENLISTED in session.info:
            raise ValueError(f"the session has an open transaction of another block or database: {_ONE_ENGINE}")
        _private(SessionTransaction, "_prepare_impl")
        for name in _FINAL_EVENTS:
            _private(_private(session, "dispatch"), name)
        self.is_nested = isinstance(session.bind, Connection) and session.bind.in_transaction()
        self._connection = await self._call(session.connection)
        if any(other is not self._connection for other in _connections(session)):
            raise ValueError("the session has an open transaction on another engine: commit it or roll it back first")
        pooled = self._connection.connection
        self._pool_entry = cast("ConnectionPoolEntry | None", _private(pooled, "_connection_record"))
        return pooled.driver_connection

    async def admit(self, driver: Driver) -> None:
        if self._session.in_nested_transaction():
            raise ValueError("the session has an open transaction with a savepoint: enlist it before begin_nested()")
        is_open = await driver.is_in_transaction()
        if is_open and not driver.is_nested:
            if isinstance(self._session.get_bind(), Connection):
                raise ValueError(_BOUND_TO_CONNECTION)
            if not isinstance(driver, Postgres):
                raise ValueError(_CANNOT_JOIN)
            if await driver.has_written():
                raise ValueError(_HAS_WRITTEN)
        if is_open and self.has_changes():
            raise ValueError(_HAS_WRITTEN)
        if not is_open and isinstance(driver, Asyncpg):
            # SQLAlchemy begins at the first statement, with an isolation level that only its adapter knows.
            await self._call(lambda: self._connection.exec_driver_sql("SELECT 1").close())
            is_open = await driver.is_in_transaction()
        if is_open and not driver.is_nested and isinstance(driver, Postgres):
            driver.joined = self._driver_transaction()

    @contextlib.asynccontextmanager
    async def _driver_transaction(self) -> AsyncIterator[None]:
        """Ends the transaction below the session, which learns the outcome later."""
        commit, rollback = self._connection.connection.commit, self._connection.connection.rollback
        try:
            yield
        except AbortedError:
            await self._call(rollback)
            raise
        await self._call(commit)

    async def attach(self, driver: Driver, abandon: Callable[[], Awaitable[None]]) -> None:
        async def end() -> None:
            self._has_ended = True
            await abandon()

        def before_rollback(_: Connection) -> None:
            util.await_only(end()) if self._is_async else run(end())

        self._driver, self._transaction = driver, self._session.get_transaction()
        self._is_attached = True
        for target, name, listener in (
            (self._connection, "rollback", before_rollback),
            (self._connection, "before_cursor_execute", self._refuse_statements),
            (self._session, "before_commit", self._refuse_commit),
            (self._session, "after_begin", self._refuse_other_connections),
            (self._session, "persistent_to_deleted", self._note_deletion),
        ):
            self._listen(target, name, listener)
        self._session.info[_ENLISTED] = True

    def _listen(self, target: object, name: str, listener: object) -> None:
        def while_attached(*arguments: object) -> None:
            # An interruption can skip the removal.
            if self._is_attached:
                cast("_Listener", listener)(*arguments)

        event.listen(target, name, while_attached)
        self._listeners.callback(event.remove, target, name, while_attached)

    def _detach(self) -> None:
        self._is_attached = False
        self._session.info.pop(_ENLISTED, None)
        self._listeners.close()

    def mark_savepoint(self) -> Callable[[], bool]:
        around, undone = set[SessionTransaction](), list[SessionTransaction]()
        savepoint = self._session.get_nested_transaction()
        while savepoint is not None:
            around.add(savepoint)
            savepoint = savepoint.parent

        def note_rollback(_: Session) -> None:
            undone.extend(around & {self._session.get_nested_transaction()})

        self._listen(self._session, "after_rollback", note_rollback)
        return lambda: not undone

    def has_changes(self) -> bool:
        return bool(self._session.new or self._session.dirty or self._session.deleted)

    async def flush(self) -> None:
        self._current()
        await self._call(self._session.flush)

    async def finish(self) -> None:
        # This is the first half of commit(): it runs the program's hooks, releases savepoints and flushes. The public
        # prepare() would also send a PREPARE of its own.
        self._is_flushing = True
        await self._call(self._current()._prepare_impl)

    async def release(self, has_committed: bool) -> None:
        self._detach()
        # The adapter would not notice, and the pool would hand the closed connection out again.
        is_lost = isinstance(self._driver, Asyncpg) and self._driver.is_closed()
        if is_lost and not has_committed and not self._connection.closed:
            await self._call(self._connection.invalidate)
        self._postpone_hooks(has_committed)
        await self._call(self._session.commit if has_committed else self._session.rollback)
        self._restore_attributes()

    async def discard(self, has_committed: bool) -> None:
        try:
            self._detach()
            await self._call(functools.partial(self._discard, has_committed))
        finally:
            self._restore_attributes()

    def _discard(self, has_committed: bool) -> None:
        # This comes first, because the end of the session's transaction returns the connection to the pool.
        if not self._connection.closed and not self.is_nested:
            self._connection.invalidate()
        # A failed rollback has returned it already. The pool then replaces it at the next checkout.
        if self._connection.closed and self._pool_entry:
            self._pool_entry.invalidate(soft=True)
        if not has_committed:
            # It removes the new objects, but fails in some of the states that an interruption leaves.
            with contextlib.suppress(Exception):
                self._session.rollback()
        # Closing the session would detach its objects, and the program's later changes to them would be lost.
        if transaction := self._session.get_transaction():
            self._session.expire_all()
            transaction.close()

    def _postpone_hooks(self, has_committed: bool) -> None:
        """SQLAlchemy calls the hooks while it ends a transaction, when the other sessions are not yet usable."""

        def postpone(listeners: list[Callable[[], object]], *arguments: object) -> None:
            self.hooks += [functools.partial(self._call, functools.partial(one, *arguments)) for one in listeners]

        session = self._session
        for name in _FINAL_EVENTS:
            self._replace(session.dispatch, name, functools.partial(postpone, list(getattr(session.dispatch, name))))
        # As in an ordinary commit, the hooks can read the objects without a query.
        if has_committed and session.expire_on_commit:
            self._must_expire = True
            self._replace(session, "expire_on_commit", False)

    def _replace(self, target: object, name: str, value: object) -> None:
        self._originals.append((target, name, getattr(target, name)))
        setattr(target, name, value)

    def _restore_attributes(self) -> None:
        for target, name, value in self._originals:
            setattr(target, name, value)
        if self._must_expire:
            self.hooks.append(functools.partial(self._call, self._expire_objects))

    def _expire_objects(self) -> None:
        """The postponed part of the commit. It keeps the changes that hooks have made since."""
        session, changed = self._session, self._session.dirty
        if changed:
            for state in session.identity_map.all_states():
                if (instance := state.object) is not None and instance not in changed:
                    # Without names, the expiry would cascade to the changed objects.
                    session.expire(instance, state.mapper.column_attrs.keys() + state.mapper.relationships.keys())
        else:
            session.expire_all()
        for instance in self._deleted:
            if object_session(instance) is session and instance not in session:
                session.expunge(instance)

    def _note_deletion(self, _: Session, instance: object) -> None:
        self._deleted.append(instance)

    def _current(self) -> SessionTransaction:
        if self._has_ended or self._transaction is None or self._transaction is not self._session.get_transaction():
            raise BranchEndedError(ENDED)
        return self._transaction

    def _refuse_statements(self, *_: object) -> None:
        if self._has_ended or self._driver.has_left_transaction():
            raise BranchEndedError(ENDED)

    def _refuse_commit(self, session: Session) -> None:
        if not self._is_flushing and not session.in_nested_transaction():
            raise RuntimeError("the session cannot commit inside the block: use flush()")

    def _refuse_other_connections(self, _: Session, __: SessionTransaction, connection: Connection) -> None:
        if self._has_ended or connection is not self._connection:
            self._has_ended = True
            # The session keeps the connection, and would use it without another event.
            connection.invalidate()
            raise BranchEndedError(f"the session has left the connection of the block: {_ONE_ENGINE}")

    async def _call(self, function: Callable[[], _T]) -> _T:
        return await util.greenlet_spawn(function) if self._is_async else function()


class _DriverConnection(SqlAlchemy):
    """The program uses the session's connection directly, so only the driver can guard its statements."""

    async def admit(self, driver: Driver) -> None:
        if isinstance(driver, Asyncpg):
            raise TypeError("the asyncpg connection belongs to a session: pass the session instead")
        await Owner.admit(self, driver)


def owner_of(target: object, is_async: bool) -> Owner | None:
    """Recognizes a session, and the driver's connection that a session is using."""
    if isinstance(target, scoped_session) or type(target).__name__ == "async_scoped_session":
        target = getattr(target, "registry")()  # noqa: B009
    # The module of AsyncSession cannot be imported without greenlet.
    inner = getattr(target, "sync_session", None)
    if isinstance(inner, Session):
        if not is_async:
            raise TypeError("an AsyncSession needs quorate.aio")
        return SqlAlchemy(inner, True)
    if isinstance(target, Session):
        return SqlAlchemy(target, False)
    return _user_of(getattr(target, "driver_connection", target))


def _user_of(raw: object) -> Owner | None:
    sessions = cast("weakref.WeakValueDictionary[int, Session]", _private(sqlalchemy.orm.session, "_sessions"))
    for session in filter(None, (reference() for reference in sessions.valuerefs())):
        for connection in _connections(session):
            # Another thread may close its connection at any time.
            with contextlib.suppress(exc.InvalidRequestError, AttributeError):
                if not connection.invalidated and connection.connection.driver_connection is raw:
                    return _DriverConnection(session, connection.dialect.is_async)
    return None


def _connections(session: Session) -> list[Connection]:
    transaction = session.get_transaction()
    entries = cast("Mapping[object, tuple[Connection]]", _private(transaction, "_connections") if transaction else {})
    return [entry[0] for entry in list(entries.values())]


def _private(owner: object, name: str) -> object:
    if not hasattr(owner, name):
        raise TypeError(f"SQLAlchemy {sqlalchemy.__version__} lacks {name}: install SQLAlchemy 2.0 or 2.1")
    return getattr(owner, name)


_ENLISTED = "quorate.enlisted"
_CANNOT_JOIN = (
    "the session has an open transaction, which MariaDB and MySQL cannot turn into a branch: enlist the session before "
    "its first statement, or call its commit() or rollback() just before; that releases its locks, so then use "
    "refresh(instance, with_for_update=True)"
)
_HAS_WRITTEN = (
    "the session has an open transaction with changes, which a retry would lose and a repeated key would apply again: "
    "make them inside the block, or commit them first"
)
_ONE_ENGINE = "enlist a separate Session(engine) for each database"
_BOUND_TO_CONNECTION = (
    "the session is bound to a connection that has an open transaction: commit it or roll it back first, "
    "or use quorate.testing.without_server in a test"
)
_FINAL_EVENTS = ("after_commit", "after_rollback", "after_soft_rollback", "after_transaction_end")
