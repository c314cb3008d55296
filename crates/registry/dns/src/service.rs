//! The records of services: the instances that callers should use, each time in another order.

use crate::index::Index;
use crate::place::Place;
use crate::reply::{At, Section};
use crate::server::{Call, Found, NameServer, seconds};
use crate::zone::Zone;
use base::Rng;
use registry::Registry;
use registry::model::Status;
use registry::view::{Instance, ServiceView};
use std::collections::{BTreeMap, BTreeSet};
use std::iter;

impl NameServer {
    /// The instances of a service, or those with a tag.
    pub(crate) fn service(
        &mut self,
        call: &mut Call<'_>,
        zone: usize,
        owner: At,
        name: &str,
        tag: Option<&str>,
    ) -> Found {
        let view = self.index.service(call.registry, name);
        let has_tag = |instance: &Instance| {
            let mut tags = instance.service.tags.iter();
            tag.is_none_or(|tag| tags.any(|other| other.eq_ignore_ascii_case(tag)))
        };
        if !view.instances.iter().any(|listed| has_tag(&listed.instance)) {
            return if is_above(&view, tag) { Found::There } else { Found::Missing };
        }
        let offered = view.offered().filter(|instance| has_tag(instance) && has_port(instance));
        let offered: Vec<&Instance> = offered.collect();
        let ttl = seconds(self.settings.ttl(&view.name));
        if call.kind == SRV {
            self.targets(call, zone, owner, ttl, offered);
            return Found::There;
        }
        self.addresses(call, owner, ttl, offered)
    }

    /// Writes each address once. If there are names only, one of them is what the service's name
    /// stands for: beside an alias there can be no address, and no other alias.
    fn addresses(
        &mut self,
        call: &mut Call<'_>,
        owner: At,
        ttl: u32,
        offered: Vec<&Instance>,
    ) -> Found {
        let (mut seen, mut alias, mut has_address) = (BTreeSet::new(), None, false);
        for instance in in_any_order(&mut self.rng, offered) {
            let place = Place::of_instance(instance);
            alias = alias.or_else(|| place.target());
            for address in place.addresses() {
                has_address = true;
                if !call.wants_address(address) || !seen.insert(address) {
                    continue;
                }
                if seen.len() > call.answers_max {
                    call.reply.is_truncated |= self.settings.marks_shortened;
                    return Found::There;
                }
                if !call.reply.address(Section::Answer, owner, ttl, address) {
                    return Found::There;
                }
            }
        }
        match alias {
            Some(target) if !has_address => call.alias(owner, ttl, target),
            _ => Found::There,
        }
    }

    /// Writes where instances are, with their ports and weights, and then the addresses of these
    /// places as far as there is room. A caller can ask for the others.
    fn targets(
        &mut self,
        call: &mut Call<'_>,
        zone: usize,
        owner: At,
        ttl: u32,
        offered: Vec<&Instance>,
    ) {
        let zone = &self.zones[zone];
        let (mut seen, mut places) = (BTreeSet::new(), BTreeMap::new());
        for instance in in_any_order(&mut self.rng, offered) {
            let port = instance.service.port;
            let target = target(zone, &mut self.index, call.registry, instance);
            let Some((target, place)) = target else { continue };
            if seen.contains(&(port, target.clone())) {
                continue;
            }
            if seen.len() == call.answers_max {
                call.reply.is_truncated |= self.settings.marks_shortened;
                break;
            }
            let at = call.reply.record(Section::Answer, owner, SRV, ttl, |data| {
                let numbers = [PRIORITY, weight(instance), port];
                data.extend(numbers.map(u16::to_be_bytes).as_flattened());
                data.extend_from_slice(&target);
            });
            let Some(At(at)) = at else { break };
            places.entry(target.clone()).or_insert((At(at + 6), place));
            seen.insert((port, target));
        }
        for (at, place) in places.into_values() {
            for address in place.addresses() {
                call.reply.address(Section::Additional, at, ttl, address);
            }
        }
    }
}

/// The name of the place where an instance is, and the addresses that this name has. An instance
/// without an address of its own is at its host's name, if that leads back to the host: DNS clients
/// cannot write every name, and not tell upper from lower case.
fn target<'a>(
    zone: &Zone,
    index: &mut Index,
    registry: &mut Registry,
    instance: &'a Instance,
) -> Option<(Vec<u8>, Place<'a>)> {
    let place = Place::of_instance(instance);
    let Some(address) = place.addresses().next() else {
        return place.target().map(|target| (target, Place::default()));
    };
    let node = &instance.node.name;
    if instance.service.address.is_empty()
        && let Some(target) = zone.node(node)
        && (!node.bytes().any(|byte| byte.is_ascii_uppercase())
            || index.node(registry, &node.to_ascii_lowercase()).is_some_and(|n| n.name == *node))
    {
        return Some((target, place));
    }
    Some((zone.address(address), Place::at(address)))
}

/// Whether there are longer names that end with this one: tags may have dots, and `_web._tcp` has
/// `_tcp` behind it. Some resolvers ask for each part, and give up at one that does not exist.
fn is_above(service: &ServiceView, tag: Option<&str>) -> bool {
    let Some(tag) = tag else { return service.name.starts_with('_') };
    let tags = service.instances.iter().flat_map(|listed| &listed.instance.service.tags);
    tags.map(|tag| tag.to_ascii_lowercase())
        .any(|longer| longer.strip_suffix(tag).is_some_and(|before| before.ends_with('.')))
}

/// Whether it can be called over a network. An instance without a port may have a well-known one.
fn has_port(instance: &Instance) -> bool {
    instance.service.port != 0 || instance.service.socket_path.is_empty()
}

/// Its share of the calls.
fn weight(instance: &Instance) -> u16 {
    let weights = instance.service.weights;
    match instance.status {
        Status::Passing => weights.passing,
        // One that seems to fail is offered only as long as there is doubt.
        Status::Warning | Status::Critical => weights.warning,
    }
}

/// Draws the items one by one, so that those that nobody needs cost nothing.
fn in_any_order<T>(rng: &mut Rng, mut items: Vec<T>) -> impl Iterator<Item = T> {
    iter::from_fn(move || {
        let count = items.len() as u64;
        (count > 0).then(|| items.swap_remove(rng.below(count) as usize))
    })
}

const SRV: u16 = 33;
/// All instances are of the same rank: which ones are offered is the registry's decision.
const PRIORITY: u16 = 1;
