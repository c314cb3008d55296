"""Uses the recipes of kazoo as it is told: a command on each line, an answer to each."""

import sys
from collections.abc import Callable

from kazoo.client import KazooClient

client = KazooClient(sys.argv[1])
client.start()
semaphore = client.Semaphore("/kazoo/semaphore", "kazoo", max_leases=2)
barrier = client.Barrier("/kazoo/barrier")
double_barrier = client.DoubleBarrier("/kazoo/double", 2)
queue = client.LockingQueue("/kazoo/queue")
counter = client.Counter("/kazoo/counter")
small = client.Counter("/kazoo/small", support_curator=True)


def take_item() -> str:
    item = queue.get() or b""
    queue.consume()
    return item.decode()


COMMANDS: dict[str, Callable[[], object]] = {
    "take lease": semaphore.acquire,
    "give lease": semaphore.release,
    "set barrier": barrier.create,
    "wait at barrier": barrier.wait,
    "enter": double_barrier.enter,
    "leave": double_barrier.leave,
    "put item": lambda: queue.put(b"theirs"),
    "take item": take_item,
    "count": lambda: (counter + 1).post_value,
    "count small": lambda: (small + 1).post_value,
}

print("ready", flush=True)
for line in sys.stdin:
    print(COMMANDS[line.strip()](), flush=True)
client.stop()
