//! Extracts a subtree as a separate tree from which any server can start.
//!
//! The result contains the subtree and its ancestors, but not the ancestors' other children. It
//! also contains the nodes under `/zookeeper` that a server needs, and the quotas of the included
//! nodes.

use crate::backup::snapshot::{TREE_CONFIG, TreeSnapshot};
use anyhow::{Result, ensure};
use base::{SessionId, Zxid};
use std::collections::BTreeSet;
use tree::{PartialBackupMarker, TreeBuilder};
use wire::{NodeRecord, ZnodeLifetime, validate_path};

/// The nodes that belong in the backup of a subtree.
#[derive(Debug)]
pub(crate) struct Subtree {
    top: String,
    /// The node under which the subtree's quotas are, if it has any.
    quotas: Option<String>,
}

impl Subtree {
    /// The subtree at `top` of the state after `zxid`, whose nodes `has_node` looks up.
    ///
    /// # Errors
    /// If there is no such node.
    pub(crate) fn new(
        top: &str,
        zxid: Zxid,
        has_node: impl Fn(&str) -> Result<bool>,
    ) -> Result<Subtree> {
        ensure!(validate_path(top).is_ok(), "{top:?} is not a valid path");
        if top == "/" {
            return Ok(Subtree { top: top.to_owned(), quotas: None });
        }
        ensure!(has_node(top)?, "{top}: no such node in the state after {zxid}");
        let quotas = format!("{QUOTA_ROOT}{top}");
        let quotas = if has_node(&quotas)? { Some(quotas) } else { None };
        Ok(Subtree { top: top.to_owned(), quotas })
    }

    pub(crate) fn includes(&self, path: &str) -> bool {
        is_ancestor_or_in_subtree(path, &self.top)
            || SERVERS_OWN.contains(&path)
            || self.quotas.as_ref().is_some_and(|quotas| is_ancestor_or_in_subtree(path, quotas))
    }

    /// The session that a backup needs for this node.
    pub(crate) fn owner(node: &NodeRecord<'_>) -> Option<SessionId> {
        let kind = TREE_CONFIG.owners.kind(node.stat.ephemeral_owner);
        if let ZnodeLifetime::Ephemeral(session) = kind { Some(session) } else { None }
    }
}

/// Extracts the state of the subtree at `top`.
///
/// # Errors
/// If there is no such node.
pub(crate) fn extract_subtree(snapshot: &TreeSnapshot, top: &str) -> Result<TreeSnapshot> {
    let TreeSnapshot { tree, zxid, is_exact, .. } = snapshot;
    let subtree = Subtree::new(top, *zxid, |path| Ok(tree.find(path).is_some()))?;
    let mut builder = TreeBuilder::new(TREE_CONFIG);
    let mut walk = tree.begin_walk();
    for (id, list) in &walk.acls {
        builder.acl(*id, list.to_vec());
    }
    let (mut owners, mut outcome) = (BTreeSet::new(), Ok(()));
    while tree.walk_next(&mut walk, usize::MAX, &mut |node| {
        if subtree.includes(&node.path) && outcome.is_ok() {
            owners.extend(Subtree::owner(&node));
            outcome = builder.node(&node);
        }
    }) {}
    outcome?;
    for (session, timeout_ms) in tree.sessions().filter(|(session, _)| owners.contains(session)) {
        builder.session(session, timeout_ms);
    }
    let partial = partial_marker("", top);
    Ok(TreeSnapshot { tree: builder.finish(*zxid)?, zxid: *zxid, is_exact: *is_exact, partial })
}

/// The marker that identifies a backup as covering only `top` under `chroot`; `None` if that
/// subtree is the whole tree.
pub(crate) fn partial_marker(chroot: &str, top: &str) -> Option<PartialBackupMarker> {
    let is_whole = chroot.is_empty() && top == "/";
    (!is_whole).then(|| PartialBackupMarker { chroot: chroot.to_owned(), top: top.to_owned() })
}

/// Whether a node is `top`, or an ancestor or descendant of it. The root's path is empty.
fn is_ancestor_or_in_subtree(path: &str, top: &str) -> bool {
    is_in_subtree(path, top) || path.is_empty() || is_in_subtree(top, path)
}

/// Whether a path is `top` or a descendant of it.
pub(crate) fn is_in_subtree(path: &str, top: &str) -> bool {
    let rest = if top == "/" { Some("") } else { path.strip_prefix(top) };
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

const QUOTA_ROOT: &str = "/zookeeper/quota";
/// The nodes that every server creates itself.
pub(crate) const SERVERS_OWN: [&str; 3] = ["/zookeeper", "/zookeeper/config", QUOTA_ROOT];

#[cfg(test)]
mod tests {
    use super::{is_ancestor_or_in_subtree, is_in_subtree};

    #[test]
    fn shared_name_prefix_does_not_make_a_descendant() {
        assert!(
            is_in_subtree("/a", "/a") && is_in_subtree("/a/b", "/a") && is_in_subtree("/a", "/")
        );
        assert!(!is_in_subtree("/ab", "/a") && !is_in_subtree("/", "/a"));
        let way = |path| is_ancestor_or_in_subtree(path, "/a/b");
        assert!(way("") && way("/a") && way("/a/b") && way("/a/b/c"));
        assert!(!way("/a/c") && !way("/a/bc") && !way("/b"));
    }
}
