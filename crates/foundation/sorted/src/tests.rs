//! Compares the collections with those of the standard library.

use crate::chunks::CHUNK_MAX;
use crate::{Entry, SortedMap, SortedSet};
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Bound;

type Ours = SortedMap<u8, u32>;
type Theirs = BTreeMap<u8, u32>;

#[derive(Debug, Clone)]
enum Operation {
    Insert(u8, u32),
    /// Inserts this many consecutive keys.
    Ascend(u8, u8),
    Increment(u8),
    Toggle(u8),
    /// Removes this many consecutive keys.
    Remove(u8, u8),
    PopFirst,
    PopLast,
    KeepMultiplesOf(u8),
    RemoveBetween(u8, u8),
    Split {
        at: u8,
        keeps_low: bool,
    },
    /// Increments the values in a range. The flags select, step by step, whether to iterate from
    /// the front or the back.
    Range(Bound<u8>, Bound<u8>, Vec<bool>),
}

fn operation() -> impl Strategy<Value = Operation> {
    let key = any::<u8>;
    prop_oneof![
        8 => any::<(u8, u16)>().prop_map(|(key, value)| Operation::Insert(key, value.into())),
        4 => (key(), 0..40u8).prop_map(|(first, count)| Operation::Ascend(first, count)),
        2 => key().prop_map(Operation::Increment),
        4 => key().prop_map(Operation::Toggle),
        3 => (key(), 1..20u8).prop_map(|(first, count)| Operation::Remove(first, count)),
        2 => Just(Operation::PopFirst),
        2 => Just(Operation::PopLast),
        1 => (1..5u8).prop_map(Operation::KeepMultiplesOf),
        1 => (key(), key()).prop_map(|(low, high)| Operation::RemoveBetween(low, high)),
        1 => any::<(u8, bool)>().prop_map(|(at, keeps_low)| Operation::Split { at, keeps_low }),
        4 => (any::<(Bound<u8>, Bound<u8>)>(), vec(any::<bool>(), 1..4))
            .prop_map(|((start, end), ends)| Operation::Range(start, end, ends)),
    ]
}

/// Consumes an iterator and checks its length. The flags select, step by step, whether to take an
/// item from the front or the back.
fn consume<T>(mut iter: impl DoubleEndedIterator<Item = T>, ends: &[bool]) -> Vec<T> {
    let (len, _) = iter.size_hint();
    let next = |is_back: &bool| if *is_back { iter.next_back() } else { iter.next() };
    let items: Vec<T> = ends.iter().cycle().map_while(next).collect();
    assert_eq!(items.len(), len);
    items
}

fn apply(ours: &mut Ours, theirs: &mut Theirs, operation: Operation) {
    match operation {
        Operation::Insert(key, value) => {
            assert_eq!(ours.insert(key, value), theirs.insert(key, value));
        }
        Operation::Ascend(first, count) => {
            let entries = (first..first.saturating_add(count)).map(|key| (key, 7));
            ours.extend(entries.clone());
            theirs.extend(entries);
        }
        Operation::Increment(key) => assert_eq!(
            ours.entry(key).and_modify(|value| *value += 1).or_default(),
            theirs.entry(key).and_modify(|value| *value += 1).or_default()
        ),
        Operation::Toggle(key) => match ours.entry(key) {
            Entry::Occupied(entry) => assert_eq!(Some(entry.remove()), theirs.remove(&key)),
            Entry::Vacant(entry) => assert_eq!(entry.insert(3), theirs.entry(key).or_insert(3)),
        },
        Operation::Remove(first, count) => {
            for key in first..first.saturating_add(count) {
                assert_eq!(ours.get_mut(&key), theirs.get_mut(&key));
                assert_eq!(ours.remove_entry(&key), theirs.remove_entry(&key));
                check_chunks(ours);
            }
        }
        Operation::PopFirst => assert_eq!(ours.pop_first(), theirs.pop_first()),
        Operation::PopLast => assert_eq!(ours.pop_last(), theirs.pop_last()),
        Operation::KeepMultiplesOf(step) => {
            ours.retain(|key, _| key % step == 0);
            theirs.retain(|key, _| key % step == 0);
        }
        Operation::RemoveBetween(low, high) => {
            let matches = |key: &u8, _: &mut u32| (low..high).contains(key);
            assert_eq!(ours.remove_where(matches), Vec::from_iter(theirs.extract_if(.., matches)));
        }
        Operation::Split { at, keeps_low } => {
            let high = (ours.split_off(&at), theirs.split_off(&at));
            check(ours, theirs);
            check(&high.0, &high.1);
            if !keeps_low {
                (*ours, *theirs) = high;
            }
        }
        Operation::Range(start, end, ends) => {
            // `BTreeMap::range` panics if the start is after the end.
            let range = (start, end);
            let inside = |key: &u8| std::ops::RangeBounds::contains(&range, key);
            let expected = Vec::from_iter(theirs.iter().filter(|(key, _)| inside(key)));
            assert_eq!(consume(ours.range(range), &ends), consume(expected.into_iter(), &ends));
            consume(ours.range_mut(range), &ends).into_iter().for_each(|(_, value)| *value += 1);
            theirs.iter_mut().filter(|(key, _)| inside(key)).for_each(|(_, value)| *value += 1);
        }
    }
}

