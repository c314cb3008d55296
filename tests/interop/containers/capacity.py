"""How much a server holds in a container, before it refuses, exits or stalls.

A full ensemble must then still serve locks, restart, and replace a member's tree, in the same memory.
"""

import contextlib
import dataclasses
import functools
import itertools
import random
import time
from collections.abc import Callable, Iterator, Sequence

import wire
from container import MIB, ZOOKEEPER, contained, server_command
from ensemble import ENGINES, Ensemble
from harness import Tally, wait_until
from ordinary import CheckError
from rounds import table

# The number of znodes under one parent, and of those that the watches are set on.
CHILDREN, WATCHED = 1000, 150_000
SHARING_SESSIONS, SHARED_ZNODES = 1000, 10_000
# With a full heap, a JVM can collect garbage for minutes. A server stalls if it grows by less than this in that time.
STALL_GROWTH, STALL_SECONDS = 0.001, 20


def path(number: int) -> str:
    return f"/tenant-{number // CHILDREN:06}/znode-{number:09}"


def count_accepted(session: wire.Session, requests: Iterator[wire.Request], depth: int, accepted: set[str]) -> int:
    """Sends requests until the server refuses one, does not respond, or stalls."""
    count = earlier_count = 0
    checked_at = time.monotonic()
    with contextlib.suppress(OSError):
        for outcome in session.pipeline(requests, depth):
            if outcome not in accepted:
                break
            count += 1
            if time.monotonic() > checked_at + STALL_SECONDS:
                if count < earlier_count * (1 + STALL_GROWTH):
                    break
                earlier_count, checked_at = count, time.monotonic()
    return count


