//! Checks the members' deliveries against the guarantees of extended virtual synchrony.

use super::cluster::id;
use crate::{DeliveredMessage, RingId};
use base::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Identifies a message by three numbers: its sender, the sender's run (which increases with each
/// restart), and the message's number in that run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct MessageId(pub(super) u64, pub(super) u64, pub(super) u64);

impl MessageId {
    /// The text of the message with this name. The text includes its own size, so that a lost or
    /// duplicated fragment is detected.
    pub(super) fn text(self, size: usize) -> Vec<u8> {
        let mut text = format!("{}.{}.{}.{size}/", self.0, self.1, self.2).into_bytes();
        text.resize(text.len() + size, b'x');
        text
    }

    fn read(text: &[u8]) -> MessageId {
        let end = text.iter().position(|byte| *byte == b'/').expect("a name, then a slash");
        let name = std::str::from_utf8(&text[..end]).expect("it was a text");
        let numbers: Vec<u64> = name.split('.').map(|part| part.parse().unwrap()).collect();
        let body = &text[end + 1..];
        assert_eq!(body.len() as u64, numbers[3], "{name} has lost or won something");
        assert!(body.iter().all(|byte| *byte == b'x'), "{name} has bytes of others");
        MessageId(numbers[0], numbers[1], numbers[2])
    }
}

impl fmt::Debug for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

/// A message's position: the packet that completes the message, and the message's index among all
/// messages that end in that packet.
type MessagePosition = (u64, usize);

/// A member's transitional configuration when it leaves a ring.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct TransitionalConfig {
    /// The members that stay together.
    members: Vec<NodeId>,
    /// The number of messages delivered before the transitional configuration.
    after: usize,
    /// The safe mark when the transitional configuration was delivered.
    safe: u64,
}

/// The deliveries of one run of a member.
#[derive(Clone, Debug, Default, Hash)]
struct RunDeliveries {
    ring: RingId,
    members: Vec<NodeId>,
    farewell: Option<TransitionalConfig>,
    /// The messages delivered in the current ring.
    here: Vec<MessageId>,
    /// The messages delivered in all rings.
    all: BTreeSet<MessageId>,
    sent: Vec<MessageId>,
    place: Option<MessagePosition>,
    safe: u64,
}

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Checker {
    lives: Vec<RunDeliveries>,
    /// The ring that each node installed last, in any of its runs.
    newest: Vec<RingId>,
    members: BTreeMap<RingId, Vec<NodeId>>,
    /// The message at each position of each ring, as delivered by any member.
    places: BTreeMap<RingId, BTreeMap<MessagePosition, MessageId>>,
    /// The messages that each ring delivered before it broke. This sequence has no gaps.
    order: BTreeMap<RingId, Vec<(MessagePosition, MessageId)>>,
    /// For each pair of successive rings, the messages that a member of both rings delivered
    /// between installing the first and installing the second.
    between: BTreeMap<(RingId, RingId), (Vec<MessageId>, TransitionalConfig)>,
    /// The highest safe mark that any member has reported in each ring.
    safe: BTreeMap<RingId, u64>,
    /// For each member that has left a ring, the number of messages that it delivered before the
    /// ring broke.
    left: BTreeMap<RingId, Vec<(usize, usize)>>,
    /// The causal history of each message: its sender's ring, and the number of messages that the
    /// sender had delivered in that ring.
    causes: BTreeMap<MessageId, (RingId, usize)>,
    gone: BTreeMap<RingId, Vec<DepartedMember>>,
    questions: BTreeMap<u64, ConfirmationRequest>,
    pub(super) delivered: usize,
}

/// A member that has left a ring, its transitional configuration, and its deliveries in that ring.
type DepartedMember = (NodeId, Vec<NodeId>, BTreeSet<MessageId>);

/// The state at the time when a member was asked to confirm its ring.
#[derive(Clone, Debug, Hash)]
struct ConfirmationRequest {
    ring: RingId,
    /// Whether one of the ring's members was already in a later ring.
    is_broken: bool,
    /// The largest number of messages that any member had delivered in the ring.
    delivered: usize,
}

impl Checker {
    pub(super) fn new(count: usize) -> Checker {
        let lives = (0..count).map(|_| RunDeliveries::default()).collect();
        Checker { lives, newest: vec![RingId::default(); count], ..Checker::default() }
    }

