//! `/v1/coordinate`: network distances to other agents.
//!
//! Consul assigns each host a network coordinate, and clients compute the distance between two
//! coordinates. Here each agent knows only its own round-trip times. It reports itself at the
//! origin, and every other agent at its measured distance. Distances from this agent are therefore
//! accurate, and the distance between two other agents is an upper bound.

use crate::acl::Resource;
use crate::api::{Api, Call};
use crate::contract::Reply;
use crate::refusal::Refusal;
use crate::site::GossipMember;
use registry::Topic;
use serde_json::{Value, json};

/// The coordinates of all agents of this datacenter.
pub(crate) fn nodes(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    answer(api, call, |_| true)
}

/// The coordinate of one agent.
pub(crate) fn node(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let name = call.name("node name")?;
    let is_named = |member: &GossipMember| member.name.eq_ignore_ascii_case(name);
    if !api.site.members.iter().any(|it| is_named(it) && call.reads(Resource::Node, &it.name)) {
        return Err(Refusal::new(404, format!("unknown node {name:?}")));
    }
    answer(api, call, is_named)
}

fn answer(
    api: &mut Api<'_>,
    call: &Call<'_>,
    wanted: impl Fn(&GossipMember) -> bool,
) -> Result<Reply, Refusal> {
    let (index, _) = api.registry.nodes();
    if let Some(wait) = api.wait(call, index, || vec![Topic::Nodes]) {
        return Ok(wait);
    }
    let members = api
        .site
        .members
        .iter()
        .filter(|member| wanted(member) && call.reads(Resource::Node, &member.name));
    let placed: Vec<Value> = members.filter_map(|member| place(api, member)).collect();
    Ok(Reply::Now(api.indexed(call, index, call.json(&placed))))
}

/// The coordinates of the WAN pool members, by datacenter.
pub(crate) fn datacenters(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let all = std::iter::once(&api.site.datacenter).chain(&api.site.others);
    let areas = all.map(|name| {
        let members = api.site.wide.iter();
        let there = members.filter(|member| member.tags.get("dc") == Some(name));
        let placed: Vec<Value> = there.filter_map(|member| place(api, member)).collect();
        json!({ "Datacenter": name, "AreaID": "WAN", "Coordinates": placed })
    });
    call.plain(&areas.collect::<Vec<_>>())
}

/// A member's coordinate. `None` if its round-trip time has not been measured yet.
fn place(api: &Api<'_>, member: &GossipMember) -> Option<Value> {
    let distance = api.site.distances.get(&member.name)?;
    let middle = [0.0; DIMENSIONS];
    let coordinate = json!({
        "Vec": middle,
        "Height": distance.as_secs_f64(),
        "Adjustment": 0.0,
        "Error": 0.0,
    });
    Some(json!({ "Node": member.name, "Segment": "", "Coord": coordinate }))
}

/// Consul's number of dimensions. Clients refuse to compare coordinates with a different number.
const DIMENSIONS: usize = 8;
