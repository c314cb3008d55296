//! Tracks which rumours of each host have been received, so that each is delivered at most once.
//!
//! Source for the window: RFC 4303, section 3.4.3 (IPsec anti-replay).

use crate::id::MemberId;
use crate::wire::Rumour;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct ReceivedRumours {
    origins: BTreeMap<MemberId, DedupWindow>,
}

/// The rumours received from one generation of a member.
#[derive(Clone, Copy, Debug)]
struct DedupWindow {
    generation: u64,
    highest: u32,
    /// Bit `n` is set if rumour number `highest - n` was received.
    seen: u128,
}

impl ReceivedRumours {
    /// Records a rumour, and returns whether this is its first arrival.
    pub(crate) fn record_arrival(&mut self, rumour: &Rumour) -> bool {
        let (generation, number) = (rumour.generation, rumour.number);
        let first = DedupWindow { generation, highest: number, seen: 0 };
        let window = self.origins.entry(rumour.origin).or_insert(first);
        if window.generation > generation {
            return false;
        }
        if window.generation < generation {
            *window = first;
        }
        if number > window.highest {
            let ahead = number - window.highest;
            window.seen = window.seen.checked_shl(ahead).unwrap_or(0);
            window.highest = number;
        }
        let Some(bit) = 1_u128.checked_shl(window.highest - number) else { return false };
        let is_new = window.seen & bit == 0;
        window.seen |= bit;
        is_new
    }

    /// Drops the windows of members that are no longer known.
    pub(crate) fn retain(&mut self, is_known: impl Fn(MemberId) -> bool) {
        self.origins.retain(|id, _| is_known(*id));
    }

    pub(crate) fn origin_count(&self) -> usize {
        self.origins.len()
    }
}

#[cfg(test)]
mod tests {
    use super::ReceivedRumours;
    use crate::id::MemberId;
    use crate::wire::Rumour;

    #[test]
    fn each_is_new_once_in_any_order() {
        let mut rumours = ReceivedRumours::default();
        let mut is_new = |generation, number| {
            let (origin, subject, bytes) = (MemberId(1), 0, bytes::Bytes::new());
            rumours.record_arrival(&Rumour { origin, generation, number, subject, bytes })
        };
        let order = [(1, 5), (1, 3), (1, 5), (1, 3), (1, 9), (1, 4), (1, 500), (1, 400), (1, 9)];
        let new = order.map(|(generation, number)| is_new(generation, number));
        assert_eq!(new, [true, true, false, false, true, true, true, true, false]);
        assert_eq!([is_new(2, 0), is_new(1, 501), is_new(2, 0)], [true, false, false]);
    }
}
