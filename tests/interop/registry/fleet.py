"""Hosts on loopback addresses that run either Consul or a Quorate agent from the same configuration directory.

Each host has an address of its own and Consul's default ports. Set $CONSUL to use another Consul binary than the one
from .ci/install --full.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "support"))
import names
from agents import ALIVE, DNS, HTTP
from harness import END_MAX, Tally, free_ports, running, serving, wait_until

CACHE = pathlib.Path(os.environ.get("QUORATE_CACHE", pathlib.Path.home() / ".cache/quorate"))
CONSUL = pathlib.Path(os.environ.get("CONSUL", CACHE / "consul-server/bin/consul"))
# The time limit for a response or a condition, in seconds. It allows for a busy machine.
PATIENCE = 30.0
# The settings of a single server. An agent of Quorate ignores them with a warning.
SERVER = {"server": True, "bootstrap_expect": 1, "performance": {"raft_multiplier": 1}}
GOSSIP_KEY = "AAECAwQFBgcICQoLDA0ODw=="


def ensemble(work: pathlib.Path, stack: contextlib.ExitStack, quorate: str) -> int:
    """Starts a single server for the agents' keys and sessions. Returns its port."""
    (port,) = free_ports(1)
    (work / "zoo.cfg").write_text(
        f"clientPort={port}\nclientPortAddress=127.0.0.1\ndataDir={work / 'data'}\ntickTime=500\n"
        "admin.enableServer=false\n4lw.commands.whitelist=*\n"
    )
    stack.enter_context(serving(port, work / "server.log", quorate, "serve", work / "zoo.cfg"))
    return port


def select(value: object, path: str) -> list[object]:
    """The values at a path of field names such as `Node.Address`, in all elements of the lists on the way."""
    if isinstance(value, list):
        return [found for item in value for found in select(item, path)]
    if not path:
        return [] if value is None else [value]
    name, _, rest = path.partition(".")
    return select(value.get(name), rest) if isinstance(value, dict) else []


