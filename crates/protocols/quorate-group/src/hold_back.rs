//! Holds safe messages back until all members have them.
//!
//! The ring delivers each message as soon as its position in the total order is known, and later
//! reports the sequence number up to which all members have every packet. A safe message waits for
//! that report. All later messages wait too, because agreed and safe messages share one order. When
//! the ring breaks, it is unknown which messages the lost members have. The application therefore
//! first gets the messages known to be safe, then the transitional configuration, and then the
//! remaining messages. These remaining messages are safe only among the members of the transitional
//! configuration.

use crate::events::Event;
use std::collections::VecDeque;
use totem::{DeliveredMessage, DeliveryGuarantee, RingId};

/// Messages that the ring has delivered but that must not be passed to the application yet.
#[derive(Debug, Default)]
pub(crate) struct SafeDeliveryQueue {
    /// The held messages, in order. The first one requires safe delivery and is not yet safe.
    waiting: VecDeque<DeliveredMessage>,
    /// All members have the ring's packets up to this sequence number.
    safe: u64,
    /// Whether the ring has broken and the next one has not started.
    is_broken: bool,
}

impl SafeDeliveryQueue {
    /// Number of messages held back.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Handles a message that the ring has delivered.
    pub(crate) fn handle_delivery(&mut self, message: DeliveredMessage, events: &mut Vec<Event>) {
        if self.waiting.is_empty() && self.is_deliverable(&message) {
            events.push(message.into());
        } else {
            self.waiting.push_back(message);
        }
    }

    /// Records that all members have every packet up to `seq`, and releases the messages that are
    /// now safe.
    pub(crate) fn release_safe(&mut self, seq: u64, events: &mut Vec<Event>) {
        self.safe = self.safe.max(seq);
        while let Some(first) = self.waiting.pop_front() {
            if !self.is_deliverable(&first) {
                self.waiting.push_front(first);
                return;
            }
            events.push(first.into());
        }
    }

    /// Handles a transitional configuration. The ring has already reported which messages are safe.
    pub(crate) fn handle_transitional_config(&mut self, event: Event, events: &mut Vec<Event>) {
        events.push(event);
        self.is_broken = true;
        events.extend(self.waiting.drain(..).map(Event::from));
    }

    /// Handles the start of a new ring, whose sequence numbers start over.
    pub(crate) fn handle_regular_config(
        &mut self,
        ring: RingId,
        event: Event,
        events: &mut Vec<Event>,
    ) {
        debug_assert!(self.waiting.is_empty(), "ring {ring} begins before the last one has ended");
        events.push(event);
        (self.safe, self.is_broken) = (0, false);
    }

    fn is_deliverable(&self, message: &DeliveredMessage) -> bool {
        message.guarantee == DeliveryGuarantee::Agreed || message.seq <= self.safe || self.is_broken
    }
}

#[cfg(test)]
mod tests {
    use super::SafeDeliveryQueue;
    use crate::events::Event;
    use base::NodeId;
    use totem::{DeliveredMessage, DeliveryGuarantee, RingId};

    /// A ring output: an agreed or a safe message with its sequence number, the safe point, or a
    /// configuration change.
    enum Step {
        Agreed(u64),
        Safe(u64),
        All(u64),
        Breaks,
        Begins,
    }
    use Step::{Agreed, All, Begins, Breaks, Safe};

    /// The events that the application sees after each step. A message is shown as its number, a
    /// transitional configuration as T, and a regular configuration as R.
    fn seen(steps: &[Step]) -> Vec<String> {
        let mut queue = SafeDeliveryQueue::default();
        let deliver =
            |queue: &mut SafeDeliveryQueue, seq: u64, guarantee, events: &mut Vec<Event>| {
                let message = seq.to_string().into();
                let delivered_message =
                    DeliveredMessage { seq, sender: NodeId(1), message, guarantee };
                queue.handle_delivery(delivered_message, events);
            };
        let see = |step: &Step| {
            let mut events = Vec::new();
            match step {
                Agreed(seq) => deliver(&mut queue, *seq, DeliveryGuarantee::Agreed, &mut events),
                Safe(seq) => deliver(&mut queue, *seq, DeliveryGuarantee::Safe, &mut events),
                All(seq) => queue.release_safe(*seq, &mut events),
                Breaks => {
                    let event = Event::Transitional { members: vec![] };
                    queue.handle_transitional_config(event, &mut events);
                }
                Begins => {
                    let ring = RingId::default();
                    let event = Event::Regular { ring, members: vec![] };
                    queue.handle_regular_config(ring, event, &mut events);
                }
            }
            let text = |event: Event| match event {
                Event::Message { message, .. } => String::from_utf8_lossy(&message).into_owned(),
                Event::Transitional { .. } => "T".to_owned(),
                Event::Regular { .. } => "R".to_owned(),
            };
            events.into_iter().map(text).collect::<Vec<_>>().join(" ")
        };
        steps.iter().map(see).collect()
    }

    #[test]
    fn a_safe_message_waits_for_all_members_and_holds_up_what_follows() {
        let steps = [Agreed(1), Safe(2), Agreed(3), All(1), Safe(4), Agreed(5), All(3), All(4)];
        assert_eq!(seen(&steps), ["1", "", "", "", "", "", "2 3", "4 5"]);
        assert_eq!(seen(&[All(2), Safe(2), Agreed(3)]), ["", "2", "3"], "they have it already");
    }

    #[test]
    fn unconfirmed_messages_follow_the_transitional_configuration() {
        let steps = [Safe(1), Agreed(2), Safe(3), Agreed(4), All(2), Breaks, Safe(6), Begins];
        assert_eq!(seen(&steps), ["", "", "", "", "1 2", "T 3 4", "6", "R"]);
        let steps = [All(9), Breaks, Begins, Safe(1), All(1)];
        assert_eq!(seen(&steps), ["", "T", "R", "", "1"], "a new ring counts from the start");
    }
}
