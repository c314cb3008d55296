"""Policies in Consul's rule language, and the requests that each token sends, for operations-beside-consul."""

import json
import pathlib
from collections.abc import Iterator, Mapping

from fleet import Host, select

# Each policy has a token of the same name.
POLICIES = {
    "anonymous": """
        service "web" { policy = "read" }
        node "server" { policy = "read" }
    """,
    "web": """
        service_prefix "web" { policy = "write" }
        service "web-admin" { policy = "deny" }
        node_prefix "" { policy = "read" }
    """,
    "without-nodes": """
        service_prefix "" { policy = "read" }
    """,
    "app": """
        key_prefix "app/" { policy = "write" }
        key_prefix "app/secret/" { policy = "deny" }
        key "other" { policy = "read" }
        session "server" { policy = "write" }
    """,
    "operator": """
        operator = "read"
        agent_prefix "" { policy = "read" }
        node_prefix "" { policy = "write" }
        session_prefix "" { policy = "read" }
    """,
}
# Each read has the path of the values to compare. Without a path, the names in the response are compared.
READS = {
    "/v1/catalog/services": "",
    "/v1/catalog/nodes": "Node",
    "/v1/catalog/service/web": "Node",
    "/v1/catalog/service/db": "Node",
    "/v1/catalog/node/server": "Services",
    "/v1/catalog/node/hidden": "Services",
    "/v1/catalog/datacenters": "",
    "/v1/health/service/web": "Node.Node",
    "/v1/health/service/web-admin": "Node.Node",
    "/v1/health/checks/db": "CheckID",
    "/v1/health/node/server": "CheckID",
    "/v1/health/state/any": "CheckID",
    "/v1/agent/services": "",
    "/v1/agent/checks": "",
    "/v1/agent/service/web": "ID",
    "/v1/agent/service/db": "ID",
    "/v1/agent/health/service/name/db": "AggregatedStatus",
    "/v1/agent/members": "Name",
    "/v1/agent/self": "Config.NodeName",
    "/v1/agent/metrics": "None",
    "/v1/status/leader": "None",
    "/v1/kv/app/a": "Key",
    "/v1/kv/app/none": "Key",
    "/v1/kv/app/secret/b": "Key",
    "/v1/kv/other": "Key",
    "/v1/kv/?recurse": "Key",
    "/v1/kv/app/?keys": "",
    "/v1/session/list": "Name",
    "/v1/session/node/server": "Name",
}
WRITES: list[tuple[str, str, object]] = [
    ("PUT", "/v1/agent/service/register", {"Name": "web-new"}),
    ("PUT", "/v1/agent/service/register", {"Name": "shop"}),
    ("PUT", "/v1/agent/service/register", {"Name": "web-new", "ID": "db"}),
    ("PUT", "/v1/agent/check/pass/service:web", None),
    ("PUT", "/v1/agent/check/pass/service:web-admin", None),
    ("PUT", "/v1/agent/check/register", {"Name": "disk", "TTL": "10m"}),
    ("PUT", "/v1/agent/service/maintenance/web?enable=false", None),
    ("PUT", "/v1/agent/maintenance?enable=false", None),
    ("PUT", "/v1/agent/force-leave/none", None),
    ("PUT", "/v1/catalog/register", {"Node": "new", "Address": "127.32.255.2"}),
    ("PUT", "/v1/catalog/register", {"Node": "hidden", "Address": "127.32.255.1", "Service": {"Service": "web-2"}}),
    ("PUT", "/v1/catalog/deregister", {"Node": "new"}),
    ("PUT", "/v1/kv/app/new", "1"),
    ("PUT", "/v1/kv/other", "1"),
    ("DELETE", "/v1/kv/app/new", None),
    ("DELETE", "/v1/kv/app/?recurse", None),
    ("PUT", "/v1/txn", [{"KV": {"Verb": "get", "Key": "other"}}]),
    ("PUT", "/v1/txn", [{"KV": {"Verb": "set", "Key": "app/secret/c", "Value": "MQ=="}}]),
    ("PUT", "/v1/session/create", {}),
    ("PUT", "/v1/agent/service/deregister/web-admin", None),
    ("PUT", "/v1/agent/reload", None),
]


def write_files(work: pathlib.Path, secrets: Mapping[str, str]) -> pathlib.Path:
    """Defines the policies and tokens for Quorate. Returns the file for `quorate.acl_files`."""
    blocks = []
    for name, rules in POLICIES.items():
        (work / f"{name}.hcl").write_text(rules)
        secret = f'secret = "{secrets[name]}"' if name in secrets else ""
        blocks += [
            f'policy "{name}" {{ file = "{name}.hcl" }}',
            f'token "{name}" {{\n{secret}\npolicies = ["{name}"]\n}}',
        ]
    (work / "acl.hcl").write_text("\n".join(blocks))
    return work / "acl.hcl"


def create(host: Host, secrets: Mapping[str, str]) -> None:
    """Defines the policies and tokens through Consul's ACL API."""
    for name, rules in POLICIES.items():
        host.put("/v1/acl/policy", {"Name": name, "Rules": rules})
        token = {"Policies": [{"Name": name}]}
        if name in secrets:
            host.put("/v1/acl/token", {"SecretID": secrets[name], **token})
        else:
            host.put("/v1/acl/token/00000000-0000-0000-0000-000000000002", token)


def outcomes(host: Host, secrets: Mapping[str, str]) -> Iterator[tuple[str, object]]:
    """The status and the visible items of each request with each token. Reads come first, on unchanged data."""
    senders: dict[str, dict[str, str]] = {"anonymous": {}}
    senders |= {name: {"X-Consul-Token": secret} for name, secret in secrets.items()}
    for sender, headers in senders.items():
        for target, path in READS.items():
            status, body = host.ask("GET", target, None, headers)
            found = select(body, path) if status == 200 else []
            items = {str(name) for item in found for name in (item if isinstance(item, dict) else [item])}
            # Only Consul has a service for its servers.
            yield f"{sender}: GET {target}", (status, sorted(items - {"consul"}))
    # The management token comes last, because its writes remove what the other tokens must not change.
    for sender in sorted(senders, key=lambda name: name == "management"):
        for method, target, sent in WRITES:
            yield f"{sender}: {method} {target} {json.dumps(sent)}", host.ask(method, target, sent, senders[sender])[0]
