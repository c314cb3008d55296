//! Tests of which claims a member accepts.

use super::*;
use std::sync::Arc;

#[test]
fn messages_from_other_clusters_are_dropped() {
    let mut lab = TestMember::new(&[]);
    let stranger = DatagramHeader { cluster: 1, ..header("a", DatagramKind::Ping, 1) };
    lab.datagram(stranger, &[GossipUpdate::Claim(claim("x", 0, MemberLiveness::Alive))]);
    assert_eq!((lab.out.len(), lab.swim.live_member_count()), (0, 1));
    assert_eq!(lab.swim.counters().strangers, 1);
}

#[test]
fn first_member_with_a_name_keeps_it() {
    let mut lab = TestMember::new(&["a", "b"]);
    let mut second = claim("b", 7, MemberLiveness::Alive);
    Arc::make_mut(&mut second.record).address = address(9);
    lab.receive_claim(second.clone());
    lab.receive_claim(second);
    let conflict = MemberEvent::Conflict { name: "b".into(), address: address(9) };
    assert_eq!(lab.events(), [conflict], "it is told once");
    assert_eq!(lab.swim.member("b").unwrap().record.address, address(b'b'));
}

#[test]
fn member_keeps_its_own_name_in_a_conflict() {
    let mut lab = TestMember::new(&["a"]);
    let mut second = claim("me", 7, MemberLiveness::Alive);
    Arc::make_mut(&mut second.record).address = address(9);
    lab.receive_claim(second);
    assert_eq!(lab.events(), [MemberEvent::Conflict { name: "me".into(), address: address(9) }]);
    assert_eq!((lab.swim.me().address, lab.swim.me().incarnation), (address(b'e'), 0));
}

#[test]
fn joining_member_learns_no_peers_while_its_name_is_taken() {
    let answer = |lab: &mut TestMember,
                  from: &str,
                  rival: MemberClaim,
                  reply: Result<(), RequestFailure>| {
        let call = questions(&std::mem::take(&mut lab.out))[0].id;
        let claims = vec![claim("a", 0, MemberLiveness::Alive), rival];
        let response =
            wire::Response { from: MemberId::of(from), parts: vec![0], claims, host: None };
        lab.give(Input::Answered { call, answer: reply.map(|()| wire::encode(&response).into()) });
    };
    for (reply, joins) in [(Err(RequestFailure::Refused), true), (Ok(()), false)] {
        let mut lab = TestMember::new(&[]);
        let descriptor = MemberDescriptor { address: address(9), ..record("me", 1, 0) };
        let rival = MemberClaim {
            record: descriptor.into(),
            state: MemberLiveness::Alive,
            accusation: None,
        };
        lab.give(Input::Join(vec![address(b'a')]));
        answer(&mut lab, "a", rival.clone(), Ok(()));
        assert!(lab.swim.is_name_taken() && lab.swim.live_member_count() == 1);
        answer(&mut lab, "me", rival.clone(), reply);
        assert_eq!(lab.swim.refused_by(), (!joins).then_some(address(9)));
        if joins {
            lab.pass(1_300);
            answer(&mut lab, "a", MemberClaim { state: MemberLiveness::Dead, ..rival }, Ok(()));
            assert!(!lab.swim.is_name_taken() && lab.swim.live_member_count() == 2);
        }
    }
}

#[test]
fn dead_members_name_can_be_reused() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.receive_claim(claim("b", 0, MemberLiveness::Dead));
    let mut second = claim("b", 0, MemberLiveness::Alive);
    second.record = MemberDescriptor { address: address(9), ..record("b", 2, 0) }.into();
    lab.receive_claim(second);
    assert_eq!(lab.events(), [MemberEvent::Failed("b".into()), MemberEvent::Joined("b".into())]);
    assert_eq!(lab.swim.member("b").unwrap().record.address, address(9));
}

#[test]
fn suspect_that_leaves_counts_as_left() {
    let mut lab = TestMember::new(&["a", "b", "c", "d", "e"]);
    lab.receive_claim(claim("b", 0, MemberLiveness::Suspect));
    lab.receive_claim(claim("b", 0, MemberLiveness::Left));
    lab.receive_claim(claim("b", 0, MemberLiveness::Dead));
    lab.pass(10_000);
    assert_eq!(lab.state("b"), Some(MemberLiveness::Left));
    assert!(!lab.events().contains(&MemberEvent::Failed("b".into())));
}

#[test]
fn member_refutes_its_outdated_record() {
    let mut lab = TestMember::new(&["a"]);
    lab.give(Input::Describe("new".into()));
    let mut old = claim("me", 1, MemberLiveness::Alive);
    Arc::make_mut(&mut old.record).meta = "old".into();
    lab.receive_claim(old);
    assert_eq!((lab.swim.me().incarnation, &lab.swim.me().meta[..]), (2, &b"new"[..]));
}

