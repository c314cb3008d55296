//! Executes requests without a running member, for tools that read the data of a stopped member.

use super::{ApplyContext, EngineRequests, Keeper};
use crate::{Config, NoClients, RecordedSettings, SubmissionQueue, WatchTable};
use base::{Time, WallTime, Zxid};
use std::sync::Arc;
use tree::Tree;
use wire::quorum::OrderedRequest;

/// Executes logged requests on the tree, as every member does. The requests run under the settings
/// that are recorded in the tree and the log; the settings in `config` are used only if there is no
/// such record. Afterwards the settings record is removed, and the tree interprets `ephemeralOwner`
/// values according to `config`. The tree can then be migrated to any engine.
///
/// # Errors
/// The position of the first item that cannot be executed, because it is not a request or because
/// it needs a later release. The tree contains all earlier items.
pub fn replay(
    config: &Arc<Config>,
    tree: &mut Tree,
    requests: impl IntoIterator<Item = (Zxid, broadcast::ItemBytes)>,
) -> Result<(), Zxid> {
    replay_part(config, tree, requests)?;
    tree.set_settings(Vec::new());
    tree.set_owner_rules(config.owners);
    Ok(())
}

/// Like [`replay`], but the tree keeps its settings record, so that more requests can follow.
///
/// # Errors
/// As for [`replay`].
pub fn replay_part(
    config: &Arc<Config>,
    tree: &mut Tree,
    requests: impl IntoIterator<Item = (Zxid, broadcast::ItemBytes)>,
) -> Result<(), Zxid> {
    execute_all(&mut Keeper::new(Arc::clone(config), WallTime(0)), config, tree, requests)
}

/// Like [`replay_part`], and returns the transactions that the requests have produced.
///
/// # Errors
/// As for [`replay`].
pub fn replay_to_transactions(
    config: &Arc<Config>,
    tree: &mut Tree,
    requests: impl IntoIterator<Item = (Zxid, broadcast::ItemBytes)>,
) -> Result<Vec<(Zxid, broadcast::ItemBytes)>, Zxid> {
    let mut keeper = Keeper::new(Arc::clone(config), WallTime(0));
    keeper.keep_transactions();
    execute_all(&mut keeper, config, tree, requests)?;
    Ok(keeper.take_transactions())
}

fn execute_all(
    keeper: &mut Keeper,
    config: &Config,
    tree: &mut Tree,
    requests: impl IntoIterator<Item = (Zxid, broadcast::ItemBytes)>,
) -> Result<(), Zxid> {
    let (mut table, mut submissions) = (WatchTable::default(), SubmissionQueue::default());
    let (mut engine_requests, now) = (EngineRequests::default(), Time::ZERO);
    let requests: Vec<_> = requests.into_iter().collect();
    let logged = requests.iter().find_map(|(_, item)| RecordedSettings::of_item(item));
    keeper.load_settings(
        tree,
        &logged.map_or_else(|| config.replicated_settings(), |logged| logged.origin),
    );
    for (at, item) in requests {
        if OrderedRequest::decode(&item).is_err() {
            return Err(at);
        }
        let mut context = ApplyContext {
            tree,
            watches: &mut table,
            clients: &mut NoClients,
            submissions: &mut submissions,
            outgoing: &mut engine_requests,
            now,
        };
        keeper.deliver(&mut context, at, None, &item);
        if keeper.unknown_setting().is_some() {
            return Err(at);
        }
    }
    Ok(())
}
