//! The paths, ACLs and data that programs draw from. Each pool is small, so that requests often
//! target the same znode.

use super::{CommonRequestSet, ProgramGenerator};
use crate::program::RequestField;

/// Paths of ordinary nodes.
const PATHS: &[&str] = &[
    "/a", "/b", "/c", "/e", "/q", "/a/b", "/a/c", "/a/e", "/b/a", "/b/b", "/a/b/c", "/a/b/d",
    "/q/a", "/q/b", "/q/a/b", "/e/a", "/a/ü", "/a b", "/漢字", "/a/b/c/d", "/c/a",
];
/// Paths that sequential creates return.
const SEQUENTIAL_PATHS: &[&str] = &[
    "/a/s0000000000",
    "/a/s0000000001",
    "/a/s0000000002",
    "/a/0000000001",
    "/b/s0000000000",
    "/b/s0000000003",
    "/c/0000000000",
    "/q/s0000000001",
    "/e/s0000000000",
];
/// Znodes that always exist, and one sibling of theirs that does not exist.
const SYSTEM_PATHS: &[&str] =
    &["/", "/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config", "/zookeeper/x"];
/// Nodes that hold quotas.
const QUOTA_NODES: &[&str] = &[
    "/zookeeper/quota/q",
    "/zookeeper/quota/q/zookeeper_limits",
    "/zookeeper/quota/q/zookeeper_stats",
    "/zookeeper/quota/a",
    "/zookeeper/quota/a/zookeeper_limits",
    "/zookeeper/quota/a/zookeeper_stats",
];
/// Nodes that quotas may limit.
const UNDER_QUOTA: &[&str] = &["/q", "/q/a", "/q/b", "/q/c", "/q/a/b", "/a", "/a/b", "/a/c"];
/// Borderline and invalid paths. Servers reject most of them.
const BAD_PATHS: &[&str] = &[
    "",
    "a",
    "a/b",
    "//",
    "/a/",
    "/a//b",
    "/a/./b",
    "/a/../b",
    "/.",
    "/..",
    "/a/.",
    "/a/..",
    "/a/\0",
    "/\0",
    "/a/\u{1}",
    "/a/\u{1f}",
    "/a/\u{7f}",
    "/a/\u{9f}",
    "/a/\u{e000}",
    "/a/\u{f8ff}",
    "/a/\u{f900}",
    "/a/\u{ffef}",
    "/a/\u{fff0}",
    "/a/😀",
    "/a/\u{a0}",
    "/...",
    "/a/.b",
    " ",
    "/a/ ",
];
/// Prefixes for sequential znodes.
const PREFIXES: &[&str] =
    &["/a/s", "/a/", "/b/s", "/s", "/c/", "/q/s", "/e/s", "/a/b/s", "/", "/a/./", "/a//", "/nn/s"];
/// Limits and usage in the format of quota znodes.
const QUOTAS: &[&str] = &[
    "count=3,bytes=40=;byteHardLimit=60;countHardLimit=4",
    "count=-1,bytes=20",
    "count=2,bytes=-1=;byteHardLimit=-1;countHardLimit=3",
    "count=0,bytes=0",
    "count=1,bytes=1=;byteHardLimit=30;countHardLimit=-1",
    "count=5,bytes=100",
];

/// ACL entries: permissions, scheme, id.
const ACL_ENTRIES: &[(i32, &str, &str)] = &[
    (31, "world", "anyone"),
    (1, "world", "anyone"),
    (15, "world", "anyone"),
    (5, "world", "anyone"),
    (0, "world", "anyone"),
    (64, "world", "anyone"),
    (-1, "world", "anyone"),
    (31, "auth", ""),
    (3, "auth", "whoever"),
    (31, "digest", "u1:fpT/y03U+EjItKZOSLGvjnJlyng="),
    (16, "digest", "u2:o9NxcCGDPOlcV7JVhmKHOf5ctVE="),
    (31, "ip", "127.0.0.1"),
    (31, "ip", "127.0.0.0/8"),
    (31, "ip", "127.0.0.1/0"),
    (31, "ip", "+127.00.0.1"),
    (31, "digest", ":x"),
    (31, "ip", "10.0.0.0/8"),
];
/// Entries that 3.9 accepts and 3.8 refuses.
const NEW_ENTRIES: &[(i32, &str, &str)] =
    &[(1, "ip", "::1"), (31, "ip", "::/0"), (31, "ip", "fe80::/10"), (31, "ip", "1:2:3:4:5:6:7:8")];
/// Entries that every server refuses.
const BAD_ENTRIES: &[(i32, &str, &str)] = &[
    (31, "world", "someone"),
    (31, "digest", "u1"),
    (31, "digest", "u1:a:b"),
    (31, "ip", "127.0.0.1/33"),
    (31, "ip", "localhost"),
    (31, "ip", "127.0.0.1/"),
    (31, "ip", "127.0.0.1/x"),
    (31, "ip", "127.0.0.1/8/8"),
    (31, "ip", " 127.0.0.1"),
    (31, "ip", "1.2.3"),
    (31, "ip", "256.0.0.1"),
    (31, "ip", "::ffff:127.0.0.1"),
    (31, "ip", "1::2::3"),
    (31, "ip", "::1/129"),
    (31, "ip", "[::1]"),
    (31, "digest", "a:"),
    (31, "digest", ":"),
    (31, "super", "super:lK75jTNcA+U9vtVEw5vB51mj/w4="),
    (31, "sasl", "u1"),
    (31, "x509", "CN=u1"),
    (31, "none", "u1"),
    (31, "", ""),
    (31, "ip", ""),
    (31, "digest", ""),
];

