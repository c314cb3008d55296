//! Lists and deletes znodes whose children do not fit in one reply.
//!
//! Quorate's own tools share this module. It is not part of the stable API. It uses Quorate's paged
//! listings ([`ChildrenPageRequest`]); ZooKeeper has none, and is asked for whole listings.

mod delete;

pub use delete::{DeleteOutcome, PathError, SubtreeDeleter};

use crate::{Client, Error, ErrorCode};
use wire::ChildrenPageRequest;

/// Like [`Client::children`], for any number of children.
///
/// # Errors
/// As for [`page_if_too_large`].
pub async fn all_children(client: &Client, parent: &str) -> Result<Vec<String>, Error> {
    page_if_too_large(client, parent, client.children(parent).await).await
}

/// Returns `whole`, the result of a listing of `parent`. If that was too large, lists the children
/// in pages; those that are created or deleted meanwhile may or may not be listed.
///
/// # Errors
/// The error of `whole` if the server has no paged listings, or if they are interrupted repeatedly.
pub async fn page_if_too_large(
    client: &Client,
    parent: &str,
    whole: Result<Vec<String>, Error>,
) -> Result<Vec<String>, Error> {
    if !whole.as_ref().is_err_and(is_too_large) {
        return whole;
    }
    for _ in 0..LISTING_ATTEMPTS_MAX {
        match list_in_pages(client, parent).await {
            Ok(Some(names)) => return Ok(names),
            Ok(None) => {}
            Err(Error::NoNode) if client.exists(parent).await?.is_some() => break,
            Err(error) => return Err(error),
        }
    }
    whole
}

/// Whether a listing has failed because of the server's or the client's limit on a reply.
fn is_too_large(error: &Error) -> bool {
    matches!(error, Error::Refused(ErrorCode::MarshallingError) | Error::ReplyTooLarge { .. })
}

/// The path of a child.
#[must_use]
pub fn child_path(parent: &str, name: &str) -> String {
    format!("{}/{name}", parent.trim_end_matches('/'))
}

/// Reads the page that follows the last of the `recent` names that still exists, or the first page
/// if `recent` is empty. Returns `None` if all of them have been deleted.
///
/// # Errors
/// [`Error::NoNode`] also if the server has no paged listings.
pub async fn next_page(
    client: &Client,
    parent: &str,
    count: usize,
    recent: &[String],
) -> Result<Option<Vec<String>>, Error> {
    let read = |after| client.children(&ChildrenPageRequest { parent, count, after }.to_string());
    if recent.is_empty() {
        return read(None).await.map(Some);
    }
    for name in recent.iter().rev() {
        match read(Some(name)).await {
            Err(Error::Refused(ErrorCode::BadArguments)) => {}
            result => return result.map(Some),
        }
    }
    Ok(None)
}

/// The names to pass to [`next_page`] after `names` have been listed.
#[must_use]
pub fn recent_names(names: &[String]) -> &[String] {
    &names[names.len().saturating_sub(RECENT_NAMES_MAX)..]
}

/// Returns `None` if the listing must start again.
async fn list_in_pages(client: &Client, parent: &str) -> Result<Option<Vec<String>>, Error> {
    let mut status = client.subscribe();
    let mut names = Vec::new();
    loop {
        let page = next_page(client, parent, PAGE_SIZE, recent_names(&names)).await?;
        let Some(page) = page else { return Ok(None) };
        if names.is_empty() {
            status.mark_unchanged();
        } else if status.has_changed().unwrap_or(true) {
            // The client may have moved to another server, which has another order.
            return Ok(None);
        }
        let is_last = page.len() < PAGE_SIZE;
        names.extend(page);
        if is_last {
            // A child that is deleted and created again moves to the front, so pages can repeat.
            names.sort_unstable();
            names.dedup();
            return Ok(Some(names));
        }
    }
}

/// How many names a listing remembers, because it cannot continue after a deleted child.
pub const RECENT_NAMES_MAX: usize = 16;
const PAGE_SIZE: usize = 1_000;
const LISTING_ATTEMPTS_MAX: u32 = 5;
