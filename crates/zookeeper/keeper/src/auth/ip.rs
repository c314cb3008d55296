//! The `ip` scheme: matches a connection's remote address against an address or a prefix.
//!
//! Addresses and prefixes are parsed as in ZooKeeper, which differs from `std` in two ways: numbers
//! may have a sign, and an IPv6 address may not end in dotted IPv4 notation.

use std::net::{IpAddr, Ipv4Addr};

/// The `ip` id of a connection. IPv4 addresses, including IPv4-mapped ones, use dotted notation.
/// IPv6 addresses use eight groups without compression.
pub(crate) fn id_of(remote: IpAddr) -> String {
    match remote.to_canonical() {
        IpAddr::V4(v4) => format_ipv4(v4),
        IpAddr::V6(v6) => v6.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

/// The same text as `Display` produces, at a tenth of the cost. This runs for every new connection.
fn format_ipv4(address: Ipv4Addr) -> String {
    let mut text = String::with_capacity(DOTTED_SIZE_MAX);
    for octet in address.octets() {
        if !text.is_empty() {
            text.push('.');
        }
        for (unit, is_shown) in [(100, octet >= 100), (10, octet >= 10), (1, true)] {
            if is_shown {
                text.push(char::from(b'0' + octet / unit % 10));
            }
        }
    }
    text
}

/// Length of `255.255.255.255`.
const DOTTED_SIZE_MAX: usize = 15;

/// Whether the id is valid in an ACL: an address, optionally with a prefix length.
pub(crate) fn is_valid(id: &str) -> bool {
    CidrPrefix::parse(id).is_some()
}

/// Whether the connection's `id` lies in `entry`.
pub(crate) fn matches(id: &str, entry: &str) -> bool {
    let (Some(prefix), Some(address)) = (CidrPrefix::parse(entry), IpAddressBytes::parse(id))
    else {
        return false;
    };
    prefix.contains(&address)
}

/// Address bytes, of which the first 4 or 16 are used.
struct IpAddressBytes {
    bytes: [u8; 16],
    len: usize,
}

impl IpAddressBytes {
    fn parse(text: &str) -> Option<IpAddressBytes> {
        if text.contains(':') {
            IpAddressBytes::parse_v6(text)
        } else {
            IpAddressBytes::parse_v4(text)
        }
    }

    fn parse_v4(text: &str) -> Option<IpAddressBytes> {
        let mut bytes = [0; 16];
        let mut parts = text.split('.');
        for byte in &mut bytes[..4] {
            *byte = u8::try_from(parts.next()?.parse::<i32>().ok()?).ok()?;
        }
        parts.next().is_none().then_some(IpAddressBytes { bytes, len: 4 })
    }

    fn parse_v6(text: &str) -> Option<IpAddressBytes> {
        let mut bytes = [0; 16];
        match text.split_once("::") {
            None => {
                let groups = parse_hex_groups(&mut bytes, text)?;
                (groups == 8).then_some(IpAddressBytes { bytes, len: 16 })
            }
            Some((_, rest)) if rest.contains("::") => None,
            Some((head, tail)) => {
                let mut tail_bytes = [0; 16];
                let (before, after) =
                    (parse_hex_groups(&mut bytes, head)?, parse_hex_groups(&mut tail_bytes, tail)?);
                if before + after >= 8 {
                    return None;
                }
                bytes[16 - 2 * after..].copy_from_slice(&tail_bytes[..2 * after]);
                Some(IpAddressBytes { bytes, len: 16 })
            }
        }
    }
}

/// Writes the hexadecimal groups of `text` to the start of `bytes`, and returns the number of
/// groups.
fn parse_hex_groups(bytes: &mut [u8; 16], text: &str) -> Option<usize> {
    if text.is_empty() {
        return Some(0);
    }
    let mut count = 0;
    for group in text.split(':') {
        if group.len() > 4 || count == 8 {
            return None;
        }
        let value = i32::from_str_radix(group, 16).ok()?;
        bytes[2 * count..2 * count + 2].copy_from_slice(&(value as u16).to_be_bytes());
        count += 1;
    }
    Some(count)
}

struct CidrPrefix {
    address: IpAddressBytes,
    bits: usize,
}

impl CidrPrefix {
    fn parse(text: &str) -> Option<CidrPrefix> {
        let (address, bits) = match text.split_once('/') {
            None => (IpAddressBytes::parse(text)?, None),
            Some((address, bits)) => (IpAddressBytes::parse(address)?, Some(bits)),
        };
        let all = address.len * 8;
        let bits = match bits {
            None => all,
            Some(text) => usize::try_from(text.parse::<i32>().ok()?).ok()?,
        };
        (bits <= all).then_some(CidrPrefix { address, bits })
    }

    fn contains(&self, other: &IpAddressBytes) -> bool {
        let (whole, rest) = (self.bits / 8, self.bits % 8);
        let differs = |i: usize| self.address.bytes[i] ^ other.bytes[i];
        self.address.len == other.len
            && (0..whole).all(|i| differs(i) == 0)
            && (rest == 0 || differs(whole) >> (8 - rest) == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::{id_of, is_valid, matches};
    use std::net::Ipv4Addr;

    #[test]
    fn ipv4_format_matches_display() {
        for octet in 0..=255 {
            let address = Ipv4Addr::new(octet, 0, 255 - octet, octet);
            assert_eq!(id_of(address.into()), address.to_string());
        }
    }

    #[test]
    fn a_connection_is_named_as_java_shows_its_address() {
        for (remote, id) in [
            ("127.0.0.1", "127.0.0.1"),
            ("::ffff:10.1.2.3", "10.1.2.3"),
            ("::1", "0:0:0:0:0:0:0:1"),
            ("2001:DB8::00ff", "2001:db8:0:0:0:0:0:ff"),
        ] {
            assert_eq!(id_of(remote.parse().unwrap()), id);
        }
    }

    #[test]
    fn id_validation_matches_zookeeper() {
        for id in [
            "127.0.0.1",
            "127.0.0.1/0",
            "127.0.0.1/32",
            "10.0.0.0/+8",
            "001.2.3.4",
            "::",
            "::1",
            "1::",
            "::/0",
            "2001:db8::/128",
            "1:2:3:4:5:6:7:8",
            "1:2:3::5:6:7:8",
            "-1::",
        ] {
            assert!(is_valid(id), "{id}");
        }
        for id in [
            "",
            "localhost",
            "1.2.3",
            "1.2.3.4.5",
            "1.2.3.256",
            "1.2.3.-1",
            "1.2.3.4/33",
            "1.2.3.4/-1",
            "1.2.3.4/",
            "1.2.3.4/8/8",
            "1..3.4",
            "::/129",
            "1:2:3:4:5:6:7",
            "1:2:3:4:5:6:7:8:9",
            "1:2:3:4::5:6:7:8",
            "1::2::3",
            ":::",
            ":1:2:3:4:5:6:7",
            "12345::",
            "g::",
            "::ffff:1.2.3.4",
            "fe80::1%eth0",
        ] {
            assert!(!is_valid(id), "{id}");
        }
    }

    #[test]
    fn prefixes_are_compared_bit_by_bit() {
        for (id, entry, expected) in [
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.4", false),
            ("10.1.2.3", "10.1.2.4/29", true),
            ("10.1.2.3", "10.1.2.8/29", false),
            ("10.1.2.3", "10.200.0.0/8", true),
            ("10.1.2.3", "11.0.0.0/7", true),
            ("10.1.2.3", "12.0.0.0/7", false),
            ("10.1.2.3", "99.0.0.0/0", true),
            ("10.1.2.3", "::/0", false),
            ("2001:db8:0:0:0:0:0:1", "2001:db8::/32", true),
            ("2001:db8:0:0:0:0:0:1", "2001:db9::/32", false),
            ("2001:db8:0:0:0:0:0:1", "2001:db9::/31", true),
            ("0:0:0:0:0:0:0:1", "::1", true),
            ("0:0:0:0:0:0:0:1", "0.0.0.0/0", false),
            ("10.1.2.3", "nonsense", false),
            ("nonsense", "10.1.2.3/0", false),
        ] {
            assert_eq!(matches(id, entry), expected, "{id} in {entry}");
        }
    }
}
