//! The models' definitions as brute-force searches, to test the checker against.

use super::{ConsistencyModel, INITIAL_VALUE, RegisterCall};

/// Whether the history satisfies the model.
pub(super) fn holds(model: ConsistencyModel, calls: &[RegisterCall]) -> bool {
    let all: Vec<usize> = (0..calls.len()).collect();
    let in_time = |a: usize, b: usize| calls[a].returned.is_some_and(|it| it < calls[b].invoked);
    let in_session = |a: usize, b: usize| calls[a].client == calls[b].client && in_time(a, b);
    let session_pairs = |first_writes, second_writes| {
        let pairs = all.iter().flat_map(|a| all.iter().map(move |b| (*a, *b)));
        let kinds = |a: usize, b: usize| (calls[a].is_write, calls[b].is_write);
        pairs
            .filter(|(a, b)| in_session(*a, *b) && kinds(*a, *b) == (first_writes, second_writes))
            .collect::<Vec<_>>()
    };
    let writes_of = |database: Database| all.iter().filter(move |it| database >> **it & 1 == 1);
    // Terry's `RelevantWrites`: the smallest set of writes that determines a read's result.
    let relevant = |read: usize| {
        all.iter().copied().find(|it| calls[*it].is_write && calls[*it].value == calls[read].value)
    };
    let has = |database: Database, write: usize| database >> write & 1 == 1;
    // Every server that has `second` must have `first`, and must order it earlier.
    let follows = |database: Database, first: usize, second: usize| {
        !has(database, second)
            || has(database, first) && calls[first].timestamp < calls[second].timestamp
    };
    // Whether each call can have been served from a set of writes that `is_allowed` for the call.
    // A server that acknowledges a write has it, and a read returns the last write of its server.
    let has_databases = |is_allowed: &dyn Fn(usize, Database) -> bool| {
        all.iter().filter(|at| calls[**at].returned.is_some()).all(|at| {
            (0..1 << calls.len()).any(|database: Database| {
                let last = writes_of(database).map(|it| &calls[*it]).max_by_key(|it| it.timestamp);
                let explains = match calls[*at].is_write {
                    true => has(database, *at),
                    false => last.map_or(INITIAL_VALUE, |it| it.value) == calls[*at].value,
                };
                let is_valid = explains && writes_of(database).all(|it| calls[*it].is_write);
                is_valid && is_allowed(*at, database)
            })
        })
    };
    match model {
        ConsistencyModel::Linearizable => has_order(calls, &all, INITIAL_VALUE, &in_time),
        ConsistencyModel::Sequential => has_order(calls, &all, INITIAL_VALUE, &in_session),
        ConsistencyModel::Causal => {
            let direct = |a, b| in_session(a, b) || a != b && relevant(b) == Some(a);
            let causes = |a, b| is_reachable(a, b, &all, &direct);
            calls.iter().all(|own| {
                let is_seen = |at: &usize| calls[*at].is_write || calls[*at].client == own.client;
                let seen: Vec<usize> = all.iter().copied().filter(is_seen).collect();
                has_order(calls, &seen, INITIAL_VALUE, &causes)
            })
        }
        ConsistencyModel::ReadYourWrites => {
            let pairs = session_pairs(true, false);
            has_databases(&|at, it| {
                pairs.iter().all(|(write, read)| *read != at || has(it, *write))
            })
        }
        ConsistencyModel::MonotonicReads => {
            let pairs = session_pairs(false, false);
            has_databases(&|at, database| {
                let earlier = pairs.iter().filter(|(_, second)| *second == at);
                earlier.filter_map(|(first, _)| relevant(*first)).all(|write| has(database, write))
            })
        }
        ConsistencyModel::MonotonicWrites => {
            let pairs = session_pairs(true, true);
            has_databases(&|_, it| pairs.iter().all(|(first, second)| follows(it, *first, *second)))
        }
        ConsistencyModel::WritesFollowReads => {
            let pairs = session_pairs(false, true);
            has_databases(&|_, database| {
                let is_kept = |(read, write): &(usize, usize)| {
                    relevant(*read).is_none_or(|seen| follows(database, seen, *write))
                };
                pairs.iter().all(is_kept)
            })
        }
    }
}

/// Terry's `DB(S, t)`: the writes that a server has, as one bit for each call.
type Database = u32;

/// Whether the calls at these indexes have an order that explains all reads and respects
/// `precedes`, if the register starts with `value`.
fn has_order(
    calls: &[RegisterCall],
    indexes: &[usize],
    value: u64,
    precedes: &dyn Fn(usize, usize) -> bool,
) -> bool {
    indexes.is_empty()
        || indexes.iter().any(|next| {
            (calls[*next].is_write || calls[*next].value == value)
                && !indexes.iter().any(|it| it != next && precedes(*it, *next))
                && has_order(calls, &without(indexes, *next), calls[*next].value, precedes)
        })
}

fn is_reachable(
    from: usize,
    to: usize,
    via: &[usize],
    edge: &dyn Fn(usize, usize) -> bool,
) -> bool {
    let leads_on = |next: &usize| is_reachable(*next, to, &without(via, *next), edge);
    edge(from, to) || via.iter().filter(|next| edge(from, **next)).any(leads_on)
}

fn without(indexes: &[usize], index: usize) -> Vec<usize> {
    indexes.iter().copied().filter(|it| *it != index).collect()
}
