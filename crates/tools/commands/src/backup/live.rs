//! A subtree of a running ensemble, as a client reads it.
//!
//! Requests are pipelined: the answers of one node tell which to ask for next. A watch on the subtree
//! tells what has changed meanwhile, and that is read again. So all nodes are of one moment in the
//! end, but for access lists, of whose changes no server tells.
//!
//! A client sees no sessions, and no difference between ordinary nodes, containers and nodes with a
//! time to live.

use crate::backup::progress::Progress;
use crate::backup::subtree::is_below;
use crate::connect::about;
use anyhow::{Result, bail};
use quorate_client::{
    Acl, Bytes, Call, Client, Error, EventKind, ReadOp, ReadResult, Stat, Watch, if_there,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::task::{Context, Poll, Waker};

/// How many nodes are asked for at once.
const WINDOW: usize = 1000;
/// How often changed nodes are read again before the moment is given up.
const ROUNDS_MAX: u32 = 20;
/// How much is read in one request, in bytes: servers and clients accept 1 MiB by default.
const AT_ONCE_SIZE_MAX: usize = 512 << 10;

/// A node as clients see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) data: Option<Bytes>,
    pub(crate) acl: Vec<Acl>,
    pub(crate) stat: Stat,
}

/// Nodes by path: each one behind its parent.
pub(crate) type Nodes = BTreeMap<String, Node>;

/// The nodes from `top` on, those above it, and whether they are all of one moment.
///
/// # Errors
/// If there is no such node, or some may not be read.
pub(crate) async fn read_at_once(client: &Client, top: &str) -> Result<(Nodes, bool)> {
    let mut watch = match client.watch_recursive(top).await {
        Ok(watch) => Some(watch),
        Err(error) if error.is_final() => return Err(about(error, top)),
        // Servers before 3.6 have no such watch.
        Err(_) => None,
    };
    let mut nodes = read(client, top).await?;
    if nodes.is_empty() {
        bail!("{top}: no such node");
    }
    let mut is_exact = false;
    if let Some(watch) = &mut watch {
        is_exact = catch_up(client, top, watch, &mut nodes).await?;
    }
    for path in above(top) {
        // What is above is not of the subtree: without permission it is left out.
        let found = (client.get_or_null(path).await, client.acl(path).await);
        if let (Ok((data, stat)), Ok((acl, _))) = found {
            nodes.insert(path.to_owned(), Node { data, acl, stat });
        }
    }
    Ok((nodes, is_exact))
}

/// The paths above a node, the root first.
fn above(top: &str) -> impl Iterator<Item = &str> {
    top.match_indices('/').filter(move |_| top != "/").map(|(at, _)| &top[..at.max(1)])
}

/// The nodes above `top` that do not exist, the highest first.
///
/// # Errors
/// If the server does not answer.
pub(crate) async fn missing_above(client: &Client, top: &str) -> Result<Vec<String>> {
    let mut missing = Vec::new();
    for path in above(top) {
        match client.exists(path).await {
            Ok(None) => missing.push(path.to_owned()),
            // Without permission to read it, it is there all the same.
            Ok(Some(_)) | Err(Error::NoAuth) => {}
            Err(error) => return Err(about(error, path)),
        }
    }
    Ok(missing)
}

/// Reads again what has changed meanwhile, all of it in one request: a server answers that from one
/// state. If only these nodes have changed until then, all nodes are of that moment. Returns false
/// if others change each time.
async fn catch_up(
    client: &Client,
    top: &str,
    watch: &mut Watch,
    nodes: &mut Nodes,
) -> Result<bool> {
    let mut changed = BTreeSet::new();
    for _ in 0..ROUNDS_MAX {
        // The events of all that this server has applied come before its answer.
        client.sync(top).await.map_err(|error| about(error, top))?;
        match news(watch, top) {
            News::Changed(paths) => changed.extend(paths),
            News::Missed => {
                *nodes = read(client, top).await?;
                changed.clear();
                continue;
            }
            News::Over => return Ok(false),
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
            read_into(client, paths.into_iter().collect(), false, nodes).await?;
            continue;
        }
        let paths: Vec<String> = changed.iter().cloned().collect();
        let reads = paths.iter().cloned().map(ReadOp::Data).collect();
        let found = client.multi_read(reads).await.map_err(|error| about(error, top))?;
        let since = news(watch, top);
        update(client, nodes, paths, found).await?;
        match since {
            News::Changed(paths) if paths.is_subset(&changed) => return Ok(true),
            News::Changed(paths) => changed.extend(paths),
            News::Missed => {
                *nodes = read(client, top).await?;
                changed.clear();
            }
            News::Over => return Ok(false),
        }
    }
    Ok(false)
}

