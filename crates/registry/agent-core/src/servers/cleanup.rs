//! Decides when the leader removes a dead server, as Consul's autopilot does.
//!
//! An ensemble begins with the expected number of voters. So if that many are in sync without the
//! dead one, a successor has joined, whether before the death or after it. A server that was only
//! cut off loses nothing that they lack, and joins again when it returns.
//!
//! Invariant: a voter is removed only while the expected number of others vote and are in sync.

use super::changes::MemberChange;
use super::facts::{MemberRole, Observation, ServerFacts};
use base::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// The members whose servers seem dead. Every member tracks them, because it may come to lead.
#[derive(Clone, Debug, Default)]
pub(super) struct DeadServers {
    /// By the member's id.
    dead_since: BTreeMap<i64, Time>,
    observed_at: Time,
}

impl DeadServers {
    pub(super) fn observe(&mut self, now: Time, seen: &Observation) {
        if now.since(self.observed_at) > STALL {
            // This process was paused, so what it knows is old.
            self.dead_since.clear();
        }
        self.observed_at = now;
        let before = std::mem::take(&mut self.dead_since);
        let Some((member, lines)) = seen.own.running() else { return };
        for line in &lines.members {
            // Gossip can fail on a path on which Raft works.
            let is_synced =
                matches!(&member.role, MemberRole::Leading(ids) if ids.contains(&line.id));
            if line.id != member.id && !is_synced && !line.has_live_server(&seen.servers) {
                self.dead_since.insert(line.id, before.get(&line.id).copied().unwrap_or(now));
            }
        }
    }

    /// The members that have seemed dead for long enough.
    pub(super) fn overdue(&self, now: Time) -> impl Iterator<Item = i64> {
        let overdue = self.dead_since.iter().filter(move |(_, since)| **since + DEAD_WAIT <= now);
        overdue.map(|(id, _)| *id)
    }

    /// The next removal, if this server leads. The most cautious setting of any server applies.
    pub(super) fn choose_removal(
        &self,
        now: Time,
        own: &ServerFacts,
        others: &[ServerFacts],
    ) -> Option<MemberChange> {
        let (member, lines) = own.running()?;
        let MemberRole::Leading(synced) = &member.role else { return None };
        let mut voters_min = VOTERS_MIN;
        for server in others.iter().chain([own]) {
            if server.keeps_dead_servers {
                return None;
            }
            voters_min = voters_min.max(server.expected.unwrap_or(0)).max(server.min_quorum);
        }
        let mut in_sync = 1;
        for id in synced {
            // A voter that has not responded may have a more cautious setting.
            let has_responded = others.iter().any(|server| server.id_in_sync() == Some(*id));
            if lines.is_voter(*id) && has_responded {
                in_sync += 1;
            }
        }
        let has_successor = in_sync >= voters_min;
        let id = self.overdue(now).find(|id| has_successor || !lines.is_voter(*id))?;
        Some(MemberChange::RemoveDead { id, version: lines.version })
    }
}

/// Outlasts the restart of a process. Consul lets as much time pass before a new server votes, so
/// a procedure that is slow enough for Consul leaves at most one dead voter at a time.
const DEAD_WAIT: Duration = Duration::from_secs(10);
/// Longer than a round in which some server does not respond.
const STALL: Duration = Duration::from_secs(6);
/// Two voters survive no failure, so nothing is gained by removing the third.
const VOTERS_MIN: usize = 3;