    pub(super) fn starts(&mut self, node: usize) {
        self.lives[node] = RunDeliveries::default();
    }

    pub(super) fn sends(&mut self, node: usize, message_ids: &[MessageId]) {
        let deliveries = &mut self.lives[node];
        deliveries.sent.extend_from_slice(message_ids);
        let cause = (deliveries.ring, deliveries.here.len());
        self.causes.extend(message_ids.iter().map(|message_id| (*message_id, cause)));
    }

    pub(super) fn asks(&mut self, node: usize, number: u64) {
        let RunDeliveries { ring, members, .. } = &self.lives[node];
        let is_later = |other: usize| members.contains(&id(other)) && self.newest[other] > *ring;
        let is_broken = (0..self.newest.len()).any(is_later);
        let delivered = self.order.get(ring).map_or(0, Vec::len);
        self.questions.insert(number, ConfirmationRequest { ring: *ring, is_broken, delivered });
    }

    pub(super) fn confirms(&self, node: usize, number: u64) {
        let (deliveries, request) = (&self.lives[node], &self.questions[&number]);
        // If the ring has changed since the request, the confirmation is for the later ring.
        if deliveries.ring == request.ring {
            assert!(
                !request.is_broken,
                "node {node} answers for {}, which is broken",
                deliveries.ring
            );
            assert!(
                deliveries.here.len() >= request.delivered,
                "node {node} lacks what others had"
            );
        }
    }

    /// Whether a member has delivered all of these.
    pub(super) fn has(&self, node: usize, message_ids: &[MessageId]) -> bool {
        message_ids.iter().all(|message_id| self.lives[node].all.contains(message_id))
    }

    /// How many of these messages a member has delivered.
    pub(super) fn count(&self, node: usize, message_ids: &[MessageId]) -> usize {
        message_ids.iter().filter(|message_id| self.lives[node].all.contains(message_id)).count()
    }

    /// Whether the member knows that all its delivered messages are safe.
    pub(super) fn is_all_safe(&self, node: usize) -> bool {
        let deliveries = &self.lives[node];
        deliveries.place.is_none_or(|(seq, _)| seq <= deliveries.safe)
    }

    pub(super) fn delivers(&mut self, node: usize, message: &DeliveredMessage) {
        let deliveries = &mut self.lives[node];
        let message_id = MessageId::read(&message.message);
        assert!(deliveries.all.insert(message_id), "node {node} has {message_id:?} twice");
        assert_eq!(message_id.0, message.sender.0, "a message has the wrong sender");
        assert!(deliveries.members.contains(&message.sender), "{message_id:?} is of no member");

        // Each position holds one message, and all members deliver positions in increasing order.
        // The order is therefore the same for all members, even across partitions.
        let place = match deliveries.place {
            Some((seq, number)) if seq == message.seq => (seq, number + 1),
            last => {
                let is_later = last.is_none_or(|(seq, _)| seq < message.seq);
                assert!(is_later, "node {node} goes from {last:?} back to {}", message.seq);
                (message.seq, 0)
            }
        };
        deliveries.place = Some(place);
        let places = self.places.entry(deliveries.ring).or_default();
        let known = places.entry(place).or_insert(message_id);
        assert_eq!(
            *known, message_id,
            "two messages have the place {place:?} of {}",
            deliveries.ring
        );

        let (at, ring) = (deliveries.here.len(), deliveries.ring);
        if deliveries.farewell.is_none() {
            let order = self.order.entry(ring).or_default();
            if at == order.len() {
                order.push((place, message_id));
            }
            assert_eq!(
                order[at],
                (place, message_id),
                "node {node} leaves something out in {ring}"
            );
        }
        if let Some((from, count)) = self.causes.get(&message_id) {
            assert!(
                *from != ring || at >= *count,
                "{message_id:?} comes before what has led to it"
            );
        }
        deliveries.here.push(message_id);
        self.delivered += 1;
    }

    /// The number of a ring's messages that are completed by the packets up to `seq`.
    fn messages(&self, ring: RingId, seq: u64) -> usize {
        let order = self.order.get(&ring);
        order.map_or(0, |order| order.partition_point(|((packet, _), _)| *packet <= seq))
    }

