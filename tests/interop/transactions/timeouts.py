"""Timeouts and cancellations of asyncio during a commit: timeouts.py API POSTGRES MARIADB_SOCKET SERVICE_PORT"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import sys
import time
from collections.abc import Callable, Coroutine

import anyio
from quorate import aio, barrier
from quorate.tx import Call, OutcomeUnknownError, Step, SubmissionUnknownError, UnavailableError
from transactions.faults import Interruption, Proxy
from transactions.scenarios import URL, databases, expect, insert, tally
from transactions.service import service

Payment = Callable[[], Coroutine[object, None, None]]


class Payer:
    """Pays without a key. The response to its commit is held back until its task is cancelled."""

    def __init__(self, proxy: Proxy, url: str) -> None:
        self._proxy, self._coordinator = proxy, aio.Coordinator(url, patience=0.5)
        self.block: aio.Transaction | None = None
        self.stays_down = False
        #: Runs in the event loop once the server has committed.
        self.after_commit: Callable[[], object] = lambda: None

    async def pay(self) -> None:
        task = asyncio.current_task()
        assert task

        def hold_back() -> None:
            task.get_loop().call_soon_threadsafe(self.after_commit)
            while not task.cancelling():
                time.sleep(0.01)

        async with self._coordinator.transaction() as self.block:
            self._proxy.interruptions[self.block.id] = Interruption(hold_back, True, self.stays_down)
            (await self.block.enlist("bank", databases.bank())).execute(insert(1))


async def in_timeout(pay: Payment, seconds: float) -> None:
    async with asyncio.timeout(seconds):
        await pay()


async def in_wait_for(pay: Payment, seconds: float) -> None:
    await asyncio.wait_for(pay(), seconds)


async def in_anyio(pay: Payment, seconds: float) -> None:
    with anyio.fail_after(seconds):
        await pay()


async def retries(proxy: Proxy, url: str) -> None:
    for limit in in_timeout, in_wait_for, in_anyio:
        for error in None, OutcomeUnknownError:
            payer = Payer(proxy, url)
            payer.stays_down = error is not None
            with expect(f"retries {limit.__name__}", [1, 0], error):
                for seconds in 0.5, 2, 8:
                    with contextlib.suppress(TimeoutError):
                        await limit(payer.pay, seconds)
                        break
            # A cancellation that the timeout has withdrawn must not strike here.
            await asyncio.sleep(0.01)


async def cancellations_are_kept(proxy: Proxy, url: str) -> None:
    async def worker() -> None:
        await payer.pay()
        steps.append("paid")
        await asyncio.Event().wait()

    async def fail_after_commit() -> None:
        payer.after_commit = (has_committed := asyncio.Event()).set
        await has_committed.wait()
        raise LookupError

    payer, steps = Payer(proxy, url), list[str]()
    with expect("cancel()", [1, 0]):
        task = asyncio.create_task(worker())
        payer.after_commit = task.cancel
        await asyncio.wait([task], timeout=20)
        tally.same("the task is cancelled", True, task.cancelled())
    with expect("a timeout around a later await", [1, 0], TimeoutError):
        async with asyncio.timeout(None) as timeout:
            payer.after_commit = lambda: timeout.reschedule(0)
            await worker()
    with expect("a task of a group that fails", [1, 0], ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            group.create_task(fail_after_commit())
            group.create_task(worker())
    with expect("the body of a group that fails", [1, 0], ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            group.create_task(fail_after_commit())
            await worker()
    with expect("a scope of anyio", [1, 0]), anyio.CancelScope() as scope:
        payer.after_commit = scope.cancel
        await payer.pay()
        with anyio.CancelScope(shield=True):
            await asyncio.sleep(0.01)
        steps.append("shielded")
        await asyncio.Event().wait()
    tally.same("each block has returned", ["paid"] * 4 + ["shielded"], steps)


async def messages_and_sagas(url: str) -> None:
    coordinator, steps, bank = aio.Coordinator(URL), [Step("ship", Call(url))], databases.bank()
    barrier.create_table(bank)
    with expect("a message", [1, 0]):
        async with asyncio.timeout(None) as timeout, coordinator.message(bank, steps, check=url):
            bank.execute(insert(1))
            # The driver blocks, so the block's next await is its commit.
            timeout.reschedule(0)
    with expect("a saga without a key", [0, 0], SubmissionUnknownError):
        async with asyncio.timeout(0):
            await coordinator.submit(steps)
    await asyncio.sleep(0.01)


async def a_hung_server_is_left() -> None:
    with socket.create_server(("127.0.0.1", 0)) as hung:
        coordinator = aio.Coordinator(f"http://127.0.0.1:{hung.getsockname()[1]}", URL)
        with expect("the block after a timeout uses the next server", [1, 0]):
            for seconds in 0.2, 10:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(seconds), coordinator.transaction() as block:
                        (await block.enlist("bank", databases.bank())).execute(insert(1))
        coordinator = aio.Coordinator(f"http://127.0.0.1:{hung.getsockname()[1]}", URL)
        with expect("the block after a connect timeout uses the next server", [1, 0]):
            for _ in range(2):
                with contextlib.suppress(UnavailableError):
                    async with coordinator.transaction(connect_timeout=1) as block:
                        (await block.enlist("bank", databases.bank())).execute(insert(1))


def main() -> int:
    logging.disable()
    with (proxy := Proxy()).serving(URL) as url:
        asyncio.run(retries(proxy, url))
        asyncio.run(cancellations_are_kept(proxy, url))
    with service(int(sys.argv[4]), lambda *_: 200) as url:
        asyncio.run(messages_and_sagas(url))
    asyncio.run(a_hung_server_is_left())
    print(f"timeouts: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
