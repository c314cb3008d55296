//! Expands address templates such as `{{ GetInterfaceIP "eth0" }}`.
//!
//! A template is text with pipelines in double braces. Variables, conditions and loops are errors.
//! Source: the template functions of HashiCorp's go-sockaddr.

use crate::config::network::{HostEnvironment, Interface, IpNetwork};
use std::cmp::Ordering;

/// One address of an interface.
type InterfaceAddress<'a> = (&'a Interface, IpNetwork);

/// What one command of a pipeline passes to the next.
enum PipelineValue<'a> {
    Addresses(Vec<InterfaceAddress<'a>>),
    Text(String),
}

/// Replaces each pipeline in `text` by its result.
pub(crate) fn expand_templates(mut text: &str, host: &HostEnvironment) -> Result<String, String> {
    let mut out = String::new();
    while let Some((before, rest)) = text.split_once("{{") {
        let (action, after) = rest.split_once("}}").ok_or("`{{` is not closed")?;
        out += if action.starts_with("- ") { before.trim_end() } else { before };
        text = if action.ends_with(" -") { after.trim_start() } else { after };
        let action = action.trim_prefix("- ");
        out += &eval_pipeline(action.trim_suffix(" -"), host)?;
    }
    Ok(out + text)
}

fn eval_pipeline(action: &str, host: &HostEnvironment) -> Result<String, String> {
    let commands = split_commands(action)?;
    let mut value = eval_first_command(&commands[0], host)?;
    for command in &commands[1..] {
        let PipelineValue::Addresses(addresses) = value else {
            return Err("a command follows a result that is already text".to_owned());
        };
        value = eval_piped_command(command, addresses)?;
    }
    match value {
        PipelineValue::Text(text) => Ok(text),
        PipelineValue::Addresses(_) => Err("the pipeline must end with attr or join".to_owned()),
    }
}

/// Splits a pipeline into at least one command, and each command into words.
fn split_commands(action: &str) -> Result<Vec<Vec<String>>, String> {
    let (mut commands, mut words) = (Vec::new(), Vec::new());
    let mut rest = action.trim_start();
    while let Some(first) = rest.chars().next() {
        if first == '|' {
            commands.push(std::mem::take(&mut words));
            rest = &rest[1..];
        } else if first == '"' || first == '`' {
            let (word, after) = rest[1..].split_once(first).ok_or("a string is not closed")?;
            words.push(if first == '"' { word.replace("\\\\", "\\") } else { word.to_owned() });
            rest = after;
        } else {
            let end = rest.find(|c: char| c.is_whitespace() || c == '|').unwrap_or(rest.len());
            words.push(rest[..end].to_owned());
            rest = &rest[end..];
        }
        rest = rest.trim_start();
    }
    commands.push(words);
    Ok(commands)
}

fn eval_first_command<'a>(
    command: &[String],
    host: &'a HostEnvironment,
) -> Result<PipelineValue<'a>, String> {
    let of = |i: &'a Interface| i.addresses.iter().map(move |network| (i, *network));
    let mut all: Vec<InterfaceAddress<'a>> = host.interfaces.iter().flat_map(of).collect();
    let words: Vec<&str> = command.iter().map(String::as_str).collect();
    match words[..] {
        ["GetAllInterfaces"] => {}
        ["GetDefaultInterfaces"] => all.retain(|(interface, _)| interface.has_default_route),
        ["GetPrivateInterfaces" | "GetPrivateIP" | "GetPrivateIPs"] => {
            all.retain(|a| is_usable(a) && is_in_networks(a, PRIVATE_NETWORKS));
            sort_addresses(&mut all, "default,type,size")?;
        }
        ["GetPublicInterfaces" | "GetPublicIP" | "GetPublicIPs"] => {
            all.retain(|a| is_usable(a) && !is_in_networks(a, PRIVATE_NETWORKS));
            sort_addresses(&mut all, "default,type,size")?;
        }
        ["GetInterfaceIP" | "GetInterfaceIPs", name] => {
            all = filter_addresses(all, "include", "name", name)?;
            all.retain(|a| words[0] == "GetInterfaceIPs" || !is_in_networks(a, NOT_FORWARDABLE));
            sort_addresses(&mut all, "type,size")?;
        }
        _ => return Err(unsupported_message("command", &words.join(" "))),
    }
    if words[0].ends_with("Interfaces") {
        return Ok(PipelineValue::Addresses(all));
    }
    if words[0].ends_with("IP") {
        all.truncate(1);
    }
    join_attribute(&all, "address", " ")
}

