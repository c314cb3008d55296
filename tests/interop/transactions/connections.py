"""Each supported driver and ORM behind one interface, for the programs that `programs.py` generates."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import importlib
import itertools
import re
import sys
import types
from collections.abc import AsyncIterator, Callable
from importlib import metadata
from typing import cast

import asyncpg
import django
import psycopg
import psycopg2.extras
import psycopg2.pool
import pymysql
import sqlalchemy
from django.conf import settings
from django.db import connections, models, transaction
from quorate._sync import result
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession, create_async_engine
from sqlalchemy.orm import Mapped


@dataclasses.dataclass(frozen=True)
class Databases:
    """The addresses of `bank` in PostgreSQL, and of `shop` in MariaDB or MySQL."""

    postgres: str
    socket: str

    def bank(self, autocommit: bool = False) -> psycopg.Connection:
        return psycopg.connect(self.postgres, autocommit=autocommit, options=QUICK_DEADLOCKS)

    def bank2(self, autocommit: bool = False) -> psycopg.Connection:
        connection = psycopg2.connect(self.postgres, options=QUICK_DEADLOCKS)
        connection.autocommit = autocommit
        return connection

    def parameters(self) -> dict[str, str]:
        return dict(pair.split("=") for pair in self.postgres.split())

    def for_asyncpg(self) -> dict[str, object]:
        parameters = self.parameters()
        return {"database": parameters.pop("dbname"), **parameters, "server_settings": {"options": QUICK_DEADLOCKS}}

    def async_engine(self, driver: str, **options: object) -> AsyncEngine:
        arguments = self.for_asyncpg() if driver == "asyncpg" else {**self.parameters(), "options": QUICK_DEADLOCKS}
        return create_async_engine(f"postgresql+{driver}://", connect_args=arguments, **options)

    def shop(self, autocommit: bool = False, cursor: type = pymysql.cursors.Cursor) -> pymysql.Connection:
        return pymysql.connect(
            unix_socket=self.socket, user="root", database="shop", autocommit=autocommit, cursorclass=cursor
        )

    def shop2(self, autocommit: bool = False) -> pymysql.Connection:
        """A connection of mysqlclient. In other programs PyMySQL takes that module's place for Django."""
        import MySQLdb  # noqa: PLC0415

        return MySQLdb.connect(unix_socket=self.socket, user="root", database="shop", autocommit=autocommit)

    def admin(self, database: str) -> psycopg.Connection | pymysql.Connection:
        return self.bank(True) if database == "bank" else self.shop(True)


class Client:
    """A program's access to one database. This base class uses a blocking driver directly."""

    is_async = False
    #: Whether an open transaction of this client becomes its branch.
    joins = False

    def __init__(self, connection: psycopg.Connection | pymysql.Connection) -> None:
        self._connection = connection

    async def target(self) -> object:
        """What the program passes to Quorate."""
        return self._connection

    async def sql(self, statement: str) -> None:
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(statement)

    async def add(self, amount: int) -> None:
        await self.sql(f"INSERT INTO entries VALUES ({next(IDS)}, {amount})")

    @contextlib.asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        await self.sql("SAVEPOINT inner_block")
        try:
            yield
        except Exception:
            await self.sql("ROLLBACK TO SAVEPOINT inner_block")
            raise

    async def call(self, method: str) -> None:
        """Calls `commit`, `rollback` or `close`."""
        getattr(self._connection, method)()

    async def dispose(self) -> None:
        await self.call("close")

    def after_commit(self, hook: Callable[[], object]) -> bool:
        """Registers a hook for the present transaction, if this kind of client has hooks."""
        return False

    async def commit_entry(self, amount: int) -> None:
        """Writes in a local transaction, as a hook does."""
        await self.add(amount)
        await self.call("commit")

    async def recover(self) -> None:
        """What a program does after it has lost its connection."""
        if hasattr(self._connection, "ping"):
            self._connection.ping(True)


class AsyncPsycopg(Client):
    is_async = True

    def __init__(self, databases: Databases) -> None:
        self._parameters = databases.postgres
        self._async: psycopg.AsyncConnection | None = None

    async def target(self) -> psycopg.AsyncConnection:
        self._async = self._async or await psycopg.AsyncConnection.connect(self._parameters, options=QUICK_DEADLOCKS)
        return self._async

    async def sql(self, statement: str) -> None:
        await (await self.target()).execute(statement)

    async def call(self, method: str) -> None:
        await getattr(await self.target(), method)()

    async def recover(self) -> None:
        pass


class PooledPsycopg2(Client):
    """Later programs get the same connections, and so notice what a block has left on them."""

    def __init__(self, pool: psycopg2.pool.ThreadedConnectionPool) -> None:
        super().__init__(pool.getconn())
        self._pool = pool

    async def dispose(self) -> None:
        self._pool.putconn(self._connection)


