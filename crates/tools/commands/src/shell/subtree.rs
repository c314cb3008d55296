//! Reads whole subtrees, level by level, with many requests in flight.

use crate::shell::failure::{CommandFailure, PathContext};
use quorate_client::subtree::page_if_too_large;
use quorate_client::{Bytes, Client, Error, ReadOp, ReadResult};
use std::collections::BTreeMap;

pub(crate) use quorate_client::subtree::child_path;

/// The maximum number of requests in flight.
pub(crate) const IN_FLIGHT_MAX: usize = 500;

/// Lists the paths of a node and all its descendants, sorted depth first. Nodes that are deleted
/// concurrently are omitted.
///
/// # Errors
/// If `top` does not exist, or the children of a node cannot be listed.
pub(crate) async fn list_subtree(
    client: &Client,
    top: &str,
) -> Result<Vec<String>, CommandFailure> {
    list_subtree_to_depth(client, top, usize::MAX).await
}

/// Like [`list_subtree`], but limited to `depth` levels below `top`.
///
/// # Errors
/// As [`list_subtree`].
pub(crate) async fn list_subtree_to_depth(
    client: &Client,
    top: &str,
    depth: usize,
) -> Result<Vec<String>, CommandFailure> {
    let mut all = vec![top.to_owned()];
    let mut level = vec![top.to_owned()];
    for _ in 0..depth {
        let mut next = Vec::new();
        for batch in level.chunks(IN_FLIGHT_MAX) {
            let calls: Vec<_> = batch.iter().map(|path| client.children(path)).collect();
            for (path, call) in batch.iter().zip(calls) {
                match page_if_too_large(client, path, call.await).await {
                    Ok(names) => next.extend(names.iter().map(|name| child_path(path, name))),
                    Err(Error::NoNode) if path != top => {}
                    Err(error) => return Err(error).at_path(path),
                }
            }
        }
        if next.is_empty() {
            break;
        }
        all.extend_from_slice(&next);
        level = next;
    }
    all.sort_by(|a, b| a.split('/').cmp(b.split('/')));
    Ok(all)
}

/// Reorders depth-first paths into zkCli's order: all children of a node, then the descendants of
/// the first child, and so on.
pub(crate) fn to_zkcli_order(paths: Vec<String>) -> Vec<String> {
    let mut children: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for path in paths.iter().skip(1) {
        children.entry(parent(path)).or_default().push(path);
    }
    let Some(top) = paths.first() else { return Vec::new() };
    let mut ordered = vec![top.clone()];
    // A stack of nodes whose children have not been listed yet.
    let mut waiting = vec![top.as_str()];
    while let Some(path) = waiting.pop() {
        let Some(below) = children.get(path) else { continue };
        ordered.extend(below.iter().map(|path| (*path).to_owned()));
        waiting.extend(below.iter().rev());
    }
    ordered
}

fn parent(path: &str) -> &str {
    match path.rfind('/') {
        Some(0) | None => "/",
        Some(at) => &path[..at],
    }
}

/// Determines whether empty data is null. Only a multi-read reveals that, and servers before 3.6 do
/// not support it.
pub(crate) async fn detect_null_data(client: &Client, path: &str, data: Bytes) -> Option<Bytes> {
    if !data.is_empty() {
        return Some(data);
    }
    let reads = vec![ReadOp::Data(path.to_owned())];
    match client.multi_read(reads).await.ok().and_then(|mut results| results.pop()) {
        Some(Ok(ReadResult::Data(data, _))) => data,
        Some(Ok(ReadResult::Children(_)) | Err(_)) | None => Some(data),
    }
}

#[cfg(test)]
mod tests {
    use super::to_zkcli_order;

    #[test]
    fn siblings_are_listed_together_as_in_zkcli() {
        let ordered = |paths: &[&str]| {
            to_zkcli_order(paths.iter().map(|path| (*path).to_owned()).collect()).join(" ")
        };
        assert_eq!(
            ordered(&["/", "/a", "/a/x", "/a/x/1", "/a/y", "/b", "/b/z"]),
            "/ /a /b /a/x /a/y /a/x/1 /b/z"
        );
        assert_eq!(ordered(&["/a/b", "/a/b/c", "/a/b/c/d"]), "/a/b /a/b/c /a/b/c/d");
        assert_eq!(ordered(&["/a"]), "/a");
    }
}
