//! Reads a whole tree with one client, to compare it with what clients saw or with another server.
//!
//! Guarantee: the result includes everything that a client can read about a node, including times
//! and zxids.

use crate::play::{Client, ReceivedItem};
use crate::program::Request;
use anyhow::{Context, Result, bail, ensure};
use jute::{Decode, Reader};
use std::collections::BTreeMap;
use wire::{OpCode, ReplyHeader, Stat};

/// Everything that a client can read of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Znode {
    /// The data; `None` if it is null.
    pub data: Option<Vec<u8>>,
    /// The ACL, encoded as in replies.
    pub acl: Vec<u8>,
    /// The stat, with zxids, times and versions.
    pub stat: Stat,
}

/// The nodes of a tree, by path.
pub type Tree = BTreeMap<String, Znode>;

/// The number of nodes whose requests are sent together.
const NODES_PER_BATCH: usize = 200;
/// The size of the stat at the end of a reply to getACL.
const STAT_SIZE: usize = 68;

/// Reads every node that the client may read.
///
/// # Errors
/// If the connection closes or an existing node cannot be read.
pub fn read(client: &mut Client) -> Result<Tree> {
    let mut tree = Tree::new();
    let mut level = vec!["/".to_owned()];
    while !level.is_empty() {
        let mut below = Vec::new();
        for batch in level.chunks(NODES_PER_BATCH) {
            let requests: Vec<Request> =
                batch.iter().flat_map(|path| node_read_requests(path)).collect();
            let replies = send_requests(client, &requests)?;
            for (path, replies) in batch.iter().zip(replies.chunks(3)) {
                let (node, children) = decode_znode(replies).with_context(|| path.clone())?;
                let parent = path.trim_end_matches('/');
                below.extend(children.iter().map(|child| format!("{parent}/{child}")));
                tree.insert(path.clone(), node);
            }
        }
        level = below;
    }
    Ok(tree)
}

/// Sends requests, and returns the reply to each.
///
/// # Errors
/// If a request gets no reply.
pub fn send_requests(
    client: &mut Client,
    requests: &[Request],
) -> Result<Vec<(ReplyHeader, Vec<u8>)>> {
    filter_replies(client.exchange(requests)?, requests.len())
}

/// The replies among the received items. There must be `wanted` of them.
pub(crate) fn filter_replies(
    items: Vec<ReceivedItem>,
    wanted: usize,
) -> Result<Vec<(ReplyHeader, Vec<u8>)>> {
    let (mut replies, mut others) = (Vec::new(), Vec::new());
    for item in items {
        if let ReceivedItem::Reply { header, body, .. } = item {
            replies.push((header, body));
        } else {
            others.push(item);
        }
    }
    ensure!(replies.len() == wanted, "{} replies of {wanted}, {others:?}", replies.len());
    Ok(replies)
}

/// Checks that two trees are equal. The error lists their first differences.
pub fn check_equal(left: &Tree, right: &Tree) -> Result<()> {
    let paths = left.keys().chain(right.keys().filter(|path| !left.contains_key(*path)));
    let lines: Vec<String> = paths
        .filter(|path| left.get(*path) != right.get(*path))
        .take(5)
        .map(|path| format!("{path}:\n  {:?}\n  {:?}", left.get(path), right.get(path)))
        .collect();
    ensure!(lines.is_empty(), "the trees differ: {}", lines.join("\n"));
    Ok(())
}

fn node_read_requests(path: &str) -> [Request; 3] {
    [
        Request::read(OpCode::GetData, path, false),
        Request::new(OpCode::GetAcl, vec![path.into()]),
        Request::read(OpCode::GetChildren, path, false),
    ]
}

fn decode_znode(replies: &[(ReplyHeader, Vec<u8>)]) -> Result<(Znode, Vec<String>)> {
    if let Some((header, _)) = replies.iter().find(|(header, _)| header.err != 0) {
        bail!("cannot be read: {}", header.err);
    }
    let mut reader = Reader::new(&replies[0].1);
    let data = reader.buffer()?.map(<[u8]>::to_vec);
    let stat = Stat::decode(&mut reader)?;
    let acl = &replies[1].1;
    let acl = acl[..acl.len().saturating_sub(STAT_SIZE)].to_vec();
    let mut reader = Reader::new(&replies[2].1);
    let count = reader.count(4)?.unwrap_or(0);
    let mut children = Vec::with_capacity(count);
    for _ in 0..count {
        children.push(reader.string()?.unwrap_or_default().into_owned());
    }
    Ok((Znode { data, acl, stat }, children))
}
