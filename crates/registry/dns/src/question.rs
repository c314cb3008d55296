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
pub(crate) enum Asked {
    /// The domain itself.
    Domain,
    /// The name server of the domain: this agent.
    NameServer,
    /// An empty non-terminal: a name that has no records itself, but has other names below it.
    Above,
    /// The instances of a service, optionally only those with a tag. Both are in lowercase.
    Service { name: String, tag: Option<String> },
    /// A host, by its lowercase name.
    Node(String),
    /// An address that the name itself encodes.
    Address(IpAddr),
    /// A reverse lookup of the hosts with an address.
    Reverse(IpAddr),
    /// A name in another datacenter, with that datacenter's name.
    Elsewhere(String),
    /// A name that cannot exist.
    Nothing,
}

/// A name that this server is responsible for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    pub asked: Asked,
    /// The index of the configured domain that contains the name, and the number of labels before
    /// that domain. `None` for reverse lookups, which are outside the configured domains.
    pub zone: Option<(usize, usize)>,
}

/// Interprets a name. `None` if it is neither in one of the domains nor a reverse lookup.
pub(crate) fn read(labels: &[&[u8]], zones: &[Zone], datacenter: &str) -> Option<Question> {
    let ends_with = |end: &[String]| {
        let start = labels.len().checked_sub(end.len())?;
        let is_end = labels[start..].iter().zip(end).all(|(label, end)| is(label, end));
        is_end.then_some(start)
    };
    // One domain may be inside the other, so the longest match wins.
    let found =
        zones.iter().enumerate().filter_map(|(at, zone)| Some((ends_with(&zone.labels)?, at)));
    if let Some((start, at)) = found.min() {
        return Some(Question {
            asked: inside(&labels[..start], datacenter),
            zone: Some((at, start)),
        });
    }
    let [before @ .., family, arpa] = labels else { return None };
    if !is(arpa, "arpa") {
        return None;
    }
    let asked = if is(family, "in-addr") {
        reverse(before, 4, 10, 255).map(|parts| parts.map(|bytes| address_v4(&bytes)))
    } else if is(family, "ip6") {
        reverse(before, 32, 16, 15).map(|parts| parts.map(|digits| address_v6(&digits)))
    } else {
        return None;
    };
    let asked = match asked {
        Some(Some(address)) => Asked::Reverse(address),
        Some(None) => Asked::Above,
        None => Asked::Nothing,
    };
    Some(Question { asked, zone: None })
}

/// Interprets the labels before the domain.
fn inside(labels: &[&[u8]], datacenter: &str) -> Asked {
    let keyword = |label: &&[u8]| KEYWORDS.into_iter().find(|keyword| is(label, keyword));
    let divided = labels.iter().enumerate().rev().find_map(|(at, l)| Some((at, keyword(l)?)));
    let Some((at, keyword)) = divided else { return without_keyword(labels, datacenter) };
    let (before, behind) = (&labels[..at], &labels[at + 1..]);
    match place(behind, datacenter) {
        // An `addr` name resolves the same way in every datacenter.
        DatacenterMatch::Elsewhere if keyword != "addr" => return elsewhere(behind),
        DatacenterMatch::Nowhere => return Asked::Nothing,
        DatacenterMatch::Here | DatacenterMatch::Elsewhere => {}
    }
    match (keyword, before) {
        (_, []) => Asked::Above,
        ("service", _) => service(before),
        ("node", _) => text(before).map_or(Asked::Nothing, Asked::Node),
        (_, [digits]) => address(digits).map_or(Asked::Nothing, Asked::Address),
        _ => Asked::Nothing,
    }
}

/// The result for a name in another datacenter. The first of `labels` is that datacenter's name.
fn elsewhere(labels: &[&[u8]]) -> Asked {
    text(&labels[..1]).map_or(Asked::Nothing, Asked::Elsewhere)
}

/// Interprets a name that has no keyword. Such a name either omits `service` or is an empty
/// non-terminal.
fn without_keyword(labels: &[&[u8]], datacenter: &str) -> Asked {
    match labels {
        [] => Asked::Domain,
        [label] if is(label, "ns") => Asked::NameServer,
        [[b'_', ..], [b'_', ..], behind @ ..] => match place(behind, datacenter) {
            DatacenterMatch::Here => service(&labels[..2]),
            DatacenterMatch::Elsewhere => elsewhere(behind),
            DatacenterMatch::Nowhere => Asked::Nothing,
        },
        [[b'_', ..], behind @ ..] if place(behind, datacenter) == DatacenterMatch::Here => {
            Asked::Above
        }
        [label] if is(label, "dc") => Asked::Above,
        _ if place(labels, datacenter) == DatacenterMatch::Here => Asked::Above,
        [_, dc] if is(dc, "dc") => elsewhere(labels),
        _ => Asked::Nothing,
    }
}

/// Parses `SERVICE`, `TAG.SERVICE`, or `_SERVICE._TAG` as in RFC 2782. The protocols `_tcp` and
/// `_udp` do not count as tags.
fn service(labels: &[&[u8]]) -> Asked {
    let (name, tag) = match labels {
        [[b'_', name @ ..], [b'_', tag @ ..]] if !name.is_empty() => {
            let is_protocol = is(tag, "tcp") || is(tag, "udp");
            (text(&[name]), if is_protocol { Some(None) } else { text(&[tag]).map(Some) })
        }
        [name] => (text(&[name]), Some(None)),
        [tag @ .., name] => (text(&[name]), text(tag).map(Some)),
        [] => (None, None),
    };
    match (name, tag) {
        (Some(name), Some(tag)) => Asked::Service { name, tag },
        _ => Asked::Nothing,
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
fn place(labels: &[&[u8]], datacenter: &str) -> DatacenterMatch {
    match labels {
        [] => DatacenterMatch::Here,
        [dc] if is(dc, datacenter) => DatacenterMatch::Here,
        [dc, keyword] if is(keyword, "dc") && is(dc, datacenter) => DatacenterMatch::Here,
        [_] => DatacenterMatch::Elsewhere,
        [_, keyword] if is(keyword, "dc") => DatacenterMatch::Elsewhere,
        _ => DatacenterMatch::Nowhere,
    }
}

/// Parses an address that is written in hexadecimal digits.
fn address(digits: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(digits).ok().filter(|_| digits.iter().all(u8::is_ascii_hexdigit))?;
    match digits.len() {
        8 => u32::from_str_radix(text, 16).ok().map(|bits| Ipv4Addr::from(bits).into()),
        32 => u128::from_str_radix(text, 16).ok().map(|bits| Ipv6Addr::from(bits).into()),
        _ => None,
    }
}

/// Parses the labels of a reverse lookup into numbers, in address order. Returns `Some(None)` if
/// there are fewer than `count` labels, and `None` if the name is invalid.
fn reverse(labels: &[&[u8]], count: usize, radix: u32, max: u32) -> Option<Option<Vec<u8>>> {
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
fn text(labels: &[&[u8]]) -> Option<String> {
    let mut text = String::from_utf8(labels.join(&b'.')).ok()?;
    text.make_ascii_lowercase();
    Some(text)
}

fn is(label: &[u8], word: &str) -> bool {
    label.eq_ignore_ascii_case(word.as_bytes())
}
