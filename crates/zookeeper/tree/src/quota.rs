//! Quotas: which paths have one, and the text format of limits and usage.
//!
//! Every server updates usage itself, outside of transactions, in the data of a dedicated node.
//! Clients may write anything to that node and to the limits. Whatever they write, the text that
//! a server stores is short, and the cost of a write below a quota does not depend on it.
//! Source: ZooKeeper's `StatsTrack`. Deviation: unknown fields of the usage are not kept.

use std::collections::BTreeMap;
use std::fmt::Write;

/// The paths that have quotas are mirrored below this node.
pub const QUOTA_ROOT: &str = "/zookeeper/quota";
/// The name of the node that holds the limits.
pub(crate) const LIMITS_NAME: &str = "zookeeper_limits";
/// The name of the node that holds the usage.
pub(crate) const STATS_NAME: &str = "zookeeper_stats";
/// The longest text of a usage that is read, in bytes. All four fields need at most 127.
pub(crate) const USAGE_TEXT_MAX: usize = 256;

/// The limits of a subtree. -1 means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaLimits {
    /// Soft limit on the number of nodes, including the top node. A write beyond it is only
    /// reported.
    pub count: i64,
    /// Soft limit on the bytes of data. A write beyond it is only reported.
    pub bytes: i64,
    /// Hard limit on the number of nodes, including the top node. A write beyond it is rejected.
    pub count_hard: i64,
    /// Hard limit on the bytes of data. A write beyond it is rejected.
    pub bytes_hard: i64,
}

/// The usage of a subtree. -1 means unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaUsage {
    /// The number of nodes, including the top node.
    pub count: i64,
    /// Bytes of data.
    pub bytes: i64,
}

/// The quota of a subtree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The top of the subtree.
    pub path: String,
    /// The limits of the subtree.
    pub limits: QuotaLimits,
    /// The current usage of the subtree.
    pub usage: QuotaUsage,
}

/// The paths that have quotas, with their parsed limits.
#[derive(Default)]
pub(crate) struct QuotaPaths {
    paths: BTreeMap<String, QuotaLimits>,
}

impl QuotaPaths {
    /// Adds or replaces a quota. `text` is the data of its limits node.
    pub(crate) fn insert(&mut self, path: &str, text: Option<&[u8]>) {
        self.paths.insert(path.to_owned(), QuotaNodeData::parse(text).limits());
    }

    pub(crate) fn remove(&mut self, path: &str) {
        self.paths.remove(path);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    pub(crate) fn limits(&self, path: &str) -> Option<QuotaLimits> {
        self.paths.get(path).copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.paths.keys().map(String::as_str)
    }

    /// The longest path in the set that is `path` or an ancestor of it.
    #[inline]
    pub(crate) fn longest_prefix(&self, path: &str) -> Option<&str> {
        if self.is_empty() { None } else { self.longest_prefix_slow(path) }
    }

    fn longest_prefix_slow(&self, path: &str) -> Option<&str> {
        let mut prefix = path;
        while !prefix.is_empty() {
            if let Some((found, _)) = self.paths.get_key_value(prefix) {
                return Some(found);
            }
            prefix = wire::parent_and_name(prefix)?.0;
        }
        None
    }
}

/// The path that a quota applies to. `parent` is the quota's node below `/zookeeper/quota`; its
/// children store the limits and the usage. Returns `None` if `parent` cannot hold limits or usage.
pub(crate) fn quota_target_path(parent: &str) -> Option<&str> {
    parent.strip_prefix(QUOTA_ROOT).filter(|path| path.starts_with('/') && path.len() > 1)
}

/// The path of the node that stores the usage of `path`.
pub(crate) fn stats_path(path: &str) -> String {
    format!("{QUOTA_ROOT}{path}/{STATS_NAME}")
}

/// The text format of both limits and usage: `count=1,bytes=2`, optionally followed by the hard
/// limits, as in `=;byteHardLimit=3;countHardLimit=4`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuotaNodeData {
    pub(crate) count: i64,
    pub(crate) bytes: i64,
    bytes_hard: Option<i64>,
    count_hard: Option<i64>,
}

