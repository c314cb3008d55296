"""Starts the servers that the report compares, and runs `quorate bench` against them."""

import contextlib
import dataclasses
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from types import TracebackType

from harness import free_ports, running, serves, wait_until

ROOT = Path(__file__).resolve().parents[2]
RELEASE = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release"
QUORATE = RELEASE / "quorate"
ZOOKEEPER = "ZooKeeper"
ENGINES = {"ZAB": "zab", "Raft": "raft", "Paxos": "paxos", "Totem": "totem"}
# The launcher's defaults suit tests. These flags restore the JVM's defaults for a server.
JVM_FLAGS = "-Xmx4g -XX:TieredStopAtLevel=4 -XX:-UseSerialGC -XX:+UseG1GC"
COMMON = (
    "tickTime=2000",
    "initLimit=60",
    "syncLimit=5",
    "maxClientCnxns=0",
    "admin.enableServer=false",
    "4lw.commands.whitelist=*",
)
START_MAX = 300.0

# The values of one round, by quantity.
Sample = dict[str, float]


@dataclasses.dataclass
class Server:
    """One server and its directory. It can be stopped and started again."""

    system: str
    directory: Path
    port: int
    pid: int = 0
    variables: dict[str, str] = dataclasses.field(default_factory=dict)
    stack: contextlib.ExitStack = dataclasses.field(default_factory=contextlib.ExitStack)

    def start(self) -> None:
        command: list[str | Path] = [ROOT / "tests/interop/zookeeper/reference", "3.9"]
        environment = {**os.environ, "SERVER_JVMFLAGS": JVM_FLAGS}
        if self.system != ZOOKEEPER:
            command, environment = [QUORATE, "serve"], dict(os.environ)
        environment |= self.variables
        log, configuration = self.directory / "log", self.directory / "zoo.cfg"
        self.pid = self.stack.enter_context(running(log, *command, configuration, environment=environment)).pid

    def wait(self) -> None:
        if not wait_until(lambda: serves(self.port), START_MAX, interval=0.01):
            sys.exit(f"report: {self.system} does not serve:\n{(self.directory / 'log').read_text()}")

    def stop(self) -> None:
        self.stack.close()

    def megabytes(self, field: str = "VmRSS") -> float:
        """Resident memory, or with VmHWM its peak."""
        lines = Path(f"/proc/{self.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(field)) * 1024 / 1e6

    def monitor(self) -> str:
        with socket.create_connection(("127.0.0.1", self.port), 10) as asked:
            asked.sendall(b"mntr")
            return b"".join(iter(lambda: asked.recv(1 << 16), b"")).decode()

    def metric(self, name: str) -> float:
        return next(float(line.split()[1]) for line in self.monitor().splitlines() if line.split()[0] == name)

    def __enter__(self) -> "Server":
        return self

    def __exit__(self, kind: type | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.stop()


@contextlib.contextmanager
def configured(system: str, size: int, lines: Sequence[str] = (), parent: str | None = None) -> Iterator[list[Server]]:
    """Servers that are not started yet. `system` is ZooKeeper, an engine, or Quorate for one server."""
    ports, settings = free_ports(3 * size), [*COMMON, *lines]
    if size > 1:
        settings += [f"server.{n + 1}=127.0.0.1:{ports[size + n]}:{ports[2 * size + n]}" for n in range(size)]
    if system in ENGINES:
        settings.append(f"engine={ENGINES[system]}")
    with tempfile.TemporaryDirectory(dir=parent) as work, contextlib.ExitStack() as stack:
        servers = []
        for number, port in enumerate(ports[:size], 1):
            directory = Path(work, str(number))
            directory.mkdir()
            (directory / "myid").write_text(str(number))
            own = [f"dataDir={directory}", f"clientPort={port}", "clientPortAddress=127.0.0.1"]
            (directory / "zoo.cfg").write_text("\n".join([*own, *settings]))
            servers.append(stack.enter_context(Server(system, directory, port)))
        yield servers


@contextlib.contextmanager
def started(system: str, size: int, lines: Sequence[str] = (), parent: str | None = None) -> Iterator[list[Server]]:
    with configured(system, size, lines, parent) as servers:
        for server in servers:
            server.start()
        for server in servers:
            server.wait()
        yield servers


def addresses(servers: Sequence[Server]) -> str:
    """The servers in the format of `quorate bench`."""
    return ",".join(f"127.0.0.1:{server.port}:{server.pid}" for server in servers)


def bench(*arguments: str) -> Sample:
    """Runs one measurement of `quorate bench`. A failed request invalidates the report."""
    command = [str(QUORATE), "bench", *arguments, "--json", "-"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"report: {' '.join(command)} failed:\n{done.stderr}")
    parsed = json.loads(done.stdout)
    (outcome,) = parsed if isinstance(parsed, list) else [parsed]
    if outcome["errors"] or outcome["connections_lost"]:
        sys.exit(f"report: {' '.join(command)} had errors: {outcome['errors']}, {outcome['last_error']}")
    latency = outcome["latency"][0]
    return {
        "rate": outcome["operations_per_s"],
        "cpu": outcome["server_cpu_s_per_million"],
        "p50": latency["p50_us"] / 1000,
        "p99": latency["p99_us"] / 1000,
        "max": max(each["max_us"] for each in outcome["latency"]) / 1000,
    }
