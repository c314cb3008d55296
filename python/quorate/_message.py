"""A message that depends on one local transaction, for both `quorate.tx` and `quorate.aio`."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Iterable

from quorate._barrier import MESSAGE_STEP, has_sent, insert_row
from quorate._client import Client
from quorate._errors import (
    AbortedError,
    AlreadyCommittedError,
    OutcomeUnknownError,
    PartlyCommittedError,
    TransactionError,
    raise_if_may_have_committed,
)
from quorate._shield import GracePeriod
from quorate._steps import Call, Step
from quorate._work import Work, finish_all


class Message:
    """The block of `Coordinator.message`."""

    id = ""
    #: See `Transaction.outcome`. The message is sent if and only if the block has `committed`.
    outcome = "open"

    def __str__(self) -> str:
        return self.id


class LocalMessage:
    """Call `prepare`, and then `begin` and `commit`. After an exception, call `fail`."""

    def __init__(self, client: Client, connection: object) -> None:
        self._client, self._connection = client, connection
        self._work = Work(connection, client.is_async)
        self._has_begun = False
        self.partial_failure: PartlyCommittedError | None = None
        self.view, self.grace = Message(), GracePeriod(_GRACE_MAX)

    async def prepare(
        self, steps: Iterable[Step], check: str | Call, check_after: float | None, timeout: float | None
    ) -> None:
        call = Call(check) if isinstance(check, str) else check
        self.view.id = await self._client.submit_message(steps, timeout, {"check": call, "check_after": check_after})

    async def begin(self, key: str | None) -> None:
        await self._work.connect()
        await self._work.begin(None)
        if not await insert_row(self._work, self.view.id, MESSAGE_STEP, "decided"):
            raise AbortedError("the check-back has discarded the message")
        await insert_row(self._work, self.view.id, MESSAGE_STEP, "sent")
        # Each attempt is a message of its own. The database decides which one has the key.
        digest = hashlib.sha256((key or "").encode()).hexdigest()
        if key is not None and not await insert_row(self._work, digest, MESSAGE_STEP, "confirm"):
            raise AlreadyCommittedError(key)
        self._has_begun = True

    async def flush(self) -> None:
        await finish_all([self._work])

    async def commit(self) -> None:
        self.view.outcome = "unknown"
        try:
            await self._work.end()
        except BaseException as error:
            await self._end_in_doubt()
            if not isinstance(error, Exception) or self.view.outcome == "aborted":
                raise
            if self.view.outcome == "unknown":
                raise OutcomeUnknownError(self.view.id, f"the commit has failed with {error!r}") from error
            # The response to the commit was lost, or the program has committed in SQL.
            if isinstance(error, TransactionError):
                self.partial_failure = PartlyCommittedError(self.view.id, _COMMITTED_EARLY)
                raise self.partial_failure from error
        else:
            self.view.outcome = "committed"
            try:
                await self._work.release(True)
            finally:
                await self._report()

    async def fail(self, error: BaseException) -> None:
        """See `OpenTransaction.fail`."""
        if self.view.outcome == "open":
            await self._abort()
        else:
            with contextlib.suppress(Exception):
                await self._work.release(self.view.outcome == "committed")
        if self.view.outcome == "aborted" and self._work.lasting_writes:
            self.partial_failure = PartlyCommittedError(self.view.id, self._work.lasting_writes)
            self.view.outcome = "partly committed"
        raise_if_may_have_committed(self.view.id, self.view.outcome, error, self.partial_failure)

    async def _abort(self) -> None:
        self.view.outcome = "aborted"
        if not self._has_begun:
            await self._work.release(False)
            await self._report()
            return
        try:
            await self._end_in_doubt()
        finally:
            if self.view.outcome == "committed":
                self.partial_failure = PartlyCommittedError(self.view.id, _COMMITTED_EARLY)

    async def _end_in_doubt(self) -> None:
        """Asks the database, because even a block that raised may have run a `COMMIT` or DDL in MySQL."""
        await self._work.release(False)
        try:
            is_sent = await has_sent(self._connection, self.view.id, self._client.is_async)
        except Exception:
            return  # the servers' check-back decides
        self.view.outcome = "committed" if is_sent else "aborted"
        await self._report()

    async def _report(self) -> None:
        await self._client.report_message(self.view.id, self.view.outcome == "committed")


_COMMITTED_EARLY = "a statement has committed before the block ended, so the message is sent"
_GRACE_MAX = 5.0
