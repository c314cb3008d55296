"""The exceptions of transactions."""

from __future__ import annotations


class TransactionError(Exception):
    """A transaction has failed. The block has had no effect, unless the subclass says otherwise."""


class AbortedError(TransactionError):
    """The transaction was rolled back. The block may be run again."""


class BranchEndedError(TransactionError):
    """The program has ended a connection's transaction itself, so the block has rolled back.

    Later writes on that connection were refused, unless the program began a transaction of its own in SQL or sent them
    in one string with the `ROLLBACK`. Such writes may have committed, as may those of plain psycopg2 or asyncpg behind
    a pooler.
    """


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
    """The transaction may have committed. Call `Coordinator.state(id)` before you run the block again.

    Either no server has reported the outcome, or the exception in `__cause__` has interrupted the commit. The block's
    `outcome` has what the client has learned since.

    After `Coordinator.message`, the id is that of the message, and `Coordinator.saga_state` takes it.
    """

    def __init__(self, id: str, why: str) -> None:  # noqa: A002
        super().__init__(id, why)
        self.id = id


class PartlyCommittedError(TransactionError):
    """The block of `Coordinator.message` has failed after a `COMMIT` or DDL in MySQL had committed its earlier work.

    The message with this `id` is sent. Do not run the block again.
    """

    def __init__(self, id: str) -> None:  # noqa: A002
        super().__init__(id, "a statement has committed before the block ended, so the message is sent")
        self.id = id


class SubmissionUnknownError(TransactionError):
    """No server has confirmed a saga, which may be running. Submit it again with `key`."""

    def __init__(self, key: str, why: str) -> None:
        super().__init__(key, why)
        self.key = key


def raise_if_may_have_committed(name: str, outcome: str, error: BaseException) -> None:
    """Replaces the exception of a block that may have committed, because programs retry after any ordinary one.

    A cancellation or an exit is no `Exception`, and must reach the code that has asked for it.
    """
    if not isinstance(error, Exception) or isinstance(error, (OutcomeUnknownError, PartlyCommittedError)):
        return
    if outcome in ("committed", "unknown"):
        raise OutcomeUnknownError(name, f"interrupted by {error!r}") from error
