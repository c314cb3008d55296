"""The client's side of the protocol, for both `quorate.tx` and `quorate.aio`, which document it."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import dataclasses
import functools
import itertools
import json
import logging
import ssl
import time
import urllib.parse
import uuid
import weakref
from collections.abc import Awaitable, Callable, Iterable, Sequence

from quorate import _substitute
from quorate._api import Answer, Api
from quorate._driver import Statements
from quorate._errors import (
    AbortedError,
    AlreadyCommittedError,
    OutcomeUnknownError,
    PartlyCommittedError,
    StepError,
    SubmissionUnknownError,
    TransactionError,
    UnavailableError,
    raise_if_may_have_committed,
)
from quorate._shield import GracePeriod
from quorate._steps import Step, to_json
from quorate._work import Work, finish_all, refuse_late_changes, release_all


class Client:
    def __init__(
        self, servers: Sequence[str], token: str | None, tls: ssl.SSLContext | None, patience: float, is_async: bool
    ) -> None:
        self._servers = list(servers or ["http://127.0.0.1:8700"])
        for server in self._servers:
            if urllib.parse.urlsplit(server).scheme not in ("http", "https"):
                raise ValueError(f"{server!r}: expected a URL that begins with http:// or https://")
        self._api = Api(token, tls)
        self._preferred = self._servers[0]
        #: The databases of recent blocks. The next block probably needs them too, so `begin` reserves a branch in each.
        self._databases: tuple[str, ...] = ()
        self.patience, self.is_async = patience, is_async

    async def begin(self, timeout: float, key: str | None, connect_timeout: float | None) -> OpenTransaction:
        body = to_json({"timeout": timeout, "key": key, "retry": key is not None})
        query = f"?reserve={','.join(self._databases)}" if self._databases else ""
        request = functools.partial(self._ask_to_begin, f"transactions{query}", body)
        patience = self.patience if connect_timeout is None else connect_timeout
        until = time.monotonic() + timeout + self.patience
        while (asked := time.monotonic()) < until:
            server, answer = await self.retry(request, self._preferred, asked + patience)
            self._preferred, name = server, _checked(answer).text("id")
            if not answer.fields.get("repeated"):
                kind = LocalTransaction if _substitute.is_local() else OpenTransaction
                transaction = kind(self, server, name, timeout)
                transaction.reserve(answer.parts("branches"), asked + min(timeout, _RESERVATION_MAX))
                _last_block.set(weakref.ref(transaction))
                return transaction
            if answer.text("state") in _COMMITTED:
                raise AlreadyCommittedError(name)
            await self.ask(f"transactions/{name}?wait=5", None, server)
        raise UnavailableError(f"another transaction with the key {key!r} has not ended")

    async def _ask_to_begin(self, path: str, body: str, server: str) -> Answer:
        """If the caller is interrupted, this aborts the transaction, which would hold its key until its timeout."""
        substitute = _substitute.current()
        ask = (substitute or self._api).ask

        def undo(answer: Answer) -> None:
            if answer.status == 201 and not answer.fields.get("repeated"):
                body = _withdrawal(map(_statements, answer.parts("branches")))
                ask(server, f"transactions/{answer.text('id')}/abort", body, _GRACE_ANSWER_MAX)

        if not self.is_async:
            if substitute:
                return substitute.ask(server, path, body, _ANSWER_MAX)
            return self._api.ask(server, path, body, _ANSWER_MAX, undo)
        request = self._api.threads().submit(ask, server, path, body, _ANSWER_MAX)
        try:
            return await asyncio.wrap_future(request)
        except BaseException:
            # A thread waits for the response, so the cancellation is not delayed, and the event loop may end.
            if not request.cancel():
                self._api.threads().submit(lambda: undo(request.result()))
            raise

    def note_database(self, database: str) -> None:
        if database not in self._databases:
            self._databases = (database, *self._databases)[:_RESERVED_MAX]

    async def state(self, transaction: str) -> str:
        return await self._state(f"transactions/{urllib.parse.quote(transaction, safe='')}")

    async def submit(self, steps: Iterable[Step], key: str | None, timeout: float | None) -> str:
        if (reference := _last_block.get(None)) and (block := reference()) and block.outcome == "open":
            logging.getLogger("quorate").warning(_NOT_IN_BLOCK, block.id)
        # Without a key, a request that is retried would start a second saga.
        key = str(uuid.uuid4()) if key is None else key
        body = to_json({"steps": list(steps), "key": key, "timeout": timeout})
        try:
            server, answer = await self.ask("sagas", body, self._preferred)
        except Exception as error:
            raise SubmissionUnknownError(key, f"interrupted by {error!r}") from error
        if answer.is_transient:
            raise SubmissionUnknownError(key, answer.text("error"))
        self._preferred = server
        return _checked(answer).text("id")

    async def submit_message(self, steps: Iterable[Step], timeout: float | None, sender: dict[str, object]) -> str:
        body = to_json({"steps": list(steps), "key": str(uuid.uuid4()), "timeout": timeout, **sender})
        server, answer = await self.ask("messages", body, self._preferred)
        name = _checked(answer).text("id")
        self._preferred = server
        return name

    async def report_message(self, message: str, has_committed: bool) -> None:
        """Only saves the servers the check-back, so it neither waits long nor fails."""
        path = f"messages/{message}/{'commit' if has_committed else 'abort'}"
        request = functools.partial(self.ask_once, path, "", timeout=_GRACE_ANSWER_MAX)
        await self.retry(request, self._preferred, time.monotonic() + _REPORT_MAX)

    async def saga_state(self, saga: str, wait: float) -> str:
        until = time.monotonic() + wait
        while True:
            left = min(max(until - time.monotonic(), 0.0), 5.0)
            state = await self._state(f"sagas/{urllib.parse.quote(saga, safe='')}?wait={left:.3f}")
            if state in ("committed", "aborted") or time.monotonic() >= until:
                return state

    async def _state(self, path: str) -> str:
        return _checked((await self.ask(path, None, self._preferred))[1]).text("state")

    async def ask(self, path: str, body: str | None, server: str) -> tuple[str, Answer]:
        until = time.monotonic() + self.patience
        return await self.retry(lambda server: self.ask_once(path, body, server, _ANSWER_MAX), server, until)

    async def retry(self, request: Callable[[str], Awaitable[Answer]], server: str, until: float) -> tuple[str, Answer]:
        """Tries `server` first, and then each server in turn. Returns the last server and its response."""
        others, pause = itertools.cycle(self._servers), 0.0
        while True:
            try:
                answer = await request(server)
            except asyncio.CancelledError:
                self._prefer_server_after(server)
                raise
            if not answer.is_transient:
                return server, answer
            if time.monotonic() >= until:
                self._prefer_server_after(server)
                return server, answer
            server = answer.text("server") or next(others)
            if self.is_async:
                await asyncio.sleep(pause)
            else:
                time.sleep(pause)
            pause = min(pause * 2 + 0.01, 0.5)

    def _prefer_server_after(self, server: str) -> None:
        """A caller whose timeout is shorter than one request's would otherwise never get past a server that hangs."""
        if server == self._preferred:
            following = self._servers.index(server) + 1 if server in self._servers else 0
            self._preferred = self._servers[following % len(self._servers)]

    async def ask_once(self, path: str, body: str | None, server: str, timeout: float) -> Answer:
        ask = (_substitute.current() or self._api).ask
        if self.is_async:
            loop = asyncio.get_running_loop()
            return await loop.run_in_executor(self._api.threads(), ask, server, path, body, timeout)
        return ask(server, path, body, timeout)


