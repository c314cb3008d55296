"""An isolated test network: one network namespace per host, grouped into sites that a router connects.

The router can partition the sites, so that packets between them are dropped silently. It can also drop packets at
random. The machine's own interfaces are not affected. Needs root and iproute2, and nftables for packet loss.
"""

import contextlib
import ctypes
import dataclasses
import itertools
import os
import pathlib
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence

# The creator's process id follows this prefix, so that namespaces left by a failed run can be found.
PREFIX = "quorate-lab-"
NAMES = pathlib.Path("/run/netns")
# The second byte of the addresses of the first site.
FIRST_SITE = 80
HOSTS_MAX = 250
CACHE = pathlib.Path(os.environ.get("QUORATE_CACHE", pathlib.Path.home() / ".cache/quorate"))
NFT = CACHE / "neighbours/usr/sbin/nft"

_libc = ctypes.CDLL(None, use_errno=True)
_CLONE_NEWNET = 0x40000000


@dataclasses.dataclass(frozen=True)
class Host:
    """One host, with a spare address for testing an address change."""

    name: str
    space: str
    site: int
    address: str
    spare: str

    def command(self, *words: str | pathlib.Path) -> tuple[str | pathlib.Path, ...]:
        """A command that runs on this host, under the process id that its caller sees."""
        return ("nsenter", f"--net={NAMES / self.space}", *words)

    def socket(self, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
        """A socket on this host. It stays in the host's namespace, whichever thread uses it."""
        with pathlib.Path("/proc/thread-self/ns/net").open() as home, (NAMES / self.space).open() as there:
            _enter(there.fileno())
            try:
                return socket.socket(socket.AF_INET, kind)
            finally:
                _enter(home.fileno())


@dataclasses.dataclass
class Lab:
    """The hosts, site by site, and their router."""

    router: str
    hosts: list[Host]

    def split(self) -> None:
        """Partitions all sites from each other."""
        self._rules("add")

    def heal(self) -> None:
        """Heals the partition."""
        self._rules("del")

    def unplug(self, host: Host) -> None:
        """Disconnects a host permanently."""
        _ip(self.router, [f"link set h{self.hosts.index(host)} down"])

    def _rules(self, verb: str) -> None:
        sites = sorted({host.site for host in self.hosts})
        ways = itertools.permutations((f"10.{FIRST_SITE + site}.0.0/16" for site in sites), 2)
        _ip(self.router, [f"rule {verb} from {a} to {b} blackhole" for a, b in ways])

    def lose(self, percent: int) -> None:
        """Drops this percentage of all packets between hosts from now on."""
        rule = f"numgen random mod 100 < {percent} drop" if percent else ""
        chain = f"chain lossy {{\ntype filter hook forward priority 0\n{rule}\n}}"
        # Create the table before deleting it, because it may not exist yet.
        rules = f"table ip lab {{\n}}\ndelete table ip lab\ntable ip lab {{\n{chain}\n}}\n"
        command = ("nsenter", f"--net={NAMES / self.router}", NFT, "-f", "-")
        subprocess.run(command, input=rules, text=True, check=True)


def _enter(space: int) -> None:
    """Moves the calling thread into a network namespace."""
    if _libc.setns(space, _CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace")


def _ip(space: str | None, commands: Sequence[str]) -> None:
    """Runs these iproute2 commands in a namespace."""
    where = ["-n", space] if space else []
    subprocess.run(["ip", *where, "-batch", "-"], input="\n".join(commands), text=True, check=True)


@contextlib.contextmanager
def lab(sites: Sequence[int]) -> Iterator[Lab]:
    """A fully connected network with the given number of hosts at each site. It is removed after the block."""
    if max(sites) > HOSTS_MAX:
        raise ValueError(f"a site has at most {HOSTS_MAX} hosts")
    remove_orphans()
    # Remove the hosts even if this program is terminated.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    name = f"{PREFIX}{os.getpid()}"
    places = [(site, n, f"10.{FIRST_SITE + site}.{n}") for site, count in enumerate(sites) for n in range(1, count + 1)]
    hosts = [
        Host(f"host-{site}-{n}", f"{name}-{site}-{n}", site, f"{network}.2", f"{network}.3")
        for site, n, network in places
    ]
    made = Lab(f"{name}-router", hosts)
    try:
        _build(made)
        yield made
    finally:
        for space in [*(host.space for host in hosts), made.router]:
            if (NAMES / space).exists():
                subprocess.run(["ip", "netns", "del", space], check=False)


@contextlib.contextmanager
def switched(count: int) -> Iterator[list[Host]]:
    """Hosts on one switch, which also carries broadcasts and multicasts. They are removed after the block."""
    remove_orphans()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    name, network = f"{PREFIX}{os.getpid()}", f"10.{FIRST_SITE}.0"
    switch = f"{name}-switch"
    hosts = [Host(f"host-{n}", f"{name}-{n}", 0, f"{network}.{n}", f"{network}.{100 + n}") for n in range(1, count + 1)]
    try:
        _ip(None, [f"netns add {space}" for space in [switch, *(host.space for host in hosts)]])
        _ip(switch, ["link add switch type bridge mcast_snooping 0", "link set switch up"])
        for n, host in enumerate(hosts):
            _ip(None, [f"link add name h{n} netns {switch} type veth peer name eth0 netns {host.space}"])
            _ip(switch, [f"link set h{n} master switch", f"link set h{n} up"])
            _ip(host.space, ["link set lo up", f"addr add {host.address}/24 dev eth0", "link set eth0 up"])
        yield hosts
    finally:
        for space in [*(host.space for host in hosts), switch]:
            if (NAMES / space).exists():
                subprocess.run(["ip", "netns", "del", space], check=False)


def _build(made: Lab) -> None:
    _ip(None, [f"netns add {space}" for space in [made.router, *(host.space for host in made.hosts)]])
    cables = [
        f"link add name h{n} netns {made.router} type veth peer name eth0 netns {host.space}"
        for n, host in enumerate(made.hosts)
    ]
    _ip(None, cables)
    gates = [host.address.rpartition(".")[0] + ".1" for host in made.hosts]
    ports = [
        # Without IPv6 addresses, an idle host sends no packets.
        (f"link set h{n} addrgenmode none", f"addr add {gate}/29 dev h{n}", f"link set h{n} up")
        for n, gate in enumerate(gates)
    ]
    _ip(made.router, [command for port in ports for command in port])
    for host, gate in zip(made.hosts, gates, strict=True):
        inside = ["link set lo up", "link set eth0 addrgenmode none", "link set eth0 up"]
        inside += [f"addr add {address}/29 dev eth0" for address in (host.address, host.spare)]
        _ip(host.space, [*inside, f"route add default via {gate}"])
    # The file belongs to the namespace of the process that opens it.
    forward = ("sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
    subprocess.run(["nsenter", f"--net={NAMES / made.router}", *forward], check=True)


def remove_orphans() -> None:
    """Removes the hosts of killed runs, and the processes that were left on them."""
    for path in NAMES.glob(f"{PREFIX}*"):
        owner = path.name.removeprefix(PREFIX).partition("-")[0]
        if pathlib.Path("/proc", owner).exists():
            continue
        found = subprocess.run(["ip", "netns", "pids", path.name], capture_output=True, text=True, check=False)
        for pid in found.stdout.split():
            subprocess.run(["kill", "-KILL", pid], check=False)
        subprocess.run(["ip", "netns", "del", path.name], check=False)
