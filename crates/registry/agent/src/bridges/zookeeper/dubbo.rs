//! Dubbo's layout: `BASE/INTERFACE/providers/URL`. The URL holds all information about the
//! provider, and is form-encoded.

use crate::bridges::zookeeper::plan::{
    DiscoveredInstance, ExportedZnode, ParsedZnode, add_meta_pair,
};
use registry::model::{ServiceInstance, Weights};
use registry::view;
use std::collections::BTreeMap;

/// Interprets a znode. `path` is relative to the base path.
pub(crate) fn parse_znode(path: &str) -> ParsedZnode {
    let mut names = path.split('/');
    let (Some(interface), Some("providers"), Some(url), None) =
        (names.next(), names.next(), names.next(), names.next())
    else {
        return ParsedZnode::Nothing;
    };
    let read = url_decode(interface).and_then(|interface| Ok((interface, url_decode(url)?)));
    let instance = read.and_then(|(interface, url)| {
        let url = ProviderUrl::parse(&url)?;
        if url.parameters.contains_key(BRIDGED_PARAMETER) {
            return Ok(None);
        }
        to_discovered_instance(&interface, &url).map(Some)
    });
    match instance {
        Ok(Some(instance)) => ParsedZnode::Discovered(Box::new(instance)),
        Ok(None) => ParsedZnode::Bridged,
        Err(why) => ParsedZnode::Unreadable(why),
    }
}

fn to_discovered_instance(
    interface: &str,
    url: &ProviderUrl<'_>,
) -> Result<DiscoveredInstance, String> {
    let parameter = |key: &str| url.parameters.get(key).copied().unwrap_or_default();
    let weight = match parameter("weight") {
        "" => USUAL_WEIGHT,
        weight => weight.parse::<u32>().map_err(|_| format!("{weight:?} is not a valid weight"))?,
    };
    // The default weight is 1 in the registry and 100 in Dubbo.
    let passing = u16::try_from(weight / USUAL_WEIGHT).unwrap_or(u16::MAX).max(1);
    let mut service = ServiceInstance {
        name: interface.to_owned(),
        address: url.host.to_owned(),
        port: url.port,
        weights: Weights { passing, warning: 1 },
        ..ServiceInstance::default()
    };
    add_meta_pair(&mut service, PROTOCOL_META_KEY, url.protocol);
    for (key, value) in &url.parameters {
        add_meta_pair(&mut service, &format!("{META_KEY_PREFIX}{}", key.replace('.', "_")), value);
    }
    // A restarted provider has a different URL but is the same instance, so the id uses only the
    // parts of the URL that survive a restart.
    let group = match parameter("group") {
        "" => String::new(),
        group => format!("{group}/"),
    };
    let version = match parameter("version") {
        "" => String::new(),
        version => format!(":{version}"),
    };
    let ProviderUrl { protocol, host, port, .. } = url;
    let id = format!("{protocol}://{host}:{port}/{group}{interface}{version}");
    let is_off = parameter("enabled") == "false" || parameter("disabled") == "true" || weight == 0;
    Ok(DiscoveredInstance { id, service, is_enabled: !is_off })
}

/// The znode that represents an instance of the registry. `None` if the instance is not a Dubbo
/// provider.
pub(crate) fn export_instance(instance: &view::InstanceView) -> Option<ExportedZnode> {
    let service = &instance.service;
    let (interface, protocol) = (&service.name, service.meta.get(PROTOCOL_META_KEY)?);
    let own = service.meta.iter().filter(|(key, _)| *key != PROTOCOL_META_KEY);
    let own = own.filter_map(|(key, value)| {
        Some((key.strip_prefix(META_KEY_PREFIX)?.replace('_', "."), value.clone()))
    });
    let weight = u32::from(service.weights.passing) * USUAL_WEIGHT;
    let mut parameters: BTreeMap<String, String> = own.collect();
    for (key, value) in [
        ("category", "providers"),
        ("dynamic", "false"),
        ("interface", interface),
        ("side", "provider"),
        ("weight", &weight.to_string()),
        (BRIDGED_PARAMETER, "true"),
    ] {
        parameters.insert(key.to_owned(), value.to_owned());
    }
    let is_plain = |text: &str| !text.contains(['&', ';', '=']);
    // Drop parameters that contain separator characters. Dubbo cannot write them either.
    parameters.retain(|key, value| is_plain(key) && is_plain(value));
    let parameters: Vec<String> =
        parameters.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let (address, port) = (instance.address(), service.port);
    let url = format!("{protocol}://{address}:{port}/{interface}?{}", parameters.join("&"));
    let path = format!("{}/providers/{}", url_encode(interface), url_encode(&url));
    Some(ExportedZnode { path, data: String::new() })
}

/// The URL of a provider: `PROTOCOL://[USER@]HOST:PORT/PATH?KEY=VALUE&…`.
#[derive(Debug)]
struct ProviderUrl<'a> {
    protocol: &'a str,
    host: &'a str,
    port: u16,
    parameters: BTreeMap<&'a str, &'a str>,
}

