"""Registry agents on the hosts of a lab network, as seen by a client on the same host."""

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

# The client's response timeout, in seconds.
PATIENCE = 10.0
HTTP, DNS = 8500, 8600
# Serf's member status codes, which Consul's API uses.
ALIVE, FAILED = 1, 4
# These indexes are local to each agent.
LOCAL = {"CreateIndex", "ModifyIndex"}


@dataclasses.dataclass
class Answer:
    headers: http.client.HTTPMessage
    body: bytes


def connect(host: Host) -> socket.socket:
    """A connection from this host to its agent's API."""
    made = host.socket()
    made.settimeout(PATIENCE)
    made.connect(("127.0.0.1", HTTP))
    return made


class _Connection(http.client.HTTPConnection):
    """A connection whose two ends are on the same host."""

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
        """Sends one request on a new connection."""
        with contextlib.closing(_Connection(self.host)) as connection:
            connection.request(method, path, json.dumps(body) if body else None)
            answer = connection.getresponse()
            text = answer.read()
            if answer.status != 200:
                raise OSError(f"{self.name} answered {method} {path} with {answer.status}: {text.decode()}")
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
        """The agent's complete view of services and hosts, normalized so that it can be compared between agents."""
        services = sorted(json.loads(self.ask("/v1/catalog/services").body))
        paths = ["/v1/catalog/nodes", *(f"/v1/health/service/{service}" for service in services)]
        answers = [json.loads(self.ask(path).body, object_hook=_shared) for path in paths]
        return json.dumps([sorted(json.dumps(entry, sort_keys=True) for entry in answer) for answer in answers])

    def members(self) -> dict[str, int]:
        """The status of every agent. It is empty while this agent is starting."""
        try:
            return _statuses(self.ask("/v1/agent/members").body)
        except ConnectionError:
            return {}

    def lists(self) -> dict[str, int]:
        """The same information, from `quorate agent members`."""
        return _statuses(self.command("members", "--json"))

    def command(self, *words: str) -> str:
        """The output of a `quorate agent` subcommand on this host."""
        command = self.host.command(self.quorate, "agent", *words)
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def look_up(self, name: str) -> set[str]:
        """Resolves a name over DNS."""
        with self.host.socket(socket.SOCK_DGRAM) as asked:
            asked.settimeout(PATIENCE)
            labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
            asked.sendto(
                struct.pack(">6H", 1, 0, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", 1, 1), ("127.0.0.1", DNS)
            )
            return _addresses(asked.recv(512), 12 + len(labels) + 5)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Pauses the process for the duration of the block."""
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
    """The addresses in a response whose records start at this offset. Record names are two-byte pointers."""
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
    """Runs an agent on a host, until the block ends or the caller stops it."""
    command = host.command(quorate, "agent", f"--name={host.name}", *options)
    with running(log, *command) as process:
        yield Agent(host, quorate, process)
