//! The service data that agents exchange, in two forms. One is a sequence of messages to a
//! registry; the registry is queried between the messages. The other is the registry's saved state
//! file.

use base::{Machine, Rng, Time, WallTime};
use bytes::Bytes;
use registry::model::{Node, RecordKey, RecordValue, ServiceInstance, Status};
use registry::{Config, Input, MembershipState, Output, Registry, RegistrySnapshot};
use std::time::Duration;
use swim::CallId;

/// An agent receives a sequence of messages, each prefixed with a kind byte and two length bytes.
pub(crate) fn agent(mut data: &[u8]) {
    let mut config = Config::new("a", 1000);
    config.exchange_max_bytes = 4096;
    let mut agent = Agent {
        registry: Registry::new(config, Time::ZERO, Rng::new(1)),
        now: Time::ZERO,
        calls: Vec::new(),
    };
    while let Some(([what, high, low], rest)) = data.split_first_chunk() {
        let length = usize::from(u16::from_be_bytes([*high, *low]));
        let (body, rest) = rest.split_at(length.min(rest.len()));
        agent.step(*what, body);
        data = rest;
    }
    agent.check();
}

struct Agent {
    registry: Registry,
    now: Time,
    calls: Vec<CallId>,
}

impl Agent {
    fn step(&mut self, what: u8, body: &[u8]) {
        let bytes = Bytes::copy_from_slice(body);
        let name = if what & 8 == 0 { "b" } else { "c" }.to_owned();
        match what & 7 {
            0 | 1 => self.feed_registry(Input::RumourReceived(bytes)),
            2 => self.feed_registry(Input::Asked { call: CallId(0), bytes }),
            3 => {
                // Report a different hash first. The agent then sends a request, and the fuzzed
                // bytes serve as the response.
                self.feed_registry(Input::PeerHash { name, hash: u64::from(what) });
                if let Some(call) = self.calls.pop() {
                    let answer = (what & 16 == 0).then_some(bytes);
                    self.feed_registry(Input::Answered { call, answer });
                }
            }
            4 => {
                self.now += Duration::from_secs(1 << (what >> 4));
                self.feed_registry(Input::TimerExpired);
            }
            5 => {
                let by = "c".to_owned();
                let all = [
                    MembershipState::Alive,
                    MembershipState::Suspect { by },
                    MembershipState::Failed,
                    MembershipState::Left,
                ];
                let state = all[usize::from(what >> 4 & 3)].clone();
                self.feed_registry(Input::Member { name, presence: state });
            }
            _ => self.register(&String::from_utf8_lossy(body)),
        }
    }

    fn register(&mut self, id: &str) {
        let service = ServiceInstance { name: "web".into(), ..ServiceInstance::default() };
        let records = [
            (RecordKey::Node("a".into()), RecordValue::Node(Node::default())),
            (RecordKey::Service("a".into(), id.to_owned()), RecordValue::Service(service)),
        ];
        let mut out = Vec::new();
        if self.registry.register(self.now, &records, &mut out).is_ok() {
            assert!(self.registry.own_record(&records[1].0).is_some());
        }
        self.perform(out);
    }

    fn feed_registry(&mut self, input: Input) {
        let mut out = Vec::new();
        self.registry.handle(self.now, input, &mut out);
        self.perform(out);
        let view = self.registry.service("web");
        assert!(view.offered_instances().count() <= view.instances.len());
    }

    fn perform(&mut self, out: Vec<Output>) {
        for output in out {
            if let Output::Ask { call, .. } = output {
                self.calls.push(call);
            }
        }
    }

    /// Checks that all queries succeed, and that the saved state round-trips.
    fn check(&mut self) {
        let (_, names) = self.registry.services();
        for name in names.keys() {
            let view = self.registry.service(name);
            assert!(!view.instances.is_empty(), "it would not be listed");
            for listed in &view.instances {
                let (node, id) = (&listed.instance.node.name, &listed.instance.id);
                assert!(self.registry.availability_reasons(node, id).is_some());
            }
        }
        for status in [Status::Passing, Status::Warning, Status::Critical] {
            let (_, checks) = self.registry.checks_with_status(status);
            assert!(checks.iter().all(|judged| judged.check.check.status == status));
        }
        let bytes = self.registry.snapshot(WallTime(1)).encode();
        let snapshot = RegistrySnapshot::decode(&bytes).expect("it was just written");
        assert_eq!(snapshot.encode(), bytes);
    }
}

/// A saved state, as raw bytes and wrapped with a valid checksum.
pub(crate) fn state(data: &[u8]) {
    let mut sealed = b"QREG\x01\0\0\0\0\0\0\0\x01".to_vec();
    sealed.extend_from_slice(&(data.len() as u64).to_be_bytes());
    sealed.extend_from_slice(data);
    let checksum = crc32c::crc32c(&sealed);
    sealed.extend_from_slice(&checksum.to_be_bytes());
    for bytes in [data, &sealed] {
        let Ok(snapshot) = RegistrySnapshot::decode(bytes) else { continue };
        let (config, now) = (Config::new("a", 1), WallTime(2));
        let mut registry = Registry::from_snapshot(config, Time::ZERO, Rng::new(1), snapshot, now);
        let node = (RecordKey::Node("a".into()), RecordValue::Node(Node::default()));
        let registered = registry.register(Time::ZERO, &[node], &mut Vec::new());
        assert!(registered.is_ok(), "whatever others have said");
    }
}
