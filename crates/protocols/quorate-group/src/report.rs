//! Collects a group's status for operators.

use crate::group::JoinError;
use crate::options::Options;
use crate::shared::SharedQueues;
use crate::status::{MemberStatus, Status, StatusSocket};
use base::NodeId;
use datagrams::UdpEndpoint;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::PoisonError;
use std::time::{Duration, Instant, SystemTime};
use totem::{DiagnosticEvent, Ring, RingId};

/// Periodically rebuilds the group's status and serves it on the status socket.
pub(crate) struct StatusReporter {
    group: String,
    me: NodeId,
    members: BTreeMap<NodeId, MemberReachability>,
    ring: RingId,
    /// Messages that the ring has delivered.
    pub(crate) messages: u64,
    recent_events: VecDeque<String>,
    failure: Option<String>,
    status_socket: Option<StatusSocket>,
    warning: Option<String>,
    /// Whether a new ring has started since the last status.
    has_new_ring: bool,
    /// When the last status was built, and the rotation count at that time.
    last: (Instant, u64),
    rotation: Duration,
}

struct MemberReachability {
    address: SocketAddr,
    is_there: bool,
    link_error: Option<String>,
}

impl StatusReporter {
    pub(crate) fn open(
        options: &Options,
        endpoint: &UdpEndpoint,
    ) -> Result<StatusReporter, JoinError> {
        let context = options.folder.as_ref().map(|directory| {
            StatusSocket::open(directory)
                .map_err(|error| JoinError::Folder(directory.clone(), error))
        });
        let mut reporter = StatusReporter {
            group: options.group.clone(),
            me: options.me,
            members: BTreeMap::new(),
            ring: RingId::default(),
            messages: 0,
            recent_events: VecDeque::new(),
            failure: None,
            status_socket: context.transpose()?,
            warning: endpoint.warning(),
            has_new_ring: true,
            last: (Instant::now(), 0),
            rotation: Duration::ZERO,
        };
        reporter.set_members(&options.members);
        Ok(reporter)
    }

    /// Records a new member list.
    pub(crate) fn set_members(&mut self, members: &BTreeMap<NodeId, SocketAddr>) {
        let record = |(id, address): (&NodeId, &SocketAddr)| {
            let is_there = self.members.get(id).is_some_and(|member| member.is_there);
            (*id, MemberReachability { address: *address, is_there, link_error: None })
        };
        self.members = members.iter().map(record).collect();
    }

    /// Records the start of a new ring.
    pub(crate) fn record_new_ring(&mut self, ring: RingId, members: &[NodeId]) {
        (self.ring, self.has_new_ring) = (ring, true);
        for (id, member) in &mut self.members {
            member.is_there = members.contains(id);
            if member.is_there {
                member.link_error = None;
            }
        }
        let names: Vec<String> = members.iter().map(|member| member.0.to_string()).collect();
        self.push_recent_event(format!("ring {ring} of {}", names.join(", ")));
    }

    /// Records that a member is unreachable, or the group address if `member` is `None`.
    pub(crate) fn record_unreachable(&mut self, member: Option<NodeId>, why: &str) {
        match member.and_then(|member| self.members.get_mut(&member)) {
            Some(member) => member.link_error = Some(why.to_owned()),
            None => self.push_recent_event(format!("the group's address: {why}")),
        }
    }

    /// Adds a ring event to the list of recent events.
    pub(crate) fn record_ring_event(&mut self, event: &DiagnosticEvent) {
        self.push_recent_event(match event {
            DiagnosticEvent::TokenLost => "the token was lost".to_owned(),
            DiagnosticEvent::Gathering { why } => format!("forming a ring: {why}"),
            DiagnosticEvent::Expelled { node } => format!("member {} is stalling the ring", node.0),
            DiagnosticEvent::PutOff { node, time } => {
                format!(
                    "member {} does not agree on the membership and is ignored for {time:?}",
                    node.0
                )
            }
            DiagnosticEvent::Paused => "this process was paused".to_owned(),
            DiagnosticEvent::Refused { from, why } => {
                format!("invalid datagram from member {}: {why}", from.0)
            }
        });
    }

    /// Records a fatal error.
    pub(crate) fn record_failure(&mut self, why: String) {
        self.failure.get_or_insert(why);
    }

    pub(crate) fn take_failure(&mut self) -> Option<String> {
        self.failure.take()
    }

    fn push_recent_event(&mut self, what: String) {
        let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let (seconds, millis) = (time.as_secs() % 86_400, time.subsec_millis());
        let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
        if self.recent_events.len() == LATELY_MAX {
            self.recent_events.pop_front();
        }
        let line = format!("{hours:02}:{minutes:02}:{:02}.{millis:03}Z {what}", seconds % 60);
        self.recent_events.push_back(line);
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.has_new_ring || now - self.last.0 >= STATUS_AGE_MAX
    }

    /// Rebuilds the status.
    pub(crate) fn rebuild_status(
        &mut self,
        now: Instant,
        ring: &Ring,
        endpoint: &UdpEndpoint,
        shared: &SharedQueues,
        unsafe_messages: usize,
    ) {
        self.has_new_ring = false;
        let (metrics, counted) = (ring.metrics(), endpoint.counters());
        let (since, rotations) = std::mem::replace(&mut self.last, (now, metrics.rotations));
        let rounds = u32::try_from(metrics.rotations - rotations).unwrap_or(u32::MAX);
        if let Some(rotation) = (now - since).checked_div(rounds) {
            self.rotation = rotation;
        }
        let refused = counted.refused;
        let member = |(id, record): (&NodeId, &MemberReachability)| MemberStatus {
            id: id.0,
            address: record.address.to_string(),
            is_there: record.is_there,
            trouble: record.link_error.clone(),
        };
        let status = Status {
            group: self.group.clone(),
            me: self.me.0,
            ring: self.ring.to_string(),
            is_operational: ring.is_operational(),
            members: self.members.iter().map(member).collect(),
            rotation: self.rotation,
            rotations: metrics.rotations,
            rings: metrics.rings,
            tokens_lost: metrics.tokens_lost,
            tokens_resent: metrics.tokens_resent,
            resent: metrics.resent,
            sent: counted.sent,
            unsent: counted.unsent,
            received: counted.received,
            refused: refused.foreign
                + refused.strangers
                + refused.damaged
                + refused.replayed
                + refused.twins,
            messages: self.messages,
            waiting: ring.backlog(),
            unsafe_messages,
            unread: shared.incoming.modify_and_notify(|queue| (queue.unread_bytes(), false)),
            warning: self.warning.clone(),
            lately: self.recent_events.iter().cloned().collect(),
        };
        if let Some(context) = &self.status_socket {
            context.serve_pending(&status);
        }
        *shared.status.lock().unwrap_or_else(PoisonError::into_inner) = status;
    }
}

/// Maximum age of the status while the ring is operational.
const STATUS_AGE_MAX: Duration = Duration::from_millis(50);
/// How many recent events are kept.
const LATELY_MAX: usize = 12;
