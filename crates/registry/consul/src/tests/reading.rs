//! Tests of the read endpoints: their JSON and their errors.

use super::{Agent, text};
use crate::routes::{Handler, PathPattern, ROUTES};
use expect_test::expect;
use registry::{AvailabilityPolicy, MembershipState};

#[test]
fn instances_of_a_service_with_their_checks() {
    Agent::with_services().check(expect![[r#"
        GET /v1/health/service/web?passing&pretty
        200 [
            {
                "Node": {
                    "ID": "n-1",
                    "Node": "a1",
                    "Address": "10.0.0.1",
                    "Datacenter": "east",
                    "TaggedAddresses": {
                        "lan": "10.0.0.1"
                    },
                    "Meta": {
                        "rack": "r7"
                    },
                    "CreateIndex": 3,
                    "ModifyIndex": 3
                },
                "Service": {
                    "ID": "web-1",
                    "Service": "web",
                    "Tags": [
                        "blue",
                        "v2"
                    ],
                    "Address": "",
                    "TaggedAddresses": {
                        "lan": {
                            "Address": "10.0.0.1",
                            "Port": 8080
                        }
                    },
                    "Meta": {
                        "version": "2.1"
                    },
                    "Port": 8080,
                    "Weights": {
                        "Passing": 1,
                        "Warning": 1
                    },
                    "EnableTagOverride": false,
                    "CreateIndex": 4,
                    "ModifyIndex": 4
                },
                "Checks": [
                    {
                        "Node": "a1",
                        "CheckID": "serfHealth",
                        "Name": "Serf Health Status",
                        "Status": "passing",
                        "Notes": "",
                        "Output": "Agent alive and reachable",
                        "ServiceID": "",
                        "ServiceName": "",
                        "ServiceTags": [],
                        "Type": "",
                        "Interval": "",
                        "Timeout": "",
                        "Definition": {},
                        "CreateIndex": 3,
                        "ModifyIndex": 3
                    },
                    {
                        "Node": "a1",
                        "CheckID": "service:web-1",
                        "Name": "Service 'web' check",
                        "Status": "passing",
                        "Notes": "by hand",
                        "Output": "",
                        "ServiceID": "web-1",
                        "ServiceName": "web",
                        "ServiceTags": [
                            "blue",
                            "v2"
                        ],
                        "Type": "ttl",
                        "Interval": "",
                        "Timeout": "",
                        "Definition": {},
                        "CreateIndex": 4,
                        "ModifyIndex": 4
                    }
                ]
            },
            {
                "Node": {
                    "ID": "n-1",
                    "Node": "a1",
                    "Address": "10.0.0.1",
                    "Datacenter": "east",
                    "TaggedAddresses": {
                        "lan": "10.0.0.1"
                    },
                    "Meta": {
                        "rack": "r7"
                    },
                    "CreateIndex": 3,
                    "ModifyIndex": 3
                },
                "Service": {
                    "ID": "web-2",
                    "Service": "web",
                    "Tags": [
                        "green"
                    ],
                    "Address": "10.0.0.9",
                    "TaggedAddresses": {
                        "lan_ipv4": {
                            "Address": "10.0.0.9",
                            "Port": 81
                        },
                        "wan_ipv4": {
                            "Address": "10.0.0.9",
                            "Port": 81
                        }
                    },
                    "Meta": {},
                    "Port": 81,
                    "Weights": {
                        "Passing": 1,
                        "Warning": 1
                    },
                    "EnableTagOverride": false,
                    "CreateIndex": 5,
                    "ModifyIndex": 5
                },
                "Checks": [
                    {
                        "Node": "a1",
                        "CheckID": "serfHealth",
                        "Name": "Serf Health Status",
                        "Status": "passing",
                        "Notes": "",
                        "Output": "Agent alive and reachable",
                        "ServiceID": "",
                        "ServiceName": "",
                        "ServiceTags": [],
                        "Type": "",
                        "Interval": "",
                        "Timeout": "",
                        "Definition": {},
                        "CreateIndex": 3,
                        "ModifyIndex": 3
                    }
                ]
            }
        ]

    "#]]);
}

#[test]
fn catalog() {
    Agent::with_services().check(expect![[r#"
        GET /v1/catalog/datacenters
        200 ["east"]

        GET /v1/catalog/services
        200 {"web":["blue","green","v2"]}

        GET /v1/catalog/nodes?pretty
        200 [
            {
                "ID": "n-1",
                "Node": "a1",
                "Address": "10.0.0.1",
                "Datacenter": "east",
                "TaggedAddresses": {
                    "lan": "10.0.0.1"
                },
                "Meta": {
                    "rack": "r7"
                },
                "CreateIndex": 3,
                "ModifyIndex": 3
            }
        ]

        GET /v1/catalog/service/web?tag=BLUE&pretty
        200 [
            {
                "ID": "n-1",
                "Node": "a1",
                "Address": "10.0.0.1",
                "Datacenter": "east",
                "TaggedAddresses": {
                    "lan": "10.0.0.1"
                },
                "NodeMeta": {
                    "rack": "r7"
                },
                "ServiceKind": "",
                "ServiceID": "web-1",
                "ServiceName": "web",
                "ServiceTags": [
                    "blue",
                    "v2"
                ],
                "ServiceAddress": "",
                "ServiceTaggedAddresses": {
                    "lan": {
                        "Address": "10.0.0.1",
                        "Port": 8080
                    }
                },
                "ServiceWeights": {
                    "Passing": 1,
                    "Warning": 1
                },
                "ServiceMeta": {
                    "version": "2.1"
                },
                "ServicePort": 8080,
                "ServiceSocketPath": "",
                "ServiceEnableTagOverride": false,
                "CreateIndex": 4,
                "ModifyIndex": 4
            }
        ]

        GET /v1/catalog/node/a1
        200 {"Node":{"ID":"n-1","Node":"a1","Address":"10.0.0.1","Datacenter":"east","TaggedAddresses":{"lan":"10.0.0.1"},"Meta":{"rack":"r7"},"CreateIndex":3,"ModifyIndex":3},"Services":{"web-1":{"ID":"web-1","Service":"web","Tags":["blue","v2"],"Address":"","TaggedAddresses":{"lan":{"Address":"10.0.0.1","Port":8080}},"Meta":{"version":"2.1"},"Port":8080,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":4,"ModifyIndex":4},"web-2":{"ID":"web-2","Service":"web","Tags":["green"],"Address":"10.0.0.9","TaggedAddresses":{"lan_ipv4":{"Address":"10.0.0.9","Port":81},"wan_ipv4":{"Address":"10.0.0.9","Port":81}},"Meta":{},"Port":81,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":5,"ModifyIndex":5}}}

        GET /v1/catalog/node-services/a1
        200 {"Node":{"ID":"n-1","Node":"a1","Address":"10.0.0.1","Datacenter":"east","TaggedAddresses":{"lan":"10.0.0.1"},"Meta":{"rack":"r7"},"CreateIndex":3,"ModifyIndex":3},"Services":[{"ID":"web-1","Service":"web","Tags":["blue","v2"],"Address":"","TaggedAddresses":{"lan":{"Address":"10.0.0.1","Port":8080}},"Meta":{"version":"2.1"},"Port":8080,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":4,"ModifyIndex":4},{"ID":"web-2","Service":"web","Tags":["green"],"Address":"10.0.0.9","TaggedAddresses":{"lan_ipv4":{"Address":"10.0.0.9","Port":81},"wan_ipv4":{"Address":"10.0.0.9","Port":81}},"Meta":{},"Port":81,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":5,"ModifyIndex":5}]}

        GET /v1/catalog/node/nobody
        200 null

        GET /v1/catalog/node-services/nobody
        200 {"Node":null,"Services":[]}

        GET /v1/catalog/service/nothing
        200 []

    "#]]);
}

#[test]
fn health() {
    Agent::with_services().check(expect![[r#"
        GET /v1/health/node/a1
        200 [{"Node":"a1","CheckID":"serfHealth","Name":"Serf Health Status","Status":"passing","Notes":"","Output":"Agent alive and reachable","ServiceID":"","ServiceName":"","ServiceTags":[],"Type":"","Interval":"","Timeout":"","Definition":{},"CreateIndex":3,"ModifyIndex":3},{"Node":"a1","CheckID":"service:web-1","Name":"Service 'web' check","Status":"passing","Notes":"by hand","Output":"","ServiceID":"web-1","ServiceName":"web","ServiceTags":["blue","v2"],"Type":"ttl","Interval":"","Timeout":"","Definition":{},"CreateIndex":4,"ModifyIndex":4}]

        GET /v1/health/checks/web
        200 [{"Node":"a1","CheckID":"service:web-1","Name":"Service 'web' check","Status":"passing","Notes":"by hand","Output":"","ServiceID":"web-1","ServiceName":"web","ServiceTags":["blue","v2"],"Type":"ttl","Interval":"","Timeout":"","Definition":{},"CreateIndex":4,"ModifyIndex":4}]

        GET /v1/health/state/any
        200 [{"Node":"a1","CheckID":"serfHealth","Name":"Serf Health Status","Status":"passing","Notes":"","Output":"Agent alive and reachable","ServiceID":"","ServiceName":"","ServiceTags":[],"Type":"","Interval":"","Timeout":"","Definition":{},"CreateIndex":3,"ModifyIndex":3},{"Node":"a1","CheckID":"service:web-1","Name":"Service 'web' check","Status":"passing","Notes":"by hand","Output":"","ServiceID":"web-1","ServiceName":"web","ServiceTags":["blue","v2"],"Type":"ttl","Interval":"","Timeout":"","Definition":{},"CreateIndex":4,"ModifyIndex":4}]

        GET /v1/health/state/critical
        200 []

        GET /v1/health/state/nonsense
        200 []

        GET /v1/health/service/nothing
        200 []

    "#]]);
}

#[test]
fn own_services_and_checks() {
    Agent::with_services().check(expect![[r#"
        GET /v1/agent/services
        200 {"web-1":{"ID":"web-1","Service":"web","Tags":["blue","v2"],"Address":"","TaggedAddresses":{"lan":{"Address":"10.0.0.1","Port":8080}},"Meta":{"version":"2.1"},"Port":8080,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":4,"ModifyIndex":4,"Datacenter":"east"},"web-2":{"ID":"web-2","Service":"web","Tags":["green"],"Address":"10.0.0.9","TaggedAddresses":{"lan_ipv4":{"Address":"10.0.0.9","Port":81},"wan_ipv4":{"Address":"10.0.0.9","Port":81}},"Meta":{},"Port":81,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":5,"ModifyIndex":5,"Datacenter":"east"}}

        GET /v1/agent/checks
        200 {"service:web-1":{"Node":"a1","CheckID":"service:web-1","Name":"Service 'web' check","Status":"passing","Notes":"by hand","Output":"","ServiceID":"web-1","ServiceName":"web","ServiceTags":["blue","v2"],"Type":"ttl","Interval":"","Timeout":"","Definition":{},"CreateIndex":4,"ModifyIndex":4}}

        GET /v1/agent/service/web-1?pretty
        200 {
            "ID": "web-1",
            "Service": "web",
            "Tags": [
                "blue",
                "v2"
            ],
            "Address": "",
            "TaggedAddresses": {
                "lan": {
                    "Address": "10.0.0.1",
                    "Port": 8080
                }
            },
            "Meta": {
                "version": "2.1"
            },
            "Port": 8080,
            "Weights": {
                "Passing": 1,
                "Warning": 1
            },
            "EnableTagOverride": false,
            "CreateIndex": 4,
            "ModifyIndex": 4,
            "Datacenter": "east",
            "ContentHash": "4"
        }

        GET /v1/agent/service/web
        404 unknown service ID: web

    "#]]);
}

#[test]
fn selections() {
    let mut agent = Agent::with_services();
    let mut ids = |query: &str| {
        let response = agent.get(&format!("/v1/catalog/service/web?{query}"));
        let shapes: Vec<serde_json::Value> = serde_json::from_slice(&response.body).unwrap();
        let ids = shapes.iter().map(|shape| shape["ServiceID"].as_str().unwrap().to_owned());
        ids.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(ids(""), "web-1 web-2");
    assert_eq!(ids("tag=blue&tag=v2"), "web-1");
    assert_eq!(ids("tag=blue&tag=green"), "");
    assert_eq!(ids("tag="), "web-1 web-2");
    assert_eq!(ids("node-meta=rack:r7"), "web-1 web-2");
    assert_eq!(ids("node-meta=rack:r8"), "");
    assert_eq!(ids("node-meta=rack:r7&node-meta=zone:a"), "");
    assert_eq!(ids("near=_agent&stale&cached&dc=east&ns=default"), "web-1 web-2");
}

#[test]
fn wrong_requests() {
    Agent::with_services().check(expect![[r#"
        GET /v1/catalog/service/
        400 Missing service name

        GET /v1/health/service/
        400 Missing service name

        GET /v1/health/service/web?passing=perhaps
        400 Invalid value for ?passing: "perhaps"

        GET /v1/health/service/web?index=-1
        400 Invalid index

        GET /v1/health/service/web?wait=soon
        400 Invalid wait time

        GET /v1/health/service/web?dc=west
        500 No path to datacenter "west" from "east"

        GET /v1/health/service/web?ns=other
        400 Invalid query parameter: "ns": there are no namespaces but "default"

        GET /v1/health/service/web?stale&consistent
        400 ?stale and ?consistent are mutually exclusive

        GET /v1/nothing
        404 no such endpoint: /v1/nothing

        GET /v1/catalog/nodes/more
        404 no such endpoint: /v1/catalog/nodes/more

        POST /v1/catalog/nodes
        405 method POST not allowed

        OPTIONS /v1/catalog/nodes
        200

    "#]]);
}

#[test]
fn responses_have_the_headers_that_clients_expect() {
    let mut agent = Agent::with_services();
    let response = agent.get("/v1/health/service/web?cached");
    let header = |name| response.header(name);
    assert_eq!(header("Content-Type"), Some("application/json"));
    assert_eq!(header("X-Consul-KnownLeader"), Some("true"));
    assert_eq!(header("X-Consul-LastContact"), Some("0"));
    assert_eq!(header("X-Cache"), Some("HIT"));
    assert_eq!(header("X-Quorate-Partial"), Some("true"), "it has just started");
    assert!(header("X-Consul-Index").unwrap().parse::<u64>().unwrap() > 0);
}

#[test]
fn filters() {
    let filter = "?filter=Service.Port+%3D%3D+81";
    let mut agent = Agent::with_services();
    let count = |response: crate::ApiResponse| {
        let all: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
        all.as_array().map(Vec::len).or(all.as_object().map(serde_json::Map::len)).unwrap()
    };
    assert_eq!(count(agent.get(&format!("/v1/health/service/web{filter}"))), 1);
    assert_eq!(agent.get(&format!("/v1/catalog/service/web{filter}")).status, 400);
    for (target, filter, expected) in [
        ("/v1/catalog/service/web", "green in ServiceTags", 1),
        ("/v1/catalog/services", "ServicePort == 0", 0),
        ("/v1/catalog/nodes", "Meta.rack != r7", 0),
        ("/v1/health/node/a1", "ServiceName == web", 1),
        ("/v1/health/checks/web", "Status != passing", 0),
        ("/v1/health/state/any", "CheckID == serfHealth", 1),
        ("/v1/agent/services", "Tags contains v2", 1),
        ("/v1/agent/checks", "Type == http", 0),
    ] {
        let target = format!("{target}?filter={}", filter.replace(' ', "+"));
        assert_eq!(count(agent.get(&target)), expected, "{target}");
    }
}

#[test]
fn an_expression_that_takes_long_is_refused() {
    let mut agent = Agent::new();
    let meta: Vec<String> = (0..20).map(|n| format!("\"{n}\":\"{}\"", "a".repeat(500))).collect();
    let register = |agent: &mut Agent, id: u32| {
        let body = format!(r#"{{"Name":"web","ID":"{id}","Meta":{{{}}}}}"#, meta.join(","));
        agent.put("/v1/agent/service/register", &body);
    };
    (0..300).for_each(|id| register(&mut agent, id));
    let ask = |agent: &mut Agent, count: usize| {
        let tests: Vec<String> =
            (0..count).map(|n| format!("ServiceMeta[\"{n}\"]+matches+`a[ab]{{50}}$b`")).collect();
        agent.get(&format!("/v1/catalog/service/web?filter={}", tests.join("+or+"))).status
    };
    assert_eq!(ask(&mut agent, 1), 200);
    (300..600).for_each(|id| register(&mut agent, id));
    assert_eq!(ask(&mut agent, 8), 400);
    assert_eq!(ask(&mut agent, 8), 400, "half an answer is not kept");
}

#[test]
fn agents() {
    Agent::with_services().check(expect![[r#"
        GET /v1/agent/self?pretty
        200 {
            "Config": {
                "BuildDate": "1970-01-01T00:00:00Z",
                "Datacenter": "east",
                "NodeID": "n-1",
                "NodeName": "a1",
                "PrimaryDatacenter": "east",
                "Revision": "",
                "Server": false,
                "Version": "1.20.0+quorate.0.1.0"
            },
            "Coord": null,
            "DebugConfig": {
                "ACLsEnabled": false
            },
            "Member": {
                "Addr": "10.0.0.1",
                "DelegateCur": 4,
                "DelegateMax": 5,
                "DelegateMin": 2,
                "Name": "a1",
                "Port": 8301,
                "ProtocolCur": 2,
                "ProtocolMax": 5,
                "ProtocolMin": 1,
                "Status": 1,
                "Tags": {
                    "dc": "east",
                    "role": "node"
                }
            },
            "Meta": {
                "rack": "r7"
            },
            "Stats": {
                "agent": {
                    "checks": "2",
                    "services": "2"
                },
                "build": {
                    "version": "1.20.0"
                },
                "consul": {
                    "acl": "disabled",
                    "known_datacenters": "1"
                },
                "serf_lan": {
                    "failed": "1",
                    "left": "0",
                    "members": "2"
                }
            }
        }

        GET /v1/agent/members
        200 [{"Name":"a1","Addr":"10.0.0.1","Port":8301,"Tags":{"dc":"east","role":"node"},"Status":1,"ProtocolMin":1,"ProtocolMax":5,"ProtocolCur":2,"DelegateMin":2,"DelegateMax":5,"DelegateCur":4},{"Name":"a2","Addr":"10.0.0.2","Port":8301,"Tags":{"dc":"east","role":"node"},"Status":4,"ProtocolMin":1,"ProtocolMax":5,"ProtocolCur":2,"DelegateMin":2,"DelegateMax":5,"DelegateCur":4}]

        GET /v1/agent/members?wan=1
        200 []

        GET /v1/status/leader
        200 "10.0.0.1:8301"

        GET /v1/status/peers
        200 ["10.0.0.1:8301"]

        GET /v1/coordinate/datacenters
        200 [{"AreaID":"WAN","Coordinates":[],"Datacenter":"east"}]

        GET /v1/coordinate/nodes
        200 [{"Coord":{"Adjustment":0.0,"Error":0.0,"Height":0.0,"Vec":[0.0,0.0,0.0,0.0,0.0,0.0,0.0,0.0]},"Node":"a1","Segment":""},{"Coord":{"Adjustment":0.0,"Error":0.0,"Height":0.003,"Vec":[0.0,0.0,0.0,0.0,0.0,0.0,0.0,0.0]},"Node":"a2","Segment":""}]

    "#]]);
}

#[test]
fn unsupported_endpoints_suggest_an_alternative() {
    let mut agent = Agent::new();
    assert_eq!(agent.ask("PUT", "/v1/acl/login", "").status, 401, "ACLs are off");
    agent.site.acl = crate::acl::TokenStore::new(true).into();
    for route in ROUTES {
        let Handler::Unsupported(feature) = route.handler else { continue };
        let PathPattern::Subtree(path) = route.path else { panic!("{:?}", route.path) };
        for method in ["GET", "PUT", "DELETE"] {
            let response = agent.ask(method, &format!("{path}/a"), "");
            assert_eq!((response.status, &*text(&response)), (501, feature.advice()), "{path}");
        }
    }
    assert_eq!(agent.get("/v1/kvx").status, 404);
}

#[test]
fn health_of_own_instances() {
    let mut agent = Agent::with_services();
    let body = r#"{"Name":"web","ID":"web-3","Check":{"TTL":"1s","Status":"warning"}}"#;
    agent.put("/v1/agent/service/register", body);
    agent.check(expect![[r#"
        GET /v1/agent/health/service/id/web-2
        200 {"AggregatedStatus":"passing","Service":{"ID":"web-2","Service":"web","Tags":["green"],"Address":"10.0.0.9","TaggedAddresses":{"lan_ipv4":{"Address":"10.0.0.9","Port":81},"wan_ipv4":{"Address":"10.0.0.9","Port":81}},"Meta":{},"Port":81,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":5,"ModifyIndex":5,"Datacenter":"east"},"Checks":[]}

        GET /v1/agent/health/service/id/web-3?format=text
        429 warning

        GET /v1/agent/health/service/name/web?format=text
        429 warning

        GET /v1/agent/health/service/id/nothing
        404 {"AggregatedStatus":"critical","Service":null,"Checks":null}

        GET /v1/agent/health/service/id/nothing?format=text
        404 ServiceId nothing not found

        GET /v1/agent/health/service/name/nothing
        404 []

        PUT /v1/agent/service/maintenance/web-2?enable=true&reason=new+disk
        200

        GET /v1/agent/health/service/name/web?format=text
        503 maintenance

        GET /v1/agent/health/service/id/web-2?format=text
        503 maintenance

    "#]]);
}

#[test]
fn guarded_instances_are_offered_as_passing() {
    let mut agent = Agent::new();
    let policy = AvailabilityPolicy { has_guard: true, ..AvailabilityPolicy::default() };
    agent.registry.set_availability_policy(agent.now, policy, &mut agent.out);
    for host in ["h1", "h2", "h3", "h4"] {
        let body = format!(
            r#"{{"Node":"{host}","Address":"10.1.0.1","Service":{{"Service":"db","Port":1}}}}"#
        );
        agent.put("/v1/catalog/register", &body);
        agent.member(host, MembershipState::Alive);
    }
    for host in ["h1", "h2", "h3"] {
        agent.member(host, MembershipState::Failed);
    }
    let response = agent.get("/v1/health/service/db?passing&filter=Node.Node+==+h2");
    let guard = "3 of 4 instances appear to have failed; they are still offered";
    assert_eq!(response.header("X-Quorate-Guard"), Some(guard));
    let all: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(all[0]["Checks"][0]["Status"], "passing");
    let output = "critical, but still offered: Agent not live or unreachable";
    assert_eq!(all[0]["Checks"][0]["Output"], output);
    // The endpoints for checks still show the reported status.
    let critical = text(&agent.get("/v1/health/state/critical"));
    assert_eq!(critical.matches("\"Status\":\"critical\"").count(), 3);
}

#[test]
fn passing_leaves_out_what_warns_or_fails() {
    let mut agent = Agent::new();
    for status in ["passing", "warning", "critical"] {
        let check = format!(r#"{{"TTL":"1m","Status":"{status}"}}"#);
        let body = format!(r#"{{"Name":"web","ID":"{status}","Check":{check}}}"#);
        agent.put("/v1/agent/service/register", &body);
    }
    let passing = text(&agent.get("/v1/health/service/web?passing=1"));
    assert!(passing.contains(r#""ID":"passing""#));
    assert!(!passing.contains(r#""ID":"warning""#) && !passing.contains(r#""ID":"critical""#));
    let all = text(&agent.get("/v1/health/service/web?passing=false"));
    assert!(all.contains(r#""ID":"warning""#) && all.contains(r#""ID":"critical""#));
}

#[test]
fn equal_queries_share_one_body() {
    let mut agent = Agent::with_services();
    let first = agent.get("/v1/health/service/web?passing&stale").body;
    assert_eq!(agent.get("/v1/health/service/web?passing&index=1").body.as_ptr(), first.as_ptr());
    assert_ne!(agent.get("/v1/health/service/web?tag=blue").body, first);
    agent.put("/v1/agent/service/deregister/web-2", "");
    assert_ne!(agent.get("/v1/health/service/web?passing").body, first);
}

/// Consul clients may be configured to send a datacenter with every request.
#[test]
fn agent_endpoints_ignore_the_datacenter_parameter() {
    let mut agent = Agent::with_services();
    let response = agent.get("/v1/agent/services?dc=west");
    assert!(response.status == 200 && text(&response).contains("web-1"));
    agent.put("/v1/agent/service/register?dc=west", r#"{"Name":"a"}"#);
    assert_eq!(agent.get("/v1/catalog/services?dc=west").status, 500);
}

#[test]
fn each_path_has_its_own_methods() {
    let mut agent = Agent::with_services();
    for (method, target, allow) in [
        ("GET", "/v1/agent/service/register", "OPTIONS,PUT"),
        ("GET", "/v1/agent/service/deregister/web-1", "OPTIONS,PUT"),
        ("GET", "/v1/agent/service/maintenance/web-1", "OPTIONS,PUT"),
        ("PUT", "/v1/agent/service/web-1", "OPTIONS,GET"),
        ("POST", "/v1/catalog/nodes", "OPTIONS,GET"),
    ] {
        let response = agent.ask(method, target, "");
        assert_eq!((response.status, response.header("Allow")), (405, Some(allow)), "{target}");
    }
    let response = agent.ask("OPTIONS", "/v1/catalog/nodes", "");
    assert_eq!(
        (response.status, &*response.headers),
        (200, &[("Allow", "OPTIONS,GET".into())][..])
    );
}

#[test]
fn a_header_reports_the_health_of_an_instance() {
    let mut agent = Agent::with_services();
    for (target, reason) in [
        ("id/web-1", "passing"),
        ("id/web-1?format=text", "passing"),
        ("id/web-9", "ServiceId web-9 not found"),
        ("name/shop", "ServiceName shop Not Found"),
    ] {
        let response = agent.get(&format!("/v1/agent/health/service/{target}"));
        assert_eq!(response.header("X-Consul-Reason"), Some(reason), "{target}");
    }
}

/// If only the output of a check changes again, the check's own agent shows it immediately, but
/// other agents receive it a few minutes later.
#[test]
fn an_agent_shows_the_last_output_of_its_own_checks() {
    let mut agent = Agent::with_services();
    let Agent { registry, now, out, .. } = &mut agent;
    let (node, check, at) = ("a1", "service:web-1", base::WallTime(0));
    let status = registry::model::Status::Passing;
    for output in ["41 %", "42 %"] {
        let report = registry::CheckReport { node, check, status, output, at };
        registry.report_check(*now, report, out).unwrap();
    }
    for target in ["checks", "health/service/id/web-1", "health/service/name/web"] {
        let answer = text(&agent.get(&format!("/v1/agent/{target}")));
        assert!(answer.contains(r#""Output":"42 %""#), "{target}: {answer}");
    }
    assert!(text(&agent.get("/v1/health/checks/web")).contains("41 %"));
}

#[test]
fn the_root_path_returns_200() {
    assert_eq!(Agent::new().get("/").status, 200);
}

#[test]
fn the_coordinate_of_an_unknown_node_is_404() {
    assert_eq!(Agent::new().get("/v1/coordinate/node/nobody").status, 404);
}
