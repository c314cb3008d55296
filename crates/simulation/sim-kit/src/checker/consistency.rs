//! Checks the history of one register against consistency models, and names the calls that prove a
//! violation.
//!
//! No value is written twice, so the value of a read identifies the write that it saw. Because of
//! this, every check runs in polynomial time. The register starts with [`INITIAL_VALUE`].
//!
//! The first three models ask whether *some* order of the calls explains the reads. The session
//! guarantees are defined over the order in which the replicas really apply writes (`WriteOrder`),
//! which the calls' timestamps give. A write replaces the whole value, so a replica that has a
//! later write counts as having the earlier ones.
//!
//! Sources: Gibbons, Korach, "Testing shared memories", 1997; Ahamad et al., "Causal memory", 1995;
//! Terry et al., "Session guarantees for weakly consistent replicated data", 1994.

#[cfg(test)]
mod definitions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The value of the register before the first write.
pub const INITIAL_VALUE: u64 = 0;

/// A read that returned a value, or a write that took effect or may do so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterCall {
    /// The client that made the call.
    pub client: usize,
    /// True if the call wrote `value`, false if it read `value`.
    pub is_write: bool,
    /// The value.
    pub value: u64,
    /// The place of `value` in the order in which replicas apply writes; 0 for the initial value.
    /// It does not matter for a write with an unknown outcome that no read has returned.
    pub timestamp: u64,
    /// When the client made the call.
    pub invoked: u64,
    /// When the client learned of its success; `None` for a write with an unknown outcome.
    pub returned: Option<u64>,
}

/// A consistency model. Linearizability implies sequential consistency, which implies causal
/// consistency. The four session guarantees together imply sequential consistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsistencyModel {
    /// One order of all calls explains the reads and respects real time.
    Linearizable,
    /// One order of all calls explains the reads and respects each client's own order.
    Sequential,
    /// For each client, one order of its reads and all writes explains the reads and respects
    /// causality.
    Causal,
    /// A read returns the client's earlier write, or a later one.
    ReadYourWrites,
    /// A read returns the value of the client's earlier read, or a later one.
    MonotonicReads,
    /// A write is ordered after the client's earlier writes.
    MonotonicWrites,
    /// A write is ordered after the values that the client has read before.
    WritesFollowReads,
}

/// The indexes of calls that together violate the model, in ascending order; `None` if the history
/// satisfies the model.
#[must_use]
pub fn find_violation(model: ConsistencyModel, calls: &[RegisterCall]) -> Option<Vec<usize>> {
    let writes = calls.iter().enumerate().filter(|(_, call)| call.is_write);
    let writes: BTreeMap<u64, usize> = writes.map(|(at, call)| (call.value, at)).collect();
    let is_invented =
        |call: &RegisterCall| call.value != INITIAL_VALUE && !writes.contains_key(&call.value);
    if let Some(read) = calls.iter().position(is_invented) {
        return Some(vec![read]);
    }
    let sources = calls.iter().map(|call| writes.get(&call.value).copied()).collect();
    let graph = RegisterCallGraph { calls, sources };
    let mut proof = match model {
        ConsistencyModel::Linearizable => {
            graph.shortest_cycle(&|a, b| graph.precedes_in_real_time(a, b))
        }
        ConsistencyModel::Sequential => {
            graph.shortest_cycle(&|a, b| graph.precedes_in_session(a, b))
        }
        ConsistencyModel::Causal => graph.find_causal_cycle(),
        ConsistencyModel::ReadYourWrites => graph.find_inversion(WRITE, READ),
        ConsistencyModel::MonotonicReads => graph.find_inversion(READ, READ),
        ConsistencyModel::MonotonicWrites => graph.find_inversion(WRITE, WRITE),
        ConsistencyModel::WritesFollowReads => graph.find_inversion(READ, WRITE),
    }?;
    proof.sort();
    proof.dedup();
    Some(proof)
}

/// The values of [`RegisterCall::is_write`].
const WRITE: bool = true;
const READ: bool = false;

struct RegisterCallGraph<'c> {
    calls: &'c [RegisterCall],
    /// For each call, the index of the write that wrote its value; `None` for the initial value.
    sources: Vec<Option<usize>>,
}

