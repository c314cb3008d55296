"""Commits while MariaDB is up but blocks all commits for 20 s: slow.py API POSTGRES MARIADB_SOCKET"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import logging.handlers
import signal
import sys
import threading

from quorate import aio
from quorate.tx import Coordinator, Transaction
from transactions.scenarios import URL, admins, databases, expect, insert, tally

SECONDS = 20


def block_commits() -> None:
    (admin := databases.shop()).cursor().execute("FLUSH TABLES WITH READ LOCK")
    threading.Timer(SECONDS, admin.close).start()


all_prepared = threading.Barrier(5, block_commits, timeout=60)


def write(tx: Transaction, amount: int) -> None:
    tx.enlist("shop", databases.shop()).cursor().execute(insert(amount))
    tx.prepare()
    all_prepared.wait()


def waits() -> None:
    with Coordinator(URL, patience=0.1).transaction(timeout=50) as tx:
        write(tx, 1)
    tally.same("a block waits for its data", (False, 1), (tx.is_pending, admins[1].balance() & 1))


def stops_waiting() -> None:
    with Coordinator(URL).transaction(timeout=10) as tx:
        write(tx, 2)
    tally.same("after the timeout", ("committed", True), (tx.outcome, tx.is_pending))


def interrupted() -> None:
    signal.signal(signal.SIGALRM, lambda *_: sys.exit())
    with contextlib.suppress(SystemExit), Coordinator(URL).transaction() as tx:
        write(tx, 4)
        signal.alarm(2)
    signal.alarm(0)
    tally.same("after a signal", ("committed", True), (tx.outcome, tx.is_pending))


async def cancelled(patience: float) -> None:
    task = asyncio.current_task()
    assert task
    with contextlib.suppress(asyncio.CancelledError):
        async with aio.Coordinator(URL, patience=patience).transaction() as tx:
            (await tx.enlist("shop", databases.shop())).cursor().execute(insert(8))
            await tx.prepare()
            all_prepared.wait()
            task.get_loop().call_later(2, task.cancel)
    tally.same(f"after a cancellation with a patience of {patience}", ("committed", True), (tx.outcome, tx.is_pending))


def main() -> int:
    logging.getLogger("quorate").addHandler(log := logging.handlers.BufferingHandler(100))
    with expect("all blocks", [0, 23]), concurrent.futures.ThreadPoolExecutor(4) as threads:
        results = [threads.submit(waits), threads.submit(stops_waiting)]
        results += [threads.submit(asyncio.run, cancelled(patience)) for patience in (0, 60)]
        interrupted()
        for result in results:
            result.result()
    tally.same("a warning for each pending block", ["WARNING"] * 4, [record.levelname for record in log.buffer])
    print(f"slow: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
