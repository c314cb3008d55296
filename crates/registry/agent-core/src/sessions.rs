//! Decides when Consul's sessions end.
//!
//! A session is a persistent znode, so it outlives the process of its agent. While that agent is
//! connected to the ensemble, the agent ends the session when the TTL expires or one of the
//! session's checks fails. A few elected agents, the reapers, end the sessions of a disconnected
//! agent that depend on `serfHealth`. They also time every TTL themselves, because a dead agent
//! appears connected for a while, which must not add to the TTL.
//!
//! A client can renew a session through any agent, which then writes the session's znode. The
//! keeper polls the znode's version, and ends a session only if that version is still the same.
//!
//! Invariant: after a renewal, a session does not expire until twice its TTL has passed. A
//! session that is renewed does not need its agent, unless it depends on `serfHealth`.

use base::Time;
use consul::kv::SessionRecord;
use registry::Registry;
use registry::model::{RecordKey, RecordValue, Status};
use registry::view::MEMBER_CHECK;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The sessions that one agent is responsible for.
#[derive(Clone, Debug)]
pub struct SessionExpiryTracker {
    /// This agent's [id](SessionRecord::agent_id).
    me: String,
    tracked: BTreeMap<String, TrackedSession>,
}

#[derive(Clone, Debug)]
struct TrackedSession {
    session: SessionRecord,
    /// The version of the session's znode, and when the keeper first saw that version. `None` until
    /// the znode has been read.
    version: Option<(i32, Time)>,
    next_read: Time,
    /// Since when the session's agent has been disconnected.
    abandoned: Option<Time>,
}

/// A request that the host sends to the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionExpiryRequest {
    /// Reads the version of this session's znode, and reports it with
    /// [`SessionExpiryTracker::observe_version`].
    Read(String),
    /// Deletes a session's znode and releases the session's locks. The host then calls
    /// [`SessionExpiryTracker::observe_version`] to report that the znode is gone. If the version
    /// did not match, the host reports the current version instead.
    End {
        /// The session's id.
        id: String,
        /// The version that the znode must have; `None` for any.
        version: Option<i32>,
        /// The reason, for the log.
        why: String,
    },
}

impl SessionExpiryTracker {
    /// Creates the keeper of the agent with this id.
    #[must_use]
    pub fn new(me: String) -> SessionExpiryTracker {
        SessionExpiryTracker { me, tracked: BTreeMap::new() }
    }

    /// Adds a session if it belongs to this agent. The session may be new, or may have been created
    /// before a restart.
    pub fn track(&mut self, now: Time, id: &str, session: &SessionRecord) {
        if session.agent == self.me {
            self.insert(now, id, session);
        }
    }

    fn insert(&mut self, now: Time, id: &str, session: &SessionRecord) -> &mut TrackedSession {
        let new = || TrackedSession {
            session: session.clone(),
            version: None,
            next_read: now,
            abandoned: None,
        };
        self.tracked.entry(id.to_owned()).or_insert_with(new)
    }

    /// Takes on the sessions that have a TTL, and those of the agents that are not in `present`. A
    /// reaper must read the list of sessions before the list of connected agents. In the opposite
    /// order, an agent could reconnect and create a session between the two reads, and that session
    /// would appear abandoned. An agent that is no longer a reaper passes an empty `sessions`.
    pub fn track_sessions_to_reap(
        &mut self,
        now: Time,
        sessions: &BTreeMap<String, SessionRecord>,
        present: &BTreeSet<String>,
    ) {
        let is_watched = |session: &SessionRecord| needs_reaper(session, present);
        self.tracked.retain(|id, tracked| {
            tracked.session.agent == self.me || sessions.get(id).is_some_and(is_watched)
        });
        for (id, session) in sessions {
            if session.agent == self.me || !is_watched(session) {
                continue;
            }
            let tracked = self.insert(now, id, session);
            if !is_abandoned(session, present) {
                tracked.abandoned = None;
            } else if tracked.abandoned.is_none() {
                tracked.abandoned = Some(now);
            }
        }
    }

    /// Reports the version of a session's znode, or `None` if the session has ended.
    pub fn observe_version(&mut self, now: Time, id: &str, version: Option<i32>) {
        let Some(version) = version else { return drop(self.tracked.remove(id)) };
        if let Some(session) = self.tracked.get_mut(id)
            && session.version.is_none_or(|(known, _)| known != version)
        {
            session.version = Some((version, now));
        }
    }

    /// Restarts all TTLs, because the ensemble was unavailable and clients could not renew. Consul
    /// does the same after an election.
    pub fn restart_all_ttls(&mut self, now: Time) {
        for session in self.tracked.values_mut() {
            (session.version, session.next_read) = (None, now);
        }
    }

