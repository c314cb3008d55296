//! Lists children without overloading the server.
//!
//! The children of a small parent are listed all at once, and sorted. The children of a large
//! parent are listed in pages, which only Quorate servers offer. From other servers the
//! console fetches at most [`WHOLE_MAX`] names.

use super::{child_path, stat_existing};
use crate::access::Caller;
use crate::api::access::FailureKind;
use crate::api::tree::{
    Child, ChildSubtreeSize, ChildrenPage, LargestSubtrees, ListChildren, ZnodePathRequest,
};
use crate::failure::{Result, failure_at_path, invalid_request};
use quorate_client::subtree::{RECENT_NAMES_MAX, next_page, recent_names};
use quorate_client::{Client, Error};
use std::time::{Duration, Instant};

/// A listing in progress.
pub(crate) struct ChildrenPager {
    pub(crate) parent: String,
    /// The number of children when the listing began.
    total: i32,
    /// The most recently listed names. The next page starts after the last of them that still
    /// exists.
    recent: Vec<String>,
    /// Whether all names were fetched in a single batch, and sorted.
    is_sorted: bool,
    pub(crate) is_done: bool,
}

impl ChildrenPager {
    pub(crate) fn new(parent: &str, total: i32) -> ChildrenPager {
        let (parent, recent) = (parent.to_owned(), Vec::new());
        ChildrenPager { parent, total, recent, is_sorted: false, is_done: total == 0 }
    }

    /// The next batch of names.
    pub(crate) async fn next_batch(&mut self, client: &Client) -> Result<Vec<String>> {
        if self.is_done {
            return Ok(Vec::new());
        }
        if self.total > SORTED_MAX || !self.recent.is_empty() {
            match self.next_page(client).await {
                Err(failure) if failure.kind == FailureKind::NotFound && self.recent.is_empty() => {
                }
                result => return result,
            }
        }
        if self.total > WHOLE_MAX {
            return Err(invalid_request(format!(
                "{} has {} children. This server can list them only all at once, which would stall \
                 it; open a child by its path",
                self.parent, self.total
            )));
        }
        let mut names =
            client.children(&self.parent).await.map_err(failure_at_path(&self.parent))?;
        names.sort();
        (self.is_sorted, self.is_done) = (true, true);
        Ok(names)
    }

    async fn next_page(&mut self, client: &Client) -> Result<Vec<String>> {
        let page = next_page(client, &self.parent, BATCH_SIZE, &self.recent).await;
        let Some(names) = page.map_err(failure_at_path(&self.parent))? else {
            let why =
                format!("{}: children were deleted during the listing; start again", self.parent);
            return Err(FailureKind::Conflict.with_message(why));
        };
        self.is_done = names.len() < BATCH_SIZE;
        self.recent = recent_names(&names).to_vec();
        Ok(names)
    }
}

/// Returns a page of children. In a sorted listing, the cursor (`after` and `next`) is the last
/// name on the page. In an unsorted listing, the cursor consists of the most recently listed names,
/// each preceded by a slash.
pub(crate) async fn list_children_page(
    caller: &Caller<'_>,
    wanted: ListChildren,
) -> Result<ChildrenPage> {
    let ListChildren { path, after, filter } = wanted;
    let (client, filter, began) = (caller.client().await?, filter.to_lowercase(), Instant::now());
    let total = stat_existing(&client, &path).await?.num_children;
    let mut pager = ChildrenPager::new(&path, total);
    let sorted_after = after.as_deref().filter(|after| !after.starts_with('/'));
    if let Some(recent) = after.as_deref().and_then(|after| after.strip_prefix('/')) {
        pager.recent = recent.split('/').take(RECENT_NAMES_MAX).map(str::to_owned).collect();
    }
    let mut shown = Vec::new();
    let next = loop {
        let names = pager.next_batch(&client).await?;
        let is_new = |name: &str| !pager.is_sorted || sorted_after.is_none_or(|it| name > it);
        let matches = names.iter().enumerate().filter(|(_, name)| {
            is_new(name) && (filter.is_empty() || crate::names::contains(name, &filter))
        });
        let mut end = names.len();
        for (index, name) in matches.take(PAGE_SIZE - shown.len()) {
            shown.push(name.clone());
            end = if shown.len() == PAGE_SIZE { index + 1 } else { end };
        }
        if pager.is_done && end == names.len() {
            break None;
        } else if pager.is_sorted {
            break Some(names[end - 1].clone());
        } else if shown.len() == PAGE_SIZE || began.elapsed() > FILTER_TIME_MAX {
            break Some(format!("/{}", recent_names(&names[..end]).join("/")));
        }
    };
    let is_sorted = pager.is_sorted || total == 0;
    let mut children = stat_children(&client, &path, shown).await?;
    mark_null_values(&client, &path, &mut children).await?;
    Ok(ChildrenPage { children, total, is_sorted, next })
}

