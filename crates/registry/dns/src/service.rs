//! Writes the DNS records of services. A response lists the instances that clients should use, in a
//! new random order each time.

use crate::index::HostLookupIndex;
use crate::location::HostAddresses;
use crate::question::ServiceQuestion;
use crate::reply::{NameOffset, Section};
use crate::server::{LookupResult, NameServer, QueryContext, ttl_seconds, txt_data};
use crate::zone::Zone;
use base::Rng;
use registry::Registry;
use registry::model::Status;
use registry::view::{InstanceView, ServiceView};
use std::collections::{BTreeMap, BTreeSet};
use std::iter;

impl NameServer {
    /// Writes the records of the instances that match the question.
    pub(crate) fn look_up_service(
        &mut self,
        context: &mut QueryContext<'_>,
        zone: usize,
        owner: NameOffset,
        question: &ServiceQuestion,
    ) -> LookupResult {
        let (tag, port_name) = (question.tag.as_deref(), question.port_name.as_deref());
        let view = context.registry.service(&question.name);
        let is_match = |instance: &InstanceView| {
            let mut tags = instance.service.tags.iter();
            tag.is_none_or(|tag| tags.any(|other| other.eq_ignore_ascii_case(tag)))
                && port_number(instance, port_name).is_some()
                && self.allows(&instance.node.name, Some(&instance.service.name))
        };
        if !view.instances.iter().any(|listed| is_match(&listed.instance)) {
            return if is_empty_non_terminal(&view, tag) {
                LookupResult::Exists
            } else {
                LookupResult::Missing
            };
        }
        let offered =
            view.offered_instances().filter(|instance| is_match(instance) && has_port(instance));
        let is_wanted = |it: &&InstanceView| !self.settings.only_passing || it.passes_own_checks();
        let offered: Vec<&InstanceView> = offered.filter(is_wanted).collect();
        let ttl = ttl_seconds(self.settings.ttl_for_service(&view.name));
        let result = if context.kind == SRV {
            self.write_srv_records(context, zone, owner, ttl, offered, port_name);
            LookupResult::Exists
        } else {
            self.write_address_records(context, owner, ttl, offered)
        };
        if let Some(caveat) = &view.caveat {
            context.caveat = Some((owner, txt_data("quorate-guard", caveat)));
        }
        result
    }

    /// Writes the address records of the instances, without duplicates. If the instances have only
    /// host names, writes a CNAME to just one of those names. DNS does not allow a CNAME next to an
    /// address or another CNAME.
    fn write_address_records(
        &mut self,
        context: &mut QueryContext<'_>,
        owner: NameOffset,
        ttl: u32,
        offered: Vec<&InstanceView>,
    ) -> LookupResult {
        let (mut seen, mut alias, mut has_address) = (BTreeSet::new(), None, false);
        for instance in lazy_shuffle(&mut self.rng, offered) {
            let place = HostAddresses::of_instance(instance);
            alias = alias.or_else(|| place.wire_host_name());
            for address in place.addresses() {
                has_address = true;
                if !context.wants_address(address) || !seen.insert(address) {
                    continue;
                }
                if seen.len() > self.settings.addresses_max {
                    return LookupResult::Exists;
                }
                if seen.len() > context.answers_max {
                    context.reply.is_truncated |= self.settings.marks_shortened;
                    return LookupResult::Exists;
                }
                if !context.reply.write_address(Section::Answer, owner, ttl, address) {
                    return LookupResult::Exists;
                }
            }
        }
        match alias {
            Some(target) if !has_address => context.write_cname(owner, ttl, target),
            _ => LookupResult::Exists,
        }
    }

