//! Tests that send requests to one agent and check the responses.

mod access;
mod named_ports;
mod reading;
mod snapshots;
mod stored;
mod stored_acls;
mod waiting;
mod writing;

use crate::{
    AgentInfo, ApiContext, ApiRequest, ApiResponse, GossipMember, ResponseBodyCache,
    ResponseOrWait, SideEffect,
};
use base::{Machine, Rng, Time, WallTime};
use expect_test::Expect;
use registry::model::{Node, RecordKey, RecordValue};
use registry::{Config, Input, MembershipState, Output, Registry};
use std::fmt::Write;
use std::time::Duration;

/// An agent named `a1`, in the datacenter `east`.
pub(crate) struct Agent {
    registry: Registry,
    cache: ResponseBodyCache,
    site: AgentInfo,
    now: Time,
    out: Vec<Output>,
    acts: Vec<SideEffect>,
}

impl Agent {
    pub(crate) fn new() -> Agent {
        let now = Time::from_millis(1000);
        let mut registry = Registry::new(Config::new("a1", 0), now, Rng::new(1));
        let meta = [("rack".to_owned(), "r7".to_owned())].into();
        let tagged_addresses = [("lan".to_owned(), "10.0.0.1".to_owned())].into();
        let node = Node {
            id: "n-1".into(),
            address: "10.0.0.1".into(),
            tagged_addresses,
            meta,
            api: None,
        };
        let mut out = Vec::new();
        let node = (RecordKey::Node("a1".into()), RecordValue::Node(node));
        registry.register(now, &[node], &mut out).unwrap();
        let member = |name: &str, address: &str, state| GossipMember {
            name: name.into(),
            address: address.into(),
            port: 8301,
            presence: state,
            tags: [("dc".to_owned(), "east".to_owned())].into(),
        };
        let distances = [("a1", 0), ("a2", 3)];
        let distances = distances.map(|(name, ms)| (name.to_owned(), Duration::from_millis(ms)));
        let agent_info = AgentInfo {
            distances: distances.clone().into(),
            coordinates: distances.into(),
            datacenter: "east".into(),
            name: "a1".into(),
            id: "n-1".into(),
            address: "10.0.0.1".into(),
            port: 8301,
            version: "0.1.0".into(),
            members: vec![
                member("a1", "10.0.0.1", MembershipState::Alive),
                member("a2", "10.0.0.2", MembershipState::Failed),
            ],
            ..AgentInfo::default()
        };
        Agent {
            registry,
            cache: ResponseBodyCache::default(),
            site: agent_info,
            now,
            out,
            acts: Vec::new(),
        }
    }

    /// An agent with two instances of the service `web`. One instance has a check.
    fn with_services() -> Agent {
        let mut agent = Agent::new();
        let first = r#"{"ID":"web-1","Name":"web","Tags":["blue","v2"],"Port":8080,
            "Meta":{"version":"2.1"},"TaggedAddresses":{"lan":{"Address":"10.0.0.1","Port":8080}},
            "Check":{"TTL":"30s","Status":"passing","Notes":"by hand"}}"#;
        agent.put("/v1/agent/service/register", first);
        let second =
            r#"{"id":"web-2","name":"web","tags":["green"],"address":"10.0.0.9","port":81}"#;
        agent.put("/v1/agent/service/register", second);
        agent.acts.clear();
        agent
    }

    fn reply(&mut self, request: &ApiRequest<'_>) -> ResponseOrWait {
        let Agent { registry, cache, site: agent_info, now, out, acts: effects } = self;
        let wall = WallTime(1_800_000_000_000 + now.as_millis().cast_signed());
        ApiContext { registry, cache, agent_info, now: *now, wall, out, side_effects: effects }
            .handle_request(request)
    }

    fn ask(&mut self, method: &str, target: &str, body: &str) -> ApiResponse {
        let request = ApiRequest::new(method, target, body.as_bytes()).unwrap();
        match self.reply(&request) {
            ResponseOrWait::Now(response) => response,
            ResponseOrWait::Wait { .. } => panic!("{method} {target} waits"),
        }
    }

    pub(crate) fn get(&mut self, target: &str) -> ApiResponse {
        self.ask("GET", target, "")
    }

    /// Delivers a membership update about a host.
    fn member(&mut self, name: &str, state: MembershipState) {
        let input = Input::Member { name: name.into(), presence: state };
        self.registry.handle(self.now, input, &mut self.out);
    }

    /// A write that must succeed.
    pub(crate) fn put(&mut self, target: &str, body: &str) {
        let response = self.ask("PUT", target, body);
        assert_eq!(response.status, 200, "{target}: {}", text(&response));
    }

    /// Sends the requests of a transcript, which are its lines of the form `METHOD TARGET [BODY]`,
    /// and compares the statuses and bodies of the responses with it.
    fn check(&mut self, transcript: Expect) {
        let mut all = String::new();
        let lines = transcript.data().lines().map(str::trim_start);
        for request in lines.filter(|line| line.starts_with(char::is_uppercase)) {
            let (method, rest) = request.split_once(' ').unwrap();
            let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
            let response = self.ask(method, target, body);
            writeln!(all, "{request}\n{} {}\n", response.status, text(&response).trim_end())
                .unwrap();
        }
        transcript.assert_eq(&all.replace(" \n", "\n"));
    }
}

fn text(response: &ApiResponse) -> String {
    String::from_utf8(response.body.to_vec()).unwrap()
}
