//! Relays other members' rumours in full datagrams while many arrive.
//!
//! A datagram costs far more CPU time than a rumour in it, and every member relays every rumour.
//! So above a steady rate, a member holds rumours back until they fill a datagram, for at most one
//! gossip interval. It never holds back its own rumours, or claims about members.
//! Source: Nagle, "Congestion control in IP/TCP internetworks", RFC 896.

use crate::queue::{EncodedUpdate, QUEUE_MAX};
use crate::wire::DATAGRAM_BUDGET;
use base::Time;
use std::collections::VecDeque;
use std::time::Duration;

/// The rumours that wait to be relayed, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldRumours {
    updates: VecDeque<EncodedUpdate>,
    bytes: usize,
    /// A leaky bucket: each rumour moves this time one interval further into the future.
    drained_at: Time,
    /// When rumours were last relayed.
    pub(crate) relayed_at: Time,
}

impl HeldRumours {
    /// Counts a rumour, and returns whether it must be held. That is so if more than one per
    /// `interval` has arrived, beyond a burst of [`BURST_MAX`].
    pub(crate) fn count_arrival(&mut self, now: Time, interval: Duration) -> bool {
        let full = now + interval * BURST_MAX;
        let next = self.drained_at.max(now) + interval;
        self.drained_at = next.min(full);
        next > full || !self.updates.is_empty()
    }

    /// Holds a rumour. If too many are held, it is left to other members and to anti-entropy.
    pub(crate) fn push(&mut self, update: EncodedUpdate) {
        if self.updates.len() < QUEUE_MAX {
            self.bytes += update.bytes.len();
            self.updates.push_back(update);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    pub(crate) fn fills_datagram(&self) -> bool {
        self.bytes >= BATCH_MAX_BYTES
    }

    /// Takes as many rumours as fit in a datagram.
    pub(crate) fn take_batch(&mut self) -> Vec<EncodedUpdate> {
        let (mut batch, mut size) = (Vec::new(), 0);
        while let Some(update) =
            self.updates.pop_front_if(|it| size == 0 || size + it.bytes.len() <= BATCH_MAX_BYTES)
        {
            size += update.bytes.len();
            batch.push(update);
        }
        self.bytes -= size;
        batch
    }
}

/// How many rumours in quick succession are relayed without being held, as when a host starts its
/// services.
const BURST_MAX: u32 = 32;
/// The room in a datagram after the longest header of plain gossip.
const BATCH_MAX_BYTES: usize = DATAGRAM_BUDGET - 48;
