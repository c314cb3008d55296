"""Takes the lock that each line of stdin names, prints `held`, and releases it on `release`."""

import sys

from kazoo.client import KazooClient

client = KazooClient(sys.argv[1])
client.start()
# kazoo's Election is a Lock.
locks = {"lock": client.Lock, "read": client.ReadLock, "write": client.WriteLock}
print("ready", flush=True)
while kind := sys.stdin.readline().strip():
    with locks[kind]("/locks/a"):
        print("held", flush=True)
        sys.stdin.readline()
    print("released", flush=True)
client.stop()
