"""The latency of the clients of three servers, of which one needs 0.8 s for each sync."""

import contextlib
import itertools
import select
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import median, quantiles

import wire
from harness import wait_until
from rounds import Plan, Results, middle, table
from systems import ENGINES, ROOT, ZOOKEEPER, Sample, Server, addresses, bench, configured

# Long enough for a leader to hand over, and for a Totem member to withdraw.
SECONDS = 14.0
# The clients connect before the disk becomes slow.
CONNECT = 0.2
# Each client waits this long between two writes.
PAUSE = 0.005
WARM_UP = 20
ROLES = {"a follower": False, "the leader": True}


class Client:
    """Moves to the next server if it is disconnected, as client libraries do."""

    def __init__(self, servers: Sequence[Server]) -> None:
        self.ports = itertools.cycle([server.port for server in servers])
        self.session = self.connect()

    def connect(self) -> wire.Session:
        while True:
            with contextlib.suppress(OSError):
                return wire.Session(next(self.ports)).established()
            time.sleep(0.01)

    def call(self, request: wire.Request) -> None:
        while True:
            with contextlib.suppress(OSError):
                self.session.call(request)
                return
            self.session = self.connect()


def write(servers: Sequence[Server], path: str, until: float) -> list[float]:
    """How long each write takes, in ms."""
    client, took = Client(servers), []
    client.call(wire.create(path))
    while (began := time.monotonic()) < until:
        client.call(wire.set_data(path, bytes(100)))
        took.append((time.monotonic() - began) * 1000)
        time.sleep(PAUSE)
    return took


def watch(servers: Sequence[Server], until: float) -> list[float]:
    """How long after a write was sent to another server the first server notifies its client, in ms."""
    watcher, writer, took = Client(servers), Client(servers[1:]), []
    writer.call(wire.create("/watched"))
    while time.monotonic() < until:
        watcher.call(wire.watch_exists("/watched"))
        began = time.monotonic()
        try:
            writer.session.send([wire.set_data("/watched", b"")])
            # If the writer's connection closes first, no notification may follow.
            ready, _, _ = select.select([watcher.session.socket, writer.session.socket], [], [])
            for client in (watcher, writer) if watcher.session.socket in ready else (writer, watcher):
                client.session.response()
                if client is watcher:
                    took.append((time.monotonic() - began) * 1000)
        except OSError:
            watcher.session, writer.session = watcher.connect(), writer.connect()
            took.append((time.monotonic() - began) * 1000)
        time.sleep(PAUSE)
    return took


def leads(server: Server) -> bool:
    return "zk_server_state\tleader" in server.monitor()


def run(ensembles: dict[str, list[Server]], system: str, *, is_leader: bool) -> Sample:
    for server in ensembles[system]:
        server.wait()
    if not wait_until(lambda: any(map(leads, ensembles[system]))):
        sys.exit(f"report: {system} has no leader")
    slow, *others = sorted(ensembles[system], key=lambda server: leads(server) != is_leader)
    flag, until = slow.directory / "slow", time.monotonic() + CONNECT + SECONDS
    with ThreadPoolExecutor(4) as pool:
        own = pool.submit(write, [slow, *others], "/own", until)
        seen = pool.submit(watch, [slow, *others], until)
        rest = [pool.submit(write, order, f"/{order[0].port}", until) for order in (others, others[::-1])]
        time.sleep(CONNECT)
        flag.touch()
    flag.unlink()
    sample: Sample = {}
    for name, clients in ("own", [own]), ("seen", [seen]), ("others", rest):
        results = [client.result() for client in clients]
        sample[f"{name} p50"] = max(map(median, results))
        sample[f"{name} p99"] = max(quantiles(took, n=100, method="inclusive")[98] for took in results)
        sample[f"{name} max"] = max(map(max, results))
    return sample


@contextlib.contextmanager
def with_slow_disks(system: str, library: Path) -> Iterator[list[Server]]:
    with configured(system, 3) as servers:
        for server in servers:
            server.variables = {"LD_PRELOAD": str(library), "SLOW_WHILE": str(server.directory / "slow")}
            server.start()
        for server in servers:
            server.wait()
        if system == ZOOKEEPER:
            bench("run", addresses(servers), "--workload", "mixed", "--read-percent", "50", "--seconds", str(WARM_UP))
        yield servers


def measure(plan: Plan) -> Results:
    with contextlib.ExitStack() as stack:
        library = Path(stack.enter_context(tempfile.TemporaryDirectory()), "faulty.so")
        subprocess.run(["cc", "-shared", "-fPIC", ROOT / "tests/e2e/src/faulty.c", "-o", library], check=True)
        ensembles = {it: stack.enter_context(with_slow_disks(it, library)) for it in (*ENGINES, ZOOKEEPER)}
        return {
            role: plan.alternate(role, list(ensembles), partial(run, ensembles, is_leader=is_leader))
            for role, is_leader in ROLES.items()
        }


def render(results: Results) -> str:
    def cell(samples: Sequence[Sample], name: str) -> str:
        return " / ".join(middle(samples, f"{name} {quantity}") for quantity in ("p50", "p99", "max"))

    rows = (
        [role, system, *(cell(samples, name) for name in ("own", "seen", "others"))]
        for role, systems in results.items()
        for system, samples in systems.items()
    )
    return table(["slow disk", "system", "its client writes", "its client is notified", "other clients write"], rows)