fn check_chunks(ours: &Ours) {
    let lengths: Vec<usize> = ours.0.list.iter().map(Vec::len).collect();
    assert!(lengths.len() == 1 || !lengths.contains(&0), "{lengths:?}");
    assert!(lengths.iter().all(|len| *len <= CHUNK_MAX), "{lengths:?}");
    assert!(lengths.windows(2).all(|pair| pair[0] + pair[1] > CHUNK_MAX / 2), "{lengths:?}");
}

fn check(ours: &Ours, theirs: &Theirs) {
    check_chunks(ours);
    assert_eq!((ours.len(), ours.is_empty()), (theirs.len(), theirs.is_empty()));
    assert!(ours.iter().eq(theirs));
    assert_eq!(ours.first_key_value(), theirs.first_key_value());
    assert_eq!(ours.last_key_value(), theirs.last_key_value());
}

fn hash(value: &impl std::hash::Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

proptest! {
    #[test]
    fn a_map_behaves_like_a_btree_map(operations in vec(operation(), 0..80)) {
        let (mut ours, mut theirs) = (Ours::new(), Theirs::new());
        for operation in operations {
            let before = (ours.clone(), theirs.clone());
            apply(&mut ours, &mut theirs, operation);
            check(&ours, &theirs);
            for key in before.1.keys().chain(theirs.keys()) {
                assert_eq!(ours.get(key), theirs.get(key));
            }
            assert_eq!(ours.cmp(&before.0), theirs.cmp(&before.1));
            assert_eq!(ours == before.0, theirs == before.1);
        }
        for key in 0..=u8::MAX {
            assert_eq!(ours.get_key_value(&key), theirs.get_key_value(&key));
            assert_eq!(ours.get(&key), theirs.get(&key));
        }
        assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
        assert_eq!(hash(&ours), hash(&theirs));
        assert_eq!(ours, Ours::from_iter(theirs.clone()), "equality must ignore the chunks");
        assert_eq!(ours.keys().last(), theirs.keys().last());
        assert!(ours.values_mut().rev().eq(theirs.values_mut().rev()));
        assert_eq!(consume(ours.into_iter(), &[true, false]), consume(theirs.into_iter(), &[true, false]));
    }

    #[test]
    fn a_set_behaves_like_a_btree_set(a in vec(0..40u8, 0..40), b in vec(0..40u8, 0..8)) {
        let [our_a, our_b] = [&a, &b].map(|it| it.iter().copied().collect::<SortedSet<_>>());
        let [a, b] = [a, b].map(BTreeSet::from_iter);
        for (ours, our_other, theirs, other) in [(&our_a, &our_b, &a, &b), (&our_b, &our_a, &b, &a)] {
            assert!((ours - our_other).into_iter().eq(theirs - other));
            assert!((ours & our_other).into_iter().eq(theirs & other));
            assert!((ours | our_other).into_iter().eq(theirs | other));
            assert_eq!(ours.is_subset(our_other), theirs.is_subset(other));
            assert_eq!(ours.is_disjoint(our_other), theirs.is_disjoint(other));
            assert_eq!(ours.cmp(our_other), theirs.cmp(other));
            assert_eq!((ours.first(), ours.last()), (theirs.first(), theirs.last()));
            assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
            assert_eq!(hash(ours), hash(theirs));
        }
    }

    /// The agent's state file and its messages contain these encodings.
    #[test]
    fn encodings_equal_those_of_the_standard_collections(entries in vec(any::<(u8, u32)>(), 0..40)) {
        let keys = || entries.iter().map(|(key, _)| *key);
        let ours = (Ours::from_iter(entries.clone()), keys().collect::<SortedSet<_>>());
        let theirs = (Theirs::from_iter(entries.clone()), keys().collect::<BTreeSet<_>>());
        let (cbor, json) = (minicbor::to_vec(&theirs)?, serde_json::to_string(&theirs)?);
        assert_eq!(minicbor::to_vec(&ours)?, cbor);
        assert_eq!(serde_json::to_string(&ours)?, json);
        assert_eq!(ours, minicbor::decode(&cbor)?);
        assert_eq!(ours, serde_json::from_str(&json)?);
    }
}

#[test]
fn ascending_keys_fill_their_chunks() {
    let map: SortedMap<usize, ()> = (0..10 * CHUNK_MAX).map(|key| (key, ())).collect();
    assert_eq!(map.0.list.len(), 10);
}
