//! Measures how many `/v1/health/service/NAME?passing` requests one core serves per second: `cargo
//! run --release -p measurements --bin measure_health_queries`.
//!
//! The service has 1,000 instances. The measurement uses the CPU time that Linux reports for the
//! process, so other load on the machine does not affect it.

#![allow(clippy::unwrap_used, reason = "what is missing ends it")]

use base::{Rng, Time, WallTime};
use consul::{AgentInfo, ApiContext, ApiRequest, ResponseBodyCache, ResponseOrWait};
use registry::model::{Node, RecordKey, RecordValue, ServiceInstance};
use registry::{Config, Registry};
use std::time::Duration;

const INSTANCES: usize = 1000;
const REQUESTS: u32 = 1_000_000;

fn main() {
    let now = Time::from_millis(1000);
    let mut registry = Registry::new(Config::new("a1", 1), now, Rng::new(1));
    let node = (RecordKey::Node("a1".into()), RecordValue::Node(Node::default()));
    let instances = (0..INSTANCES).map(|n| {
        let service =
            ServiceInstance { name: "web".into(), port: 80, ..ServiceInstance::default() };
        (RecordKey::Service("a1".into(), format!("web-{n}")), RecordValue::Service(service))
    });
    let records: Vec<(RecordKey, RecordValue)> = [node].into_iter().chain(instances).collect();
    let (mut out, mut effects, mut cache) = (Vec::new(), Vec::new(), ResponseBodyCache::default());
    registry.register(now, &records, &mut out).unwrap();
    let agent_info =
        AgentInfo { datacenter: "east".into(), name: "a1".into(), ..AgentInfo::default() };
    let mut ask = |target: &str| {
        let (registry, cache) = (&mut registry, &mut cache);
        let (agent_info, wall, out, effects) = (&agent_info, WallTime(0), &mut out, &mut effects);
        let request = ApiRequest::new("GET", target, b"").unwrap();
        match (ApiContext { registry, cache, agent_info, now, wall, out, side_effects: effects })
            .handle_request(&request)
        {
            ResponseOrWait::Now(response) => response.body.len(),
            ResponseOrWait::Wait { .. } => 0,
        }
    };
    let clock = cpu_time();
    let bytes = ask("/v1/health/service/web?passing");
    println!("{INSTANCES} instances, {bytes} bytes: made in {:?}", cpu_time() - clock);
    let clock = cpu_time();
    for _ in 0..REQUESTS {
        assert_eq!(ask("/v1/health/service/web?passing"), bytes);
    }
    let rate = f64::from(REQUESTS) / (cpu_time() - clock).as_secs_f64();
    println!("then {rate:.0} answers a second");
}

/// The CPU time that this thread has used.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap();
    Duration::from_nanos(stat.split(' ').next().unwrap().parse().unwrap())
}
