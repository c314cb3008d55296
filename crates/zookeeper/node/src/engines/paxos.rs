//! The adapter for Paxos.

use super::adapter::{delegate, engine_config};
use super::journal_adapter::{JournalEngineAdapter, reconfiguration_in, to_engine_configuration};
use super::journal_engine::{EngineRole, EngineStatus, JournalEngine};
use super::{EngineStartParams, MemberEngine, OfflineEngineLog, StartEngine};
use crate::recovery::RecoverError;
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{ItemBytes, LogSlot, Output, RecoveredJournal};
use bytes::Bytes;
use paxos::{Config, Paxos, Role, SlotPosition, VoteRun};
use trace::view::{LogEntryDescription, SummarizeItem};
use wire::quorum::Membership;

engine_config!(PaxosConfig, Paxos, "Paxos", configuration_parser = reconfiguration_in);

impl JournalEngine for Paxos {
    const STORES_COMMIT_POSITION: bool = true;

    delegate!();

    fn log_view(&self, count: u64, summarize: SummarizeItem) -> Option<Vec<LogEntryDescription>> {
        Some(Paxos::log_view(self, count, summarize))
    }

    fn committed_zxid(&self) -> Zxid {
        self.chosen_at()
    }

    fn each_item(record: &LogSlot, take: &mut dyn FnMut(Zxid, &[u8])) {
        paxos::each_item(&record.body, take);
    }
}

fn engine_role(role: Role) -> EngineRole {
    match role {
        Role::Leader => EngineRole::Leader,
        Role::Follower => EngineRole::Follower,
        Role::Proposer => EngineRole::Candidate,
        Role::Silent => EngineRole::Silent,
    }
}

/// Offline access to a Paxos log. Every value that the member voted for is treated as chosen.
/// Migrating each member's data separately is therefore unsafe unless all members have the same
/// votes: see `docs/operating/migration.md`.
pub(super) struct OfflinePaxosLog;

impl OfflineEngineLog for OfflinePaxosLog {
    fn end(
        &self,
        me: NodeId,
        initial: &Membership,
        journal: &RecoveredJournal,
    ) -> Result<(u64, u64), RecoverError> {
        let paxos = recover(me, initial, journal, &mut Vec::new())?;
        let status = paxos.status();
        Ok((status.promised.round, status.last_slot))
    }

    /// A leader proposes values of its own only after those of earlier ballots, and a member votes
    /// without gaps. A log with such a value therefore has all that was chosen before.
    fn newest_ballot(&self, journal: &RecoveredJournal) -> Option<(u64, u64)> {
        let base = journal
            .base
            .as_ref()
            .and_then(|base| SlotPosition::decode(base).ok()?.0.delivery.origin);
        let runs = journal.slots.iter().filter_map(|slot| VoteRun::read(&slot.body).ok());
        let origins = runs.filter_map(|run| run.values().map(|(_, value)| value.origin).max());
        let newest = origins.chain(base).max().unwrap_or_default();
        Some((newest.round, newest.node.0))
    }

    fn configuration(&self, membership: &Membership) -> Result<Bytes, RecoverError> {
        Ok(paxos::imported_state_base(to_engine_configuration(membership)?))
    }

    fn registers(&self, period: u64, history: u64) -> Vec<(&'static str, i64)> {
        vec![(paxos::ROUND, period.cast_signed()), (paxos::HISTORY, history.cast_signed())]
    }

    fn items(
        &self,
        me: NodeId,
        initial: &Membership,
        journal: &RecoveredJournal,
    ) -> Result<Vec<(Zxid, ItemBytes)>, RecoverError> {
        let mut whole = journal.clone();
        // Include all of the member's votes, not only the values that it knows to be chosen.
        whole.registers.insert(paxos::CHOSEN.to_owned(), i64::MAX);
        let mut out = Vec::new();
        recover(me, initial, &whole, &mut out)?;
        let item = |output| {
            let Output::Deliver { at, item, .. } = output else { return None };
            Some((at, item))
        };
        Ok(out.into_iter().filter_map(item).collect())
    }
}

fn recover(
    me: NodeId,
    initial: &Membership,
    journal: &RecoveredJournal,
    out: &mut Vec<Output>,
) -> Result<Paxos, RecoverError> {
    let mut config = Config::new(me, 0, to_engine_configuration(initial)?);
    config.configuration_parser = reconfiguration_in;
    Ok(Paxos::recover(config, journal.clone().into(), Rng::new(0), Time::ZERO, out)?)
}