impl ProgramGenerator {
    pub(super) fn pick_text(&mut self, pool: &[&str]) -> RequestField {
        RequestField::Text((*self.rng.pick(pool)).to_owned())
    }

    /// Draws a path, which is usually valid.
    pub(super) fn draw_path(&mut self) -> RequestField {
        match self.rng.below(100) {
            0..72 => self.pick_text(PATHS),
            72..84 => self.pick_text(SEQUENTIAL_PATHS),
            84..91 => self.pick_text(SYSTEM_PATHS),
            91..95 => self.pick_text(QUOTA_NODES),
            _ => self.draw_bad_path(),
        }
    }

    /// Draws a path for a write. It is rarely one of the built-in znodes, because changing those
    /// would affect most other requests.
    pub(super) fn draw_path_to_write(&mut self) -> RequestField {
        match self.rng.below(100) {
            0..40 if self.quotas => self.pick_text(UNDER_QUOTA),
            0..85 => self.pick_text(PATHS),
            85..92 => self.pick_text(SEQUENTIAL_PATHS),
            92..94 => self.pick_text(SYSTEM_PATHS),
            94..97 if self.quotas => self.pick_text(QUOTA_NODES),
            _ => self.draw_bad_path(),
        }
    }

    fn draw_bad_path(&mut self) -> RequestField {
        match self.rng.below(20) {
            0 if self.dialect == CommonRequestSet::Since39 => RequestField::Null,
            // Invalid UTF-8, and a surrogate encoded as three bytes.
            1 => RequestField::Bytes(b"/a/\xff\xfe".to_vec()),
            2 => RequestField::Bytes(b"/a/\xed\xa0\x80".to_vec()),
            _ => self.pick_text(BAD_PATHS),
        }
    }

    pub(super) fn draw_sequential_prefix(&mut self) -> RequestField {
        self.pick_text(PREFIXES)
    }

    pub(super) fn draw_quota(&mut self) -> RequestField {
        self.pick_text(QUOTAS)
    }

    /// Draws data for a path. Quota znodes get a valid quota, since any other text there makes the
    /// reference exit.
    pub(super) fn draw_data_for(&mut self, path: &RequestField) -> RequestField {
        let quota = matches!(path, RequestField::Text(path) if path.contains("/zookeeper_"));
        if quota { self.draw_quota() } else { self.draw_data() }
    }

    /// Draws the data of a node.
    fn draw_data(&mut self) -> RequestField {
        match self.rng.below(20) {
            0 => RequestField::Null,
            1..4 => RequestField::Bytes(Vec::new()),
            4 => RequestField::Filled(self.rng.between(200, 1500) as usize),
            5 => RequestField::Bytes(vec![0, 255, 128]),
            n => RequestField::Text("d".repeat(n as usize)),
        }
    }

    /// Draws an ACL, which usually permits everything.
    pub(super) fn draw_acl(&mut self) -> Vec<RequestField> {
        match self.rng.below(100) {
            0..75 => [RequestField::Int(1)].into_iter().chain(acl_entry(ACL_ENTRIES[0])).collect(),
            75..90 => self.draw_acl_entries(ACL_ENTRIES),
            90..92 if self.dialect == CommonRequestSet::Since39 => {
                self.draw_acl_entries(NEW_ENTRIES)
            }
            90..92 => self.draw_acl_entries(ACL_ENTRIES),
            92..96 => self.draw_acl_entries(BAD_ENTRIES),
            96 => vec![RequestField::Null],
            97 => vec![RequestField::Int(0)],
            98 => vec![
                RequestField::Int(1),
                RequestField::Int(31),
                RequestField::Null,
                RequestField::Text("anyone".into()),
            ],
            _ => vec![
                RequestField::Int(1),
                RequestField::Int(31),
                RequestField::Text("world".into()),
                RequestField::Null,
            ],
        }
    }

    /// Draws one to three ACL entries, the first from `pool`; entries may repeat. In comparisons
    /// with ZooKeeper 3.8, every ACL lets all clients read. The reason is that 3.8 ignores the ACL
    /// both when a client checks whether a znode exists and when a client receives the znode's
    /// events.
    fn draw_acl_entries(&mut self, pool: &[(i32, &str, &str)]) -> Vec<RequestField> {
        let count = self.rng.between(1, 3);
        let readable = !self.denies_reads;
        let mut fields = vec![RequestField::Int(count as i32 + i32::from(readable))];
        if readable {
            fields.extend(acl_entry((1, "world", "anyone")));
        }
        for i in 0..count {
            let pool = if i == 0 { pool } else { ACL_ENTRIES };
            fields.extend(acl_entry(*self.rng.pick(pool)));
        }
        fields
    }

    /// Draws an expected version: any, a likely one, or a wrong one.
    pub(super) fn draw_version(&mut self) -> RequestField {
        RequestField::Int(*self.rng.pick(&[-1, -1, -1, -1, 0, 0, 1, 2, 7, -2, i32::MAX, i32::MIN]))
    }

    /// Draws a vector of paths.
    pub(super) fn draw_paths(&mut self) -> Vec<RequestField> {
        let count = self.rng.below(4);
        if count == 0 && self.rng.one_in(10) {
            return vec![RequestField::Null];
        }
        let mut fields = vec![RequestField::Int(count as i32)];
        for _ in 0..count {
            // Servers do not validate watch paths, so any string except null will do.
            let path = self.draw_path();
            fields.push(if path == RequestField::Null {
                RequestField::Text("/a".into())
            } else {
                path
            });
        }
        fields
    }
}

fn acl_entry((perms, scheme, id): (i32, &str, &str)) -> [RequestField; 3] {
    [RequestField::Int(perms), scheme.into(), id.into()]
}
