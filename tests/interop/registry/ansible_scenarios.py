"""Scenarios of operations-beside-consul in which Ansible sets up hosts, services and keys.

The role ansible-collections/ansible-consul needs systemd and downloads Consul, so its scenario has the role's settings
and commands without the role itself.
"""

from __future__ import annotations

import functools
import json
import re
import signal

from acl_tools import EXAMPLES, TOOLS, run
from agents import HTTP
from cluster_scenarios import MANAGEMENT, SECRET, protected_server
from fleet import GOSSIP_KEY, Host
from site_of_either import FAILURE_MAX, Site

# What the role writes by default, apart from the addresses.
ROLE_SETTINGS: dict[str, object] = {
    "domain": "consul",
    "performance": {"raft_multiplier": 1, "leave_drain_time": "5s", "rpc_hold_timeout": "7s"},
    "translate_wan_addrs": False,
    "ports": {"dns": 8600, "http": HTTP, "https": -1, "serf_lan": 8301, "serf_wan": 8302, "server": 8300, "grpc": -1},
    "raft_protocol": 3,
    "log_level": "INFO",
    "log_rotate_bytes": 0,
    "log_rotate_duration": "24h",
    "log_rotate_max_files": 0,
    "enable_script_checks": False,
    "enable_local_script_checks": False,
    "encrypt": GOSSIP_KEY,
    "encrypt_verify_incoming": True,
    "encrypt_verify_outgoing": True,
    "retry_max": 0,
    "ui": True,
    "primary_datacenter": "dc1",
}
ROLE_ACL = {
    "enabled": True,
    "default_policy": "allow",
    "down_policy": "extend-cache",
    "token_ttl": "30s",
    "enable_token_persistence": True,
}


def ansible_modules(site: Site) -> None:
    check = site.fleet
    site.store_acls()
    host = protected_server(site, "server", {}, primary_datacenter="dc1")
    site.start(host)
    check.joined(host)
    site.wait_for_keys(host)
    environment = {"CONSUL_HTTP_ADDR": f"{host.address}:{HTTP}", "CONSUL_HTTP_TOKEN": SECRET, "ANSIBLE_NOCOLOR": "1"}

    def changed_tasks(port: int, state: str = "present") -> list[str]:
        variables = json.dumps({"address": host.address, "port": port, "state": state})
        words = TOOLS / "ansible/bin/ansible-playbook", EXAMPLES / "agent-playbook.yml", "-e", variables
        return re.findall(r"^TASK \[(\w+)\] \*+\nchanged:", run(site, environment, *words), re.MULTILINE)

    check.same("the first run creates", ["service", "ttl", "tcp", "key"], changed_tasks(80))
    host.put("/v1/agent/check/pass/heartbeat")
    # The API does not show a check's definition, so the module registers a check again in each run.
    check.same("the second run changes only the checks", ["ttl", "tcp"], changed_tasks(80))
    check.same("a check keeps its status", ["passing"], host.get("/v1/agent/checks", "heartbeat.Status"))
    check.same("an update", ["service", "ttl", "tcp", "key"], changed_tasks(81))
    for path in "Port", "Tags", "Meta", "Weights.Passing", "TaggedAddresses.lan_ipv4.Port":
        site.recorded[path] = host.get("/v1/agent/service/shop-1", path)
    check.same("the deletions", ["service", "tcp", "key"], changed_tasks(81, "absent"))


def prepare_as_role(site: Site, name: str, *, is_server: bool, is_first: bool = False) -> Host:
    """Every host joins all three servers, and only the first server may begin the cluster."""
    tokens = {"agent": SECRET} | ({"master": SECRET} if is_server else {})
    settings = ROLE_SETTINGS | {"server": is_server, "bootstrap": is_first, "acl": ROLE_ACL | {"tokens": tokens}}
    host = site.fleet.host(name, retry_join=[site.fleet.address(n) for n in (1, 2, 3)], **settings)
    host.write("service_web.json", {"service": {"name": "web", "id": name, "port": 80, "tags": []}})
    host.headers = MANAGEMENT
    return host


def ansible_role(site: Site) -> None:
    check = site.fleet
    site.quorate["embedded_ensemble"] = True
    servers = [prepare_as_role(site, f"server-{n}", is_server=True, is_first=n == 1) for n in (1, 2, 3)]
    client = prepare_as_role(site, "client", is_server=False)

    def writes(host: Host) -> None:
        check.soon(f"{host.name} writes a key", True, lambda: host.put(f"/v1/kv/{host.name}", "1"), FAILURE_MAX)

    def has_all_voters(host: Host) -> None:
        voters = functools.partial(host.get, "/v1/operator/raft/configuration", "Servers.Voter")
        check.soon(f"{host.name} knows three voters", ["True"] * 3, voters, FAILURE_MAX)

    # With `serial: 1`, a host is started, and restarted by the role's handler, before the next one is set up.
    for host in check.hosts:
        site.start(host)
        writes(host)
        if host is servers[0]:
            host.signal(signal.SIGTERM)
            assert host.process
            host.process.wait(FAILURE_MAX)
            site.start(host)
            writes(host)
    has_all_voters(client)
    (accessor,) = client.get("/v1/acl/token/self", "AccessorID")
    check.same("the management token is listed", True, accessor in client.get("/v1/acl/tokens", "AccessorID"))
    site.recorded["its policies"] = client.get(f"/v1/acl/token/{accessor}", "Policies.Name")
    # The role's rolling restart.
    for host in check.hosts:
        check.same(f"{host.name} leaves", 0, host.consul("leave", "-token", SECRET).returncode)
        assert host.process
        host.process.wait(FAILURE_MAX)
        site.start(host)
        has_all_voters(host)
        check.same(f"{host.name} runs again", 0, host.consul("info", "-token", SECRET).returncode)
    names = sorted(host.name for host in check.hosts)
    check.everywhere("the keys are kept", names, check.hosts, lambda it: it.get("/v1/kv/?keys"))
    check.everywhere("the services are back", set(names), check.hosts, lambda it: it.offered("web"))


ALL = [ansible_role, ansible_modules]
