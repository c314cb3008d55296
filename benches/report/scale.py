"""Memory, startup, snapshots and state transfer with large trees."""

import contextlib
import itertools
import os
import shutil
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from rounds import Plan, Results, middle, spread, table, values
from systems import ZOOKEEPER, Sample, Server, addresses, bench, configured, started

# ZooKeeper's heap of 4 GB cannot hold ten million znodes.
COLUMNS = {
    "ZooKeeper, 1 million": (ZOOKEEPER, 1_000_000),
    "Quorate, 1 million": ("Quorate", 1_000_000),
    "Quorate, 10 million": ("Quorate", 10_000_000),
}
QUANTITIES = {
    "empty": "resident memory without znodes, MB",
    "heap": "of that, memory that is not mapped from files, MB",
    "start": "from process start until it serves, s",
    "memory": "resident memory after the start, MB",
    "snapshot": "a snapshot under load, s",
    "snapshot p99": "p99 of writes during snapshots, ms",
    "snapshot max": "slowest write during snapshots, ms",
    "snapshot disk": "slowest sync of another process during snapshots, ms",
    "snapshot calm": "slowest write during snapshots, without windows in which that sync stalled, ms",
    "snapshot stalled": "share of such windows during snapshots, %",
    "join": "until an empty member serves, s",
    "join p99": "p99 of writes while it joins, ms",
    "join max": "slowest write while it joins, ms",
    "join disk": "slowest sync of another process while it joins, ms",
    "join calm": "slowest write while it joins, without windows in which that sync stalled, ms",
    "join stalled": "share of such windows while it joins, %",
    "join memory": "peak memory of the new member, MB",
}
SIBLINGS = 1_000
WRITES_PER_SECOND = 2_000
PROBE_PAUSE = 0.005
# The probe counts as stalled if one sync takes longer, in ms.
PROBE_STALL = 10
# Requests in flight per connection. With too few, a write waits in the load generator for earlier ones: ten connections
# with one request each cannot keep up the rate once a write takes 5 ms.
WINDOW = 100


