"""Runs servers in memory cgroups, as a container runtime does."""

import contextlib
import itertools
import os
from collections.abc import Iterator, Sequence
from pathlib import Path

import ensemble
from harness import wait_until

MIB = 1 << 20
ZOOKEEPER = "ZooKeeper"
_NUMBERS = itertools.count()


def enable_memory_controller(top: Path) -> None:
    """Gives the children of a version 2 cgroup their memory files.

    Only the machine's root cgroup may have both processes and such children ("No Internal Process Constraint" in the
    kernel's cgroup-v2.rst). The top of a container is not that root, so its processes must first move to a child.
    """
    control = top / "cgroup.subtree_control"
    if "memory" in control.read_text().split():
        return
    is_machine_root = not (top / "cgroup.type").exists()
    # A process may fork before it has moved.
    while not is_machine_root and (processes := (top / "cgroup.procs").read_text().split()):
        if "0" in processes:
            raise RuntimeError(f"{top} has processes of another PID namespace, which cannot be moved")
        (top / "init").mkdir(exist_ok=True)
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                (top / "init/cgroup.procs").write_text(process)
    control.write_text("+memory")


class Cgroup:
    """A new cgroup without swap. With version 2, whose cgroups have processes or children, it is at the top."""

    def __init__(self, size: int) -> None:
        groups = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
        own = next((path for _, controllers, path in groups if "memory" in controllers.split(",")), None)
        parent = Path("/sys/fs/cgroup") if own is None else Path(f"/sys/fs/cgroup/memory{own}")
        if own is None:
            enable_memory_controller(parent)
        self.directory = parent / f"quorate-check-{os.getpid()}-{next(_NUMBERS)}"
        self.directory.mkdir()
        self._limit = self.directory / ("memory.max" if own is None else "memory.limit_in_bytes")
        self.resize(size)
        (self.directory / ("memory.swap.max" if own is None else "memory.swappiness")).write_text("0")

    def resize(self, size: int) -> None:
        self._limit.write_text(str(size))

    def enter(self) -> list[str]:
        """The start of a command that runs in the cgroup."""
        return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(self.directory / "cgroup.procs")]

    def remove(self) -> None:
        wait_until(lambda: not (self.directory / "cgroup.procs").read_text())
        self.directory.rmdir()


def server_command(quorate: str, system: str, size: int) -> list[str]:
    """ZooKeeper gets 75 % of the container as its heap, and the collector that the JVM picks for that size."""
    if system != ZOOKEEPER:
        return [quorate, "serve"]
    collector = "-XX:-UseSerialGC -XX:+UseG1GC" if size >= 1792 * MIB else ""
    flags = f"-Xmx{size // 1024 * 3 // 4}k -XX:TieredStopAtLevel=4 -XX:+ExitOnOutOfMemoryError {collector}"
    return ["env", f"SERVER_JVMFLAGS={flags}", str(ensemble.HERE.parent / "zookeeper/reference"), "3.9"]


@contextlib.contextmanager
def contained(
    quorate: str, system: str, size: int, members: int, settings: Sequence[str] = ()
) -> Iterator[tuple[ensemble.Ensemble, list[Cgroup]]]:
    """Members that are not started yet, each with a cgroup of `size` bytes. `system` is an engine, or ZooKeeper."""
    engine = [f"engine={system}"] if system in ensemble.ENGINES and members > 1 else []
    with contextlib.ExitStack() as stack:
        groups = [Cgroup(size) for _ in range(members)]
        for group in groups:
            stack.callback(group.remove)
        command = server_command(quorate, system, size)
        servers = stack.enter_context(ensemble.configured(command, members, [*engine, *settings]))
        for member, group in zip(servers.members, groups, strict=True):
            member.command = [*group.enter(), *command]
        yield servers, groups