@dataclass
class Host:
    fleet: Fleet
    name: str
    address: str
    directory: pathlib.Path
    # The headers of requests that name none.
    headers: Mapping[str, str] = field(default_factory=dict)
    # The command that runs the agent's command line, if any.
    prefix: Sequence[str] = ()
    process: subprocess.Popen[bytes] | None = None
    starts: int = 0

    def write(self, file: str, content: object) -> None:
        """Writes text or JSON to the configuration directory."""
        (self.directory / "consul.d" / file).write_text(content if isinstance(content, str) else json.dumps(content))

    def launch(self, program: str | pathlib.Path, *options: str) -> None:
        """Starts an agent with exactly these options."""
        self.starts += 1
        log = self.directory / f"{self.starts}.log"
        self.process = self.fleet.stack.enter_context(running(log, *self.prefix, program, "agent", *options))

    def start(self, program: str | pathlib.Path, **quorate: object) -> None:
        """Starts an agent from the configuration directory. `quorate` has the keys that Consul would reject."""
        options = ["-config-dir", str(self.directory / "consul.d")]
        if quorate and program != CONSUL:
            (self.directory / "quorate.json").write_text(json.dumps({"quorate": quorate}))
            options += ["-config-file", str(self.directory / "quorate.json")]
        self.launch(program, *options)

    def signal(self, number: int) -> None:
        assert self.process
        self.process.send_signal(number)

    def kill(self) -> None:
        assert self.process
        self.process.kill()
        self.process.wait()

    def leave(self) -> None:
        """Makes the agent leave gracefully, and waits until it has exited."""
        assert self.process
        self.put("/v1/agent/leave")
        self.process.wait(END_MAX + PATIENCE)

    def log(self) -> str:
        """The output since the last start."""
        return (self.directory / f"{self.starts}.log").read_text(errors="replace")

    def has_logged(self, pattern: str) -> bool:
        return bool(re.search(pattern, self.log()))

    def ask(
        self, method: str, target: str, body: object = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, object]:
        """Sends a request as it is. Returns the status, and the JSON or else the text of the response."""
        sent = body if body is None or isinstance(body, str) else json.dumps(body)
        with contextlib.closing(http.client.HTTPConnection(self.address, HTTP, timeout=PATIENCE)) as connection:
            connection.request(method, target, sent, dict(self.headers if headers is None else headers))
            response = connection.getresponse()
            text = response.read().decode(errors="replace")
        try:
            return response.status, json.loads(text)
        except ValueError:
            return response.status, text

    def _demand(self, method: str, target: str, body: object = None) -> object:
        status, found = self.ask(method, target, body)
        if status != 200:
            raise OSError(f"{self.name} answered {method} {target} with {status}: {found}")
        return found

    def put(self, target: str, body: object = None) -> object:
        return self._demand("PUT", target, body)

    def get(self, target: str, path: str = "") -> list[str]:
        """The sorted values at a path in a response."""
        return sorted(map(str, select(self._demand("GET", target), path)))

    def offered(self, service: str) -> set[str]:
        """The IDs of the passing instances."""
        return set(self.get(f"/v1/health/service/{service}?passing", "Service.ID"))

    def members(self) -> dict[str, object]:
        """The status of each agent."""
        found = self._demand("GET", "/v1/agent/members")
        return dict(zip(map(str, select(found, "Name")), select(found, "Status"), strict=True))

    def query(self, name: str, kind: str = "A") -> dict[str, object]:
        return names.ask(DNS, name, kind, self.address)

    def records(self, name: str, kind: str = "A") -> list[str]:
        """The answers of the queried type, each as owner, TTL and data."""
        return [str(record) for record in select(self.query(name, kind), f"answer.{kind}")]

    def look_up(self, name: str) -> set[str]:
        return {record.split()[-1] for record in self.records(name)}

    def consul(self, *words: str, stdin: str = "", token: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a subcommand of `consul` against this host's agent."""
        environment = {
            "CONSUL_HTTP_ADDR": f"{self.address}:{HTTP}",
            "CONSUL_HTTP_TOKEN": token,
            "CHECKPOINT_DISABLE": "1",
        }
        return subprocess.run(
            [CONSUL, *words], input=stdin, env=environment, capture_output=True, text=True, check=False, timeout=60
        )

    def register_external(self, node: str, service: str, address: str) -> None:
        body = {"Node": node, "Address": address, "Service": {"Service": service, "ID": service, "Port": 80}}
        self.put("/v1/catalog/register", body)

    def lock(self, key: str, **session: object) -> str:
        """Creates a session that acquires a key. Returns the session's ID."""
        (made,) = select(self.put("/v1/session/create", {"Name": key, "LockDelay": "0s", **session}), "ID")
        if self.put(f"/v1/kv/{key}?acquire={made}", key) is not True:
            raise OSError(f"{self.name} cannot acquire {key}")
        return str(made)


def attempt(probe: Callable[[], object]) -> object:
    """The result of a probe, or its error: an agent may be starting."""
    try:
        return probe()
    except (OSError, http.client.HTTPException) as error:
        return error


@dataclass
class Fleet:
    """The hosts of one scenario, at the addresses 127.32.SUBNET.x, and the checks on them."""

    title: str
    subnet: int
    work: pathlib.Path
    stack: contextlib.ExitStack
    tally: Tally
    hosts: list[Host] = field(default_factory=list)

    def address(self, number: int) -> str:
        return f"127.32.{self.subnet}.{number}"

    def host(self, name: str, *seeds: Host, **settings: object) -> Host:
        """Prepares a host that joins these hosts. Its agent does not run yet."""
        number = len(self.hosts) + 1
        host = Host(self, name, self.address(number), self.work / f"{number}-{name}")
        (host.directory / "consul.d").mkdir(parents=True)
        basics = {
            "node_name": name,
            "data_dir": str(host.directory / "data"),
            "bind_addr": host.address,
            "client_addr": host.address,
            "ports": {"serf_wan": -1},
            "retry_join": [seed.address for seed in seeds],
            "retry_interval": "1s",
            "disable_update_check": True,
        }
        host.write("agent.json", basics | settings)
        self.hosts.append(host)
        return host

    def same(self, what: str, want: object, got: object) -> None:
        self.tally.same(f"{self.title}: {what}", want, got)

    def soon(self, what: str, want: object, probe: Callable[[], object], seconds: float = PATIENCE) -> None:
        """Checks that a probe eventually gives this result."""
        self.same(what, want, want if wait_until(lambda: attempt(probe) == want, seconds) else attempt(probe))

    def stays(self, what: str, want: object, probe: Callable[[], object], seconds: float) -> None:
        """Checks that a probe gives this result for the whole period."""
        end = time.monotonic() + seconds
        while (got := attempt(probe)) == want and time.monotonic() < end:
            time.sleep(0.25)
        self.same(what, want, got)

    def everywhere(self, what: str, want: object, hosts: Sequence[Host], probe: Callable[[Host], object]) -> None:
        """Checks that a probe eventually gives this result at all these hosts."""
        wanted = {host.name: want for host in hosts}
        self.soon(what, wanted, lambda: {host.name: probe(host) for host in hosts})

    def joined(self, *hosts: Host) -> None:
        """Waits until these hosts see each other alive, in gossip and in the catalog."""
        wanted = {host.name for host in hosts}

        def sees_all(host: Host) -> bool:
            alive = {name for name, status in host.members().items() if status == ALIVE}
            return wanted <= alive & set(host.get("/v1/health/state/passing", "Node"))

        self.everywhere("the agents join", True, hosts, sees_all)


@contextlib.contextmanager
def fleet(title: str, subnet: int, tally: Tally) -> Iterator[Fleet]:
    """An empty fleet. An error in the block is a failure, and prints the end of each host's log."""
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        made = Fleet(title, subnet, pathlib.Path(directory), stack, tally)
        try:
            yield made
        except Exception:
            logs = [f"--- {host.name}\n{host.log()[-800:]}" for host in made.hosts if host.process]
            tally.fail("\n".join([f"{title}: {traceback.format_exc()}", *logs]))
        finally:
            # A graceful leave takes Consul several seconds.
            for host in made.hosts:
                if host.process:
                    host.kill()


def concurrently(jobs: Sequence[Callable[[], None]], workers: int) -> None:
    """Runs jobs in threads, and starts them in order."""
    with concurrent.futures.ThreadPoolExecutor(workers) as pool:
        for done in [pool.submit(job) for job in jobs]:
            done.result()
