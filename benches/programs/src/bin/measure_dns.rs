//! Measures the cost of a DNS response: `cargo run --release -p measurements --bin measure_dns`.
//!
//! The queries run sequentially on one thread, against services with 10 instances, each on its own
//! host. The measurement uses the thread's CPU time, so other load on the machine does not affect
//! it.

#![allow(clippy::unwrap_used, reason = "what is missing ends it")]

use base::{Machine, Rng, Time};
use dns::{NameServer, Settings, Transport};
use registry::model::{Node, RecordKey, RecordValue, ServiceInstance};
use registry::{Config, Input, Registry};
use std::hint::black_box;
use std::time::Duration;

const SERVICES: usize = 100;
const INSTANCES: usize = 10;
const QUERIES: usize = 1_000_000;

fn main() {
    let mut registry = registry();
    let mut server = NameServer::new(Settings::new("dc1"), Rng::new(1)).unwrap();
    let kinds = [
        ("A, no EDNS", "service-7.service.consul", 1, 0),
        ("A, 1232 bytes", "service-7.service.consul", 1, 1232),
        ("SRV, no EDNS", "service-7.service.consul", 33, 0),
        ("SRV, 1232 bytes", "service-7.service.consul", 33, 1232),
        ("A of a host", "host-7.node.consul", 1, 1232),
        ("no such service", "nobody.service.consul", 1, 1232),
        ("a foreign name", "www.example.com", 1, 1232),
    ];
    for (what, name, kind, bytes_max) in kinds {
        let query = query(name, kind, bytes_max);
        let clock = cpu_time();
        let mut bytes = 0;
        for _ in 0..QUERIES {
            let answer = server.answer_query(&mut registry, Transport::Udp, black_box(&query));
            bytes = black_box(answer).unwrap().len();
        }
        let seconds = (cpu_time() - clock).as_secs_f64();
        println!("{what}: {:.0} answers a second, {bytes} bytes", QUERIES as f64 / seconds);
    }
}

fn registry() -> Registry {
    let mut registry = Registry::new(Config::new("measured", 1), Time::ZERO, Rng::new(1));
    // The agent has no peers, so skip its startup wait for them.
    registry.handle(Time::from_millis(10_000), Input::TimerExpired, &mut Vec::new());
    for host in 0..SERVICES * INSTANCES {
        let node = format!("host-{host}");
        let address = format!("10.1.{}.{}", host / 256, host % 256);
        let service = ServiceInstance {
            name: format!("service-{}", host % SERVICES),
            port: 8080,
            tags: vec!["v17".into(), "production".into()],
            ..ServiceInstance::default()
        };
        let records = [
            (RecordKey::Node(node.clone()), RecordValue::Node(Node { address, ..Node::default() })),
            (RecordKey::Service(node, "service".into()), RecordValue::Service(service)),
        ];
        registry.register(Time::ZERO, &records, &mut Vec::new()).unwrap();
    }
    registry
}

/// Builds a query that advertises an EDNS payload size of `bytes_max`, or has no EDNS if that is 0.
fn query(name: &str, kind: u8, bytes_max: u16) -> Vec<u8> {
    let has_edns = u8::from(bytes_max > 0);
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, has_edns];
    for label in name.split('.') {
        query.push(label.len() as u8);
        query.extend_from_slice(label.as_bytes());
    }
    query.extend([0, 0, kind, 0, 1]);
    if bytes_max > 0 {
        let [high, low] = bytes_max.to_be_bytes();
        query.extend([0, 0, 41, high, low, 0, 0, 0, 0, 0, 0]);
    }
    query
}

/// The CPU time that this thread has used.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap();
    Duration::from_nanos(stat.split(' ').next().unwrap().parse().unwrap())
}
