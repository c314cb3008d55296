//! Executes requests without a running member, for tools that read the data of a stopped member.

use super::{Keeper, Outgoing, Section};
use crate::{Config, NoClients, Recorded, Submissions, Watches};
use base::{Time, WallTime, Zxid};
use std::sync::Arc;
use tree::Tree;
use wire::quorum::OrderedRequest;

/// Applies logged requests to the tree, as every member does. They are executed under the settings
/// recorded in the tree and the log; the settings in `config` apply only if there is no such
/// record. Afterwards the tree has no settings record and interprets `ephemeralOwner` values
/// according to `config`, so the tree can be migrated to any engine.
///
/// # Errors
/// The position of the first item that is not a request or needs a later release. The tree contains
/// all earlier items.
pub fn replay(
    config: &Arc<Config>,
    tree: &mut Tree,
    requests: impl IntoIterator<Item = (Zxid, broadcast::Item)>,
) -> Result<(), Zxid> {
    let mut keeper = Keeper::new(Arc::clone(config), WallTime(0));
    let (mut watches, mut submissions) = (Watches::default(), Submissions::default());
    let (mut outgoing, now) = (Outgoing::default(), Time::ZERO);
    let requests: Vec<_> = requests.into_iter().collect();
    let logged = requests.iter().find_map(|(_, item)| Recorded::of_item(item));
    keeper.load_settings(tree, &logged.map_or_else(|| config.rules(), |logged| logged.origin));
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
        if keeper.unknown_setting().is_some() {
            return Err(at);
        }
    }
    tree.set_settings(Vec::new());
    tree.set_owner_rules(config.owners);
    Ok(())
}
