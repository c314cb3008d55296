//! Records every entry that any member has logged, and which entries are decided.
//!
//! An entry is identified by its key. With ZAB the key is the zxid, because a zxid denotes the same
//! transaction, with the same predecessor, on every member. With Raft a zxid is unique only within
//! a term, so the upper 32 bits of the key hold the term.
//!
//! An entry is decided once a serving member has applied it. Every other serving member must have
//! applied a prefix of the decided entries, and a leader must have all of them. Trees with the same
//! last entry must have the same digest.

use crate::checker_records;
use crate::programs::DecidedZnodeChange;
use base::Zxid;
use sim_kit::checker::{CommitKind, CommittedTxn, Configuration, Violation};
use sim_kit::hash::hash_bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A logged transaction, the key of its predecessor, and a hash of its bytes.
#[derive(Clone, Debug)]
struct LoggedTxn {
    previous_key: i64,
    /// An earlier entry of this history, at most [`SKIP_DISTANCE_MAX`] entries back. It speeds up
    /// walks through long logs.
    skip: i64,
    record_hash: u64,
    commit: CommittedTxn,
    /// The new configuration, if the transaction is a reconfiguration.
    configuration: Option<Configuration>,
    /// The key of the last reconfiguration up to and including this entry; 0 if there is none. It
    /// is cached here because the simulator looks up reconfigurations after every step, and walking
    /// the whole history each time would be too slow.
    last_reconfig_key: i64,
    /// The transaction's changes under the root znode of the recipes.
    changes: Vec<DecidedZnodeChange>,
}

/// All logged entries, and which of them are decided.
#[derive(Clone, Debug, Default)]
pub struct LoggedHistory {
    entries: BTreeMap<i64, LoggedTxn>,
    /// With ZAB, maps the first zxid of each established leader to the last entry before that zxid.
    /// With Raft, maps each leader's term to the last entry that the leader's log was required to
    /// contain.
    epochs: BTreeMap<i64, i64>,
    /// The decided entries, and the last of them.
    order: BTreeSet<i64>,
    decided: i64,
    /// The decided reconfigurations, by the key of their entry.
    reconfigurations: BTreeMap<i64, Configuration>,
    digests: BTreeMap<i64, u64>,
    /// The zxid at which each session was opened.
    session_open_zxids: BTreeMap<i64, i64>,
    /// Whether keys include a term, as with Raft.
    keys_include_term: bool,
    /// Whether resuming a session creates a transaction, as with engines that order requests.
    logs_session_resumes: bool,
    /// With Raft, the key of each decided entry by its zxid.
    by_zxid: BTreeMap<i64, i64>,
    /// The last zxid that any member has logged.
    last_logged_zxid: i64,
    /// The zxid of the state before all entries, whose key is 0. It is not 0 after a restore.
    first_zxid: i64,
}

impl LoggedHistory {
    /// Creates a logged history for a Raft ensemble, where the zxid of an undecided entry can be
    /// reused.
    pub(crate) fn for_term_order() -> LoggedHistory {
        LoggedHistory { keys_include_term: true, ..LoggedHistory::default() }
    }

    /// A logged history for an ensemble whose engine orders requests.
    pub(crate) fn for_request_order() -> LoggedHistory {
        LoggedHistory { logs_session_resumes: true, ..LoggedHistory::for_term_order() }
    }

    /// Forgets all entries, because the ensemble starts again from a restored state.
    pub(crate) fn restart_at(&mut self, first: Zxid) -> Result<(), Violation> {
        let LoggedHistory { keys_include_term, logs_session_resumes, last_logged_zxid, .. } = *self;
        if first.0 <= last_logged_zxid {
            let what = format!("the restored state has {first}, after {last_logged_zxid:#x}");
            return Err(Violation::new("order.back", what));
        }
        *self = LoggedHistory {
            keys_include_term,
            logs_session_resumes,
            first_zxid: first.0,
            last_logged_zxid: first.0,
            ..LoggedHistory::default()
        };
        Ok(())
    }

    pub(crate) fn opened_sessions(&self) -> impl Iterator<Item = i64> {
        self.session_open_zxids.keys().copied()
    }

    /// The key of an entry. The term is used only with Raft.
    pub(crate) fn entry_key(&self, term: u64, at: Zxid) -> i64 {
        if self.keys_include_term {
            term.cast_signed() << 32 | (at.0 - self.first_zxid)
        } else {
            at.0
        }
    }

