"""Takes the lock that each line of stdin names, prints `held`, and releases it on `release`."""

import sys

from kazoo.client import KazooClient

client = KazooClient(sys.argv[1])
client.start()
print("ready", flush=True)
while kind := sys.stdin.readline().strip():
    # kazoo's Election is a Lock.
    with client.ReadLock("/locks/a") if kind == "read" else client.Lock("/locks/a"):
        print("held", flush=True)
        sys.stdin.readline()
    print("released", flush=True)
client.stop()