/// Reads the children that have no bytes, because a stat does not tell null data from empty data.
async fn mark_null_values(client: &Client, parent: &str, children: &mut [Child]) -> Result<()> {
    let empty = children.iter_mut().filter(|child| child.data_length == Some(0));
    let reads = empty.map(|child| (client.get_or_null(&child_path(parent, &child.name)), child));
    for (read, child) in Vec::from_iter(reads) {
        match read.await {
            Err(Error::NoNode | Error::NoAuth) => {}
            result => child.is_null = result.map_err(failure_at_path(parent))?.0.is_none(),
        }
    }
    Ok(())
}

/// Omits children that were deleted since the listing.
async fn stat_children(client: &Client, parent: &str, names: Vec<String>) -> Result<Vec<Child>> {
    let calls: Vec<_> = names.iter().map(|name| client.exists(&child_path(parent, name))).collect();
    let mut children = Vec::new();
    for (name, call) in names.into_iter().zip(calls) {
        let stat = match call.await {
            Ok(None) => continue,
            Err(Error::NoAuth | Error::InvalidPath(_)) => None,
            result => result.map_err(failure_at_path(parent))?,
        };
        children.push(Child {
            name,
            num_children: stat.map(|stat| stat.num_children),
            data_length: stat.map(|stat| stat.data_length),
            is_null: false,
            is_ephemeral: stat.is_some_and(|stat| stat.ephemeral_owner != 0),
        });
    }
    Ok(children)
}

/// Finds the largest subtrees. It counts them one at a time, because a server visits every znode of
/// a subtree to count it.
pub(crate) async fn largest_subtrees(
    caller: &Caller<'_>,
    ZnodePathRequest { path }: ZnodePathRequest,
) -> Result<LargestSubtrees> {
    let (client, began) = (caller.client().await?, Instant::now());
    let mut pager = ChildrenPager::new(&path, stat_existing(&client, &path).await?.num_children);
    let (mut children, mut is_complete) = (Vec::new(), true);
    while !pager.is_done && is_complete {
        for names in pager.next_batch(&client).await?.chunks(BATCH_SIZE) {
            is_complete &= began.elapsed() < COUNT_TIME_MAX / 2;
            if is_complete {
                children.extend(stat_children(&client, &path, names.to_vec()).await?);
            }
        }
    }
    // Count the subtrees that are likely to be large first, in case the time runs out.
    children.sort_by_key(|child| std::cmp::Reverse(child.num_children));
    let mut subtrees = Vec::new();
    for child in children {
        let path = child_path(&path, &child.name);
        let descendants = match child.num_children {
            Some(0) => Ok(0),
            Some(_) if began.elapsed() < COUNT_TIME_MAX => client.descendant_count(&path).await,
            Some(_) | None => Err(Error::NoAuth),
        };
        match descendants {
            Err(Error::NoAuth) => is_complete = false,
            Err(Error::NoNode) => {}
            result => subtrees.push(ChildSubtreeSize {
                znodes: result.map_err(failure_at_path(&path))? + 1,
                path,
            }),
        }
    }
    subtrees.sort_by_key(|subtree| std::cmp::Reverse(subtree.znodes));
    subtrees.truncate(LARGEST_SUBTREES_MAX);
    Ok(LargestSubtrees { subtrees, is_complete })
}

/// The number of children that the page shows at once.
const PAGE_SIZE: usize = 200;
/// The number of names per request, and also the number of requests in flight.
pub(super) const BATCH_SIZE: usize = 1_000;
const LARGEST_SUBTREES_MAX: usize = 50;
const SORTED_MAX: i32 = 10_000;
pub(super) const WHOLE_MAX: i32 = 100_000;
const FILTER_TIME_MAX: Duration = Duration::from_millis(500);
const COUNT_TIME_MAX: Duration = Duration::from_millis(800);
