"""Checks that a server survives what its cgroup is charged for beside its own memory.

It changes the kernel's settings, so it runs only in the virtual machine of `cgroup-v2`.
"""

import contextlib
import itertools
import resource
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.extend(
    str(Path(__file__).resolve().parents[1] / name) for name in ("support", "faulty-clients", "../../benches/report")
)
import wire
from capacity import check_lock, count_accepted, fill
from container import MIB, Cgroup, contained
from ensemble import Member
from harness import Tally, wait_until
from ordinary import CheckError

# The server's limit of unsent bytes, one more segment, and the kernel's overhead.
SOCKET_BYTES_MAX = 192 << 10
# About half of what the tree leaves free.
ALL_SOCKETS_BYTES_MAX = 64 * MIB
# No session may expire, because that would free memory, or make the server review it.
SESSION_SECONDS = 3600


def socket_bytes(group: Cgroup) -> int:
    statistics = dict(line.split() for line in (group.directory / "memory.stat").read_text().splitlines())
    return int(statistics["sock"])


@contextlib.contextmanager
def other_process(group: Cgroup, size: int) -> Iterator[None]:
    """A process that holds `size` bytes in the server's cgroup, as a command under `kubectl exec` would."""
    program = f"data = b'x' * {size}; print(flush=True); input()"
    command = [*group.enter(), sys.executable, "-c", program]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        if process.stdout:
            process.stdout.readline()
        try:
            yield
        finally:
            process.communicate(b"\n")
    if process.returncode:
        raise CheckError("the kernel has killed the other process")


def stall(member: Member, group: Cgroup, count: int, size: int, reads: int) -> None:
    """Beside a tree of 130 MB, `count` clients ask for a znode of `size` bytes `reads` times, and do not read."""
    if fill(member.port, 100_000, 1300) < 1300:
        raise CheckError("the server does not hold the tree")
    wire.Session(member.port).established().call(wire.create("/wanted", bytes(size)))
    clients = [wire.Session(member.port, SESSION_SECONDS).established() for _ in range(count)]
    for client in clients:
        client.send([wire.get_data("/wanted")] * reads)
    peak = 0
    for _ in range(200):
        time.sleep(0.1)
        member.verify_alive()
        peak = max(peak, socket_bytes(group))
    print(f"     the sockets took at most {peak / MIB:.1f} MiB")
    if not 0 < peak <= min(count * SOCKET_BYTES_MAX, ALL_SOCKETS_BYTES_MAX):
        raise CheckError(f"the sockets took {peak} bytes")


def check_stalled_clients(member: Member, group: Cgroup) -> None:
    stall(member, group, count=200, size=100_000, reads=15)


def check_thousands_of_stalled_clients(member: Member, group: Cgroup) -> None:
    """Each reply is only a little larger than what the client's kernel accepts, so the rest fits a socket."""
    stall(member, group, count=3000, size=160_000, reads=1)


def check_writes_beside_other_process(member: Member, group: Cgroup) -> None:
    with other_process(group, 120 * MIB):
        held = fill(member.port, 100_000) * 100_000
        member.verify_alive()
        if held < 80 * MIB:
            raise CheckError(f"it holds only {held / 1e6:.0f} MB")
        check_lock(member.port)
    session = wire.Session(member.port).established()
    if not wait_until(lambda: session.call(wire.create("/more", bytes(1_000_000))) == "OK"):
        raise CheckError("the tree cannot grow although the other process has ended")


def check_watches_of_quiet_server(member: Member, group: Cgroup) -> None:
    """The pool has room for more watches than the cgroup has, and no write wakes the server."""
    watches = (wire.watch_exists(f"/{n:01000}") for n in itertools.count())
    with other_process(group, 120 * MIB):
        held = count_accepted(wire.Session(member.port, SESSION_SECONDS).established(), watches, 200, {"NoNode"})
        member.verify_alive()
        if held < 30_000:
            raise CheckError(f"it holds only {held} watches")


def main() -> None:
    # The settings of a large cloud host. The kernel would otherwise limit sockets by the guest's small memory.
    subprocess.run(["ip", "link", "set", "lo", "up", "mtu", "9001"], check=True)
    Path("/proc/sys/net/ipv4/tcp_mem").write_text("1500000 2000000 3000000")
    settings, tally = ["forceSync=no", f"maxSessionTimeout={SESSION_SECONDS * 1000}"], Tally()
    resource.setrlimit(resource.RLIMIT_NOFILE, (16384, 16384))
    for check in (
        check_stalled_clients,
        check_thousands_of_stalled_clients,
        check_writes_beside_other_process,
        check_watches_of_quiet_server,
    ):
        with contained(sys.argv[1], "standalone", 256 * MIB, 1, settings) as (servers, (group,)):
            servers.start()
            (member,) = servers.members
            try:
                bystander = wire.Session(member.port, SESSION_SECONDS).established()
                check(member, group)
                # This fails if the server has restarted, or has closed the wrong connection.
                bystander.call(wire.PING)
                check_lock(member.port)
            except (CheckError, OSError) as error:
                tally.fail("\n".join([f"{check.__name__}: {error}", *member.last_warnings()]))
            else:
                tally.passed += 1
                print(f"ok   {check.__name__}")
    print(tally)
    sys.exit(1 if tally.failed else 0)


if __name__ == "__main__":
    main()
