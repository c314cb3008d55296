//! Clients that keep a blocking query open on every endpoint with an index, and the writes that
//! change those endpoints' responses.
//!
//! The check compares each response with the previous one, so it needs no model of the catalogue.
//! It does not cover `?near=_agent`: as in Consul, that order changes without a new index.

use super::process::{AgentProcess, send_http_request, with_agent};
use crate::gossip::GossipCluster;
use agent_core::Output;
use base::{Rng, Time};
use consul::{ApiRequest, ApiResponse, ResponseOrWait};
use registry::model::{AgentApi, Node, RecordKey, RecordValue, ServiceInstance, Weights};
use registry::{CausalSession, Note, NoteSubject, WatchTopic};
use sim_kit::Violation;
use std::collections::BTreeSet;

/// The blocking queries at one agent. They end with its process, as their connections would.
#[derive(Debug, Default)]
pub(super) struct BlockingQueries {
    /// One for each of [`TARGETS`], from the first check on.
    waiting: Vec<WaitingQuery>,
    /// The topics that the agent has reported since the last check.
    changed: BTreeSet<WatchTopic>,
}

#[derive(Debug)]
struct WaitingQuery {
    response: ApiResponse,
    /// The response's index, or its content hash, which counts upwards too.
    index: u64,
    topics: Vec<WatchTopic>,
}

impl BlockingQueries {
    /// Records an [`Output::Changed`].
    pub(super) fn wake(&mut self, topics: Vec<WatchTopic>) {
        if !self.waiting.is_empty() {
            self.changed.extend(topics.into_iter().map(WatchTopic::lowercased));
        }
    }
}

/// Checks the queries at one agent. Returns how many of their responses have changed.
pub(super) fn check(cluster: &mut AgentCluster, at: usize) -> Result<u64, Violation> {
    let checked = with_agent(cluster, at, |agent, now, out| {
        // Without the catalog the agent refuses these queries, so none of them can block.
        if !agent.core.registry().has_catalog() {
            return Ok(0);
        }
        let BlockingQueries { waiting, changed } = std::mem::take(&mut agent.queries);
        let (mut earlier, mut count) = (waiting.into_iter(), 0);
        for target in TARGETS {
            let problem = |rule, text| Violation::new(rule, format!("host {at}: {target} {text}"));
            let new = query(agent, now, target, out).map_err(|it| problem("index.wait", it))?;
            if let Some(old) = earlier.next() {
                let has_changed = old.response.body != new.response.body;
                if new.index < old.index + u64::from(has_changed) {
                    let (old, new) = (old.index, new.index);
                    let text = format!("has index {new} after {old}; changed: {has_changed}");
                    return Err(problem("index.grows", text));
                }
                if has_changed && !old.topics.iter().any(|topic| changed.contains(topic)) {
                    let text = format!("has changed, but {:?} was not reported", old.topics);
                    return Err(problem("index.wakes", text));
                }
                count += u64::from(has_changed);
            }
            agent.queries.waiting.push(new);
        }
        Ok(count)
    });
    checked.unwrap_or(Ok(0))
}

/// Reads a target, and then starts a blocking query with the index of the response.
fn query(
    agent: &mut AgentProcess,
    now: Time,
    target: &str,
    out: &mut Vec<Output>,
) -> Result<WaitingQuery, String> {
    // The agent caches a body for as long as its index stays, which would hide the very changes
    // that this check looks for. An unknown parameter is part of the cache's key.
    let joint = if target.contains('?') { '&' } else { '?' };
    let target = &format!("{target}{joint}uncached={}", agent.core.registry().index());
    let mut get = |target: &str| {
        let request = ApiRequest::new("GET", target, b"").expect("the target is valid");
        agent.core.handle_api_request(now, &request, &mut Vec::new(), out)
    };
    let ResponseOrWait::Now(response) = get(target) else {
        return Err("blocks without an index".to_owned());
    };
    let headers = ["X-Consul-Index", "X-Consul-ContentHash"].map(|name| response.header(name));
    let (parameter, text, radix) = match headers {
        [Some(index), _] => ("index", index, 10),
        [None, Some(hash)] => ("hash", hash, 16),
        [None, None] => return Err(format!("has no index: {response:?}")),
    };
    let index = u64::from_str_radix(text, radix).map_err(|error| error.to_string())?;
    let ResponseOrWait::Wait { topics, .. } = get(&format!("{target}&{parameter}={text}")) else {
        return Err("does not block on its own index".to_owned());
    };
    let topics = topics.into_iter().map(WatchTopic::lowercased).collect();
    Ok(WaitingQuery { response, index, topics })
}

/// Makes a few changes through a random agent, and checks its queries around each of them.
/// Otherwise an unrelated change in the same second would raise an index that this one fails to.
pub(super) fn change_and_check(
    cluster: &mut AgentCluster,
    rng: &mut Rng,
) -> Result<u64, Violation> {
    let at = rng.below(cluster.hosts.len() as u64) as usize;
    let mut count = check(cluster, at)?;
    for _ in 0..2 {
        change_something(cluster, at, rng);
        count += check(cluster, at)?;
    }
    Ok(count)
}