fn eval_piped_command<'a>(
    command: &[String],
    mut all: Vec<InterfaceAddress<'a>>,
) -> Result<PipelineValue<'a>, String> {
    let words: Vec<&str> = command.iter().map(String::as_str).collect();
    let count = |text: &str| text.parse::<usize>().map_err(|_| unsupported_message("count", text));
    match words[..] {
        [verb @ ("include" | "exclude"), by, wanted] => {
            all = filter_addresses(all, verb, by, wanted)?
        }
        ["sort", keys] => sort_addresses(&mut all, keys)?,
        ["limit", limit] => all.truncate(count(limit)?),
        ["offset", offset] => all = all.split_off(count(offset)?.min(all.len())),
        ["unique", "name"] => all.dedup_by(|a, b| a.0.name == b.0.name),
        ["unique", "address"] => all.dedup_by_key(|a| a.1.address),
        ["attr", name] => return join_attribute(&all[..all.len().min(1)], name, ""),
        ["join", name, separator] => return join_attribute(&all, name, separator),
        _ => return Err(unsupported_message("command", &words.join(" "))),
    }
    Ok(PipelineValue::Addresses(all))
}

fn join_attribute<'a>(
    all: &[InterfaceAddress<'a>],
    name: &str,
    separator: &str,
) -> Result<PipelineValue<'a>, String> {
    let texts: Result<Vec<String>, String> =
        all.iter().map(|a| address_attribute(a, name)).collect();
    Ok(PipelineValue::Text(texts?.join(separator)))
}

fn address_attribute(
    (interface, network): &InterfaceAddress<'_>,
    name: &str,
) -> Result<String, String> {
    match name {
        "address" => Ok(network.address.to_string()),
        "name" => Ok(interface.name.clone()),
        _ => Err(unsupported_message("attribute", name)),
    }
}

fn filter_addresses<'a>(
    all: Vec<InterfaceAddress<'a>>,
    verb: &str,
    by: &str,
    wanted: &str,
) -> Result<Vec<InterfaceAddress<'a>>, String> {
    let pattern = matches!(by, "name" | "address").then(|| {
        let mut builder = regex::bytes::RegexBuilder::new(wanted);
        builder.unicode(false).size_limit(PATTERN_SIZE_MAX_BYTES).nest_limit(16).build()
    });
    let pattern =
        pattern.transpose().map_err(|_| unsupported_message("regular expression", wanted))?;
    let mut selected = Vec::new();
    for address in all {
        let is_match = if let Some(pattern) = &pattern {
            pattern.is_match(address_attribute(&address, by)?.as_bytes())
        } else {
            let results = wanted.split('|').map(|one| matches_selector(&address, by, one.trim()));
            let results = results.collect::<Result<Vec<bool>, String>>()?;
            if by.starts_with("flag") { !results.contains(&false) } else { results.contains(&true) }
        };
        if is_match == (verb == "include") {
            selected.push(address);
        }
    }
    Ok(selected)
}

