//! The half of the service that belongs to the member rather than to a connection. It submits
//! requests for ordering, applies the delivered transactions, and replies to the clients.
//!
//! The engine determines the member's role:
//! - The *primary* turns requests into transactions, whether they are from its own clients or
//!   forwarded by replicas. It also expires sessions.
//! - A *replica* forwards its clients' writes, and replies when it applies their transactions.
//! - An *active* member belongs to an ensemble without a primary, in which each member proposes its
//!   own clients' writes. Every member executes a write when it is delivered.
//! - *Without a quorum* a member serves no clients. After a delay it can serve reads to clients
//!   that accept a read-only server.
//!
//! Invariants: every write that was prepared or forwarded is answered exactly once, in session
//! order, unless its connection is closed. As long as the journal has not failed, no write is
//! answered before it is delivered. A member that leaves a role closes the connections that it had
//! in that role.

mod active;
mod apply;
mod batch;
mod divergence;
mod effective_settings;
mod engine_requests;
mod expiry_batch;
mod inflight;
mod local_sessions;
mod messages;
mod operator_events;
mod primary;
mod read_only;
mod reads;
mod reconfig_check;
mod replay;
mod replica;
mod requests;
mod results;
mod roles;
mod session_activity;
mod session_queues;
mod sessions;
mod syncs;

pub use apply::ApplyContext;
pub use effective_settings::{MemberFileSettings, SettingsNotice};
pub use engine_requests::{EngineRequests, LinkToClose};
pub use messages::ReplicaMessage;
pub use replay::{replay, replay_part, replay_to_transactions};

use crate::admission::FailedMultiOp;
use crate::ages::ZnodeAges;
use crate::audit::WriteAuditor;
use crate::session::{SessionIdGenerator, SessionTracker};
use crate::submission::SubmissionQueue;
use crate::{
    AccessMode, ClientConnections, Config, LocalSessionMode, ReconfigContextFn, WriteLimits,
};
use active::ActiveReplica;
use base::{ConnectionId, SessionId, Time, WallTime};
use bytes::Bytes;
use effective_settings::EffectiveSettings;
use inflight::InflightRequests;
use primary::Primary;
use replica::Replica;
use requests::RequestExecutor;
use std::sync::Arc;
use std::time::Duration;
use trace::Event;
use tree::Tree;
use wire::{ErrorCode, OpCode};

/// The service of one member.
#[derive(Debug)]
pub struct Keeper {
    service: KeeperState,
    role: KeeperRole,
    executed: RequestExecutor,
}

/// The role of this member's service.
#[derive(Debug)]
enum KeeperRole {
    /// Orders writes.
    Primary(Box<Primary>),
    /// Forwards writes to the primary.
    Replica(Box<Replica>),
    /// Proposes its own clients' requests, as all other members do.
    Active(Box<ActiveReplica>),
    /// Has no quorum, and serves no clients.
    WithoutQuorum {
        /// When the member enters read-only mode if it still has no quorum.
        read_only_at: Option<Time>,
    },
    /// Has had no quorum for a long time, and serves reads to clients that accept a read-only
    /// server.
    ReadOnly,
    /// The disk has failed. The member rejects writes until it is restarted. A standalone server
    /// keeps serving reads.
    Failed,
}

impl KeeperRole {
    /// The in-flight requests of this member's clients, if the member proposes their writes itself.
    fn inflight(&mut self) -> Option<&mut InflightRequests> {
        match self {
            KeeperRole::Primary(primary) => Some(&mut primary.inflight),
            KeeperRole::Active(active) => Some(&mut active.inflight),
            KeeperRole::Replica(_)
            | KeeperRole::WithoutQuorum { .. }
            | KeeperRole::ReadOnly
            | KeeperRole::Failed => None,
        }
    }
}

/// The part of the service that persists across roles: sessions, and pending actions on
/// connections.
#[derive(Debug)]
struct KeeperState {
    config: Arc<Config>,
    write_limits: WriteLimits,
    /// The settings under which requests are executed, if the engine orders requests instead of
    /// transactions.
    in_force: EffectiveSettings,
    /// Tracks the ages of znodes. `None` on a standalone server, where all timestamps in the tree
    /// are from one clock.
    ages: Option<ZnodeAges>,
    /// The global sessions, which all members know.
    sessions: SessionTracker,
    /// The local sessions, which only this member knows.
    local_sessions: SessionTracker,
    /// Global sessions that have ended recently.
    ended_sessions: local_sessions::RecentlyEndedGlobalSessions,
    session_ids: SessionIdGenerator,
    /// Pending actions on connections, oldest first.
    ready_actions: Vec<ConnectionAction>,
    /// Trace events that were not taken yet.
    events: Vec<Event>,
    /// The audit notes for requests in flight; `None` if the audit log is disabled.
    auditor: Option<Box<WriteAuditor>>,
    divergence: divergence::DivergenceDetector,
    /// See [`Keeper::refuse_clients`].
    refuses_clients: bool,
}

