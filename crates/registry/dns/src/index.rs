//! Finds hosts and services by what DNS leaves of their names, and hosts by their addresses.
//!
//! DNS does not tell upper from lower case, and registered names do. So a name without capitals is
//! looked up as it is, and the others through this index. It is made again when it is needed and the
//! registry has changed, which takes about a millisecond for 10,000 hosts.

use crate::place::Place;
use registry::view::{NodeView, ServiceView};
use registry::{Names, Nodes, Registry};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    /// What the rest was made of.
    names: Arc<Names>,
    nodes: Arc<Nodes>,
    /// Services with capitals, by their names without.
    services: BTreeMap<String, String>,
    /// The same for hosts, with their places in the list.
    hosts: BTreeMap<String, usize>,
    /// Names above hosts that have a dot in theirs.
    above: BTreeSet<String>,
    addresses: BTreeMap<IpAddr, Vec<usize>>,
}

impl Index {
    /// The service of this name in lower case. Among several the one that is written so counts, then
    /// the first one. Empty if there is none.
    pub(crate) fn service(&mut self, registry: &mut Registry, name: &str) -> Arc<ServiceView> {
        let service = registry.service(name);
        if !service.instances.is_empty() {
            return service;
        }
        let (_, names) = registry.services();
        if !Arc::ptr_eq(&names, &self.names) {
            self.services = folded(names.keys().map(|name| (name, name.clone())));
            self.names = names;
        }
        match self.services.get(name) {
            Some(name) => registry.service(name),
            None => service,
        }
    }

    /// The host of this name in lower case.
    pub(crate) fn node(&mut self, registry: &mut Registry, name: &str) -> Option<Arc<NodeView>> {
        let (_, nodes) = registry.nodes();
        if let Ok(at) = nodes.binary_search_by(|node| node.name.as_str().cmp(name)) {
            return Some(Arc::clone(&nodes[at]));
        }
        self.update(nodes);
        self.hosts.get(name).map(|at| Arc::clone(&self.nodes[*at]))
    }

    /// Whether a host's name ends with a dot and this one.
    pub(crate) fn is_above_node(&mut self, registry: &mut Registry, name: &str) -> bool {
        self.update(registry.nodes().1);
        self.above.contains(name)
    }

    /// The hosts with this address.
    pub(crate) fn at<'a>(
        &'a mut self,
        registry: &mut Registry,
        address: IpAddr,
    ) -> impl Iterator<Item = &'a NodeView> + use<'a> {
        self.update(registry.nodes().1);
        let found = self.addresses.get(&address).into_iter().flatten();
        found.map(|at| &*self.nodes[*at])
    }

    fn update(&mut self, nodes: Arc<Nodes>) {
        if Arc::ptr_eq(&nodes, &self.nodes) {
            return;
        }
        self.hosts = folded(nodes.iter().enumerate().map(|(at, node)| (&node.name, at)));
        self.above.clear();
        self.addresses.clear();
        for (at, node) in nodes.iter().enumerate() {
            let dots = node.name.match_indices('.');
            self.above.extend(dots.map(|(dot, _)| node.name[dot + 1..].to_ascii_lowercase()));
            for address in Place::of_node(node).addresses() {
                self.addresses.entry(address).or_default().push(at);
            }
        }
        self.nodes = nodes;
    }
}

/// What belongs to names with capitals, by those names without. The first one counts.
fn folded<'a, T>(names: impl Iterator<Item = (&'a String, T)>) -> BTreeMap<String, T> {
    let mut folded = BTreeMap::new();
    for (name, value) in names.filter(|(name, _)| name.bytes().any(|b| b.is_ascii_uppercase())) {
        folded.entry(name.to_ascii_lowercase()).or_insert(value);
    }
    folded
}
