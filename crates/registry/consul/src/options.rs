//! What a client asks for beside the path: filters, order, and whether it waits for a change.

use crate::contract::Request;
use crate::refusal::Refusal;
use crate::site::Site;
use crate::span;
use registry::view::NodeView;
use std::collections::BTreeMap;
use std::time::Duration;

/// The parameters of a request that reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options<'r> {
    /// The client has the answer of this index, and waits for a later one. 0 if it does not wait.
    pub(crate) index: u64,
    /// For how long it waits.
    pub(crate) wait: Duration,
    /// What an earlier answer was, where indexes do not say it.
    pub(crate) hash: &'r str,
    /// Only instances that work.
    pub(crate) passing: bool,
    /// Only instances with all of these.
    pub(crate) tags: Vec<&'r str>,
    /// Only hosts with all of this metadata.
    pub(crate) node_meta: Vec<(&'r str, &'r str)>,
    /// What is on this host comes first.
    pub(crate) near: Option<&'r str>,
    /// If that is this agent's: how far it is to the others. Between two others nobody measures it.
    pub(crate) distances: Option<&'r BTreeMap<String, Duration>>,
    /// An expression; empty if there is none.
    pub(crate) filter: &'r str,
    /// With line breaks, for people.
    pub(crate) pretty: bool,
    /// Whether the client wants to know how old the answer is.
    pub(crate) cached: bool,
    /// Whether the client is content with an older state, where there is a newer one.
    pub(crate) stale: bool,
}

impl<'r> Options<'r> {
    pub(crate) fn read(request: &'r Request<'_>, site: &'r Site) -> Result<Options<'r>, Refusal> {
        let mut options = Options { wait: WAIT, ..Options::default() };
        let mut is_consistent = false;
        for (name, value) in &request.query {
            let value = &**value;
            match &**name {
                "index" if !value.is_empty() => {
                    let index = value.parse();
                    options.index = index.map_err(|_| Refusal::bad("Invalid index"))?;
                }
                "wait" if !value.is_empty() => options.wait = wait(value)?,
                "hash" => options.hash = value,
                "passing" => options.passing = switch(name, value)?,
                "tag" if !value.is_empty() => options.tags.push(value),
                "node-meta" => {
                    options.node_meta.push(value.split_once(':').unwrap_or((value, "")));
                }
                "near" if value == "_agent" => options.near = Some(&site.name),
                "near" if !value.is_empty() => options.near = Some(value),
                "filter" => options.filter = value,
                "pretty" => options.pretty = true,
                "cached" => options.cached = true,
                "stale" => options.stale = true,
                "consistent" => is_consistent = true,
                // Such a request is about this agent, wherever its client looks for services.
                "dc" if request.path.starts_with("/v1/agent/") => {}
                "dc" => check_datacenter(value, site)?,
                "ns" => check_default("ns", "namespaces", value)?,
                "partition" => check_default("partition", "partitions", value)?,
                "peer" if !value.is_empty() => {
                    return Err(Refusal::bad(
                        "Invalid query parameter: \"peer\": there are no peers",
                    ));
                }
                // Those of single endpoints, and those that have no meaning here.
                _ => {}
            }
        }
        if options.stale && is_consistent {
            return Err(Refusal::bad("?stale and ?consistent are mutually exclusive"));
        }
        if options.near == Some(&site.name) {
            options.distances = Some(&site.distances);
        }
        Ok(options)
    }

    /// Whether the client wants to hear of what is on this host.
    pub(crate) fn takes(&self, node: &NodeView) -> bool {
        let meta = &node.node.meta;
        self.node_meta.iter().all(|(key, value)| meta.get(*key).is_some_and(|has| has == value))
    }

    /// Whether it has asked for instances with these tags. Consul does not look at their case.
    pub(crate) fn has_tags(&self, tags: &[String]) -> bool {
        self.tags.iter().all(|tag| tags.iter().any(|has| has.eq_ignore_ascii_case(tag)))
    }

    /// Puts what is near the host that the client names before all else.
    pub(crate) fn sort<T>(&self, items: &mut [T], node: impl Fn(&T) -> &str) {
        let Some(near) = self.near else { return };
        let distance = |node: &str| {
            self.distances.map_or(Duration::MAX, |distances| {
                distances.get(node).copied().unwrap_or(Duration::MAX)
            })
        };
        items.sort_by_key(|item| (node(item) != near, distance(node(item))));
    }
}

/// Whether a parameter names this data centre. The host asks others itself, if it has a way.
pub(crate) fn check_datacenter(name: &str, site: &Site) -> Result<(), Refusal> {
    if name.is_empty() || name == site.datacenter {
        return Ok(());
    }
    let own = &site.datacenter;
    let text = format!("No path to datacenter {name:?} from {own:?}");
    Err(Refusal::new(500, text))
}

fn check_default(name: &str, what: &str, value: &str) -> Result<(), Refusal> {
    if value.is_empty() || value == "default" {
        return Ok(());
    }
    let text = format!("Invalid query parameter: {name:?}: there are no {what} but \"default\"");
    Err(Refusal::bad(text))
}

fn wait(value: &str) -> Result<Duration, Refusal> {
    let nanos = span::parse(value).ok_or_else(|| Refusal::bad("Invalid wait time"))?;
    let wait = Duration::from_nanos(u64::try_from(nanos).unwrap_or(0));
    Ok(if wait.is_zero() { WAIT } else { wait.min(WAIT_MAX) })
}

/// A parameter that is on or off, and on if it has no value.
pub(crate) fn switch(name: &str, value: &str) -> Result<bool, Refusal> {
    match value {
        "" | "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(Refusal::bad(format!("Invalid value for ?{name}: {value:?}"))),
    }
}

/// For how long a client waits if it does not say it. Consul's default.
const WAIT: Duration = Duration::from_secs(300);
/// The longest that a client may wait. Consul's limit.
const WAIT_MAX: Duration = Duration::from_secs(600);
