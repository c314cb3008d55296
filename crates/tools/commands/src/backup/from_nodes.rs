//! Builds a state from the nodes that a client has read.
//!
//! Ephemeral nodes are omitted, since a client cannot read their sessions. Anything that a server
//! needs but the client has not read is initialized as on a new server.

use crate::backup::counters::sequence_counter;
use crate::backup::live::NodesByPath;
use crate::backup::snapshot::{TREE_CONFIG, TreeSnapshot};
use anyhow::Result;
use base::Zxid;
use quorate_client::{Acl, Stat};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use tree::TreeBuilder;
use wire::{NodeRecord, OPEN_ACL_ID, StatPersisted};

/// Builds the state. Also returns how many ephemeral nodes were omitted.
///
/// # Errors
/// If a node has no parent.
pub(crate) fn build_state(nodes: &NodesByPath, is_exact: bool) -> Result<(TreeSnapshot, usize)> {
    let mut builder = TreeBuilder::new(TREE_CONFIG);
    let mut lists: BTreeMap<&[Acl], i64> = BTreeMap::new();
    for node in nodes.values().filter(|node| node.acl != Acl::open()) {
        let next = lists.len() as i64 + 1;
        lists.entry(&node.acl).or_insert(next);
    }
    lists.iter().for_each(|(list, id)| builder.acl(*id, list.to_vec()));
    let (mut left_out, mut last) = (0, Zxid::ZERO);
    for path in paths_with_ancestors(nodes) {
        let place = Cow::Borrowed(if path == "/" { "" } else { path });
        let Some(node) = nodes.get(path) else {
            let stat = StatPersisted::default();
            builder.node(&NodeRecord { path: place, data: None, acl_id: OPEN_ACL_ID, stat })?;
            continue;
        };
        last = last.max(Zxid(node.stat.mzxid.max(node.stat.pzxid)));
        if node.stat.ephemeral_owner != 0 {
            left_out += 1;
            continue;
        }
        builder.node(&NodeRecord {
            path: place,
            data: node.data.as_deref(),
            acl_id: lists.get(node.acl.as_slice()).copied().unwrap_or(OPEN_ACL_ID),
            stat: to_persisted_stat(&node.stat),
        })?;
    }
    Ok((
        TreeSnapshot { tree: builder.finish(last)?, zxid: last, is_exact, partial: None },
        left_out,
    ))
}

/// The paths of `nodes`, of their ancestors, and of the system nodes that every tree has. Parents
/// come first.
fn paths_with_ancestors(nodes: &NodesByPath) -> BTreeSet<&str> {
    let mut paths: BTreeSet<&str> = nodes.keys().map(String::as_str).collect();
    paths.extend(["/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"]);
    // The subtree was read completely, so only the ancestors of its root can be missing.
    let top = nodes.keys().find(|path| *path != "/").map_or_default(String::as_str);
    paths.extend(top.match_indices('/').skip(1).map(|(at, _)| &top[..at]));
    paths
}

/// Converts a stat to the form that servers store.
fn to_persisted_stat(stat: &Stat) -> StatPersisted {
    StatPersisted {
        czxid: stat.czxid,
        mzxid: stat.mzxid,
        ctime: stat.ctime,
        mtime: stat.mtime,
        version: stat.version,
        cversion: sequence_counter(stat),
        aversion: stat.aversion,
        ephemeral_owner: 0,
        pzxid: stat.pzxid,
    }
}

#[cfg(test)]
mod tests {
    use super::build_state;
    use crate::backup::live::{FetchedNode, NodesByPath};
    use quorate_client::{Acl, Stat};

    fn node(data: &'static str, stat: Stat) -> FetchedNode {
        FetchedNode { data: Some(data.into()), acl: Acl::read_only(), stat }
    }

    #[test]
    fn subtree_is_completed_with_ancestors_and_system_nodes() {
        let stat = Stat { mzxid: 7, cversion: 5, num_children: 1, ..Stat::default() };
        let ephemeral = Stat { ephemeral_owner: 3, ..Stat::default() };
        let nodes = NodesByPath::from([
            ("/a/b".to_owned(), node("x", stat)),
            ("/a/b/c".to_owned(), node("y", ephemeral)),
        ]);
        let (snapshot, left_out) = build_state(&nodes, true).unwrap();
        assert_eq!((snapshot.zxid.0, left_out), (7, 1));
        let tree = &snapshot.tree;
        let b = tree.find("/a/b").unwrap();
        assert_eq!((tree.data(b), tree.acl(b)), (Some(&b"x"[..]), Some(&Acl::read_only()[..])));
        assert_eq!(tree.stat_persisted(b).cversion, 3);
        assert!(tree.find("/a/b/c").is_none() && tree.find("/zookeeper/quota").is_some());
    }
}
