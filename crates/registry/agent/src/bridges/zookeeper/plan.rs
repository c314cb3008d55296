//! Computes the changes that bring the registry and the ensemble in sync.

use crate::bridges::zookeeper::target::{BridgeTarget, DiscoveryLayout};
use crate::bridges::zookeeper::{curator, dubbo};
use registry::model::ServiceInstance;
use registry::view::InstanceView;
use registry::{PAIRS_MAX, VALUE_MAX};
use std::collections::{BTreeMap, BTreeSet};

/// An instance that was found as a znode in the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveredInstance {
    /// The instance's id, unique within the target.
    pub id: String,
    /// The service definition to register.
    pub service: ServiceInstance,
    /// Whether the instance accepts calls.
    pub is_enabled: bool,
}

/// The interpretation of a znode.
#[derive(Debug)]
pub(crate) enum ParsedZnode {
    /// A parent znode, or a znode that is unrelated to instances.
    Nothing,
    /// A znode that the bridge wrote.
    Bridged,
    Discovered(Box<DiscoveredInstance>),
    /// A znode that should be an instance but is invalid, with the reason.
    Unreadable(String),
}

/// A znode that represents an instance of the registry. The path is relative to the target's base
/// path.
#[derive(Debug)]
pub(crate) struct ExportedZnode {
    pub(crate) path: String,
    pub(crate) data: String,
}

/// A write to the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZnodeWrite {
    /// Creates a persistent znode with this data.
    Create(String, String),
    /// Replaces the data of a znode.
    Set(String, String),
    /// Deletes a znode.
    Delete(String),
}

impl ZnodeWrite {
    /// The path of the affected znode.
    #[must_use]
    pub fn path(&self) -> &str {
        match self {
            ZnodeWrite::Create(path, _) | ZnodeWrite::Set(path, _) | ZnodeWrite::Delete(path) => {
                path
            }
        }
    }
}

/// The changes that bring both sides in sync.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BridgeSyncPlan {
    /// The instances that the registry should import from the ensemble.
    pub imports: Vec<DiscoveredInstance>,
    /// The ids of instances in the ensemble that are now also registered directly.
    pub moved: BTreeSet<String>,
    /// The writes to apply to the ensemble, in order.
    pub writes: Vec<ZnodeWrite>,
    /// The paths of invalid instance znodes, each with the reason.
    pub unreadable: Vec<(String, String)>,
}

/// The metadata key that marks an instance or a node as a bridge's copy. Its value names the source.
pub const ORIGIN_META_KEY: &str = "bridged-from";

/// Compares the znodes of a target with the registered instances. Each registered instance has a
/// flag that says whether clients should use it.
///
/// If an instance exists on both sides with the same service, address and port, the plan changes
/// neither side.
#[must_use]
pub fn plan_sync<'a>(
    target: &BridgeTarget,
    nodes: impl Iterator<Item = (&'a str, &'a [u8])>,
    registered: &[(&InstanceView, bool)],
) -> BridgeSyncPlan {
    let mut plan = BridgeSyncPlan::default();
    let (mut there, mut bridged, mut discovered_instance) =
        (BTreeSet::new(), BTreeMap::new(), BTreeMap::new());
    for (path, data) in nodes {
        there.insert(path);
        let Some(below) = path.strip_prefix(&*target.base_path) else { continue };
        let Some(below) = below.strip_prefix('/') else { continue };
        let znode = match target.layout {
            DiscoveryLayout::Curator => curator::parse_znode(below, data),
            DiscoveryLayout::Dubbo => dubbo::parse_znode(below),
        };
        match znode {
            ParsedZnode::Nothing => {}
            ParsedZnode::Bridged => drop(bridged.insert(path.to_owned(), data)),
            ParsedZnode::Discovered(instance) => {
                drop(discovered_instance.insert(instance.id.clone(), *instance))
            }
            ParsedZnode::Unreadable(why) => plan.unreadable.push((path.to_owned(), why)),
        }
    }

    let own = registered.iter().filter(|(own, _)| !own.service.meta.contains_key(ORIGIN_META_KEY));
    let places = |(own, _): &(&'_ InstanceView, bool)| {
        (own.service.name.clone(), own.address().to_owned(), own.service.port)
    };
    let registered_places: BTreeSet<_> = own.clone().map(places).collect();
    let place = |discovered_instance: &DiscoveredInstance| {
        let ServiceInstance { name, address, port, .. } = &discovered_instance.service;
        (name.clone(), address.clone(), *port)
    };
    let found_places: BTreeSet<_> = discovered_instance.values().map(place).collect();

    let lacking = own.filter(|one| one.1 && !found_places.contains(&places(one)));
    let wanted = lacking.filter_map(|(instance, _)| match target.layout {
        DiscoveryLayout::Curator => curator::export_instance(instance),
        DiscoveryLayout::Dubbo => dubbo::export_instance(instance),
    });
    let wanted = wanted.map(|exported_znode| {
        (format!("{}/{}", target.base_path, exported_znode.path), exported_znode.data)
    });
    plan.writes = plan_writes(&target.base_path, &there, &bridged, &wanted.collect());

    for (id, mut instance) in discovered_instance {
        if registered_places.contains(&place(&instance)) {
            plan.moved.insert(id);
        } else {
            instance.service.meta.insert(ORIGIN_META_KEY.to_owned(), target.to_string());
            plan.imports.push(instance);
        }
    }
    plan
}

/// The writes that turn the bridge's existing znodes into the wanted ones. New znodes are created
/// before old ones are deleted.
fn plan_writes(
    directory: &str,
    there: &BTreeSet<&str>,
    bridged: &BTreeMap<String, &[u8]>,
    wanted: &BTreeMap<String, String>,
) -> Vec<ZnodeWrite> {
    let (mut writes, mut made) = (Vec::new(), BTreeSet::new());
    for (path, data) in wanted {
        match bridged.get(path) {
            Some(old) if *old == data.as_bytes() => {}
            Some(_) => writes.push(ZnodeWrite::Set(path.clone(), data.clone())),
            None => {
                let ends = path.match_indices('/').map(|(at, _)| at);
                for parent in ends.filter(|at| *at > directory.len()).map(|at| &path[..at]) {
                    if !there.contains(parent) && made.insert(parent) {
                        writes.push(ZnodeWrite::Create(parent.to_owned(), String::new()));
                    }
                }
                writes.push(ZnodeWrite::Create(path.clone(), data.clone()));
            }
        }
    }
    let old = bridged.keys().filter(|path| !wanted.contains_key(*path));
    writes.extend(old.map(|path| ZnodeWrite::Delete(path.clone())));
    writes
}

/// Adds a metadata pair to the service. The pair is skipped if it is invalid for the registry or
/// for Consul's clients, or if the service already has the maximum number of pairs.
pub(crate) fn add_meta_pair(service: &mut ServiceInstance, key: &str, value: &str) {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    // Leave room for one more pair, which has the `ORIGIN_META_KEY` key.
    let has_room = service.meta.len() + 1 < PAIRS_MAX && value.len() <= VALUE_MAX;
    if has_room && !key.is_empty() && key.len() <= KEY_MAX && key.chars().all(is_plain) {
        service.meta.insert(key.to_owned(), value.to_owned());
    }
}

/// Consul's limit on the length of a metadata key, in bytes.
const KEY_MAX: usize = 128;

#[cfg(test)]
mod tests;
