"""Shared helpers of the Python scripts in interop: free ports, server processes, and a counter of checks.

A script in a subdirectory must first add tests/interop/support to `sys.path`.
"""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import pathlib
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping

# The startup timeout of a server, in seconds. A JVM on a busy machine starts slowly.
START_MAX = 60.0
# Seconds from SIGTERM to SIGKILL.
END_MAX = 10.0
# These ports are above Linux's ephemeral range, so the system never assigns them to another socket.
PORT_BLOCKS = range(61_000, 65_500, 30)


@dataclasses.dataclass
class Tally:
    """Counts checks, and prints each failure immediately."""

    passed: int = 0
    failed: int = 0

    def same(self, what: str, want: object, got: object) -> None:
        if want == got:
            self.passed += 1
        else:
            self.fail(f"{what}: want {want!r}, got {got!r}")

    def fail(self, complaint: str) -> None:
        self.failed += 1
        print(f"FAIL {complaint}")

    def __str__(self) -> str:
        """The last output line of a script, which tours/all and CI parse."""
        return f"{self.passed} passed, {self.failed} failed"


def _reserved_ports() -> Iterator[int]:
    """Reserves blocks of ports by listening on their first port, as tests/test-env/src/ports.rs does."""
    held = []
    with contextlib.ExitStack() as reservations:
        for first in PORT_BLOCKS:
            try:
                reservations.enter_context(socket.create_server(("127.0.0.1", first)))
            except OSError:
                continue
            held.append(range(first + 1, first + PORT_BLOCKS.step))
            yield from held[-1]
        yield from itertools.cycle(itertools.chain(*held))
    raise RuntimeError("no block of ports is free")


def _has_listener(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


_PORTS = itertools.filterfalse(_has_listener, _reserved_ports())
_PORTS_LOCK = threading.Lock()


def free_ports(count: int) -> list[int]:
    """Ports, for TCP or UDP, that have no listener and that no other test is given."""
    with _PORTS_LOCK:
        return list(itertools.islice(_PORTS, count))


@contextlib.contextmanager
def running(
    log: pathlib.Path, *command: str | pathlib.Path, environment: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a process that writes to `log`, and stops it at the end of the block."""
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, env=environment)
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(END_MAX)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


@contextlib.contextmanager
def serving(
    port: int, log: pathlib.Path, *command: str | pathlib.Path, environment: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """The same for a ZooKeeper server. Waits until it serves on this port, or exits and prints its log."""
    with running(log, *command, environment=environment) as process:
        if not wait_until(lambda: process.poll() is not None or serves(port)) or process.poll() is not None:
            name = pathlib.Path(sys.argv[0]).name
            sys.exit(f"{name}: the server did not become ready; its output:\n{log.read_text(errors='replace')}")
        yield process


def serves(port: int) -> bool:
    """Whether a server on this port has loaded its data. It already responds to `ruok` before that."""
    try:
        with socket.create_connection(("127.0.0.1", port), 1) as asked:
            asked.sendall(b"srvr")
            answer = b""
            while part := asked.recv(4096):
                answer += part
            return b"Mode:" in answer
    except OSError:
        return False


def wait_until(holds: Callable[[], bool], seconds: float = START_MAX, interval: float = 0.05) -> bool:
    """Polls a condition that depends on another process. Returns false if the timeout expires first."""
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            return False
        time.sleep(interval)
    return True
