//! Works out requests without a member, for tools that read the data of a stopped one.

use super::{Keeper, Outgoing, Section};
use crate::{Config, NoClients, Submissions, Watches};
use base::{Time, WallTime, Zxid};
use std::sync::Arc;
use tree::Tree;
use wire::quorum::OrderedRequest;

/// Applies the requests of an order to the tree, as every member does. The settings must be those of
/// the members, or the tree may differ from theirs.
///
/// # Errors
/// The position of the first item that is no request. The tree holds all before it.
pub fn replay(
    config: &Arc<Config>,
    tree: &mut Tree,
    requests: impl IntoIterator<Item = (Zxid, broadcast::Item)>,
) -> Result<(), Zxid> {
    let mut keeper = Keeper::new(Arc::clone(config), WallTime(0));
    let (mut watches, mut submissions) = (Watches::default(), Submissions::default());
    let (mut outgoing, now) = (Outgoing::default(), Time::ZERO);
    for (at, item) in requests {
        if OrderedRequest::decode(&item).is_err() {
            return Err(at);
        }
        let mut section = Section {
            tree,
            watches: &mut watches,
            clients: &mut NoClients,
            submissions: &mut submissions,
            outgoing: &mut outgoing,
            now,
        };
        keeper.deliver(&mut section, at, None, &item);
    }
    Ok(())
}
