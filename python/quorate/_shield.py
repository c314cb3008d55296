"""Lets the end of a transaction finish after a cancellation or a signal, for a limited time."""

from __future__ import annotations

import asyncio
import contextlib
import math
import sys
import time
from collections.abc import Coroutine


class GracePeriod:
    """The time that remains after the first interruption."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._until: float | None = None

    @property
    def has_started(self) -> bool:
        return self._until is not None

    def left(self) -> float:
        """The first call starts the period."""
        self._until = self._until or time.monotonic() + self._seconds
        return max(self._until - time.monotonic(), 0.0)

    def extend(self, seconds: float) -> None:
        """Leaves at least this much of a period that has started."""
        self._until = self._until and max(self._until, time.monotonic() + seconds)


class Shield:
    """Handles the cancellations that the present task gets from now on."""

    def __init__(self) -> None:
        self._task = asyncio.current_task()
        self._earlier_requests = self._count_requests()
        #: The last cancellation that will not recur by itself.
        self._cancellation: asyncio.CancelledError | None = None

    async def run(self, work: Coroutine[object, None, None], grace: GracePeriod) -> None:
        """Raises an interruption only after `work` has ended. `asyncio.shield` would leave it using the connections."""
        task = asyncio.ensure_future(work)
        try:
            await self._wait(task, None)
        except (asyncio.CancelledError, Exception):  # only a signal handler raises an Exception here
            # A cancelled scope of anyio would interrupt every wait at once.
            anyio = sys.modules.get("anyio")
            with anyio.CancelScope(shield=True) if anyio else contextlib.nullcontext():
                while not task.done():
                    if not grace.left():
                        task.cancel()
                        grace.extend(_CLEANUP_SECONDS)
                    with contextlib.suppress(asyncio.CancelledError):
                        await self._wait(task, grace.left())
            # The transaction has the outcome, so asyncio need not log this exception.
            with contextlib.suppress(asyncio.CancelledError):
                task.exception()
            raise
        task.result()

    def postpone(self, error: BaseException) -> bool:
        """Moves a cancellation to the task's next await. If this returns False, the caller must raise `error`.

        A timeout would turn the cancellation into `TimeoutError`, after which programs retry. A timeout that ends
        before that await withdraws its request instead. Before Python 3.11, a task does not count its requests.
        """
        if not isinstance(error, asyncio.CancelledError) or sys.version_info < (3, 11):
            return False
        self._note(error)
        asyncio.get_running_loop().call_soon(self._cancel_again)
        return True

    async def _wait(self, task: asyncio.Future[None], timeout: float | None) -> None:
        try:
            await asyncio.wait([task], timeout=timeout)
        except asyncio.CancelledError as error:
            self._note(error)
            raise

    def _note(self, cancellation: asyncio.CancelledError) -> None:
        # A cancelled scope of anyio repeats its own request, and unlike `_cancel_again` respects a shielded scope.
        anyio = sys.modules.get("anyio")
        if anyio is None or anyio.current_effective_deadline() != -math.inf:
            self._cancellation = cancellation

    def _cancel_again(self) -> None:
        if self._task is None or self._task.done() or self._cancellation is None:
            return
        if sys.version_info >= (3, 11) and self._count_requests() > self._earlier_requests:
            # The count must stay the same, or an outer timeout would not recognize its own request.
            self._task.uncancel()
            self._task.cancel(*self._cancellation.args[:1])

    def _count_requests(self) -> int:
        if sys.version_info >= (3, 11) and self._task:
            return self._task.cancelling()
        return 0


_CLEANUP_SECONDS = 0.5
