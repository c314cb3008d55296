"""Lets the blocking and the asyncio API share one implementation.

That implementation consists of coroutines. With blocking drivers they never suspend, so they need no event loop.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Coroutine
from typing import TypeVar, cast

_T = TypeVar("_T")


def run(coroutine: Coroutine[object, None, _T]) -> _T:
    """Runs a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast("_T", end.value)
    coroutine.close()
    raise RuntimeError("the blocking API cannot wait for an asyncio driver")


async def result(value: _T | Awaitable[_T]) -> _T:
    """The result of a driver's method, whether the driver blocks or uses asyncio."""
    return cast("_T", await value if inspect.isawaitable(value) else value)
