//! The suspicion timeout: how long a member is suspect before it is declared dead.
//!
//! Source: Dadgar, Phillips, Currey, "Lifeguard", 2017, section III.B. Deviation: the timeout
//! depends on how the connection attempt failed. Also, a member shortens its timeout only if it has
//! probed the suspect itself.

use crate::config::SuspicionTimeouts;
use crate::record::SuspicionEvidence;
use base::Time;

/// The suspicion of a member. It is kept after the member has been declared dead.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    pub(crate) began: Time,
    pub(crate) accusation: SuspicionEvidence,
    /// Whether this member is a witness: its own probe of the suspect failed. Members that are not
    /// witnesses use the longest timeout and leave the decision to the witnesses, because a
    /// refutation may still be in flight.
    pub(crate) is_witness: bool,
    /// Whether this member was isolated (receiving no messages at all) when the suspicion began. If
    /// so, it does not gossip the suspicion, and accepts any claim that the suspect is alive.
    pub(crate) is_private: bool,
}

impl Suspicion {
    /// When the suspicion expires. The timeout reaches its minimum once enough members have
    /// confirmed the suspicion. `needed` is the number of confirmations, not counting the first
    /// accuser.
    pub(crate) fn expires_at(&self, timeouts: &SuspicionTimeouts, needed: usize) -> Time {
        let (shortest, longest) = timeouts.for_failure(self.accusation.failure);
        if !self.is_witness {
            return self.began + longest;
        }
        let confirmations = self.accusation.accusers.len().saturating_sub(1).min(needed);
        if confirmations == needed {
            return self.began + shortest;
        }
        let share = (confirmations as f64 + 1.0).ln() / (needed as f64 + 1.0).ln();
        self.began + longest - (longest - shortest).mul_f64(share)
    }
}

#[cfg(test)]
mod tests {
    use super::Suspicion;
    use crate::record::SuspicionEvidence;
    use crate::{Config, RequestFailure};
    use base::Time;

    fn lasts(by: &[u32], needed: usize, is_witness: bool) -> u128 {
        let mut evidence =
            SuspicionEvidence { failure: RequestFailure::Unreachable, accusers: Vec::new() };
        for by in by {
            evidence.merge(&SuspicionEvidence {
                failure: RequestFailure::Refused,
                accusers: vec![*by],
            });
        }
        let suspicion =
            Suspicion { began: Time::ZERO, accusation: evidence, is_witness, is_private: false };
        let until = suspicion.expires_at(&Config::lan("").patience, needed);
        until.since(Time::ZERO).as_millis()
    }

    #[test]
    fn distinct_confirmations_shorten_the_timeout() {
        assert_eq!(lasts(&[1], 2, true), 3_000);
        assert_eq!(lasts(&[1, 1, 1, 1], 2, true), 3_000);
        assert_eq!(lasts(&[1, 2], 2, true), 1_422);
        assert_eq!(lasts(&[1, 2, 3], 2, true), 500);
        assert_eq!(lasts(&[1, 2, 3, 4, 5, 6], 2, true), 500);
        assert_eq!(lasts(&[1, 2, 3], 2, false), 3_000, "others have looked");
    }

    #[test]
    fn timeout_is_minimal_when_no_member_could_confirm() {
        assert_eq!(lasts(&[1], 0, true), 500);
    }
}
