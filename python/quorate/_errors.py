"""The exceptions of transactions."""

from __future__ import annotations


class TransactionError(Exception):
    """A transaction has failed. The block has had no effect, unless the subclass says otherwise."""


class AbortedError(TransactionError):
    """The transaction was rolled back. The block may be run again."""


class BranchEndedError(TransactionError):
    """The program has ended a connection's transaction itself, so the block has rolled back.

    Later writes on that connection were refused. Where they cannot be, the block raises `PartlyCommittedError` instead.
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
    """The block has failed, but some of its work has taken effect, or may have. Do not run the block again.

    The block's own exception is the `__cause__`. The text says which of these has happened:

    - The block has written to a non-transactional table, such as MyISAM's. If the database has such tables and cannot
      be asked, as after a lost connection, the block assumes this.
    - The program has ended a transaction in PostgreSQL itself, on a connection where later statements can commit.
    - In `Coordinator.message`, a `COMMIT` or DDL in MySQL has committed the earlier work. Only in this case is the
      message with this `id` sent, and its `outcome` is `committed`.
    """

    def __init__(self, id: str, why: str) -> None:  # noqa: A002
        super().__init__(id, why)
        self.id = id


class SubmissionUnknownError(TransactionError):
    """No server has confirmed a saga, which may be running. Submit it again with `key`."""

    def __init__(self, key: str, why: str) -> None:
        super().__init__(key, why)
        self.key = key


def raise_if_may_have_committed(
    name: str, outcome: str, error: BaseException, partial_failure: PartlyCommittedError | None = None
) -> None:
    """Replaces the exception of a block that may have committed, because programs retry after any ordinary one.

    A cancellation or an exit is no `Exception`, and must reach the code that has asked for it.
    """
    if not isinstance(error, Exception) or isinstance(error, (OutcomeUnknownError, PartlyCommittedError)):
        return
    if partial_failure:
        raise partial_failure from error
    if outcome in ("committed", "unknown"):
        raise OutcomeUnknownError(name, f"interrupted by {error!r}") from error
