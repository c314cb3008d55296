//! Measures the memory and CPU time that one agent needs for 200,000 instances: `cargo run
//! --release -p measurements --bin measure_registry`.
//!
//! There are 10,000 agents and 10,000 services. Each agent has 20 instances, with one check per
//! instance. Memory and CPU time are those of this process as reported by Linux, so other load on
//! the machine does not affect them.

#![allow(clippy::unwrap_used, reason = "what is missing ends it")]

use base::{Machine, Rng, Time};
use registry::model::{Check, Node, RecordKey, RecordValue, ServiceInstance, Status};
use registry::{Config, Input, Output, Registry};
use std::hint::black_box;
use std::time::Duration;

const AGENTS: usize = 10_000;
const EACH: usize = 20;
const NOW: Time = Time::from_millis(1000);

fn main() {
    let start = resident_kib();
    let mut registry = Registry::new(config("measured"), NOW, Rng::new(1));
    let rumours: Vec<Input> = (0..AGENTS).flat_map(rumours).collect();
    let before = resident_kib();
    let clock = cpu_time();
    let mut out = Vec::new();
    for rumour in rumours {
        registry.handle(NOW, rumour, &mut out);
        out.clear();
    }
    let took = cpu_time() - clock;
    println!("records of {AGENTS} agents with {EACH} instances each taken in {took:?}");
    // The rumours' buffers are freed as their records are applied.
    println!("memory: {} MiB (with the rumours before: {})", mib(start), (before - start) / 1024);

    let names: Vec<String> = (0..AGENTS).map(|service| format!("service-{service}")).collect();
    let clock = cpu_time();
    let instances: usize =
        names.iter().map(|name| registry.service(name).offered_instances().count()).sum();
    println!("each service asked for once: {instances} instances in {:?}", cpu_time() - clock);
    println!("memory: {} MiB", mib(start));

    let (clock, rounds) = (cpu_time(), 100);
    for _ in 0..rounds {
        names.iter().for_each(|name| drop(black_box(registry.service(name))));
    }
    let seconds = (cpu_time() - clock).as_secs_f64();
    println!("queries: {:.0} a second", (rounds * names.len()) as f64 / seconds);

    let before = resident_kib();
    let mut joining = Registry::new(config("joining"), NOW, Rng::new(2));
    let clock = cpu_time();
    let (mut bytes, mut questions) = (0, 0);
    let hash = registry.hash();
    joining.handle(NOW, Input::PeerHash { name: "measured".into(), hash }, &mut out);
    while let Some(at) = out.iter().position(|output| matches!(output, Output::Ask { .. })) {
        let Output::Ask { call, bytes: question, .. } = out.remove(at) else { unreachable!() };
        out.clear();
        (bytes, questions) = (bytes + question.len(), questions + 1);
        registry.handle(NOW, Input::Asked { call, bytes: question }, &mut out);
        let answer = out.drain(..).find_map(|output| match output {
            Output::Answer { bytes, .. } => Some(bytes),
            Output::Spread { .. }
            | Output::AdvertiseHash(_)
            | Output::Ask { .. }
            | Output::Changed(_) => None,
        });
        bytes += answer.as_ref().map_or(0, |answer| answer.len());
        joining.handle(NOW, Input::Answered { call, answer }, &mut out);
    }
    assert_eq!(joining.hash(), registry.hash());
    let took = cpu_time() - clock;
    println!("a new agent has all of it after {questions} questions, {bytes} bytes, {took:?}");
    println!("memory: {} MiB", mib(before));
}

fn config(name: &str) -> Config {
    Config { rumour_max_bytes: 1 << 20, ..Config::new(name, 1) }
}

/// The rumours that an agent gossips when it starts.
fn rumours(agent: usize) -> Vec<Input> {
    let name = format!("host-{agent}.example.com");
    let mut registry = Registry::new(config(&name), NOW, Rng::new(1));
    let address = format!("10.1.{}.{}", agent / 256, agent % 256);
    let node = Node { address, ..Node::default() };
    let mut records = vec![(RecordKey::Node(name.clone()), RecordValue::Node(node))];
    for instance in 0..EACH {
        let id = format!("service-{}-{instance}", (agent + instance) % AGENTS);
        let service = ServiceInstance {
            name: format!("service-{}", (agent + instance) % AGENTS),
            tags: vec!["v17".into(), "production".into()],
            port: 20_000 + instance as u16,
            meta: [("version".to_owned(), "1.17.3".to_owned())].into(),
            ..ServiceInstance::default()
        };
        let check = Check {
            name: format!("Service '{}' check", service.name),
            service: Some(id.clone()),
            status: Status::Passing,
            output: "HTTP GET http://localhost:20000/health: 200 OK Output: ok".into(),
            kind: "http".into(),
            since_ms: 1_700_000_000_000,
            interval_ms: 10_000,
            ..Check::default()
        };
        records.push((
            RecordKey::Check(name.clone(), format!("service:{id}")),
            RecordValue::Check(check),
        ));
        records.push((RecordKey::Service(name.clone(), id), RecordValue::Service(service)));
    }
    let mut out = Vec::new();
    registry.register(NOW, &records, &mut out).unwrap();
    let heard = out.into_iter().filter_map(|output| match output {
        Output::Spread { bytes, .. } => Some(Input::RumourReceived(bytes)),
        Output::AdvertiseHash(_)
        | Output::Ask { .. }
        | Output::Answer { .. }
        | Output::Changed(_) => None,
    });
    heard.collect()
}

fn mib(start: usize) -> usize {
    (resident_kib() - start) / 1024
}

/// The resident memory of this process, in KiB.
fn resident_kib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

/// The CPU time used by this thread.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap();
    Duration::from_nanos(stat.split(' ').next().unwrap().parse().unwrap())
}
