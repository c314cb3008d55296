"""Transactions over several databases and services, through `quorate tx serve`.

    with coordinator.transaction() as tx:
        tx.enlist("bank", bank).execute("UPDATE ...")
        tx.enlist("shop", shop).cursor().execute("UPDATE ...")

The client prepares its branches and the servers finish them, so it may crash at any point.
"""

from __future__ import annotations

import contextlib
import dataclasses
import decimal
import itertools
import json
import ssl
import time
import urllib.parse
from collections.abc import Iterator, Mapping
from typing import TypeVar

from quorate import _drivers
from quorate._api import Answer, Api
from quorate._drivers import Connection

__all__ = [
    "AbortedError",
    "AlreadyCommittedError",
    "Call",
    "Coordinator",
    "OutcomeUnknownError",
    "Secret",
    "Step",
    "StepError",
    "Transaction",
    "TransactionError",
    "UnavailableError",
]

_C = TypeVar("_C", bound=Connection)


class TransactionError(Exception):
    """A server has rejected a request. Except for `OutcomeUnknownError`, the block has had no effect."""


class AbortedError(TransactionError):
    """The transaction was rolled back. The block may be run again."""


class UnavailableError(TransactionError):
    """No server responded before the commit. The block may be run again."""


class StepError(TransactionError):
    """The try of a step has failed. `status` is the service's HTTP status, or None if it did not respond."""

    def __init__(self, step: str, status: int | None, answer: str) -> None:
        super().__init__(step, status, answer)
        self.step, self.status, self.answer = step, status, answer


class AlreadyCommittedError(TransactionError):
    """An earlier transaction with the same key has committed, and the block was not run."""


class OutcomeUnknownError(TransactionError):
    """The commit was sent, but no server has reported its outcome. Call `Coordinator.state(id)` later."""

    def __init__(self, id: str, why: str) -> None:  # noqa: A002
        super().__init__(id, why)
        self.id = id


@dataclasses.dataclass(frozen=True)
class Secret:
    """A header value that the servers read from their `--secrets` file."""

    name: str


@dataclasses.dataclass(frozen=True)
class Call:
    """A POST request. The body is any JSON value or `Decimal`. `bytes` are sent unchanged, as encoded JSON."""

    url: str
    body: object = None
    headers: Mapping[str, str | Secret] | None = None


@dataclasses.dataclass(frozen=True)
class Step:
    """A service that takes part in a transaction. Without `confirm` it is a saga step. Times are in seconds."""

    name: str
    attempt: Call
    confirm: Call | None = None
    cancel: Call | None = None
    headers: Mapping[str, str | Secret] | None = None
    timeout: float | None = None
    try_retries: int | None = None
    finish_retries: int | None = None
    retry_interval: float | None = None


class Coordinator:
    """The transaction servers of one ensemble, given by their URLs. It is thread-safe.

    While no server can handle a request, it is retried for `patience` seconds. To learn the outcome after a server has
    crashed, `patience` must be longer than the servers' session timeout.
    """

    def __init__(
        self, *servers: str, token: str | None = None, tls: ssl.SSLContext | None = None, patience: float = 60.0
    ) -> None:
        self._servers = list(servers or ["http://127.0.0.1:8700"])
        for server in self._servers:
            if urllib.parse.urlsplit(server).scheme not in ("http", "https"):
                raise ValueError(f"{server!r}: expected a URL that begins with http:// or https://")
        self._api = Api(token, tls)
        self._patience = patience
        self._preferred = self._servers[0]

    @contextlib.contextmanager
    def transaction(self, *, timeout: float = 30.0, key: str | None = None) -> Iterator[Transaction]:
        """Commits everywhere at the end of the block, or nowhere if the block raises an exception.

        At most one block with a given `key` commits. While another block with that key is open, this one waits.
        """
        transaction = Transaction(self, self._begin(timeout, key), timeout)
        try:
            yield transaction
            transaction.prepare()
        except BaseException:
            transaction._abandon()
            # If this request is lost, the transaction's timeout has the same effect.
            self._api.ask(transaction._server, f"/{transaction.id}/abort", "", _ABORT_MAX)
            raise
        self._commit(transaction)

    def state(self, transaction: str) -> str:
        """Returns `open`, `unknown`, `committing`, `committed` or `aborted`."""
        path = f"/{urllib.parse.quote(transaction, safe='')}"
        return _checked(self._ask(path, None, self._preferred)[1]).text("state")

    def _begin(self, timeout: float, key: str | None) -> tuple[str, str]:
        body = _json({"timeout": timeout, "key": key, "retry": key is not None})
        until = time.monotonic() + timeout + self._patience
        while time.monotonic() < until:
            server, answer = self._ask("", body, self._preferred)
            self._preferred, name = server, _checked(answer).text("id")
            if not answer.fields.get("repeated"):
                return server, name
            if answer.text("state") in _COMMITTED:
                raise AlreadyCommittedError(name)
            self._ask(f"/{name}?wait=5", None, server)
        raise UnavailableError(f"another transaction with the key {key!r} has not ended")

    def _commit(self, transaction: Transaction) -> None:
        until = time.monotonic() + self._patience
        server, answer = self._ask(f"/{transaction.id}/commit", "", transaction._server)
        while answer.text("state") == "unknown" and time.monotonic() < until:
            server, answer = self._ask(f"/{transaction.id}?wait=5", None, server)
        if answer.text("state") == "aborted":
            raise AbortedError(answer.text("reason"))
        if answer.text("state") not in _COMMITTED:
            raise OutcomeUnknownError(transaction.id, answer.text("error") or "the ensemble does not respond")

    def _ask(self, path: str, body: str | None, server: str, until: float | None = None) -> tuple[str, Answer]:
        """Tries `server` first, and then each server in turn. Returns the last server and its response."""
        timeout = _ANSWER_MAX if until is None else max(until - time.monotonic(), 0.0) + _ABORT_MAX
        until = until or time.monotonic() + self._patience
        others, pause = itertools.cycle(self._servers), 0.0
        while True:
            answer = self._api.ask(server, path, body, timeout)
            if not answer.is_transient or time.monotonic() >= until:
                return server, answer
            server = answer.text("server") or next(others)
            time.sleep(pause)
            pause = min(pause * 2 + 0.01, 0.5)


