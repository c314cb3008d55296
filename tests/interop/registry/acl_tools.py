"""Scenarios of operations-beside-consul in which real tools manage ACLs: `consul`, Ansible, Terraform and Vault.

Each begins with a cluster that denies by default and has no token yet. The tools talk to the server, and the tokens
are tried on a client.
"""

from __future__ import annotations

import json
import os
import pathlib
import re
import subprocess
import uuid
from collections.abc import Mapping

from agents import HTTP
from fleet import CACHE, CONSUL, GOSSIP_KEY, Host, select
from harness import running
from site_of_either import Site

TOOLS = CACHE / "consul-tools"
EXAMPLES = pathlib.Path(__file__).resolve().parent / "acl-tools"
RULES = 'key_prefix "shop/" { policy = "write" }'
SETTINGS = {"primary_datacenter": "dc1", "encrypt": GOSSIP_KEY}
# Consul's clients would otherwise keep a revoked token for 30 s.
ACL = {"enabled": True, "default_policy": "deny", "token_ttl": "1s", "policy_ttl": "1s", "role_ttl": "1s"}


def run(site: Site, environment: Mapping[str, str], *words: str | pathlib.Path, status: int = 0) -> str:
    """Runs a tool that must exit with this status. Returns its output."""
    basics = {"PATH": os.environ["PATH"], "HOME": str(site.fleet.work), "CHECKPOINT_DISABLE": "1", "LC_ALL": "C.UTF-8"}
    done = subprocess.run(
        words,
        cwd=site.fleet.work,
        env={**basics, **environment},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        timeout=300,
    )
    if done.returncode != status:
        raise OSError(f"{words} ended with {done.returncode}: {done.stdout[-3000:]}{done.stderr[-3000:]}")
    return done.stdout


def new_cluster(site: Site) -> tuple[Host, Host]:
    site.store_acls()
    server, client = site.prepare(1, acl=ACL, **SETTINGS)
    site.start(server, client)
    site.fleet.everywhere("the cluster denies", 403, [server, client], lambda it: it.ask("GET", "/v1/acl/policies")[0])
    return server, client


def bootstrap(site: Site, server: Host) -> dict[str, str]:
    """Returns the environment with which tools manage the cluster."""
    environment = {"CONSUL_HTTP_ADDR": f"{server.address}:{HTTP}"}
    secret = field(run(site, environment, CONSUL, "acl", "bootstrap"), "SecretID")
    server.headers = {"X-Consul-Token": secret}
    return environment | {"CONSUL_HTTP_TOKEN": secret}


def field(output: str, name: str) -> str:
    found = re.search(rf"^{name}: +(\S+)", output, re.MULTILINE)
    if not found:
        raise OSError(f"no {name} in {output}")
    return found[1]


def expect_write(site: Site, what: str, status: int, client: Host, secret: str) -> None:
    site.fleet.soon(what, status, lambda: client.ask("PUT", "/v1/kv/shop/a", "1", {"X-Consul-Token": secret})[0])


def consul_command(site: Site) -> None:
    server, client = new_cluster(site)
    environment = bootstrap(site, server)

    def acl(*words: str) -> str:
        """Also records the output, without what differs from run to run."""
        output = run(site, environment, CONSUL, "acl", *words)
        varying = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{4}-\d\d-\d\d .*"
        site.recorded[f"{len(site.recorded)}: {' '.join(words[:2])}"] = re.sub(varying, "X", output)
        return output

    status, text = server.ask("PUT", "/v1/acl/bootstrap")
    site.fleet.same("a second bootstrap", (403, True), (status, "ACL bootstrap no longer allowed" in str(text)))
    acl("policy", "create", "-name", "shop", "-description", "The shop", "-rules", RULES)
    acl("role", "create", "-name", "shops", "-policy-name", "shop", "-service-identity", "shop:dc1")
    token = acl("token", "create", "-description", "shop", "-role-name", "shops", "-expires-ttl", "1h")
    accessor, secret = field(token, "AccessorID"), field(token, "SecretID")
    expect_write(site, "the token works", 200, client, secret)
    acl("token", "read", "-id", accessor)
    acl("token", "read", "-self", "-token", secret)
    acl("token", "clone", "-id", accessor, "-description", "copy")
    acl("token", "create", "-accessor", str(uuid.uuid4()), "-secret", str(uuid.uuid4()), "-policy-name", "shop")
    acl("token", "update", "-id", accessor, "-description", "renamed", "-merge-roles")
    acl("policy", "read", "-name", "shop")
    acl("role", "read", "-name", "shops")
    acl("role", "list")
    listed = run(site, environment, CONSUL, "acl", "token", "list")
    site.recorded["tokens"] = sorted(re.findall(r"^Description: *(.*)", listed, re.MULTILINE))
    acl("policy", "update", "-name", "shop", "-rules", RULES.replace("write", "read"))
    expect_write(site, "a changed policy takes effect", 403, client, secret)
    acl("token", "update", "-id", "anonymous", "-policy-name", "shop")
    site.fleet.soon("the anonymous token reads", 200, lambda: client.ask("GET", "/v1/kv/shop/a")[0])
    acl("set-agent-token", "agent", secret)
    acl("set-agent-token", "default", environment["CONSUL_HTTP_TOKEN"])
    site.fleet.same("the default token applies", 200, server.ask("GET", "/v1/acl/roles", None, {})[0])
    acl("token", "delete", "-id", accessor)
    gone = {"X-Consul-Token": secret}
    site.fleet.soon("the token is revoked", 403, lambda: client.ask("GET", "/v1/kv/shop/a", None, gone)[0])
    acl("role", "delete", "-name", "shops")
    acl("policy", "delete", "-name", "shop")


