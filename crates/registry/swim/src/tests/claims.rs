//! Tests of which claims a member accepts.

use super::*;
use std::sync::Arc;

#[test]
fn s04_members_of_other_clusters_are_not_heard() {
    let mut lab = Lab::new(&[]);
    let stranger = Header { cluster: 1, ..header("a", Kind::Ping, 1) };
    lab.datagram(stranger, &[News::Claim(claim("x", 0, State::Alive))]);
    assert_eq!((lab.out.len(), lab.swim.living()), (0, 1));
    assert_eq!(lab.swim.counters().strangers, 1);
}

#[test]
fn s05_the_first_member_of_a_name_keeps_it() {
    let mut lab = Lab::new(&["a", "b"]);
    let mut second = claim("b", 7, State::Alive);
    Arc::make_mut(&mut second.record).address = address(9);
    lab.hear(second.clone());
    lab.hear(second);
    let conflict = Event::Conflict { name: "b".into(), address: address(9) };
    assert_eq!(lab.events(), [conflict], "it is told once");
    assert_eq!(lab.swim.member("b").unwrap().record.address, address(b'b'));
}

#[test]
fn s05_nobody_takes_this_members_own_name() {
    let mut lab = Lab::new(&["a"]);
    let mut second = claim("me", 7, State::Alive);
    Arc::make_mut(&mut second.record).address = address(9);
    lab.hear(second);
    assert_eq!(lab.events(), [Event::Conflict { name: "me".into(), address: address(9) }]);
    assert_eq!((lab.swim.me().address, lab.swim.me().incarnation), (address(b'e'), 0));
}

#[test]
fn s06_a_dead_members_name_is_free() {
    let mut lab = Lab::new(&["a", "b"]);
    lab.hear(claim("b", 0, State::Dead));
    let mut second = claim("b", 0, State::Alive);
    second.record = Record { address: address(9), ..record("b", 2, 0) }.into();
    lab.hear(second);
    assert_eq!(lab.events(), [Event::Failed("b".into()), Event::Joined("b".into())]);
    assert_eq!(lab.swim.member("b").unwrap().record.address, address(9));
}

#[test]
fn s08_who_leaves_while_it_is_suspect_has_left() {
    let mut lab = Lab::new(&["a", "b", "c", "d", "e"]);
    lab.hear(claim("b", 0, State::Suspect));
    lab.hear(claim("b", 0, State::Left));
    lab.hear(claim("b", 0, State::Dead));
    lab.pass(10_000);
    assert_eq!(lab.state("b"), Some(State::Left));
    assert!(!lab.events().contains(&Event::Failed("b".into())));
}

#[test]
fn s10_a_member_that_has_changed_corrects_its_old_record() {
    let mut lab = Lab::new(&["a"]);
    lab.give(Input::Describe("new".into()));
    let mut old = claim("me", 1, State::Alive);
    Arc::make_mut(&mut old.record).meta = "old".into();
    lab.hear(old);
    assert_eq!((lab.swim.me().incarnation, &lab.swim.me().meta[..]), (2, &b"new"[..]));
}

#[test]
fn s11_a_member_that_starts_again_outdoes_its_earlier_life() {
    let mut lab = Lab::new(&["a", "b"]);
    lab.hear(claim("b", 17, State::Dead));
    let again = Claim { record: record("b", 2, 0).into(), state: State::Alive, accusation: None };
    lab.hear(again);
    assert_eq!(lab.state("b"), Some(State::Alive));
    // Before its own restart, this member's clock was ahead.
    let earlier =
        Claim { record: record("me", 9, 17).into(), state: State::Dead, accusation: None };
    lab.hear(earlier);
    assert_eq!((lab.swim.me().generation, lab.swim.me().incarnation), (10, 0));
}

#[test]
fn s12_a_member_that_lives_says_so() {
    let mut lab = Lab::new(&["a"]);
    for (incarnation, state) in [(0, State::Suspect), (1, State::Dead), (2, State::Left)] {
        lab.hear(claim("me", incarnation, state));
        assert_eq!(lab.swim.me().incarnation, incarnation + 1, "{state:?}");
    }
    lab.hear(claim("me", 2, State::Suspect));
    assert_eq!(lab.swim.me().incarnation, 3, "it has corrected that already");
    lab.pass(10);
    let news = &lab.sent(Kind::Gossip)[0].2;
    assert_eq!(news[0], News::Claim(claim("me", 3, State::Alive)));
}

#[test]
fn s13_old_claims_wake_no_dead() {
    let mut lab = Lab::new(&["a", "b"]);
    lab.hear(claim("b", 3, State::Dead));
    lab.hear(claim("x", 3, State::Dead));
    for name in ["b", "x"] {
        lab.hear(claim(name, 3, State::Alive));
        lab.hear(claim(name, 3, State::Suspect));
        lab.hear(claim(name, 2, State::Alive));
        assert_eq!(lab.state(name), Some(State::Dead));
    }
    assert_eq!(lab.events(), [Event::Failed("b".into())], "nobody knew the other one");
}

#[test]
fn s13_the_dead_count_as_having_left_and_are_forgotten() {
    let mut lab = Lab::new(&["a", "b", "c"]);
    lab.hear(claim("b", 0, State::Dead));
    lab.hear(claim("c", 0, State::Left));
    let day = lab.swim.config.memory;
    lab.now += day;
    lab.give(Input::TimerExpired);
    assert_eq!((lab.state("b"), lab.state("c")), (Some(State::Left), None));
    lab.now += day;
    lab.give(Input::TimerExpired);
    assert_eq!(lab.state("b"), None);
}

#[test]
fn s14_a_suspicion_of_somebody_unknown_is_ignored() {
    let mut lab = Lab::new(&["a"]);
    lab.hear(claim("x", 0, State::Suspect));
    assert_eq!((lab.state("x"), lab.events().len()), (None, 0));
}

#[test]
fn an_operator_gives_up_only_who_is_dead() {
    let mut lab = Lab::new(&["a", "b"]);
    lab.give(Input::ForceLeave("b".into()));
    assert_eq!(lab.state("b"), Some(State::Alive));
    lab.hear(claim("b", 0, State::Dead));
    lab.give(Input::ForceLeave("b".into()));
    assert_eq!(lab.events(), [Event::Failed("b".into()), Event::Left("b".into())]);
}

#[test]
fn s28_the_longest_description_reaches_others() {
    let mut lab = Lab::new(&["a"]);
    let meta = Bytes::from(vec![7; crate::META_MAX]);
    lab.give(Input::Describe(meta.clone()));
    lab.pass(10);
    let sent = lab.sent(Kind::Gossip);
    let News::Claim(claim) = &sent[0].2[0] else { panic!("a claim") };
    assert_eq!(claim.record.meta, meta);
    let mut longer = super::claim("b", 0, State::Alive);
    Arc::make_mut(&mut longer.record).meta = vec![7; crate::META_MAX + 1].into();
    lab.hear(longer);
    assert_eq!((lab.state("b"), lab.swim.counters().damaged), (None, 1));
}