class Asyncpg(Client):
    is_async = True

    def __init__(
        self, databases: Databases, is_pooled: bool = False, connection: asyncpg.Connection | None = None
    ) -> None:
        self._parameters, self._is_pooled = databases.for_asyncpg(), is_pooled
        self._async = connection
        self._pool: asyncpg.Pool | None = None

    async def target(self) -> asyncpg.Connection:
        if self._is_pooled and not self._pool:
            self._pool = await asyncpg.create_pool(min_size=1, **self._parameters)
        self._async = self._async or await (self._pool.acquire() if self._pool else asyncpg.connect(**self._parameters))
        return self._async

    async def sql(self, statement: str) -> None:
        await (await self.target()).execute(statement)

    @contextlib.asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        async with (await self.target()).transaction():
            yield

    async def call(self, method: str) -> None:
        connection = await self.target()
        if method == "close":
            await (self._pool.release(connection) if self._pool else connection.close())
        else:
            await connection.execute(method)

    async def recover(self) -> None:
        pass

    async def dispose(self) -> None:
        (self._pool or await self.target()).terminate()


class _Base(orm.DeclarativeBase):
    pass


class Entry(_Base):
    __tablename__ = "entries"
    id: Mapped[int] = orm.mapped_column(primary_key=True, autoincrement=False)
    amount: Mapped[int]


class _ShopBase(orm.DeclarativeBase):
    pass


class ShopEntry(_ShopBase):
    """The same table, for a session whose `binds` send it to another engine."""

    __tablename__ = "entries"
    id: Mapped[int] = orm.mapped_column(primary_key=True, autoincrement=False)
    amount: Mapped[int]


class Session(Client):
    """With `is_raw`, the program passes the session's connection instead of the session."""

    def __init__(self, session: orm.Session | AsyncSession, is_raw: bool = False, joins: bool = False) -> None:
        self._session, self._is_raw, self.joins = session, is_raw, joins
        self.is_async = isinstance(session, AsyncSession)

    async def target(self) -> object:
        if self._is_raw and isinstance(self._session, orm.Session):
            return self._session.connection().connection.driver_connection
        return self._session

    async def sql(self, statement: str) -> None:
        await result(self._session.execute(sqlalchemy.text(statement)))

    async def add(self, amount: int) -> None:
        self._session.add(Entry(id=next(IDS), amount=amount))

    @contextlib.asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        if isinstance(self._session, AsyncSession):
            async with self._session.begin_nested():
                yield
        else:
            with self._session.begin_nested():
                yield

    async def call(self, method: str) -> None:
        await result(getattr(self._session, method)())

    def after_commit(self, hook: Callable[[], object]) -> bool:
        session = self._session.sync_session if isinstance(self._session, AsyncSession) else self._session
        pending = [hook]

        # The release of a savepoint has the same events.
        def committed(_: object) -> None:
            if pending and not session.in_nested_transaction():
                pending.pop()()

        def ended(_: object, transaction: orm.SessionTransaction) -> None:
            if transaction.parent is None:
                pending.clear()

        sqlalchemy.event.listen(session, "after_commit", committed)
        sqlalchemy.event.listen(session, "after_transaction_end", ended)
        return True

    async def recover(self) -> None:
        await self.call("rollback")


class Django(Client):
    def __init__(self, alias: str, is_raw: bool = False) -> None:
        self._alias, self._is_raw = alias, is_raw

    async def target(self) -> object:
        connections[self._alias].ensure_connection()
        return connections[self._alias].connection if self._is_raw else connections[self._alias]

    async def sql(self, statement: str) -> None:
        with connections[self._alias].cursor() as cursor:
            cursor.execute(statement)

    async def add(self, amount: int) -> None:
        django_model()(id=next(IDS), amount=amount).save(using=self._alias, force_insert=True)

    @contextlib.asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        with transaction.atomic(using=self._alias):
            yield

    async def call(self, method: str) -> None:
        getattr(connections[self._alias], method)()

    def after_commit(self, hook: Callable[[], object]) -> bool:
        connections[self._alias].on_commit(hook)
        return True

    async def recover(self) -> None:
        connections[self._alias].close()


@functools.cache
def django_model() -> type[models.Model]:
    class DjangoEntry(models.Model):
        amount = models.IntegerField()

        class Meta:
            app_label, db_table = "bank", "entries"

    return DjangoEntry


def django_accepts_drivers() -> bool:
    """Django refuses the oldest versions of psycopg and PyMySQL that the package accepts."""
    return version_of("psycopg") >= (3, 1, 8) and version_of("pymysql") >= (1, 1)