    /// The requests that are due. Call it at the [`deadline`](SessionExpiryTracker::deadline), and
    /// whenever a check of this host has changed.
    pub fn due_requests(&mut self, now: Time, registry: &Registry) -> Vec<SessionExpiryRequest> {
        let mut requests = Vec::new();
        for (id, tracked) in &mut self.tracked {
            let failure = if tracked.session.agent == self.me {
                failed_check_message(registry, &tracked.session)
            } else {
                tracked.member_check_failure()
            };
            if let Some(why) = failure {
                // A renewal does not save such a session, so any version will do.
                requests.push(SessionExpiryRequest::End { id: id.clone(), version: None, why });
            } else if let Some(why) = tracked.timeout_reason(now) {
                // A renewal since the last read has changed the version, and makes this fail.
                let version = tracked.version.map(|(version, _)| version);
                let why = why.to_owned();
                requests.push(SessionExpiryRequest::End { id: id.clone(), version, why });
            } else if tracked.next_read <= now {
                tracked.next_read = now + tracked.read_interval();
                requests.push(SessionExpiryRequest::Read(id.clone()));
            }
        }
        requests
    }

    /// When the next request is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        self.tracked
            .values()
            .flat_map(|session| session.expiry().into_iter().chain([session.next_read]))
            .min()
    }
}

impl TrackedSession {
    fn expiry(&self) -> Option<Time> {
        Some(self.version?.1 + self.session.expiry_timeout()?)
    }

    /// The time between two reads of the session's version.
    fn read_interval(&self) -> Duration {
        match self.session.expiry_timeout() {
            Some(timeout) => timeout / READS_PER_EXPIRY,
            None => LOOK_MAX,
        }
    }

    /// Why a disconnected agent's session must end now, even if it is renewed.
    fn member_check_failure(&self) -> Option<String> {
        let needs_agent = self.session.node_checks.iter().any(|check| check == MEMBER_CHECK);
        (needs_agent && self.abandoned.is_some()).then(|| "its agent is gone".to_owned())
    }

    /// Why the session must end now, unless it has just been renewed.
    fn timeout_reason(&self, now: Time) -> Option<&'static str> {
        if self.expiry().is_some_and(|expiry| expiry <= now) {
            return Some("its TTL has expired");
        }
        if self.session.has_no_agent {
            return None;
        }
        let (_, renewed) = self.version?;
        let unused_since = self.abandoned?.max(renewed);
        (unused_since + ABSENCE_MAX <= now).then_some("its agent is gone, and it is not renewed")
    }
}

/// Whether a reaper must watch a session. `present` has the agents that are connected.
fn needs_reaper(session: &SessionRecord, present: &BTreeSet<String>) -> bool {
    !session.agent.is_empty() && (session.ttl_ms > 0 || is_abandoned(session, present))
}

fn is_abandoned(session: &SessionRecord, present: &BTreeSet<String>) -> bool {
    !present.contains(&session.agent)
}

/// Consul's error message if the session depends on a local check that is missing or critical. The
/// session must belong to this agent.
#[must_use]
pub fn failed_check_message(registry: &Registry, session: &SessionRecord) -> Option<String> {
    let complaint = |id: &String| match registry
        .own_record(&RecordKey::Check(registry.name().to_owned(), id.clone()))
    {
        Some(RecordValue::Check(check)) if check.status != Status::Critical => None,
        Some(_) => Some(format!("Check '{id}' is in critical state")),
        None => Some(format!("Missing check '{id}' registration")),
    };
    let all = session.node_checks.iter().chain(&session.service_checks);
    all.filter(|check| *check != MEMBER_CHECK).find_map(complaint)
}

/// Whether an agent must end a session that has its name, because another agent with that name
/// has created it. No reaper would, as the name is connected. `data_id` is the agent's own.
#[must_use]
pub fn is_orphaned(session: &SessionRecord, data_id: &str) -> bool {
    let needs_agent = session.node_checks.iter().any(|check| check == MEMBER_CHECK);
    needs_agent && !session.data_id.is_empty() && session.data_id != data_id
}

/// Why an [orphaned](is_orphaned) session ends, for the log.
pub const ORPHANED_MESSAGE: &str = "its agent was replaced by one without its data directory";
/// How many agents act as reapers. TTLs stay exact unless the hosts of all of them fail together.
pub const REAPER_COUNT: u32 = 3;
/// How many times the keeper reads a session's version within one expiry period. With this many
/// reads, a session expires at most 5 % late.
const READS_PER_EXPIRY: u32 = 20;
/// How often the keeper verifies that a session without a TTL still exists.
const LOOK_MAX: Duration = Duration::from_secs(60);
/// After this time Consul deregisters a failed node, which ends all of its sessions.
const ABSENCE_MAX: Duration = Duration::from_secs(72 * 3600);
