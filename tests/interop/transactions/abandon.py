"""Leaves transactions unfinished: abandon.py API POSTGRES MARIADB_SOCKET SERVICE_PORT WHAT

WHAT is one of: `step`, which commits a step whose service has stopped; the process id of a server of the previous
release, which is killed with transactions in doubt; or `await`, which waits for the remaining calls of those
transactions.
"""

from __future__ import annotations

import os
import queue
import signal
import sys
from email.message import Message

from transactions.service import service
from transactions.statements import House


def with_step(house: House, url: str) -> str:
    transaction = house.api.begin()
    call = {"url": url, "body": {"item": 7}}
    step: dict[str, object] = {"name": "stock", "try": call, "confirm": call, "cancel": call}
    assert house.api.say(f"{transaction}/steps", step)[0] == 200
    return transaction


def main() -> None:
    house, port, what = House(*sys.argv[1:4]), int(sys.argv[4]), sys.argv[5]
    calls: queue.Queue[tuple[str, str]] = queue.Queue()

    def note(headers: Message, body: str) -> int:
        calls.put((headers["Quorate-Action"], body))
        return 200

    with service(port, note) as url:
        if what == "await":
            received = [calls.get(timeout=40) for _ in range(2)]
            assert set(received) == {("confirm", '{"item": 7}'), ("cancel", '{"item": 7}')}, received
            return
        transactions = [with_step(house, url) for _ in range(1 if what == "step" else 2)]
    stores = []
    for row, transaction in enumerate(transactions if what != "step" else [], 1):
        # The connections stay open, as those of a running program do.
        for store, amount in zip(house.stores(), (-10, 10), strict=True):
            sql = house.api.statements(transaction, store.name)
            work = f"UPDATE accounts SET balance = balance + {amount} WHERE id = {row}"
            store.run([*sql["begin"], work, *sql["prepare"]])
            stores.append(store)
    assert house.api.commit(transactions[0]) == "committing"
    if what != "step":
        os.kill(int(what), signal.SIGKILL)


if __name__ == "__main__":
    main()
