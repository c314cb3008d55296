//! Records which sessions grow which parts of the tree, while an operator is looking.
//!
//! The tally is not replicated state, and affects no result. Its size is bounded: when it is full,
//! the smallest entries are added to their parents. The sum of a subtree is therefore exact if its
//! changes are among the largest, and the sum of the whole tree always is.
//! Source: Cormode et al., "Finding hierarchical heavy hitters in data streams", VLDB 2003.

use crate::Tree;
use base::SessionId;
use std::collections::BTreeMap;

/// The net change of paths and data, in bytes.
#[derive(Debug, Default)]
pub struct GrowthTally {
    sessions: BTreeMap<SessionId, i64>,
    paths: BTreeMap<(SessionId, String), i64>,
    /// The key of the last change, so that a lookup allocates nothing.
    key: (SessionId, String),
}

impl Tree {
    /// Replaces the tally to which changes are added, and returns the previous one. With `None`,
    /// nothing is recorded.
    pub fn replace_growth_tally(&mut self, tally: Option<GrowthTally>) -> Option<GrowthTally> {
        let previous = std::mem::replace(&mut self.growth, tally.map(Box::new));
        self.update_usage_tracking();
        previous.map(|tally| *tally)
    }

    /// The current tally, if there is one.
    #[must_use]
    pub fn growth_tally(&self) -> Option<&GrowthTally> {
        self.growth.as_deref()
    }

    /// [`GrowthTally::take_session`] on the current tally.
    pub fn take_session_growth(&mut self, session: SessionId) -> i64 {
        self.growth.as_mut().map_or(0, |tally| tally.take_session(session))
    }
}

impl GrowthTally {
    /// The growth by session, apart from what [`GrowthTally::take_session`] has taken.
    #[must_use]
    pub fn sessions(&self) -> &BTreeMap<SessionId, i64> {
        &self.sessions
    }

    /// Removes a session from [`GrowthTally::sessions`], and returns its growth.
    pub fn take_session(&mut self, session: SessionId) -> i64 {
        self.sessions.remove(&session).unwrap_or(0)
    }

    /// The growth by session and subtree. Each change is in one entry, not in those of its
    /// ancestors too. [`SessionId::NONE`] has the server's own changes, and those of sessions that
    /// have changed little.
    pub fn paths(&self) -> impl Iterator<Item = (SessionId, &str, i64)> {
        self.paths.iter().map(|((session, path), bytes)| (*session, path.as_str(), *bytes))
    }

    /// Adds a change of the node at `path`. `count` is 1 for a create and -1 for a delete, which
    /// count toward the parent. `bytes` is the change of the data.
    pub(crate) fn record(&mut self, session: SessionId, path: &str, bytes: i64, count: i64) {
        let bytes = bytes + count * path.len() as i64;
        if bytes == 0 {
            return;
        }
        *self.sessions.entry(session).or_default() += bytes;
        if self.sessions.len() > ENTRIES_MAX {
            take_smaller_half(&mut self.sessions);
        }
        let changed = if count == 0 { path } else { parent_path(path) };
        self.key.0 = session;
        containing_subtrees(changed).last().unwrap_or("/").clone_into(&mut self.key.1);
        if let Some(sum) = self.paths.get_mut(&self.key) {
            *sum += bytes;
            return;
        }
        self.paths.insert(self.key.clone(), bytes);
        if self.paths.len() > ENTRIES_MAX {
            while self.paths.len() > ENTRIES_MAX * 3 / 4 {
                self.merge_smaller_paths();
            }
        }
    }

    /// Makes half of the entries less precise. The only entry of a session loses its session and
    /// keeps its path, so that the growth from many short sessions is still located.
    fn merge_smaller_paths(&mut self) {
        let mut entries = BTreeMap::<SessionId, usize>::new();
        self.paths.keys().for_each(|(session, _)| *entries.entry(*session).or_default() += 1);
        for ((session, path), bytes) in take_smaller_half(&mut self.paths) {
            let key = if session != SessionId::NONE && (entries[&session] == 1 || path == "/") {
                (SessionId::NONE, path)
            } else {
                (session, parent_path(&path).to_owned())
            };
            *self.paths.entry(key).or_default() += bytes;
        }
    }
}

/// The subtrees that contain a path, from the root down. Deep and long paths are omitted, so they
/// count only toward their ancestors.
pub fn containing_subtrees(path: &str) -> impl Iterator<Item = &str> {
    let start = path.bytes().take(SUBTREE_PATH_MAX + 1).zip(0..);
    let slashes = start.filter_map(|(byte, at)| (byte == b'/' && at > 0).then_some(at));
    let whole = Some(path.len()).filter(|length| (2..=SUBTREE_PATH_MAX).contains(length));
    let below_root = slashes.chain(whole).take(SUBTREE_DEPTH_MAX).map(|end| &path[..end]);
    std::iter::once("/").chain(below_root)
}

/// The path of the parent; the root for the root itself.
#[must_use]
pub fn parent_path(path: &str) -> &str {
    wire::parent_and_name(path).map(|(parent, _)| parent).filter(|it| !it.is_empty()).unwrap_or("/")
}

fn take_smaller_half<K: Ord>(sums: &mut BTreeMap<K, i64>) -> Vec<(K, i64)> {
    let mut all = Vec::from_iter(std::mem::take(sums));
    all.sort_by_key(|(_, bytes)| bytes.unsigned_abs());
    *sums = all.drain(all.len() / 2..).collect();
    all
}

/// The longest path of [`containing_subtrees`], in bytes.
pub const SUBTREE_PATH_MAX: usize = 256;
/// The deepest of [`containing_subtrees`], in levels below the root.
pub const SUBTREE_DEPTH_MAX: usize = 8;
/// The most sessions, and the most paths. A full tally takes less than 1 MiB.
const ENTRIES_MAX: usize = 2_048;

#[cfg(test)]
mod tests {
    use super::{ENTRIES_MAX, GrowthTally, containing_subtrees};
    use base::SessionId;

    #[test]
    fn deep_and_long_paths_count_toward_their_ancestors() {
        assert_eq!(Vec::from_iter(containing_subtrees("/")), ["/"]);
        assert_eq!(Vec::from_iter(containing_subtrees("/a/b")), ["/", "/a", "/a/b"]);
        assert_eq!(containing_subtrees(&"/a".repeat(50)).last(), Some("/a/a/a/a/a/a/a/a"));
        assert_eq!(
            Vec::from_iter(containing_subtrees(&format!("/a/{}", "é".repeat(200)))),
            ["/", "/a"]
        );
    }

    #[test]
    fn a_full_tally_still_locates_growth_that_is_spread_over_paths_or_sessions() {
        let (mut tally, writer) = (GrowthTally::default(), SessionId(1));
        for number in 0..20_000 {
            tally.record(writer, &format!("/wide/{number}"), 10, 0);
            tally.record(SessionId(100 + number), "/jobs/a", 3, 1);
            assert!(tally.paths.len().max(tally.sessions.len()) <= ENTRIES_MAX);
        }
        let below = |top: &str, by: Option<SessionId>| -> i64 {
            let entries = tally.paths().filter(|(session, path, _)| {
                path.starts_with(top) && by.is_none_or(|by| by == *session)
            });
            entries.map(|(_, _, bytes)| bytes).sum()
        };
        assert_eq!([below("/wide", Some(writer)), below("/jobs", None)], [200_000; 2]);
        assert_eq!(tally.sessions()[&writer], 200_000);
    }
}