impl ProviderUrl<'_> {
    fn parse(url: &str) -> Result<ProviderUrl<'_>, String> {
        let (body, query) = url.split_once('?').unwrap_or((url, ""));
        let (protocol, rest) = body.split_once("://").ok_or("the URL has no protocol")?;
        let authority = rest.split_once('/').map_or(rest, |(authority, _)| authority);
        let place = authority.rsplit_once('@').map_or(authority, |(_, place)| place);
        let (host, port) = place.rsplit_once(':').ok_or("the URL has no port")?;
        if host.is_empty() {
            return Err("the URL has no host".to_owned());
        }
        let port = port.parse().map_err(|_| format!("{port:?} is not a valid port"))?;
        let parameters = query.split(['&', ';']).filter_map(|pair| pair.split_once('='));
        Ok(ProviderUrl { protocol, host, port, parameters: parameters.collect() })
    }
}

/// Encodes like Java's `URLEncoder`.
fn url_encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Decodes like Java's `URLDecoder`, but rejects all malformed escapes and invalid UTF-8.
fn url_decode(text: &str) -> Result<String, String> {
    let malformed =
        "a percent sign is not followed by two hex digits, or the name is not valid UTF-8";
    Ok(consul::percent_decode(text, true).ok_or(malformed)?.into_owned())
}

/// The prefix of the metadata keys that correspond to Dubbo's URL parameters.
const META_KEY_PREFIX: &str = "dubbo-";
/// The metadata key that marks an instance as a Dubbo provider.
const PROTOCOL_META_KEY: &str = "dubbo-protocol";
/// The URL parameter that marks a provider as written by the bridge.
const BRIDGED_PARAMETER: &str = "quorate.bridged";
/// Dubbo's default weight.
const USUAL_WEIGHT: u32 = 100;

#[cfg(test)]
mod tests {
    use super::{parse_znode, url_decode, url_encode};
    use crate::bridges::zookeeper::plan::ParsedZnode;

    /// The znode name under which a Dubbo 2.7 provider registers.
    const PROVIDER: &str = "dubbo%3A%2F%2F10.0.0.7%3A20880%2Fcom.acme.Shop%3Fanyhost%3Dtrue%26application%3Dshop%26deprecated%3Dfalse%26dubbo%3D2.0.2%26dynamic%3Dtrue%26generic%3Dfalse%26group%3Dgold%26interface%3Dcom.acme.Shop%26methods%3Dbuy%2Csell%26pid%3D771%26release%3D2.7.8%26service.name%3DShop%26side%3Dprovider%26timestamp%3D1600000000000%26version%3D1.0%26weight%3D250";

    #[test]
    fn providers_are_read_with_their_parameters() {
        let path = format!("com.acme.Shop/providers/{PROVIDER}");
        let ParsedZnode::Discovered(instance) = parse_znode(&path) else { panic!("it is one") };
        assert_eq!(instance.id, "dubbo://10.0.0.7:20880/gold/com.acme.Shop:1.0");
        let service = &instance.service;
        assert_eq!((&*service.name, &*service.address), ("com.acme.Shop", "10.0.0.7"));
        assert_eq!((service.port, service.weights.passing, instance.is_enabled), (20880, 2, true));
        for (key, value) in [
            ("dubbo-protocol", "dubbo"),
            ("dubbo-version", "1.0"),
            ("dubbo-methods", "buy,sell"),
            ("dubbo-service_name", "Shop"),
        ] {
            assert_eq!(service.meta.get(key).map(|value| &**value), Some(value), "{key}");
        }
        let off = path.replace("weight%3D250", "enabled%3Dfalse");
        assert!(
            matches!(parse_znode(&off), ParsedZnode::Discovered(instance) if !instance.is_enabled)
        );
    }

    #[test]
    fn other_znodes_are_ignored_and_invalid_providers_report_a_reason() {
        for path in ["a", "a/providers", "a/consumers/b", "metadata/a/providers/b/c"] {
            assert!(matches!(parse_znode(path), ParsedZnode::Nothing), "{path}");
        }
        for (url, expected) in [
            ("a", "no protocol"),
            ("a%3A%2F%2Fb%2Fc", "no port"),
            ("a%3A%2F%2F%3A1%2Fc", "no host"),
            ("a%3A%2F%2Fb%3A70000", "\"70000\" is not a valid port"),
            ("a%3", "not followed by two hex digits"),
            ("a%+1", "not followed by two hex digits"),
            ("%FF", "not valid UTF-8"),
        ] {
            let ParsedZnode::Unreadable(why) = parse_znode(&format!("a/providers/{url}")) else {
                panic!("{url}")
            };
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn texts_are_encoded_as_java_does() {
        let text = "a://b:1/c?d=e f&ü*-._~";
        assert_eq!(url_encode(text), "a%3A%2F%2Fb%3A1%2Fc%3Fd%3De+f%26%C3%BC*-._%7E");
        assert_eq!(url_decode(&url_encode(text)).expect("it was encoded"), text);
    }
}