def ansible(site: Site) -> None:
    server, client = new_cluster(site)
    environment = bootstrap(site, server) | {"ANSIBLE_LOCALHOST_WARNING": "0", "ANSIBLE_NOCOLOR": "1"}
    variables = {"address": server.address, "accessor": str(uuid.uuid4()), "secret": str(uuid.uuid4())}

    def changes(**more: str) -> str:
        words = [TOOLS / "ansible/bin/ansible-playbook", EXAMPLES / "playbook.yml", "-e", json.dumps(variables | more)]
        return str(re.findall(r"changed=(\d+)", run(site, environment, *map(str, words)))[-1])

    site.fleet.same("the first run creates", "3", changes(access="write", state="present"))
    expect_write(site, "the token works", 200, client, variables["secret"])
    site.fleet.same("the second run changes nothing", "0", changes(access="write", state="present"))
    site.fleet.same("an update", "3", changes(access="read", state="present"))
    expect_write(site, "the update takes effect", 403, client, variables["secret"])
    site.fleet.same("the deletions", ["3", "0"], [changes(access="read", state="absent") for _ in range(2)])


def terraform(site: Site) -> None:
    """Its state has 3 MB, and is stored in the cluster."""
    server, client = new_cluster(site)
    environment = bootstrap(site, server)
    # Consul's agents need a token to register the node, on which the state's lock depends.
    server.put("/v1/agent/token/agent", {"Token": environment["CONSUL_HTTP_TOKEN"]})
    site.fleet.soon("the node is known", True, lambda: server.name in server.get("/v1/health/state/passing", "Node"))
    (site.fleet.work / "main.tf").write_text((EXAMPLES / "main.tf").read_text())

    services = site.differs("Consul 1.7.3 refuses the fields of this provider's checks", consul=0, quorate=1)
    environment["TF_VAR_services"] = str(services)

    def tool(*words: str, access: str = "write") -> str:
        return run(site, environment | {"TF_VAR_access": access}, TOOLS / "bin/terraform", *words)

    tool("init", f"-plugin-dir={TOOLS / 'plugins'}")
    tool("apply", "-auto-approve", "-no-color")
    secret = tool("output", "-raw", "secret")
    expect_write(site, "the token works", 200, client, secret)
    site.fleet.same("the state is split", True, len(server.get("/v1/kv/state/?keys")) > 3)
    site.fleet.same("the next plan", True, "No changes" in tool("plan", "-no-color"))
    server.ask("DELETE", f"/v1/acl/token/{tool('output', '-raw', 'accessor')}")
    applied = tool("apply", "-auto-approve", "-no-color", access="read")
    site.fleet.same("a deleted token and a changed policy", True, "1 added, 1 changed, 0 destroyed" in applied)
    expect_write(site, "the update takes effect", 403, client, tool("output", "-raw", "secret"))
    tool("destroy", "-auto-approve", "-no-color", access="read")
    site.fleet.same("nothing is left", [], server.get("/v1/acl/roles"))


