//! Checks for engines that order requests: each member computes the transactions itself, and all
//! members must compute the same ones.

use crate::events::{Step, World};
use crate::server::wire_op;
use base::Zxid;
use broadcast::{Item, Log};
use sim_kit::checker::Violation;

impl World {
    /// Records the transactions that the member has computed from requests and applied. The
    /// requests were already durable on this member.
    pub(crate) fn executed(&mut self, member: usize, transactions: &[(Zxid, Item)]) -> Step {
        for (at, record) in transactions {
            if wire_op(record) == wire::OpCode::CloseSession.number() {
                self.ended.insert(session_of(record));
            }
            self.append(member, PERIOD, *at, record)?;
            let site = &mut self.sites[member];
            site.durable = site.tip;
        }
        Ok(())
    }

    /// Like [`World::check_recovered_log`], but for a journal of requests. The member recomputes
    /// the transactions after its snapshot, and they must equal those computed before the crash.
    pub(crate) fn check_recovered_requests(&mut self, member: usize, log: &Log) -> Step {
        let logged = log.slots.last().map_or(log.applied, |slot| slot.at.max(log.applied));
        let (has, state) = (self.entry_of_state(logged), self.entry_of_state(log.applied));
        let site = &mut self.sites[member];
        if has < site.durable {
            let (node, durable) = (site.node.0, site.durable);
            let what = format!("member {node} recovered {has:#x}; durable was {durable:#x}");
            return Err(Violation::new("durability", what));
        }
        site.slots = Some(Box::default());
        (site.tip, site.durable, site.uncut, site.installing) = (state, state, None, None);
        Ok(())
    }
}

/// The session in the header of a transaction.
pub(crate) fn session_of(record: &[u8]) -> i64 {
    record.get(..8).and_then(|b| b.try_into().ok()).map_or(0, i64::from_be_bytes)
}

/// The period (term) that all transactions get when the engine orders requests. One constant
/// suffices, because such an engine never replaces the transaction at a position.
pub(crate) const PERIOD: u64 = 1;