def fill(port: int, size: int, most: int | None = None) -> int:
    """Creates znodes with this much data, and returns their number."""
    data, batch = bytes(size), 100 if size < 1000 else 1

    def creates(first: int) -> wire.Request:
        parent = [wire.create(path(first).rpartition("/")[0])] if first % CHILDREN == 0 else []
        return wire.multi([*parent, *(wire.create(path(n), data) for n in range(first, first + batch))])

    firsts = itertools.count(0, batch) if most is None else range(0, most, batch)
    depth = max(1, min(200, 2 * MIB // (batch * (size + 100))))
    return batch * count_accepted(wire.Session(port).established(), map(creates, firsts), depth, {"OK"})


def watch_missing(port: int) -> int:
    """One session watches paths that do not exist."""
    watches = (wire.watch_exists(path(n)) for n in itertools.count())
    return count_accepted(wire.Session(port).established(), watches, 1000, {"NoNode"})


def watch_same_znodes(port: int) -> int:
    """Sessions watch the same znodes, as in service discovery. Returns the watches of those that remain connected."""
    fill(port, 100, SHARED_ZNODES)
    watch_all = wire.set_watches([path(n) for n in range(SHARED_ZNODES)], [])
    sessions: list[wire.Session] = []
    with contextlib.suppress(OSError):
        for number in range(SHARING_SESSIONS):
            sessions.append(wire.Session(port).established())
            if sessions[-1].call(watch_all) != "OK":
                sessions.pop()
                break
            if number % 100 == 0:
                sessions = list(filter(is_alive, sessions))
    return SHARED_ZNODES * sum(map(is_alive, sessions))


def is_alive(session: wire.Session) -> bool:
    """The request also keeps the session from expiring."""
    try:
        return session.call(wire.get_data("/")) == "OK"
    except OSError:
        return False


@dataclasses.dataclass(frozen=True)
class Workload:
    name: str
    run: Callable[[int], int]
    sizes_mib: Sequence[int] = (256, 1024)
    #: What ZooKeeper needs to do its best.
    zookeeper_settings: Sequence[str] = ()


WORKLOADS = (
    Workload("znodes of 100 bytes", lambda port: fill(port, 100)),
    Workload("znodes of 3 kB", lambda port: fill(port, 3000)),
    Workload("znodes of 100 kB", lambda port: fill(port, 100_000)),
    Workload("watches of one session", watch_missing),
    Workload(
        "watches of 1,000 sessions on the same 10,000 znodes",
        watch_same_znodes,
        (512,),
        ("watchManagerName=org.apache.zookeeper.server.watch.WatchManagerOptimized",),
    ),
)


def check_lock(port: int) -> None:
    session = wire.Session(port).established()
    steps = (wire.create("/lock", flags=4), wire.create("/lock/holder-", b"host", flags=3), wire.CLOSE)
    if set(outcomes := list(map(session.call, steps))) - {"OK", "NodeExists"}:
        raise CheckError(f"a full tree has refused a lock: {outcomes}")


def check_full_ensemble(quorate: str, engine: str) -> None:
    with contained(quorate, engine, 512 * MIB, 3) as (servers, _):
        servers.start()
        leader, *_, follower = servers.leader_first()
        held = fill(leader.port, 100_000) * 100_000
        if held < 0.7 * 512 * MIB:
            raise CheckError(f"it holds only {held / 1e6:.0f} MB")
        for port in servers.ports:
            check_lock(port)
        # The member then has a full tree of its own, and needs another one.
        follower.kill()
        overwrite(servers, leader.port, 2000)
        servers.start()
        check_lock(follower.port)
        if "freed the old one" not in (follower.directory / "log").read_text():
            raise CheckError("the member has needed no state transfer")
        servers.kill()
        servers.start()
        check_lock(leader.port)


def overwrite(servers: Ensemble, port: int, count: int) -> None:
    writes = [wire.set_data(path(n), bytes(100_000)) for n in range(count)]

    def write_rest() -> bool:
        # Totem may drop the connection when it forms a new ring.
        with contextlib.suppress(OSError):
            del writes[: count_accepted(wire.Session(port).established(), iter(writes), 10, {"OK"})]
        return not writes

    servers.wait("the znodes of a full tree are overwritten", write_rest)


def check_two_watches_on_each_znode(quorate: str) -> None:
    with contained(quorate, "standalone", 512 * MIB, 1) as (servers, _):
        servers.start()
        port, paths = servers.ports[0], [path(n) for n in range(WATCHED)]
        fill(port, 100, WATCHED)
        reads = (watch(it) for it in paths for watch in (wire.watch_exists, wire.watch_children))
        parts = (paths[at : at + 2000] for at in range(0, WATCHED, 2000))
        for requests in (reads, (wire.set_watches(part, part) for part in parts)):
            if (outcomes := set(wire.Session(port).established().pipeline(requests, 100))) != {"OK"}:
                raise CheckError(f"the watches were refused: {outcomes}")


def check_directory_of_zookeeper(quorate: str) -> None:
    """ZooKeeper leaves 400 MB of data, and no snapshot for a log that is larger than the container."""
    with contained(quorate, ZOOKEEPER, 1024 * MIB, 1, ["forceSync=no"]) as (servers, (group,)):
        servers.start()
        (member,) = servers.members
        if fill(member.port, 100_000, 4000) < 4000:
            raise CheckError("ZooKeeper does not hold the data")
        for _ in range(2):
            overwrite(servers, member.port, 4000)
        znodes = member.status()["zk_znode_count"]
        member.kill()
        member.command = [*group.enter(), *server_command(quorate, "standalone", 1024 * MIB)]
        servers.start()
        if member.status()["zk_znode_count"] != znodes:
            raise CheckError("the znodes differ")
        if (outcome := wire.Session(member.port).established().call(wire.create("/new", bytes(100_000)))) != "OK":
            raise CheckError(f"a create has failed with {outcome}")
        check_lock(member.port)


def check_growing_znodes(quorate: str) -> None:
    """Half of the container is data, most of which grows twice. The JVM compacts its heap meanwhile."""
    znodes, rng = 80_000, random.Random(0)
    changes = [(n, size) for size in (2900, 3100) for n in rng.sample(range(znodes), znodes * 8 // 10)]
    for system in (ZOOKEEPER, "standalone"):
        with contained(quorate, system, 512 * MIB, 1, ["forceSync=no"]) as (servers, _):
            servers.start()
            fill(servers.ports[0], 2700, znodes)
            writes = (wire.set_data(path(n), bytes(size)) for n, size in changes)
            accepted = count_accepted(wire.Session(servers.ports[0]).established(), writes, 50, {"OK"})
            if accepted < len(changes):
                raise CheckError(f"{system} has accepted only {accepted} writes")


def check_resized_container(quorate: str) -> None:
    with contained(quorate, "standalone", 256 * MIB, 1) as (servers, (group,)):
        servers.start()

        def limit() -> int:
            return int(servers.members[0].status()["zk_max_tree_bytes"])

        small = limit()
        group.resize(512 * MIB)
        if not wait_until(lambda: limit() > 2 * small, 5):
            raise CheckError("an idle server has not noticed its new limit")
        if (held := fill(servers.ports[0], 100_000, 3000) * 100_000) < 256 * MIB:
            raise CheckError(f"it holds only {held / 1e6:.0f} MB")
        group.resize(384 * MIB)
        servers.wait("the tree's limit falls", lambda: limit() < held)
        check_lock(servers.ports[0])


def compare(quorate: str, only: str, systems: Sequence[str], tally: Tally) -> str:
    rows = []
    for mib, workload in itertools.product((256, 512, 1024), WORKLOADS):
        if mib not in workload.sizes_mib or only not in (name := f"{mib} MiB, {workload.name}"):
            continue
        counts = {}
        for system in ("standalone", ZOOKEEPER):
            settings = ["forceSync=no", *(workload.zookeeper_settings if system == ZOOKEEPER else ())]
            with contained(quorate, system, mib * MIB, 1, settings) as (servers, _):
                servers.start()
                counts[system] = workload.run(servers.ports[0])
                if system != ZOOKEEPER:
                    servers.verify_alive()
                    check_lock(servers.ports[0])
        print(f"{name}: {counts}", flush=True)
        tally.same(f"{name}: Quorate holds as much", True, counts["standalone"] >= counts[ZOOKEEPER] > 0)
        rows.append([f"{mib} MiB", workload.name, *(f"{count:,}" for count in counts.values())])
    checks: dict[str, Callable[[str], None]] = {
        "two watches on each znode": check_two_watches_on_each_znode,
        "a directory of ZooKeeper": check_directory_of_zookeeper,
        "growing znodes": check_growing_znodes,
        "a resized container": check_resized_container,
    }
    for engine in (it for it in ENGINES if it in systems):
        checks[f"a full ensemble with {engine}"] = functools.partial(check_full_ensemble, engine=engine)
    for name, check in checks.items():
        if only in name:
            try:
                check(quorate)
            except (CheckError, OSError) as error:
                tally.fail(f"{name}: {error}")
            else:
                tally.passed += 1
                print(f"ok   {name}", flush=True)
    return table(["container", "workload", "Quorate", ZOOKEEPER], rows)
