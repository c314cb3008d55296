//! Plans which instances each side of the bridge must copy from the other side.
//!
//! A copy is registered on a separate node, such as `web-1-consul` or `web-1-quorate`. If the copy
//! used the original node name, Consul's servers and agents would remove it just after the original
//! host migrated. Metadata on the separate node marks that node as a copy, so that the bridge never
//! copies it back. Each copy has one check, which summarizes the health of the original.

use crate::bridges::zookeeper::ORIGIN_META_KEY;
use crate::host::clock::wall_time;
use base::Time;
use consul::acl::{AccessLevel, ResourceKind, TokenPermissions};
use registry::model::{
    API_SERVICE, Check, Node, RecordKey, RecordValue, ServiceInstance, Status, Weights,
};
use registry::view::{InstanceView, InstanceWithAvailability};
use registry::{Output, Registry};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;

/// The instances of one side.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CatalogSnapshot {
    /// The side's own instances, as they must appear on the other side.
    offered: InstancesByNode,
    /// The side's copies of the other side's instances.
    copies: InstancesByNode,
}

/// Instances, indexed by the name of the node that holds their copies, and then by ID.
type InstancesByNode = BTreeMap<String, BTreeMap<String, CopiedInstance>>;

/// The parts of an instance that the bridge copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CopiedInstance {
    node: Node,
    service: ServiceInstance,
    status: Status,
}

/// A write to one side's catalog.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CatalogWrite {
    /// Registers an instance: node, ID and contents.
    Set(String, String, Box<CopiedInstance>),
    /// Deregisters an instance, or a whole node.
    Remove(String, Option<String>),
}

/// An entry of Consul's `/v1/health/service`. Consul sends empty collections as `null`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ConsulHealthEntry {
    node: HealthEntryFields,
    service: HealthEntryFields,
    checks: Option<Vec<HealthEntryFields>>,
}

/// The fields of an entry's node, service, named port or check that the bridge reads.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct HealthEntryFields {
    node: String,
    #[serde(rename = "ID")]
    id: String,
    service: String,
    kind: String,
    address: String,
    port: i64,
    ports: Option<Vec<HealthEntryFields>>,
    default: bool,
    tags: Option<Vec<String>>,
    meta: Option<BTreeMap<String, String>>,
    weights: Option<BTreeMap<String, u16>>,
    status: String,
}

impl CatalogSnapshot {
    /// The instances in Consul, without those of services that `validator` may not write.
    pub(super) fn of_consul(
        entries: Vec<ConsulHealthEntry>,
        validator: &TokenPermissions,
    ) -> CatalogSnapshot {
        let mut catalog = CatalogSnapshot::default();
        for ConsulHealthEntry { node, service, checks } in entries {
            // Skip Consul's own servers and its service mesh proxies, which are of no use on the
            // other side.
            if service.service == API_SERVICE || !service.kind.is_empty() {
                continue;
            }
            let weight =
                |name| service.weights.as_ref().and_then(|it| it.get(name).copied()).unwrap_or(1);
            let weights = Weights { passing: weight("Passing"), warning: weight("Warning") };
            // Some versions of Consul leave `Port` at 0 if the instance has named ports.
            let default_port = service.ports.iter().flatten().find(|named| named.default);
            let port = default_port.map_or(service.port, |named| named.port);
            let statuses =
                checks.iter().flatten().map(|it| Status::from_name(&it.status).unwrap_or_default());
            let copied = CopiedInstance {
                node: Node {
                    address: node.address,
                    meta: node.meta.unwrap_or_default(),
                    ..Node::default()
                },
                service: ServiceInstance {
                    name: service.service,
                    tags: service.tags.unwrap_or_default(),
                    address: service.address,
                    port: port.try_into().unwrap_or(0),
                    meta: service.meta.unwrap_or_default(),
                    weights,
                    ..ServiceInstance::default()
                },
                status: statuses.max().unwrap_or(Status::Passing),
            };
            let is_allowed =
                validator.allows(ResourceKind::Service, AccessLevel::Write, &copied.service.name);
            if is_allowed || copied.node.meta.contains_key(ORIGIN_META_KEY) {
                catalog.add("consul", &node.node, service.id, copied);
            }
        }
        catalog
    }

