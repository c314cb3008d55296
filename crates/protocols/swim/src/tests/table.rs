//! Tests of the ring, the probe order and digests.

use super::*;
use crate::members::{MemberEntry, MemberTable};
use crate::round_trip::RttEstimator;
use base::Rng;
use proptest::prelude::{ProptestConfig, prop_assert_eq, prop_assert_ne, proptest};
use std::collections::BTreeSet;
use std::sync::Arc;

fn put(members: &mut MemberTable, number: u64, liveness: MemberLiveness, rng: &mut Rng) {
    let descriptor = Arc::new(record(&format!("m{number}"), 1, 0));
    let id = descriptor.id();
    let member = MemberEntry {
        record: descriptor,
        state: liveness,
        since: Time::ZERO,
        round_trip: RttEstimator::default(),
    };
    members.upsert(id, member, rng);
}

#[test]
fn every_member_is_probed_in_time_during_churn() {
    let (mut rng, me) = (Rng::new(3), MemberId::of("me"));
    let mut members = MemberTable::new(me);
    (0..20).for_each(|number| put(&mut members, number, MemberLiveness::Alive, &mut rng));
    let mut last = std::collections::BTreeMap::new();
    for (turn, number) in (20..60).enumerate() {
        put(&mut members, number, MemberLiveness::Alive, &mut rng);
        put(&mut members, number - 20, MemberLiveness::Dead, &mut rng);
        for step in 0..10 {
            let now = turn * 10 + step;
            let id = members.next_probe_target(&mut rng).unwrap();
            let before = last.insert(id, now).unwrap_or(now);
            // Two full rounds, plus the members that joined meanwhile.
            assert!(now - before < 2 * 20 + 5, "{id:?} has waited for {} turns", now - before);
        }
    }
}

#[test]
fn neighbours_are_the_nearest_unsuspected_members_on_the_ring() {
    let mut lab = TestMember::new(&["a", "b", "c", "d"]);
    let after: Vec<MemberId> = lab.swim.members.alive_successors(9).collect();
    let mut before: Vec<MemberId> = lab.swim.members.alive_predecessors(9).collect();
    before.reverse();
    assert_eq!((after.len(), &after), (4, &before));
    let next = lab.swim.members.get(after[0]).unwrap().record.name.to_string();
    lab.receive_claim(claim(&next, 0, MemberLiveness::Suspect));
    assert_eq!(lab.swim.members.alive_successors(1).next(), Some(after[1]));
    assert_eq!(lab.swim.members.alive_predecessors(9).last(), Some(after[1]));
}

#[test]
fn random_sample_is_distinct_and_skips_the_exception() {
    let (mut rng, me) = (Rng::new(3), MemberId::of("me"));
    for count in 0..20 {
        let mut members = MemberTable::new(me);
        (0..count).for_each(|number| put(&mut members, number, MemberLiveness::Alive, &mut rng));
        let except = MemberId::of("m0");
        let some = members.random_live_peers(3, Some(except), &mut rng);
        let different: BTreeSet<MemberId> = some.iter().copied().collect();
        assert_eq!(different.len(), 3.min(count.saturating_sub(1) as usize));
        assert!(!different.contains(&except) && !different.contains(&me));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Neither the order of changes nor suspicions affect the digest.
    #[test]
    fn equal_tables_have_equal_digests(
        states in proptest::collection::vec(0..4_u8, 1..40),
        seed: u64,
    ) {
        let mut rng = Rng::new(seed);
        let liveness = |n: u8| [MemberLiveness::Alive, MemberLiveness::Suspect, MemberLiveness::Dead, MemberLiveness::Left][usize::from(n)];
        let (mut one, mut other) = (MemberTable::new(MemberId::of("me")), MemberTable::new(MemberId::of("me")));
        for (number, n) in states.iter().enumerate() {
            put(&mut one, number as u64, liveness(*n), &mut rng);
        }
        for (number, n) in states.iter().enumerate().rev() {
            put(&mut other, number as u64, liveness(rng.below(4) as u8), &mut rng);
            let calm = if *n == 1 { MemberLiveness::Alive } else { liveness(*n) };
            put(&mut other, number as u64, calm, &mut rng);
        }
        prop_assert_eq!(one.digest(), other.digest());
        prop_assert_eq!(one.part_digests(8), other.part_digests(8));
        put(&mut other, 1_000, MemberLiveness::Alive, &mut rng);
        prop_assert_ne!(one.digest(), other.digest());
        other.remove(MemberId::of("m1000"));
        prop_assert_eq!(one.digest(), other.digest());
    }
}