    /// Writes the SRV records of the instances, with their ports and weights. Then adds as many
    /// address records for the SRV targets as fit. The client can query the remaining addresses.
    fn write_srv_records(
        &mut self,
        context: &mut QueryContext<'_>,
        zone: usize,
        owner: NameOffset,
        ttl: u32,
        offered: Vec<&InstanceView>,
        port_name: Option<&str>,
    ) {
        let zone = &self.zones[zone];
        let (mut seen, mut places) = (BTreeSet::new(), BTreeMap::new());
        for instance in lazy_shuffle(&mut self.rng, offered) {
            let Some(port) = port_number(instance, port_name) else { continue };
            let target = srv_target(zone, &mut self.index, context.registry, instance);
            let Some((target, place)) = target else { continue };
            if seen.contains(&(port, target.clone())) {
                continue;
            }
            if seen.len() == context.answers_max {
                context.reply.is_truncated |= self.settings.marks_shortened;
                break;
            }
            let offset = context.reply.write_record(Section::Answer, owner, SRV, ttl, |data| {
                let numbers = [SRV_PRIORITY, srv_weight(instance), port];
                data.extend(numbers.map(u16::to_be_bytes).as_flattened());
                data.extend_from_slice(&target);
            });
            let Some(NameOffset(at)) = offset else { break };
            places.entry(target.clone()).or_insert((NameOffset(at + 6), place));
            seen.insert((port, target));
        }
        for (offset, place) in places.into_values() {
            for address in place.addresses() {
                context.reply.write_address(Section::Additional, offset, ttl, address);
            }
        }
    }
}

/// The SRV target of an instance, and the addresses of that target. An instance without its own
/// address uses its host's name, provided that a query for that name finds the same host. That is
/// not true of every host name, because DNS ignores case and cannot express every name.
fn srv_target<'a>(
    zone: &Zone,
    index: &mut HostLookupIndex,
    registry: &mut Registry,
    instance: &'a InstanceView,
) -> Option<(Vec<u8>, HostAddresses<'a>)> {
    let place = HostAddresses::of_instance(instance);
    let Some(address) = place.addresses().next() else {
        return place.wire_host_name().map(|target| (target, HostAddresses::default()));
    };
    let node = &instance.node.name;
    if instance.service.address.is_empty()
        && let Some(target) = zone.node_name(node)
        && (!node.bytes().any(|byte| byte.is_ascii_uppercase())
            || index.node(registry, &node.to_ascii_lowercase()).is_some_and(|n| n.name == *node))
    {
        return Some((target, place));
    }
    Some((zone.address_name(address), HostAddresses::from_ip(address)))
}

/// Whether the queried name is a suffix of a longer valid name. This happens because tags may
/// contain dots, and because `_web._tcp` ends with `_tcp`. The server must report that such a name
/// exists: some resolvers query each suffix in turn, and stop at the first that does not exist.
fn is_empty_non_terminal(service: &ServiceView, tag: Option<&str>) -> bool {
    let Some(tag) = tag else { return service.name.starts_with('_') };
    let tags = service.instances.iter().flat_map(|listed| &listed.instance.service.tags);
    tags.map(|tag| tag.to_ascii_lowercase())
        .any(|longer| longer.strip_suffix(tag).is_some_and(|before| before.ends_with('.')))
}

/// Whether an instance is reachable over the network, not only through a Unix socket. An instance
/// with neither a port nor a socket path counts as reachable, since it may use a well-known port.
fn has_port(instance: &InstanceView) -> bool {
    instance.service.port != 0 || instance.service.socket_path.is_empty()
}

/// The instance's port with this name, or its default port if there is no name.
fn port_number(instance: &InstanceView, name: Option<&str>) -> Option<u16> {
    let Some(name) = name else { return Some(instance.service.port) };
    let mut ports = instance.service.named_ports.iter().flatten();
    ports.find(|named| named.name.eq_ignore_ascii_case(name)).map(|named| named.port)
}

/// The SRV weight of an instance.
fn srv_weight(instance: &InstanceView) -> u16 {
    let weights = instance.service.weights;
    match instance.status {
        Status::Passing => weights.passing,
        // A critical instance is offered only while the registry doubts that it has really failed.
        Status::Warning | Status::Critical => weights.warning,
    }
}

/// Shuffles lazily, so that items that are never consumed cost nothing.
fn lazy_shuffle<T>(rng: &mut Rng, mut items: Vec<T>) -> impl Iterator<Item = T> {
    iter::from_fn(move || {
        let count = items.len() as u64;
        (count > 0).then(|| items.swap_remove(rng.below(count) as usize))
    })
}

const SRV: u16 = 33;
/// All instances have the same SRV priority, since the registry decides which ones are offered.
const SRV_PRIORITY: u16 = 1;
