"""Joins parties as it is told: a command on each line, an answer to each."""

import sys
from collections.abc import Callable

from kazoo.client import KazooClient

client = KazooClient(sys.argv[1])
client.start()
party = client.Party("/party", "theirs")
shallow = client.ShallowParty("/shallow", "theirs")


def join() -> None:
    party.join()
    shallow.join()


def leave() -> None:
    party.leave()
    shallow.leave()


COMMANDS: dict[str, Callable[[], object]] = {
    "join": join,
    "members": lambda: f"{sorted(party)} {sorted(shallow)}",
    "leave": leave,
}

print("ready", flush=True)
for line in sys.stdin:
    print(COMMANDS[line.strip()](), flush=True)
client.stop()
