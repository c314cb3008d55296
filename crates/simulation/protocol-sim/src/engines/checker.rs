//! The checker. It tracks every history that has existed during the run, which entries are decided,
//! and which members hold those entries.
//!
//! The checker shares no code with any engine. All histories that members deliver or expose must be
//! prefixes of one total order. Every decided entry must be on the disks of a quorum, and on every
//! member that could win an election. Source: the invariants in the published specifications of
//! Zab.

use crate::engines::adapter::{AnyEngineAdapter, InitialMembership};
use crate::engines::fallback::MajorityFallbackTracker;
use crate::engines::history::HistoryHash;
use crate::engines::membership_change::Members;
use crate::engines::quorums::QuorumRules;
use base::{NodeId, Zxid};
use broadcast::ItemBytes;
pub(crate) use sim_kit::Violation;
use sim_kit::hash::hash_bytes;
use std::collections::BTreeMap;

/// The result of a step: success, or the invariant that it violated.
pub(crate) type StepResult = Result<(), Violation>;

/// The result of a step that violated this invariant.
pub(crate) fn violated(rule: &'static str, evidence: String) -> StepResult {
    Err(Violation::new(rule, evidence))
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HistoryEntry {
    at: Zxid,
    item: u64,
    before: HistoryHash,
    /// An earlier entry of this history, at most [`SKIP_DISTANCE_MAX`] entries back. It speeds up
    /// walks through long logs.
    skip: HistoryHash,
    /// The number of entries up to this one.
    pub(super) depth: usize,
    /// The last membership change up to and including this entry.
    pub(super) configuration: HistoryHash,
    by: NodeId,
}

/// The configuration that a membership change establishes.
#[derive(Clone, Debug)]
pub(super) struct MembershipChange {
    pub(super) members: Members,
    pub(super) quorums: QuorumRules,
    /// The change before this one.
    pub(super) before: HistoryHash,
}

/// What one member has on its disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskSummary {
    pub(crate) tip: HistoryHash,
    pub(crate) rank: Option<(i64, Zxid)>,
    pub(crate) periods: Option<(i64, i64)>,
}

/// The checker's record of the run.
#[derive(Clone, Debug, Default)]
pub(crate) struct SafetyChecker {
    /// Whether a zxid may belong to only one entry.
    has_unique_zxids: bool,
    /// The size of the write quorum; 0 for a majority.
    pub(super) write_quorum_size: u16,
    pub(crate) fallback: MajorityFallbackTracker,
    pub(super) nodes: Vec<NodeId>,
    pub(super) changes: BTreeMap<HistoryHash, MembershipChange>,
    /// For engines with their own log: the history that ends with each slot, by period and index.
    pub(super) slots: BTreeMap<(u64, u64), HistoryHash>,
    pub(super) entries: BTreeMap<HistoryHash, HistoryEntry>,
    by_zxid: BTreeMap<Zxid, HistoryHash>,
    /// The decided entries, each as the history that ends with it.
    pub(super) decided_entries: Vec<HistoryHash>,
    pub(crate) disk_summaries: Vec<DiskSummary>,
    leader_by_period: BTreeMap<i64, NodeId>,
    /// For an engine that orders requests: the position at which each request was delivered, or
    /// `None` if it was dropped.
    requests: BTreeMap<u64, Option<Zxid>>,
    /// For each member, whether it has lost its vote: it is a voter, its disk was wiped, and it has
    /// not received a snapshot since.
    pub(crate) has_lost_vote: Vec<bool>,
    /// The history that each member held before its disk was wiped.
    history_before_wipe: Vec<HistoryHash>,
    /// Members that cannot vote yet, because they have not taken part in founding the ensemble.
    pub(crate) waiting: Vec<bool>,
    /// How often a member has regained its vote.
    pub(crate) readmission_count: u64,
}

impl SafetyChecker {
    /// Creates a checker. Members are numbered as in `membership`, voters first.
    pub(crate) fn new(subject: &AnyEngineAdapter, membership: &InitialMembership) -> SafetyChecker {
        let (nodes, write_quorum_size) = (membership.all_nodes(), subject.write_quorum_size());
        let members = nodes.len();
        let quorums = QuorumRules::from_setup(membership).with_write_quorum(write_quorum_size);
        let first = MembershipChange {
            members: membership.to_members(),
            quorums,
            before: HistoryHash::ROOT,
        };
        SafetyChecker {
            has_unique_zxids: subject.properties.unique_zxids,
            write_quorum_size,
            nodes,
            changes: BTreeMap::from([(HistoryHash::ROOT, first)]),
            disk_summaries: vec![DiskSummary::default(); members],
            has_lost_vote: vec![false; members],
            history_before_wipe: vec![HistoryHash::ROOT; members],
            waiting: vec![subject.properties.readmits && subject.stores_identity(); members],
            ..SafetyChecker::default()
        }
    }

