//! Interprets the name in a query.
//!
//! A name is split at its last keyword (`service`, `node` or `addr`). The labels before the keyword
//! identify the service, host or address, and the labels after it are the datacenter and the
//! domain. A label can contain any bytes, and a registered name or tag can contain any text. A name
//! or tag with dots may span several labels where that is unambiguous.

use crate::zone::{KEYWORDS, Zone};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The meaning of a queried name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LookupTarget {
    /// The domain itself.
    Domain,
    /// The name server of the domain: this agent.
    NameServer,
    /// An empty non-terminal: a name that has no records itself, but has other names below it.
    EmptyNonTerminal,
    /// The instances of a service.
    Service(ServiceQuestion),
    /// A host, by its lowercase name.
    Node(String),
    /// An address that the name itself encodes.
    Address(IpAddr),
    /// A reverse lookup of the hosts with an address.
    Reverse(IpAddr),
    /// A name in another datacenter, with that datacenter's name.
    OtherDatacenter(String),
    /// A name that cannot exist.
    Nothing,
}

/// Which instances a name asks for. All texts are in lowercase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServiceQuestion {
    pub name: String,
    /// Only the instances with this tag.
    pub tag: Option<String>,
    /// Only the instances with a port of this name. SRV records then have that port.
    pub port_name: Option<String>,
}

/// A name that this server is responsible for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResolvedQuestion {
    pub target: LookupTarget,
    /// The index of the configured domain that contains the name, and the number of labels before
    /// that domain. `None` for reverse lookups, which are outside the configured domains.
    pub zone: Option<(usize, usize)>,
}

/// Interprets a name. `None` if it is neither in one of the domains nor a reverse lookup.
pub(crate) fn interpret_name(
    labels: &[&[u8]],
    zones: &[Zone],
    datacenter: &str,
) -> Option<ResolvedQuestion> {
    let ends_with = |end: &[String]| {
        let start = labels.len().checked_sub(end.len())?;
        let is_end = labels[start..].iter().zip(end).all(|(label, end)| label_equals(label, end));
        is_end.then_some(start)
    };
    // One domain may be inside the other, so the longest match wins.
    let found =
        zones.iter().enumerate().filter_map(|(at, zone)| Some((ends_with(&zone.labels)?, at)));
    if let Some((start, at)) = found.min() {
        return Some(ResolvedQuestion {
            target: parse_name_in_domain(&labels[..start], datacenter),
            zone: Some((at, start)),
        });
    }
    let [before @ .., family, arpa] = labels else { return None };
    if !label_equals(arpa, "arpa") {
        return None;
    }
    let asked = if label_equals(family, "in-addr") {
        parse_reverse_labels(before, 4, 10, 255).map(|parts| parts.map(|bytes| address_v4(&bytes)))
    } else if label_equals(family, "ip6") {
        parse_reverse_labels(before, 32, 16, 15)
            .map(|parts| parts.map(|digits| address_v6(&digits)))
    } else {
        return None;
    };
    let name = match asked {
        Some(Some(address)) => LookupTarget::Reverse(address),
        Some(None) => LookupTarget::EmptyNonTerminal,
        None => LookupTarget::Nothing,
    };
    Some(ResolvedQuestion { target: name, zone: None })
}

