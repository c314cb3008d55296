//! Deletes a subtree in batches, children before their parents.
//!
//! With paged listings, memory does not grow with the number of children. The subtree is walked
//! once, so the deletion ends even if znodes cannot be deleted, or clients keep creating them.

use super::{LISTING_ATTEMPTS_MAX, RECENT_NAMES_MAX, child_path, next_page};
use crate::{Client, Error, ResponseFuture, if_there};
use std::collections::BTreeSet;
use wire::ChildrenPageRequest;

/// A deletion in progress. Pass each result of [`SubtreeDeleter::next_batch`] to
/// [`SubtreeDeleter::delete`], until a batch is empty.
#[derive(Debug)]
pub struct SubtreeDeleter {
    client: Client,
    has_pages: bool,
    /// The most children to request from a server that has no paged listings.
    whole_max: Option<i32>,
    /// A stack. The steps for a znode's descendants are above its own.
    steps: Vec<Step>,
    /// The znodes that the client may not list. It may still delete them, if they are leaves.
    unlisted: BTreeSet<String>,
}

/// The error of a request for one znode.
#[derive(Debug)]
pub struct PathError {
    /// The znode.
    pub path: String,
    /// Why the request has failed.
    pub error: Error,
}

/// The result of deleting a batch. Znodes that another client has deleted are in neither field.
#[derive(Debug, Default)]
pub struct DeleteOutcome {
    /// How many znodes were deleted.
    pub deleted: u64,
    /// The znodes that remain, in the order of the batch.
    pub failures: Vec<PathError>,
}

#[derive(Debug)]
enum Step {
    List(String),
    ListMore(Listing),
    Delete(String),
}

#[derive(Debug)]
struct Listing {
    parent: String,
    /// The end of the last page. The next page is requested by these names, so they are deleted
    /// only after it has arrived.
    recent: Vec<String>,
    attempts: u32,
}

impl SubtreeDeleter {
    /// Prepares to delete `top` and its descendants. A server without paged listings is not asked
    /// for more than `whole_max` children; the error is then [`Error::Unfit`].
    ///
    /// # Errors
    /// If `top` is invalid or does not exist.
    pub async fn new(
        client: &Client,
        top: &str,
        whole_max: Option<i32>,
    ) -> Result<SubtreeDeleter, PathError> {
        // This also refuses paths such as "" and "/a/", for which the page request would be valid.
        match client.exists(top).await {
            Ok(Some(_)) | Err(Error::NoAuth) => {}
            Ok(None) => return Err(at(top)(Error::NoNode)),
            Err(error) => return Err(at(top)(error)),
        }
        let has_pages = match next_page(client, top, 1, &[]).await {
            Ok(_) | Err(Error::NoAuth) => true,
            Err(Error::NoNode) => false,
            Err(error) => return Err(at(top)(error)),
        };
        Ok(SubtreeDeleter {
            client: client.clone(),
            has_pages,
            whole_max,
            steps: vec![Step::List(top.to_owned())],
            unlisted: BTreeSet::new(),
        })
    }

    /// Walks the subtree, and deletes nothing.
    ///
    /// # Errors
    /// If any znode cannot be listed.
    pub async fn check_listable(mut self) -> Result<(), PathError> {
        while !self.next_batch(PAGE_SIZE).await?.is_empty() {
            if let Some(path) = self.unlisted.pop_first() {
                return Err(PathError { path, error: Error::NoAuth });
            }
        }
        Ok(())
    }

    /// The next znodes to delete, at most `count_max`.
    ///
    /// # Errors
    /// If a listing fails.
    pub async fn next_batch(&mut self, count_max: usize) -> Result<Vec<String>, PathError> {
        let mut batch = Vec::new();
        while batch.len() < count_max
            && let Some(step) = self.steps.pop()
        {
            match step {
                Step::List(path) => self.list_together(path).await?,
                Step::ListMore(listing) => self.list_more(listing).await?,
                Step::Delete(path) => batch.push(path),
            }
        }
        Ok(batch)
    }

