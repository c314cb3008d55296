"""Agents of the registry on the hosts of a lab, and what a program on the same host sees of them."""

import contextlib
import dataclasses
import http.client
import json
import pathlib
import signal
import socket
import struct
import subprocess
from collections.abc import Iterator

from harness import running
from lab import Host

# Seconds that a caller waits for an answer.
PATIENCE = 10.0
HTTP, DNS = 8500, 8600
# The numbers of Serf, which Consul's API has.
ALIVE, FAILED = 1, 4
# These count at each agent for itself.
LOCAL = {"CreateIndex", "ModifyIndex"}


@dataclasses.dataclass
class Answer:
    headers: http.client.HTTPMessage
    body: bytes


def connect(host: Host) -> socket.socket:
    """A connection on this host to the API of its agent."""
    made = host.socket()
    made.settimeout(PATIENCE)
    made.connect(("127.0.0.1", HTTP))
    return made


class _Connection(http.client.HTTPConnection):
    """A connection that begins and ends on one host."""

    def __init__(self, host: Host) -> None:
        super().__init__("127.0.0.1", HTTP, timeout=PATIENCE)
        self.on = host

    def connect(self) -> None:
        self.sock = connect(self.on)


@dataclasses.dataclass
class Agent:
    host: Host
    quorate: str
    process: subprocess.Popen[bytes]

    @property
    def name(self) -> str:
        return self.host.name

    def ask(self, path: str, method: str = "GET", body: object = None) -> Answer:
        """Sends one request, on a connection of its own."""
        with contextlib.closing(_Connection(self.host)) as connection:
            connection.request(method, path, json.dumps(body) if body else None)
            answer = connection.getresponse()
            text = answer.read()
            if answer.status != 200:
                raise OSError(f"{self.name} answers {method} {path} with {answer.status}: {text.decode()}")
            return Answer(answer.headers, text)

    def register(self, service: str) -> None:
        """Registers an instance on this host."""
        body = {"Name": service, "ID": f"{service}-{self.name}", "Address": self.host.address, "Port": 80}
        self.ask("/v1/agent/service/register", "PUT", body)

    def deregister(self, service: str) -> None:
        self.ask(f"/v1/agent/service/deregister/{service}-{self.name}", "PUT")

    def offered(self, service: str) -> set[str]:
        """The hosts whose instances callers should use."""
        found = json.loads(self.ask(f"/v1/health/service/{service}?passing").body)
        return {str(entry["Node"]["Node"]) for entry in found}

    def knows(self) -> str:
        """All that it knows of services and hosts, in an order and form that is the same at all agents."""
        services = sorted(json.loads(self.ask("/v1/catalog/services").body))
        paths = ["/v1/catalog/nodes", *(f"/v1/health/service/{service}" for service in services)]
        answers = [json.loads(self.ask(path).body, object_hook=_shared) for path in paths]
        return json.dumps([sorted(json.dumps(entry, sort_keys=True) for entry in answer) for answer in answers])

    def members(self) -> dict[str, int]:
        """How all agents are; nothing while it starts."""
        try:
            return _statuses(self.ask("/v1/agent/members").body)
        except ConnectionError:
            return {}

    def lists(self) -> dict[str, int]:
        """The same by `quorate agent members`."""
        return _statuses(self.command("members", "--json"))

    def command(self, *words: str) -> str:
        """What a command of `quorate agent` prints on this host."""
        command = self.host.command(self.quorate, "agent", *words)
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def look_up(self, name: str) -> set[str]:
        """The addresses of a name, over DNS."""
        with self.host.socket(socket.SOCK_DGRAM) as asked:
            asked.settimeout(PATIENCE)
            labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
            asked.sendto(
                struct.pack(">6H", 1, 0, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", 1, 1), ("127.0.0.1", DNS)
            )
            return _addresses(asked.recv(512), 12 + len(labels) + 5)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """The process stands still during the block."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)


def _statuses(members: str | bytes) -> dict[str, int]:
    return {str(member["Name"]): int(member["Status"]) for member in json.loads(members)}


def _shared(record: dict[str, object]) -> dict[str, object]:
    return {key: value for key, value in record.items() if key not in LOCAL}


def _addresses(answer: bytes, at: int) -> set[str]:
    """The addresses in an answer whose records begin there. Their names are pointers of two bytes."""
    found = set()
    for _ in range(struct.unpack_from(">H", answer, 6)[0]):
        kind, _, _, length = struct.unpack_from(">2HIH", answer, at + 2)
        at += 12
        if kind == 1:
            found.add(socket.inet_ntoa(answer[at : at + length]))
        at += length
    return found


@contextlib.contextmanager
def agent(quorate: str, host: Host, log: pathlib.Path, *options: str) -> Iterator[Agent]:
    """An agent that runs on a host, until the block ends or somebody ends it."""
    command = host.command(quorate, "agent", f"--name={host.name}", *options)
    with running(log, *command) as process:
        yield Agent(host, quorate, process)