/// Makes one random change. The external nodes `Edge` and `edge` are the subjects, so that the
/// other invariants can still predict the agents' own hosts.
fn change_something(cluster: &mut AgentCluster, at: usize, rng: &mut Rng) {
    let (node, name) = (*rng.pick(&["edge", "Edge"]), *rng.pick(&["cart", "Cart", "till"]));
    let (id, number) = (*rng.pick(&["one", "two"]), rng.below(2));
    let status = *rng.pick(&["passing", "warning", "critical"]);
    let host = format!(r#""Node":"{node}","Address":"h{number}","NodeMeta":{{"rack":"{number}"}}"#);
    let keep = format!(r#"{host},"SkipNodeUpdate":true"#);
    let service = |fields| format!(r#""Service":{{"ID":"{id}","Service":"{name}",{fields}}}"#);
    let check =
        |of| format!(r#""Check":{{"Name":"c{of}","ServiceID":"{of}","Status":"{status}"}}"#);
    let (verb, body) = match rng.below(12) {
        0 => ("register", format!("{host},{},{}", service(r#""Port":1"#.to_owned()), check(id))),
        1 | 2 => ("register", format!("{keep},{}", service(format!(r#""Tags":["t{number}"]"#)))),
        3 => ("register", format!("{keep},{}", check(*rng.pick(&[id, ""])))),
        4 => ("deregister", format!(r#""Node":"{node}","ServiceID":"{id}""#)),
        5 => ("deregister", format!(r#""Node":"{node}","CheckID":"c{id}""#)),
        6 => ("deregister", format!(r#""Node":"{node}""#)),
        7 => return write_note(cluster, at, NoteSubject::Service(name.to_owned()), rng),
        8 => return write_note(cluster, at, NoteSubject::Instance(node.into(), id.into()), rng),
        9 => return announce_api(cluster, at, rng),
        _ => return write_single_record(cluster, at, node, rng),
    };
    send_http_request(cluster, at, "PUT", &format!("/v1/catalog/{verb}"), &format!("{{{body}}}"));
}

fn write_note(cluster: &mut AgentCluster, at: usize, subject: NoteSubject, rng: &mut Rng) {
    let weights = rng.one_in(3).then_some(Weights { passing: 5, warning: 1 });
    let note = Note { is_disabled: rng.one_in(2), weights, ..Note::default() };
    with_agent(cluster, at, |agent, now, out| {
        agent.core.with_registry(now, out, |registry, out| {
            let (seen, session) = (registry.notes(&subject).context, &mut CausalSession::default());
            let written = registry.write_service_note(now, &subject, note, &seen, session, out);
            written.expect("the note is within the limits");
        });
    });
}

/// Changes what an agent announces for the service `consul`.
fn announce_api(cluster: &mut AgentCluster, at: usize, rng: &mut Rng) {
    let api = AgentApi { port: 8500, is_reachable: !rng.one_in(4), is_server: rng.one_in(4) };
    with_agent(cluster, at, |agent, now, out| {
        agent.core.with_registry(now, out, |registry, out| {
            let key = RecordKey::Node(registry.name().to_owned());
            if let Some(RecordValue::Node(node)) = registry.own_record(&key) {
                let records = [(key, RecordValue::Node(Node { api: Some(api), ..node }))];
                registry.register(now, &records, out).expect("the record is valid");
            }
        });
    });
}

/// Registers or removes an instance without its node. Gossip can deliver records in that order,
/// but rarely does. The API would also correct the spelling of the node's name.
fn write_single_record(cluster: &mut AgentCluster, at: usize, node: &str, rng: &mut Rng) {
    let key = RecordKey::Service(node.to_owned(), "one".to_owned());
    let service = ServiceInstance { name: "cart".to_owned(), ..ServiceInstance::default() };
    let is_removal = rng.one_in(2);
    with_agent(cluster, at, |agent, now, out| {
        agent.core.with_registry(now, out, |registry, out| {
            if is_removal {
                registry.deregister_external(now, &key, out);
            } else {
                let records = [(key, RecordValue::Service(service))];
                registry.register_external(now, &records, out).expect("the record is valid");
            }
        });
    });
}

type AgentCluster = GossipCluster<AgentProcess>;

/// Every endpoint that the registry serves with an index or a content hash.
const TARGETS: [&str; 23] = [
    "/v1/agent/service/web",
    "/v1/catalog/node/a1",
    "/v1/catalog/node/edge",
    "/v1/catalog/node-services/EDGE",
    "/v1/catalog/nodes",
    "/v1/catalog/service/cart",
    "/v1/catalog/service/till?tag=t1",
    "/v1/catalog/services",
    "/v1/catalog/services?node-meta=rack:1",
    "/v1/coordinate/node/a1",
    "/v1/coordinate/nodes",
    "/v1/health/checks/CART",
    "/v1/health/node/a2",
    "/v1/health/node/Edge",
    "/v1/health/service/cart",
    "/v1/health/service/cart?passing",
    "/v1/health/service/consul",
    "/v1/health/service/job",
    "/v1/health/service/web?passing",
    "/v1/health/state/any",
    "/v1/health/state/critical",
    "/v1/health/state/passing",
    "/v1/health/state/warning",
];