/// Interprets the labels before the domain.
fn parse_name_in_domain(labels: &[&[u8]], datacenter: &str) -> LookupTarget {
    let keyword = |label: &&[u8]| KEYWORDS.into_iter().find(|keyword| label_equals(label, keyword));
    let divided = labels.iter().enumerate().rev().find_map(|(at, l)| Some((at, keyword(l)?)));
    let Some((at, keyword)) = divided else { return parse_without_keyword(labels, datacenter) };
    let before = &labels[..at];
    let (port_name, behind) = split_port_name(&labels[at + 1..]);
    if port_name.is_some() && keyword != "service" {
        return LookupTarget::Nothing;
    }
    match parse_datacenter_labels(behind, datacenter) {
        // An `addr` name resolves the same way in every datacenter.
        DatacenterMatch::Elsewhere if keyword != "addr" => return remote_datacenter_name(behind),
        DatacenterMatch::Nowhere => return LookupTarget::Nothing,
        DatacenterMatch::Here | DatacenterMatch::Elsewhere => {}
    }
    match (keyword, before) {
        (_, []) => LookupTarget::EmptyNonTerminal,
        ("service", _) => parse_service_labels(before, port_name),
        ("node", _) => join_labels(before).map_or(LookupTarget::Nothing, LookupTarget::Node),
        (_, [digits]) => {
            parse_hex_address(digits).map_or(LookupTarget::Nothing, LookupTarget::Address)
        }
        _ => LookupTarget::Nothing,
    }
}

/// Separates `NAME.port` from the labels of the datacenter. Either may come first.
fn split_port_name<'a>(labels: &'a [&'a [u8]]) -> (Option<&'a [u8]>, &'a [&'a [u8]]) {
    match labels {
        [name, keyword, rest @ ..] if label_equals(keyword, "port") => (Some(name), rest),
        [rest @ .., name, keyword] if label_equals(keyword, "port") => (Some(name), rest),
        _ => (None, labels),
    }
}

/// The result for a name in another datacenter. The first of `labels` is that datacenter's name.
fn remote_datacenter_name(labels: &[&[u8]]) -> LookupTarget {
    join_labels(&labels[..1]).map_or(LookupTarget::Nothing, LookupTarget::OtherDatacenter)
}

/// Interprets a name that has no keyword. Such a name either omits `service` or is an empty
/// non-terminal.
fn parse_without_keyword(labels: &[&[u8]], datacenter: &str) -> LookupTarget {
    match labels {
        [] => LookupTarget::Domain,
        [label] if label_equals(label, "ns") => LookupTarget::NameServer,
        [[b'_', ..], [b'_', ..], behind @ ..] => {
            match parse_datacenter_labels(behind, datacenter) {
                DatacenterMatch::Here => parse_service_labels(&labels[..2], None),
                DatacenterMatch::Elsewhere => remote_datacenter_name(behind),
                DatacenterMatch::Nowhere => LookupTarget::Nothing,
            }
        }
        [[b'_', ..], behind @ ..]
            if parse_datacenter_labels(behind, datacenter) == DatacenterMatch::Here =>
        {
            LookupTarget::EmptyNonTerminal
        }
        [label] if label_equals(label, "dc") => LookupTarget::EmptyNonTerminal,
        _ if parse_datacenter_labels(labels, datacenter) == DatacenterMatch::Here => {
            LookupTarget::EmptyNonTerminal
        }
        [_, dc] if label_equals(dc, "dc") => remote_datacenter_name(labels),
        _ if is_suffix_with_port(labels) => LookupTarget::EmptyNonTerminal,
        _ => LookupTarget::Nothing,
    }
}

/// Whether a name that asks for a named port can end with these labels. Some resolvers query each
/// suffix in turn, and stop at the first that does not exist.
fn is_suffix_with_port(labels: &[&[u8]]) -> bool {
    let rest = match labels {
        [keyword, rest @ ..] if label_equals(keyword, "port") => rest,
        _ => match split_port_name(labels) {
            (Some(_), rest) => rest,
            (None, _) => return false,
        },
    };
    match rest {
        [] | [_] => true,
        [_, keyword] => label_equals(keyword, "dc"),
        _ => false,
    }
}

