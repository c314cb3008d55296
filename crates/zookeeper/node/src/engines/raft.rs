//! The adapter for Raft.

use super::adapter::{delegate, engine_config};
use super::journal_adapter::{JournalEngineAdapter, reconfiguration_in, to_engine_configuration};
use super::journal_engine::{EngineRole, EngineStatus, JournalEngine};
use super::{EngineStartParams, MemberEngine, OfflineEngineLog, StartEngine, last_entry_position};
use crate::recovery::RecoverError;
use base::{NodeId, Rng, Time, Zxid};
use broadcast::RecoveredJournal;
use raft::{Config, Raft, Role};
use trace::view::{LogEntryDescription, SummarizeItem};
use wire::quorum::Membership;

engine_config!(RaftConfig, Raft, "Raft", configuration_parser = reconfiguration_in);

impl JournalEngine for Raft {
    delegate!();

    fn log_view(&self, count: u64, summarize: SummarizeItem) -> Option<Vec<LogEntryDescription>> {
        Some(Raft::log_view(self, count, summarize))
    }

    fn committed_zxid(&self) -> Zxid {
        Raft::committed_at(self)
    }

    /// Raft uses a configuration before it is committed.
    fn has_delivered_members(&self, delivered: Zxid) -> bool {
        self.committed_zxid() == delivered && self.are_members_committed()
    }
}

fn engine_role(role: Role) -> EngineRole {
    match role {
        Role::Leader => EngineRole::Leader,
        Role::Follower => EngineRole::Follower,
        Role::PreCandidate | Role::Candidate => EngineRole::Candidate,
        Role::Silent => EngineRole::Silent,
    }
}

/// Offline access to a Raft log.
pub(super) struct OfflineRaftLog;

impl OfflineEngineLog for OfflineRaftLog {
    fn end(
        &self,
        me: NodeId,
        initial: &Membership,
        journal: &RecoveredJournal,
    ) -> Result<(u64, u64), RecoverError> {
        let mut config = Config::new(me, 0, to_engine_configuration(initial)?);
        config.configuration_parser = reconfiguration_in;
        let (rng, now) = (Rng::new(0), Time::ZERO);
        Raft::recover(config, journal.clone().into(), rng, now, &mut Vec::new())?;
        Ok(last_entry_position(journal))
    }

    fn registers(&self, period: u64, history: u64) -> Vec<(&'static str, i64)> {
        vec![(raft::TERM, period.cast_signed()), (raft::HISTORY, history.cast_signed())]
    }
}