impl QuotaNodeData {
    pub(crate) const fn new(count: i64, bytes: i64) -> QuotaNodeData {
        QuotaNodeData { count, bytes, bytes_hard: None, count_hard: None }
    }

    /// Parses the data of a usage node. A text beyond [`USAGE_TEXT_MAX`] is malformed.
    pub(crate) fn parse_usage(text: Option<&[u8]>) -> QuotaNodeData {
        QuotaNodeData::parse(text.filter(|text| text.len() <= USAGE_TEXT_MAX))
    }

    /// Parses the text. A missing or non-numeric value is -1. If a name is repeated, the last value
    /// wins.
    fn parse(text: Option<&[u8]>) -> QuotaNodeData {
        let mut parsed = QuotaNodeData::new(-1, -1);
        for pair in text.unwrap_or_default().split(|byte| matches!(byte, b',' | b';')) {
            let mut parts = pair.split(|byte| *byte == b'=');
            let field = match parts.next().unwrap_or_default() {
                b"count" => &mut parsed.count,
                b"bytes" => &mut parsed.bytes,
                b"byteHardLimit" => parsed.bytes_hard.insert(-1),
                b"countHardLimit" => parsed.count_hard.insert(-1),
                _ => continue,
            };
            let value = parts.next().and_then(|value| str::from_utf8(value).ok()?.parse().ok());
            *field = value.unwrap_or(-1);
        }
        parsed
    }

    pub(crate) fn format(&self) -> String {
        let mut text = format!("count={},bytes={}", self.count, self.bytes);
        // An extra `=` before the first additional field hides these fields from parsers that know
        // only the old format.
        let mut separator = "=;";
        for (name, value) in
            [("byteHardLimit", self.bytes_hard), ("countHardLimit", self.count_hard)]
        {
            if let Some(value) = value {
                write!(text, "{separator}{name}={value}").expect("a string takes all");
                separator = ";";
            }
        }
        text
    }

    fn limits(&self) -> QuotaLimits {
        QuotaLimits {
            count: self.count,
            bytes: self.bytes,
            count_hard: self.count_hard.unwrap_or(-1),
            bytes_hard: self.bytes_hard.unwrap_or(-1),
        }
    }

    pub(crate) fn usage(&self) -> QuotaUsage {
        QuotaUsage { count: self.count, bytes: self.bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::{QuotaLimits, QuotaNodeData, QuotaPaths};

    #[test]
    fn quota_text_round_trips() {
        for text in ["count=4,bytes=5", "count=4,bytes=5=;byteHardLimit=10;countHardLimit=-1"] {
            assert_eq!(QuotaNodeData::parse(Some(text.as_bytes())).format(), text);
        }
        let mixed = QuotaNodeData::parse(Some(b"bytes=7,;count=,countHardLimit=3"));
        let limits = QuotaLimits { count: -1, bytes: 7, count_hard: 3, bytes_hard: -1 };
        assert_eq!(mixed.limits(), limits);
        for nonsense in [&b"="[..], b"count", b"count=x", b",;,", b"\xff=\xff", b"count=1=2=3"] {
            assert!(QuotaNodeData::parse(Some(nonsense)).format().ends_with(",bytes=-1"));
        }
    }

    #[test]
    fn deepest_prefix_by_components_wins() {
        let mut paths = QuotaPaths::default();
        paths.insert("/a", None);
        paths.insert("/a/b/c", None);
        assert_eq!(paths.longest_prefix("/a"), Some("/a"));
        assert_eq!(paths.longest_prefix("/a/b"), Some("/a"));
        assert_eq!(paths.longest_prefix("/a/b/c/d"), Some("/a/b/c"));
        assert_eq!(paths.longest_prefix("/ab"), None);
        assert_eq!(paths.longest_prefix("/"), None);
        assert_eq!(paths.longest_prefix("no slash"), None);
    }
}
