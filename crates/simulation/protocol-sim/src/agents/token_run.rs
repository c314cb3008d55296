//! A datacenter whose tokens change and are revoked while agents are cut off, crash and lose their
//! data, and while the ensemble is restored from backups.
//!
//! Agents read the ensemble one znode at a time, so writes fall between their reads. The last agent
//! has no connection to the ensemble, and asks the others as it would ask servers.

use super::process::{AgentFiles, AgentProcess, send_parsed_request, with_agent};
use super::token_model::{EnsembleAcls, RECORD_COUNT, SERVICES, parse_rules, token_secret};
use crate::gossip::GossipCluster;
use crate::gossip::host::{GossipProgram, HostStatus};
use base::{Rng, Time, WallTime};
use consul::ApiRequest;
use consul::acl::{
    AccessLevel, AclFetch, AclFetchStep, AclRequest, AclUpdate, AclWriteInputs, DownPolicy, Policy,
    StoredAcls, TokenStore,
};
use sim_kit::packets::PacketNet;
use sim_kit::{Command, Fault, Simulation, Trace, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use swim::Config;

type InvariantResult = Result<(), Violation>;

pub(super) struct StoredTokenRun {
    rng: Rng,
    pub(super) cluster: GossipCluster<AgentProcess>,
    /// Every state that the ensemble has had, by its zxid.
    history: BTreeMap<u64, EnsembleAcls>,
    /// The zxid of the current state.
    current: u64,
    readers: Vec<AclReader>,
    /// How often an agent refused a request because it lacked the catalog.
    pub(super) catalog_refusals: u64,
    /// How often a token worked on an agent that could not reach the ensemble.
    pub(super) offline_reads: u64,
}

/// What one host does with the ensemble, and what it has learned there.
#[derive(Debug, Default)]
struct AclReader {
    down_policy: DownPolicy,
    cut_off_until: Time,
    pass: Option<ReadPass>,
    /// The zxid of the agent's copy.
    learned: Option<u64>,
    /// When its last successful pass began, and whether the last pass of all was one.
    confirmed_at: Option<Time>,
    is_reachable: bool,
    /// The agent's file, and its zxid.
    saved: Option<(Vec<u8>, u64)>,
}

#[derive(Debug)]
struct ReadPass {
    fetch: AclFetch,
    started: Time,
    unread: Vec<String>,
}

impl StoredTokenRun {
    pub(super) fn new(seed: u64, trace: Trace) -> StoredTokenRun {
        let mut rng = Rng::new(seed);
        let names = (0..HOST_COUNT).map(|it| format!("a{it}"));
        let mut cluster: GossipCluster<AgentProcess> =
            GossipCluster::new(Config::lan(DATACENTER), names, rng.next_u64());
        cluster.trace = trace;
        let mut readers = Vec::new();
        for host in &mut cluster.hosts {
            let down_policy =
                *rng.pick(&[DownPolicy::ExtendCache, DownPolicy::Deny, DownPolicy::Allow]);
            let mut store = TokenStore::new(false);
            store.add_token(
                Some(ROOT),
                ROOT,
                &[(ROOT, &Policy::for_all_resources(AccessLevel::Write))],
            );
            store.down_policy = down_policy;
            store.token_ttl = Some(TOKEN_TTL);
            host.stored = AgentFiles::with_acl(Arc::new(store));
            readers.push(AclReader { down_policy, ..AclReader::default() });
        }
        let history = [(0, EnsembleAcls::default())].into();
        StoredTokenRun {
            rng,
            cluster,
            history,
            current: 0,
            readers,
            catalog_refusals: 0,
            offline_reads: 0,
        }
    }

    pub(super) fn run(&mut self) -> InvariantResult {
        // The first host never crashes, so every catalog has its services.
        self.start_agent(0);
        for name in SERVICES {
            let body = format!(r#"{{"Name":"{name}"}}"#);
            let request =
                ApiRequest::new("PUT", "/v1/agent/service/register?token=root", body.as_bytes());
            send_parsed_request(&mut self.cluster, 0, &request.expect("the target is valid"));
        }
        self.converge("catalog.founding")?;
        for _ in 0..400 {
            if self.rng.one_in(10) {
                self.inject_random_fault()?;
            }
            let writes = if self.rng.one_in(200) { 100 } else { self.rng.below(2) };
            (0..writes).try_for_each(|_| self.write_random_change())?;
            self.step()?;
        }
        self.cluster.net = PacketNet::default();
        self.converge("token.convergence")
    }

    /// Runs until all agents have the catalog and the current ACLs.
    fn converge(&mut self, rule: &'static str) -> InvariantResult {
        for _ in 0..900 {
            self.step()?;
            let is_ready = |at: usize| {
                let agent = self.cluster.hosts[at].swim.as_ref();
                agent.is_some_and(|agent| agent.core.registry().has_catalog())
                    && self.readers[at].learned == Some(self.current)
            };
            if (0..HOST_COUNT).all(is_ready) {
                return Ok(());
            }
        }
        Err(Violation::new(rule, "an agent lacks the catalog or the current ACLs".to_owned()))
    }

    fn inject_random_fault(&mut self) -> InvariantResult {
        let member = self.rng.between(1, HOST_COUNT as u64 - 1) as usize;
        let (lasts, seed) = (Duration::from_secs(self.rng.between(1, 20)), self.rng.next_u64());
        match self.rng.below(9) {
            0..2 => {
                let fault = *self.rng.pick(&[Fault::Isolate, Fault::Halves]);
                self.cluster.apply(Command::Inject { fault, member, lasts, seed })?;
            }
            2..4 => self.readers[member].cut_off_until = self.cluster.now + lasts,
            4 | 5 => self.cluster.stop(member, HostStatus::NoProcess),
            6 | 7 => {
                self.cluster.stop(member, HostStatus::NoProcess);
                let stored = &mut self.cluster.hosts[member].stored;
                *stored = AgentFiles::with_acl(Arc::clone(&stored.acl));
                self.readers[member].saved = None;
            }
            _ => {
                // A restore ends all sessions, and with them the passes.
                self.current = *self.rng.pick(&self.history.keys().copied().collect::<Vec<_>>());
                self.readers.iter_mut().for_each(|reader| reader.pass = None);
            }
        }
        Ok(())
    }

    fn start_agent(&mut self, at: usize) {
        AgentProcess::start(&mut self.cluster, at);
        let reader = &mut self.readers[at];
        let copy = match &reader.saved {
            Some((bytes, _)) => {
                StoredAcls::decode_copy(DATACENTER, bytes).expect("an agent has saved it")
            }
            None => StoredAcls::new(DATACENTER),
        };
        reader.learned = reader.saved.as_ref().map(|(_, index)| *index);
        reader.pass = None;
        reader.confirmed_at = None;
        reader.is_reachable = false;
        with_agent(&mut self.cluster, at, |agent, now, _| agent.core.attach_stored_acls(now, copy));
    }

    fn step(&mut self) -> InvariantResult {
        let until = self.cluster.now + Duration::from_millis(100);
        while self.cluster.step(until) {}
        for at in 0..HOST_COUNT {
            if self.cluster.hosts[at].swim.is_none() && self.rng.one_in(10) {
                self.start_agent(at);
            }
            if self.cluster.hosts[at].swim.is_none() {
                continue;
            }
            if self.rng.one_in(20) {
                let status = registry::model::Status::Passing;
                with_agent(&mut self.cluster, at, |agent, now, out| {
                    agent.tick(now, status, true, out)
                });
            }
            if at == FORWARDING_HOST {
                self.ask_a_server()?;
            } else {
                (0..self.rng.below(4)).for_each(|_| self.read_one_znode(at));
            }
            self.check_response(at)?;
        }
        Ok(())
    }

    fn store_of(&self, at: usize) -> Arc<TokenStore> {
        let agent = self.cluster.hosts[at].swim.as_ref().expect("the agent is running");
        Arc::clone(&agent.core.agent_info().acl)
    }

    fn read_one_znode(&mut self, at: usize) {
        let (now, store) = (self.cluster.now, self.store_of(at));
        let (reader, ensemble) = (&mut self.readers[at], &self.history[&self.current]);
        if now < reader.cut_off_until {
            reader.pass = None;
            return self.finish_pass(at, now, None);
        }
        let pass = reader.pass.get_or_insert_with(|| {
            let fetch = store.stored.as_ref().expect("the copy is attached").begin_fetch();
            ReadPass { fetch, started: now, unread: Vec::new() }
        });
        if let Some(name) = pass.unread.pop() {
            if let Some((data, index)) = ensemble.znodes.get(&name) {
                assert!(pass.fetch.add_record(&name, data, (*index, *index)), "{name}");
            }
            if self.rng.one_in(2) {
                pass.fetch.observe_head(&ensemble.head);
            }
            return;
        }
        match pass.fetch.next_step(&ensemble.head) {
            AclFetchStep::ReadAll => pass.unread = ensemble.znodes.keys().cloned().collect(),
            AclFetchStep::Read(names) => pass.unread = names.into_iter().collect(),
            AclFetchStep::Done(update) => {
                let started = pass.started;
                reader.pass = None;
                self.finish_pass(at, started, Some(update));
            }
        }
    }

    /// The server is any agent that reaches the ensemble, so its copy may be of another revision.
    fn ask_a_server(&mut self) -> InvariantResult {
        let (now, server) = (self.cluster.now, self.rng.below(FORWARDING_HOST as u64) as usize);
        if now < self.readers[FORWARDING_HOST].cut_off_until {
            self.finish_pass(FORWARDING_HOST, now, None);
            return Ok(());
        }
        let is_serving =
            self.cluster.hosts[server].swim.is_some() && self.readers[server].is_reachable;
        if !is_serving || !self.rng.one_in(3) {
            return Ok(());
        }
        let revision =
            self.store_of(FORWARDING_HOST).stored.as_ref().and_then(StoredAcls::revision);
        let update = self.store_of(server).update_for_agent(revision);
        let message = serde_json::to_string(&update).expect("all keys are texts");
        if (0..RECORD_COUNT).any(|token| message.contains(&token_secret(token))) {
            return Err(Violation::new("forward.secret", message));
        }
        let update = serde_json::from_str(&message).expect("a server has written it");
        self.finish_pass(FORWARDING_HOST, now, update);
        Ok(())
    }

    fn finish_pass(&mut self, at: usize, started: Time, update: Option<AclUpdate>) {
        let (is_reachable, age) = (update.is_some(), self.cluster.now.since(started));
        with_agent(&mut self.cluster, at, |agent, now, out| {
            let started = Time::ZERO + now.since(Time::ZERO).saturating_sub(age);
            agent.core.finish_acl_fetch(now, started, update, out)
        });
        let (store, reader) = (self.store_of(at), &mut self.readers[at]);
        reader.is_reachable = is_reachable;
        let Some(copy) = store.stored.as_ref().filter(|_| is_reachable) else { return };
        reader.confirmed_at = Some(started);
        reader.learned = Some(copy.index());
        if reader.saved.as_ref().map(|(_, index)| *index) != reader.learned && self.rng.one_in(2) {
            reader.saved = Some((copy.encode_copy(), copy.index()));
        }
    }

    /// Makes a change through the first host.
    fn write_random_change(&mut self) -> InvariantResult {
        self.readers[0].pass = None;
        self.read_one_znode(0);
        while self.readers[0].pass.is_some() {
            self.read_one_znode(0);
        }
        let (now_ms, old) = (self.cluster.now.as_millis(), &self.history[&self.current]);
        let mut intent = old.intent.clone();
        let (method, target, body) = intent.change(&mut self.rng, now_ms);
        let request =
            ApiRequest::new(method, &target, body.as_bytes()).expect("the target is valid");
        let request = ApiRequest { token: Some(ROOT), ..request };
        let info = self.cluster.hosts[0].swim.as_ref().expect("it never crashes").core.agent_info();
        let now = WallTime(now_ms.cast_signed());
        let inputs = AclWriteInputs {
            head: old.head.clone(),
            head_written: now,
            now,
            id: String::new(),
            secret: String::new(),
            revision: self.rng.next_u64(),
            parse_rules,
            jwt: None,
        };
        let parsed = AclRequest::parse(&request, info, Time::ZERO).expect("the endpoint exists");
        let plan =
            parsed.and_then(|parsed| parsed.plan_write(&info.acl, &inputs)).map_err(|refusal| {
                Violation::new("token.write", format!("{target} {body}: {:?}", refusal.body))
            })?;
        if !plan.records.is_empty() {
            let new = old.after(&plan, intent, self.history.len() as u64);
            self.current = new.index;
            self.history.insert(new.index, new);
        }
        Ok(())
    }

    /// Checks one response against what the agent has learned.
    fn check_response(&mut self, at: usize) -> InvariantResult {
        let (token, now) = (self.rng.below(RECORD_COUNT + 1), self.cluster.now);
        let (target, secret) = (*self.rng.pick(&QUERY_PATHS), token_secret(token));
        let request = ApiRequest::new("GET", target, b"").expect("the target is valid");
        let request = ApiRequest { token: Some(&secret), ..request };
        let Some(response) = send_parsed_request(&mut self.cluster, at, &request) else {
            return Ok(());
        };
        let body = String::from_utf8_lossy(&response.body);
        if body.starts_with("No known Consul servers") {
            self.catalog_refusals += 1;
            return Ok(());
        }
        let reader = &self.readers[at];
        let intent = &self.history[&reader.learned.unwrap_or(0)].intent;
        let is_outdated = reader.confirmed_at.is_none_or(|at| now.since(at) >= TOKEN_TTL);
        let none = BTreeSet::new;
        let (statuses, readable): (&[u16], _) = match intent.readable_services(token) {
            // The agent cannot tell an expired token from an unknown one after its deletion.
            Some(_) if intent.has_expired(token, now.as_millis()) => (&[403, 500], none()),
            None => (if reader.is_reachable { &[403] } else { &[500] }, none()),
            Some(_) if is_outdated && reader.down_policy == DownPolicy::Deny => (&[403], none()),
            Some(_) if is_outdated && reader.down_policy == DownPolicy::Allow => {
                (&[200], SERVICES.into())
            }
            Some(readable) => (&[200], readable),
        };
        let shown: BTreeSet<&str> =
            SERVICES.into_iter().filter(|name| body.contains(name)).collect();
        self.offline_reads += u64::from(!reader.is_reachable && !shown.is_empty());
        let rule = if !shown.is_subset(&readable) {
            "token.read"
        } else if !statuses.contains(&response.status) {
            "token.status"
        } else if shown != readable {
            "catalog.none"
        } else {
            return Ok(());
        };
        let what = format!(
            "host {at} answers {target} for token {token} with {} and {shown:?}, not {statuses:?} and {readable:?}",
            response.status
        );
        Err(Violation::new(rule, what))
    }
}

const HOST_COUNT: usize = 5;
const FORWARDING_HOST: usize = HOST_COUNT - 1;
const DATACENTER: &str = "dc1";
/// The management token in every agent's files.
const ROOT: &str = "root";
const TOKEN_TTL: Duration = Duration::from_millis(4050);
const QUERY_PATHS: [&str; 3] =
    ["/v1/catalog/services", "/v1/catalog/node/a0", "/v1/catalog/node-services/a0"];
