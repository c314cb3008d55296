//! Tests of the choice between stores.

use super::{StoreChoice, StoreClaim, StoreUser, choose_store, is_contested};
use crate::store::cluster_view::StoreRole;
use swim::MemberLiveness;

/// Live agents with `--ensemble` and these tags, named by their position and started in this order.
/// An empty tag stands for release 1.2.
fn agents(tags: &[&str]) -> Vec<StoreUser> {
    let agent = |(started, tag): (u64, &&str)| StoreUser {
        name: started.to_string(),
        started,
        liveness: MemberLiveness::Alive,
        role: StoreRole::External,
        claim: StoreClaim::from_tag_value(tag),
    };
    (0..).zip(tags).map(agent).collect()
}

/// What one agent chooses, if its store has the presence znodes of the agents in `present`.
fn choice(all: &[StoreUser], at: usize, present: &[usize]) -> String {
    let mut others = all.to_vec();
    let own = others.remove(at);
    match choose_store(&own, &others, &present.iter().map(usize::to_string).collect()) {
        StoreChoice::Join => "join".to_owned(),
        StoreChoice::Begin => "begin".to_owned(),
        StoreChoice::Refuse(winner) => format!("refuse for {}", winner.name),
    }
}

#[test]
fn a_claim_survives_gossip() {
    for tag in ["new absent", "returning absent 1-2", "serving present 1-2"] {
        assert_eq!(StoreClaim::from_tag_value(tag).unwrap().to_string(), tag);
    }
}

#[test]
fn agents_that_do_not_serve_never_outvote_one_that_does_or_did() {
    let mut all = agents(&["new present b", "new present b", "serving present a", "new present a"]);
    for liveness in [MemberLiveness::Alive, MemberLiveness::Dead, MemberLiveness::Left] {
        all[2].liveness = liveness;
        assert_eq!(choice(&all, 0, &[1]), "refuse for 2");
    }
    let all = agents(&["returning present b", "returning present b", "serving present a"]);
    assert_eq!(choice(&all, 0, &[1]), "refuse for 2");
    assert!(!is_contested(&all[2], &all[..2]));
    assert_eq!(choice(&agents(&["new present b", "returning absent a"]), 0, &[]), "refuse for 1");
}

#[test]
fn of_two_served_stores_the_larger_wins_and_else_the_older_agents() {
    let all = agents(&["serving present b", "serving present a", "serving present a"]);
    assert!(is_contested(&all[0], &all[1..]) && !is_contested(&all[1], &all[2..]));
    assert_eq!([choice(&all, 0, &[]), choice(&all, 1, &[2])], ["refuse for 1", "join"]);
    assert_eq!([choice(&all[..2], 0, &[]), choice(&all[..2], 1, &[])], ["join", "refuse for 0"]);
}

#[test]
fn agents_that_start_together_agree_and_ignore_one_without_a_store() {
    let mut all = agents(&["new absent", "new present b", "new present a", "new present a"]);
    assert_eq!([choice(&all, 1, &[]), choice(&all, 2, &[3])], ["refuse for 2", "begin"]);
    all[2].liveness = MemberLiveness::Dead;
    assert_eq!([choice(&all, 1, &[]), choice(&all, 3, &[])], ["begin", "refuse for 1"]);
}

#[test]
fn a_copy_of_the_store_is_another_store_while_the_original_is_served() {
    let mut all = agents(&["serving present a", "returning present a"]);
    assert_eq!([choice(&all, 1, &[0]), choice(&all, 1, &[])], ["join", "refuse for 0"]);
    all[0].liveness = MemberLiveness::Dead;
    assert_eq!(choice(&all, 1, &[]), "join");
    assert_eq!(choice(&agents(&["returning absent a", "returning present a"]), 1, &[]), "begin");
    // A full store has no room for a presence znode.
    assert_eq!(choice(&agents(&["serving absent a", "new absent a"]), 1, &[]), "join");
}

#[test]
fn agents_of_release_1_2_count_for_the_store_that_has_their_presence() {
    let all = agents(&["", "", "new present a", "new present b"]);
    assert_eq!([choice(&all, 2, &[0, 1]), choice(&all, 3, &[])], ["join", "refuse for 0"]);
    let all = agents(&["serving present b", "serving present a", "", ""]);
    assert_eq!([choice(&all, 0, &[]), choice(&all, 1, &[2, 3])], ["refuse for 2", "join"]);
    let after_outage = agents(&["", "returning present a", "returning absent a"]);
    assert_eq!(choice(&after_outage, 1, &[]), "begin");
}

#[test]
fn servers_win_against_an_agent_that_returns_but_not_against_one_that_serves() {
    let mut all = agents(&["new present s", "returning present e"]);
    all[0].role = StoreRole::Member;
    assert_eq!([choice(&all, 0, &[]), choice(&all, 1, &[])], ["begin", "refuse for 0"]);
    all[1].claim = StoreClaim::from_tag_value("serving present e");
    assert_eq!([choice(&all, 0, &[]), choice(&all, 1, &[])], ["refuse for 1", "join"]);
    all[0].claim = None;
    assert!(is_contested(&all[1], &all[..1]));
    assert_eq!(choice(&all, 1, &[]), "refuse for 0");
}
