"""How much disk a server uses for large writes beside a large tree, without purging.

The limit on the log makes a server in a small container take many snapshots that ZooKeeper does not take.
"""

import dataclasses
from collections.abc import Sequence
from pathlib import Path

import wire
from capacity import count_accepted, fill, path
from container import MIB, ZOOKEEPER, contained
from ensemble import ENGINES, Ensemble
from harness import Tally
from ordinary import CheckError
from rounds import table

MB = 1_000_000
TREE_MBS, WRITTEN, WRITE_BYTES = (150, 280), 600 * MB, 50_000
# Beyond ZooKeeper's files, a server may have two interim snapshots, and the unused rest of two preallocated logs.
INTERIM_SNAPSHOTS, PREALLOCATED, TOLERANCE = 2, 2 * 64 * MIB, 1.05
NAMES = {"zab": "ZAB", "raft": "Raft", "paxos": "Paxos", "totem": "Totem"}


@dataclasses.dataclass(frozen=True)
class DiskUse:
    """The bytes in a data directory, before and after the writes."""

    before: int
    after: int

    def __str__(self) -> str:
        return f"{(self.after - self.before) / MB:,.0f} ({self.after / MB:,.0f})"


def allocated_bytes(directory: Path) -> int | None:
    """`None` while a snapshot is being written, or if a file disappears meanwhile."""
    try:
        if any(directory.rglob("new-snapshot.*")):
            return None
        return sum(file.stat().st_blocks * 512 for file in directory.rglob("*"))
    except FileNotFoundError:
        return None


def largest_directory(servers: Ensemble) -> int:
    """Waits until the directories are at rest."""
    sizes: list[list[int | None]] = []

    def is_at_rest() -> bool:
        sizes.append([allocated_bytes(member.directory / "data") for member in servers.members])
        return None not in sizes[-1] and sizes[-5:].count(sizes[-1]) == 5

    servers.wait("no snapshot is being written", is_at_rest)
    return max(size or 0 for size in sizes[-1])


def measure(quorate: str, system: str, tree_bytes: int) -> DiskUse:
    # ZooKeeper's files do not depend on its memory, and it needs more of it for these trees.
    memory = (1024 if system == ZOOKEEPER else 512) * MIB
    with contained(quorate, system, memory, 3 if system in ENGINES else 1) as (servers, _):
        servers.start()
        port, znodes, count = servers.leader_first()[0].port, tree_bytes // WRITE_BYTES, WRITTEN // WRITE_BYTES
        if fill(port, WRITE_BYTES, znodes) < znodes:
            raise CheckError("the tree does not fit")
        before = largest_directory(servers)
        writes = (wire.set_data(path(n % znodes), bytes(WRITE_BYTES)) for n in range(count))
        if (accepted := count_accepted(wire.Session(port).established(), writes, 10, {"OK"})) < count:
            raise CheckError(f"only {accepted} writes were accepted")
        return DiskUse(before, largest_directory(servers))


def compare(quorate: str, only: str, systems: Sequence[str], tally: Tally) -> str:
    ours, rows = ["standalone", *(engine for engine in ENGINES if engine in systems)], []
    for tree_mb in TREE_MBS:
        if only not in (name := f"{tree_mb} MB"):
            continue
        reference = measure(quorate, ZOOKEEPER, tree_mb * MB)
        most = TOLERANCE * (reference.after + INTERIM_SNAPSHOTS * tree_mb * MB) + PREALLOCATED
        row = [name, str(reference)]
        for system in ours:
            try:
                use = measure(quorate, system, tree_mb * MB)
            except (CheckError, OSError) as error:
                tally.fail(f"{name}, {system}: {error}")
                row.append("failed")
                continue
            print(f"{name}, {system}: {use} MB; {ZOOKEEPER}: {reference} MB", flush=True)
            tally.same(f"{name}, {system}: uses at most {most / MB:.0f} MB", True, use.after <= most)
            row.append(str(use))
        rows.append(row)
    return table(["tree", ZOOKEEPER, *(NAMES.get(system, system) for system in ours)], rows)
