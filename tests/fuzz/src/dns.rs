//! DNS queries.

use base::{Machine, Rng, Time};
use dns::{NameServer, Settings, Transport};
use registry::model::{Node, RecordKey, RecordValue, ServiceInstance};
use registry::{Config, Input, Registry};

/// Uses the bytes as a DNS message over UDP and TCP. Any response must be well-formed, and must
/// match the query. If the response is fed back as a query, the server must not reply.
pub(crate) fn query(data: &[u8]) {
    let mut registry = registry();
    let settings = Settings { alt_domain: Some("example.com".into()), ..Settings::new("dc1") };
    let mut server = NameServer::new(settings, Rng::new(1)).expect("the names are plain");
    for (transport, bytes_max) in [(Transport::Udp, 8192), (Transport::Tcp, 65_535)] {
        let Some(answer) = server.answer_query(&mut registry, transport, data) else { continue };
        assert!(answer.len() <= bytes_max);
        assert_eq!(answer[..2], data[..2], "the id");
        assert_eq!(end_of_records(&answer), Some(answer.len()));
        assert_eq!(server.answer_query(&mut registry, transport, &answer), None);
    }
}

/// The offset at which the last record of a message ends.
fn end_of_records(message: &[u8]) -> Option<usize> {
    let number =
        |at: usize| Some(usize::from(*message.get(at)?) << 8 | usize::from(*message.get(at + 1)?));
    let mut at = 12;
    for section in 0..4 {
        for _ in 0..number(4 + 2 * section)? {
            loop {
                match *message.get(at)? {
                    0 => break at += 1,
                    length @ 1..=63 => at += usize::from(length) + 1,
                    _ => {
                        assert!(number(at)? & 0x3fff < at, "a pointer leads back");
                        break at += 2;
                    }
                }
            }
            at += if section == 0 { 4 } else { 10 + number(at + 8)? };
        }
    }
    Some(at)
}

/// A registry of two nodes with everything that a DNS name can resolve to: IPv4 and IPv6 addresses,
/// other names and tags. It also has strings that are not valid in a DNS name.
fn registry() -> Registry {
    let mut registry = Registry::new(Config::new("a", 1), Time::ZERO, Rng::new(1));
    registry.handle(Time::from_millis(10_000), Input::TimerExpired, &mut Vec::new());
    let node = |address: &str| {
        let meta = [("key".to_owned(), "value".to_owned())].into();
        RecordValue::Node(Node { address: address.into(), meta, ..Node::default() })
    };
    let service = |name: &str, address: &str, tag: &str| {
        let (name, address, tags) = (name.into(), address.into(), vec![tag.into()]);
        RecordValue::Service(ServiceInstance {
            name,
            address,
            tags,
            port: 80,
            ..ServiceInstance::default()
        })
    };
    let on_a = |id: &str| RecordKey::Service("a".into(), id.into());
    let records = [
        (RecordKey::Node("a".into()), node("10.0.0.1")),
        (RecordKey::Node("B.example.com".into()), node("2001:db8::1")),
        (on_a("1"), service("web", "", "v1.2")),
        (on_a("2"), service("web", "10.0.0.2", "")),
        (RecordKey::Service("B.example.com".into(), "3".into()), service("web", "", "v1.2")),
        (on_a("4"), service("mail", "web.service.consul", "")),
        (on_a("5"), service("a.b \u{0}", "a..b", "\u{fc}")),
        (on_a("6"), service("loop", "loop.service.example.com", "")),
    ];
    registry.register(Time::ZERO, &records, &mut Vec::new()).expect("they keep the limits");
    registry
}