impl RegisterCallGraph<'_> {
    fn precedes_in_real_time(&self, a: usize, b: usize) -> bool {
        self.calls[a].returned.is_some_and(|returned| returned < self.calls[b].invoked)
    }

    /// Whether one client made both calls, and `a` returned before `b` started. Overlapping calls
    /// of one client are not ordered.
    fn precedes_in_session(&self, a: usize, b: usize) -> bool {
        self.calls[a].client == self.calls[b].client && self.precedes_in_real_time(a, b)
    }

    /// Whether `b` is a later call of the same client, or reads the value that `a` wrote.
    fn directly_causes(&self, a: usize, b: usize) -> bool {
        self.precedes_in_session(a, b) || (a != b && self.sources[b] == Some(a))
    }

    /// Returns a shortest cycle among the groups, as two calls for each edge. A group is a write
    /// together with the reads of its value. In a valid order each write is directly followed by
    /// its reads, so a valid order of the calls also orders the groups. A cycle proves that no such
    /// order exists.
    fn shortest_cycle(&self, precedes: &dyn Fn(usize, usize) -> bool) -> Option<Vec<usize>> {
        // For each pair of groups, two calls that order them.
        let mut edges: BTreeMap<usize, BTreeMap<usize, [usize; 2]>> = BTreeMap::new();
        let all = 0..self.calls.len();
        for (a, b) in all.clone().flat_map(|a| all.clone().map(move |b| (a, b))) {
            match (self.sources[a], self.sources[b]) {
                _ if !precedes(a, b) => {}
                (None, _) => {}
                (Some(_), None) => return Some(vec![a, b]),
                (Some(from), Some(to)) if from == to && b == to => return Some(vec![a, b]),
                (Some(from), Some(to)) if from == to => {}
                (Some(from), Some(to)) => {
                    _ = edges.entry(from).or_default().entry(to).or_insert([a, b])
                }
            }
        }
        // Remove the groups that cannot be on a cycle. In a valid history, this removes all groups.
        loop {
            let before: Vec<usize> = edges.keys().copied().collect();
            edges.retain(|_, next| next.keys().any(|to| before.binary_search(to).is_ok()));
            if edges.len() == before.len() {
                break;
            }
        }
        edges.keys().filter_map(|start| cycle_through(*start, &edges)).min_by_key(Vec::len)
    }

    /// Finds two calls of one client, of the given kinds, whose values are ordered against the
    /// order of the calls. The proof includes the writes of both values.
    fn find_inversion(&self, first_writes: bool, second_writes: bool) -> Option<Vec<usize>> {
        let of_kind =
            |is_write| (0..self.calls.len()).filter(move |at| self.calls[*at].is_write == is_write);
        let took_effect = |b: &usize| {
            self.calls[*b].returned.is_some()
                || of_kind(READ).any(|it| self.sources[it] == Some(*b))
        };
        of_kind(second_writes).filter(took_effect).find_map(|b| {
            let is_inverted = |a: &usize| {
                // A write cannot be ordered after itself, so a read must not return a later write.
                let is_too_early = self.calls[b].timestamp < self.calls[*a].timestamp
                    || self.sources[*a] == Some(b);
                is_too_early && self.precedes_in_session(*a, b)
            };
            let a = of_kind(first_writes).rfind(is_inverted)?;
            Some([a, b].into_iter().chain(self.sources[a]).chain(self.sources[b]).collect())
        })
    }

    /// Finds a client for which no causal order of its reads and all writes is valid. The proof
    /// includes the calls through which one call of the cycle has caused the next.
    fn find_causal_cycle(&self) -> Option<Vec<usize>> {
        let past = self.causal_past();
        let clients: BTreeSet<usize> = self.calls.iter().map(|call| call.client).collect();
        let cycles = clients.into_iter().filter_map(|client| {
            let is_seen = |at: usize| self.calls[at].is_write || self.calls[at].client == client;
            self.shortest_cycle(&|a, b| a != b && is_seen(a) && is_seen(b) && past[b].contains(a))
        });
        let cycle = cycles.min_by_key(Vec::len)?;
        Some(cycle.chunks(2).flat_map(|edge| self.causal_chain(edge[0], edge[1])).collect())
    }

    /// A shortest chain of calls from `first` to `last`, in which each directly causes the next.
    fn causal_chain(&self, first: usize, last: usize) -> Vec<usize> {
        let (mut causes, mut queue) = (BTreeMap::new(), VecDeque::from([first]));
        while let Some(a) = queue.pop_front() {
            for b in (0..self.calls.len()).filter(|b| *b != first && self.directly_causes(a, *b)) {
                causes.entry(b).or_insert_with(|| {
                    queue.push_back(b);
                    a
                });
            }
        }
        std::iter::successors(Some(last), |call| causes.get(call).copied()).collect()
    }

    /// The causal past of each call: all calls that cause it, directly or indirectly.
    fn causal_past(&self) -> Vec<CallSet> {
        let all = 0..self.calls.len();
        let direct = |b: usize| {
            let is_before = |a: &usize| self.directly_causes(*a, b);
            let mut call_set = CallSet(vec![0; self.calls.len().div_ceil(64)]);
            all.clone().filter(is_before).for_each(|a| call_set.0[a / 64] |= 1 << (a % 64));
            call_set
        };
        let mut past: Vec<CallSet> = all.clone().map(direct).collect();
        for via in all {
            let further = past[via].0.clone();
            for call_set in past.iter_mut().filter(|call_set| call_set.contains(via)) {
                call_set.0.iter_mut().zip(&further).for_each(|(word, more)| *word |= more);
            }
        }
        past
    }
}

/// The calls on a shortest cycle through the group `start`.
fn cycle_through(
    start: usize,
    edges: &BTreeMap<usize, BTreeMap<usize, [usize; 2]>>,
) -> Option<Vec<usize>> {
    let mut paths = BTreeMap::from([(start, Vec::new())]);
    let mut queue = VecDeque::from([start]);
    while let Some(group) = queue.pop_front() {
        for (next, calls) in edges.get(&group).into_iter().flatten() {
            if *next == start {
                return Some([&paths[&group][..], calls].concat());
            }
            if !paths.contains_key(next) {
                paths.insert(*next, [&paths[&group][..], calls].concat());
                queue.push_back(*next);
            }
        }
    }
    None
}

/// A set of calls.
struct CallSet(Vec<u64>);

impl CallSet {
    fn contains(&self, call: usize) -> bool {
        self.0[call / 64] >> (call % 64) & 1 == 1
    }
}
