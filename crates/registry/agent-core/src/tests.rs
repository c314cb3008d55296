//! Tests of one agent across restarts and reloads. `protocol_sim::agents` tests whole clusters.

mod restarts;

use crate::{
    AgentCore, FileRegistration, Output, ReloadableConfig, SavedAgentState, SessionExpiryRequest,
    SessionExpiryTracker, StartupSettings,
};
use base::{Machine, Rng, Time, WallTime};
use consul::kv::SessionRecord;
use consul::{ApiRequest, ResponseOrWait};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

struct TestAgent {
    core: AgentCore,
    now: Time,
    out: Vec<Output>,
}

fn files(services: &[&str]) -> ReloadableConfig {
    let define = |body: &&str| FileRegistration {
        origin: "a.hcl:1".into(),
        is_service: !body.contains("ServiceID"),
        body: (*body).into(),
    };
    ReloadableConfig {
        definitions: services.iter().map(define).collect(),
        ..ReloadableConfig::default()
    }
}

impl TestAgent {
    /// Starts an agent, `at` seconds after the first start.
    fn start(at: u64, saved: SavedAgentState, services: &[&str]) -> TestAgent {
        TestAgent::start_as("a", at, saved, services)
    }

    fn start_as(name: &str, at: u64, saved: SavedAgentState, services: &[&str]) -> TestAgent {
        let settings = StartupSettings {
            swim: swim::Config::lan("dc1"),
            registry: registry::Config::new(name, 1 + at * 1000),
            address: OWN_ADDRESS.into(),
            tags: BTreeMap::new(),
            datacenter: "dc1".into(),
            id: String::new(),
            expected_peers: crate::ExpectedPeers::default(),
        };
        let core = AgentCore::new(settings, saved, WallTime(at.cast_signed() * 1000), Rng::new(1));
        let mut agent = TestAgent { core, now: Time::ZERO, out: Vec::new() };
        agent.reload(services).unwrap();
        agent
    }

    fn restart(&self, at: u64, services: &[&str]) -> TestAgent {
        TestAgent::start(at, self.core.own_state_to_save(self.now), services)
    }

    fn reload(&mut self, services: &[&str]) -> Result<(), String> {
        self.core.configure(self.now, &files(services), &mut self.out)
    }

    fn ask(&mut self, method: &str, path: &str, body: &str) -> String {
        let target = format!("/v1/{path}");
        let request = ApiRequest::new(method, &target, body.as_bytes()).unwrap();
        let ResponseOrWait::Now(answer) =
            self.core.handle_api_request(self.now, &request, &mut Vec::new(), &mut self.out)
        else {
            panic!("{target} waits")
        };
        String::from_utf8(answer.body.to_vec()).unwrap()
    }

    fn status(&mut self, id: &str) -> String {
        self.ask("GET", &format!("agent/health/service/id/{id}?format=text"), "")
    }

    /// Delivers the requests that the member `b` sends after this input.
    fn receive_from_peer(&mut self, generation: u64, tags: &[(&str, &str)], input: swim::Input) {
        let meta = minicbor::to_vec(BTreeMap::from_iter(tags.iter().copied())).unwrap().into();
        let address = ([10, 0, 0, 2], 8301).into();
        let descriptor =
            swim::MemberDescriptor { name: "b".into(), address, generation, incarnation: 0, meta };
        let mut other =
            swim::Swim::new(swim::Config::lan("dc1"), descriptor, Rng::new(2), self.now);
        let mut out = Vec::new();
        other.handle(self.now, input, &mut out);
        for output in out {
            if let swim::Output::Ask(swim::OutgoingRequest { id, bytes, .. }) = output {
                let asked = swim::Input::Asked { call: id, from: address, bytes };
                self.core.handle(self.now, asked, &mut self.out);
            }
        }
    }

    fn pass(&mut self, seconds: u64) {
        let until = self.now + Duration::from_secs(seconds);
        while let Some(due) = self.core.deadline().filter(|due| *due <= until) {
            self.now = due.max(self.now);
            self.core.handle(self.now, swim::Input::TimerExpired, &mut self.out);
        }
        self.now = until;
    }
}

