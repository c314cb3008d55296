//! Checks textbook histories, and compares the checker with the models' definitions.

use super::ConsistencyModel::{
    self, Causal, Linearizable, MonotonicReads, MonotonicWrites, ReadYourWrites, Sequential,
    WritesFollowReads,
};
use super::{RegisterCall, definitions, find_violation};
use base::Rng;

const ALL: [ConsistencyModel; 7] = [
    Linearizable,
    Sequential,
    Causal,
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
];

/// Parses a history of calls that do not overlap. `Aw1` is a write of 1 by client A; `Au1` is such
/// a write with an unknown outcome. Replicas order the writes by their values.
fn history(text: &str) -> Vec<RegisterCall> {
    let call = |(word, at): (&str, u64)| {
        let &[client, kind, value] = word.as_bytes() else { panic!("{word}") };
        let (client, value, is_write) = (client.into(), (value - b'0').into(), kind != b'r');
        let returned = (kind != b'u').then_some(2 * at + 1);
        RegisterCall { client, is_write, value, timestamp: value, invoked: 2 * at, returned }
    };
    text.split(' ').zip(0..).map(call).collect()
}

#[test]
fn each_anomaly_violates_exactly_the_models_that_forbid_it() {
    let cases: [(&str, &[ConsistencyModel]); 11] = [
        ("Aw1 Br1 Bw2 Ar2", &[]),
        ("Au2 Br0 Aw1 Br2", &[]),
        ("Aw1 Br0", &[Linearizable]),
        ("Aw1 Bw2 Ar2 Br1", &[Linearizable, Sequential, ReadYourWrites]),
        ("Aw1 Br1 Br0", &[Linearizable, Sequential, Causal, MonotonicReads]),
        ("Aw1 Bw2 Cr2 Cr1 Cr2 Cr1", &[Linearizable, Sequential, Causal, MonotonicReads]),
        // Every replica applies A's writes in order. B only moves to one that lags.
        ("Aw1 Aw2 Br2 Br1", &[Linearizable, Sequential, Causal, MonotonicReads]),
        ("Aw2 Aw1 Ar2", &[Linearizable, Sequential, Causal, MonotonicWrites]),
        ("Aw2 Br2 Bw1 Br2", &[Linearizable, Sequential, Causal, WritesFollowReads]),
        ("Ar1 Aw1", &[Linearizable, Sequential, Causal, WritesFollowReads]),
        ("Ar7", &ALL),
    ];
    for (text, expected) in cases {
        let violated =
            ALL.into_iter().filter(|model| find_violation(*model, &history(text)).is_some());
        assert_eq!(violated.collect::<Vec<_>>(), expected, "{text}");
    }
}

#[test]
fn the_proof_leaves_out_calls_that_do_not_matter() {
    let proof = |model, text| find_violation(model, &history(text)).unwrap();
    assert_eq!(proof(Linearizable, "Cr0 Aw1 Aw2 Cr2 Br1"), [1, 2, 4]);
    assert_eq!(proof(MonotonicReads, "Cr0 Aw1 Br1 Cr0 Br0"), [1, 2, 4]);
    assert_eq!(proof(Causal, "Dr0 Aw1 Br1 Bw2 Cr2 Cr1"), [1, 2, 3, 4, 5]);
}

/// How often each model was violated, and how often it held.
#[derive(Debug, Default)]
struct VerdictCounts([[u32; 2]; ALL.len()]);

impl VerdictCounts {
    fn compare_with_definitions(&mut self, calls: &[RegisterCall]) {
        let holds = ALL.map(|model| find_violation(model, calls).is_none());
        assert_eq!(holds, ALL.map(|model| definitions::holds(model, calls)), "{calls:?}");
        assert!(holds[..3].is_sorted() && (holds[1] || holds[3..].contains(&false)), "{calls:?}");
        holds.iter().zip(&mut self.0).for_each(|(holds, seen)| seen[usize::from(*holds)] += 1);
    }

    fn assert_both_verdicts_occur(&self) {
        assert!(self.0.as_flattened().iter().all(|count| *count > 10), "{self:?}");
    }
}

/// All sequences of `length` numbers below `base`.
fn sequences(length: usize, base: usize) -> impl Iterator<Item = Vec<usize>> + Clone {
    let digits = move |it: usize| (0..length as u32).map(|at| it / base.pow(at) % base).collect();
    (0..base.pow(length as u32)).map(digits)
}

/// Visits all histories of this many calls, apart from the names of the clients and values. A call
/// overlaps up to `overlap` of the calls that follow it.
fn for_each_history(length: usize, overlap: usize, mut visit: impl FnMut(&[RegisterCall])) {
    let is_first_naming = |clients: &Vec<usize>| {
        (0..length).all(|at| clients[at] == 0 || clients[..at].contains(&(clients[at] - 1)))
    };
    let clients: Vec<_> = sequences(length, length).filter(is_first_naming).collect();
    let is_within = |spans: &Vec<usize>| (0..length).all(|at| at + spans[at] < length);
    let spans: Vec<_> = sequences(length, overlap + 1).filter(is_within).collect();
    for writes in 0..=length {
        // The writes have the values 1 and up, in any order. A read has any of them, or 0.
        let kinds = sequences(length, 2).filter(|it| it.iter().sum::<usize>() == writes);
        for (kinds, values) in kinds
            .flat_map(|it| sequences(length, writes + 1).map(move |values| (it.clone(), values)))
        {
            let is_written = |value| (0..length).any(|at| kinds[at] == 1 && values[at] == value);
            if !(1..=writes).all(is_written) {
                continue;
            }
            for (clients, spans) in clients.iter().flat_map(|a| spans.iter().map(move |b| (a, b))) {
                let call = |at: usize| RegisterCall {
                    client: clients[at],
                    is_write: kinds[at] == 1,
                    value: values[at] as u64,
                    timestamp: values[at] as u64,
                    invoked: 2 * at as u64,
                    returned: Some(2 * (at + spans[at]) as u64 + 1),
                };
                let mut calls: Vec<_> = (0..length).map(call).collect();
                visit(&calls);
                // A write that overlaps all later calls may also have an unknown outcome.
                for at in (0..length).filter(|at| kinds[*at] == 1 && at + spans[*at] + 1 == length)
                {
                    calls[at].returned = None;
                    visit(&calls);
                }
            }
        }
    }
}

#[test]
fn verdicts_agree_with_the_definitions_on_all_small_histories() {
    let mut counts = VerdictCounts::default();
    for (length, overlap) in [(1, 0), (2, 1), (3, 2), (4, 3), (5, 0)] {
        for_each_history(length, overlap, |calls| counts.compare_with_definitions(calls));
    }
    counts.assert_both_verdicts_occur();
}

#[test]
fn verdicts_agree_with_the_definitions_on_random_longer_histories() {
    let mut counts = VerdictCounts::default();
    for seed in 0..20_000 {
        let (mut rng, mut calls) = (Rng::new(seed), Vec::new());
        let writes = rng.between(1, 3);
        for number in 1..=rng.between(3, 7) {
            let (is_write, invoked) = (number <= writes, rng.below(40));
            let value = if is_write { number } else { rng.below(writes + 1) };
            let returned = (!is_write || !rng.one_in(5)).then(|| invoked + rng.below(6));
            let (client, timestamp) = (rng.below(3) as usize, value);
            calls.push(RegisterCall { client, is_write, value, timestamp, invoked, returned });
        }
        counts.compare_with_definitions(&calls);
    }
    counts.assert_both_verdicts_occur();
}