#[test]
fn restart_supersedes_the_previous_generation() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.receive_claim(claim("b", 17, MemberLiveness::Dead));
    let again = MemberClaim {
        record: record("b", 2, 0).into(),
        state: MemberLiveness::Alive,
        accusation: None,
    };
    lab.receive_claim(again);
    assert_eq!(lab.state("b"), Some(MemberLiveness::Alive));
    // A claim about an earlier run of this member. That run had a higher generation, because the
    // clock was ahead at the time.
    let earlier = MemberClaim {
        record: record("me", 9, 17).into(),
        state: MemberLiveness::Dead,
        accusation: None,
    };
    lab.receive_claim(earlier);
    assert_eq!((lab.swim.me().generation, lab.swim.me().incarnation), (10, 0));
}

#[test]
fn live_member_refutes_claims_against_it() {
    let mut lab = TestMember::new(&["a"]);
    for (incarnation, liveness) in
        [(0, MemberLiveness::Suspect), (1, MemberLiveness::Dead), (2, MemberLiveness::Left)]
    {
        lab.receive_claim(claim("me", incarnation, liveness));
        assert_eq!(lab.swim.me().incarnation, incarnation + 1, "{liveness:?}");
    }
    lab.receive_claim(claim("me", 2, MemberLiveness::Suspect));
    assert_eq!(lab.swim.me().incarnation, 3, "it has corrected that already");
    lab.pass(10);
    let update = &lab.sent(DatagramKind::Gossip)[0].2;
    assert_eq!(update[0], GossipUpdate::Claim(claim("me", 3, MemberLiveness::Alive)));
}

#[test]
fn stale_claims_do_not_revive_dead_members() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.receive_claim(claim("b", 3, MemberLiveness::Dead));
    lab.receive_claim(claim("x", 3, MemberLiveness::Dead));
    for name in ["b", "x"] {
        lab.receive_claim(claim(name, 3, MemberLiveness::Alive));
        lab.receive_claim(claim(name, 3, MemberLiveness::Suspect));
        lab.receive_claim(claim(name, 2, MemberLiveness::Alive));
        assert_eq!(lab.state(name), Some(MemberLiveness::Dead));
    }
    assert_eq!(lab.events(), [MemberEvent::Failed("b".into())], "the other member was unknown");
}

#[test]
fn dead_members_become_left_and_then_expire() {
    let mut lab = TestMember::new(&["a", "b", "c"]);
    lab.receive_claim(claim("b", 0, MemberLiveness::Dead));
    lab.receive_claim(claim("c", 0, MemberLiveness::Left));
    let day = lab.swim.config.memory;
    lab.now += day;
    lab.give(Input::TimerExpired);
    assert_eq!((lab.state("b"), lab.state("c")), (Some(MemberLiveness::Left), None));
    lab.now += day;
    lab.give(Input::TimerExpired);
    assert_eq!(lab.state("b"), None);
}

#[test]
fn suspicion_of_an_unknown_member_is_ignored() {
    let mut lab = TestMember::new(&["a"]);
    lab.receive_claim(claim("x", 0, MemberLiveness::Suspect));
    assert_eq!((lab.state("x"), lab.events().len()), (None, 0));
}

#[test]
fn force_leave_affects_only_dead_members() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.give(Input::ForceLeave("b".into()));
    assert_eq!(lab.state("b"), Some(MemberLiveness::Alive));
    lab.receive_claim(claim("b", 0, MemberLiveness::Dead));
    lab.give(Input::ForceLeave("b".into()));
    assert_eq!(lab.events(), [MemberEvent::Failed("b".into()), MemberEvent::Left("b".into())]);
}

#[test]
fn largest_metadata_is_gossiped() {
    let mut lab = TestMember::new(&["a"]);
    let meta = Bytes::from(vec![7; crate::META_MAX]);
    lab.give(Input::Describe(meta.clone()));
    lab.pass(10);
    let sent = lab.sent(DatagramKind::Gossip);
    let GossipUpdate::Claim(claim) = &sent[0].2[0] else { panic!("a claim") };
    assert_eq!(claim.record.meta, meta);
    let mut longer = super::claim("b", 0, MemberLiveness::Alive);
    Arc::make_mut(&mut longer.record).meta = vec![7; crate::META_MAX + 1].into();
    lab.receive_claim(longer);
    assert_eq!((lab.state("b"), lab.swim.counters().damaged), (None, 1));
}
