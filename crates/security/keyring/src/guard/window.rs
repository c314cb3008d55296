//! Which datagrams of a sender have come.
//!
//! Source: RFC 6479, "IPsec Anti-Replay Algorithm without Bit Shifting". Deviation: none but names.

/// Remembers the last counters of one sender, and takes all that are older for known.
#[derive(Clone, Debug)]
pub(super) struct Window {
    highest: u64,
    /// A bit for each counter. Those of a word are forgotten when a higher counter needs it.
    seen: [u64; WORDS],
}

impl Window {
    pub(super) fn new() -> Window {
        Window { highest: 0, seen: [0; WORDS] }
    }

    /// Whether a datagram with this counter has not come yet.
    pub(super) fn is_new(&self, counter: u64) -> bool {
        counter > self.highest
            || self.highest - counter < SPAN && self.seen[word(counter)] & bit(counter) == 0
    }

    /// Remembers a counter that is new.
    pub(super) fn note(&mut self, counter: u64) {
        if counter > self.highest {
            let (last, next) = (self.highest / 64, counter / 64);
            // After a great leap each word is cleared once.
            for number in last + 1..=next.min(last + WORDS as u64) {
                self.seen[number as usize % WORDS] = 0;
            }
            self.highest = counter;
        }
        self.seen[word(counter)] |= bit(counter);
    }
}

fn word(counter: u64) -> usize {
    (counter / 64) as usize % WORDS
}

fn bit(counter: u64) -> u64 {
    1 << (counter % 64)
}

const WORDS: usize = 64;
/// How far a datagram may be behind the newest one. Networks reorder by some tens; this is also
/// enough if one of two sockets is read later than the other.
pub(super) const SPAN: u64 = (WORDS as u64 - 1) * 64;
