//! Tells from the names of a znode's children which of them hold a lock, and which wait.
//!
//! Only names that follow a known recipe count. Many other names end with ten digits, such as the
//! URLs of Dubbo's providers and the members of a group.
//! Sources: Curator's recipes; kazoo's `lock.py`; ZooKeeper's `WriteLock`, `zoo_lock.c` and
//! `LeaderElectionSupport`.

use crate::api::sessions::LockKind;
use client_core::LockQueueEntry;
use std::collections::BTreeMap;

/// The contenders below one znode.
pub(super) struct LockQueue {
    pub(super) kind: LockKind,
    /// The names and their states, in the order of the queue.
    pub(super) contenders: Vec<(String, ContenderState)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContenderState {
    Holder,
    Waiter,
    /// Only the client knows whether it holds or waits.
    Uncertain,
}

/// A client waits for earlier contenders of its own recipe, and may ignore all others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LockRecipe {
    /// Curator's mutex, and the lock in ZooKeeper's manual: `ID-lock-`.
    Mutex,
    /// Curator's `ID-__READ__` and `ID-__WRIT__`.
    ReadWrite,
    /// Curator's `ID-latch-`.
    Latch,
    /// Curator's `ID-lease-`.
    Lease,
    /// `ID__lock__` and `ID__rlock__`.
    Kazoo,
    /// ZooKeeper's `x-SESSION-`.
    WriteLock,
    /// ZooKeeper's `n_` and `ID-n_`.
    LeaderOffer,
}

impl LockQueue {
    pub(super) fn new(names: Vec<String>) -> LockQueue {
        let (recipes, names): (Vec<_>, Vec<_>) = sorted_contenders(names).into_iter().unzip();
        let mut by_recipe: BTreeMap<LockRecipe, Vec<String>> = BTreeMap::new();
        for (recipe, name) in recipes.iter().zip(&names) {
            by_recipe.entry(*recipe).or_default().push(name.clone());
        }
        let mut states = BTreeMap::new();
        let holders = &names[..LockQueueEntry::holders(&names)];
        for (recipe, own) in &by_recipe {
            let (possible, certain) = if *recipe == LockRecipe::Lease {
                // Curator creates a lease before it waits for it, but only one at a time.
                (own.len(), (own.len() - 1).max(1))
            } else {
                let certain = recipes[..holders.len()].iter().filter(|it| *it == recipe).count();
                (LockQueueEntry::holders(own), certain)
            };
            for (place, name) in own.iter().enumerate().take(possible) {
                let is_sure = place < certain;
                let state =
                    if is_sure { ContenderState::Holder } else { ContenderState::Uncertain };
                states.insert(name, state);
            }
        }
        let kind = match recipes.first() {
            None => LockKind::Unknown,
            Some(LockRecipe::Latch | LockRecipe::LeaderOffer) => LockKind::Election,
            Some(LockRecipe::Lease) => LockKind::Semaphore,
            Some(LockRecipe::ReadWrite) => LockKind::ReadWriteLock,
            Some(_) if names.iter().any(|it| LockQueueEntry::is_reader(it)) => {
                LockKind::ReadWriteLock
            }
            Some(LockRecipe::Mutex | LockRecipe::Kazoo | LockRecipe::WriteLock) => LockKind::Lock,
        };
        let with_state = |name: String| {
            let state = states.get(&name).copied().unwrap_or(ContenderState::Waiter);
            (name, state)
        };
        LockQueue { kind, contenders: names.into_iter().map(with_state).collect() }
    }

    pub(super) fn count(&self, state: ContenderState) -> usize {
        self.contenders.iter().filter(|(_, it)| *it == state).count()
    }
}

/// Whether the name follows a known recipe.
pub(super) fn is_contender(name: &str) -> bool {
    wire::split_sequential(name).is_some_and(|(prefix, _)| recipe_of(prefix).is_some())
}

fn sorted_contenders(names: Vec<String>) -> Vec<(LockRecipe, String)> {
    // A name such as `block-0000000001` is no evidence of a lock, but a lock's clients wait for it.
    let is_lock = names.iter().any(|name| is_contender(name));
    let parse = |name: String| {
        if LockQueueEntry::is_companion(&name) {
            return None;
        }
        let (prefix, number) = wire::split_sequential(&name)?;
        let lookalike = (is_lock && prefix.ends_with("lock-")).then_some(LockRecipe::Mutex);
        // Curator can give a writer's own read lock the writer's number. The writer comes first.
        Some((number, LockQueueEntry::is_reader(&name), recipe_of(prefix).or(lookalike)?, name))
    };
    let mut contenders = Vec::from_iter(names.into_iter().filter_map(parse));
    contenders.sort_unstable();
    contenders.into_iter().map(|(_, _, recipe, name)| (recipe, name)).collect()
}

