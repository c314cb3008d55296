"""A member with an empty disk joins over a slow link, while a client writes at a fixed rate.

The member has joined when a new session has written through it. Every member has a container of 1 GiB.
"""

import contextlib
import dataclasses
import os
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import wire
from capacity import fill, path
from container import MIB, ZOOKEEPER, contained
from ensemble import Ensemble, Member
from harness import Tally, wait_until
from ordinary import CheckError
from rounds import table

# The addresses of the two serving members, and of the one that joins.
NEAR, FAR = "10.76.0.1", "10.76.0.2"
ZNODES, ZNODE_BYTES, WRITE_BYTES = 3000, 100_000, 20_000
JOIN_MAX, LOG_FILES_MAX = 150.0, 20
# ZooKeeper's time varies by this much between runs.
TOLERANCE = 1.1


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    # The rate of writes, in bytes per second. The link carries 12 MB/s.
    rate: float
    settings: Sequence[str] = ()
    # The member's disk is this slow, in bytes per second.
    disk_rate: int | None = None
    # Each sync of that disk also takes this long.
    sync_ms: int = 0
    # The member must then serve for this many seconds.
    stays: float = 5


CASES = (
    Case("0.1 MB/s", 0.1e6),
    Case("3 MB/s", 3e6),
    Case("6 MB/s", 6e6),
    # The member must also get through a snapshot of its own.
    Case("3 MB/s, slow disk", 3e6, ["snapCount=6000"], disk_rate=12_000_000, stays=60),
    Case("3 MB/s, slow syncs", 3e6, ["snapCount=6000"], disk_rate=125_000_000, sync_ms=30, stays=15),
)
TOO_FAST = Case("16 MB/s", 16e6)


@contextlib.contextmanager
def slow_link() -> Iterator[list[str]]:
    """A network namespace behind a link of 100 Mbit/s. Yields the start of a command that runs in it."""
    name = f"quorate-check-{os.getpid()}"
    subprocess.run(["ip", "netns", "add", name], check=True)
    try:
        for command in (
            f"ip link add name near type veth peer name far netns {name}",
            f"ip address add {NEAR}/24 dev near",
            f"ip -n {name} address add {FAR}/24 dev far",
            "ip link set near up",
            f"ip -n {name} link set far up",
            f"ip -n {name} link set lo up",
            "tc qdisc add dev near root tbf rate 100mbit burst 128kb latency 50ms",
        ):
            subprocess.run(command.split(), check=True)
        yield ["nsenter", f"--net=/run/netns/{name}"]
    finally:
        subprocess.run(["ip", "netns", "delete", name], check=True)


@contextlib.contextmanager
def writing(port: int, rate: float) -> Iterator[None]:
    """Overwrites znodes at a fixed rate. Raises an error if the ensemble has not kept up with it."""
    stop, written, began = threading.Event(), 0, time.monotonic()

    def write() -> None:
        nonlocal written
        while not stop.is_set():
            # Totem may drop the connection when it forms a new ring.
            with contextlib.suppress(OSError):
                session = wire.Session(port).established()
                while not stop.wait(0.02):
                    due = min(int((time.monotonic() - began) * rate / WRITE_BYTES) - written, 50)
                    writes = (wire.set_data(path(n % 100), bytes(WRITE_BYTES)) for n in range(written, written + due))
                    written += sum(outcome == "OK" for outcome in session.pipeline(writes, 50))

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        achieved = written * WRITE_BYTES / (time.monotonic() - began)
        thread.join()
    if achieved < 0.9 * rate:
        raise CheckError(f"the ensemble took only {achieved / 1e6:.1f} MB/s of writes")


@contextlib.contextmanager
def wiped_member(quorate: str, system: str, case: Case, far: Sequence[str]) -> Iterator[tuple[Ensemble, Member]]:
    """Two members that serve 300 MB, and a third one that has lost its disk and is not started yet."""
    with contained(quorate, system, 1024 * MIB, 3, case.settings) as (servers, _):
        *near, late = servers.members
        for member in servers.members:
            text = (member.directory / "zoo.cfg").read_text().replace("clientPortAddress=127.0.0.1", "")
            text = text.replace("server.3=127.0.0.1", f"server.3={FAR}").replace("=127.0.0.1:", f"={NEAR}:")
            (member.directory / "zoo.cfg").write_text(text)
        late.command = [*far, *late.command]
        for member in servers.members:
            member.start()
        # A member does not vote until it has caught up once.
        servers.wait("all members serve", lambda: can_write(late) and all(can_write(it, NEAR) for it in near))
        late.kill()
        late.erase()
        servers.wait("two members serve", lambda: all(can_write(member, NEAR) for member in near))
        if fill(near[0].port, ZNODE_BYTES, ZNODES) < ZNODES:
            raise CheckError("the data does not fit")
        if case.disk_rate:
            late.command = [
                "env",
                f"LD_PRELOAD={slow_disk_library(late.directory)}",
                f"DISK_RATE={case.disk_rate}",
                f"DISK_SYNC_MS={case.sync_ms}",
                *late.command,
            ]
        try:
            yield servers, late
        except CheckError:
            print(*(line for member in servers.members for line in member.last_warnings()), sep="\n")
            raise


