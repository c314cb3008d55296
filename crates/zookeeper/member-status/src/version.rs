//! The version string. It has ZooKeeper's format, because clients infer features from it.

/// The ZooKeeper version that this server is compatible with.
pub const COMPATIBLE_VERSION: &str = "3.9.5";

/// The version in `srvr`, `stat`, `envi` and `mntr`. Quorate's own version takes the position of
/// ZooKeeper's revision. `built` is a time like `2026-02-11 20:18 UTC`.
#[must_use]
pub fn full_version(ours: &str, built: &str) -> String {
    format!("{COMPATIBLE_VERSION}-quorate-{ours}, built on {built}")
}
