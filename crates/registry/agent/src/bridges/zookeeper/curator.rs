//! Curator's layout: `BASE/SERVICE/ID`, with the JSON of a `ServiceInstance` as data.
//!
//! Spring Cloud may register a service under a name that contains slashes. The parent znodes of
//! instances can hold arbitrary data: Curator writes a client's address there.

use crate::bridges::zookeeper::plan::{
    DiscoveredInstance, ExportedZnode, ParsedZnode, add_meta_pair,
};
use percent_encoding::percent_encode_byte;
use quorate_client::{Instance, Json, ServiceType, UriSpec};
use registry::model::ServiceInstance;
use registry::view;

/// Interprets a znode. `path` is relative to the base path.
pub(crate) fn parse_znode(path: &str, data: &[u8]) -> ParsedZnode {
    let Some((service, id)) = path.rsplit_once('/') else { return ParsedZnode::Nothing };
    if id.starts_with(BRIDGED_ID_PREFIX) {
        return ParsedZnode::Bridged;
    }
    if data.first() != Some(&b'{') {
        return ParsedZnode::Nothing;
    }
    match Instance::from_json(data) {
        Ok(instance) => to_discovered_instance(path, service, &instance)
            .map(Box::new)
            .map_or_else(ParsedZnode::Unreadable, ParsedZnode::Discovered),
        Err(why) => ParsedZnode::Unreadable(why),
    }
}

fn to_discovered_instance(
    path: &str,
    name: &str,
    instance: &Instance,
) -> Result<DiscoveredInstance, String> {
    let address = instance.address.clone().filter(|address| !address.is_empty());
    let port = instance.port.or(instance.ssl_port).unwrap_or(0);
    let mut service = ServiceInstance {
        name: name.to_owned(),
        address: address.ok_or("the instance has no address")?,
        port: port.try_into().map_err(|_| format!("{port} is not a valid port"))?,
        ..ServiceInstance::default()
    };
    if let Some(port) = instance.ssl_port {
        add_meta_pair(&mut service, "ssl-port", &port.to_string());
    }
    if let Json::Object(pairs) = &instance.payload["metadata"] {
        for (key, value) in pairs {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            add_meta_pair(&mut service, key, &text);
        }
    }
    if !instance.payload.is_null() {
        add_meta_pair(&mut service, PAYLOAD_META_KEY, &instance.payload.to_string());
    }
    Ok(DiscoveredInstance { id: path.to_owned(), service, is_enabled: instance.is_enabled() })
}

/// The znode that represents an instance of the registry. `None` if the service's name is not valid
/// in a znode path.
pub(crate) fn export_instance(instance: &view::InstanceView) -> Option<ExportedZnode> {
    let name = &instance.service.name;
    let is_name = |name: &str| !["", ".", ".."].contains(&name);
    if !name.split('/').all(is_name) || name.chars().any(char::is_control) {
        return None;
    }
    let id = format!(
        "{BRIDGED_ID_PREFIX}{}~{}",
        encode_name_part(&instance.node.name),
        encode_name_part(&instance.id)
    );
    let payload = instance.service.meta.get(PAYLOAD_META_KEY);
    let payload = payload.and_then(|payload| serde_json::from_str(payload).ok());
    let mut written = Instance::new(name, &id)
        .at(instance.address(), instance.service.port)
        .payload(payload.unwrap_or(Json::Null));
    // Use the static service type, because the znode outlives the session of the agent that writes
    // it. The znode must persist so that another agent can take over the bridge.
    written.service_type = ServiceType::Static;
    // Spring Cloud needs the URI spec to build an address.
    written.uri_spec = Some(UriSpec::new("{scheme}://{address}:{port}"));
    Some(ExportedZnode { path: format!("{name}/{id}"), data: written.to_json() })
}

/// Percent-encodes a string for use in a znode name.
fn encode_name_part(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_.:@+= ".contains(c);
    let mut name = String::new();
    for c in text.chars() {
        if is_plain(c) {
            name.push(c);
        } else {
            name.extend(c.encode_utf8(&mut [0; 4]).bytes().map(percent_encode_byte));
        }
    }
    name
}

/// The prefix of the instance ids that the bridge assigns.
const BRIDGED_ID_PREFIX: &str = "quorate~";
/// The metadata key that holds Curator's payload.
const PAYLOAD_META_KEY: &str = "payload";

#[cfg(test)]
mod tests {
    use super::{encode_name_part, parse_znode};
    use crate::bridges::zookeeper::plan::ParsedZnode;

    /// An instance as Spring Cloud registers it.
    const SPRING: &str = r#"{"name":"shop","id":"6d4e","address":"10.0.0.7","port":8005,"sslPort":null,"payload":{"@class":"org.springframework.cloud.zookeeper.discovery.ZookeeperInstance","id":"application-1","name":"shop","metadata":{"zone":"a","a key":"x"}},"registrationTimeUTC":1610116500446,"serviceType":"DYNAMIC","uriSpec":{"parts":[]}}"#;

    #[test]
    fn instances_are_read_with_their_metadata() {
        let ParsedZnode::Discovered(instance) = parse_znode("shop/6d4e", SPRING.as_bytes()) else {
            panic!("it is one")
        };
        let service = &instance.service;
        assert_eq!((&*instance.id, instance.is_enabled), ("shop/6d4e", true));
        assert_eq!((&*service.name, &*service.address, service.port), ("shop", "10.0.0.7", 8005));
        let keys: Vec<&str> = service.meta.keys().map(|key| &**key).collect();
        assert_eq!(keys, ["payload", "zone"], "keys that no client of Consul takes are left out");
        let down = SPRING.replace("\"zone\":\"a\"", "\"instance_status\":\"OUT_OF_SERVICE\"");
        let ParsedZnode::Discovered(instance) = parse_znode("a/shop/1", down.as_bytes()) else {
            panic!("it is one")
        };
        assert_eq!((&*instance.service.name, instance.is_enabled), ("a/shop", false));
    }

    #[test]
    fn parent_znodes_are_ignored_and_invalid_instances_report_a_reason() {
        assert!(matches!(parse_znode("shop", SPRING.as_bytes()), ParsedZnode::Nothing));
        assert!(matches!(parse_znode("a/shop", b"10.0.0.7"), ParsedZnode::Nothing));
        assert!(matches!(parse_znode("shop/quorate~a~b", SPRING.as_bytes()), ParsedZnode::Bridged));
        for (json, expected) in [
            ("{", "EOF"),
            (r#"{"name":"a","id":"b"}"#, "no address"),
            (r#"{"name":"a","id":"b","address":"c","port":-1}"#, "-1 is not a valid port"),
        ] {
            let ParsedZnode::Unreadable(why) = parse_znode("a/b", json.as_bytes()) else {
                panic!("{json}")
            };
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn any_string_is_escaped_for_a_znode_name() {
        assert_eq!(encode_name_part("web-1"), "web-1");
        assert_eq!(encode_name_part("a/b~ü\0"), "a%2Fb%7Eü%00");
    }
}
