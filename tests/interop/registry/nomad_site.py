"""A secured site of embedded servers, with Nomad on one more host.

Call `isolate` first. Set $NOMAD to use another Nomad binary than the one from .ci/install --full.
"""

from __future__ import annotations

import json
import os
import pathlib
import subprocess
import sys
import urllib.request
import uuid
from dataclasses import dataclass, field

from agents import HTTP
from fleet import CACHE, CONSUL, GOSSIP_KEY, PATIENCE, Fleet, Host, select
from harness import running

NOMAD = pathlib.Path(os.environ.get("NOMAD", CACHE / "nomad/bin/nomad"))
NOMAD_URL = "http://127.0.0.1:4646"
ROOT, NOMAD_AGENT = str(uuid.uuid4()), str(uuid.uuid4())
# Nomad's own token has no access to keys.
NOMAD_AGENT_RULES = """
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }
"""
# They would query the metadata addresses of clouds.
CLOUD_FINGERPRINTERS = "env_aws,env_gce,env_azure,env_digitalocean"
SERVER_COUNT = 3


def isolate() -> None:
    """Runs this script again in namespaces that have only loopback, and that end Nomad's tasks with the script."""
    if os.environ.get("ISOLATED_PID") != str(os.getpid()):
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child"]
        os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], os.environ | {"ISOLATED_PID": "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # Otherwise Nomad would create cgroups on the host, and leave them there.
    if os.path.ismount("/sys/fs/cgroup"):
        subprocess.run(["umount", "--lazy", "/sys/fs/cgroup"], check=True)


@dataclass
class NomadSite:
    check: Fleet
    quorate: str
    # The servers that run.
    servers: list[Host] = field(default_factory=list)
    # The host of Nomad, whose agent forwards to the servers.
    worker: Host = field(init=False)

    def start(self) -> None:
        """Starts the agents, and then Nomad as both a server and a client."""
        self._make_certificate("ca", "create")
        for _ in range(SERVER_COUNT):
            self.add_server()
        self.worker = self._start_agent("worker", "client", {})
        self.check.joined(*self.check.hosts)
        self.check.soon("the ACL API is ready", 200, lambda: self.worker.ask("GET", "/v1/acl/policies")[0])
        self.worker.put("/v1/acl/policy", {"Name": "nomad-agent", "Rules": NOMAD_AGENT_RULES})
        self.worker.put("/v1/acl/token", {"SecretID": NOMAD_AGENT, "Policies": [{"Name": "nomad-agent"}]})
        self._start_nomad()

    def add_server(self) -> Host:
        """Starts a server with a new name, address and data directory."""
        name = f"server-{len(self.check.hosts) + 1}"
        server = self._start_agent(name, "server", {"initial_management": ROOT})
        self.servers.append(server)
        return server

    def _start_agent(self, name: str, role: str, tokens: dict[str, str]) -> Host:
        self._make_certificate("cert", "create", f"-{role}")
        certificate = max(self.check.work.glob(f"dc1-{role}-consul-?.pem"))
        host = self.check.host(
            name,
            *self.servers,
            **({"server": True, "bootstrap_expect": SERVER_COUNT} if role == "server" else {}),
            encrypt=GOSSIP_KEY,
            ca_file=str(self.check.work / "consul-agent-ca.pem"),
            cert_file=str(certificate),
            key_file=str(certificate.with_stem(f"{certificate.stem}-key")),
            verify_incoming=True,
            verify_outgoing=True,
            verify_server_hostname=True,
            acl={"enabled": True, "default_policy": "deny", "tokens": tokens},
        )
        host.headers = {"X-Consul-Token": ROOT}
        host.launch(self.quorate, "-config-dir", str(host.directory / "consul.d"), "--embedded-ensemble")
        return host

    def _make_certificate(self, *words: str) -> None:
        subprocess.run([CONSUL, "tls", *words], cwd=self.check.work, capture_output=True, check=True)

    def _start_nomad(self) -> None:
        data = self.check.work / "nomad"
        data.mkdir()
        # Nomad mounts file systems for its tasks. They go away with this mount, so the directory can be deleted.
        subprocess.run(["mount", "--bind", data, data], check=True)
        self.check.stack.callback(lambda: subprocess.run(["umount", "--lazy", data], check=True))
        identity = {"aud": ["consul.io"], "ttl": "1h"}
        config = {
            "data_dir": str(data),
            "bind_addr": "127.0.0.1",
            "advertise": dict.fromkeys(("http", "rpc", "serf"), "127.0.0.1"),
            "disable_update_check": True,
            "server": {"enabled": True, "bootstrap_expect": 1},
            "client": {
                "enabled": True,
                "network_interface": "lo",
                "cpu_total_compute": 2000,
                "options": {"fingerprint.denylist": CLOUD_FINGERPRINTERS, "driver.allowlist": "raw_exec"},
            },
            "plugin": {"raw_exec": {"config": {"enabled": True}}},
            "consul": {
                "address": f"{self.worker.address}:{HTTP}",
                "token": NOMAD_AGENT,
                "service_identity": identity,
                "task_identity": identity,
            },
        }
        file = self.check.work / "nomad.json"
        file.write_text(json.dumps(config))
        command = [str(NOMAD), "agent", "-config", str(file)]
        self.check.stack.enter_context(running(self.nomad_log, *command, environment={"PATH": os.environ["PATH"]}))
        self.check.soon(
            "Nomad is ready", ["ready"], lambda: select(self.nomad_api("/v1/nodes"), "Status"), 2 * PATIENCE
        )

    @property
    def nomad_log(self) -> pathlib.Path:
        return self.check.work / "nomad.log"

    def nomad(self, *words: str, stdin: str = "") -> str:
        """Runs a subcommand of `nomad` that must succeed, with Consul's management token. Returns its output."""
        environment = {
            "NOMAD_ADDR": NOMAD_URL,
            "CONSUL_HTTP_ADDR": f"{self.worker.address}:{HTTP}",
            "CONSUL_HTTP_TOKEN": ROOT,
        }
        done = subprocess.run(
            [NOMAD, *words], input=stdin, env=environment, capture_output=True, text=True, check=False, timeout=120
        )
        if done.returncode:
            raise OSError(f"nomad {' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout

    def consul(self, *words: str, host: Host | None = None) -> str:
        """Runs a subcommand of `consul` that must succeed, by default on the worker. Returns its output."""
        done = (host or self.worker).consul(*words, token=ROOT)
        if done.returncode:
            raise OSError(f"consul {' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout

    def nomad_api(self, path: str) -> object:
        with urllib.request.urlopen(NOMAD_URL + path, timeout=PATIENCE) as response:
            return json.load(response)

    def task_file(self, job: str, name: str) -> str:
        """A file in the directory `local` of a job's running task. Empty if there is none."""
        allocations = self.nomad_api(f"/v1/job/{job}/allocations")
        states = dict(zip(select(allocations, "ClientStatus"), select(allocations, "ID"), strict=True))
        files = self.check.work.glob(f"nomad/alloc/{states.get('running')}/*/local/{name}")
        return "".join(file.read_text() for file in files)
