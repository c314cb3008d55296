//! Reads a subtree of a running ensemble as a client.
//!
//! Requests are pipelined: the responses for one node determine which nodes to request next. A
//! recursive watch reports the nodes that change in the meantime, and those are read again. The
//! result is therefore consistent at one point in time, except for ACLs, whose changes trigger no
//! watch events.
//!
//! A client cannot see sessions, and cannot distinguish persistent, container and TTL nodes.

use crate::backup::subtree::is_in_subtree;
use crate::connect::error_with_path;
use crate::progress::progress_line;
use anyhow::{Result, bail};
use quorate_client::subtree::page_if_too_large;
use quorate_client::{
    Acl, Bytes, Client, Error, EventKind, ReadOp, ReadResult, ResponseFuture, Stat, Watch, if_there,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::task::{Context, Poll, Waker};

/// How many nodes are requested at a time.
const IN_FLIGHT_MAX: usize = 1000;
/// How many times changed nodes are reread before the reader stops trying for a consistent result.
const ROUNDS_MAX: u32 = 20;
/// The maximum number of bytes read in one request. Servers and clients accept 1 MiB by default.
const AT_ONCE_SIZE_MAX: usize = 512 << 10;

/// A node as clients see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FetchedNode {
    pub(crate) data: Option<Bytes>,
    pub(crate) acl: Vec<Acl>,
    pub(crate) stat: Stat,
}

/// Nodes by path. Each node sorts after its parent.
pub(crate) type NodesByPath = BTreeMap<String, FetchedNode>;

/// Reads the subtree at `top` and its ancestors. Also returns whether the result is consistent at
/// one point in time.
///
/// # Errors
/// If `top` does not exist, or the client lacks permission to read a node.
pub(crate) async fn read_consistent_subtree(
    client: &Client,
    top: &str,
) -> Result<(NodesByPath, bool)> {
    let mut watch = match client.watch_recursive(top).await {
        Ok(watch) => Some(watch),
        Err(error) if error.is_final() => return Err(error_with_path(error, top)),
        // Servers before 3.6 have no recursive watches.
        Err(_) => None,
    };
    let mut nodes = read_subtree(client, top).await?;
    if nodes.is_empty() {
        bail!("{top}: no such node");
    }
    let mut is_exact = false;
    if let Some(watch) = &mut watch {
        is_exact = reread_changed_nodes(client, top, watch, &mut nodes).await?;
    }
    for path in ancestor_paths(top) {
        // Ancestors are not part of the subtree, so unreadable ones are skipped.
        let found = (client.get_or_null(path).await, client.acl(path).await);
        if let (Ok((data, stat)), Ok((acl, _))) = found {
            nodes.insert(path.to_owned(), FetchedNode { data, acl, stat });
        }
    }
    Ok((nodes, is_exact))
}

/// The paths of a node's ancestors, starting with the root.
fn ancestor_paths(top: &str) -> impl Iterator<Item = &str> {
    top.match_indices('/').filter(move |_| top != "/").map(|(at, _)| &top[..at.max(1)])
}

/// The ancestors of a subtree, with their stats; `None` if one does not exist. An ancestor that this
/// client may not read is omitted.
pub(crate) type Ancestors = BTreeMap<String, Option<Stat>>;

/// Reads the ancestors of `top`.
///
/// # Errors
/// If the server does not respond.
pub(crate) async fn read_ancestors(client: &Client, top: &str) -> Result<Ancestors> {
    let mut ancestors = Ancestors::new();
    for path in ancestor_paths(top) {
        match client.exists(path).await {
            Ok(stat) => {
                ancestors.insert(path.to_owned(), stat);
            }
            // `NoAuth` implies that the node exists.
            Err(Error::NoAuth) => {}
            Err(error) => return Err(error_with_path(error, path)),
        }
    }
    Ok(ancestors)
}

/// Rereads all changed nodes in one request, which the server answers from a single state of its
/// tree. If no other node has changed in the meantime, all nodes read so far are consistent with
/// that state. Otherwise the function repeats this in another round. Returns false if no round
/// gives a consistent result.
async fn reread_changed_nodes(
    client: &Client,
    top: &str,
    watch: &mut Watch,
    nodes: &mut NodesByPath,
) -> Result<bool> {
    let mut changed = BTreeSet::new();
    for _ in 0..ROUNDS_MAX {
        // Before it replies to the `sync` request, the server sends the watch events for all
        // transactions that it has applied.
        client.sync(top).await.map_err(|error| error_with_path(error, top))?;
        match drain_events(watch, top) {
            WatchedChanges::Changed(paths) => changed.extend(paths),
            WatchedChanges::Missed => {
                *nodes = read_subtree(client, top).await?;
                changed.clear();
                continue;
            }
            WatchedChanges::Ended => return Ok(false),
        }
        if changed.is_empty() {
            return Ok(true);
        }
        let size = |path: &String| {
            path.len() + nodes.get(path).and_then(|n| n.data.as_ref()).map_or(0, Bytes::len) + 100
        };
        if changed.iter().map(size).sum::<usize>() > AT_ONCE_SIZE_MAX {
            let paths = std::mem::take(&mut changed);
            paths.iter().for_each(|path| drop(nodes.remove(path)));
            read_queued_nodes(client, paths.into_iter().collect(), false, nodes).await?;
            continue;
        }
        let paths: Vec<String> = changed.iter().cloned().collect();
        let reads = paths.iter().cloned().map(ReadOp::Data).collect();
        let found = client.multi_read(reads).await.map_err(|error| error_with_path(error, top))?;
        let since = drain_events(watch, top);
        merge_read_results(client, nodes, paths, found).await?;
        match since {
            WatchedChanges::Changed(paths) if paths.is_subset(&changed) => return Ok(true),
            WatchedChanges::Changed(paths) => changed.extend(paths),
            WatchedChanges::Missed => {
                *nodes = read_subtree(client, top).await?;
                changed.clear();
            }
            WatchedChanges::Ended => return Ok(false),
        }
    }
    Ok(false)
}