    /// Deletes a batch. Pipelining preserves its order.
    pub async fn delete(&mut self, batch: Vec<String>) -> DeleteOutcome {
        let calls: Vec<_> = batch.iter().map(|path| self.client.delete(path, None)).collect();
        let mut outcome = DeleteOutcome::default();
        for (path, call) in batch.into_iter().zip(calls) {
            let is_unlisted = self.unlisted.remove(&path);
            match call.await {
                Ok(()) => outcome.deleted += 1,
                Err(Error::NoNode) => {}
                Err(Error::NotEmpty) if is_unlisted => {
                    outcome.failures.push(PathError { path, error: Error::NoAuth });
                }
                Err(error) => outcome.failures.push(PathError { path, error }),
            }
        }
        outcome
    }

    /// Lists `first` and the znodes that are next on the stack, with all requests in flight at once.
    async fn list_together(&mut self, first: String) -> Result<(), PathError> {
        let mut parents = vec![first];
        while parents.len() < IN_FLIGHT_MAX
            && let Some(Step::List(path)) = self.steps.pop_if(|step| matches!(step, Step::List(_)))
        {
            parents.push(path);
        }
        self.check_whole_max(&parents).await?;
        let calls: Vec<_> = parents.iter().map(|path| self.first_listing(path)).collect();
        self.steps.extend(parents.iter().cloned().map(Step::Delete));
        for (parent, call) in parents.into_iter().zip(calls) {
            match call.await {
                Ok(names) => {
                    self.add_page(Listing { parent, recent: Vec::new(), attempts: 1 }, names)
                }
                Err(Error::NoNode) => {}
                Err(Error::NoAuth) => drop(self.unlisted.insert(parent)),
                Err(error) => return Err(PathError { path: parent, error }),
            }
        }
        Ok(())
    }

    fn first_listing(&self, parent: &str) -> ResponseFuture<Vec<String>> {
        if !self.has_pages {
            return self.client.children(parent);
        }
        let page = ChildrenPageRequest { parent, count: PAGE_SIZE, after: None };
        self.client.children(&page.to_string())
    }

    async fn check_whole_max(&self, parents: &[String]) -> Result<(), PathError> {
        let Some(whole_max) = self.whole_max else { return Ok(()) };
        if self.has_pages {
            return Ok(());
        }
        let calls: Vec<_> = parents.iter().map(|path| self.client.exists(path)).collect();
        for (path, call) in parents.iter().zip(calls) {
            // The listing that follows reports any error.
            if let Ok(Some(stat)) = call.await
                && stat.num_children > whole_max
            {
                let why = format!(
                    "this server can list its {} children only all at once, which would stall it",
                    stat.num_children
                );
                return Err(at(path)(Error::Unfit { path: path.clone(), why }));
            }
        }
        Ok(())
    }

    async fn list_more(&mut self, mut listing: Listing) -> Result<(), PathError> {
        let page = next_page(&self.client, &listing.parent, PAGE_SIZE, &listing.recent).await;
        let Some(page) = if_there(page).map_err(at(&listing.parent))? else { return Ok(()) };
        if let Some(names) = page {
            self.add_page(listing, names);
        } else if listing.attempts < LISTING_ATTEMPTS_MAX {
            // Another client has deleted the recent names. After the last attempt, the parent's
            // delete shows whether children remain.
            listing.recent.clear();
            listing.attempts += 1;
            self.steps.push(Step::ListMore(listing));
        }
        Ok(())
    }

    fn add_page(&mut self, mut listing: Listing, mut names: Vec<String>) {
        let parent = listing.parent.clone();
        let held_back = std::mem::take(&mut listing.recent);
        if self.has_pages && names.len() == PAGE_SIZE {
            listing.recent = names.split_off(PAGE_SIZE - RECENT_NAMES_MAX);
            self.steps.push(Step::ListMore(listing));
        }
        let children = held_back.iter().chain(&names);
        self.steps.extend(children.map(|name| Step::List(child_path(&parent, name))));
    }
}

fn at(path: &str) -> impl Fn(Error) -> PathError {
    move |error| PathError { path: path.to_owned(), error }
}

/// Each level of the tree can have this many pages on the stack.
const IN_FLIGHT_MAX: usize = 250;
const PAGE_SIZE: usize = 250;