class OpenTransaction:
    def __init__(self, client: Client, server: str, name: str, timeout: float) -> None:
        self._client, self._server, self.id = client, server, name
        self._timeout, self._until = timeout, time.monotonic() + timeout
        self._numbers = itertools.count(1)
        #: The branches that are begun and not prepared, by their database and the identities of their target and bind.
        self._open: dict[tuple[str, int, int], Work] = {}
        #: The branches that the server has opened in advance and that are not begun, by their database.
        self._reserved: dict[str, Statements] = {}
        self._reserved_until = 0.0
        #: The branches that have ended without being prepared.
        self._read_only: list[Statements] = []
        #: Whether the block has a step, a message or an early prepare, which the locks of its reads may protect.
        self._must_prepare = False
        self._all: list[Work] = []
        self._steps: set[str] = set()
        #: The messages, each with tests of whether the savepoints around it are still in effect.
        self._messages: dict[str, list[Callable[[], bool]]] = {}
        self._unconfirmed_messages = 0
        self.outcome, self.is_pending = "open", False
        self.partial_failure: PartlyCommittedError | None = None
        self.grace = GracePeriod(min(client.patience, _GRACE_MAX))

    def reserve(self, branches: list[Answer], until: float) -> None:
        self._reserved = {branch.text("database"): _statements(branch) for branch in branches}
        self._reserved_until = until

    async def enlist(self, database: str, target: object, bind: object) -> None:
        work = Work(target, self._client.is_async, bind, list(self._open.values()))
        key = database, id(work.owner.target), id(bind)
        if key in self._open:
            return
        await work.connect()
        statements = await self._add_branch(database, work)
        try:
            await work.begin(statements)
            if self.outcome != "open":
                raise TransactionError("the block has ended")  # noqa: TRY301
            self._all.append(work)
            self._open[key] = work
        except BaseException:
            await work.release(False)
            raise

    async def _add_branch(self, database: str, work: Work) -> Statements:
        if database in self._reserved and time.monotonic() < self._reserved_until:
            return self._reserved.pop(database)
        answer = _checked(await self._ask("branches", {"database": database, "branch": str(next(self._numbers))}))
        self._client.note_database(database)
        return _statements(answer)

    async def step(self, step: Step) -> str:
        # The server would take a second step of one name for a retry, and not call the service.
        if step.name in self._steps:
            raise ValueError(f"the transaction already has a step named {step.name!r}")
        self._steps.add(step.name)
        self._must_prepare = True
        try:
            return await self._try(step)
        except BaseException:
            self._steps.remove(step.name)
            raise

    async def _try(self, step: Step) -> str:
        answer = await self._ask("steps", step)
        if answer.status != 200 and "step" in answer.fields:
            status = answer.fields.get("status")
            why = answer.text("answer") or answer.text("error")
            raise StepError(step.name, status if isinstance(status, int) else None, why)
        return _checked(answer).text("answer")

    async def submit(self, steps: Iterable[Step], timeout: float | None) -> str:
        if self.outcome != "open":
            raise TransactionError("the block has ended")
        # After a failure the servers may or may not have the message, so the block must not commit.
        self._unconfirmed_messages += 1
        self._must_prepare = True
        marks = [work.owner.mark_savepoint() for work in self._open.values()]
        message = await self._client.submit_message(steps, timeout, {"transaction": self.id})
        self._messages[message] = marks
        self._unconfirmed_messages -= 1
        return message

    async def _withdraw_messages(self) -> None:
        """Drops the messages that were submitted inside a savepoint that is rolled back."""
        if self._unconfirmed_messages:
            raise AbortedError("the submission of a message has failed")
        while self._messages:
            message, marks = self._messages.popitem()
            if not all(is_in_effect() for is_in_effect in marks):
                _checked((await self._client.ask(f"messages/{message}/abort", "", self._server))[1])

    async def prepare_early(self) -> None:
        self._must_prepare = True
        await self.prepare()

    async def prepare(self) -> None:
        """A branch that fails here stays unprepared, so the server refuses to commit."""
        works = list(self._open.values())
        try:
            await finish_all(works)
            refuse_late_changes(self._all)
            await self._withdraw_messages()
            self._open.clear()
            has_only_read = await self._has_only_read(works)
            for work in works:
                if has_only_read:
                    self._read_only.append(await work.end_read_only())
                else:
                    await self._prepare_branch(work)
        except BaseException:
            self._open.clear()
            for work in works:
                await work.abandon()
            raise

    async def _has_only_read(self, works: list[Work]) -> bool:
        """If any branch has written, all are prepared, so that the others keep their locks until the outcome."""
        if self._must_prepare or not all(work.may_only_read for work in works):
            return False
        for work in works:
            if not await work.driver.has_only_read():
                return False
        return True

    async def _prepare_branch(self, work: Work) -> None:
        await work.end()

    def _end_request(self) -> str:
        return _withdrawal([*self._reserved.values(), *self._read_only])

    async def fail(self, error: BaseException) -> None:
        """Ends the block after any exception. A signal handler can raise one at any point of the commit.

        It can also interrupt this method while that handles another exception, so blocks call it twice.
        """
        if self.outcome == "open":
            await self._abort()
        else:
            # The commit may not have released the connections. A second interruption must not hide the outcome.
            with contextlib.suppress(Exception):
                await release_all(self._all, self.outcome == "committed")
        reasons = [work.lasting_writes for work in self._all if work.lasting_writes]
        if self.outcome == "aborted" and reasons:
            self.partial_failure = PartlyCommittedError(self.id, "; ".join(reasons))
            self.outcome = "partly committed"
        raise_if_may_have_committed(self.id, self.outcome, error, self.partial_failure)

    async def _abort(self) -> None:
        self.outcome = "aborted"
        # The driver only reports that the database has closed its connection.
        if time.monotonic() >= self._until:
            logging.getLogger("quorate").warning("transaction %s exceeded its timeout of %s s", self.id, self._timeout)
        try:
            await release_all(self._all, False)
        finally:
            # If this request is lost, the transaction's timeout has the same effect.
            await self._client.ask_once(f"transactions/{self.id}/abort", self._end_request(), self._server, _ABORT_MAX)

    async def commit(self) -> None:
        self.outcome = "unknown"
        until = time.monotonic() + min(max(self._timeout, _COMMIT_WAIT_MIN), _COMMIT_WAIT_MAX)
        try:
            owner = self._server
            answer = await self._request_commit(self._client.patience, _ANSWER_MAX)
            # Only the owner waits for the databases. If it has crashed, another server finishes the branches.
            if self.is_pending and self._server != owner:
                answer = await self._poll(self._server, 0.0)
            # The server is still waiting for a slow database. Each repeated commit would start that wait again.
            while answer.is_polled and self.is_pending and (left := until - time.monotonic()) > 0:
                answer = await self._poll(self._server, min(left, 5.0))
        except BaseException as error:
            if self.outcome == "unknown" and not isinstance(error, GeneratorExit):
                await self._learn_outcome()
            raise
        finally:
            self.grace.extend(_RELEASE_MAX)
            if self.is_pending:
                logging.getLogger("quorate").warning(_PENDING, self.id)
            await release_all(self._all, self.outcome == "committed")
        if self.outcome == "aborted":
            raise AbortedError(answer.text("reason"))
        if self.outcome == "unknown":
            raise OutcomeUnknownError(self.id, answer.text("error") or "the ensemble does not respond")

    async def _learn_outcome(self) -> None:
        """After an interruption. A shielded commit gets one when it has used up the grace period."""
        if self._client.is_async and self.grace.has_started:
            self.grace.extend(_GRACE_ANSWER_MAX)
            await self._poll(self._server, 0.0)
        else:
            await self._request_commit(self.grace.left(), _GRACE_ANSWER_MAX)

    async def _request_commit(self, patience: float, timeout: float) -> Answer:
        async def ask(suffix: str, body: str | None, server: str) -> Answer:
            self._server = server
            answer = await self._client.ask_once(f"transactions/{self.id}{suffix}", body, server, timeout)
            # A server that is waiting for a database does not respond, but knows the outcome.
            if not answer.status and (polled := await self._poll(server, 0.0)).is_polled:
                return polled
            self._note_outcome(answer)
            return answer

        until = time.monotonic() + patience
        commit = functools.partial(ask, "/commit", self._end_request())
        _, answer = await self._client.retry(commit, self._server, until)
        while answer.text("state") == "unknown" and time.monotonic() < until:
            _, answer = await self._client.retry(functools.partial(ask, "?wait=5", None), self._server, until)
        return answer

    async def _poll(self, server: str, wait: float) -> Answer:
        path = f"transactions/{self.id}?wait={wait:.3f}"
        answer = await self._client.ask_once(path, None, server, wait + _GRACE_ANSWER_MAX)
        return dataclasses.replace(answer, is_polled=self._note_outcome(answer))

    def _note_outcome(self, answer: Answer) -> bool:
        """Returns whether the response has an outcome."""
        state = answer.text("state")
        if is_decided := state in (*_COMMITTED, "aborted"):
            self.outcome, self.is_pending = "committed" if state in _COMMITTED else state, state == "committing"
        return is_decided

    async def _ask(self, what: str, body: object) -> Answer:
        path = f"transactions/{self.id}/{what}"
        timeout = max(self._until - time.monotonic(), 0.0) + _ABORT_MAX
        request = functools.partial(self._client.ask_once, path, to_json(body), timeout=timeout)
        self._server, answer = await self._client.retry(request, self._server, self._until)
        return answer


