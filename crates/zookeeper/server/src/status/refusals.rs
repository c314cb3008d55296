//! The member's recent refusals, which tell `qsts` why it has no quorum.

use base::{NodeId, WallTime};
use member_status::PeerRefusal;
use std::collections::BTreeMap;
use trace::{EnsembleEvent as Event, OperatorNotice, Refusal, RefusalReason};

/// The latest refusal between this member and each peer, since the member last began to serve.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecentRefusals(BTreeMap<NodeId, (WallTime, Refusal)>);

impl RecentRefusals {
    pub(crate) fn record_event(&mut self, event: &Event, now: WallTime) {
        self.0.retain(|_, (at, _)| now.0 - at.0 < AGE_MAX_MS);
        if let Event::Established { .. } | Event::Joined { .. } = event {
            self.0.clear();
        } else if let Event::Notice(OperatorNotice::Refused { peer, refusal }) = event {
            self.insert(*peer, refusal.clone(), now);
        } else if let Event::Notice(OperatorNotice::FoundedWithout { peer }) = event {
            // A ZAB founder keeps the connection, to learn when the conflict ends.
            let text = trace::Event::Ensemble(event.clone()).to_string();
            self.insert(*peer, RefusalReason::TwoHistories.with_text(text), now);
        }
    }

    pub(crate) fn to_status(&self) -> Vec<PeerRefusal> {
        let all = self.0.iter().map(|(peer, (_, refusal))| PeerRefusal {
            peer: peer.0.cast_signed(),
            reason: refusal.reason.name().to_owned(),
            message: refusal.text.clone(),
        });
        all.collect()
    }

    fn insert(&mut self, peer: NodeId, refusal: Refusal, now: WallTime) {
        // These are part of an ordinary start or reconnect.
        let is_routine =
            matches!(refusal.reason, RefusalReason::NotReached | RefusalReason::StaleConnection);
        if !is_routine && (self.0.len() < PEERS_MAX || self.0.contains_key(&peer)) {
            self.0.insert(peer, (now, refusal));
        }
    }
}

/// A refusal that still applies is repeated. This is twice ZAB's longest default pause between
/// notifications.
const AGE_MAX_MS: i64 = 120_000;
/// A caller can claim any id, and each text is sent with every poll.
const PEERS_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::{
        AGE_MAX_MS, Event, NodeId, OperatorNotice, PEERS_MAX, PeerRefusal, RecentRefusals,
        RefusalReason, WallTime,
    };

    #[test]
    fn refusals_are_bounded_and_end_with_age_or_with_a_quorum() {
        let mut refusals = RecentRefusals::default();
        for peer in (0..99).map(NodeId) {
            let refusal = RefusalReason::OtherEnsemble.with_text("no");
            refusals.record_event(
                &Event::Notice(OperatorNotice::Refused { peer, refusal }),
                WallTime(0),
            );
        }
        assert_eq!(refusals.to_status().len(), PEERS_MAX);
        let (peer, now) = (NodeId(65), WallTime(AGE_MAX_MS));
        refusals.record_event(&Event::Notice(OperatorNotice::FoundedWithout { peer }), now);
        let reasons = Vec::from_iter(refusals.to_status().into_iter().map(|it| it.reason));
        assert_eq!(reasons, [PeerRefusal::TWO_HISTORIES]);
        refusals.record_event(&Event::Established { epoch: 1, supporters: Vec::new() }, now);
        assert!(refusals.to_status().is_empty());
    }
}