    /// The zxid of the entry with this key.
    pub(crate) fn zxid_of(&self, key: i64) -> i64 {
        if self.keys_include_term { (key & 0xffff_ffff) + self.first_zxid } else { key }
    }

    /// The key of the last decided entry.
    pub fn last_decided_key(&self) -> i64 {
        self.decided
    }

    /// The last logged zxid that cannot be reused by another entry.
    pub(crate) fn last_unique_zxid(&self) -> i64 {
        // With Raft, only a decided entry keeps its zxid permanently.
        if self.keys_include_term { self.zxid_of(self.decided) } else { self.last_logged_zxid }
    }

    /// The number of leaders that were established.
    pub(crate) fn epoch_count(&self) -> usize {
        self.epochs.len()
    }

    /// Records the entry that a member logs after `tip`, the end of its log. The entry belongs to
    /// `term`. Returns the transaction if no member had logged it before.
    pub fn append(
        &mut self,
        term: u64,
        tip: i64,
        at: Zxid,
        record: &[u8],
    ) -> Result<Option<&CommittedTxn>, Violation> {
        let (hash, key) = (hash_bytes(self.compared_part(record)), self.entry_key(term, at));
        self.last_logged_zxid = self.last_logged_zxid.max(at.0);
        if let Some(known) = self.entries.get(&key) {
            if (known.previous_key, known.record_hash) == (tip, hash) {
                return Ok(None);
            }
            let what = format!(
                "two transactions have {at}, one after {tip:#x}, one after {:#x}: {:x?}, {:x?}",
                known.previous_key,
                checker_records::to_commit_record(at, record),
                known.commit
            );
            return Err(Violation::new("order.conflict", what));
        }
        if key <= tip || at.0 <= self.zxid_of(tip).max(self.first_zxid) {
            return Err(Violation::new("order.back", format!("{at} was logged after {tip:#x}")));
        }
        let mut txn = checker_records::to_commit_record(at, record)?;
        if let CommitKind::Open { timeout_ms } = txn.kind {
            if self.logs_session_resumes && self.session_open_zxids.contains_key(&txn.session) {
                txn.kind = CommitKind::Renew { timeout_ms };
            } else {
                self.session_open_zxids.insert(txn.session, at.0);
            }
        }
        let configuration = checker_records::new_configuration_of(record);
        let changes = checker_records::changes_of_recipes(record);
        let last_reconfig_key =
            if configuration.is_some() { key } else { self.last_reconfiguration(tip) };
        let skip = self
            .entries
            .get(&tip)
            .filter(|_| at.0 % SKIP_DISTANCE_MAX != 0)
            .map_or(tip, |last| last.skip);
        let logged_txn = LoggedTxn {
            previous_key: tip,
            skip,
            record_hash: hash,
            commit: txn,
            configuration,
            last_reconfig_key,
            changes,
        };
        Ok(Some(&self.entries.entry(key).or_insert(logged_txn).commit))
    }

