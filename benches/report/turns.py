"""The kazoo equivalent of the program measure_lock."""

import itertools
import sys
import threading
import time

from kazoo.client import KazooClient

# Each increment is a single interpreter operation, so threads need no lock for this counter.
taken = itertools.count()


def take(client: KazooClient) -> None:
    lock = client.Lock("/turns")
    while True:
        lock.acquire()
        next(taken)
        lock.release()


def count() -> int:
    """How often the lock was acquired. Reading also increments the counter, an error of one in thousands."""
    return next(taken)


def main() -> None:
    hosts, clients = sys.argv[1], int(sys.argv[2])
    threading.stack_size(256 * 1024)  # there are three threads for each client
    everybody = [KazooClient(hosts) for _ in range(clients)]
    for client in everybody:
        client.start(60)
        threading.Thread(target=take, args=(client,), daemon=True).start()
    looks = 0
    while count() - looks < clients:
        looks += 1
        time.sleep(0.01)
    print("ready", flush=True)
    for _ in sys.stdin:
        print(count(), flush=True)


main()
