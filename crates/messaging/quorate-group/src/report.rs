//! Collects a group's status for operators.

use crate::group::JoinError;
use crate::options::Options;
use crate::shared::Shared;
use crate::status::{MemberStatus, Status, StatusSocket};
use base::NodeId;
use datagrams::Port;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::PoisonError;
use std::time::{Duration, Instant, SystemTime};
use totem::{Event, Ring, RingId};

/// Periodically rebuilds the group's status and serves it on the status socket.
pub(crate) struct Reporter {
    group: String,
    me: NodeId,
    members: BTreeMap<NodeId, Known>,
    ring: RingId,
    /// Messages that the ring has delivered.
    pub(crate) messages: u64,
    lately: VecDeque<String>,
    failure: Option<String>,
    desk: Option<StatusSocket>,
    warning: Option<String>,
    /// Whether a new ring has started since the last status.
    is_news: bool,
    /// When the last status was built, and the rotation count at that time.
    last: (Instant, u64),
    rotation: Duration,
}

struct Known {
    address: SocketAddr,
    is_there: bool,
    trouble: Option<String>,
}

impl Reporter {
    pub(crate) fn open(options: &Options, port: &Port) -> Result<Reporter, JoinError> {
        let desk = options.folder.as_ref().map(|folder| {
            StatusSocket::open(folder).map_err(|error| JoinError::Folder(folder.clone(), error))
        });
        let mut reporter = Reporter {
            group: options.group.clone(),
            me: options.me,
            members: BTreeMap::new(),
            ring: RingId::default(),
            messages: 0,
            lately: VecDeque::new(),
            failure: None,
            desk: desk.transpose()?,
            warning: port.warning(),
            is_news: true,
            last: (Instant::now(), 0),
            rotation: Duration::ZERO,
        };
        reporter.members(&options.members);
        Ok(reporter)
    }

    /// Records a new member list.
    pub(crate) fn members(&mut self, members: &BTreeMap<NodeId, SocketAddr>) {
        let known = |(id, address): (&NodeId, &SocketAddr)| {
            let is_there = self.members.get(id).is_some_and(|member| member.is_there);
            (*id, Known { address: *address, is_there, trouble: None })
        };
        self.members = members.iter().map(known).collect();
    }

    /// Records the start of a new ring.
    pub(crate) fn ring(&mut self, ring: RingId, members: &[NodeId]) {
        (self.ring, self.is_news) = (ring, true);
        for (id, member) in &mut self.members {
            member.is_there = members.contains(id);
            if member.is_there {
                member.trouble = None;
            }
        }
        let names: Vec<String> = members.iter().map(|member| member.0.to_string()).collect();
        self.say(format!("ring {ring} of {}", names.join(", ")));
    }

    /// Records that a member is unreachable, or the group address if `member` is `None`.
    pub(crate) fn trouble(&mut self, member: Option<NodeId>, why: &str) {
        match member.and_then(|member| self.members.get_mut(&member)) {
            Some(member) => member.trouble = Some(why.to_owned()),
            None => self.say(format!("the group's address: {why}")),
        }
    }

    /// Adds a ring event to the list of recent events.
    pub(crate) fn note(&mut self, event: &Event) {
        self.say(match event {
            Event::TokenLost => "the token was lost".to_owned(),
            Event::Gathering { why } => format!("forming a ring: {why}"),
            Event::Expelled { node } => format!("member {} is stalling the ring", node.0),
            Event::PutOff { node, time } => {
                format!(
                    "member {} does not agree on the membership and is ignored for {time:?}",
                    node.0
                )
            }
            Event::Paused => "this process was paused".to_owned(),
            Event::Refused { from, why } => {
                format!("invalid datagram from member {}: {why}", from.0)
            }
        });
    }

    /// Records a fatal error.
    pub(crate) fn fail(&mut self, why: String) {
        self.failure.get_or_insert(why);
    }

    pub(crate) fn failure(&mut self) -> Option<String> {
        self.failure.take()
    }

    fn say(&mut self, what: String) {
        let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let (seconds, millis) = (time.as_secs() % 86_400, time.subsec_millis());
        let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
        if self.lately.len() == LATELY_MAX {
            self.lately.pop_front();
        }
        let line = format!("{hours:02}:{minutes:02}:{:02}.{millis:03}Z {what}", seconds % 60);
        self.lately.push_back(line);
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.is_news || now - self.last.0 >= EVERY
    }

    /// Rebuilds the status.
    pub(crate) fn report(
        &mut self,
        now: Instant,
        ring: &Ring,
        port: &Port,
        shared: &Shared,
        unsafe_messages: usize,
    ) {
        self.is_news = false;
        let (figures, counted) = (ring.figures(), port.figures());
        let (since, rotations) = std::mem::replace(&mut self.last, (now, figures.rotations));
        let rounds = u32::try_from(figures.rotations - rotations).unwrap_or(u32::MAX);
        if let Some(rotation) = (now - since).checked_div(rounds) {
            self.rotation = rotation;
        }
        let refused = counted.refused;
        let member = |(id, known): (&NodeId, &Known)| MemberStatus {
            id: id.0,
            address: known.address.to_string(),
            is_there: known.is_there,
            trouble: known.trouble.clone(),
        };
        let status = Status {
            group: self.group.clone(),
            me: self.me.0,
            ring: self.ring.to_string(),
            is_operational: ring.is_operational(),
            members: self.members.iter().map(member).collect(),
            rotation: self.rotation,
            rotations: figures.rotations,
            rings: figures.rings,
            tokens_lost: figures.tokens_lost,
            tokens_resent: figures.tokens_resent,
            resent: figures.resent,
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
            unread: shared.incoming.change(|queue| (queue.unread(), false)),
            warning: self.warning.clone(),
            lately: self.lately.iter().cloned().collect(),
        };
        if let Some(desk) = &self.desk {
            desk.answer(&status);
        }
        *shared.status.lock().unwrap_or_else(PoisonError::into_inner) = status;
    }
}

/// Maximum age of the status while the ring is operational.
const EVERY: Duration = Duration::from_millis(50);
/// How many recent events are kept.
const LATELY_MAX: usize = 12;