    /// The bytes of a transaction that must be the same on all members. If each member computes it,
    /// it ends with the digest of that member's tree, which the simulator may have altered.
    /// [`LoggedHistory::record_digest`] compares the other trees.
    fn compared_part<'a>(&self, record: &'a [u8]) -> &'a [u8] {
        let has_own_digest = self.logs_session_resumes
            && wire::TxnRecord::decode(record).is_ok_and(|txn| txn.digest.is_some());
        if has_own_digest { &record[..record.len() - size_of::<u64>()] } else { record }
    }

    /// The reconfigurations after `key` in the history that ends with `tip`, newest first.
    pub(crate) fn reconfigurations_after(
        &self,
        key: i64,
        tip: i64,
    ) -> impl Iterator<Item = &Configuration> {
        let earlier =
            |at: &i64| Some(self.last_reconfiguration(self.entries.get(at)?.previous_key));
        let history = std::iter::successors(Some(self.last_reconfiguration(tip)), earlier);
        let behind = history.take_while(move |at| *at > key);
        behind.filter_map(|at| self.entries.get(&at)?.configuration.as_ref())
    }

    fn last_reconfiguration(&self, tip: i64) -> i64 {
        self.entries.get(&tip).map_or(0, |txn| txn.last_reconfig_key)
    }

    /// The last reconfiguration up to and including `key`; `None` if there was none.
    pub(crate) fn configuration_at(&self, key: i64) -> Option<&Configuration> {
        let undecided = self.reconfigurations_after(self.decided, key).next();
        undecided
            .or_else(|| self.reconfigurations.range(..=key).next_back().map(|(_, change)| change))
    }

    /// The zxid at which the session was opened.
    pub(crate) fn session_open_zxid(&self, session: i64) -> Option<i64> {
        self.session_open_zxids.get(&session).copied()
    }

    /// The key of the decided entry with this zxid. A zxid that starts an epoch has no entry, and
    /// maps to the last entry before it.
    pub(crate) fn decided_key_at(&self, zxid: i64) -> i64 {
        if zxid == self.first_zxid {
            return 0;
        }
        let known = if self.keys_include_term { &self.by_zxid } else { &self.epochs };
        known.get(&zxid).copied().unwrap_or(zxid)
    }

    /// The key of the entry with this zxid in the history that ends with `tip`. The entry may still
    /// be undecided.
    pub(crate) fn key_in_history(&self, zxid: i64, tip: i64) -> i64 {
        if !self.keys_include_term {
            return self.decided_key_at(zxid);
        }
        let earlier = |txn: &LoggedTxn| {
            if self.zxid_of(txn.skip) >= zxid { txn.skip } else { txn.previous_key }
        };
        let history = std::iter::successors(Some(tip), |at| self.entries.get(at).map(earlier));
        let found = history.take_while(|at| *at > 0).find(|at| self.zxid_of(*at) <= zxid);
        let is_it = |at: &i64| self.zxid_of(*at) == zxid;
        found.filter(is_it).unwrap_or_else(|| self.decided_key_at(zxid))
    }

    /// The minimum zxid of all replies that follow a reply with this zxid.
    pub(crate) fn min_zxid_after_reply(&self, zxid: i64) -> i64 {
        if self.keys_include_term { zxid } else { self.decided_key_at(zxid) }
    }

    /// Records that the leader of `term` is serving with a log that ends with `tip`. The log must
    /// contain everything decided in earlier terms.
    pub(crate) fn record_term_leader(&mut self, term: i64, tip: i64) -> Result<(), Violation> {
        let due = if self.logs_session_resumes {
            // When the engine orders requests, keys do not reveal the term in which an entry was
            // decided. A leader that started late may lack entries that were decided in later
            // terms. That is harmless, because such a leader can no longer decide anything.
            self.epochs.range(term..).map(|(_, due)| *due).min().unwrap_or(self.decided)
        } else {
            self.order.range(..term << 32).next_back().copied().unwrap_or(0)
        };
        self.epochs.insert(term, due);
        if self.is_in_history(due, tip) {
            return Ok(());
        }
        let what = format!("the leader of term {term} has {tip:#x}, but lacks {due:#x}");
        Err(Violation::new("order.lost", what))
    }

    /// Whether the entry `key` is in the history that ends with `tip`.
    pub(crate) fn is_in_history(&self, key: i64, tip: i64) -> bool {
        self.last_entry_up_to(key, tip) == key
    }

    /// The last entry up to `key` in the history that ends with `tip`.
    pub(crate) fn last_entry_up_to(&self, key: i64, tip: i64) -> i64 {
        let mut at = tip;
        while at > key
            && let Some(txn) = self.entries.get(&at)
        {
            at = if txn.skip >= key { txn.skip } else { txn.previous_key };
        }
        at
    }

    /// Records an established leader whose epoch starts at `zxid` and whose log ends with `tip`.
    /// The log may lack entries that later leaders have decided. In that case this leader was
    /// established after its successors, and can no longer decide anything.
    pub fn begin_epoch(&mut self, zxid: i64, tip: i64) -> Result<(), Violation> {
        let (last, due) =
            (self.last_entry_up_to(zxid, tip), self.last_entry_up_to(zxid, self.decided));
        if !self.is_in_history(due, last) {
            let what = format!("the leader from {zxid:#x} on has {last:#x}, but lacks {due:#x}");
            return Err(Violation::new("order.lost", what));
        }
        self.epochs.insert(zxid, last);
        self.mark_decided_up_to(last)
    }

    /// The key of the entry before this one; 0 for the first one.
    pub(crate) fn previous_key(&self, key: i64) -> i64 {
        self.entries.get(&key).map_or(0, |txn| txn.previous_key)
    }

    /// Whether the entry with this key is decided.
    pub(crate) fn is_decided(&self, key: i64) -> bool {
        self.order.contains(&key)
    }

    /// Whether the entry with this key is a client's write that has succeeded.
    pub(crate) fn is_successful_write(&self, key: i64) -> bool {
        self.entries.get(&key).is_some_and(|txn| txn.commit.kind == CommitKind::Request { err: 0 })
    }

    /// Whether an epoch starts at this zxid.
    pub(crate) fn is_epoch_start(&self, zxid: i64) -> bool {
        self.epochs.contains_key(&zxid)
    }

    /// Records that a serving member has applied everything up to this entry, which makes the entry
    /// decided.
    pub fn mark_decided_up_to(&mut self, last: i64) -> Result<(), Violation> {
        if last <= self.decided {
            if last != 0 && !self.order.contains(&last) {
                let what = format!("{last:#x} is applied, but a different entry was decided");
                return Err(Violation::new("order.agreement", what));
            }
            return Ok(());
        }
        let mut at = last;
        let mut keys = Vec::new();
        while at > self.decided {
            keys.push(at);
            let Some(txn) = self.entries.get(&at) else {
                let what = format!("{at:#x} is applied, but no member has logged it");
                return Err(Violation::new("order.unlogged", what));
            };
            at = txn.previous_key;
        }
        if at != self.decided {
            let what = format!("{last:#x} is applied without the decided {:#x}", self.decided);
            return Err(Violation::new("order.agreement", what));
        }
        for key in &keys {
            let txn = self.entries.get(key);
            if let Some(change) = txn.and_then(|txn| txn.configuration.clone()) {
                self.reconfigurations.insert(*key, change);
            }
        }
        if self.keys_include_term {
            let by_zxid: Vec<_> = keys.iter().map(|key| (self.zxid_of(*key), *key)).collect();
            self.by_zxid.extend(by_zxid);
        }
        self.order.extend(keys);
        self.decided = last;
        Ok(())
    }

    /// Records the digest of a tree whose last entry is `key`. It must be the same on all members.
    pub fn record_digest(&mut self, key: i64, digest: u64) -> Result<(), Violation> {
        let known = *self.digests.entry(key).or_insert(digest);
        if known == digest {
            return Ok(());
        }
        let what = format!("after {key:#x} one tree has digest {digest:#x}, another {known:#x}");
        Err(Violation::new("digest.agreement", what))
    }

    /// About `count` decided zxids with the digests of their trees, evenly spaced.
    pub(crate) fn sample_digests(&self, count: usize) -> Vec<(i64, u64)> {
        let decided = self.digests.iter().rev().filter(|(key, _)| self.is_decided(**key));
        let spaced = decided.step_by(self.digests.len() / (count + 1) + 1).skip(1);
        spaced.map(|(key, digest)| (self.zxid_of(*key), *digest)).collect()
    }

    /// Forgets all entries after `last`, the end of a restarted server's log. A standalone server
    /// reuses the zxids of those entries.
    pub(crate) fn forget_after(&mut self, last: i64) {
        self.entries.retain(|key, _| *key <= last);
        self.digests.retain(|key, _| *key <= last);
    }

    /// The decided entries and the starts of epochs, in order, as records for `checker`.
    pub fn commit_records(&self) -> Vec<CommittedTxn> {
        let began = |key: &i64| {
            let commit_kind = CommitKind::Lead;
            (*key, CommittedTxn { zxid: *key, session: 0, xid: 0, time: 0, kind: commit_kind })
        };
        let epochs = self.epochs.keys().filter(|_| !self.keys_include_term);
        let mut all: BTreeMap<i64, CommittedTxn> = epochs.map(began).collect();
        let decided = self
            .order
            .iter()
            .filter_map(|key| self.entries.get(key).map(|txn| (*key, txn.commit.clone())));
        all.extend(decided);
        all.into_values().collect()
    }

    /// All decided changes under the root znode of the recipes, in order.
    pub(crate) fn changes_of_recipes(&self) -> Vec<DecidedZnodeChange> {
        let entries = self.order.iter().filter_map(|key| self.entries.get(key));
        entries.flat_map(|txn| txn.changes.iter().cloned()).collect()
    }

    /// Whether the contents of a tree with this last zxid can be derived from the decided entries.
    pub(crate) fn can_derive_tree(&self, zxid: i64) -> bool {
        if self.keys_include_term {
            return zxid == 0 || self.by_zxid.contains_key(&zxid);
        }
        zxid == 0 || self.order.contains(&zxid) || self.epochs.contains_key(&zxid)
    }
}

const SKIP_DISTANCE_MAX: i64 = 16;
