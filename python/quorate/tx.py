"""Transactions over several databases and services, through `quorate tx serve`.

    with coordinator.transaction() as tx:
        tx.enlist("bank", bank).execute("UPDATE ...")
        tx.enlist("shop", shop).cursor().execute("UPDATE ...")

The client prepares its branches and the servers finish them, so it may crash at any point. `quorate.aio` has the same
classes for asyncio.

Drivers, and how to choose an isolation level with each:

- psycopg 3.1 or later: set `isolation_level` before you enlist. Without asyncio, a first `SET TRANSACTION` also works.
  Open a pipeline inside the block, not around it.
- psycopg2 2.9 or later: set `isolation_level` before you enlist.
- asyncpg 0.27 or later: set `default_transaction_isolation` in `server_settings`.
- PyMySQL 0.6 or later, and mysqlclient 1.4.3 or later: run `SET SESSION TRANSACTION` before you enlist. With
  mysqlclient, do not call `ping(True)` before a block. That turns automatic reconnection on, and statements after a
  lost connection would run outside the transaction.
- SQLAlchemy 2.0 to 2.1: use the engine's `isolation_level`. Before 2.0.38, pass it to `create_engine`, because `enlist`
  fails if it comes from `engine.execution_options()`.
- Django 4.2 or later: use `isolation_level` in `OPTIONS`. Django itself needs psycopg 3.1.8 and PyMySQL 1.1.

In SQLAlchemy:

- Enlist a session before it opens a savepoint. If it has `binds`, enlist it once for each engine that it uses:
  `tx.enlist("shop", session, bind=shop_engine)`. The block rolls back if the session uses another engine.
- A session that has already written is refused, because a retry of the block would not repeat that write.
- `begin_nested()` is a savepoint, and `commit()` is refused. `rollback()`, `close()`, a failed flush and a lost
  connection roll the block back.
- The block flushes its sessions at its end, or in `prepare()`. If an object changes after that, for example in another
  session's `before_commit` hook, the block rolls back.

In Django:

- Enlist a connection outside `atomic()`. Inside the block, Django's `atomic()` is a savepoint in one database only, and
  `quorate.django.atomic()` is a savepoint in all.
- `commit()` and `rollback()` are refused. `set_rollback(True)`, `close()`, a failed `save()` outside `atomic()` and a
  lost connection roll the block back.
- A block prepares nothing if it has only Django's connections, only reads, and has no steps or messages.

`after_commit` events and `on_commit` hooks run after all connections are released, so they can use any database. Their
exceptions are logged, not raised.
"""

from __future__ import annotations

import contextlib
import ssl
from collections.abc import Iterable, Iterator
from typing import TypeVar

from quorate._client import Client, OpenTransaction
from quorate._errors import (
    AbortedError,
    AlreadyCommittedError,
    BranchEndedError,
    OutcomeUnknownError,
    PartlyCommittedError,
    StepError,
    SubmissionUnknownError,
    TransactionError,
    UnavailableError,
)
from quorate._message import LocalMessage, Message
from quorate._steps import Call, Secret, Step
from quorate._sync import run

__all__ = [
    "AbortedError",
    "AlreadyCommittedError",
    "BranchEndedError",
    "Call",
    "Coordinator",
    "Message",
    "OutcomeUnknownError",
    "PartlyCommittedError",
    "Secret",
    "Step",
    "StepError",
    "SubmissionUnknownError",
    "Transaction",
    "TransactionError",
    "UnavailableError",
]

_C = TypeVar("_C")