/// What a watch has told.
enum News {
    /// These nodes, and the stats of those above them.
    Changed(BTreeSet<String>),
    /// Some events are missing.
    Missed,
    /// The watch has ended.
    Over,
}

/// All events that have come.
fn news(watch: &mut Watch, top: &str) -> News {
    let (mut changed, mut is_whole) = (BTreeSet::new(), true);
    let mut context = Context::from_waker(Waker::noop());
    while let Poll::Ready(event) = watch.poll_next(&mut context) {
        let Some(event) = event else { return News::Over };
        if matches!(event.kind, EventKind::Lagged | EventKind::Resumed) {
            is_whole = false;
            continue;
        }
        let parent = event.path.rfind('/').map_or("", |at| &event.path[..at.max(1)]);
        if event.kind != EventKind::DataChanged && is_below(parent, top) {
            changed.insert(parent.to_owned());
        }
        changed.insert(event.path);
    }
    if is_whole { News::Changed(changed) } else { News::Missed }
}

/// Takes over what one request has found. The access lists of new nodes are read one by one.
async fn update(
    client: &Client,
    nodes: &mut Nodes,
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
                nodes.insert(path, Node { data, acl, stat });
            }
            Ok(ReadResult::Children(_)) | Err(Error::NoNode) => drop(nodes.remove(&path)),
            Err(error) => return Err(about(error, &path)),
        }
    }
    Ok(())
}

async fn read_acl(call: Call<(Vec<Acl>, Stat)>, path: &str) -> Result<Option<Vec<Acl>>> {
    let Some((acl, _)) = found(call.await, path)? else { return Ok(None) };
    if acl.iter().any(is_hidden) {
        bail!(
            "{path}: the server hides the hashes in this node's ACL: give the identity of an \
             administrator of the node in --auth-file"
        );
    }
    Ok(Some(acl))
}

/// The nodes from `top` on; none if it does not exist.
///
/// # Errors
/// If some may not be read.
pub(crate) async fn read(client: &Client, top: &str) -> Result<Nodes> {
    let mut nodes = Nodes::new();
    read_into(client, VecDeque::from([top.to_owned()]), true, &mut nodes).await?;
    Ok(nodes)
}

/// What was asked for, in the order of the answers.
enum Asked {
    Node(String, Call<(Option<Bytes>, Stat)>, Call<(Vec<Acl>, Stat)>),
    Children(String, Call<Vec<String>>),
}

/// Reads nodes, and with `is_deep` all below them. Those that are gone are left out.
async fn read_into(
    client: &Client,
    mut queue: VecDeque<String>,
    is_deep: bool,
    nodes: &mut Nodes,
) -> Result<()> {
    let progress = Progress::new("nodes read", 0);
    let mut asked = VecDeque::new();
    loop {
        while asked.len() < WINDOW
            && let Some(path) = queue.pop_front()
        {
            let (data, acl) = (client.get_or_null(&path), client.acl(&path));
            asked.push_back(Asked::Node(path, data, acl));
        }
        match asked.pop_front() {
            None => return Ok(()),
            Some(Asked::Node(path, data, acl)) => {
                let Some((data, stat)) = found(data.await, &path)? else { continue };
                let Some(acl) = read_acl(acl, &path).await? else { continue };
                if is_deep && stat.num_children > 0 {
                    asked.push_back(Asked::Children(path.clone(), client.children(&path)));
                }
                progress.add(1);
                nodes.insert(path, Node { data, acl, stat });
            }
            Some(Asked::Children(path, names)) => {
                let names = found(names.await, &path)?.unwrap_or_default();
                let parent = if path == "/" { "" } else { &path };
                queue.extend(names.iter().map(|name| format!("{parent}/{name}")));
            }
        }
    }
}

fn found<T>(answer: Result<T, Error>, path: &str) -> Result<Option<T>> {
    if_there(answer).map_err(|error| about(error, path))
}

/// To all but administrators of a node, a server shows `x` in place of each hash.
fn is_hidden(acl: &Acl) -> bool {
    acl.id.scheme == "digest" && acl.id.id.ends_with(":x")
}
