"""Takes a lock again and again, says its token, and gives it back when it is told to: holder.py HOSTS"""

import os
import sys

from kazoo.client import KazooClient


def ended(state: str) -> None:
    """Without a connection the lock may be somebody else's soon."""
    if state != "CONNECTED":
        os._exit(3)


client = KazooClient(sys.argv[1], timeout=4)
client.start(60)
client.add_listener(ended)
while True:
    lock = client.Lock("/fleet/kazoo", "kazoo")
    lock.acquire()
    stat = client.exists(f"{lock.path}/{lock.node}")
    print("held", stat.czxid if stat else 0, flush=True)
    sys.stdin.readline()
    lock.release()
    print("free", flush=True)
