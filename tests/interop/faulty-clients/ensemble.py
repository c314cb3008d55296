"""Servers under a memory cap, on loopback, and the process of the faulty client that runs against them."""

import contextlib
import dataclasses
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from harness import free_ports, serves, wait_until
from ordinary import CheckError

HERE = Path(__file__).resolve().parent
MEMORY_CAP = 400_000_000
ENGINES = ("zab", "raft", "paxos", "totem")
SETTINGS = ("tickTime=2000", "initLimit=10", "syncLimit=5", "maxClientCnxns=0", "4lw.commands.whitelist=*")


def quorate_command(binary: str, *flags: str) -> list[str]:
    """The server derives its memory budget from this limit, and an allocation beyond it fails."""
    return ["prlimit", f"--data={MEMORY_CAP}", "--core=0", binary, "serve", *flags]


def zookeeper_command() -> list[str]:
    """The cap applies only to the heap. A JVM that runs out of heap exits, as under zkServer.sh."""
    flags = f"-Xmx{MEMORY_CAP // 1024}k -XX:-UseSerialGC -XX:+UseG1GC -XX:+ExitOnOutOfMemoryError"
    return ["env", f"SERVER_JVMFLAGS={flags}", str(HERE.parent / "zookeeper/reference"), "3.9"]


@dataclasses.dataclass
class Member:
    number: int
    command: Sequence[str]
    directory: Path
    port: int
    admin_port: int
    process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        (self.directory / "data").mkdir(exist_ok=True)
        (self.directory / "data/myid").write_text(str(self.number))
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen([*self.command, self.directory / "zoo.cfg"], stdout=log, stderr=log)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        if not self.process:
            raise CheckError(f"member {self.number} is not running")
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def erase(self) -> None:
        shutil.rmtree(self.directory / "data")

    def verify_alive(self) -> None:
        if self.process and self.process.poll() is not None:
            raise CheckError(f"member {self.number} exited with status {self.process.returncode}")

    def peak_memory(self) -> int:
        """The peak resident size of the running process, in bytes."""
        self.verify_alive()
        status = Path(f"/proc/{self.process.pid}/status").read_text() if self.process else ""
        return sum(int(kib) * 1024 for kib in re.findall(r"VmHWM:\s*(\d+)", status))

    def status(self) -> dict[str, str]:
        """The fields of `srvr` and `mntr`."""
        fields: dict[str, str] = {}
        for word, separator in ((b"srvr", ": "), (b"mntr", "\t")):
            with socket.create_connection(("127.0.0.1", self.port), 10) as connection, connection.makefile() as lines:
                connection.sendall(word)
                fields |= {name: value.strip() for name, _, value in (line.partition(separator) for line in lines)}
        if "Mode" not in fields or "zk_znode_count" not in fields:
            raise CheckError(f"member {self.number} does not serve")
        return fields

    def has_restarted_itself(self) -> bool:
        return "restarting after a snapshot" in (self.directory / "log").read_text(errors="replace")

    def last_warnings(self) -> list[str]:
        lines = (self.directory / "log").read_text(errors="replace").splitlines()
        routine = re.compile(r" INFO |^\s|^note: |^stack backtrace")
        return [f"member {self.number}: {line[:250]}" for line in lines if not routine.search(line)][-4:]


@dataclasses.dataclass
class Ensemble:
    members: list[Member]

    @property
    def ports(self) -> list[int]:
        return [member.port for member in self.members]

    def start(self) -> None:
        """Starts the members that are not running, and waits until all serve."""
        for member in self.members:
            if not member.process:
                member.start()
        self.wait("all members serve", lambda: all(map(serves, self.ports)))

    def kill(self) -> None:
        for member in self.members:
            member.kill()

    def verify_alive(self) -> None:
        for member in self.members:
            member.verify_alive()

    def wait(self, what: str, holds: Callable[[], bool]) -> None:
        def holds_while_alive() -> bool:
            self.verify_alive()
            return holds()

        if not wait_until(holds_while_alive):
            raise CheckError(f"timed out waiting until {what}")

    def leader_first(self) -> list[Member]:
        return sorted(self.members, key=lambda member: member.status()["Mode"] != "leader")

    def leadership(self) -> list[str]:
        """Each member's role, epoch and count of Totem rings. Any election or new ring changes the result."""
        statuses = (member.status() for member in self.members)
        return [
            f"{status['Mode']}, epoch {int(status['Zxid'], 16) >> 32}, ring {status.get('zk_ring_changes', 0)}"
            for status in statuses
        ]

    @contextlib.contextmanager
    def faulty_client(self, kind: str, seconds: float) -> Iterator[subprocess.Popen[bytes]]:
        """Starts `client`. It is a separate process, so that it cannot delay the ordinary client's thread."""
        members = self.leader_first()
        arguments = [kind, seconds, members[0].admin_port, *(member.port for member in members)]
        command = [sys.executable, str(HERE / "client"), *map(str, arguments)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0) as process:
            try:
                yield process
            finally:
                process.kill()


@contextlib.contextmanager
def configured(command: Sequence[str], size: int, settings: Sequence[str] = ()) -> Iterator[Ensemble]:
    """Members that are not started yet. At the end of the block, they are killed and their data is deleted."""
    # The servers and the faulty client inherit this limit, and need thousands of connections.
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    ports = [free_ports(4) for _ in range(size)]
    peers = [f"server.{n}=127.0.0.1:{own[2]}:{own[3]}" for n, own in enumerate(ports, 1) if size > 1]
    with tempfile.TemporaryDirectory(prefix="faulty-clients-") as work:
        members = [Member(n, command, Path(work, str(n)), own[0], own[1]) for n, own in enumerate(ports, 1)]
        for member in members:
            member.directory.mkdir()
            own = [f"dataDir={member.directory / 'data'}", f"clientPort={member.port}", "clientPortAddress=127.0.0.1"]
            own += [f"admin.serverPort={member.admin_port}", "admin.serverAddress=127.0.0.1"]
            (member.directory / "zoo.cfg").write_text("\n".join([*own, *SETTINGS, *settings, *peers]))
        ensemble = Ensemble(members)
        try:
            yield ensemble
        finally:
            ensemble.kill()