    /// The instances in the registry, without those that `validator` may not read.
    pub(super) fn of_quorate(
        registry: &mut Registry,
        validator: &TokenPermissions,
    ) -> CatalogSnapshot {
        let mut catalog = CatalogSnapshot::default();
        // In Consul, that name must keep leading to Consul's own servers.
        for name in registry.services().1.keys().filter(|name| *name != API_SERVICE) {
            for InstanceWithAvailability { instance, availability } in
                &registry.service(name).instances
            {
                let InstanceView { node, id, service, .. } = &**instance;
                if !node.node.meta.contains_key(ORIGIN_META_KEY)
                    && !validator.can_see(&node.name, Some(name))
                {
                    continue;
                }
                let ServiceInstance { name, tags, address, port, meta, weights, .. } =
                    service.clone();
                let status =
                    match (node.node.meta.contains_key(ORIGIN_META_KEY), availability.is_offered())
                    {
                        (true, _) => {
                            instance.checks.first().map_or(Status::Critical, |it| it.check.status)
                        }
                        (false, true) if instance.passes_own_checks() => Status::Passing,
                        (false, true) => Status::Warning,
                        (false, false) => Status::Critical,
                    };
                // Consul requires every node to have an address. The nodes that other bridges
                // register have none, so use a placeholder.
                let host =
                    if node.node.address.is_empty() { "0.0.0.0" } else { &node.node.address };
                let copied = CopiedInstance {
                    node: Node {
                        address: host.to_owned(),
                        meta: node.node.meta.clone(),
                        ..Node::default()
                    },
                    service: ServiceInstance {
                        name,
                        tags,
                        address,
                        port,
                        meta,
                        weights,
                        ..ServiceInstance::default()
                    },
                    status,
                };
                catalog.add("quorate", &node.name, id.clone(), copied);
            }
        }
        catalog
    }

    fn add(&mut self, side: &str, node: &str, id: String, mut copied: CopiedInstance) {
        // Consul reserves this prefix, and adds such keys itself.
        for meta in [&mut copied.node.meta, &mut copied.service.meta] {
            meta.retain(|key, _| !key.starts_with("consul-"));
        }
        let (instances, node) = if copied.node.meta.contains_key(ORIGIN_META_KEY) {
            (&mut self.copies, node.to_owned())
        } else {
            copied.node.meta.insert(ORIGIN_META_KEY.to_owned(), side.to_owned());
            (&mut self.offered, format!("{node}-{side}"))
        };
        instances.entry(node).or_default().insert(id, copied);
    }

    /// The node in Consul, and the names of the services, whose copies a change would remove from
    /// the registry.
    pub(super) fn originals_of_removed<'a>(
        &'a self,
        write: &'a CatalogWrite,
    ) -> Option<(&'a str, Vec<&'a str>)> {
        let CatalogWrite::Remove(node, id) = write else { return None };
        let copies = self.copies.get(node)?.iter();
        let removed = copies.filter(|(other, _)| id.as_ref().is_none_or(|id| id == *other));
        let services = removed.map(|(_, copy)| &*copy.service.name).collect();
        Some((node.trim_suffix("-consul"), services))
    }

    /// The writes that make this side's copies match the instances of `other`. New copies come
    /// first, so that a service that moves between hosts is never without an instance.
    pub(super) fn writes_to_mirror(&self, other: &CatalogSnapshot) -> Vec<CatalogWrite> {
        let mut writes = Vec::new();
        for (node, instances) in &other.offered {
            let is_new = |(id, it): &(&String, &CopiedInstance)| {
                self.copies.get(node).and_then(|old| old.get(*id)) != Some(*it)
            };
            let set = |(id, it): (&String, &CopiedInstance)| {
                CatalogWrite::Set(node.clone(), id.clone(), Box::new(it.clone()))
            };
            writes.extend(instances.iter().filter(is_new).map(set));
        }
        for (node, instances) in &self.copies {
            match other.offered.get(node) {
                Some(wanted) => {
                    let gone = instances.keys().filter(|id| !wanted.contains_key(*id));
                    writes.extend(
                        gone.map(|id| CatalogWrite::Remove(node.clone(), Some(id.clone()))),
                    );
                }
                None => writes.push(CatalogWrite::Remove(node.clone(), None)),
            }
        }
        writes
    }
}