/// The tree, the time and the membership at the moment a request is prepared.
#[derive(Clone, Copy)]
struct PrepareContext<'a> {
    tree: &'a Tree,
    now: Time,
    wall: WallTime,
    members: ReconfigContextFn<'a>,
}

/// Identifies the request that a reply belongs to.
#[derive(Clone, Copy, Debug)]
struct ReplyTarget {
    connection: ConnectionId,
    xid: i32,
    op: OpCode,
}

/// An action on a connection. It is queued until the service next has access to the connections.
#[derive(Debug)]
enum ConnectionAction {
    Established {
        connection: ConnectionId,
        session: SessionId,
        timeout_ms: i32,
    },
    Refused {
        connection: ConnectionId,
    },
    Close {
        connection: ConnectionId,
    },
    /// The connection's oldest linearizable reads may run on the current tree.
    Confirmed {
        connection: ConnectionId,
    },
    /// The output that the connection holds back may be sent.
    ReleaseOutput {
        connection: ConnectionId,
    },
    /// Close all connections, because the member has left its role.
    CloseAll,
    /// Reply to a request that has no log entry, now that all earlier requests are answered.
    Answer {
        origin: ReplyTarget,
        err: i32,
    },
    /// Like `Answer`, for a multi that exceeds a limit.
    FailedMulti {
        origin: ReplyTarget,
        error: ErrorCode,
        failed: FailedMultiOp,
    },
    /// A client's `sync` request has completed. `body` is the body of the request.
    Synced {
        origin: ReplyTarget,
        body: Box<[u8]>,
    },
}

impl Keeper {
    /// Creates a service that has no role yet and serves no clients.
    #[must_use]
    pub fn new(config: Arc<Config>, wall: WallTime) -> Keeper {
        let state = KeeperState {
            write_limits: WriteLimits::of(&config),
            in_force: EffectiveSettings::new(&config),
            ages: (!config.alone).then(ZnodeAges::default),
            sessions: SessionTracker::new(config.tick),
            local_sessions: SessionTracker::new(config.tick),
            ended_sessions: local_sessions::RecentlyEndedGlobalSessions::default(),
            session_ids: SessionIdGenerator::new(config.server_id, wall),
            ready_actions: Vec::new(),
            divergence: divergence::DivergenceDetector::default(),
            events: Vec::new(),
            refuses_clients: false,
            auditor: config.audit.then(Box::default),
            config,
        };
        let role = KeeperRole::WithoutQuorum { read_only_at: None };
        Keeper { service: state, role, executed: RequestExecutor::default() }
    }

