"""Where an agent differs from Consul 1.7.3 on purpose, for beside-consul."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Difference:
    """Regular expressions of requests and of places in their answers, and what Consul and an agent have there."""

    request: str
    place: str
    reason: str
    values: tuple[object, object] | None = None

    def explains(self, request: str, place: str, consul: object, quorate: object) -> bool:
        is_this = self.values in (None, (consul, quorate))
        return is_this and bool(re.search(self.request, request) and re.fullmatch(self.place, place))


DIFFERENCES = [
    # What an agent says of itself.
    Difference("^GET /$", "status", "there is no web interface", (301, 200)),
    Difference("^GET /v1/agent/metrics", r"body\.(Gauges|Counters|Samples)", "each has its own metrics"),
    Difference("", r"header\.x-quorate-.*", "how much an agent knows"),
    Difference("", r"header\.x-consul-effective-consistency", "every answer is the agent's own view"),
    Difference("^GET /v1/agent/self", r"body\.(Config|DebugConfig|Stats|Meta|Member)\..*", "clients read others"),
    Difference("^GET /v1/agent/self", r"body\.(Coord|DebugConfig|xDS)", "clients read others"),
    Difference("^GET /v1/agent/members", r"body\[0\]\.Tags\..*", "tags of Consul's own servers"),
    Difference("^GET /v1/coordinate/(nodes|datacenters)", "body", "an agent without others is at distance zero"),
    Difference("^GET /v1/agent/service/", r".*(ContentHash|contenthash)", "compared with an earlier one alone"),
    Difference("^PUT /v1/agent/reload", "status", "there is no configuration to read again", (200, 501)),
    # What later versions of Consul do as well.
    Difference("", r"header\.x-consul-(default-acl-policy|query-backend)", "later versions have it"),
    Difference("^GET /v1/agent", r".*\.(Datacenter|Interval|Timeout)", "later versions have it"),
    Difference(r"\?raw", r"header\.(content-type|x-content-type-options|content-security-policy)", "for browsers"),
    Difference("/check/(pass|warn|fail|update)/nothing", "status", "as later versions do", (500, 404)),
    Difference("/deregister/nothing", "status", "as later versions do", (200, 404)),
    Difference("/check/register", "status", "an unknown service", (500, 404)),
    # Who sends something wrong should not try it again.
    Difference("", "status", "clients try again at 500", (500, 400)),
    Difference("tls_skip_verify|Script", "status", "what means nothing is ignored", (400, 200)),
    Difference('"Port": (-1|65536)', "status", "nobody can connect to such a port", (200, 400)),
    Difference('^PUT /v1/catalog/register .*"Status": "fine"', "status", "there are three", (200, 400)),
    Difference("^GET /v1/agent/service/$", "status", "the id is missing", (404, 400)),
    Difference("^PUT /v1/session/renew/nonsense", "status", "an id that is no UUID is unknown", (500, 404)),
    Difference("/v1/session/(destroy|info)/nonsense", "status", "an id that is no UUID is unknown", (500, 200)),
    # What agents do not keep, or keep better.
    Difference("", r".*Meta\.consul-network-segment", "a part of Consul Enterprise"),
    Difference("", r".*\.(Service)?(Proxy|Connect)", "there is no service mesh"),
    Difference("^GET /v1/agent/health/", r".*\.Definition\..*", "a definition is not kept"),
    Difference("^GET /v1/agent/health/", r".*\.Type", "Consul leaves it empty here alone"),
    Difference("^GET /v1/health/.*(printer|scan)", r".*\.(Definition\..*|Type)", "a definition is not kept"),
    Difference("^GET /v1/agent", r".*\.(Create|Modify)Index", "an agent's own lists have no indexes in Consul"),
    Difference(r"Type\+!=\+ttl", r"body\.\w+\.Output", "for people"),
    Difference("^GET /v1/agent/checks", r"body\._service_maintenance:web-2\.Notes", "for people"),
    Difference(r"\?tag=$", "body", "an empty tag is none"),
    Difference("^GET /v1/catalog/nodes.cached", r"header\.(age|x-cache)", "each answer could be from a cache"),
    Difference('"ServiceID": "none"', "status", "an agent may hear of the service a moment later", (500, 200)),
    Difference("^(PUT|GET) /v1/kv//slash", ".*", "a key may begin with a slash"),
    Difference("^GET /v1/kv/lock", r"body\[0\]\.LockIndex", "a write by others does not set the count back"),
    Difference("^PUT", r"header\.x-consul-(index|knownleader|lastcontact)", "more than Consul says"),
    Difference("^PUT /v1/txn", r"body\.(Index|LastContact|KnownLeader|ConsistencyLevel)", "no client reads it"),
    Difference("^PUT /v1/txn .*check-index", r"body\.Errors\[0\]\.What", "it names an index"),
    Difference("^GET /v1/health/service/(web|other)$", r".*\.Service(Name|Tags)", "a check knows its service as it is"),
    # Names.
    Difference("^DNS", r"additional\.TXT", "metadata is for those who ask for it"),
    Difference("^DNS web.service.consul TXT", r"(answer\.A|authority\.SOA)", "a service has no texts"),
    Difference("^DNS host-1.node.consul AAAA", r"authority\.SOA", "says for how long to keep that there is none"),
    Difference("^DNS .*ip6.arpa", r"code|answer\.PTR", "addresses lead to hosts alone"),
    Difference("^DNS nothing.invalid", "code", "an agent asks nobody else", (2, 5)),
    Difference("^DNS 7.0.0.127.in-addr.arpa", "code|authoritative|recursion", "an agent asks nobody else"),
    Difference("^DNS consul (SOA|NS)", r"(answer|authority|additional)\.(A|NS)(\[0\])?", "all agents have one name"),
    Difference("^DNS lower.service.consul A", "code", "the service exists, but does not work", (3, 0)),
    Difference("^DNS (service.)?consul A", "code", "there are names below it", (3, 0)),
    Difference("^DNS web.service.nowhere.consul", "code|authoritative", "another resolver may know it"),
]