class Transaction:
    """An open transaction. `id` identifies it on the servers and in `quorate tx list`."""

    def __init__(self, coordinator: Coordinator, begun: tuple[str, str], timeout: float) -> None:
        self._coordinator = coordinator
        self._server, self.id = begun
        self._until = time.monotonic() + timeout
        self._open: list[_Branch] = []
        self._count = 0

    def enlist(self, database: str, connection: _C) -> _C:
        """Begins a branch on a connection to the named database, and returns the connection.

        The connection must have no open transaction. All statements that run on it until the end of the block belong to
        this transaction.
        """
        if any(branch.connection is connection and branch.database == database for branch in self._open):
            return connection
        _drivers.check(connection)
        self._count += 1
        answer = _checked(self._ask("branches", {"database": database, "branch": str(self._count)}))
        branch = _Branch(database, connection, answer)
        self._open.append(branch)
        branch.begin()
        return connection

    def step(self, step: Step) -> str:
        """Makes a server send the try, and returns the first 4 KiB of the service's response."""
        body = {("try" if name == "attempt" else name): value for name, value in _set_fields(step).items()}
        answer = self._ask("steps", body)
        if answer.status != 200 and "step" in answer.fields:
            status = answer.fields.get("status")
            why = answer.text("answer") or answer.text("error")
            raise StepError(step.name, status if isinstance(status, int) else None, why)
        return _checked(answer).text("answer")

    def prepare(self) -> None:
        """Prepares the branches now, so that their connections can be closed or reused before the block ends."""
        while self._open:
            self._open[0].prepare()
            self._open.pop(0)

    def _abandon(self) -> None:
        while self._open:
            self._open.pop().abandon()

    def _ask(self, what: str, body: object) -> Answer:
        self._server, answer = self._coordinator._ask(f"/{self.id}/{what}", _json(body), self._server, self._until)
        return answer


class _Branch:
    def __init__(self, database: str, connection: Connection, sql: Answer) -> None:
        self.database, self.connection, self._sql = database, connection, sql
        self._block = contextlib.ExitStack()

    def begin(self) -> None:
        statements = self._sql.statements("begin")
        if isinstance(self.connection, _drivers.Psycopg):
            # Within this block psycopg refuses commit(), which would commit the branch on its own.
            self._block.enter_context(self.connection.transaction())
            statements = ["; ".join(one for one in statements if one != "BEGIN")]
        self._run(statements)

    def prepare(self) -> None:
        statements = self._sql.statements("prepare")
        if isinstance(self.connection, _drivers.Psycopg):
            # psycopg ends its block with COMMIT, which needs a transaction.
            statements = ["; ".join([*statements, "BEGIN"])]
        self._run(statements)
        self._block.close()

    def abandon(self) -> None:
        try:
            if isinstance(self.connection, _drivers.Psycopg):
                self._block.__exit__(AbortedError, AbortedError(), None)
            else:
                self._run(self._sql.statements("abandon"))
        except Exception:
            # The database rolls back the unprepared work of a closed connection.
            with contextlib.suppress(Exception):
                self.connection.close()

    def _run(self, statements: list[str]) -> None:
        for statement in statements:
            _drivers.run(self.connection, statement)


def _checked(answer: Answer) -> Answer:
    if 200 <= answer.status < 300:
        return answer
    ended = answer.fields.get("ended")
    if isinstance(ended, dict) and ended.get("state") == "aborted":
        raise AbortedError(str(ended.get("reason")))
    raise (UnavailableError if answer.is_transient else TransactionError)(answer.text("error") or answer.status)


def _set_fields(value: Call | Step) -> dict[str, object]:
    return {name: field for name, field in vars(value).items() if field is not None}


def _json(value: object) -> str:
    """Like `json.dumps`, but a `Decimal` keeps its digits."""
    if isinstance(value, bytes):
        json.loads(value)  # validate, or the bytes could inject fields into the request
        return value.decode()
    if isinstance(value, decimal.Decimal) and value.is_finite():
        return str(value)
    if isinstance(value, (Call, Secret)):
        return _json(_set_fields(value) if isinstance(value, Call) else {"secret": value.name})
    if isinstance(value, Mapping):
        return "{" + ",".join(f"{json.dumps(str(name))}:{_json(one)}" for name, one in value.items()) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(map(_json, value)) + "]"
    return json.dumps(value, allow_nan=False)


_COMMITTED = ("committed", "committing")
# The client fails over to another server after this many seconds without a response.
_ANSWER_MAX = 15.0
_ABORT_MAX = 5.0