/// Parses `SERVICE`, `TAG.SERVICE`, or `_SERVICE._TAG` as in RFC 2782. The protocols `_tcp` and
/// `_udp` do not count as tags.
fn parse_service_labels(labels: &[&[u8]], port_name: Option<&[u8]>) -> LookupTarget {
    let (name, tag) = match labels {
        [[b'_', name @ ..], [b'_', tag @ ..]] if !name.is_empty() => {
            let is_protocol = label_equals(tag, "tcp") || label_equals(tag, "udp");
            (
                join_labels(&[name]),
                if is_protocol { Some(None) } else { join_labels(&[tag]).map(Some) },
            )
        }
        [name] => (join_labels(&[name]), Some(None)),
        [tag @ .., name] => (join_labels(&[name]), join_labels(tag).map(Some)),
        [] => (None, None),
    };
    let port_name = port_name.map_or(Some(None), |label| join_labels(&[label]).map(Some));
    match (name, tag, port_name) {
        (Some(name), Some(tag), Some(port_name)) => {
            LookupTarget::Service(ServiceQuestion { name, tag, port_name })
        }
        _ => LookupTarget::Nothing,
    }
}

/// The datacenter that a name refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DatacenterMatch {
    Here,
    Elsewhere,
    /// The labels are not a valid datacenter part.
    Nowhere,
}

/// Parses the labels between the keyword and the domain: none, `DC` or `DC.dc`.
fn parse_datacenter_labels(labels: &[&[u8]], datacenter: &str) -> DatacenterMatch {
    match labels {
        [] => DatacenterMatch::Here,
        [dc] if label_equals(dc, datacenter) => DatacenterMatch::Here,
        [dc, keyword] if label_equals(keyword, "dc") && label_equals(dc, datacenter) => {
            DatacenterMatch::Here
        }
        [_] => DatacenterMatch::Elsewhere,
        [_, keyword] if label_equals(keyword, "dc") => DatacenterMatch::Elsewhere,
        _ => DatacenterMatch::Nowhere,
    }
}

/// Parses an address that is written in hexadecimal digits.
fn parse_hex_address(digits: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(digits).ok().filter(|_| digits.iter().all(u8::is_ascii_hexdigit))?;
    match digits.len() {
        8 => u32::from_str_radix(text, 16).ok().map(|bits| Ipv4Addr::from(bits).into()),
        32 => u128::from_str_radix(text, 16).ok().map(|bits| Ipv6Addr::from(bits).into()),
        _ => None,
    }
}

/// Parses the labels of a reverse lookup into numbers, in address order. Returns `Some(None)` if
/// there are fewer than `count` labels, and `None` if the name is invalid.
fn parse_reverse_labels(
    labels: &[&[u8]],
    count: usize,
    radix: u32,
    max: u32,
) -> Option<Option<Vec<u8>>> {
    let number = |label: &&[u8]| {
        let text =
            str::from_utf8(label).ok().filter(|_| label.iter().all(u8::is_ascii_hexdigit))?;
        let number = u32::from_str_radix(text, radix).ok().filter(|number| *number <= max)?;
        // Accept only the canonical form: another spelling of the same number is a different name.
        let is_short = text.len() == 1 || (radix == 10 && !text.starts_with('0'));
        is_short.then_some(number as u8)
    };
    let numbers: Vec<u8> = labels.iter().rev().map(number).collect::<Option<_>>()?;
    (numbers.len() <= count).then(|| (numbers.len() == count).then_some(numbers))
}

fn address_v4(bytes: &[u8]) -> IpAddr {
    let bits = bytes.iter().fold(0_u32, |bits, byte| bits << 8 | u32::from(*byte));
    Ipv4Addr::from(bits).into()
}

fn address_v6(digits: &[u8]) -> IpAddr {
    let bits = digits.iter().fold(0_u128, |bits, digit| bits << 4 | u128::from(*digit));
    Ipv6Addr::from(bits).into()
}

/// Joins labels into a lowercase registered name. `None` if they are not UTF-8.
fn join_labels(labels: &[&[u8]]) -> Option<String> {
    let mut text = String::from_utf8(labels.join(&b'.')).ok()?;
    text.make_ascii_lowercase();
    Some(text)
}

fn label_equals(label: &[u8], word: &str) -> bool {
    label.eq_ignore_ascii_case(word.as_bytes())
}
