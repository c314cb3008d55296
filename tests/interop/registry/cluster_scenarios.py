"""Scenarios of operations-beside-consul that concern what agents do for each other."""

from __future__ import annotations

import functools
import json
import signal
import time
import uuid

import acl_table
from fleet import CONSUL, GOSSIP_KEY, SERVER, Host
from site_of_either import FAILURE_MAX, Site, service

SECRET = str(uuid.uuid4())
DENY = {"enabled": True, "default_policy": "deny"}
SERVFAIL = 2
MANAGEMENT = {"X-Consul-Token": SECRET}


def protected_server(site: Site, name: str, tokens: dict[str, str], **settings: object) -> Host:
    acl = DENY | {"tokens": {"master": SECRET, "agent": SECRET} | tokens}
    server = site.fleet.host(name, **SERVER, acl=acl, encrypt=GOSSIP_KEY, **settings)
    server.headers = MANAGEMENT
    return server


def fill(site: Site, server: Host) -> None:
    site.wait_for_keys(server)
    site.fleet.soon("a key is written", True, lambda: server.put("/v1/kv/password", "hush"))
    server.put("/v1/agent/service/register", service("db"))
    site.fleet.soon("the service is known", {"db"}, lambda: server.offered("db"))


def revealed(host: Host, query: str = "", name: str = "db.service.consul") -> list[str]:
    """The ways in which an anonymous client of this host gets at a secret."""
    secrets = {"/v1/catalog/services?": "db", "/v1/kv/password?raw&": "hush", "/v1/operator/keyring?": GOSSIP_KEY}
    found = [target for target, text in secrets.items() if text in str(host.ask("GET", target + query, None, {})[1])]
    writes = host.ask("PUT", f"/v1/kv/password?{query}", "hush", {})[0] == 200
    return found + ["a write"] * writes + ["DNS"] * bool(host.look_up(name))


def weak_clients(site: Site) -> None:
    check = site.fleet
    site.store_acls()
    server = protected_server(site, "server", {}, primary_datacenter="dc1")
    bare = check.host("bare", server, encrypt=GOSSIP_KEY)
    lax = check.host("lax", server, encrypt=GOSSIP_KEY, acl={"enabled": True})
    site.start(*check.hosts)
    fill(site, server)
    check.soon("the clients join", ["bare", "lax", "server"], lambda: sorted(server.members()))
    for host in bare, lax:
        check.stays(f"{host.name} reveals nothing", [], functools.partial(revealed, host), 3)
    server.kill()
    bare.kill()
    site.start(bare)
    check.soon("the client runs again", 200, lambda: bare.ask("GET", "/v1/agent/services")[0])
    check.same("it reveals nothing without the server", [], revealed(bare))


def gateways_token(site: Site) -> None:
    """Only the second datacenter has `retry_join_wan`."""
    check = site.fleet
    site.store_acls()
    both: dict[str, object] = {"primary_datacenter": "west", "ports": {}}
    west = protected_server(site, "west", {"default": SECRET}, datacenter="west", **both)
    join = {"retry_join_wan": [west.address], "retry_interval_wan": "1s"}
    east = protected_server(site, "east", {}, datacenter="east", **both, **join)
    site.start(west, east)
    fill(site, west)
    check.soon(
        "a token works across datacenters", ["db"], lambda: east.get("/v1/catalog/service/db?dc=west", "ServiceName")
    )
    check.same("the default token works at its own agent", {west.address}, west.look_up("db.service.consul"))
    check.same("an anonymous client gets nothing", [], revealed(east, "dc=west", "db.service.west.consul"))


def alias_with_a_weak_token(site: Site) -> None:
    check = site.fleet
    secrets = {name: str(uuid.uuid4()) for name in acl_table.POLICIES if name != "anonymous"}
    server = protected_server(site, "server", {}, primary_datacenter="dc1")
    if site.program != CONSUL:
        site.quorate["acl_files"] = [str(acl_table.write_files(check.work, secrets))]
    site.start(server)
    check.joined(server)
    if site.program == CONSUL:
        check.soon("the ACL API is ready", 200, lambda: server.ask("GET", "/v1/acl/policies")[0])
        acl_table.create(server, secrets)
    server.register_external("db-host", "db", "127.32.255.1")
    for name, secret in {"web-weak": secrets["web"], "web-strong": SECRET}.items():
        body = {"Name": name, "Check": {"AliasNode": "db-host", "AliasService": "db"}}
        check.same(name, 200, server.ask("PUT", "/v1/agent/service/register", body, {"X-Consul-Token": secret})[0])
    check.soon("the alias of a token that reads passes", {"web-strong"}, lambda: server.offered("web-strong"))
    reason = "both reveal nothing, but Consul 1.7.3 takes a target without visible checks for passing"
    passing = site.differs(reason, consul={"web-weak"}, quorate=set())
    check.soon("the other alias", passing, lambda: server.offered("web-weak"))
    check.stays("it stays so", passing, lambda: server.offered("web-weak"), 3)


