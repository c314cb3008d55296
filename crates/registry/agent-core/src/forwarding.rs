//! The decisions of agents that forward to servers: which server an agent asks, and for how long a
//! server counts that agent as connected.
//!
//! An agent sends heartbeats to one server, which keeps a presence znode for it. The znode is
//! ephemeral, so it outlasts a failed server by that server's session timeout. The agent has by
//! then got another one from the next server.
//!
//! Invariant: an agent that can reach a server with a quorum always has a presence znode, so its
//! sessions do not end because a server has failed.

use base::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// The agents whose presence znodes one server keeps.
#[derive(Clone, Debug, Default)]
pub struct ForwardedPresence {
    agents: BTreeMap<String, PresentAgent>,
    last_review: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct PresentAgent {
    last_heartbeat: Time,
    grace: Duration,
}

impl ForwardedPresence {
    /// Notes a heartbeat. Call it before the znode is created, because a creation that seems to
    /// have failed may have succeeded.
    pub fn record_heartbeat(&mut self, now: Time, agent: &str, grace: Duration) {
        self.agents.insert(agent.to_owned(), PresentAgent { last_heartbeat: now, grace });
    }

    /// Whether the server keeps a znode for this agent.
    #[must_use]
    pub fn contains(&self, agent: &str) -> bool {
        self.agents.contains_key(agent)
    }

    /// Forgets the agents that have been silent for their grace period, and returns them. The host
    /// deletes their znodes. Call it several times a second.
    pub fn take_expired(&mut self, now: Time, has_quorum: bool) -> Vec<String> {
        let has_stalled = self.last_review.replace(now).is_some_and(|last| now.since(last) > STALL);
        if !has_quorum || has_stalled {
            // This server could not take heartbeats, so the agents' silence means nothing.
            self.agents.values_mut().for_each(|agent| agent.last_heartbeat = now);
            return Vec::new();
        }
        let is_expired = |_: &String, it: &mut PresentAgent| it.last_heartbeat + it.grace <= now;
        self.agents.extract_if(.., is_expired).map(|(name, _)| name).collect()
    }
}

/// The time between an agent's heartbeats, and how long it waits for each server's response.
///
/// A failed server's znodes last for at least two thirds of `grace`, because its client pings after
/// a third. That is enough for one interval and two servers that do not respond.
#[must_use]
pub fn heartbeat_interval(grace: Duration) -> Duration {
    grace / HEARTBEATS_PER_GRACE
}

/// How many times the [`heartbeat_interval`] fits into the grace period.
pub const HEARTBEATS_PER_GRACE: u32 = 6;

/// Chooses the server that an agent asks.
#[derive(Clone, Copy, Debug)]
pub struct ServerRotation {
    /// The position of the preferred server, in the list of servers by name.
    position: usize,
}

impl ServerRotation {
    /// A random `position` spreads the agents over the servers.
    #[must_use]
    pub fn new(position: usize) -> ServerRotation {
        ServerRotation { position }
    }

    /// The positions of the servers in the order in which to try them. `is_alive` has gossip's view
    /// of each. A server that seems to have failed comes last, because gossip can be wrong.
    #[must_use]
    pub fn order(&self, is_alive: &[bool]) -> Vec<usize> {
        let mut order: Vec<usize> = (0..is_alive.len()).collect();
        order.rotate_left(self.position.checked_rem(is_alive.len()).unwrap_or(0));
        order.sort_by_key(|position| !is_alive[*position]);
        order
    }

    /// Stays with a server that has served a request.
    pub fn prefer(&mut self, position: usize) {
        self.position = position;
    }
}

/// A longer time between two reviews shows that the server's process was paused.
const STALL: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::{Duration, ForwardedPresence, ServerRotation, Time};

    #[test]
    fn an_outage_or_a_pause_of_the_server_does_not_count_against_an_agent() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut presence = ForwardedPresence::default();
        presence.record_heartbeat(at(0), "a", Duration::from_secs(20));
        assert!((0..=30).all(|second| presence.take_expired(at(second), false).is_empty()));
        assert!((60..80).all(|second| presence.take_expired(at(second), true).is_empty()));
        assert_eq!(presence.take_expired(at(80), true), ["a"]);
        assert!(!presence.contains("a"));
    }

    #[test]
    fn servers_that_seem_to_have_failed_are_tried_last() {
        assert_eq!(ServerRotation::new(4).order(&[true, true, true]), [1, 2, 0]);
        assert_eq!(ServerRotation::new(4).order(&[true, false, true]), [2, 0, 1]);
        assert!(ServerRotation::new(4).order(&[]).is_empty());
    }
}
