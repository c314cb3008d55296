"""The members of one gossip system on the hosts of a lab network, and the membership events that they log."""

import contextlib
import dataclasses
import math
import os
import random
import re
import selectors
import signal
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator

from lab import Host, Lab

# The time limit for detecting a failure, in seconds. Serf takes longer in larger clusters.
KNOWN_MAX = 30.0


@dataclasses.dataclass(frozen=True)
class System:
    """How to start a member, and how it logs that a peer has joined or failed."""

    name: str
    command: Callable[[Host, str], tuple[str, ...]]
    joined: re.Pattern[bytes]
    failed: re.Pattern[bytes]


@dataclasses.dataclass(frozen=True)
class Said:
    at: float
    by: str
    of: str


@dataclasses.dataclass
class Member:
    host: Host
    process: subprocess.Popen[bytes]
    # The start of an incomplete line.
    rest: bytes = b""

    @property
    def name(self) -> str:
        return self.host.name


@dataclasses.dataclass(frozen=True)
class Loss:
    """Seconds until half and until all of the other members detected a failure; infinite if some never did."""

    half: float
    last: float


class Cluster:
    """The members of one system, and the events that they have logged about each other."""

    def __init__(self, system: System, network: Lab) -> None:
        self.system = system
        self.selector = selectors.DefaultSelector()
        self.joined: set[tuple[str, str]] = set()
        self.failed: list[Said] = []
        self.members: list[Member] = []
        for host in network.hosts:
            command = host.command(*system.command(host, network.hosts[0].address))
            process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            assert process.stdout is not None
            os.set_blocking(process.stdout.fileno(), False)
            member = Member(host, process)
            self.members.append(member)
            self.selector.register(process.stdout, selectors.EVENT_READ, member)

    def listen(self, seconds: float, until: Callable[[], bool] = lambda: False) -> bool:
        """Reads the members' output until a condition holds or the timeout expires."""
        end = time.monotonic() + seconds
        while not until():
            left = end - time.monotonic()
            if left <= 0:
                return False
            for key, _ in self.selector.select(left):
                self.hear(key.data, os.read(key.fd, 1 << 16))
                if key.data.process.poll() is not None:
                    self.selector.unregister(key.fileobj)
        return True

    def hear(self, member: Member, text: bytes) -> None:
        now = time.monotonic()
        *lines, member.rest = (member.rest + text).split(b"\n")
        for line in lines:
            if found := self.system.joined.search(line):
                self.joined.add((member.name, found[1].decode()))
            if found := self.system.failed.search(line):
                self.failed.append(Said(now, member.name, found[1].decode()))

    def know_each_other(self) -> bool:
        names = [member.name for member in self.members]
        return all((a, b) in self.joined for a in names for b in names if a != b)

    def lose(self, end: Callable[[Member], None]) -> Loss:
        """Makes a member fail in the given way, and records when each other member reports it."""
        victim = self.members.pop(random.randrange(1, len(self.members)))
        del self.failed[:]
        begun = time.monotonic()
        end(victim)
        others = {member.name for member in self.members}

        def known() -> dict[str, float]:
            return {said.by: said.at - begun for said in self.failed if said.of == victim.name and said.by in others}

        self.listen(KNOWN_MAX, lambda: len(known()) == len(others))
        victim.process.kill()
        victim.process.wait()
        times = sorted(known().get(name, math.inf) for name in others)
        return Loss(statistics.median(times), times[-1])

    def stall(self, seconds: float) -> list[Said]:
        """Repeatedly pauses a tenth of the members for 1 to 3 s. Returns the false failure reports."""
        del self.failed[:]
        end = time.monotonic() + seconds
        resting: dict[str, tuple[float, Member]] = {}
        while time.monotonic() < end or resting:
            now = time.monotonic()
            for name, (until, member) in list(resting.items()):
                if until <= now:
                    member.process.send_signal(signal.SIGCONT)
                    del resting[name]
            if len(resting) < len(self.members) // 10 and now < end:
                member = random.choice(self.members)
                if member.name not in resting:
                    member.process.send_signal(signal.SIGSTOP)
                    resting[member.name] = (now + random.uniform(1, 3), member)
            self.listen(0.05)
        self.listen(KNOWN_MAX / 4)
        return list(self.failed)

    def end(self) -> None:
        for member in self.members:
            member.process.kill()
            member.process.wait()
        self.selector.close()


@contextlib.contextmanager
def cluster(system: System, network: Lab) -> Iterator[Cluster]:
    made = Cluster(system, network)
    try:
        yield made
    finally:
        made.end()


def agents(quorate: str) -> System:
    """Registry agents with default settings."""

    def command(host: Host, seed: str) -> tuple[str, ...]:
        return (quorate, "agent", f"--name={host.name}", f"--bind={host.address}", f"--join={seed}")

    there, dead = re.compile(rb"an agent has joined name=(\S+)"), re.compile(rb"declared dead name=(\S+)")
    return System("Quorate", command, there, dead)
