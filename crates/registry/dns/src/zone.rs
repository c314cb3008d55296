//! Names in DNS wire format: length-prefixed labels, terminated by a zero.

use crate::settings::InvalidSetting;
use std::net::IpAddr;

/// A domain that this agent serves, with the encoded name suffixes that responses need.
#[derive(Clone, Debug)]
pub(crate) struct Zone {
    /// The domain's labels, in lowercase.
    pub labels: Vec<String>,
    /// The domain in wire format.
    pub wire: Vec<u8>,
    /// The suffix that follows a host's name.
    nodes: Vec<u8>,
    /// The suffix that follows an address in hexadecimal digits.
    addresses: Vec<u8>,
}

impl Zone {
    pub(crate) fn new(domain: &str, datacenter: &str) -> Result<Zone, InvalidSetting> {
        let Some(wire) = encode_host_name(domain) else {
            return Err(InvalidSetting::Domain(domain.to_owned()));
        };
        let is_keyword = KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(datacenter));
        let dc = match encode_host_name(datacenter) {
            Some(dc) if !datacenter.contains('.') && !is_keyword => dc,
            _ => return Err(InvalidSetting::Datacenter(datacenter.to_owned())),
        };
        let below = |word| [&encode_label(word), &dc[..dc.len() - 1], &wire[..]].concat();
        // Leave room for the longest name that the server generates, which contains an IPv6
        // address.
        if wire.len() + dc.len() > ZONE_MAX {
            return Err(InvalidSetting::Domain(domain.to_owned()));
        }
        let domain = domain.trim_suffix('.').to_ascii_lowercase();
        Ok(Zone {
            labels: domain.split('.').map(str::to_owned).collect(),
            nodes: below("node"),
            addresses: below("addr"),
            wire,
        })
    }

    /// The full DNS name of a host. `None` if DNS clients could not query it.
    pub(crate) fn node_name(&self, name: &str) -> Option<Vec<u8>> {
        let mut wire = encode_host_name(name).filter(|_| !name.ends_with('.'))?;
        wire.pop();
        wire.extend_from_slice(&self.nodes);
        (wire.len() <= NAME_MAX).then_some(wire)
    }

    /// The `addr` name that encodes an address.
    pub(crate) fn address_name(&self, address: IpAddr) -> Vec<u8> {
        let digits = match address {
            IpAddr::V4(address) => format!("{:08x}", u32::from(address)),
            IpAddr::V6(address) => format!("{:032x}", u128::from(address)),
        };
        [&encode_label(&digits), &self.addresses[..]].concat()
    }
}

/// Encodes a host name in wire format. `None` if it is not a valid host name.
pub(crate) fn encode_host_name(name: &str) -> Option<Vec<u8>> {
    let name = name.trim_suffix('.');
    let mut wire = Vec::with_capacity(name.len() + 2);
    for part in name.split('.') {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        if part.is_empty() || part.len() > LABEL_MAX || !part.bytes().all(is_plain) {
            return None;
        }
        wire.push(part.len() as u8);
        wire.extend_from_slice(part.as_bytes());
    }
    wire.push(0);
    (wire.len() <= NAME_MAX).then_some(wire)
}

fn encode_label(text: &str) -> Vec<u8> {
    let length = u8::try_from(text.len()).expect("labels are checked, or made of an address");
    [&[length], text.as_bytes()].concat()
}

/// The keywords in a DNS name. A keyword says whether the labels before it identify a service, a
/// host or an address.
pub(crate) const KEYWORDS: [&str; 3] = ["service", "node", "addr"];
/// The maximum length of a name in bytes, including the length prefixes and the final zero.
pub(crate) const NAME_MAX: usize = 255;
/// The maximum length of a label, in bytes.
pub(crate) const LABEL_MAX: usize = 63;
/// The maximum combined length of the domain and the datacenter. It leaves room in a name for an
/// IPv6 address and the `addr` label.
const ZONE_MAX: usize = NAME_MAX - 38;