const OWN_ADDRESS: ([u8; 4], u16) = ([10, 0, 0, 1], 8301);
const SHOP: &str = r#"{"Name":"shop","Port":1,"Check":{"CheckID":"alive","TTL":"60s"}}"#;

#[test]
fn restart_keeps_the_status_and_the_rest_of_a_ttl() {
    for is_in_file in [true, false] {
        let services: &[&str] = if is_in_file { &[SHOP] } else { &[] };
        let mut first = TestAgent::start(0, SavedAgentState::default(), services);
        if !is_in_file {
            first.ask("PUT", "agent/service/register", SHOP);
        }
        first.ask("PUT", "agent/check/pass/alive?note=old", "");
        first.pass(10);
        first.ask("PUT", "agent/check/pass/alive?note=new", "");
        let mut second = first.restart(40, services);
        assert!(second.ask("GET", "agent/checks", "").contains(r#""Output":"new""#));
        second.pass(29);
        assert_eq!(second.status("shop"), "passing");
        second.pass(2);
        assert_eq!(second.status("shop"), "critical");
        assert_eq!(first.restart(71, services).status("shop"), "critical", "it expired meanwhile");
    }
}

#[test]
fn restart_keeps_the_status_of_a_periodic_check_and_confirms_it_at_once() {
    let service = r#"{"Name":"shop","Check":{"TCP":"localhost:1","Interval":"1h"}}"#;
    let mut first = TestAgent::start(0, SavedAgentState::default(), &[service]);
    let is_run = |output: &Output| matches!(output, Output::Run(..));
    while !first.out.iter().any(is_run) {
        first.pass(1);
    }
    let Some(Output::Run(run, _)) = first.out.iter().find(|it| is_run(it)).cloned() else {
        panic!()
    };
    let result =
        health::CheckResult { status: registry::model::Status::Passing, output: String::new() };
    first.core.finish_check_run(first.now, run, result, &mut first.out);
    let mut second = first.restart(4000, &[service]);
    assert_eq!(second.status("shop"), "passing");
    second.pass(1);
    assert!(second.out.iter().any(is_run));
}

#[test]
fn reload_keeps_statuses_and_removes_only_what_the_files_no_longer_define() {
    let mail = r#"{"Name":"mail","Check":{"TTL":"9s"}}"#;
    let mut agent = TestAgent::start(0, SavedAgentState::default(), &[SHOP, mail]);
    agent.ask("PUT", "agent/service/register", r#"{"Name":"own"}"#);
    agent.ask("PUT", "agent/check/pass/alive", "");
    let extra = r#"{"Name":"extra","ServiceID":"own","TTL":"9s","Status":"warning"}"#;
    agent.reload(&[extra, &SHOP.replace(r#""Port":1"#, r#""Port":2"#)]).unwrap();
    assert_eq!([agent.status("shop"), agent.status("own")], ["passing", "warning"]);
    assert!(agent.ask("GET", "catalog/service/shop", "").contains(r#""ServicePort":2"#));
    assert!(!agent.ask("GET", "health/state/any", "").contains("mail"));

    let error = agent.reload(&[mail, r#"{"Name":"x","Prot":1}"#]).unwrap_err();
    assert!(error.starts_with("a.hcl:1: ") && error.contains("Prot"), "{error}");
    assert_eq!(agent.ask("GET", "catalog/services", ""), r#"{"own":[],"shop":[]}"#);
    assert_eq!(agent.restart(5, &[]).ask("GET", "catalog/services", ""), r#"{"own":[]}"#);
}

#[test]
fn alias_follows_its_target_and_maintenance_survives_a_restart() {
    let alias = r#"{"Name":"side","Check":{"AliasService":"shop"}}"#;
    let mut agent = TestAgent::start(0, SavedAgentState::default(), &[alias, SHOP]);
    assert_eq!(agent.status("side"), "critical");
    agent.ask("PUT", "agent/check/pass/alive", "");
    assert_eq!(agent.status("side"), "passing");
    agent.ask("PUT", "agent/service/maintenance/shop?enable=true", "");
    let mut again = agent.restart(1, &[alias, SHOP]);
    assert_eq!([again.status("shop"), again.status("side")], ["maintenance", "critical"]);
    assert!(!again.ask("GET", "agent/checks", "").contains("stopped"));
}

#[test]
fn a_cluster_that_denies_keeps_denying_until_its_last_source_is_changed() {
    let meet = |agent: &mut TestAgent, generation, tags: &[(&str, &str)]| {
        agent.receive_from_peer(generation, tags, swim::Input::Join(vec![OWN_ADDRESS.into()]));
    };
    let denies = |agent: &TestAgent| agent.core.agent_info().acl.denies_by_default();
    let mut agent = TestAgent::start(0, SavedAgentState::default(), &[]);
    let before = agent.core.saved_state_versions();
    assert!(!agent.core.knows_default_policy());
    meet(&mut agent, 1, &[("acl-deny", ""), ("acl-epoch", "1")]);
    assert!(denies(&agent) && agent.core.saved_state_versions() != before);
    agent = agent.restart(1, &[]);
    agent.now += Duration::from_secs(48 * 3600);
    agent.pass(2);
    assert!(denies(&agent) && agent.core.access_report().is_inherited, "time is no evidence");

    // A former source that has never met `b` has raised the epoch.
    meet(&mut agent, 2, &[("acl-deny", ""), ("acl-epoch", "2")]);
    assert!(denies(&agent));
    // The even epoch alone would open the catalog on an agent that has not met `b`.
    let mut input = registry::Input::RumourReceived(agent.core.append_policy_epoch(vec![0].into()));
    let mut other = TestAgent::start(0, SavedAgentState::default(), &[]);
    let mut pending = crate::machine::PendingOutputs::new(other.now, &mut other.out);
    other.core.receive_policy_epoch(&mut input, &mut pending);
    assert!(matches!(input, registry::Input::RumourReceived(records) if records.is_empty()));
    meet(&mut agent, 3, &[("acl-epoch", "2")]);
    assert!(!denies(&agent) && agent.restart(2, &[]).core.knows_default_policy());
}

#[test]
fn a_former_source_keeps_denying_until_it_has_met_the_agents_of_its_catalog() {
    let unmet = TestAgent::start_as("b", 0, SavedAgentState::default(), &[SHOP]);
    let state = unmet.core.own_state_to_save(unmet.now).state;
    let saved = SavedAgentState { state, has_catalog: true, ..SavedAgentState::default() };
    let mut agent = TestAgent::start(0, saved, &[]);
    let deny = ReloadableConfig { acl: consul::acl::TokenStore::new(false).into(), ..files(&[]) };
    agent.core.configure(agent.now, &deny, &mut agent.out).unwrap();
    agent.reload(&[]).unwrap();
    assert!(agent.core.agent_info().acl.denies_by_default(), "b may be a source");
    agent.receive_from_peer(1, &[], swim::Input::Join(vec![OWN_ADDRESS.into()]));
    assert!(!agent.core.agent_info().acl.denies_by_default());
}

#[test]
fn records_bring_the_default_policy_that_protects_them() {
    let mut agent = TestAgent::start(0, SavedAgentState::default(), &[]);
    // A message of the registry, followed by an epoch that denies. No tag of a member shows it.
    let bytes = [vec![0], minicbor::to_vec((1, None::<&str>)).unwrap()].concat().into();
    let (id, to, within) = (swim::CallId(1), OWN_ADDRESS.into(), Duration::from_secs(1));
    agent.receive_from_peer(
        1,
        &[],
        swim::Input::Ask(swim::OutgoingRequest { id, to, bytes, within }),
    );
    assert!(agent.core.agent_info().acl.denies_by_default());
}

fn session(agent: &str, checks: &[&str], ttl_ms: u64) -> SessionRecord {
    let node_checks = checks.iter().map(|check| (*check).to_owned()).collect();
    SessionRecord { agent: agent.into(), node_checks, ttl_ms, ..SessionRecord::default() }
}

/// Runs a reaper for ten days, during which only the agent `here` is connected. Clients renew every
/// 10 seconds until `last_renewal`. Asserts which sessions end, at which version and in which second.
#[track_caller]
fn assert_reaped(
    sessions: &[(&str, SessionRecord)],
    last_renewal: u64,
    expected: &[(&str, Option<i32>, u64)],
) {
    let registry = registry::Registry::new(registry::Config::new("r", 1), Time::ZERO, Rng::new(1));
    let sessions = sessions.iter().map(|(id, it)| ((*id).to_owned(), it.clone())).collect();
    let mut keeper = SessionExpiryTracker::new("r".into());
    keeper.track_sessions_to_reap(Time::ZERO, &sessions, &BTreeSet::from(["here".to_owned()]));
    let mut ended = Vec::new();
    while let Some(now) = keeper.deadline().filter(|now| now.as_millis() / 1000 < 10 * DAY) {
        let second = now.as_millis() / 1000;
        for request in keeper.due_requests(now, &registry) {
            match request {
                SessionExpiryRequest::Read(id) => {
                    keeper.observe_version(now, &id, Some((second.min(last_renewal) / 10) as i32));
                }
                SessionExpiryRequest::End { id, version, .. } => {
                    keeper.observe_version(now, &id, None);
                    ended.push((id, version, second));
                }
            }
        }
    }
    let ended = Vec::from_iter(ended.iter().map(|(id, version, at)| (&**id, *version, *at)));
    assert_eq!(ended, expected);
}

/// In seconds.
const DAY: u64 = 24 * 3600;

#[test]
fn reaper_ends_the_sessions_of_an_absent_agent_as_consul_does() {
    let sessions = [
        ("serf", session("gone", &["serfHealth"], 0)),
        ("ttl", session("gone", &["other"], 10_000)),
        ("plain", session("gone", &[], 0)),
        ("present", session("here", &["serfHealth"], 10_000)),
        ("ephemeral", session("", &["serfHealth"], 10_000)),
    ];
    let expected = [
        ("serf", None, 0),
        ("present", Some(3), 50),
        ("ttl", Some(3), 50),
        // The reaper sees the last renewal at its next read, after a minute.
        ("plain", Some(3), 60 + 3 * DAY),
    ];
    assert_reaped(&sessions, 30, &expected);
}

#[test]
fn a_renewed_session_outlives_its_agent() {
    let sessions = [("ttl", session("gone", &[], 600_000)), ("plain", session("gone", &[], 0))];
    let version = Some(5 * DAY as i32 / 10);
    let expected = [("ttl", version, 5 * DAY + 1200), ("plain", version, 8 * DAY)];
    assert_reaped(&sessions, 5 * DAY, &expected);
}

#[test]
fn a_session_from_a_consul_server_ends_only_by_its_ttl() {
    let imported = |ttl_ms| SessionRecord { has_no_agent: true, ..session("gone", &[], ttl_ms) };
    let sessions = [("ttl", imported(10_000)), ("plain", imported(0))];
    assert_reaped(&sessions, 0, &[("ttl", Some(0), 20)]);
}

#[test]
fn a_session_is_orphaned_if_it_needs_an_agent_with_another_data_directory() {
    let is_orphaned = |data_id: &str, checks| {
        let session = SessionRecord { data_id: data_id.into(), ..session("a", checks, 0) };
        crate::is_orphaned(&session, "own")
    };
    assert!(is_orphaned("other", &["serfHealth"]));
    assert!(!is_orphaned("other", &[]));
    assert!(!is_orphaned("own", &["serfHealth"]));
    assert!(!is_orphaned("", &["serfHealth"]), "it is imported, or from release 1.2");
}

#[test]
fn overridden_tags_survive_a_restart_but_not_a_reload() {
    let file = [r#"{"Name":"db","Tags":["replica"],"EnableTagOverride":true}"#];
    let mut agent = TestAgent::start(0, SavedAgentState::default(), &file);
    agent.ask("PUT", "agent/service/register", &file[0].replace("replica", "primary"));
    agent = agent.restart(1, &file);
    assert_eq!(agent.ask("GET", "catalog/services", "").trim(), r#"{"db":["primary"]}"#);
    agent.reload(&file).unwrap();
    assert_eq!(agent.ask("GET", "catalog/services", "").trim(), r#"{"db":["replica"]}"#);
}