class LocalTransaction(OpenTransaction):
    """The test mode. It checks that every connection can commit, and then commits one after the other."""

    async def _add_branch(self, database: str, work: Work) -> Statements:
        return work.driver.local_statements()

    async def prepare_early(self) -> None:
        raise TransactionError(_substitute.NEEDS_SERVER)

    async def _prepare_branch(self, work: Work) -> None:
        assert work.driver.statements
        await work.driver.check(work.driver.statements.check)

    async def commit(self) -> None:
        self.outcome = "unknown"
        try:
            for work in self._all:
                await work.end()
        except BaseException as error:
            await self._abort()
            self.outcome = "unknown"
            if isinstance(error, Exception):
                raise OutcomeUnknownError(self.id, "without a server, some databases may have committed") from error
            raise
        await super().commit()


def _statements(branch: Answer) -> Statements:
    lists = map(branch.statements, ("begin", "check_tables", "release", "prepare", "commit_read_only", "abandon"))
    return Statements(branch.text("database"), branch.text("branch"), *lists)


def _withdrawal(branches: Iterable[Statements]) -> str:
    """The body of a commit or an abort. The server would otherwise look for these branches in their databases."""
    return json.dumps({"withdraw": [{"database": branch.database, "branch": branch.label} for branch in branches]})