    /// The settings.
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        &self.service.config
    }

    /// Sets the limits on the writes that this member proposes; by default [`WriteLimits::of`] its
    /// settings. Members may have different limits, and may change them at any time.
    pub fn set_write_limits(&mut self, limits: WriteLimits) {
        self.service.write_limits = limits;
        if let KeeperRole::Primary(primary) = &mut self.role {
            primary.admission.set_limits(limits);
        } else if let KeeperRole::Active(active) = &mut self.role {
            active.admission.set_limits(limits);
        }
    }

    /// The global sessions, which all members know, by deadline.
    #[must_use]
    pub fn global_sessions(&self) -> &SessionTracker {
        &self.service.sessions
    }

    /// The local sessions, which only this member knows, by deadline.
    #[must_use]
    pub fn local_sessions(&self) -> &SessionTracker {
        &self.service.local_sessions
    }

    /// Whether clients may read and write here.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        matches!(self.role, KeeperRole::Primary(_) | KeeperRole::Replica(_) | KeeperRole::Active(_))
    }

    /// Whether this member has stopped for good, because its disk has failed or its tree differs.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        matches!(self.role, KeeperRole::Failed)
    }

    /// Whether this member is the primary, which orders the writes of its own clients and the
    /// writes that replicas forward.
    #[must_use]
    pub fn is_primary(&self) -> bool {
        matches!(self.role, KeeperRole::Primary(_))
    }

    /// The number of writes that were proposed or forwarded and are not answered yet.
    #[must_use]
    pub fn outstanding(&self) -> usize {
        match &self.role {
            KeeperRole::Primary(primary) => primary.inflight.len(),
            KeeperRole::Replica(replica) => replica.queues.len(),
            KeeperRole::Active(active) => active.inflight.len(),
            KeeperRole::WithoutQuorum { .. } | KeeperRole::ReadOnly | KeeperRole::Failed => 0,
        }
    }

    /// Takes the events since the last call.
    pub fn take_events(&mut self, into: &mut Vec<Event>) {
        into.append(&mut self.service.events);
    }

    /// Proposes or forwards the connections' submissions, in order.
    pub fn prepare(
        &mut self,
        tree: &Tree,
        now: Time,
        wall: WallTime,
        submissions: &SubmissionQueue,
        context: ReconfigContextFn<'_>,
        out: &mut EngineRequests,
    ) {
        let state = &mut self.service;
        match &mut self.role {
            KeeperRole::Primary(primary) => {
                primary.prepare_submissions(
                    state,
                    PrepareContext { tree, now, wall, members: context },
                    submissions,
                    out,
                );
            }
            KeeperRole::Replica(replica) => {
                replica.forward_submissions(state, tree, now, submissions, out)
            }
            KeeperRole::Active(active) => {
                active.propose_submissions(
                    state,
                    PrepareContext { tree, now, wall, members: context },
                    submissions,
                    out,
                );
            }
            KeeperRole::ReadOnly => submissions.iter().for_each(|(request, _)| {
                state.handle_read_only_request(request, tree, now);
            }),
            KeeperRole::WithoutQuorum { .. } => {
                submissions.iter().for_each(|(request, _)| state.reject_not_serving(request))
            }
            KeeperRole::Failed => {
                submissions
                    .iter()
                    .for_each(|(request, _)| state.handle_after_disk_failure(request, now));
            }
        }
    }

    /// Ends expired sessions and deletes expired znodes.
    pub fn expire(
        &mut self,
        tree: &Tree,
        now: Time,
        wall: WallTime,
        clients: &mut dyn ClientConnections,
        out: &mut EngineRequests,
    ) {
        self.note_time(tree, now);
        let context = PrepareContext { tree, now, wall, members: &|| None };
        if let KeeperRole::Primary(primary) = &mut self.role {
            primary.propose_expirations(&mut self.service, context, clients, out);
        } else if let KeeperRole::Active(active) = &mut self.role {
            active.propose_expirations(&mut self.service, context, clients, out);
        }
        self.service.expire_local_sessions(now, clients);
        self.enter_read_only_if_due(now);
    }

    /// Records that everything in the tree was written no later than `now`. The ages of TTL znodes
    /// are derived from these records. [`Keeper::expire`] makes such a record too. On a replica,
    /// the caller must call this method on each heartbeat.
    pub fn note_time(&mut self, tree: &Tree, now: Time) {
        if let Some(ages) = &mut self.service.ages {
            ages.record_applied(tree.last_zxid(), now);
        }
    }

    /// The sessions that were active since the last call, each with its timeout, in the format that
    /// [`Keeper::record_session_activity`] reads. Empty on a primary, which expires sessions
    /// itself.
    pub fn take_session_activity(
        &mut self,
        clients: &mut dyn ClientConnections,
        now: Time,
    ) -> Bytes {
        match &mut self.role {
            KeeperRole::Replica(replica) => {
                replica.activity.take_active_sessions(&self.service.local_sessions, clients, now)
            }
            KeeperRole::Active(active) => {
                active.activity.take_active_sessions(&self.service.local_sessions, clients, now)
            }
            KeeperRole::Primary(_)
            | KeeperRole::WithoutQuorum { .. }
            | KeeperRole::ReadOnly
            | KeeperRole::Failed => Bytes::new(),
        }
    }

    /// Whether [`Keeper::send_ready_replies`] has something to do.
    #[must_use]
    pub fn has_ready_replies(&self) -> bool {
        !self.service.ready_actions.is_empty()
            || match &self.role {
                KeeperRole::Primary(primary) => primary.inflight.has_ready_replies(),
                KeeperRole::Active(active) => active.inflight.has_ready_replies(),
                KeeperRole::Replica(_)
                | KeeperRole::WithoutQuorum { .. }
                | KeeperRole::ReadOnly
                | KeeperRole::Failed => false,
            }
    }

    /// When [`Keeper::expire`] must be called next.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        let locals = self.service.local_sessions.deadline();
        match &self.role {
            KeeperRole::Primary(primary) => {
                let globals = self.service.sessions.deadline().filter(|_| primary.may_expire());
                locals.into_iter().chain(globals).chain([primary.reaper.deadline()]).min()
            }
            KeeperRole::Active(active) => {
                locals.into_iter().chain(active.deadline(&self.service)).min()
            }
            KeeperRole::WithoutQuorum { read_only_at } => *read_only_at,
            KeeperRole::Replica(_) | KeeperRole::ReadOnly | KeeperRole::Failed => locals, // local sessions
        }
    }
}

pub(crate) fn duration_from_ms(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

fn timeout_ms(timeout: Duration) -> i32 {
    i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX)
}
