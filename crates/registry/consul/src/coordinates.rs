//! `/v1/coordinate`: network distances to other agents.
//!
//! Consul assigns each host a network coordinate, and clients compute the distance between two
//! coordinates. Here each agent knows only its own round-trip times. It reports itself at the
//! origin, and every other agent at its measured distance. Distances from this agent are therefore
//! accurate, and the distance between two other agents is an upper bound.

use crate::acl::ResourceKind;
use crate::api::{ApiContext, RoutedRequest};
use crate::contract::ResponseOrWait;
use crate::rejection::HttpRejection;
use bytes::Bytes;
use registry::WatchTopic;
use serde_json::{Value, json};
use std::time::Duration;

/// The coordinates of all agents of this datacenter.
pub(crate) fn list_coordinates(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    Ok(coordinates_reply(api, request, None))
}

/// The coordinate of one agent.
pub(crate) fn node_coordinate(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    Ok(coordinates_reply(api, request, Some(request.name_from_path("node name")?)))
}

fn coordinates_reply(
    api: &ApiContext<'_>,
    request: &RoutedRequest<'_>,
    node: Option<&str>,
) -> ResponseOrWait {
    let index = api.agent_info.coordinates_index;
    if let Some(wait) = api.block_if_unchanged(request, index, || vec![WatchTopic::Coordinates]) {
        return wait;
    }
    let wanted = api.agent_info.coordinates.iter().filter(|(name, _)| {
        node.is_none_or(|node| name.eq_ignore_ascii_case(node))
            && request.can_read(ResourceKind::Node, name)
    });
    let placed: Vec<Value> = wanted.map(coordinate_json).collect();
    let mut response = api.indexed_reply(request, index, request.render_json(&placed));
    // The 404 has an index too, so that a client can wait for the first coordinate.
    if node.is_some() && placed.is_empty() {
        (response.status, response.body) = (404, Bytes::new());
    }
    ResponseOrWait::Now(response)
}

/// The coordinates of the WAN pool members, by datacenter.
pub(crate) fn list_wan_coordinates(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let all = std::iter::once(&api.agent_info.datacenter).chain(&api.agent_info.other_datacenters);
    let areas = all.map(|name| {
        let members = api.agent_info.wan_members.iter();
        let there = members.filter(|member| member.tags.get("dc") == Some(name));
        let measured = there.filter_map(|it| api.agent_info.distances.get_key_value(&it.name));
        let placed: Vec<Value> = measured.map(coordinate_json).collect();
        json!({ "Datacenter": name, "AreaID": "WAN", "Coordinates": placed })
    });
    request.unindexed_reply(&areas.collect::<Vec<_>>())
}

fn coordinate_json((name, distance): (&String, &Duration)) -> Value {
    let middle = [0.0; DIMENSIONS];
    let coordinate = json!({
        "Vec": middle,
        "Height": distance.as_secs_f64(),
        "Adjustment": 0.0,
        "Error": 0.0,
    });
    json!({ "Node": name, "Segment": "", "Coord": coordinate })
}

/// Consul's number of dimensions. Clients refuse to compare coordinates with a different number.
const DIMENSIONS: usize = 8;