def vault(site: Site) -> None:
    server, client = new_cluster(site)
    address = f"{site.fleet.address(200)}:8200"
    environment = {"VAULT_ADDR": f"http://{address}", "VAULT_TOKEN": "root"}
    options = ["-dev", "-dev-no-store-token", "-dev-root-token-id=root", f"-dev-listen-address={address}"]
    site.fleet.stack.enter_context(running(site.fleet.work / "vault.log", TOOLS / "bin/vault", "server", *options))

    def tool(*words: str) -> str:
        return run(site, environment, TOOLS / "bin/vault", *words)

    site.fleet.soon("Vault starts", True, lambda: bool(tool("secrets", "enable", "consul")), 120)
    # Without a token, Vault bootstraps the cluster, and keeps the management token to itself.
    tool("write", "consul/config/access", f"address={server.address}:{HTTP}")
    tool("write", "consul/roles/admin", "consul_policies=global-management")
    server.headers = {"X-Consul-Token": tool("read", "-field=token", "consul/creds/admin")}
    server.put("/v1/acl/policy", {"Name": "shop", "Rules": RULES})
    server.put("/v1/acl/role", {"Name": "shops", "Policies": [{"Name": "shop"}]})
    tool("write", "consul/roles/shop", "consul_roles=shops", "service_identities=shop:dc1", "ttl=1h")
    lease = json.loads(tool("read", "-format=json", "consul/creds/shop"))
    expect_write(site, "the token works", 200, client, lease["data"]["token"])
    tool("lease", "revoke", "-sync", lease["lease_id"])
    expect_write(site, "the revoked token does not", 403, client, lease["data"]["token"])


def import_from_consul(site: Site) -> None:
    """Only Quorate has the command, so Consul's run is empty."""
    if site.program == CONSUL:
        return
    check, management = site.fleet, str(uuid.uuid4())
    site.store_acls()
    acl = ACL | {"tokens": {"master": management}}
    (old,), (new,) = (site.prepare(0, acl=acl, **SETTINGS) for _ in range(2))
    old.start(CONSUL)
    site.start(new)
    old.headers = new.headers = {"X-Consul-Token": management}
    check.soon("the ACL APIs are ready", [200] * 2, lambda: [it.ask("GET", "/v1/acl/roles")[0] for it in (old, new)])
    rules = f'{RULES}\nkeyring = ""\noperator = ""'
    policy = old.put("/v1/acl/policy", {"Name": "shop", "Rules": rules, "Datacenters": ["dc1"]})
    old.put("/v1/acl/role", {"Name": "shops", "Policies": [{"Name": "shop"}]})
    old.put("/v1/acl/token/00000000-0000-0000-0000-000000000002", {"ServiceIdentities": [{"ServiceName": "web"}]})
    tokens = [old.put("/v1/acl/token", {"Roles": [{"Name": "shops"}], "ExpirationTTL": "1h"}) for _ in range(2)]
    (check.work / "token").write_text(management)
    words = ["agent", "import-acls", "--consul", f"{old.address}:{HTTP}", "--consul-token-file", "token"]
    words += ["--http", f"{new.address}:{HTTP}", "--token-file", "token"]
    check.same(
        "the import", "imported: policies 1, roles 1, tokens 4", run(site, {}, site.program, *words).split("\n")[0]
    )
    for path in "AccessorID", "SecretID", "Roles.ID", "CreateTime", "ExpirationTime":
        target = f"/v1/acl/token/{select(tokens[0], 'AccessorID')[0]}"
        check.same(f"{path} is kept", old.get(target, path), new.get(target, path))
    revoked, kept = map(str, select(tokens, "SecretID"))
    expect_write(site, "an imported token works", 200, new, revoked)
    old.ask("DELETE", f"/v1/acl/token/{select(tokens[0], 'AccessorID')[0]}")
    run(site, {}, site.program, *words)
    expect_write(site, "a second import revokes what Consul has revoked", 403, new, revoked)
    expect_write(site, "the other token stays", 200, new, kept)
    old.put(
        f"/v1/acl/policy/{select(policy, 'ID')[0]}", {"Name": "shop", "Rules": 'keys_prefix "" { policy = "read" }'}
    )
    old.put("/v1/acl/create", {"Name": "old", "Type": "client", "Rules": 'key "" { policy = "read" }'})
    left_out = run(site, {}, site.program, *words, status=1).count("left out: ")
    check.same("the policy, its role and token, and a legacy token are left out", 4, left_out)
    expect_write(site, "a refused change does not leave the earlier permissions", 403, new, kept)


ALL = [terraform, ansible, vault, consul_command, import_from_consul]
