//! Tests the advice for every kind of refusal.

use super::{member, polled};
use crate::EnsembleStatus;
use member_status::{MemberStatus, PeerRefusal};
use trace::RefusalReason;

fn of_ensemble(identity: &str, status: MemberStatus) -> MemberStatus {
    MemberStatus { identity: Some(identity.to_owned()), synced: None, ..status }
}

/// A member without a quorum, which has a refusal with `peer`.
fn refused(id: i64, peer: i64, reason: RefusalReason, message: &str) -> MemberStatus {
    let refusal = PeerRefusal { peer, reason: reason.name().into(), message: message.into() };
    MemberStatus { refusals: vec![refusal], ..member(id, "", 3) }
}

fn beside_quorum(third: MemberStatus) -> EnsembleStatus {
    let [leader, follower] =
        [member(1, "leader", 3), member(2, "follower", 3)].map(|it| of_ensemble("a", it));
    EnsembleStatus::of(&polled([leader, follower, third].map(Some)), 0)
}

#[test]
fn no_refusal_leads_to_advice_on_a_serving_quorum() {
    for reason in (0..=u8::MAX).map(RefusalReason::from_number) {
        let status = beside_quorum(of_ensemble("b", refused(3, 1, reason, "text")));
        let advice = status.next_step.unwrap();
        let (quorum, step) = advice.split_once("leave their data as it is. ").unwrap();
        assert!(quorum.starts_with("The members 1, 2 serve"), "{advice}");
        assert!(step.contains("he members 3") && !step.contains(['1', '2']), "{advice}");
    }
}

#[test]
fn a_member_of_the_quorums_ensemble_keeps_its_data() {
    let third = of_ensemble("a", refused(3, 1, RefusalReason::OtherEnsemble, ""));
    assert_eq!(beside_quorum(third).next_step, None);
}

#[test]
fn two_serving_ensembles_get_no_advice() {
    let third = refused(3, 1, RefusalReason::OtherEnsemble, "");
    for role in ["leader", "follower"] {
        let sides =
            [of_ensemble("a", member(1, "leader", 3)), of_ensemble("b", member(2, role, 3))];
        let state = polled(sides.into_iter().chain([third.clone()]).map(Some));
        assert_eq!(EnsembleStatus::of(&state, 0).next_step, None);
    }
}

#[test]
fn members_that_do_not_respond_may_be_a_serving_quorum() {
    let state = polled([None, None, Some(refused(3, 1, RefusalReason::BeforeRecovery, ""))]);
    let advice = EnsembleStatus::of(&state, 0).next_step.unwrap();
    assert!(advice.starts_with("First start the members 1, 2, or make them reachable"), "{advice}");
}