def buffer(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def fill(server: Server, znodes: int) -> None:
    """Creates znodes of 100 bytes, with one multi for each parent."""
    head = struct.pack(">i?i", 1, False, -1)
    tail = buffer(b"x" * 100) + struct.pack(">ii", 1, 31) + buffer(b"world") + buffer(b"anyone") + bytes(4)
    paths = [b"/p#####", *(b"/p#####/n%08d" % child for child in range(SIBLINGS - 1))]
    creates = b"".join(head + buffer(path) + tail for path in paths)
    multi = buffer(struct.pack(">ii", 1, 14) + creates + struct.pack(">i?i", -1, True, -1))
    with socket.create_connection(("127.0.0.1", server.port), 60) as connection, connection.makefile("rb") as replies:

        def call(frame: bytes) -> bytes:
            connection.sendall(frame)
            return replies.read(int.from_bytes(replies.read(4)))

        call(buffer(struct.pack(">iqiq", 0, 0, 40_000, 0) + buffer(bytes(16))))
        for parent in range(znodes // SIBLINGS):
            call(multi.replace(b"#####", b"%05d" % parent))
        call(buffer(struct.pack(">ii", 1, -11)))
    assert server.metric("zk_znode_count") >= znodes, "the tree is incomplete"


def write(servers: Sequence[Server], seconds: float) -> Sample:
    """Writes at a fixed rate. Latencies count from the time at which a request was due."""
    load = f"--workload set --connections 10 --window {WINDOW} --rate {WRITES_PER_SECOND} --warm-up 0.5".split()
    with ThreadPoolExecutor(2) as pool:
        measured = pool.submit(bench, "run", addresses(servers), *load, "--seconds", str(seconds))
        stall = pool.submit(slowest_sync, servers[0].directory / "probe", measured.done)
    return {**measured.result(), "disk": stall.result()}


def slowest_sync(path: Path, is_over: Callable[[], bool]) -> float:
    """Syncs an unrelated file, to show whether a delay comes from the machine or from the server. The result is in ms.

    A virtual machine can stall at any moment, and on a single processor. So the pauses between the syncs are timed too,
    and the calling thread visits the processors in turn.
    """
    slowest, processors = 0.0, itertools.cycle(os.sched_getaffinity(0))
    with path.open("wb", buffering=0) as probe:
        while not is_over():
            began = time.monotonic()
            os.sched_setaffinity(0, {next(processors)})
            os.pwrite(probe.fileno(), b"x", 0)
            os.fdatasync(probe)
            time.sleep(PROBE_PAUSE)
            slowest = max(slowest, time.monotonic() - began - PROBE_PAUSE)
    return slowest * 1000


def restart(server: Server) -> Sample:
    server.stop()
    began = time.monotonic()
    server.start()
    server.wait()
    return {"start": time.monotonic() - began, "memory": server.megabytes()}


def idle(system: str) -> Sample:
    with started(system, 1) as (server,):
        return {"empty": server.megabytes(), "heap": server.megabytes("RssAnon")}


@contextlib.contextmanager
def standalone(system: str, znodes: int) -> Iterator[Callable[[], Sample]]:
    """Yields a function that restarts a large server, and writes until a snapshot has completed."""
    with started(system, 1) as (server,):

        def snapshot() -> Sample:
            written: list[Sample] = []
            before, total = server.metric("zk_cnt_snapshottime"), server.metric("zk_sum_snapshottime")
            while not written or server.metric("zk_cnt_snapshottime") == before:
                written.append(write([server], 3))
            count = server.metric("zk_cnt_snapshottime") - before
            seconds = (server.metric("zk_sum_snapshottime") - total) / count / 1000
            return {"snapshot": seconds, **worst("snapshot", written)}

        def run() -> Sample:
            server.stop()
            remove_old_snapshots(server)
            cache_newest_snapshots(server)
            try:
                return restart(server) | snapshot() | idle(system)
            finally:
                server.stop()

        fill(server, znodes)
        # A snapshot starts after every 2,000 to 4,000 writes, unless the previous one is still running.
        with (server.directory / "zoo.cfg").open("a") as configuration:
            configuration.write(f"\nsnapCount={2 * WRITES_PER_SECOND}")
        run()  # only this start replays the whole log
        yield run


def remove_old_snapshots(server: Server) -> None:
    """Saves disk space. A server may have stopped in the middle of the newest snapshot."""
    for path in snapshots_by_age(server)[:-3]:
        path.unlink()
    subprocess.run(["sync"], check=True)


def cache_newest_snapshots(server: Server) -> None:
    """Some machines evict idle pages even if memory is free. A start would then measure the disk."""
    subprocess.run(["cat", *snapshots_by_age(server)[-2:]], stdout=subprocess.DEVNULL, check=True)


def snapshots_by_age(server: Server) -> list[Path]:
    return sorted(server.directory.glob("version-2/snapshot.*"), key=lambda path: path.stat().st_mtime)


@contextlib.contextmanager
def ensemble(system: str, znodes: int) -> Iterator[Callable[[], Sample]]:
    """Yields a function that starts an empty third member while clients write to the other two."""
    with configured(system, 3) as (*voters, joiner):
        for server in voters:
            server.start()
        for server in voters:
            server.wait()
        fill(voters[0], znodes)

        def join() -> float:
            time.sleep(1)  # the load is running by then
            return restart(joiner)["start"]

        def run() -> Sample:
            shutil.rmtree(joiner.directory / "version-2", ignore_errors=True)
            subprocess.run(["sync"], check=True)
            with joiner, ThreadPoolExecutor(1) as pool:
                joined, written = pool.submit(join), []
                while not joined.done():
                    written.append(write(voters, 3))
                return {"join": joined.result(), "join memory": joiner.megabytes("VmHWM"), **worst("join", written)}

        yield run


def worst(prefix: str, written: Sequence[Sample]) -> Sample:
    sample = {f"{prefix} {quantity}": max(values(written, quantity)) for quantity in ("p99", "max", "disk")}
    if calm := [window for window in written if window["disk"] <= PROBE_STALL]:
        sample[f"{prefix} calm"] = max(values(calm, "max"))
    sample[f"{prefix} stalled"] = 100 * (1 - len(calm) / len(written))
    return sample


def measure(plan: Plan) -> Results:
    def call(runs: dict[str, Callable[[], Sample]], column: str) -> Sample:
        return runs[column]()

    results = {}
    for scenario in (standalone, ensemble):
        with contextlib.ExitStack() as stack:
            runs = {column: stack.enter_context(scenario(*setup)) for column, setup in COLUMNS.items()}
            results[scenario.__name__] = plan.alternate(scenario.__name__, list(runs), partial(call, runs))
    return results


def samples_by_column(results: Results, quantity: str) -> list[list[Sample]]:
    return list(results["ensemble" if quantity.startswith("join") else "standalone"].values())


def render(results: Results) -> str:
    def cells(quantity: str) -> list[str]:
        columns = samples_by_column(results, quantity)
        measured = ([sample[quantity] for sample in samples if quantity in sample] for samples in columns)
        return [spread(column) if column else "" for column in measured]

    return table(["", *COLUMNS], ([label, *cells(quantity)] for quantity, label in QUANTITIES.items()))


def render_summary(results: Results) -> str:
    """The main rows of `render`, with only the medians."""
    rows = []
    for quantity in ("start", "memory", "snapshot", "join"):
        medians = [middle(samples, quantity) for samples in samples_by_column(results, quantity)]
        rows.append([QUANTITIES[quantity], *medians])
    return table(["", *COLUMNS], rows)
