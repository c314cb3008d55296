//! The directory's queries. A result that has not changed is served from the cache.

use super::group::NodeScopedId;
use super::host::IndexedHost;
use super::{ServiceDirectory, lowercase_name};
use crate::message::VERSION_MAX;
use crate::model::{RecordKey, RecordValue, Status};
use crate::view::{CheckWithTarget, InstanceView, NodeView, NodeWithInstances, ServiceView};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All services, each with the union of its instances' tags.
pub type TagsByService = BTreeMap<String, BTreeSet<String>>;
/// All hosts, by name.
pub type NodeViews = Vec<Arc<NodeView>>;

impl ServiceDirectory {
    pub(crate) fn index(&self) -> u64 {
        self.index
    }

    pub(crate) fn service(&mut self, name: &str) -> Arc<ServiceView> {
        let Some(group) = self.services.get_mut(&*lowercase_name(name)) else {
            let (name, index) = (name.to_owned(), self.names_index);
            return Arc::new(ServiceView {
                name,
                index,
                instances: Vec::new(),
                guard: None,
                caveat: None,
            });
        };
        if let Some(view) = group.cached_view() {
            return Arc::clone(view);
        }
        let hosts = &mut self.hosts;
        group.build_view(|place| build_instance(hosts, place))
    }

    pub(crate) fn service_names(&mut self) -> (u64, Arc<TagsByService>) {
        let services = &self.services;
        let names = self.names.get_or_insert_with(|| {
            Arc::new(services.values().flat_map(|group| group.spellings.all()).collect())
        });
        (self.registrations_index, Arc::clone(names))
    }

    pub(crate) fn nodes(&mut self) -> (u64, Arc<NodeViews>) {
        let hosts = &mut self.hosts;
        let nodes = self.nodes.get_or_insert_with(|| {
            let listed = hosts.iter_mut().filter(|(_, host)| host.is_listed());
            Arc::new(listed.map(|(name, host)| host.view(name)).collect())
        });
        (self.nodes_index, Arc::clone(nodes))
    }

    pub(crate) fn nodes_index(&self) -> u64 {
        self.nodes_index
    }

    pub(crate) fn node_name(&self, name: &str) -> Option<&Arc<str>> {
        let exact = self.hosts.get_key_value(name).map(|(name, _)| name);
        exact.or_else(|| self.hosts.keys().find(|other| other.eq_ignore_ascii_case(name)))
    }

    pub(crate) fn winning_record(&self, key: &RecordKey) -> Option<RecordValue> {
        self.claim(key)?.decode()
    }

    pub(crate) fn node(&mut self, name: &str) -> (u64, Option<NodeWithInstances>) {
        let Some(found) = self.node_name(name).cloned() else {
            return (self.dropped_host_index, None);
        };
        // A host with another spelling may have taken the place of one that was dropped.
        let floor = if *found == *name { 0 } else { self.dropped_host_index };
        let (host, name) = (self.hosts.get_mut(&found).expect("it was just found"), &*found);
        let (index, node) = (host.any_modified.max(floor), host.view(name));
        let ids: Vec<Arc<str>> = host.instances.keys().cloned().collect();
        let places = ids.into_iter().map(|id| NodeScopedId { node: name.into(), id });
        let instances = places.map(|place| self.instance(&place)).collect();
        (index, Some(NodeWithInstances { node, instances }))
    }

    pub(crate) fn checks_index(&self) -> u64 {
        self.checks_index
    }

    pub(crate) fn checks_with_status(&mut self, status: Status) -> (u64, Vec<CheckWithTarget>) {
        let places: Vec<NodeScopedId> = if status == Status::Passing {
            let hosts = self.hosts.iter();
            let checks = hosts.flat_map(|(node, host)| host.checks.iter().map(move |c| (node, c)));
            let passing = checks.filter(|(_, (_, check))| check.status == status);
            passing
                .map(|(node, (id, _))| NodeScopedId { node: node.clone(), id: id.clone() })
                .collect()
        } else {
            let failing = self.failing.iter().filter(|(other, _)| *other == status);
            failing.map(|(_, place)| place.clone()).collect()
        };
        let mut checks = self.member_checks(status);
        checks.extend(places.iter().filter_map(|place| self.check_with_target(place)));
        if status == Status::Critical {
            checks.extend(self.note_checks());
        }
        (self.checks_index, checks)
    }

    /// If an agent other than `owner` has a record for this key, returns that record's version.
    /// Returns 0 if there is no such record, or if its version is higher than any well-behaved
    /// agent could reach.
    pub(crate) fn competing_version(&self, key: &RecordKey, owner: &str) -> u64 {
        let rival = self.claim(key).filter(|claim| &*claim.owner != owner);
        rival.map(|claim| claim.version).filter(|version| *version < VERSION_MAX / 2).unwrap_or(0)
    }

