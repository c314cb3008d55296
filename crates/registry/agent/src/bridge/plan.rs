//! What each side lacks.

use crate::bridge::target::{Layout, Target};
use crate::bridge::{curator, dubbo};
use registry::model::Service;
use registry::view::Instance;
use registry::{PAIRS_MAX, VALUE_MAX};
use std::collections::{BTreeMap, BTreeSet};

/// An instance that a node of the ensemble stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Unique among all of the target.
    pub id: String,
    /// What is to be registered.
    pub service: Service,
    /// Whether it wants to be called.
    pub is_enabled: bool,
}

/// What a node stands for.
#[derive(Debug)]
pub(crate) enum Seen {
    /// It is a folder, or has to do with something else.
    Nothing,
    /// The bridge has written it.
    Bridged,
    Found(Found),
    /// It should be an instance, and is none for this reason.
    Unreadable(String),
}

/// A node that stands for an instance of the registry. The path is that below the target's folder.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) path: String,
    pub(crate) data: String,
}

/// A change of the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Creates a node that stays, with this data.
    Create(String, String),
    /// Replaces the data of a node.
    Set(String, String),
    /// Deletes a node.
    Delete(String),
}

impl Write {
    /// The node that it is about.
    #[must_use]
    pub fn path(&self) -> &str {
        match self {
            Write::Create(path, _) | Write::Set(path, _) | Write::Delete(path) => path,
        }
    }
}

/// What makes both sides alike.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The instances that the registry should have from the ensemble.
    pub imports: Vec<Found>,
    /// Those of the ensemble that are registered themselves by now, by their ids.
    pub moved: BTreeSet<String>,
    /// What the ensemble lacks, in this order.
    pub writes: Vec<Write>,
    /// Nodes that should be instances, and what is wrong with them.
    pub unreadable: Vec<(String, String)>,
}

/// The key of metadata that all instances have which came over a bridge, with the target's name.
pub const ORIGIN: &str = "bridged-from";

/// Compares the nodes of a target with what is registered. Of each registered instance it is said
/// whether callers should use it.
///
/// An instance that is on both sides, with the same service, address and port, stays as it is on both.
#[must_use]
pub fn plan<'a>(
    target: &Target,
    nodes: impl Iterator<Item = (&'a str, &'a [u8])>,
    registered: &[(&Instance, bool)],
) -> Plan {
    let mut plan = Plan::default();
    let (mut there, mut bridged, mut found) = (BTreeSet::new(), BTreeMap::new(), BTreeMap::new());
    for (path, data) in nodes {
        there.insert(path);
        let Some(below) = path.strip_prefix(&*target.folder) else { continue };
        let Some(below) = below.strip_prefix('/') else { continue };
        let seen = match target.layout {
            Layout::Curator => curator::read(below, data),
            Layout::Dubbo => dubbo::read(below),
        };
        match seen {
            Seen::Nothing => {}
            Seen::Bridged => drop(bridged.insert(path.to_owned(), data)),
            Seen::Found(instance) => drop(found.insert(instance.id.clone(), instance)),
            Seen::Unreadable(why) => plan.unreadable.push((path.to_owned(), why)),
        }
    }

    let own = registered.iter().filter(|(own, _)| !own.service.meta.contains_key(ORIGIN));
    let places = |(own, _): &(&'_ Instance, bool)| {
        (own.service.name.clone(), own.address().to_owned(), own.service.port)
    };
    let registered_places: BTreeSet<_> = own.clone().map(places).collect();
    let place = |found: &Found| {
        let Service { name, address, port, .. } = &found.service;
        (name.clone(), address.clone(), *port)
    };
    let found_places: BTreeSet<_> = found.values().map(place).collect();

    let lacking = own.filter(|one| one.1 && !found_places.contains(&places(one)));
    let wanted = lacking.filter_map(|(instance, _)| match target.layout {
        Layout::Curator => curator::write(instance),
        Layout::Dubbo => dubbo::write(instance),
    });
    let wanted = wanted.map(|node| (format!("{}/{}", target.folder, node.path), node.data));
    plan.writes = writes(&target.folder, &there, &bridged, &wanted.collect());

    for (id, mut instance) in found {
        if registered_places.contains(&place(&instance)) {
            plan.moved.insert(id);
        } else {
            instance.service.meta.insert(ORIGIN.to_owned(), target.to_string());
            plan.imports.push(instance);
        }
    }
    plan
}

/// What leads from the nodes that the bridge has written to those that it should have. New ones come
/// before old ones go.
fn writes(
    folder: &str,
    there: &BTreeSet<&str>,
    bridged: &BTreeMap<String, &[u8]>,
    wanted: &BTreeMap<String, String>,
) -> Vec<Write> {
    let (mut writes, mut made) = (Vec::new(), BTreeSet::new());
    for (path, data) in wanted {
        match bridged.get(path) {
            Some(old) if *old == data.as_bytes() => {}
            Some(_) => writes.push(Write::Set(path.clone(), data.clone())),
            None => {
                let ends = path.match_indices('/').map(|(at, _)| at);
                for parent in ends.filter(|at| *at > folder.len()).map(|at| &path[..at]) {
                    if !there.contains(parent) && made.insert(parent) {
                        writes.push(Write::Create(parent.to_owned(), String::new()));
                    }
                }
                writes.push(Write::Create(path.clone(), data.clone()));
            }
        }
    }
    let old = bridged.keys().filter(|path| !wanted.contains_key(*path));
    writes.extend(old.map(|path| Write::Delete(path.clone())));
    writes
}

/// Keeps something as metadata, if the registry and Consul's clients take it, and there is room.
pub(crate) fn keep(service: &mut Service, key: &str, value: &str) {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    // One place is left for the origin.
    let has_room = service.meta.len() + 1 < PAIRS_MAX && value.len() <= VALUE_MAX;
    if has_room && !key.is_empty() && key.len() <= KEY_MAX && key.chars().all(is_plain) {
        service.meta.insert(key.to_owned(), value.to_owned());
    }
}

/// Of a key of metadata, in bytes: Consul's limit.
const KEY_MAX: usize = 128;

#[cfg(test)]
mod tests;