def _checked(answer: Answer) -> Answer:
    if 200 <= answer.status < 300:
        return answer
    ended = answer.fields.get("ended")
    if isinstance(ended, dict) and ended.get("state") == "aborted":
        raise AbortedError(str(ended.get("reason")))
    raise (UnavailableError if answer.is_transient else TransactionError)(answer.text("error") or answer.status)


_last_block: contextvars.ContextVar[weakref.ref[OpenTransaction]] = contextvars.ContextVar("quorate_block")
_NOT_IN_BLOCK = "this saga runs even if transaction %s rolls back: tx.submit() makes it depend on the commit"
_REPORT_MAX = 0.2
_RESERVED_MAX = 4
# A server disconnects the clients of an aborted transaction after 2 s, and would miss a branch that begins later. So
# after this many seconds, a block asks for its branch, and learns that the transaction has ended.
_RESERVATION_MAX = 1.0
_COMMITTED = ("committed", "committing")
# The client fails over to another server after this many seconds without a response.
_ANSWER_MAX = 15.0
_ABORT_MAX = 5.0
# A server waits for a slow database for the transaction's timeout, within these limits in seconds.
_COMMIT_WAIT_MIN, _COMMIT_WAIT_MAX = 10.0, 55.0
_PENDING = "transaction %s is committed, but a database or service has not applied it yet"
# Together these stay below the 10 s after which Docker kills a container that it has asked to stop.
_GRACE_MAX = 5.0
_GRACE_ANSWER_MAX = 2.0
_RELEASE_MAX = 2.0
