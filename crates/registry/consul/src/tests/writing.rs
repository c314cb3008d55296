//! Tests of the write endpoints: their effects, and the requests that they reject.

use super::{Agent, text};
use crate::SideEffect;
use expect_test::expect;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[test]
fn checks_are_started_and_stopped() {
    let mut agent = Agent::new();
    let body = r#"{"Name":"db","Checks":[
        {"HTTP":"http://10.0.0.1/ok","Interval":"10s","Header":{"A":["b","c"]},"TLSSkipVerify":true},
        {"CheckID":"alive","tcp":"10.0.0.1:5432","interval":5000000000,"timeout":"2s",
         "deregister_critical_service_after":"1s","FailuresBeforeCritical":3}]}"#;
    agent.put("/v1/agent/service/register", body);
    expect![[r#"
        [
            Start(
                CheckDefinition {
                    id: "service:db:1",
                    name: "Service 'db' check",
                    service: Some(
                        "db",
                    ),
                    notes: "",
                    kind: Http {
                        url: "http://10.0.0.1/ok",
                        method: "GET",
                        headers: [
                            (
                                "A",
                                "b",
                            ),
                            (
                                "A",
                                "c",
                            ),
                        ],
                        body: "",
                        follows: true,
                        tls: TlsVerification {
                            server_name: "",
                            skips_verification: true,
                        },
                    },
                    interval: 10s,
                    timeout: 10s,
                    initial: Critical,
                    successes: 1,
                    failures_before_warning: 1,
                    failures: 1,
                    deregister_after: None,
                },
            ),
            Start(
                CheckDefinition {
                    id: "alive",
                    name: "Service 'db' check",
                    service: Some(
                        "db",
                    ),
                    notes: "",
                    kind: Tcp {
                        address: "10.0.0.1:5432",
                        tls: None,
                    },
                    interval: 5s,
                    timeout: 2s,
                    initial: Critical,
                    successes: 1,
                    failures_before_warning: 3,
                    failures: 3,
                    deregister_after: Some(
                        60s,
                    ),
                },
            ),
        ]
    "#]]
    .assert_debug_eq(&std::mem::take(&mut agent.acts));
    let one = r#"{"Name":"db","Check":{"CheckID":"alive","TTL":"1m"}}"#;
    agent.put("/v1/agent/service/register?replace-existing-checks=true", one);
    assert!(
        matches!(&agent.acts[..], [SideEffect::Start(_), SideEffect::Stop(id)] if id == "service:db:1")
    );
    agent.acts.clear();
    agent.put("/v1/agent/service/deregister/db", "");
    assert_eq!(agent.acts, [SideEffect::Stop("alive".into())]);
    assert_eq!(text(&agent.get("/v1/agent/services")), "{}");
    assert_eq!(text(&agent.get("/v1/agent/checks")), "{}");
}

#[test]
fn refused_services() {
    let mut agent = Agent::new();
    agent.check(expect![[r#"
        PUT /v1/agent/service/register
        400 Request decode failed: the body is empty

        PUT /v1/agent/service/register []
        400 Request decode failed: the body is not an object

        PUT /v1/agent/service/register {
        400 Request decode failed: EOF while parsing an object at line 1 column 1

        PUT /v1/agent/service/register {"Name":""}
        400 Missing service name

        PUT /v1/agent/service/register {"Name":"a","Colour":"red"}
        400 Request decode failed: unknown field "Colour"

        PUT /v1/agent/service/register {"Name":"a","Port":"80"}
        400 Request decode failed: Port must be an integer within its range

        PUT /v1/agent/service/register {"Name":"a","Port":65536}
        400 Request decode failed: Port must be an integer within its range

        PUT /v1/agent/service/register {"Name":"a","Tags":"b"}
        400 Request decode failed: Tags must be a list of strings

        PUT /v1/agent/service/register {"Name":"a","Address":"0.0.0.0"}
        400 Invalid service address: clients cannot connect to a wildcard address

        PUT /v1/agent/service/register {"Name":"a","Meta":{"a.b":"c"}}
        400 Invalid Meta: key "a.b" may only contain letters, digits, _ and -

        PUT /v1/agent/service/register {"Name":"a","Weights":{"Passing":0,"Warning":1}}
        400 Invalid Weights: Passing must be greater than 0

        PUT /v1/agent/service/register {"Name":"a","Connect":{"SidecarService":{"Port":1}}}
        400 Connect is not supported: Quorate has no service mesh

        PUT /v1/agent/service/register {"Name":"a","Check":{"HTTP":"http://a"}}
        400 Invalid check: Interval must be greater than 0

        PUT /v1/agent/service/register {"Name":"a","Check":{"Interval":"10s"}}
        400 Invalid check: it needs a TTL, or an Interval with HTTP, TCP, UDP, GRPC or Args, or AliasNode or AliasService

        PUT /v1/agent/service/register {"Name":"a","Check":{"TTL":"10s","Interval":"10s"}}
        400 Invalid check: Interval and TTL are mutually exclusive

        PUT /v1/agent/service/register {"Name":"a","Check":{"TTL":"10"}}
        400 Request decode failed: TTL must be a duration such as "10s"

        PUT /v1/agent/service/register {"Name":"a","Check":{"TTL":"10s","Status":"fine"}}
        400 Invalid check status: "fine" is not passing, warning or critical

        PUT /v1/agent/service/register {"Name":"a","Check":{"TCP":"a:1","Interval":"1s","FailuresBeforeWarning":2}}
        400 Invalid check: FailuresBeforeWarning must not be above FailuresBeforeCritical

        PUT /v1/agent/service/register {"Name":"a","Check":{"Args":["true"],"Interval":"1s"}}
        500 Invalid check: Args runs a command, which is only allowed in the agent's configuration files: use a TTL check and update it

        PUT /v1/agent/service/register {"Name":"a","Check":{"DockerContainerID":"x","Args":["true"],"Interval":"1s"}}
        400 Invalid check: DockerContainerID is not supported: use Args

    "#]]);
    assert_eq!(text(&agent.get("/v1/agent/services")), "{}");
    assert!(agent.acts.is_empty());
}

#[test]
fn bodies_that_consul_accepts_are_accepted() {
    let mut agent = Agent::new();
    for body in [
        r#"{"name":"a","id":"1","check":{},"checks":null,"tags":null,"connect":{"Native":false}}"#,
        r#"{"Name":"a","ID":"2","enable_tag_override":true,"Proxy":null,"Token":"t","Kind":""}"#,
        r#"{"Name":"a","ID":"3","tagged_addresses":{"wan":{"address":"b","port":1}}}"#,
        "{\"Name\":\"a\",\"ID\":\"4\"}\0",
    ] {
        agent.put("/v1/agent/service/register", body);
    }
}

#[test]
fn single_checks_and_reports() {
    let mut agent = Agent::with_services();
    agent.check(expect![[r#"
        PUT /v1/agent/check/register {"Name":"disk","id":"d","ttl":"10s","notes":"free space"}
        200

        PUT /v1/agent/check/register {"Name":"load","TTL":"10s","service_id":"web-2"}
        200

        PUT /v1/agent/check/register {"Name":"tcp","TCP":"a:1","Interval":"10s"}
        200

        PUT /v1/agent/check/pass/d?note=all+well
        200

        PUT /v1/agent/check/warn/load
        200

        PUT /v1/agent/check/fail/d?note=full
        200

        PUT /v1/agent/check/update/d {"Status":"passing","Output":"42 %"}
        200

        PUT /v1/agent/check/deregister/d
        200

        PUT /v1/agent/check/deregister/d
        404 Unknown check ID "d". Ensure that the check ID is passed, not the check name.

        PUT /v1/agent/check/pass/d
        404 Unknown check ID "d". Ensure that the check ID is passed, not the check name. CheckID "d" does not have associated TTL

        PUT /v1/agent/check/pass/tcp
        500 CheckID "tcp" does not have associated TTL

        PUT /v1/agent/check/pass/
        400 Missing check ID

        GET /v1/agent/check/pass/load
        405 method GET not allowed

        PUT /v1/agent/check/update/load {"Status":"fine"}
        400 Invalid check status: "fine" is not passing, warning or critical

        PUT /v1/agent/check/update/load {"Output":"?"}
        400 Invalid check status: it is missing

        PUT /v1/agent/check/register {"Name":"a","TTL":"10s","ServiceID":"nothing"}
        404 ServiceID "nothing" does not exist

        PUT /v1/agent/check/register {"TTL":"10s"}
        400 Missing check name

        PUT /v1/agent/check/register {"Name":"a"}
        400 Invalid check: it needs a TTL, or an Interval with HTTP, TCP, UDP, GRPC or Args, or AliasNode or AliasService

    "#]]);
    let effects = agent.acts.iter().map(|effect| {
        if let SideEffect::Start(check) = effect {
            format!("start {}", check.id)
        } else {
            format!("{effect:?}")
        }
    });
    expect![[r#"
        start d
        start load
        start tcp
        Report { check: "d", status: Passing, output: "all well" }
        Report { check: "load", status: Warning, output: "" }
        Report { check: "d", status: Critical, output: "full" }
        Report { check: "d", status: Passing, output: "42 %" }
        Stop("d")"#]]
    .assert_eq(&effects.collect::<Vec<_>>().join("\n"));
}

#[test]
fn a_service_that_registers_again_keeps_its_status() {
    let mut agent = Agent::new();
    let body = r#"{"Name":"a","Check":{"TTL":"1m","Status":"passing"}}"#;
    agent.put("/v1/agent/service/register", body);
    agent.put("/v1/agent/service/register", &body.replace("passing", "critical"));
    assert_eq!(text(&agent.get("/v1/health/state/critical")), "[]");
}

#[test]
fn maintenance() {
    let mut agent = Agent::with_services();
    let offered = |agent: &mut Agent| {
        text(&agent.get("/v1/health/service/web?passing")).matches("\"Service\":{").count()
    };
    agent.put("/v1/agent/service/maintenance/web-1?enable=true&reason=disk", "");
    assert_eq!(offered(&mut agent), 1);
    agent.put("/v1/agent/service/maintenance/web-1?enable=false", "");
    agent.put("/v1/agent/service/maintenance/web-1?enable=false", "");
    assert_eq!(offered(&mut agent), 2);
    agent.put("/v1/agent/maintenance?enable=1", "");
    assert_eq!(offered(&mut agent), 0);
    agent.put("/v1/agent/maintenance?enable=0", "");
    assert_eq!(offered(&mut agent), 2);
    agent.check(expect![[r#"
        PUT /v1/agent/maintenance
        400 Missing value for enable

        PUT /v1/agent/maintenance?enable=maybe
        400 Invalid value for ?enable: "maybe"

        PUT /v1/agent/service/maintenance/?enable=true
        400 Missing service ID

        PUT /v1/agent/service/maintenance/nothing?enable=true
        404 Unknown service ID "nothing". Ensure that the service ID is passed, not the service name.

    "#]]);
}

#[test]
fn repeated_maintenance_does_not_count_as_flapping() {
    let mut agent = Agent::with_services();
    for round in 0..20 {
        agent.put("/v1/agent/service/maintenance/web-1?enable=true", "");
        agent.put("/v1/agent/service/maintenance/web-1?enable=false", "");
        let passing = text(&agent.get("/v1/health/service/web?passing"));
        assert_eq!(passing.matches("\"Service\":{").count(), 2, "round {round}");
    }
}

#[test]
fn the_first_reason_for_maintenance_stays() {
    let mut agent = Agent::with_services();
    agent.put("/v1/agent/service/maintenance/web-1?enable=true&reason=disk", "");
    agent.put("/v1/agent/service/maintenance/web-1?enable=true&reason=other", "");
    let checks = text(&agent.get("/v1/agent/checks?filter=Type==maintenance"));
    assert!(checks.contains(r#""Notes":"disk""#), "{checks}");
}

#[test]
fn instances_in_maintenance_are_never_offered() {
    let mut agent = Agent::new();
    for id in ["1", "2", "3", "4"] {
        let body = format!(r#"{{"Name":"web","ID":"{id}"}}"#);
        agent.put("/v1/agent/service/register", &body);
    }
    for id in ["1", "2", "3", "4"] {
        agent.put(&format!("/v1/agent/service/maintenance/{id}?enable=true"), "");
    }
    assert_eq!(text(&agent.get("/v1/health/service/web?passing")), "[]");
    let all = text(&agent.get("/v1/health/service/web"));
    assert_eq!(all.matches("\"Status\":\"critical\"").count(), 4);
}

#[test]
fn other_hosts() {
    let mut agent = Agent::new();
    agent.check(expect![[r#"
        PUT /v1/catalog/register {"Node":"printer","Address":"10.2.0.1","NodeMeta":{"floor":"2"},"Service":{"Service":"print","Port":631,"Tags":["a4"]},"Check":{"Name":"ink","ServiceID":"print","Status":"warning"}}
        200 true

        PUT /v1/catalog/register {"node":"printer","SkipNodeUpdate":true,"service":{"Service":"scan"}}
        200 true

        GET /v1/catalog/node/printer
        200 {"Node":{"ID":"","Node":"printer","Address":"10.2.0.1","Datacenter":"east","TaggedAddresses":{},"Meta":{"floor":"2"},"CreateIndex":4,"ModifyIndex":4},"Services":{"print":{"ID":"print","Service":"print","Tags":["a4"],"Address":"","Meta":{},"Port":631,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":4,"ModifyIndex":4},"scan":{"ID":"scan","Service":"scan","Tags":[],"Address":"","Meta":{},"Port":0,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"CreateIndex":5,"ModifyIndex":5}}}

        GET /v1/health/node/printer
        200 [{"Node":"printer","CheckID":"ink","Name":"ink","Status":"warning","Notes":"","Output":"","ServiceID":"print","ServiceName":"print","ServiceTags":["a4"],"Type":"","Interval":"","Timeout":"","Definition":{},"CreateIndex":4,"ModifyIndex":4}]

        GET /v1/agent/services
        200 {}

        PUT /v1/catalog/deregister {"Node":"printer","ServiceID":"scan"}
        200 true

        PUT /v1/catalog/deregister {"Node":"printer","CheckID":"ink"}
        200 true

        GET /v1/catalog/services
        200 {"print":["a4"]}

        PUT /v1/catalog/deregister {"Node":"printer"}
        200 true

        PUT /v1/catalog/deregister {"Node":"printer"}
        200 true

        GET /v1/catalog/node/printer
        200 null

        PUT /v1/catalog/register {"Address":"10.2.0.1"}
        400 Must provide node

        PUT /v1/catalog/register {"Node":"a"}
        400 Must provide address if SkipNodeUpdate is not set

        PUT /v1/catalog/register {"Node":"a","SkipNodeUpdate":true}
        500 node "a" is not registered

        PUT /v1/catalog/register {"Node":"a","Address":"b","Datacenter":"west"}
        500 No path to datacenter "west" from "east"

        PUT /v1/catalog/register {"Node":"a","Address":"b","Service":{"ID":"c"}}
        400 Must provide service name (Service.Service)

        PUT /v1/catalog/register {"Node":"a","Address":"b","Check":{"Node":"c","Name":"d"}}
        400 node "c" of check "" does not match the node being registered, "a"

        PUT /v1/catalog/register {"Node":"a","Address":"b","Colour":"red"}
        400 Request decode failed: unknown field "Colour"

        PUT /v1/catalog/deregister {}
        400 Must provide node

        PUT /v1/catalog/deregister {"Node":"a1"}
        400 this is the agent's own node: use /v1/agent/leave to remove it

    "#]]);
    assert!(agent.acts.is_empty(), "the agent does not run other hosts' checks");
}

/// The body that the Go client sends for a registration in which only some fields are set.
#[test]
fn a_host_as_go_sends_it() {
    let body = r#"{"ID":"","Node":"h","Address":"10.2.0.2","TaggedAddresses":null,"NodeMeta":null,
        "Datacenter":"","Service":{"ID":"s","Service":"s","Tags":null,"Meta":null,"Port":1,
        "Address":"","Weights":{"Passing":0,"Warning":0},"EnableTagOverride":false},
        "Check":{"Node":"","CheckID":"c","Name":"c","Status":"passing","Notes":"","Output":"",
        "ServiceID":"s","ServiceName":"s","Type":"","ExposedPort":0,"Definition":{"HTTP":"",
        "Header":null,"Interval":"0s"}},"Checks":null,"SkipNodeUpdate":false}"#;
    let mut agent = Agent::new();
    agent.put("/v1/catalog/register", body);
    let answer = text(&agent.get("/v1/health/service/s?passing"));
    assert!(answer.contains(r#""Weights":{"Passing":1,"Warning":1}"#), "{answer}");
}

#[test]
fn membership() {
    let mut agent = Agent::new();
    agent.check(expect![[r#"
        PUT /v1/agent/join/10.0.0.7
        200

        PUT /v1/agent/join/10.0.0.7?wan=1
        500 this agent knows no other datacenters: start it with `--wan`

        PUT /v1/agent/join/
        400 Missing address

        PUT /v1/agent/force-leave/a2
        200

        PUT /v1/agent/force-leave/nobody
        500 No node found with name "nobody"

        PUT /v1/agent/reload
        200

        PUT /v1/agent/leave
        200

        GET /v1/agent/leave
        405 method GET not allowed

    "#]]);
    let expected = [
        SideEffect::Join("10.0.0.7".into()),
        SideEffect::ForceLeave("a2".into()),
        SideEffect::Reload,
        SideEffect::Leave,
    ];
    assert_eq!(agent.acts, expected);
}

#[test]
fn an_external_check_keeps_its_definition() {
    let mut agent = Agent::new();
    let definition = r#"{"HTTP":"http://db/ok","Header":{"A":["1","2"]},"Interval":"1m30s","TLSSkipVerify":true}"#;
    let sent = definition.replacen('{', r#"{"TCP":"","TimeoutDuration":0,"#, 1);
    let check = format!(r#"{{"Name":"c","Definition":{sent}}}"#);
    agent.put("/v1/catalog/register", &format!(r#"{{"Node":"db","Address":"h","Check":{check}}}"#));
    let checks = super::text(&agent.get("/v1/health/node/db"));
    assert!(checks.contains(&format!(r#""Definition":{definition}"#)), "{checks}");
}

#[test]
fn a_service_may_be_as_large_as_its_clients_make_it() {
    let mut agent = Agent::new();
    let settings = (0..500).map(|n| format!("traefik.http.routers.r{n}.rule=Host(`{n}.test`)"));
    let tags: Vec<String> = settings.chain(vec!["e".repeat(3000); 20]).collect();
    let meta: BTreeMap<String, String> =
        (0..64).map(|n| (n.to_string(), "v".repeat(512))).collect();
    let check = json!({ "TTL": "1h", "Notes": "n".repeat(10_000) });
    let service = json!({ "Name": "big", "Tags": tags, "Meta": meta, "Check": check });
    agent.put("/v1/agent/service/register", &service.to_string());
    let found: Value = serde_json::from_slice(&agent.get("/v1/agent/service/big").body).unwrap();
    assert_eq!((&found["Tags"], &found["Meta"]), (&service["Tags"], &service["Meta"]));
}

#[test]
fn the_long_output_of_an_external_check_is_truncated() {
    let mut agent = Agent::new();
    let check = json!({ "Name": "c", "Status": "critical", "Output": "€".repeat(2000) });
    let node = json!({ "Node": "db", "Address": "h", "Check": check });
    agent.put("/v1/catalog/register", &node.to_string());
    assert_eq!(text(&agent.get("/v1/health/node/db")).matches('€').count(), 4096 / 3);
}

#[test]
fn a_service_and_a_check_can_be_written_back_as_they_were_read() {
    let mut agent = Agent::with_services();
    let read = |agent: &mut Agent, target: &str| -> Value {
        serde_json::from_slice(&agent.get(target).body).unwrap()
    };
    let before = read(&mut agent, "/v1/health/service/web");
    let mut service = read(&mut agent, "/v1/agent/service/web-1");
    service["Name"] = service["Service"].take();
    agent.put("/v1/agent/service/register", &service.to_string());
    // Ansible keeps these fields of a check, and adds its own.
    let found = &read(&mut agent, "/v1/agent/checks")["service:web-1"];
    let mut check = json!({ "ID": "service:web-1", "Ttl": "30s" });
    for field in ["Name", "Notes", "ServiceID", "Interval", "Timeout"] {
        check[field] = found[field].clone();
    }
    agent.put("/v1/agent/check/register", &check.to_string());
    assert_eq!(read(&mut agent, "/v1/health/service/web"), before);
}