def version_of(package: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", metadata.version(package))))


def with_autocommit(engine: sqlalchemy.Engine) -> sqlalchemy.Engine:
    if version_of("sqlalchemy") >= (2, 0, 38):
        return engine.execution_options(isolation_level="AUTOCOMMIT")
    # In earlier versions, the connections of such a copy have no events.
    return sqlalchemy.create_engine(engine.url, pool=engine.pool.recreate(), isolation_level="AUTOCOMMIT")


def configure_django(databases: Databases, driver: str) -> None:
    """With `psycopg` Django uses PyMySQL for the shop, and with `psycopg2` it uses mysqlclient."""
    if not django_accepts_drivers():
        driver = "psycopg2"
    if driver == "psycopg":
        pymysql.install_as_MySQLdb()
    parameters = databases.parameters()
    bank = {"NAME": parameters.pop("dbname"), "OPTIONS": {**parameters, "options": QUICK_DEADLOCKS}}
    shop = {"NAME": "shop", "USER": "root", "HOST": databases.socket}
    settings.configure(
        DATABASES={
            "default": {},
            "bank": {"ENGINE": "django.db.backends.postgresql", "ATOMIC_REQUESTS": True, **bank},
            "shop": {"ENGINE": "django.db.backends.mysql", **shop},
        },
        QUORATE_DATABASES={"bank": "bank", "shop": "shop"},
        SECRET_KEY="test",
    )
    django.setup()
    # Django uses psycopg2 only if it cannot import psycopg.
    sys.modules.update({"psycopg": cast("types.ModuleType", None)} if driver == "psycopg2" else {})
    assert importlib.import_module("django.db.backends.postgresql.base").Database.__name__ == driver
    sys.modules["psycopg"] = psycopg


def clients(databases: Databases, driver: str = "psycopg") -> dict[str, dict[str, Callable[[], Client]]]:
    """For each database, the ways to use it, by name. `driver` is for the blocking ORMs, as in `configure_django`."""
    configure_django(databases, driver)
    connect = databases.bank if driver == "psycopg" else databases.bank2
    pools = {
        "bank": sqlalchemy.create_engine(f"postgresql+{driver}://", creator=connect),
        "shop": sqlalchemy.create_engine("mysql+pymysql://", creator=databases.shop),
    }
    mysqlclient: dict[str, Callable[[], Client]] = {}
    if driver == "psycopg2":
        pools["shop"] = sqlalchemy.create_engine("mysql+mysqldb://", creator=databases.shop2)
        mysqlclient["mysqlclient"] = lambda: Client(databases.shop2())
        mysqlclient["mysqlclient with autocommit"] = lambda: Client(databases.shop2(True))
    pool = psycopg2.pool.ThreadedConnectionPool(
        2, 4, databases.postgres, options=QUICK_DEADLOCKS, cursor_factory=psycopg2.extras.RealDictCursor
    )

    def async_session(driver: str, level: str = "READ COMMITTED") -> Callable[[], Client]:
        engine = databases.async_engine(driver, poolclass=sqlalchemy.NullPool, isolation_level=level)

        async def initialize() -> None:
            await (await engine.connect()).close()

        # The first connection takes a lock that the event loops of two threads cannot share.
        asyncio.run(initialize())
        return lambda: Session(AsyncSession(engine), joins=level != "AUTOCOMMIT")

    def orms(name: str) -> dict[str, Callable[[], Client]]:
        autocommit = with_autocommit(pools[name])
        return {
            "SQLAlchemy": lambda: Session(orm.Session(pools[name]), joins=name == "bank"),
            "SQLAlchemy with autocommit": lambda: Session(orm.Session(autocommit)),
            "SQLAlchemy's connection": lambda: Session(orm.Session(pools[name]), is_raw=True),
            "Django": lambda: Django(name),
            "Django's connection": lambda: Django(name, is_raw=True),
        }

    return {
        "bank": {
            "psycopg": lambda: Client(databases.bank()),
            "psycopg with autocommit": lambda: Client(databases.bank(True)),
            "psycopg2's pool": lambda: PooledPsycopg2(pool),
            "psycopg2 with autocommit": lambda: Client(databases.bank2(True)),
            "async psycopg": lambda: AsyncPsycopg(databases),
            "asyncpg": lambda: Asyncpg(databases),
            "asyncpg's pool": lambda: Asyncpg(databases, is_pooled=True),
            "async SQLAlchemy": async_session("psycopg"),
            "asyncpg in SQLAlchemy": async_session("asyncpg"),
            "asyncpg in SQLAlchemy with autocommit": async_session("asyncpg", "AUTOCOMMIT"),
            **orms("bank"),
        },
        "shop": {
            "PyMySQL": lambda: Client(databases.shop()),
            "PyMySQL with autocommit": lambda: Client(databases.shop(True)),
            "PyMySQL unbuffered": lambda: Client(databases.shop(cursor=pymysql.cursors.SSDictCursor)),
            **mysqlclient,
            **orms("shop"),
        },
    }


IDS = itertools.count(1)
QUICK_DEADLOCKS = "-c deadlock_timeout=20ms"
