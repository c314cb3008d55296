//! The write path of Totem: the log holds requests, and every member executes them.
//!
//! The result must depend on the log alone, so the settings that affect a request are recorded in
//! the log and in the tree.

use super::WritePath;
use crate::engines::{MemberEngine, client_visible_membership, has_same_members};
use base::Zxid;
use broadcast::{ItemBytes, RequestTag};
use keeper::{ApplyContext, Keeper, MemberFileSettings, ReconfigContext};
use std::collections::BTreeSet;
use std::sync::Arc;
use tree::Tree;
use wire::quorum::{Membership, OrderedRequest};

/// Every member proposes its own clients' requests, and prepares each request on delivery.
#[derive(Debug)]
pub(super) struct ReplicatedRequests;

impl WritePath for ReplicatedRequests {
    fn has_primary(&self) -> bool {
        false
    }

    fn needs_exact_snapshots(&self) -> bool {
        true
    }

    fn entry_time_offset(&self) -> usize {
        OrderedRequest::TIME_AT
    }

    fn entry_time(&self, item: &ItemBytes) -> Option<i64> {
        OrderedRequest::decode(item).ok().map(|(request, _)| request.time)
    }

    /// Every member validates the request on delivery, and needs only the current configuration.
    fn members(&self, engine: &dyn MemberEngine) -> Option<ReconfigContext> {
        let last_seen = engine.configuration()?.clone();
        let (committed, synced) = (last_seen.version(), BTreeSet::new());
        Some(ReconfigContext { committed, last_seen, synced, knows_groups: false })
    }

    fn adopt_tree(&self, keeper: &mut Keeper, engine: &dyn MemberEngine, tree: &mut Tree) {
        tree.walk_exactly();
        load_settings(keeper, engine, tree);
    }

    /// A tree without recorded settings uses the engine's initial settings (the origin), which the
    /// engine may have learned from other members since startup.
    fn begin_batch(&self, keeper: &mut Keeper, engine: &dyn MemberEngine, tree: &mut Tree) {
        if tree.settings().is_empty()
            && engine.replica().is_some_and(|it| it.origin() != keeper.settings_in_force())
        {
            load_settings(keeper, engine, tree);
        }
    }

    fn deliver(
        &self,
        keeper: &mut Keeper,
        engine: &mut dyn MemberEngine,
        context: &mut ApplyContext<'_>,
        (at, tag, item): (Zxid, Option<RequestTag>, &ItemBytes),
    ) -> Option<Zxid> {
        keeper.deliver(context, at, tag, item);
        keeper.check_digest_quorum(context, |ids| is_quorum(engine, ids));
        // The review after this batch would miss a setting that a later entry of the batch switches
        // on again.
        if keeper.settings_need_review() && !keeper.is_reconfig_in_force() {
            engine.reconfig_disabled();
        }
        Some(at)
    }

    /// Members compare their digests with each delivery instead.
    fn verify_tree(&self, _: &mut Keeper, _: &mut ApplyContext<'_>) -> bool {
        true
    }

    fn become_primary(
        &self,
        keeper: &mut Keeper,
        engine: &dyn MemberEngine,
        context: &mut ApplyContext<'_>,
        last: Zxid,
    ) -> Option<Zxid> {
        keeper.set_member_file_settings(member_file_settings(engine));
        keeper.become_active(context.tree, context.now, context.outgoing);
        Some(last)
    }

    /// Only a later configuration does. A change of members that follows the files keeps the
    /// version, and is later if the engine still has it.
    fn view_replaces_tree_config(
        &self,
        engine: &dyn MemberEngine,
        tree: &Tree,
        (version, text): (Zxid, &str),
    ) -> bool {
        let Some(shown) = client_visible_membership(tree) else { return true };
        let is_change =
            |now: &Membership| !has_same_members(now, &shown) && now.to_string() == text;
        shown.version() < version.0
            || shown.version() == version.0 && engine.configuration().is_some_and(is_change)
    }

    fn replay(
        &self,
        keeper: &Arc<keeper::Config>,
        tree: &mut Tree,
        items: Vec<(Zxid, ItemBytes)>,
    ) -> Result<(), Zxid> {
        tree.walk_exactly(); // as on a running member
        keeper::replay(keeper, tree, items)
    }

    fn replay_part(
        &self,
        keeper: &Arc<keeper::Config>,
        tree: &mut Tree,
        items: Vec<(Zxid, ItemBytes)>,
    ) -> Result<(), Zxid> {
        tree.walk_exactly();
        keeper::replay_part(keeper, tree, items)
    }
}

/// The members of the engine's view, with the settings in their files.
pub(crate) fn member_file_settings(engine: &dyn MemberEngine) -> Option<MemberFileSettings> {
    let Some(replica) = engine.replica() else { return Some(MemberFileSettings::new()) };
    let files = replica.file_settings()?.into_iter();
    Some(files.map(|(node, file)| (node, file.map(<[String]>::to_vec))).collect())
}

/// Applies the settings recorded in a tree, or the initial settings (the origin) if the tree has
/// none.
fn load_settings(keeper: &mut Keeper, engine: &dyn MemberEngine, tree: &mut Tree) {
    let in_force = keeper.settings_in_force().to_vec();
    keeper.load_settings(tree, engine.replica().map_or(&in_force, |replica| replica.origin()));
}

/// Whether the voters in `ids` form a quorum. `ids` identifies each voter by the low 8 bits of its
/// id.
fn is_quorum(engine: &dyn MemberEngine, ids: &BTreeSet<u8>) -> bool {
    let is_named = |voter: &i64| ids.contains(&voter.to_le_bytes()[0]);
    engine.configuration().is_some_and(|all| all.is_quorum(all.voters().filter(is_named)))
}
