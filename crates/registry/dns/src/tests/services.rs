//! Tests of service lookups.

use super::fixture::{Fixture, query_of};
use crate::{Settings, Transport};
use expect_test::expect;
use registry::model::{Endpoint, NamedPort, ServiceInstance, Status, Weights};
use std::time::Duration;

/// Two hosts with one instance of `web` each. One instance has a different address from its host.
fn web() -> Fixture {
    let own = ServiceInstance {
        name: "web".into(),
        address: "10.9.0.2".into(),
        port: 8080,
        tags: vec!["Blue".into(), "v1.2".into()],
        weights: Weights { passing: 10, warning: 3 },
        ..ServiceInstance::default()
    };
    Fixture::new()
        .node("a", "10.0.0.1")
        .node("b", "10.0.0.2")
        .instance("a", "web", 80)
        .instance_with("b", own)
}

#[test]
fn a_service_has_the_addresses_of_its_instances() {
    web().check(expect![[r#"
        NOERROR qr aa rd
        ? web.service.consul. A
        web.service.consul. 0 A 10.0.0.1
        web.service.consul. 0 A 10.9.0.2

        NOERROR qr aa rd
        ? web.service.consul. ANY
        web.service.consul. 0 A 10.0.0.1
        web.service.consul. 0 A 10.9.0.2

        NOERROR qr aa rd
        ? web.service.consul. AAAA
        authority: consul. 0 SOA ns.consul. hostmaster.consul. 3600 600 86400 0

        NXDOMAIN qr aa rd
        ? shop.service.consul. A
        authority: consul. 0 SOA ns.consul. hostmaster.consul. 3600 600 86400 0
    "#]]);
}

#[test]
fn srv_records_say_port_and_weight_and_come_with_addresses() {
    let mut web = web();
    web.check(expect![[r#"
        NOERROR qr aa rd
        ? web.service.consul. SRV
        web.service.consul. 0 SRV 1 1 80 a.node.dc1.consul.
        web.service.consul. 0 SRV 1 10 8080 0a090002.addr.dc1.consul.
        additional: 0a090002.addr.dc1.consul. 0 A 10.9.0.2
        additional: a.node.dc1.consul. 0 A 10.0.0.1
    "#]]);
    let mut web = web.is("b", "web-8080", Status::Warning);
    web.check(expect![[r#"
        NOERROR qr aa rd
        ? _web._tcp.service.consul. SRV
        _web._tcp.service.consul. 0 SRV 1 1 80 a.node.dc1.consul.
        _web._tcp.service.consul. 0 SRV 1 3 8080 0a090002.addr.dc1.consul.
        additional: 0a090002.addr.dc1.consul. 0 A 10.9.0.2
        additional: a.node.dc1.consul. 0 A 10.0.0.1
    "#]]);
}

#[test]
fn a_name_may_ask_for_a_named_port() {
    let metrics = NamedPort { name: "Metrics".into(), port: 9090, is_default: false };
    let named_ports = Some(vec![metrics]);
    let service =
        ServiceInstance { name: "web".into(), port: 81, named_ports, ..ServiceInstance::default() };
    let mut web = web().instance_with("a", service);
    for name in [
        "_web._tcp.service.metrics.port.consul",
        "web.service.metrics.port.dc1.dc.consul",
        "web.service.dc1.dc.metrics.port.consul",
    ] {
        let response = web.ask(&format!("{name} SRV"));
        assert_eq!(response.matches(" 0 SRV ").count(), 1, "{response}");
        assert!(response.contains("SRV 1 1 9090 a.node"), "{response}");
        for (dot, _) in name.match_indices('.') {
            let response = web.ask(&format!("{} A", &name[dot + 1..]));
            assert!(response.starts_with("NOERROR"), "{response}");
        }
    }
    for name in ["web.service.other.port.consul", "a.node.metrics.port.consul"] {
        assert!(web.ask(&format!("{name} SRV")).starts_with("NXDOMAIN"), "{name}");
    }
}

#[test]
fn names_may_have_tags_protocols_and_the_data_centre() {
    let mut web = web();
    let tagged = [
        "blue.web.service.consul",
        "v1.2.web.service.consul",
        "_web._blue.service.consul",
        "_web._blue.consul",
        "BLUE.web.service.DC1.consul.",
        "blue.web.service.dc1.dc.consul",
    ];
    for name in tagged {
        let answer = web.ask(&format!("{name} A"));
        assert!(answer.contains(" A 10.9.0.2\n") && !answer.contains("10.0.0.1"), "{answer}");
    }
    for name in ["_web._tcp.service.consul", "_web._udp.dc1.consul", "web.service.dc1.consul"] {
        let answer = web.ask(&format!("{name} A"));
        assert!(answer.contains(" A 10.9.0.2\n") && answer.contains(" A 10.0.0.1\n"), "{answer}");
    }
    for name in ["green.web.service.consul", "web.service.x.y.consul", "a.b.consul"] {
        assert!(web.ask(&format!("{name} A")).starts_with("NXDOMAIN"), "{name}");
    }
    web.check(expect![[r#"
        REFUSED qr rd
        ? web.service.dc2.consul. A
    "#]]);
}

#[test]
fn empty_non_terminals_exist() {
    let names = ["service", "node", "addr", "dc1", "service.dc1", "dc", "dc1.dc", "_tcp.service"];
    let mut web = web();
    for name in names.into_iter().chain(["2.web.service", "_tcp"]) {
        let answer = web.ask(&format!("{name}.consul A"));
        assert!(answer.starts_with("NOERROR"), "{name}: {answer}");
    }
}

#[test]
fn only_instances_that_callers_should_use_are_named() {
    let mut web = web().is("b", "web-8080", Status::Critical);
    web.check(expect![[r#"
        NOERROR qr aa rd
        ? web.service.consul. A
        web.service.consul. 0 A 10.0.0.1

        NOERROR qr aa rd
        ? blue.web.service.consul. A
        authority: consul. 0 SOA ns.consul. hostmaster.consul. 3600 600 86400 0
    "#]]);
}

#[test]
fn an_instance_whose_address_is_a_name_is_an_alias() {
    let at = |name: &str, address: &str| {
        let (name, address) = (name.into(), address.into());
        ServiceInstance { name, address, port: 443, ..ServiceInstance::default() }
    };
    let mut fixture = web()
        .instance_with("a", at("mail", "mx.example.com"))
        .instance_with("a", at("shop", "web.service.consul."))
        .instance_with("a", at("circle", "circle.service.consul"))
        .instance_with("a", at("wrong", "10.0.0.300"))
        .instance_with("a", at("web", "elsewhere.example.com"));
    fixture.check(expect![[r#"
        NOERROR qr aa rd
        ? mail.service.consul. A
        mail.service.consul. 0 CNAME mx.example.com.

        NOERROR qr aa rd
        ? mail.service.consul. SRV
        mail.service.consul. 0 SRV 1 1 443 mx.example.com.

        NOERROR qr aa rd
        ? shop.service.consul. A
        shop.service.consul. 0 CNAME web.service.consul.
        web.service.consul. 0 A 10.0.0.1
        web.service.consul. 0 A 10.9.0.2

        NOERROR qr aa rd
        ? shop.service.consul. AAAA
        shop.service.consul. 0 CNAME web.service.consul.
        authority: consul. 0 SOA ns.consul. hostmaster.consul. 3600 600 86400 0

        NOERROR qr aa rd
        ? circle.service.consul. A
        circle.service.consul. 0 CNAME circle.service.consul.
        circle.service.consul. 0 CNAME circle.service.consul.
        circle.service.consul. 0 CNAME circle.service.consul.
        circle.service.consul. 0 CNAME circle.service.consul.
        circle.service.consul. 0 CNAME circle.service.consul.

        NOERROR qr aa rd
        ? wrong.service.consul. ANY
        authority: consul. 0 SOA ns.consul. hostmaster.consul. 3600 600 86400 0

        NOERROR qr aa rd
        ? web.service.consul. A
        web.service.consul. 0 A 10.0.0.1
        web.service.consul. 0 A 10.9.0.2
    "#]]);
}

#[test]
fn both_families_are_served() {
    let six = Endpoint { address: "2001:db8::7".into(), port: 80 };
    let service = ServiceInstance {
        name: "web".into(),
        address: "10.0.0.7".into(),
        tagged_addresses: [("lan_ipv6".to_owned(), six)].into(),
        port: 80,
        ..ServiceInstance::default()
    };
    let mut fixture = Fixture::new().node("a", "2001:db8::1").instance("a", "six", 1);
    fixture.check(expect![[r#"
        NOERROR qr aa rd
        ? six.service.consul. SRV
        six.service.consul. 0 SRV 1 1 1 a.node.dc1.consul.
        additional: a.node.dc1.consul. 0 AAAA 2001:db8::1
    "#]]);
    let mut fixture = fixture.instance_with("a", service);
    fixture.check(expect![[r#"
        NOERROR qr aa rd
        ? web.service.consul. AAAA
        web.service.consul. 0 AAAA 2001:db8::7

        NOERROR qr aa rd
        ? web.service.consul. A
        web.service.consul. 0 A 10.0.0.7
    "#]]);
}

#[test]
fn unusual_names_match_only_their_own_service() {
    let fixture = Fixture::new().node("a", "10.0.0.1");
    let names = ["a b", "Ünï", "web.v2", "web", "Web", "UPPER", "_x"];
    let mut fixture =
        names.into_iter().zip(1..).fold(fixture, |w, (name, port)| w.instance("a", name, port));
    let mut port = |labels: &[&[u8]]| {
        let labels = [labels, &[b"service", b"consul"]].concat();
        let reply = fixture.send(Transport::Udp, &query_of(&labels, 33)).unwrap();
        let text = super::text::text(&reply);
        let record = text.lines().find_map(|line| line.split_once(" SRV 1 1 "))?;
        record.1.split(' ').next()?.parse::<u16>().ok()
    };
    assert_eq!(port(&[b"a b"]), Some(1));
    assert_eq!(port(&["Ünï".as_bytes()]), Some(2));
    assert_eq!(port(&[b"web.v2"]), Some(3), "a label with a dot in it");
    assert_eq!(port(&[b"web", b"v2"]), None, "a tag, and another service");
    assert_eq!(port(&[b"wEb"]), Some(4), "that without capitals");
    assert_eq!(port(&[b"upper"]), Some(6));
    assert_eq!(port(&[b"_x"]), Some(7));
    assert_eq!(port(&[b"\xff"]), None);
}

#[test]
fn the_case_of_the_question_is_kept() {
    web().check(expect![[r#"
        NOERROR qr aa rd
        ? wEB.SErvice.conSUL. A
        wEB.SErvice.conSUL. 0 A 10.0.0.1
        wEB.SErvice.conSUL. 0 A 10.9.0.2
    "#]]);
    web().check(expect![[r#"
        NXDOMAIN qr aa rd
        ? nO.SErvice.conSUL. A
        authority: conSUL. 0 SOA ns.consul. hostmaster.consul. 3600 600 86400 0
    "#]]);
}

#[test]
fn instances_are_shuffled_in_each_response() {
    let fixture = Fixture::new().node("a", "10.0.0.1");
    let mut fixture = (1..=4).fold(fixture, |fixture, port| fixture.instance("a", "web", port));
    let mut firsts = [0; 5];
    for _ in 0..400 {
        let reply = fixture.send(Transport::Tcp, &super::fixture::query("web.service.consul SRV"));
        // Read the low byte of the first SRV record's port. The port comes after the question, and
        // after the record's header, priority and weight.
        firsts[usize::from(reply.unwrap()[12 + 24 + 12 + 5])] += 1;
    }
    assert!(firsts[0] == 0 && firsts[1..].iter().all(|count| (60..140).contains(count)));
}

#[test]
fn services_have_times_to_live() {
    let service_ttl = [("web".to_owned(), Duration::from_secs(5))].into();
    let negative_ttl = Duration::from_secs(7);
    let settings = Settings { service_ttl, negative_ttl, ..Settings::new("dc1") };
    let mut fixture = Fixture::with(settings).node("a", "10.0.0.1").instance("a", "web", 80);
    fixture.check(expect![[r#"
        NOERROR qr aa rd
        ? web.service.consul. SRV
        web.service.consul. 5 SRV 1 1 80 a.node.dc1.consul.
        additional: a.node.dc1.consul. 5 A 10.0.0.1

        NOERROR qr aa rd
        ? web.service.consul. AAAA
        authority: consul. 7 SOA ns.consul. hostmaster.consul. 3600 600 86400 7
    "#]]);
}
