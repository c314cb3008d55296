//! The two ways in which a write reaches the tree.
//!
//! An engine's [`OrderingMode`] selects the path. With [`PrimaryWritePath`], the primary prepares a
//! transaction and every member applies it. With [`ReplicatedRequests`], every member prepares and
//! applies each request. Other code asks [`WritePath::has_primary`] where the paths differ.

mod primary_order;
mod replicated_requests;

pub(crate) use replicated_requests::member_file_settings;

use crate::engines::MemberEngine;
use base::Zxid;
use broadcast::{ItemBytes, OrderingMode, RequestTag};
use keeper::{ApplyContext, Keeper, ReconfigContext};
use primary_order::PrimaryWritePath;
use replicated_requests::ReplicatedRequests;
use std::fmt::Debug;
use std::sync::Arc;
use tree::Tree;

/// The write path of an engine with this order.
pub(crate) fn for_order(mode: OrderingMode) -> &'static dyn WritePath {
    match mode {
        OrderingMode::Transactions => &PrimaryWritePath,
        OrderingMode::Requests => &ReplicatedRequests,
    }
}

/// What a member does with the entries of its log. The methods have no state of their own.
pub(crate) trait WritePath: Debug + Sync {
    /// Whether one member prepares all writes. Otherwise every member proposes its own clients'
    /// requests, a new view voids its proposals, and an entry's effect is unknown until it is
    /// applied.
    fn has_primary(&self) -> bool;

    /// Whether a snapshot must show one point of the log, because entries are not idempotent.
    fn needs_exact_snapshots(&self) -> bool;

    /// The byte offset of the time in an entry.
    fn entry_time_offset(&self) -> usize;

    /// The time of an entry in milliseconds since 1970; `None` if the entry does not decode.
    fn entry_time(&self, item: &ItemBytes) -> Option<i64>;

    /// The membership state against which a reconfiguration is validated.
    fn members(&self, engine: &dyn MemberEngine) -> Option<ReconfigContext>;

    /// Prepares a tree that a state transfer has brought.
    fn adopt_tree(&self, keeper: &mut Keeper, engine: &dyn MemberEngine, tree: &mut Tree);

    /// Prepares the service for a batch of deliveries and view changes.
    fn begin_batch(&self, keeper: &mut Keeper, engine: &dyn MemberEngine, tree: &mut Tree);

    /// Applies a delivered entry. Returns the position that the engine must be told is applied.
    fn deliver(
        &self,
        keeper: &mut Keeper,
        engine: &mut dyn MemberEngine,
        context: &mut ApplyContext<'_>,
        delivery: (Zxid, Option<RequestTag>, &ItemBytes),
    ) -> Option<Zxid>;

    /// Whether the service may take up a role with this tree.
    fn verify_tree(&self, keeper: &mut Keeper, context: &mut ApplyContext<'_>) -> bool;

    /// Lets the service propose writes after the entry at `last`. Returns the position that the
    /// engine must be told is applied.
    fn become_primary(
        &self,
        keeper: &mut Keeper,
        engine: &dyn MemberEngine,
        context: &mut ApplyContext<'_>,
        last: Zxid,
    ) -> Option<Zxid>;

    /// Whether the configuration of a new view replaces the one in the tree.
    fn view_replaces_tree_config(
        &self,
        engine: &dyn MemberEngine,
        tree: &Tree,
        configuration: (Zxid, &str),
    ) -> bool;

    /// Applies the entries of a stopped member's journal to a tree. The error is the position of a
    /// damaged entry.
    fn replay(
        &self,
        keeper: &Arc<keeper::Config>,
        tree: &mut Tree,
        items: Vec<(Zxid, ItemBytes)>,
    ) -> Result<(), Zxid>;

    /// Like [`WritePath::replay`], for entries that another call of either function continues.
    fn replay_part(
        &self,
        keeper: &Arc<keeper::Config>,
        tree: &mut Tree,
        items: Vec<(Zxid, ItemBytes)>,
    ) -> Result<(), Zxid> {
        self.replay(keeper, tree, items)
    }
}
