//! `/v1/health`: the health of hosts and instances.

use crate::acl::Resource;
use crate::api::{Api, Call};
use crate::contract::Reply;
use crate::filter::{self, select};
use crate::refusal::Refusal;
use crate::shapes::{CheckShape, EntryShape};
use registry::Topic;
use registry::model::Status;
use registry::view::{Judgement, Listed};

/// Lists the instances of a service with their checks. With `?passing`, lists only the instances
/// that clients should use.
pub(crate) fn service(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let name = call.name("service name")?;
    let filter = call.filter(filter::ENTRY)?;
    let view = api.registry.service(name);
    if let Some(wait) = api.wait(call, view.index, || vec![Topic::Service(name.to_owned())]) {
        return Ok(wait);
    }
    let mut answer = api.shared(call, view.index, |api| {
        let options = &call.options;
        let listed = view.instances.iter().filter(|listed| {
            let instance = &listed.instance;
            (!options.passing || is_passing(listed))
                && options.takes(&instance.node)
                && options.has_tags(&instance.service.tags)
                && call.sees(&instance.node, Some(instance))
        });
        let shapes = listed.map(|listed| EntryShape::new(listed, &api.site.datacenter));
        let mut shapes = select(shapes, filter.as_ref(), &call.effort);
        options.sort(&mut shapes, |shape| shape.node.node);
        Ok(call.json(&shapes))
    })?;
    if let Some(caveat) = &view.caveat
        && call.reads(Resource::Service, &view.name)
    {
        answer.headers.push(("X-Quorate-Guard", caveat.clone().into()));
    }
    Ok(Reply::Now(answer))
}

/// Whether `?passing` includes an instance. As in Consul, instances with a warning are excluded. If
/// the mass-failure guard offers an instance on an unreachable host, the host's `serfHealth` check
/// is ignored.
fn is_passing(Listed { instance, standing }: &Listed) -> bool {
    standing.is_offered() && instance.passes_own_checks()
}

/// The checks of a host, and of all instances on it.
pub(crate) fn node(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let name = call.name("node name")?;
    let filter = call.filter(filter::CHECK)?;
    let (index, host) = api.registry.node(name);
    if let Some(wait) = api.wait(call, index, || vec![Topic::Node(name.to_owned())]) {
        return Ok(wait);
    }
    let mut shapes = Vec::new();
    if let Some(host) = host.as_ref().filter(|host| call.sees(&host.node, None)) {
        shapes.extend(CheckShape::of_host(&host.node));
        for instance in host.instances.iter().filter(|it| call.sees(&host.node, Some(it))) {
            shapes.extend(CheckShape::of_instance(instance));
        }
    }
    let shapes = select(shapes.into_iter(), filter.as_ref(), &call.effort);
    Ok(Reply::Now(api.indexed(call, index, call.json(&shapes))))
}

/// The checks of a service's instances, without the checks of their hosts.
pub(crate) fn checks(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let name = call.name("service name")?;
    let filter = call.filter(filter::CHECK)?;
    let view = api.registry.service(name);
    if let Some(wait) = api.wait(call, view.index, || vec![Topic::Service(name.to_owned())]) {
        return Ok(wait);
    }
    let instances = view.instances.iter().map(|listed| &*listed.instance);
    let instances = instances.filter(|instance| call.options.takes(&instance.node));
    let instances = instances.filter(|instance| call.sees(&instance.node, Some(instance)));
    let shapes = instances.flat_map(CheckShape::of_instance);
    let mut shapes = select(shapes, filter.as_ref(), &call.effort);
    call.options.sort(&mut shapes, |shape| shape.node);
    Ok(Reply::Now(api.indexed(call, view.index, call.json(&shapes))))
}

/// All checks with the given status, or all checks for `any`.
pub(crate) fn state(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let name = call.name("check state")?;
    let filter = call.filter(filter::CHECK)?;
    let statuses = match Status::named(name) {
        Some(status) => vec![status],
        None if name == "any" => vec![Status::Critical, Status::Warning, Status::Passing],
        None => Vec::new(),
    };
    let (mut index, mut judgements) = api.registry.checks(Status::Warning);
    judgements.clear();
    for status in statuses {
        let (at, found) = api.registry.checks(status);
        index = index.max(at);
        judgements.extend(found);
    }
    if let Some(wait) = api.wait(call, index, || vec![Topic::Checks]) {
        return Ok(wait);
    }
    let judgements = judgements.iter().filter(|judgement| call.options.takes(&judgement.node));
    // A check may reach this agent before its instance does, and the check's service is then
    // unknown. Show such a check only to tokens that may read everything.
    let judgements = judgements.filter(|Judgement { node, instance, check }| {
        let is_known = instance.is_some() || check.check.service.is_none();
        call.sees(node, instance.as_deref()) && (is_known || call.rules.view() == 0)
    });
    let shapes = judgements.map(|Judgement { node, instance, check }| {
        CheckShape::new(node, instance.as_deref(), check)
    });
    let mut shapes = select(shapes, filter.as_ref(), &call.effort);
    call.options.sort(&mut shapes, |shape| shape.node);
    Ok(Reply::Now(api.indexed(call, index, call.json(&shapes))))
}
