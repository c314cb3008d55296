//! What an operator may set, with Consul's defaults.

use std::collections::BTreeMap;
use std::time::Duration;
use thiserror::Error;

/// How queries are answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The domain below which all names are.
    pub domain: String,
    /// A second domain with the same names, for a time in which clients change from one to the
    /// other. They are answered in the one that they ask for.
    pub alternative: Option<String>,
    /// The data centre of this agent. Names may have it or leave it out. It must not be `service`,
    /// `node` or `addr`, which have a meaning in names.
    pub datacenter: String,
    /// For how long callers may keep the addresses of a host.
    pub node_ttl: Duration,
    /// The same for services, by their names. A name that ends with `*` stands for all that begin
    /// so; the longest one counts. Without an entry it is 0: a caller asks each time, and never
    /// meets an instance that is known to fail.
    pub service_ttl: BTreeMap<String, Duration>,
    /// For how long callers may keep that there is no such name or record.
    pub negative_ttl: Duration,
    /// The most records in an answer of 512 bytes over UDP. Callers without EDNS often take the
    /// first address only, and some cannot handle many.
    pub udp_answers_max: usize,
    /// Whether an answer that [`Settings::udp_answers_max`] has shortened is marked as truncated, so
    /// that callers ask again over TCP. One that did not fit is always marked.
    pub marks_shortened: bool,
    /// The most bytes of an answer over UDP, however many EDNS says that a caller takes. Large
    /// datagrams travel in fragments, which some networks drop.
    pub udp_bytes_max: u16,
}

impl Settings {
    /// The defaults, for an agent in this data centre.
    #[must_use]
    pub fn new(datacenter: &str) -> Settings {
        Settings {
            domain: "consul".to_owned(),
            alternative: None,
            datacenter: datacenter.to_owned(),
            node_ttl: Duration::ZERO,
            service_ttl: BTreeMap::new(),
            negative_ttl: Duration::ZERO,
            udp_answers_max: 3,
            marks_shortened: false,
            // The most that HAProxy can be told to accept.
            udp_bytes_max: 8192,
        }
    }

    /// For how long callers may keep the instances of a service.
    pub(crate) fn ttl(&self, service: &str) -> Duration {
        if let Some(ttl) = self.service_ttl.get(service) {
            return *ttl;
        }
        let patterns = self.service_ttl.iter().filter_map(|(name, ttl)| {
            let start = name.strip_suffix('*')?;
            service.starts_with(start).then_some((start.len(), *ttl))
        });
        patterns.max_by_key(|(length, _)| *length).map_or(Duration::ZERO, |(_, ttl)| ttl)
    }
}

/// A setting that cannot be part of a name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Unusable {
    /// A domain.
    #[error("{0:?} is not a valid domain: labels may only contain letters, digits, - and _")]
    Domain(String),
    /// The data centre.
    #[error("{0:?} is not a valid datacenter name: it must be a single label and not a keyword")]
    Datacenter(String),
}

#[cfg(test)]
mod tests {
    use super::Settings;
    use std::time::Duration;

    #[test]
    fn the_longest_pattern_counts() {
        let entries = [("*", 1), ("web*", 2), ("web-a*", 3), ("web-a1", 4)];
        let entries = entries.map(|(name, s)| (name.to_owned(), Duration::from_secs(s)));
        let settings = Settings { service_ttl: entries.into(), ..Settings::new("dc1") };
        let ttls = ["db", "web", "web-b", "web-a2", "web-a1"].map(|name| settings.ttl(name));
        assert_eq!(ttls.map(|ttl| ttl.as_secs()), [1, 2, 2, 3, 4]);
        assert_eq!(Settings::new("dc1").ttl("web"), Duration::ZERO);
    }
}
