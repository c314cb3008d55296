"""Lets the end of a transaction finish after a cancellation or a signal, for a limited time."""

from __future__ import annotations

import asyncio
import contextlib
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


async def shielded(work: Coroutine[object, None, None], grace: GracePeriod) -> None:
    """Raises an interruption only after `work` has ended. `asyncio.shield` would leave it using the connections."""
    task = asyncio.ensure_future(work)
    try:
        await asyncio.wait([task])
    except (asyncio.CancelledError, Exception):  # only a signal handler raises an Exception here
        # A cancelled scope of anyio would interrupt every wait at once.
        anyio = sys.modules.get("anyio")
        with anyio.CancelScope(shield=True) if anyio else contextlib.nullcontext():
            while not task.done():
                if not grace.left():
                    task.cancel()
                    grace.extend(_CLEANUP_SECONDS)
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.wait([task], timeout=grace.left())
        # The transaction has the outcome, so asyncio need not log this exception.
        with contextlib.suppress(asyncio.CancelledError):
            task.exception()
        raise
    task.result()


_CLEANUP_SECONDS = 0.5