def lock_of_a_dead_host(site: Site) -> None:
    check = site.fleet
    site.store_keys()
    server, host = site.prepare(1)
    # The first agent of Quorate is elected to end the sessions of others.
    site.start(host, server)
    check.joined(host, server)
    site.wait_for_keys(host, server)
    session = host.lock("lock", TTL="10s", Checks=[], NodeChecks=[])
    host.put(f"/v1/session/renew/{session}")
    renewed = time.monotonic()
    host.kill()
    check.soon("the lock is released", [], lambda: server.get("/v1/kv/lock", "Session"), FAILURE_MAX)
    seconds = time.monotonic() - renewed
    check.same(f"that took {seconds:.1f} s, about twice the TTL", True, 19 < seconds < 30)


def tag_override(site: Site) -> None:
    check = site.fleet
    server, host = site.cluster(1)
    host.put("/v1/agent/service/register", service("web", Tags=["replica"], EnableTagOverride=True))
    check.soon("the service is known", {"web"}, lambda: server.offered("web"))
    instance = {"Service": "web", "ID": "web", "Port": 80, "Tags": ["primary"], "EnableTagOverride": True}
    server.put("/v1/catalog/register", {"Node": host.name, "Address": host.address, "Service": instance})
    tagged = "/v1/health/service/web?passing&tag=primary"
    check.everywhere("the new tag counts", ["web"], check.hosts, lambda it: it.get(tagged, "Service.ID"))
    host.put("/v1/agent/service/deregister/web")

    def found(one: Host) -> tuple[set[str], set[str]]:
        return one.offered("web"), one.look_up("web.service.consul")

    check.everywhere("the instance is gone", (set(), set()), check.hosts, found)
    check.stays("it stays gone", (set(), set()), lambda: found(server), 3)


def name_that_moves(site: Site) -> None:
    check = site.fleet
    server, host = check.host("server", **SERVER), check.host("host-1")
    host.write("join.json", json.dumps({"retry_join": ["seed.test"]}))
    hosts_file = check.work / "hosts"
    hosts_file.write_text(f"{check.address(200)} seed.test\n")
    site.start(server)
    host.prefix = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts_file)]
    site.start(host)
    check.soon("the first address fails", True, lambda: host.has_logged(check.address(200)))
    hosts_file.write_text(f"{server.address} seed.test\n")
    check.joined(server, host)


def agent_without_data(site: Site) -> None:
    """The server is paused, so the new agent cannot get the catalog."""
    check = site.fleet
    server, host = site.prepare(1)
    site.start(server)
    check.joined(server)
    server.put("/v1/agent/service/register", service("web"))
    check.soon("the service is known", {"web"}, lambda: server.offered("web"))
    server.signal(signal.SIGSTOP)
    site.start(host)
    check.soon("the new agent runs", 200, lambda: host.ask("GET", "/v1/agent/services")[0])

    def answers() -> list[object]:
        targets = ["health/service/web", "catalog/services", "catalog/nodes", "health/state/any", "status/leader"]
        return [*(host.ask("GET", f"/v1/{target}")[0] for target in targets), host.query("web.service.consul")["code"]]

    check.stays("it fails every query", [500] * 5 + [SERVFAIL], answers, 20)
    server.signal(signal.SIGCONT)
    check.soon("it gets the catalog", 200, lambda: host.ask("GET", "/v1/health/service/web")[0])
    check.same("its first answer is complete", ["web"], host.get("/v1/catalog/service/web", "ServiceID"))


ALL = [
    agent_without_data,
    lock_of_a_dead_host,
    weak_clients,
    gateways_token,
    alias_with_a_weak_token,
    tag_override,
    name_that_moves,
]