    /// How many entries are decided.
    pub(crate) fn decided_count(&self) -> usize {
        self.decided_entries.len()
    }

    /// The history up to the last decided entry.
    pub(crate) fn decided_history(&self) -> HistoryHash {
        self.decided_entries.last().copied().unwrap_or(HistoryHash::ROOT)
    }

    pub(crate) fn zxid_of(&self, hash: HistoryHash) -> Zxid {
        self.entries.get(&hash).map_or(Zxid::ZERO, |entry| entry.at)
    }

    /// Records that an entry was logged or delivered at a member. Returns the history that ends
    /// with it.
    pub(crate) fn record_entry(
        &mut self,
        by: NodeId,
        before: HistoryHash,
        at: Zxid,
        item: &[u8],
    ) -> Result<HistoryHash, Violation> {
        let item = hash_bytes(item);
        let hash = before.extended(at, item);
        if self.entries.contains_key(&hash) {
            return Ok(hash);
        }
        let last = self.entries.get(&before);
        let depth = last.map_or(0, |entry| entry.depth) + 1;
        let configuration = last.map_or(HistoryHash::ROOT, |entry| entry.configuration);
        let skip = last
            .filter(|_| !depth.is_multiple_of(SKIP_DISTANCE_MAX))
            .map_or(before, |entry| entry.skip);
        let new = HistoryEntry { at, item, before, skip, depth, configuration, by };
        if self.has_unique_zxids {
            if let Some(known) = self.by_zxid.get(&at) {
                let (rule, known) = (
                    "the entry at a position never changes",
                    self.describe_with_predecessor(*known),
                );
                let evidence = format!("known {known}, now {}", self.describe_entry(&new));
                return Err(Violation::new(rule, evidence));
            }
            let last = self.zxid_of(before);
            let in_epoch = last.epoch() == at.epoch() && last.counter() + 1 == at.counter();
            let first = last.epoch() < at.epoch() && at.counter() == 1;
            if !in_epoch && !first {
                let evidence = format!("{at} by node {} after {last}", by.0);
                return Err(Violation::new("positions are consecutive", evidence));
            }
            self.by_zxid.insert(at, hash);
        }
        self.entries.insert(hash, new);
        Ok(hash)
    }

    /// Creates the first entry of all histories, with this zxid.
    pub(crate) fn create_first_entry(&mut self, at: Zxid) -> HistoryHash {
        let hash = HistoryHash::ROOT.extended(at, 0);
        self.entries.insert(hash, HistoryEntry { at, depth: 1, ..HistoryEntry::default() });
        self.by_zxid.insert(at, hash);
        hash
    }