/// `prefix` is a name without its sequence number.
fn recipe_of(prefix: &str) -> Option<LockRecipe> {
    let ends_with_word =
        |word| prefix.strip_suffix(word).is_some_and(|id| id.is_empty() || id.ends_with('-'));
    // Java writes the session id in decimal with a sign, and C in hexadecimal.
    let session = prefix.strip_circumfix("x-", '-');
    let is_session = |id: &str| id.parse::<i64>().is_ok() || u64::from_str_radix(id, 16).is_ok();
    Some(match () {
        () if prefix.ends_with("__lock__") || prefix.ends_with("__rlock__") => LockRecipe::Kazoo,
        () if prefix.ends_with("__READ__") || prefix.ends_with("__WRIT__") => LockRecipe::ReadWrite,
        () if ends_with_word("lock-") => LockRecipe::Mutex,
        () if ends_with_word("latch-") => LockRecipe::Latch,
        () if ends_with_word("lease-") => LockRecipe::Lease,
        () if ends_with_word("n_") => LockRecipe::LeaderOffer,
        () if session.is_some_and(is_session) => LockRecipe::WriteLock,
        () => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::{ContenderState, LockQueue};
    use client_core::{LockMode, LockQueueEntry, NamingScheme};

    fn numbered(prefixes: &[&str]) -> Vec<String> {
        prefixes.iter().enumerate().rev().map(|(at, it)| format!("{it}{at:010}")).collect()
    }

    /// The kind, and a letter for each contender: it holds (H), waits (w) or is uncertain (?).
    fn describe(names: Vec<String>) -> String {
        let queue = LockQueue::new(names);
        let letters = queue.contenders.iter().map(|(_, state)| match state {
            ContenderState::Holder => 'H',
            ContenderState::Waiter => 'w',
            ContenderState::Uncertain => '?',
        });
        format!("{:?} {}", queue.kind, String::from_iter(letters))
    }

    #[test]
    fn names_of_no_recipe_are_not_contenders() {
        for prefix in [
            "dubbo%3A%2F%2F10.0.0.1%3A20880%2Fshop.Stock%3Ftimestamp%3D170",
            "dubbo%3A%2F%2F10.0.0.1%2Fa%3Fapplication%3Dlock-service%26timestamp%3D170",
            "",
            "member_",
            "admin_",
            "block-",
            "release-",
            "x-ray-",
            "qn-",
            // A lease of kazoo is a UUID, which can end with ten digits.
            "9f8e7d6c5b4a39281706f5",
        ] {
            assert_eq!(describe(numbered(&[prefix, prefix])), "Unknown ", "{prefix}");
        }
    }

    #[test]
    fn each_recipe_has_its_rule_for_holders() {
        let cases: [(&[&str], &str); 15] = [
            (&["_c_a-lock-", "_c_a-also-__WRIT__", "_c_a-also-__lock__", "_c_b-lock-"], "Lock Hw"),
            (&["_c_b-lock-", "_c_a-lock-", "lock-"], "Lock Hww"),
            (&["member_", "_c_a-lock-"], "Lock H"),
            (&["mylock-", "_c_a-lock-"], "Lock Hw"),
            (&["b__lock__", "a__lock__"], "Lock Hw"),
            (&["x-72057594037927937-", "x--72057594037927936-", "x-0100000a2b3c0001-"], "Lock Hww"),
            (&["a-__READ__", "b-__READ__", "c-__WRIT__", "d-__READ__"], "ReadWriteLock HHww"),
            (&["a__lock__", "b__rlock__"], "ReadWriteLock Hw"),
            (&["_c_b-latch-", "_c_a-latch-"], "Election Hw"),
            (&["n_", "guid-n_"], "Election Hw"),
            (&["_c_a-lease-"], "Semaphore H"),
            (&["_c_a-lease-", "_c_b-lease-", "_c_c-lease-"], "Semaphore HH?"),
            // Curator and kazoo ignore each other, but Quorate's clients wait for both.
            (&["_c_a-lock-", "b__lock__", "_c_c-lock-", "d__lock__"], "Lock H?ww"),
            (&["a-__READ__", "b__rlock__", "c__lock__", "d-__READ__"], "ReadWriteLock HHw?"),
            (&["_c_a-latch-", "_c_b-lock-"], "Election H?"),
        ];
        for (prefixes, expected) in cases {
            assert_eq!(describe(numbered(prefixes)), expected, "{prefixes:?}");
        }
        let downgraded = ["a-__READ__0000000007", "b-__WRIT__0000000007"].map(str::to_owned);
        assert_eq!(LockQueue::new(downgraded.to_vec()).contenders[0].0, downgraded[1]);
    }

    #[test]
    fn the_queue_is_the_one_that_quorates_clients_see() {
        let locks = ["a-lock-", "mylock-", "b__lock__", "c__rlock__", "d-__READ__", "e-__WRIT__"];
        for (mode, prefixes) in [(LockMode::Lock, &locks[..]), (LockMode::Lead, &["_c_a-latch-"])] {
            let names = numbered(&[prefixes, &["member_"], prefixes].concat());
            let entry = LockQueueEntry::new("/", NamingScheme::Curator, mode, 0);
            let shown = LockQueue::new(names.clone()).contenders.into_iter().map(|(name, _)| name);
            assert_eq!(Vec::from_iter(shown), entry.sorted(names));
        }
    }
}