    /// The last packet up to `seq` that completed a message in the member's ring.
    pub(super) fn last_message(&self, node: usize, seq: u64) -> Option<u64> {
        let ring = self.lives[node].ring;
        let last = self.messages(ring, seq).checked_sub(1)?;
        Some(self.order[&ring][last].0.0)
    }

    /// Checks that every member that does not crash has the safe messages.
    pub(super) fn safe(&mut self, node: usize, seq: u64) {
        let deliveries = &mut self.lives[node];
        let ring = deliveries.ring;
        assert!(deliveries.farewell.is_none(), "what is safe is known before a ring is left");
        assert!(seq >= deliveries.safe, "what was safe at {node} is so no more");
        deliveries.safe = seq;
        let had = deliveries.here.len();
        let most = self.safe.entry(ring).or_default();
        *most = (*most).max(seq);
        let messages = self.messages(ring, seq);
        assert!(had >= messages, "node {node} calls safe what it has not delivered");
        for (other, had) in self.left.get(&ring).into_iter().flatten() {
            assert!(*had >= messages, "{seq} is safe at {node}, and {other} has gone without it");
        }
    }

    pub(super) fn transitional(&mut self, node: usize, members: &[NodeId]) {
        let deliveries = &mut self.lives[node];
        let (ring, after) = (deliveries.ring, deliveries.here.len());
        deliveries.farewell =
            Some(TransitionalConfig { members: members.to_vec(), after, safe: deliveries.safe });
        let is_in = |member: &NodeId| deliveries.members.contains(member);
        assert!(members.iter().all(is_in) && members.contains(&id(node)), "{members:?}");
        self.left.entry(ring).or_default().push((node, after));
        let safe = self.safe.get(&ring).copied().unwrap_or(0);
        assert!(after >= self.messages(ring, safe), "node {node} leaves without what is safe");
    }

    pub(super) fn regular(&mut self, node: usize, ring: RingId, members: &[NodeId]) {
        let deliveries = &mut self.lives[node];
        assert!(ring > self.newest[node], "node {node} goes from {} to {ring}", self.newest[node]);
        self.newest[node] = ring;
        let known = self.members.entry(ring).or_insert_with(|| members.to_vec());
        assert_eq!(known, members, "ring {ring} has two sets of members");
        if !deliveries.members.is_empty() {
            let config =
                deliveries.farewell.take().expect("a ring is left before the next one begins");
            let is_in = |member: &NodeId| members.contains(member);
            assert!(config.members.iter().all(is_in), "{config:?} goes to {members:?}");
            // If a member delivers a message before it leaves a ring, all members of its
            // transitional configuration must deliver that message too. This holds even if they
            // later continue without the member that delivered it.
            let (me, mine) =
                (id(node), deliveries.here.iter().copied().collect::<BTreeSet<MessageId>>());
            let gone = self.gone.entry(deliveries.ring).or_default();
            for (other, together, theirs) in gone.iter() {
                let is_good = !together.contains(&me) || theirs.is_subset(&mine);
                assert!(
                    is_good,
                    "node {node} has not delivered in {} what {other:?} had",
                    deliveries.ring
                );
                let is_good = !config.members.contains(other) || mine.is_subset(theirs);
                assert!(
                    is_good,
                    "{other:?} has not delivered in {} what {node} has",
                    deliveries.ring
                );
            }
            gone.push((me, config.members.clone(), mine));
            let here = (std::mem::take(&mut deliveries.here), config);
            let known = self.between.entry((deliveries.ring, ring)).or_insert_with(|| here.clone());
            assert_eq!(*known, here, "before {ring}, node {node} has delivered other messages");
        }
        let (all, sent) =
            (std::mem::take(&mut deliveries.all), std::mem::take(&mut deliveries.sent));
        *deliveries = RunDeliveries {
            ring,
            members: members.to_vec(),
            all,
            sent,
            ..RunDeliveries::default()
        };
    }

    /// Checks that a surviving member has delivered all its own messages, and knows that they are
    /// safe.
    pub(super) fn ends(&self, node: usize) {
        let deliveries = &self.lives[node];
        let missing =
            deliveries.sent.iter().find(|message_id| !deliveries.all.contains(*message_id));
        assert_eq!(missing, None, "node {node} has not delivered what it has sent");
        assert!(self.is_all_safe(node), "node {node}: {:?} is not safe", deliveries.place);
    }
}
