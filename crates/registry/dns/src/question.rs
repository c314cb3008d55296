//! What a name stands for.
//!
//! The last keyword (`service`, `node` or `addr`) divides a name: behind it are data centre and
//! domain, before it is what is asked for. Labels are any bytes. Registered names and tags are any
//! text; one with dots may be spread over several labels where only one thing can be meant.

use crate::zone::{KEYWORDS, Zone};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// What somebody has asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// The domain itself.
    Domain,
    /// The name server of the domain: this agent.
    NameServer,
    /// Nothing, but there are names below it.
    Above,
    /// The instances of a service, in lower case, or those with a tag.
    Service { name: String, tag: Option<String> },
    /// A host, in lower case.
    Node(String),
    /// An address that is the name itself.
    Address(IpAddr),
    /// The host with an address.
    Reverse(IpAddr),
    /// Something in another data centre, whose name this is.
    Elsewhere(String),
    /// Nothing, and nothing can be there.
    Nothing,
}

/// A name that is ours.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    pub asked: Asked,
    /// Which domain it is in, and how many of its labels are before that. `None` for reverse
    /// look-ups, which are in no domain of ours.
    pub zone: Option<(usize, usize)>,
}

/// Finds out what a name stands for. `None` if it is in none of the domains.
pub(crate) fn read(labels: &[&[u8]], zones: &[Zone], datacenter: &str) -> Option<Question> {
    let ends_with = |end: &[String]| {
        let start = labels.len().checked_sub(end.len())?;
        let is_end = labels[start..].iter().zip(end).all(|(label, end)| is(label, end));
        is_end.then_some(start)
    };
    // One domain may be in the other one.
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

/// What the labels before the domain stand for.
fn inside(labels: &[&[u8]], datacenter: &str) -> Asked {
    let keyword = |label: &&[u8]| KEYWORDS.into_iter().find(|keyword| is(label, keyword));
    let divided = labels.iter().enumerate().rev().find_map(|(at, l)| Some((at, keyword(l)?)));
    let Some((at, keyword)) = divided else { return without_keyword(labels, datacenter) };
    let (before, behind) = (&labels[..at], &labels[at + 1..]);
    match place(behind, datacenter) {
        // An address is the same everywhere.
        Place::Elsewhere if keyword != "addr" => return elsewhere(behind),
        Place::Nowhere => return Asked::Nothing,
        Place::Here | Place::Elsewhere => {}
    }
    match (keyword, before) {
        (_, []) => Asked::Above,
        ("service", _) => service(before),
        ("node", _) => text(before).map_or(Asked::Nothing, Asked::Node),
        (_, [digits]) => address(digits).map_or(Asked::Nothing, Asked::Address),
        _ => Asked::Nothing,
    }
}

/// Something in the data centre whose name comes first here.
fn elsewhere(labels: &[&[u8]]) -> Asked {
    text(&labels[..1]).map_or(Asked::Nothing, Asked::Elsewhere)
}

/// Names that leave `service` out, and those above others.
fn without_keyword(labels: &[&[u8]], datacenter: &str) -> Asked {
    match labels {
        [] => Asked::Domain,
        [label] if is(label, "ns") => Asked::NameServer,
        [[b'_', ..], [b'_', ..], behind @ ..] => match place(behind, datacenter) {
            Place::Here => service(&labels[..2]),
            Place::Elsewhere => elsewhere(behind),
            Place::Nowhere => Asked::Nothing,
        },
        [[b'_', ..], behind @ ..] if place(behind, datacenter) == Place::Here => Asked::Above,
        [label] if is(label, "dc") => Asked::Above,
        _ if place(labels, datacenter) == Place::Here => Asked::Above,
        [_, dc] if is(dc, "dc") => elsewhere(labels),
        _ => Asked::Nothing,
    }
}

/// `SERVICE`, `TAG.SERVICE`, or `_SERVICE._TAG` as in RFC 2782. The protocols that stand there
/// usually are no tags.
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

/// Which data centre is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Here,
    Elsewhere,
    /// Names are not made like this.
    Nowhere,
}

/// Reads what is between keyword and domain: nothing, `DC` or `DC.dc`.
fn place(labels: &[&[u8]], datacenter: &str) -> Place {
    match labels {
        [] => Place::Here,
        [dc] if is(dc, datacenter) => Place::Here,
        [dc, keyword] if is(keyword, "dc") && is(dc, datacenter) => Place::Here,
        [_] => Place::Elsewhere,
        [_, keyword] if is(keyword, "dc") => Place::Elsewhere,
        _ => Place::Nowhere,
    }
}

/// An address in hexadecimal digits.
fn address(digits: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(digits).ok().filter(|_| digits.iter().all(u8::is_ascii_hexdigit))?;
    match digits.len() {
        8 => u32::from_str_radix(text, 16).ok().map(|bits| Ipv4Addr::from(bits).into()),
        32 => u128::from_str_radix(text, 16).ok().map(|bits| Ipv6Addr::from(bits).into()),
        _ => None,
    }
}

/// The numbers of a reverse name, in the order of the address. `Some(None)` if there are too few of
/// them, and `None` if that is no such name.
fn reverse(labels: &[&[u8]], count: usize, radix: u32, max: u32) -> Option<Option<Vec<u8>>> {
    let number = |label: &&[u8]| {
        let text =
            str::from_utf8(label).ok().filter(|_| label.iter().all(u8::is_ascii_hexdigit))?;
        let number = u32::from_str_radix(text, radix).ok().filter(|number| *number <= max)?;
        // Another way to write the same number would be another name.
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

/// Labels as a registered text, in lower case. `None` if they are no text.
fn text(labels: &[&[u8]]) -> Option<String> {
    let mut text = String::from_utf8(labels.join(&b'.')).ok()?;
    text.make_ascii_lowercase();
    Some(text)
}

fn is(label: &[u8], word: &str) -> bool {
    label.eq_ignore_ascii_case(word.as_bytes())
}