impl CatalogWrite {
    /// Applies the change to the registry.
    pub(super) fn apply_to_registry(
        self,
        registry: &mut Registry,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        match self {
            CatalogWrite::Set(name, id, copied) => {
                let CopiedInstance { node: znode, service, status } = *copied;
                let since_ms = u64::try_from(wall_time().0).unwrap_or(0);
                let check = Check {
                    name: "Health in Consul".to_owned(),
                    service: Some(id.clone()),
                    status,
                    since_ms,
                    ..Check::default()
                };
                let records = [
                    (RecordKey::Node(name.clone()), RecordValue::Node(znode)),
                    (RecordKey::Check(name.clone(), check_id(&id)), RecordValue::Check(check)),
                    (RecordKey::Service(name.clone(), id), RecordValue::Service(service)),
                ];
                registry
                    .register_external(now, &records, out)
                    .map_err(|why| format!("{name}: {why}"))
            }
            CatalogWrite::Remove(name, id) => {
                let key =
                    id.map_or(RecordKey::Node(name.clone()), |id| RecordKey::Service(name, id));
                registry.deregister_external(now, &key, out);
                Ok(())
            }
        }
    }

    /// The path and the body of the request that applies the change to Consul.
    pub(super) fn to_consul_request(&self) -> (&'static str, serde_json::Value) {
        match self {
            CatalogWrite::Set(name, id, copied) => {
                let CopiedInstance { node: znode, service, status } = &**copied;
                let weights = json!({ "Passing": service.weights.passing, "Warning": service.weights.warning });
                let body = json!({
                    "Node": name,
                    "Address": znode.address,
                    "NodeMeta": znode.meta,
                    "Service": {
                        "ID": id,
                        "Service": service.name,
                        "Tags": service.tags,
                        "Address": service.address,
                        "Port": service.port,
                        "Meta": service.meta,
                        "Weights": weights,
                    },
                    "Check": { "CheckID": check_id(id), "Name": "Health in Quorate", "ServiceID": id, "Status": status.name() },
                });
                ("/v1/catalog/register", body)
            }
            CatalogWrite::Remove(name, id) => (
                "/v1/catalog/deregister",
                json!({ "Node": name, "ServiceID": id.as_deref().unwrap_or("") }),
            ),
        }
    }
}

fn check_id(instance: &str) -> String {
    format!("bridge:{instance}")
}

#[cfg(test)]
mod tests {
    use super::CatalogSnapshot;
    use consul::acl::TokenPermissions;
    use serde_json::json;

    #[test]
    fn the_copy_of_an_instance_with_named_ports_has_the_default_one() {
        let ports =
            json!([{ "Name": "a", "Port": 1 }, { "Name": "b", "Port": 2, "Default": true }]);
        let service = json!({ "ID": "web", "Service": "web", "Ports": ports });
        let entries = json!([{ "Node": { "Node": "n" }, "Service": service }]);
        let entries = serde_json::from_value(entries).unwrap();
        let catalog = CatalogSnapshot::of_consul(entries, TokenPermissions::unrestricted());
        assert_eq!(catalog.offered["n-consul"]["web"].service.port, 2);
    }
}
