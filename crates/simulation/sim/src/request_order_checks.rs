//! Checks for engines that order requests: each member computes the transactions itself, and all
//! members must compute the same ones.

use crate::events::{StepResult, World};
use base::Zxid;
use broadcast::{ItemBytes, RecoveredJournal};
use jute::{Decode, Reader};
use sim_kit::checker::Violation;
use wire::{OpCode, TxnHeader};

impl World {
    /// Records the transactions that the member has computed from requests and applied. The
    /// requests were already durable on this member.
    pub(crate) fn record_executed(
        &mut self,
        member: usize,
        transactions: &[(Zxid, ItemBytes)],
    ) -> StepResult {
        for (at, record) in transactions {
            self.check_request_on_quorum(*at)?;
            self.ended_sessions.extend(closed_session(record));
            self.record_appended_txn(member, PERIOD, *at, record)?;
            let machine = &mut self.machines[member];
            machine.durable = machine.tip;
        }
        Ok(())
    }

    /// Like [`World::check_recovered_log`], but for a journal of requests. The member recomputes
    /// the transactions after its snapshot, and they must equal those computed before the crash.
    pub(crate) fn check_recovered_requests(
        &mut self,
        member: usize,
        journal: &RecoveredJournal,
    ) -> StepResult {
        let logged =
            journal.slots.last().map_or(journal.applied, |slot| slot.at.max(journal.applied));
        let (has, state) =
            (self.snapshot_last_key(logged), self.snapshot_last_key(journal.applied));
        let machine = &mut self.machines[member];
        if has < machine.durable {
            let (node, durable) = (machine.node.0, machine.durable);
            let what = format!("member {node} recovered {has:#x}; durable was {durable:#x}");
            return Err(Violation::new("durability", what));
        }
        self.pending_requests.record_recovery(machine.node, &journal.slots);
        machine.slots = Some(Box::default());
        (machine.tip, machine.durable, machine.tip_before_truncation, machine.installing) =
            (state, state, None, None);
        Ok(())
    }
}

/// The session that a logged transaction closes, according to its header.
pub(crate) fn closed_session(record: &[u8]) -> Option<i64> {
    let header = TxnHeader::decode(&mut Reader::new(record)).ok()?;
    (header.op == OpCode::CloseSession.number()).then_some(header.client_id)
}

/// The session that a transaction opens or resumes.
pub(crate) fn opened_session(record: &[u8]) -> Option<i64> {
    let header = TxnHeader::decode(&mut Reader::new(record)).ok()?;
    (header.op == OpCode::CreateSession.number()).then_some(header.client_id)
}

/// The period (term) that all transactions get when the engine orders requests. One constant
/// suffices, because such an engine never replaces the transaction at a position.
pub(crate) const PERIOD: u64 = 1;
