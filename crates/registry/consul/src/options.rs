//! The common query parameters: filters, sort order and blocking queries.

use crate::agent_info::AgentInfo;
use crate::contract::ApiRequest;
use crate::go_duration;
use crate::rejection::HttpRejection;
use registry::view::NodeView;
use std::collections::BTreeMap;
use std::time::Duration;

/// The parameters of a read request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueryOptions<'r> {
    /// The index that the client already has. The query blocks until the result has a higher index.
    /// If this is 0, the query does not block.
    pub(crate) index: u64,
    /// How long the query may block.
    pub(crate) wait: Duration,
    /// The content hash that the client already has, for endpoints that block on a hash.
    pub(crate) hash: &'r str,
    /// Return only passing instances.
    pub(crate) passing: bool,
    /// Return only instances with all of these tags.
    pub(crate) tags: Vec<&'r str>,
    /// Return only hosts with all of this metadata.
    pub(crate) node_meta: Vec<(&'r str, &'r str)>,
    /// The host from the `near` parameter. Results on this host are sorted first.
    pub(crate) near: Option<&'r str>,
    /// The round-trip times to other agents, if `near` is this agent. Times between two other
    /// agents are not measured.
    pub(crate) distances: Option<&'r BTreeMap<String, Duration>>,
    /// The filter expression, empty if there is none.
    pub(crate) filter: &'r str,
    /// Whether to pretty-print the JSON.
    pub(crate) pretty: bool,
    /// Whether the client accepts a cached response, and so expects headers with its age.
    pub(crate) cached: bool,
    /// Whether the client accepts stale data.
    pub(crate) stale: bool,
    /// Set if the client accepts stale data up to this age, with or without `stale`.
    pub(crate) max_stale: Option<Duration>,
}

impl<'r> QueryOptions<'r> {
    pub(crate) fn parse(
        request: &'r ApiRequest<'_>,
        agent_info: &'r AgentInfo,
    ) -> Result<QueryOptions<'r>, HttpRejection> {
        let mut options = QueryOptions { wait: DEFAULT_WAIT, ..QueryOptions::default() };
        let mut is_consistent = false;
        for (name, value) in &request.query {
            let value = &**value;
            match &**name {
                "index" if !value.is_empty() => {
                    let index = value.parse();
                    options.index =
                        index.map_err(|_| HttpRejection::bad_request("Invalid index"))?;
                }
                "wait" if !value.is_empty() => options.wait = parse_wait(value)?,
                "hash" => options.hash = value,
                "passing" => options.passing = parse_bool_parameter(name, value)?,
                "tag" if !value.is_empty() => options.tags.push(value),
                "node-meta" => {
                    options.node_meta.push(value.split_once(':').unwrap_or((value, "")));
                }
                "near" if value == "_agent" => options.near = Some(&agent_info.name),
                "near" if !value.is_empty() => options.near = Some(value),
                "filter" => options.filter = value,
                "pretty" => options.pretty = true,
                "cached" => options.cached = true,
                "stale" => options.stale = true,
                "max_stale" if !value.is_empty() => options.max_stale = parse_max_stale(value)?,
                "consistent" => is_consistent = true,
                // Ignore the datacenter: these requests always refer to this agent, even if the
                // client uses another datacenter for discovery.
                "dc" if request.path.starts_with("/v1/agent/") => {}
                "dc" => check_datacenter(value, agent_info)?,
                "ns" => check_default("ns", "namespaces", value)?,
                "partition" => check_default("partition", "partitions", value)?,
                "peer" if !value.is_empty() => {
                    return Err(HttpRejection::bad_request(
                        "Invalid query parameter: \"peer\": there are no peers",
                    ));
                }
                // Parameters that belong to individual endpoints, or that have no meaning here.
                _ => {}
            }
        }
        if (options.stale || options.max_stale.is_some()) && is_consistent {
            return Err(HttpRejection::bad_request(
                "?stale and ?consistent are mutually exclusive",
            ));
        }
        if options.near == Some(&agent_info.name) {
            options.distances = Some(&agent_info.distances);
        }
        Ok(options)
    }

    /// Whether a host matches the client's `node-meta` filters.
    pub(crate) fn matches_node_meta(&self, node: &NodeView) -> bool {
        let meta = &node.node.meta;
        self.node_meta.iter().all(|(key, value)| meta.get(*key).is_some_and(|has| has == value))
    }

    /// Whether these tags include all requested tags. As in Consul, case is ignored.
    pub(crate) fn has_tags(&self, tags: &[String]) -> bool {
        self.tags.iter().all(|tag| tags.iter().any(|has| has.eq_ignore_ascii_case(tag)))
    }

    /// Sorts the items by their distance from the `near` host, if the client named one.
    pub(crate) fn sort_by_distance<T>(&self, items: &mut [T], node: impl Fn(&T) -> &str) {
        let Some(near) = self.near else { return };
        let measured = |node: &str| self.distances?.get(node).copied();
        let distance = |node: &str| measured(node).unwrap_or(Duration::MAX);
        items.sort_by_key(|item| (!node(item).eq_ignore_ascii_case(near), distance(node(item))));
    }
}

/// Fails unless the name is empty or is the local datacenter. A request for another datacenter gets
/// here only if the host had no route on which to forward it.
pub(crate) fn check_datacenter(name: &str, agent_info: &AgentInfo) -> Result<(), HttpRejection> {
    if name.is_empty() || name == agent_info.datacenter {
        return Ok(());
    }
    Err(unreachable_dc_error(name, &agent_info.datacenter))
}

/// The response to a request for another datacenter that cannot be reached.
#[must_use]
pub fn no_path_to_dc_response(name: &str, own: &str) -> crate::ApiResponse {
    unreachable_dc_error(name, own).to_response()
}

fn unreachable_dc_error(name: &str, own: &str) -> HttpRejection {
    HttpRejection::new(500, format!("No path to datacenter {name:?} from {own:?}"))
}

fn check_default(name: &str, what: &str, value: &str) -> Result<(), HttpRejection> {
    if value.is_empty() || value == "default" {
        return Ok(());
    }
    let text = format!("Invalid query parameter: {name:?}: there are no {what} but \"default\"");
    Err(HttpRejection::bad_request(text))
}

fn parse_wait(value: &str) -> Result<Duration, HttpRejection> {
    let nanos =
        go_duration::parse(value).ok_or_else(|| HttpRejection::bad_request("Invalid wait time"))?;
    let wait = Duration::from_nanos(u64::try_from(nanos).unwrap_or(0));
    Ok(if wait.is_zero() { DEFAULT_WAIT } else { wait.min(WAIT_MAX) })
}

/// As in Consul, a duration that is not positive has no effect.
fn parse_max_stale(value: &str) -> Result<Option<Duration>, HttpRejection> {
    let Some(nanos) = go_duration::parse(value) else {
        return Err(HttpRejection::bad_request(format!("Invalid max_stale value {value:?}")));
    };
    Ok(u64::try_from(nanos).ok().filter(|nanos| *nanos > 0).map(Duration::from_nanos))
}

/// Parses a boolean parameter. A parameter without a value is true.
pub(crate) fn parse_bool_parameter(name: &str, value: &str) -> Result<bool, HttpRejection> {
    match value {
        "" | "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(HttpRejection::bad_request(format!("Invalid value for ?{name}: {value:?}"))),
    }
}

/// The default wait time of a blocking query, as in Consul.
const DEFAULT_WAIT: Duration = Duration::from_secs(300);
/// The maximum wait time of a blocking query, as in Consul.
const WAIT_MAX: Duration = Duration::from_secs(600);