fn matches_selector(
    address: &InterfaceAddress<'_>,
    by: &str,
    wanted: &str,
) -> Result<bool, String> {
    let (interface, network) = address;
    let has_flag = |name: &str| interface.flags.iter().any(|flag| flag == name);
    let by = if by == "flag" { "flags" } else { by };
    Ok(match (by, wanted.to_ascii_lowercase().as_str()) {
        ("network", _) => {
            let outer =
                IpNetwork::parse(wanted).ok_or_else(|| unsupported_message("network", wanted))?;
            outer.contains(network.address) && outer.prefix_length <= network.prefix_length
        }
        ("size", size) => network.prefix_length.to_string() == size,
        ("type", "ip") => true,
        ("type", "ipv4") => network.address.is_ipv4(),
        ("type", "ipv6") => network.address.is_ipv6(),
        ("rfc", "1918") => is_in_networks(address, "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16"),
        ("rfc", "4193") => is_in_networks(address, "fc00::/7"),
        ("rfc", "6598") => is_in_networks(address, "100.64.0.0/10"),
        ("rfc", "6890") => {
            is_in_networks(address, PRIVATE_NETWORKS) || is_in_networks(address, NOT_FORWARDABLE)
        }
        ("flags", "forwardable") => !is_in_networks(address, NOT_FORWARDABLE),
        ("flags", "link-local unicast") => is_in_networks(address, LINK_LOCAL),
        ("flags", "global unicast") => {
            !is_in_networks(address, LINK_LOCAL) && !network.address.is_loopback()
        }
        ("flags", "down") => !has_flag("up"),
        ("flags", flag @ ("up" | "broadcast" | "loopback" | "multicast" | "point-to-point")) => {
            has_flag(flag)
        }
        _ => return Err(unsupported_message("selector", &format!("{by} {wanted}"))),
    })
}

/// Sorts by a comma-separated list of sort keys. A minus sign before a key reverses the order for
/// that key.
fn sort_addresses(all: &mut [InterfaceAddress<'_>], keys: &str) -> Result<(), String> {
    for key in keys.rsplit(',').map(str::trim) {
        let compare: fn(&InterfaceAddress<'_>, &InterfaceAddress<'_>) -> Ordering =
            match key.trim_start_matches(['+', '-']) {
                "address" => |a, b| a.1.address.cmp(&b.1.address),
                "default" => |a, b| b.0.has_default_route.cmp(&a.0.has_default_route),
                "name" => |a, b| a.0.name.cmp(&b.0.name),
                "private" => |a, b| {
                    is_in_networks(b, PRIVATE_NETWORKS).cmp(&is_in_networks(a, PRIVATE_NETWORKS))
                },
                "size" => |a, b| {
                    let size = |n: IpNetwork| (n.address.is_ipv6(), n.prefix_length);
                    size(a.1).cmp(&size(b.1))
                },
                "type" => |a, b| a.1.address.is_ipv6().cmp(&b.1.address.is_ipv6()),
                _ => return Err(unsupported_message("sort key", key)),
            };
        all.sort_by(|a, b| if key.starts_with('-') { compare(b, a) } else { compare(a, b) });
    }
    Ok(())
}

fn is_usable(address: &InterfaceAddress<'_>) -> bool {
    address.0.flags.iter().any(|flag| flag == "up") && !is_in_networks(address, NOT_FORWARDABLE)
}

fn is_in_networks(address: &InterfaceAddress<'_>, networks: &str) -> bool {
    let mut networks = networks.split(' ').filter_map(IpNetwork::parse);
    networks.any(|network| network.contains(address.1.address))
}

fn unsupported_message(what: &str, text: &str) -> String {
    format!("unsupported {what} `{text}`")
}

/// The special-purpose networks of RFC 6890 that routers forward.
const PRIVATE_NETWORKS: &str = "10.0.0.0/8 100.64.0.0/10 172.16.0.0/12 192.88.99.0/24 192.168.0.0/16 \
    198.18.0.0/15 64:ff9b::/96 100::/64 2002::/16 fc00::/7";
/// The special-purpose networks of RFC 6890 that routers do not forward.
const NOT_FORWARDABLE: &str = "0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 192.0.0.0/24 192.0.2.0/24 \
    198.51.100.0/24 203.0.113.0/24 240.0.0.0/4 ::/127 2001::/23 2001:db8::/32 fe80::/10";
const LINK_LOCAL: &str = "169.254.0.0/16 fe80::/10";
/// The memory limit for one compiled pattern. Patterns for interface names are tiny.
const PATTERN_SIZE_MAX_BYTES: usize = 64 << 10;