/// The changes that a watch has reported.
enum WatchedChanges {
    /// These nodes have changed. The set includes parents whose stat has changed.
    Changed(BTreeSet<String>),
    /// Some events were missed.
    Missed,
    /// The watch has ended.
    Ended,
}

/// Drains the events received so far.
fn drain_events(watch: &mut Watch, top: &str) -> WatchedChanges {
    let (mut changed, mut is_whole) = (BTreeSet::new(), true);
    let mut context = Context::from_waker(Waker::noop());
    while let Poll::Ready(event) = watch.poll_next(&mut context) {
        let Some(event) = event else { return WatchedChanges::Ended };
        if matches!(event.kind, EventKind::Lagged | EventKind::Resumed) {
            is_whole = false;
            continue;
        }
        let parent = event.path.rfind('/').map_or("", |at| &event.path[..at.max(1)]);
        if event.kind != EventKind::DataChanged && is_in_subtree(parent, top) {
            changed.insert(parent.to_owned());
        }
        changed.insert(event.path);
    }
    if is_whole { WatchedChanges::Changed(changed) } else { WatchedChanges::Missed }
}

/// Merges the results of one multi-read into `nodes`. The ACLs of new nodes are read individually.
async fn merge_read_results(
    client: &Client,
    nodes: &mut NodesByPath,
    paths: Vec<String>,
    found: Vec<Result<ReadResult, Error>>,
) -> Result<()> {
    for (path, found) in paths.into_iter().zip(found) {
        match found {
            Ok(ReadResult::Data(data, stat)) => {
                let acl = match nodes.get(&path).filter(|node| node.stat.aversion == stat.aversion)
                {
                    Some(node) => node.acl.clone(),
                    None => match read_acl(client.acl(&path), &path).await? {
                        Some(acl) => acl,
                        None => continue,
                    },
                };
                nodes.insert(path, FetchedNode { data, acl, stat });
            }
            Ok(ReadResult::Children(_)) | Err(Error::NoNode) => drop(nodes.remove(&path)),
            Err(error) => return Err(error_with_path(error, &path)),
        }
    }
    Ok(())
}

async fn read_acl(
    future: ResponseFuture<(Vec<Acl>, Stat)>,
    path: &str,
) -> Result<Option<Vec<Acl>>> {
    let Some((acl, _)) = none_if_missing(future.await, path)? else { return Ok(None) };
    if acl.iter().any(is_digest_masked) {
        bail!(
            "{path}: the server hides the hashes in this node's ACL: give the identity of an \
             administrator of the node in --auth-file"
        );
    }
    Ok(Some(acl))
}

/// Reads the subtree at `top`. The result is empty if `top` does not exist.
///
/// # Errors
/// If the client lacks permission to read a node.
pub(crate) async fn read_subtree(client: &Client, top: &str) -> Result<NodesByPath> {
    let mut nodes = NodesByPath::new();
    read_queued_nodes(client, VecDeque::from([top.to_owned()]), true, &mut nodes).await?;
    Ok(nodes)
}

/// A request in flight. These are queued in the order of their responses.
enum InFlightRead {
    Node(String, ResponseFuture<(Option<Bytes>, Stat)>, ResponseFuture<(Vec<Acl>, Stat)>),
    Children(String, ResponseFuture<Vec<String>>),
}

/// Reads the queued nodes, and also their descendants if `is_deep` is true. Nodes that no longer
/// exist are skipped.
async fn read_queued_nodes(
    client: &Client,
    mut queue: VecDeque<String>,
    is_deep: bool,
    nodes: &mut NodesByPath,
) -> Result<()> {
    let progress = progress_line("nodes read", 0);
    let mut read = VecDeque::new();
    loop {
        while read.len() < IN_FLIGHT_MAX
            && let Some(path) = queue.pop_front()
        {
            let (data, acl) = (client.get_or_null(&path), client.acl(&path));
            read.push_back(InFlightRead::Node(path, data, acl));
        }
        match read.pop_front() {
            None => return Ok(()),
            Some(InFlightRead::Node(path, data, acl)) => {
                let Some((data, stat)) = none_if_missing(data.await, &path)? else { continue };
                let Some(acl) = read_acl(acl, &path).await? else { continue };
                if is_deep && stat.num_children > 0 {
                    read.push_back(InFlightRead::Children(path.clone(), client.children(&path)));
                }
                progress.inc(1);
                nodes.insert(path, FetchedNode { data, acl, stat });
            }
            Some(InFlightRead::Children(path, names)) => {
                let names = page_if_too_large(client, &path, names.await).await;
                let names = none_if_missing(names, &path)?.unwrap_or_default();
                let parent = if path == "/" { "" } else { &path };
                queue.extend(names.iter().map(|name| format!("{parent}/{name}")));
            }
        }
    }
}

fn none_if_missing<T>(answer: Result<T, Error>, path: &str) -> Result<Option<T>> {
    if_there(answer).map_err(|error| error_with_path(error, path))
}

/// Whether the digest is masked: a server shows `x` instead of each hash to clients without admin
/// permission on the node.
fn is_digest_masked(acl: &Acl) -> bool {
    acl.id.scheme == "digest" && acl.id.id.ends_with(":x")
}
