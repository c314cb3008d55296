"""The deliberate differences between an agent and Consul 1.7.3, for beside-consul."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Difference:
    """Patterns for a request and for a location in its response, and the values of Consul and of the agent there."""

    request: str
    place: str
    reason: str
    values: tuple[object, object] | None = None

    def explains(self, request: str, place: str, consul: object, quorate: object) -> bool:
        is_this = self.values in (None, (consul, quorate))
        return is_this and bool(re.search(self.request, request) and re.fullmatch(self.place, place))


_SRV = "consul.service.consul. 0 1 1 {} host-1.node.dc1.consul."

DIFFERENCES = [
    # The agent's information about itself.
    Difference("^GET /$", "status", "there is no web interface", (301, 200)),
    Difference("^GET /v1/agent/metrics", r"body\.(Gauges|Counters|Samples)", "each has its own metrics"),
    Difference("", r"header\.x-quorate-.*", "shows how complete the agent's view is"),
    Difference("", r"header\.x-consul-effective-consistency", "every response is the agent's own view"),
    Difference("^GET /v1/agent/self", r"body\.(Config|DebugConfig|Stats|Meta|Member)\..*", "unused by clients"),
    Difference("^GET /v1/agent/self", r"body\.(Coord|DebugConfig|xDS)", "unused by clients"),
    Difference("^GET /v1/agent/members", r"body\[0\]\.Tags\..*", "tags of Consul's own servers"),
    Difference("^GET /v1/coordinate/(nodes|datacenters)", "body", "a single agent is at distance zero"),
    Difference("^GET /v1/coordinate/node/", r"header\.x-consul-.*", "a client can wait for the first coordinate"),
    Difference("^GET /v1/agent/service/", r".*(ContentHash|contenthash)", "only compared with an earlier hash"),
    # Later versions of Consul behave like the agent.
    Difference("", r"header\.x-consul-(default-acl-policy|query-backend)", "later versions have it"),
    Difference("^GET /v1/agent", r".*\.(Datacenter|Interval|Timeout)", "later versions have it"),
    Difference(r"\?raw", r"header\.(content-type|x-content-type-options|content-security-policy)", "for browsers"),
    Difference("/check/(pass|warn|fail|update)/nothing", "status", "as later versions do", (500, 404)),
    Difference("/deregister/nothing", "status", "as later versions do", (200, 404)),
    Difference("/check/register", "status", "an unknown service", (500, 404)),
    # A client must not retry an invalid request.
    Difference("", "status", "clients retry after a 500", (500, 400)),
    Difference("tls_skip_verify|Script", "status", "fields without effect are ignored", (400, 200)),
    Difference('"Timeout": ""', "status", "a client writes back what it has read", (400, 200)),
    Difference('"Port": (-1|65536)', "status", "the port is invalid", (200, 400)),
    Difference('^PUT /v1/catalog/register .*"Status": "fine"', "status", "only three are valid", (200, 400)),
    Difference("^GET /v1/agent/service/$", "status", "the id is missing", (404, 400)),
    Difference("^PUT /v1/session/renew/nonsense", "status", "an id that is not a UUID is unknown", (500, 404)),
    Difference("/v1/session/(destroy|info)/nonsense", "status", "an id that is not a UUID is unknown", (500, 200)),
    # Data that agents do not store, or store differently.
    Difference("", r".*Meta\.consul-network-segment", "a part of Consul Enterprise"),
    Difference("", r".*\.(Service)?(Proxy|Connect)", "there is no service mesh"),
    Difference("^GET /v1/agent/health/", r".*\.Definition\..*", "a definition is not kept"),
    Difference("^GET /v1/agent/health/", r".*\.Type", "Consul leaves it empty only here"),
    Difference("^GET /v1/health/.*(printer|scan)", r".*\.Type", "Consul derives it from the definition"),
    Difference("^GET /v1/agent", r".*\.(Create|Modify)Index", "an agent's own lists have no indexes in Consul"),
    Difference(r"Type\+!=\+ttl", r"body\.\w+\.Output", "text for humans"),
    Difference("^GET /v1/agent/checks", r"body\._service_maintenance:web-2\.Notes", "text for humans"),
    Difference(r"\?tag=$", "body", "an empty tag means no tag"),
    Difference("^GET /v1/catalog/nodes.cached", r"header\.(age|x-cache)", "any response may be cached"),
    Difference('"ServiceID": "none"', "status", "an agent may learn of the service later", (500, 200)),
    Difference("^(PUT|GET) /v1/kv//slash", ".*", "a key may begin with a slash"),
    Difference("^GET /v1/kv/lock", r"body\[0\]\.LockIndex", "a write by another client does not reset it"),
    Difference("^PUT", r"header\.x-consul-(index|knownleader|lastcontact)", "extra headers"),
    Difference("^PUT /v1/txn", r"body\.(Index|LastContact|KnownLeader|ConsistencyLevel)", "no client reads it"),
    Difference("^PUT /v1/txn .*check-index", r"body\.Errors\[0\]\.What", "it contains an index"),
    Difference("^GET /v1/health/service/(web|other)$", r".*\.Service(Name|Tags)", "a check shows its current service"),
    Difference("^GET .*routed", r"body\[0\](\.Checks\[0\])?\.(Name|Notes)", "the check of a note says so"),
    # The service `consul`.
    Difference("^GET /v1/(catalog|health)/", r".*Port", "clients look for the HTTP API", ("GOSSIP", "API")),
    Difference("^GET /v1/(catalog|health)/", r".*Meta\.(raft_version|serf_protocol_.*)", "there is no Raft or Serf"),
    Difference("^GET /v1/(catalog|health)/", r".*Meta\.version", "agents do not announce it", ("1.7.3", "nothing")),
    Difference(
        "^DNS consul.service.consul SRV",
        r"answer\.SRV\[0\]",
        "clients look for the HTTP API",
        (_SRV.format("GOSSIP"), _SRV.format("API")),
    ),
    # DNS.
    Difference("^DNS", r"additional\.TXT", "metadata is sent only on request"),
    Difference("^DNS web.service.consul TXT", r"(answer\.A|authority\.SOA)", "a service has no TXT records"),
    Difference("^DNS host-1.node.consul AAAA", r"authority\.SOA", "gives the TTL for negative caching"),
    Difference("^DNS .*ip6.arpa", r"code|answer\.PTR", "reverse lookups return only hosts"),
    Difference("^DNS nothing.invalid", "code", "an agent does not recurse", (2, 5)),
    Difference("^DNS 7.0.0.127.in-addr.arpa", "code|authoritative|recursion", "an agent does not recurse"),
    Difference("^DNS consul (SOA|NS)", r"(answer|authority|additional)\.(A|NS)(\[0\])?", "all agents have one name"),
    Difference("^DNS lower.service.consul A", "code", "the service exists, but is unhealthy", (3, 0)),
    Difference("^DNS (service.)?consul A", "code", "there are names below it", (3, 0)),
    Difference("^DNS web.service.nowhere.consul", "code|authoritative", "another resolver may know it"),
]
