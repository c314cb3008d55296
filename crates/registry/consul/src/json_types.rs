//! The JSON of responses. The fields and their order are Consul's.

use crate::go_duration;
use registry::model::{Endpoint, ServiceInstance, Status};
use registry::view::{
    Availability, CheckView, InstanceView, InstanceWithAvailability, MEMBER_CHECK, NodeView,
};
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

type StringMap = BTreeMap<String, String>;

/// A host.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NodeJson<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    pub(crate) node: &'a str,
    address: &'a str,
    datacenter: &'a str,
    tagged_addresses: &'a StringMap,
    meta: &'a StringMap,
    create_index: u64,
    modify_index: u64,
}

impl<'a> NodeJson<'a> {
    pub(crate) fn new(view: &'a NodeView, datacenter: &'a str) -> NodeJson<'a> {
        let node = &view.node;
        NodeJson {
            id: &node.id,
            node: &view.name,
            address: &node.address,
            datacenter,
            tagged_addresses: &node.tagged_addresses,
            meta: &node.meta,
            create_index: view.created,
            modify_index: view.modified,
        }
    }
}

/// An instance, without its host.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceJson<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    kind: &'a str,
    #[serde(rename = "ID")]
    pub(crate) id: &'a str,
    pub(crate) service: &'a str,
    tags: &'a [String],
    address: &'a str,
    #[serde(skip_serializing_if = "TaggedAddressesJson::is_empty")]
    tagged_addresses: TaggedAddressesJson<'a>,
    meta: &'a StringMap,
    port: u16,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<NamedPortJson<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    socket_path: &'a str,
    weights: WeightsJson,
    enable_tag_override: bool,
    create_index: u64,
    modify_index: u64,
    /// Set only by the `/v1/agent` endpoints.
    #[serde(skip_serializing_if = "Option::is_none")]
    datacenter: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) content_hash: Option<&'a str>,
}

impl<'a> ServiceJson<'a> {
    pub(crate) fn new(instance: &'a InstanceView) -> ServiceJson<'a> {
        let service = &instance.service;
        ServiceJson {
            kind: &service.kind,
            id: &instance.id,
            service: &service.name,
            tags: &service.tags,
            address: &service.address,
            tagged_addresses: TaggedAddressesJson::new(instance),
            meta: &service.meta,
            port: service.port,
            ports: NamedPortJson::of_service(service),
            socket_path: &service.socket_path,
            weights: WeightsJson::new(service),
            enable_tag_override: service.enable_tag_override,
            create_index: instance.created,
            modify_index: instance.modified,
            datacenter: None,
            content_hash: None,
        }
    }

    /// The instance as the `/v1/agent` endpoints return it.
    pub(crate) fn for_agent_endpoint(
        instance: &'a InstanceView,
        datacenter: &'a str,
    ) -> ServiceJson<'a> {
        ServiceJson { datacenter: Some(datacenter), ..ServiceJson::new(instance) }
    }
}

/// One of several ports of an instance.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct NamedPortJson<'a> {
    name: &'a str,
    port: u16,
    default: bool,
}

impl<'a> NamedPortJson<'a> {
    fn of_service(service: &'a ServiceInstance) -> Vec<NamedPortJson<'a>> {
        let ports = service.named_ports.iter().flatten();
        ports
            .map(|it| NamedPortJson { name: &it.name, port: it.port, default: it.is_default })
            .collect()
    }
}

/// An instance and its host, flattened into one object as in the catalog.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceNodeJson<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    pub(crate) node: &'a str,
    address: &'a str,
    datacenter: &'a str,
    tagged_addresses: &'a StringMap,
    node_meta: &'a StringMap,
    service_kind: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    pub(crate) service_tags: &'a [String],
    service_address: &'a str,
    service_tagged_addresses: TaggedAddressesJson<'a>,
    service_weights: WeightsJson,
    service_meta: &'a StringMap,
    service_port: u16,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    service_ports: Vec<NamedPortJson<'a>>,
    service_socket_path: &'a str,
    service_enable_tag_override: bool,
    create_index: u64,
    modify_index: u64,
}

impl<'a> ServiceNodeJson<'a> {
    pub(crate) fn new(instance: &'a InstanceView, datacenter: &'a str) -> ServiceNodeJson<'a> {
        let (node, service) = (&instance.node.node, &instance.service);
        ServiceNodeJson {
            id: &node.id,
            node: &instance.node.name,
            address: &node.address,
            datacenter,
            tagged_addresses: &node.tagged_addresses,
            node_meta: &node.meta,
            service_kind: &service.kind,
            service_id: &instance.id,
            service_name: &service.name,
            service_tags: &service.tags,
            service_address: &service.address,
            service_tagged_addresses: TaggedAddressesJson::new(instance),
            service_weights: WeightsJson::new(service),
            service_meta: &service.meta,
            service_port: service.port,
            service_ports: NamedPortJson::of_service(service),
            service_socket_path: &service.socket_path,
            service_enable_tag_override: service.enable_tag_override,
            create_index: instance.created,
            modify_index: instance.modified,
        }
    }
}

/// An instance with its host and all checks that affect it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct HealthEntryJson<'a> {
    pub(crate) node: NodeJson<'a>,
    service: ServiceJson<'a>,
    checks: Vec<CheckJson<'a>>,
}

