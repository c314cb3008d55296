"""A fleet that runs either Consul or Quorate, for scenarios that compare the two."""

from __future__ import annotations

import pathlib
import socketserver
import threading
from dataclasses import dataclass, field

from fleet import CONSUL, SERVER, Fleet, Host, ensemble

# The time limit for Consul to declare a host dead and for a TTL of 10 s to expire, in seconds.
FAILURE_MAX = 60.0


@dataclass
class Site:
    """A fleet of either product."""

    fleet: Fleet
    program: str | pathlib.Path
    # Results that must equal those of the other product.
    recorded: dict[str, object]
    # The settings that only Quorate gets.
    quorate: dict[str, object] = field(default_factory=dict)

    def differs(self, _reason: str, *, consul: object, quorate: object) -> object:
        """The expected result where the products differ on purpose."""
        return consul if self.program == CONSUL else quorate

    def start(self, *hosts: Host) -> None:
        for host in hosts:
            host.start(self.program, **self.quorate)

    def prepare(self, clients: int, **settings: object) -> list[Host]:
        """A server and its clients."""
        server = self.fleet.host("server", **SERVER, **settings)
        return [server, *(self.fleet.host(f"host-{n + 1}", server, **settings) for n in range(clients))]

    def cluster(self, clients: int, **settings: object) -> list[Host]:
        hosts = self.prepare(clients, **settings)
        self.start(*hosts)
        self.fleet.joined(*hosts)
        return hosts

    def store_keys(self) -> None:
        """Gives Quorate's agents an ensemble."""
        if self.program != CONSUL:
            self.quorate["ensemble"] = f"127.0.0.1:{ensemble(self.fleet.work, self.fleet.stack, str(self.program))}"

    def store_acls(self) -> None:
        """Gives Quorate's agents an ensemble, and the login that they need with ACLs."""
        self.store_keys()
        (self.fleet.work / "auth").write_text("digest agent:secret\n")
        self.quorate["ensemble_auth_file"] = str(self.fleet.work / "auth")

    def wait_for_keys(self, *hosts: Host) -> None:
        self.fleet.everywhere("keys are available", 404, hosts, lambda host: host.ask("GET", "/v1/kv/none")[0])

    def serve(self, server: socketserver.BaseServer) -> None:
        """Runs a mock until the scenario ends."""
        self.fleet.stack.enter_context(server)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.fleet.stack.callback(server.shutdown)


def service(name: str, status: str = "passing", **fields: object) -> dict[str, object]:
    """A registration with a TTL check."""
    return {"Name": name, "Port": 80, "Check": {"TTL": "10m", "Status": status}, **fields}