    /// The zxids of all decided entries.
    pub(crate) fn decided_zxids(&self) -> impl Iterator<Item = Zxid> + '_ {
        self.decided_entries.iter().map(|hash| self.zxid_of(*hash))
    }

    /// Whether a history ends with exactly this entry.
    pub(crate) fn ends_with_entry(&self, hash: HistoryHash, at: Zxid, item: &ItemBytes) -> bool {
        let item = hash_bytes(item);
        self.entries.get(&hash).is_some_and(|entry| entry.at == at && entry.item == item)
    }

    /// Whether a history ends before the entry `at`, but in the same period as that entry.
    pub(crate) fn ends_before_in_period(&self, hash: HistoryHash, at: Zxid) -> bool {
        let last = self.zxid_of(hash);
        last < at && last.epoch() == at.epoch()
    }

    /// The length of the decided prefix of a history.
    pub(crate) fn decided_prefix_len(&self, mut hash: HistoryHash) -> usize {
        while let Some(entry) = self.entries.get(&hash) {
            if self.decided_entries.get(entry.depth - 1) == Some(&hash) {
                return entry.depth;
            }
            // An entry cannot be decided if it lies further into its history than the decided order
            // is long. Skip over such entries quickly.
            hash = if entry.depth > self.decided_entries.len() + SKIP_DISTANCE_MAX {
                entry.skip
            } else {
                entry.before
            };
        }
        0
    }

    /// The part of a history up to `at`.
    pub(crate) fn prefix_up_to(&self, mut hash: HistoryHash, at: Zxid) -> HistoryHash {
        while let Some(entry) = self.entries.get(&hash) {
            if entry.at <= at {
                break;
            }
            hash = entry.before;
        }
        hash
    }

    /// Records that a member has exposed this history to its clients, so all of it now counts as
    /// decided.
    pub(crate) fn record_visible_to_clients(
        &mut self,
        by: NodeId,
        hash: HistoryHash,
    ) -> StepResult {
        let mut path = Vec::new();
        let mut at = hash;
        while let Some(entry) = self.entries.get(&at) {
            if self.decided_entries.get(entry.depth - 1) == Some(&at) {
                break;
            }
            path.push(at);
            at = entry.before;
        }
        if path.is_empty() {
            return Ok(());
        }
        if at != self.decided_history() {
            let (ours, theirs) = (
                self.describe_with_predecessor(self.decided_history()),
                self.describe_with_predecessor(hash),
            );
            let both = self.zxid_of(at);
            let evidence =
                format!("node {} has {theirs}, decided is {ours}; identical up to {both}", by.0);
            return violated("delivered sequences are prefixes of one another", evidence);
        }
        let decided = self.decided_entries.len();
        self.decided_entries.extend(path.into_iter().rev());
        for hash in &self.decided_entries[decided..] {
            self.check_change_durable(*hash)?;
        }
        self.check_durability()
    }

    /// Records what a member now has on its disk.
    pub(crate) fn record_disk(
        &mut self,
        index: usize,
        tip: HistoryHash,
        rank: Option<(i64, Zxid)>,
        periods: Option<(i64, i64)>,
    ) -> StepResult {
        let old = self.disk_summaries[index];
        if let (Some(was), Some(is)) = (old.periods, periods)
            && (is.0 < was.0 || is.1 < was.1 || is.0 < is.1)
        {
            let evidence = format!("member {index}: promised, installed {was:?}, then {is:?}");
            return violated("periods never decrease, and are promised first", evidence);
        }
        self.disk_summaries[index] = DiskSummary { tip, rank, periods };
        if old.tip == tip && old.rank == rank { Ok(()) } else { self.check_durability() }
    }

    /// Records that a disk was wiped. A member that may have voted loses its vote with the disk.
    pub(crate) fn record_wipe(&mut self, index: usize) {
        if !self.has_lost_vote[index] {
            self.history_before_wipe[index] = self.disk_summaries[index].tip;
        }
        self.has_lost_vote[index] = self.may_have_voted(index);
        self.disk_summaries[index] = DiskSummary::default();
    }

    /// Records that a member with a wiped disk has a state again, and has regained its vote.
    pub(crate) fn record_vote_restored(&mut self, index: usize) {
        self.readmission_count += u64::from(std::mem::take(&mut self.has_lost_vote[index]));
    }

    /// Checks that a quorum holds every decided entry, and that no member could win an election
    /// while it lacks a decided entry.
    fn check_durability(&self) -> StepResult {
        if self.decided_entries.is_empty() {
            return Ok(());
        }
        let positions: Vec<usize> =
            self.disk_summaries.iter().map(|h| self.decided_prefix_len(h.tip)).collect();
        let has_all = |member: usize| positions[member] >= self.decided_entries.len();
        let decided = self.describe_with_predecessor(self.decided_history());
        let holds = |member: usize| self.has_lost_vote[member] || has_all(member);
        let quorums = &self.configuration(self.decided_history()).quorums;
        // A member with a wiped disk counts as holding the entries that it had before the wipe. If
        // every quorum needs this member, it counts as holding all entries.
        let counts = |member: usize| match self.has_lost_vote[member] {
            true if !quorums.is_quorum(|other| other != member) => true,
            true => {
                self.decided_prefix_len(self.history_before_wipe[member])
                    >= self.decided_entries.len()
            }
            false => has_all(member),
        };
        if !self.may_decide(quorums, self.decided_history(), counts) {
            let evidence = format!("{decided} is decided and durable up to {positions:?}");
            return violated("decided entries are durable on a quorum", evidence);
        }
        for (index, summary) in self.disk_summaries.iter().enumerate() {
            let Some(rank) = summary.rank.filter(|_| !holds(index)) else { continue };
            // This check overlooks some candidates that could win. A candidate campaigns in the
            // last configuration that it knows, and once a joint configuration has ended, it asks
            // only the new voters. The check, however, counts a candidate as a winner only if it
            // has a quorum of the old voters too.
            let own = self.configuration(summary.tip);
            let halves = [&own.quorums, &self.changes[&own.before].quorums];
            let votes = |other: usize| {
                self.has_vote(other) && self.disk_summaries[other].rank <= Some(rank)
            };
            if halves.iter().any(|half| half.has_weight(index))
                && halves.iter().all(|half| half.is_quorum(votes))
            {
                let ranks: Vec<_> =
                    self.disk_summaries.iter().map(|summary| summary.rank).collect();
                let evidence =
                    format!("member {index} lacks {decided} and with {rank:?} wins: {ranks:?}");
                return violated("an electable member has all decided entries", evidence);
            }
        }
        Ok(())
    }

    /// Checks that a new primary has every entry that was decided in earlier periods. The primary
    /// may lack entries that were decided in a later period: it is then stale, and can no longer
    /// decide anything.
    pub(crate) fn check_new_primary(&self, by: NodeId, log: HistoryHash, last: Zxid) -> StepResult {
        let earlier = |hash: &HistoryHash| self.zxid_of(*hash).epoch() < last.epoch();
        let owed = self.decided_entries.partition_point(earlier);
        if self.decided_prefix_len(log) >= owed {
            return Ok(());
        }
        let (decided, has) = (
            self.describe_with_predecessor(self.decided_entries[owed - 1]),
            self.describe_with_predecessor(log),
        );
        let evidence = format!("node {} is primary with {has}, decided is {decided}", by.0);
        violated("a primary has all previously decided entries", evidence)
    }

    /// Records that a member has delivered a request at this position, or has learned that it was
    /// dropped. All members must agree.
    pub(crate) fn record_request_outcome(&mut self, id: u64, at: Option<Zxid>) -> StepResult {
        let known = *self.requests.entry(id).or_insert(at);
        if known == at {
            return Ok(());
        }
        let evidence = format!("request {id} was at {known:?}, and now is at {at:?}");
        violated("a request is delivered once, or discarded everywhere", evidence)
    }

    /// Checks that a period has at most one established leader.
    pub(crate) fn check_single_leader(&mut self, by: NodeId, period: i64) -> StepResult {
        let first = *self.leader_by_period.entry(period).or_insert(by);
        if first == by {
            return Ok(());
        }
        let evidence = format!("nodes {} and {} lead period {period}", first.0, by.0);
        violated("a period has one established leader", evidence)
    }

    /// The number of periods that had a leader.
    pub(crate) fn led_period_count(&self) -> u64 {
        self.leader_by_period.len() as u64
    }

    /// All state that a later check may depend on, except the contents of the disks. Explorations
    /// use it to recognize a state.
    pub(crate) fn fingerprint_state(&self) -> impl Iterator<Item = u64> + '_ {
        let led =
            self.leader_by_period.iter().flat_map(|(period, by)| [period.cast_unsigned(), by.0]);
        let known = self.entries.keys().map(|hash| hash.0);
        known.chain([self.decided_history().0]).chain(led)
    }

    /// Whether all of a history is decided.
    pub(crate) fn is_decided(&self, hash: HistoryHash) -> bool {
        let entry = self.entries.get(&hash);
        entry.is_some_and(|entry| self.decided_entries.get(entry.depth - 1) == Some(&hash))
    }

    /// Whether `part` is a prefix of `whole`.
    pub(crate) fn begins_with(&self, whole: HistoryHash, part: HistoryHash) -> bool {
        self.prefix_up_to(whole, self.zxid_of(part)) == part
    }

    /// Describes an entry and its predecessor for a report.
    pub(crate) fn describe_with_predecessor(&self, hash: HistoryHash) -> String {
        match self.entries.get(&hash) {
            Some(entry) => self.describe_entry(entry),
            None => "nothing".to_owned(),
        }
    }

    fn describe_entry(&self, entry: &HistoryEntry) -> String {
        let HistoryEntry { at, item, before, by, .. } = entry;
        let before = self.zxid_of(*before);
        format!("{at} (item {item:016x} after {before}, first at node {})", by.0)
    }
}

const SKIP_DISTANCE_MAX: usize = 16;
