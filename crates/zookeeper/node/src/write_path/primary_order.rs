//! The write path of ZAB, Raft, Paxos and a standalone server: the log holds transactions.

use super::WritePath;
use crate::engines::MemberEngine;
use base::Zxid;
use broadcast::{ItemBytes, RequestTag};
use keeper::{ApplyContext, Keeper, ReconfigContext};
use std::sync::Arc;
use tree::Tree;
use wire::{TxnHeader, TxnRecord};

/// The primary prepares each transaction, and every member applies it.
#[derive(Debug)]
pub(super) struct PrimaryWritePath;

impl WritePath for PrimaryWritePath {
    fn has_primary(&self) -> bool {
        true
    }

    fn needs_exact_snapshots(&self) -> bool {
        false
    }

    fn entry_time_offset(&self) -> usize {
        TxnHeader::TIME_AT
    }

    fn entry_time(&self, item: &ItemBytes) -> Option<i64> {
        TxnRecord::decode(item).ok().map(|txn| txn.header.time)
    }

    fn members(&self, engine: &dyn MemberEngine) -> Option<ReconfigContext> {
        engine.members()
    }

    fn adopt_tree(&self, _: &mut Keeper, _: &dyn MemberEngine, _: &mut Tree) {}

    fn begin_batch(&self, _: &mut Keeper, _: &dyn MemberEngine, _: &mut Tree) {}

    fn deliver(
        &self,
        keeper: &mut Keeper,
        _: &mut dyn MemberEngine,
        context: &mut ApplyContext<'_>,
        (at, _, item): (Zxid, Option<RequestTag>, &ItemBytes),
    ) -> Option<Zxid> {
        keeper.apply(context, at, item);
        None
    }

    fn verify_tree(&self, keeper: &mut Keeper, context: &mut ApplyContext<'_>) -> bool {
        keeper.verify_tree(context)
    }

    fn become_primary(
        &self,
        keeper: &mut Keeper,
        _: &dyn MemberEngine,
        context: &mut ApplyContext<'_>,
        last: Zxid,
    ) -> Option<Zxid> {
        context.tree.begin_epoch(last);
        keeper.become_primary(context.tree, last, context.now);
        None
    }

    fn view_replaces_tree_config(&self, _: &dyn MemberEngine, _: &Tree, _: (Zxid, &str)) -> bool {
        true
    }

    fn replay(
        &self,
        _: &Arc<keeper::Config>,
        tree: &mut Tree,
        items: Vec<(Zxid, ItemBytes)>,
    ) -> Result<(), Zxid> {
        for (at, item) in items {
            let txn = TxnRecord::decode(&item).ok().filter(|txn| Zxid(txn.header.zxid) == at);
            tree.replay(&txn.ok_or(at)?);
        }
        Ok(())
    }
}