impl<'a> HealthEntryJson<'a> {
    /// Builds the entry. The mass-failure guard may still offer an instance whose host is
    /// unreachable. The host's `serfHealth` check is then reported as `passing`, with an
    /// explanation in its output, because many clients inspect each check and would otherwise skip
    /// the instance.
    pub(crate) fn new(
        listed: &'a InstanceWithAvailability,
        datacenter: &'a str,
    ) -> HealthEntryJson<'a> {
        let instance = &*listed.instance;
        let mut checks = checks_of(instance);
        if matches!(listed.availability, Availability::Guarded | Availability::LastKnown) {
            checks.iter_mut().for_each(CheckJson::mask_member_failure);
        }
        let node = NodeJson::new(&instance.node, datacenter);
        HealthEntryJson { node, service: ServiceJson::new(instance), checks }
    }
}

/// The checks of an instance's host, followed by the instance's own checks.
pub(crate) fn checks_of(instance: &InstanceView) -> Vec<CheckJson<'_>> {
    CheckJson::of_host(&instance.node).chain(CheckJson::of_instance(instance)).collect()
}

/// A check.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CheckJson<'a> {
    pub(crate) node: &'a str,
    #[serde(rename = "CheckID")]
    pub(crate) check_id: &'a str,
    name: &'a str,
    pub(crate) status: &'static str,
    notes: &'a str,
    pub(crate) output: Cow<'a, str>,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    #[serde(rename = "Type")]
    kind: &'a str,
    interval: String,
    timeout: String,
    definition: DefinitionJson<'a>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> CheckJson<'a> {
    /// A check of an instance, or of a host as a whole.
    pub(crate) fn new(
        node: &'a NodeView,
        instance: Option<&'a InstanceView>,
        view: &'a CheckView,
    ) -> CheckJson<'a> {
        let check = &view.check;
        let time = |ms| {
            if ms == 0 { String::new() } else { go_duration::format(Duration::from_millis(ms)) }
        };
        CheckJson {
            node: &node.name,
            check_id: &view.id,
            name: &check.name,
            status: check.status.name(),
            notes: &check.notes,
            output: Cow::Borrowed(&check.output),
            service_id: check.service.as_deref().unwrap_or_default(),
            service_name: instance.map_or("", |instance| &instance.service.name),
            service_tags: instance.map_or(&[], |instance| &instance.service.tags),
            kind: &check.kind,
            interval: time(check.interval_ms),
            timeout: time(check.timeout_ms),
            definition: DefinitionJson(check.definition.as_deref()),
            create_index: view.created,
            modify_index: view.modified,
        }
    }

    /// The checks of a host as a whole.
    pub(crate) fn of_host(node: &'a NodeView) -> impl Iterator<Item = CheckJson<'a>> {
        node.checks.iter().map(move |check| CheckJson::new(node, None, check))
    }

    /// An instance's own checks, and the one that stands for a disabling note.
    pub(crate) fn of_instance(instance: &'a InstanceView) -> impl Iterator<Item = CheckJson<'a>> {
        let checks = instance.checks.iter().chain(instance.note_check.as_deref());
        checks.map(move |check| CheckJson::new(&instance.node, Some(instance), check))
    }

    fn mask_member_failure(&mut self) {
        if self.status == Status::Critical.name() && self.check_id == MEMBER_CHECK {
            let text = format!("critical, but still offered: {}", self.output);
            (self.status, self.output) = (Status::Passing.name(), Cow::Owned(text));
        }
    }
}

/// The stored JSON of an external check's definition. Other checks have an empty object.
#[derive(Clone, Copy, Debug)]
struct DefinitionJson<'a>(Option<&'a str>);

impl Serialize for DefinitionJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let fields = self.0.and_then(|json| serde_json::from_str(json).ok());
        serde_json::Map::serialize(&fields.unwrap_or_default(), serializer)
    }
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct WeightsJson {
    passing: u16,
    warning: u16,
}

impl WeightsJson {
    fn new(service: &ServiceInstance) -> WeightsJson {
        WeightsJson { passing: service.weights.passing, warning: service.weights.warning }
    }
}

/// The tagged addresses of an instance.
#[derive(Clone, Copy, Debug)]
struct TaggedAddressesJson<'a> {
    tagged: &'a BTreeMap<String, Endpoint>,
    /// The instance's own address, with the LAN and WAN tags under which Consul's agents list it.
    /// Set only if the address is an IP address. An entry in `tagged` with the same tag takes
    /// precedence.
    own: Option<([&'static str; 2], EndpointJson<'a>)>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct EndpointJson<'a> {
    address: &'a str,
    port: u16,
}

impl<'a> TaggedAddressesJson<'a> {
    fn new(instance: &'a InstanceView) -> TaggedAddressesJson<'a> {
        let ServiceInstance { address, port, tagged_addresses: tagged, .. } = &instance.service;
        let has_agent = instance.owner == instance.node.name;
        let tags = match address.parse() {
            Ok(IpAddr::V4(_)) if has_agent => Some(["lan_ipv4", "wan_ipv4"]),
            Ok(IpAddr::V6(_)) if has_agent => Some(["lan_ipv6", "wan_ipv6"]),
            Ok(_) | Err(_) => None,
        };
        TaggedAddressesJson {
            tagged,
            own: tags.map(|tags| (tags, EndpointJson { address, port: *port })),
        }
    }

    fn is_empty(&self) -> bool {
        self.tagged.is_empty() && self.own.is_none()
    }
}

impl Serialize for TaggedAddressesJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let own = self.own.iter().flat_map(|(tags, own)| tags.iter().map(move |tag| (*tag, *own)));
        let own = own.filter(|(tag, _)| !self.tagged.contains_key(*tag));
        let tagged = self.tagged.iter().map(|(tag, Endpoint { address, port })| {
            (tag.as_str(), EndpointJson { address, port: *port })
        });
        serializer.collect_map(tagged.chain(own))
    }
}