def slow_disk_library(directory: Path) -> Path:
    library = directory / "slow_disk.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("slow_disk.c")], check=True)
    return library


def can_write(member: Member, host: str = FAR) -> bool:
    with contextlib.suppress(OSError):
        session = wire.Session(member.port, host=host).established()
        return session.call(wire.set_data("/", b"")) == "OK"
    return False


def time_to_join(quorate: str, system: str, case: Case, far: Sequence[str]) -> float | None:
    with wiped_member(quorate, system, case, far) as (servers, late), writing(servers.ports[0], case.rate):
        began = time.monotonic()
        late.start()
        if not wait_until(lambda: can_write(late), JOIN_MAX, 0.1):
            if system == ZOOKEEPER:
                return None
            raise CheckError("the member has not joined")
        took = time.monotonic() - began
        if system != ZOOKEEPER:
            if wait_until(lambda: not can_write(late), case.stays, 0.1):
                raise CheckError("the member was dropped after it had joined")
            if (files := len(list(late.directory.glob("data/**/log.*")))) > LOG_FILES_MAX:
                raise CheckError(f"the member has {files} log files")
            if not any("a member is catching up" in log_of(member) for member in servers.members):
                raise CheckError("no log shows the progress")
        return took


def log_of(member: Member) -> str:
    return (member.directory / "log").read_text(errors="replace")


def check_writes_faster_than_the_link(quorate: str, engine: str, far: Sequence[str]) -> None:
    """The status and the log must name the cause. The member joins when the writes end."""
    with wiped_member(quorate, engine, TOO_FAST, far) as (servers, late):
        addresses = ",".join(f"{NEAR}:{port}" for port in servers.ports[:2])

        def status_has(text: str) -> bool:
            command = [quorate, "ensemble", "status", "--server", addresses]
            return text in subprocess.run(command, capture_output=True, text=True, check=False).stdout

        with writing(servers.ports[0], TOO_FAST.rate):
            late.start()
            servers.wait("the status names the cause", lambda: status_has("slower than the writes"))
            if status_has("has no quorum"):
                raise CheckError("the status says that a member that is catching up has no quorum")
            servers.wait("the log does", lambda: any("slower than the writes" in log_of(it) for it in servers.members))
        servers.wait("the status shows the remaining time", lambda: status_has(" s to go"))
        servers.wait("the member joins", lambda: can_write(late))


def compare(quorate: str, only: str, systems: Sequence[str], tally: Tally) -> str:
    rows = []
    with slow_link() as far:
        for case in (it for it in CASES if it.name.startswith(only)):
            times: dict[str, float | None] = {}
            for system in systems:
                try:
                    times[system] = took = time_to_join(quorate, system, case, far)
                except (CheckError, OSError) as error:
                    times[system] = None
                    tally.fail(f"{case.name}, {system}: {error}")
                    continue
                print(f"{case.name}, {system}: {took and round(took, 1)} s", flush=True)
                if took and (reference := times.get(ZOOKEEPER) or JOIN_MAX) and system != ZOOKEEPER:
                    tally.same(f"{case.name}: {system} is no later than ZooKeeper", True, took <= reference * TOLERANCE)
            rows.append(
                [case.name, *(f"{it:.0f} s" if it else f"not within {JOIN_MAX:.0f} s" for it in times.values())]
            )
        for engine in (it for it in systems if it != ZOOKEEPER and TOO_FAST.name.startswith(only)):
            try:
                check_writes_faster_than_the_link(quorate, engine, far)
            except (CheckError, OSError) as error:
                tally.fail(f"{TOO_FAST.name}, {engine}: {error}")
            else:
                tally.passed += 1
                print(f"ok   {TOO_FAST.name}, {engine}", flush=True)
    return table(["writes", *({"zab": "ZAB"}.get(it, it[0].upper() + it[1:]) for it in systems)], rows)