class Coordinator:
    """The transaction servers of one ensemble, given by their URLs. It is thread-safe.

    While no server can handle a request, it is retried for `patience` seconds. To learn the outcome after a server has
    crashed, `patience` must be longer than the servers' session timeout.

    `token` is the servers' API token, and `tls` is the context for `https://` URLs.
    """

    def __init__(
        self, *servers: str, token: str | None = None, tls: ssl.SSLContext | None = None, patience: float = 60.0
    ) -> None:
        self._client = Client(servers, token, tls, patience, is_async=False)

    @contextlib.contextmanager
    def transaction(
        self, *, timeout: float = 30.0, key: str | None = None, connect_timeout: float | None = None
    ) -> Iterator[Transaction]:
        """Commits everywhere at the end of the block, or nowhere if the block raises an exception.

        At most one block with a given `key` commits. While another block with that key is open, this one waits.
        `connect_timeout` replaces the coordinator's `patience` for the request that begins the transaction.

        After `timeout` seconds, the databases close the block's connections. The block waits equally long for a
        database that is slow to commit, but at least 10 s and at most 55 s, and then sets `is_pending`. If a program
        has crashed in a block, a retry with the same `key` waits for the first attempt's timeout.

        If an exit interrupts the commit, the block waits about 5 s for the outcome, runs the hooks, and raises the
        original exception. After an `Exception`, such as that of a time limit, it raises `OutcomeUnknownError` instead,
        unless the transaction has aborted. It waits equally long after a cancellation: see `quorate.aio`.

        A signal handler can raise its exception inside a driver or an ORM. The block then closes each connection that
        it cannot restore, as do messages and the barrier. Django and SQLAlchemy reconnect, but a session's
        `after_commit` events may not run. With a plain driver, open a new connection.

        Python can also run the handler just as `with` enters or leaves the block. The block then rolls back only when
        Python frees the exception. So in the `except` clause for a time limit, do not write on the block's connections
        while `outcome` is `open`.
        """
        transaction = run(self._client.begin(timeout, key, connect_timeout))
        try:
            try:
                yield Transaction(transaction)
                run(transaction.prepare())
                run(transaction.commit())
            except BaseException as error:
                run(transaction.fail(error))
                raise
        except BaseException as error:
            run(transaction.fail(error))  # a signal may have interrupted the first call
            raise

    @contextlib.contextmanager
    def message(  # noqa: PLR0913
        self,
        connection: object,
        steps: Iterable[Step],
        *,
        check: str | Call,
        key: str | None = None,
        check_after: float | None = None,
        timeout: float | None = None,
    ) -> Iterator[Message]:
        """Runs the block in a local transaction on `connection`. The steps run if and only if that commits.

        If this program reports no outcome within `check_after` seconds (10), a server calls `check`, whose handler must
        use `quorate.barrier.check_back`. At most one block with a given `key` commits in the database. For `timeout`,
        see `Transaction.submit`.

        To send a header with a secret to the `check` URL, pass a `Call` as `check`. In MariaDB and MySQL, a `COMMIT` or
        DDL statement in the block commits the work so far, and the steps run. A block that then fails raises
        `PartlyCommittedError`, unless it has lost its connection or is interrupted.
        """
        message = LocalMessage(self._client, connection)
        run(message.prepare(steps, check, check_after, timeout))
        try:
            try:
                run(message.begin(key))
                yield message.view
                run(message.flush())
                run(message.commit())
            except BaseException as error:
                run(message.fail(error))
                raise
        except BaseException as error:
            run(message.fail(error))  # a signal may have interrupted the first call
            raise

    def state(self, transaction: str) -> str:
        """Returns `open`, `unknown`, `committing`, `committed` or `aborted`."""
        return run(self._client.state(transaction))

    def submit(self, steps: Iterable[Step], *, key: str | None = None, timeout: float | None = None) -> str:
        """Hands a saga to the servers, which finish it even if this program exits. Returns its id.

        At most one saga with a given `key` runs. It is compensated if it has not succeeded after `timeout` seconds.

        If no server responds, this raises `SubmissionUnknownError` with the saga's key. If your program can be
        stopped during the call, choose the key yourself.
        """
        return run(self._client.submit(steps, key, timeout))

    def saga_state(self, saga: str | Message, *, wait: float = 0.0) -> str:
        """Returns `running`, `compensating`, `committed` or `aborted`. Waits up to `wait` seconds for the last two."""
        return run(self._client.saga_state(str(saga), wait))


class Transaction:
    """An open transaction. `id` identifies it on the servers and in `quorate tx list`."""

    def __init__(self, transaction: OpenTransaction) -> None:
        self._transaction, self.id = transaction, transaction.id

    @property
    def outcome(self) -> str:
        """Read it if a cancellation or an exit has ended the block.

        It is `open`, `committed`, `aborted`, `unknown`, or `partly committed` as `PartlyCommittedError` describes.
        """
        return self._transaction.outcome

    @property
    def is_pending(self) -> bool:
        """Whether the block has committed, but a database or service had not applied that when the block ended."""
        return self._transaction.is_pending

    def enlist(self, database: str, connection: _C, *, bind: object = None) -> _C:
        """Begins a branch on a connection to the named database, and returns the connection.

        It may be a connection of psycopg, psycopg2, PyMySQL, mysqlclient or Django, or a session of SQLAlchemy. All
        statements that run on it until the end of the block belong to this transaction. A session that has only read in
        PostgreSQL keeps its open transaction as the branch. Any other open transaction is refused.

        Enlist a session with several engines once for each, and pass that engine as `bind`.

        Two connections to one database are two branches. An enlisted connection refuses to commit or to reconnect. Work
        by a task that outlives the block is not part of the transaction.
        """
        run(self._transaction.enlist(database, connection, bind))
        return connection

    def step(self, step: Step) -> str:
        """Makes a server send the try, and returns the first 4 KiB of the service's response."""
        return run(self._transaction.step(step))

    def submit(self, steps: Iterable[Step], *, timeout: float | None = None) -> str:
        """Hands the servers a message, which is a saga that starts if and only if this block commits. Returns its id.

        If no step has a `cancel`, each call is repeated until it succeeds. Otherwise the saga is compensated after a
        refusal, or `timeout` seconds after the commit.
        """
        return run(self._transaction.submit(steps, timeout))

    def prepare(self) -> None:
        """Prepares the branches now, so that their connections can be closed or reused before the block ends."""
        run(self._transaction.prepare_early())
