//! The adapter for Raft.

use super::adapter::{delegate, start_engine};
use super::elected::{
    Activity, Elected, EngineStatus, JournalEngine, addresses, configuration, named,
};
use super::{Beginning, MemberEngine, StartEngine, StoppedLog, last_entry};
use crate::recovery::RecoverError;
use base::{NodeId, Rng, Time, Zxid};
use broadcast::Log;
use raft::{Config, ConfigurationError, Raft, Role};
use wire::quorum::{Membership, Server};

/// The configuration of a Raft member.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// The configuration of the engine.
    pub engine: Config,
    /// The members in the configuration file, which apply until a log entry replaces them. The
    /// addresses in the file apply until an entry with a later version sets new ones. If dynamic
    /// reconfiguration is disabled ([`keeper::Config::reconfig_enabled`]), the addresses in the
    /// file always apply.
    pub membership: Membership,
}

impl RaftConfig {
    /// The default configuration for the member `own`. That member need not be part of the
    /// membership yet.
    ///
    /// # Errors
    /// If Raft cannot run with these members.
    pub fn new(
        own: &Server,
        cluster: u64,
        membership: Membership,
    ) -> Result<RaftConfig, ConfigurationError> {
        let me = NodeId(own.id().cast_unsigned());
        let mut engine = Config::new(me, cluster, configuration(&membership)?);
        (engine.names, engine.listen) = (named, addresses(own));
        Ok(RaftConfig { engine, membership })
    }
}

start_engine!(RaftConfig, Raft);

impl JournalEngine for Raft {
    delegate!(leader);

    fn standing(&self) -> EngineStatus {
        let status = self.status();
        let activity = match status.role {
            Role::Leader => Activity::Leads,
            Role::Follower => Activity::Follows,
            Role::PreCandidate | Role::Candidate => Activity::Stands,
            Role::Silent => Activity::Silent,
        };
        let followers = status.followers.into_iter();
        EngineStatus {
            activity,
            serving: status.serving,
            configuration: status.configuration,
            followers: followers
                .map(|(node, (matched, _))| (node, (matched, self.is_synced(node))))
                .collect(),
        }
    }

    fn committed_at(&self) -> Zxid {
        Raft::committed_at(self)
    }
}

/// Offline access to a Raft log.
pub(super) struct Stopped;

impl StoppedLog for Stopped {
    fn end(&self, me: NodeId, initial: &Membership, log: &Log) -> Result<(u64, u64), RecoverError> {
        let mut config = Config::new(me, 0, configuration(initial)?);
        config.names = named;
        let (rng, now) = (Rng::new(0), Time::ZERO);
        Raft::recover(config, log.clone().into(), rng, now, &mut Vec::new())?;
        Ok(last_entry(log))
    }

    fn registers(&self, period: u64, history: u64) -> Vec<(&'static str, i64)> {
        vec![(raft::TERM, period.cast_signed()), (raft::HISTORY, history.cast_signed())]
    }
}