    /// Whether several agents claim a key.
    pub(crate) fn is_contested(&self, key: &RecordKey) -> bool {
        self.competing_claims.is_contested(key)
    }

    /// A key, and the keys of all records that depend on it.
    pub(crate) fn with_dependents(&self, key: &RecordKey) -> Vec<RecordKey> {
        let mut keys = vec![key.clone()];
        let Some(host) = self.hosts.get(key.node()) else { return keys };
        let check = |id: &Arc<str>| RecordKey::Check(key.node().to_owned(), id.to_string());
        match key {
            RecordKey::Node(node) => {
                let service = |id: &Arc<str>| RecordKey::Service(node.clone(), id.to_string());
                keys.extend(host.instances.keys().map(service));
                keys.extend(host.checks.keys().map(check));
            }
            RecordKey::Service(_, id) => keys.extend(host.checks_of(id).map(|(id, _)| check(id))),
            RecordKey::Check(..) => {}
        }
        keys
    }

    /// The membership checks with this status, one per host.
    fn member_checks(&mut self, status: Status) -> Vec<CheckWithTarget> {
        let listed = self.hosts.iter_mut().filter(|(_, host)| host.is_listed());
        let checks = listed.filter_map(|(name, host)| {
            let check = host.membership_check().filter(|check| check.check.status == status)?;
            Some(CheckWithTarget { node: host.view(name), instance: None, check })
        });
        checks.collect()
    }

    /// The checks that stand for disabling notes.
    fn note_checks(&mut self) -> Vec<CheckWithTarget> {
        if self.note_effects.is_empty() {
            return Vec::new();
        }
        let disabled = self.hosts.iter().flat_map(|(node, host)| {
            let instances = host.instances.iter().filter(|(_, it)| it.note_effect.is_disabled);
            instances.map(|(id, _)| NodeScopedId { node: Arc::clone(node), id: Arc::clone(id) })
        });
        let places: Vec<NodeScopedId> = disabled.collect();
        let checks = places.iter().filter_map(|place| {
            let instance = self.instance(place);
            let (node, check) = (Arc::clone(&instance.node), instance.note_check.clone()?);
            Some(CheckWithTarget { node, instance: Some(instance), check: *check })
        });
        checks.collect()
    }

    fn check_with_target(&mut self, place: &NodeScopedId) -> Option<CheckWithTarget> {
        let host = self.hosts.get_mut(&place.node)?;
        let node = host.view(&place.node);
        let (id, entry) = host.checks.get_key_value(&place.id)?;
        let (check, of) = (entry.view(id)?, Arc::clone(&entry.instance_id));
        let is_there = host.instances.contains_key(&of);
        let place = NodeScopedId { node: Arc::clone(&place.node), id: of };
        let instance = is_there.then(|| self.instance(&place));
        Some(CheckWithTarget { node, instance, check })
    }

    fn instance(&mut self, place: &NodeScopedId) -> Arc<InstanceView> {
        let indexed_instance =
            self.hosts.get(&place.node).and_then(|host| host.instances.get(&place.id));
        let group = indexed_instance
            .and_then(|indexed_instance| self.services.get(&indexed_instance.service));
        match group.and_then(|group| group.cached_instance(place)) {
            Some(built) => Arc::clone(built),
            None => build_instance(&mut self.hosts, place),
        }
    }
}

/// Builds an instance from its records.
fn build_instance(
    hosts: &mut BTreeMap<Arc<str>, IndexedHost>,
    place: &NodeScopedId,
) -> Arc<InstanceView> {
    let host = hosts.get_mut(&place.node).expect("an instance has a host");
    let node = host.view(&place.node);
    let indexed_instance = host.instances.get(&place.id).expect("the service has it among its own");
    let mut service = match indexed_instance.claim.decode() {
        Some(RecordValue::Service(service)) => service,
        Some(RecordValue::Node(_) | RecordValue::Check(_)) | None => {
            unreachable!("it was read before")
        }
    };
    service.weights = indexed_instance.note_effect.weights.unwrap_or(service.weights);
    Arc::new(InstanceView {
        node,
        id: place.id.to_string(),
        service,
        checks: host.check_views(&place.id),
        note_check: host.note_check(&place.id).map(Box::new),
        status: host.observed_health(&place.id).status,
        is_vanished: indexed_instance.is_vanished,
        owner: indexed_instance.claim.owner.to_string(),
        created: indexed_instance.created,
        modified: indexed_instance.modified,
    })
}
