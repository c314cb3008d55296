//! The result of a run: its options, its coverage counters, and how it ended.

use sim_kit::Fault;
use sim_kit::checker::HistoryCoverage;
use std::collections::BTreeMap;
use std::fmt;

/// Coverage counters of one run, or the totals of many. A passing run proves little if it never
/// reached the rare cases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)] // the field names say what is counted
pub struct Coverage {
    pub simulated: std::time::Duration,
    pub runs: u64,
    pub events: u64,
    pub starts: u64,
    pub power_losses: u64,
    pub kills: u64,
    pub crashes_at_boundaries: u64,
    pub torn_tails: u64,
    pub replayed: u64,
    pub skipped_snapshots: u64,
    pub snapshots: u64,
    pub snapshots_failed: u64,
    pub snapshot_waits_for_log: u64,
    pub applied_before_sync: u64,
    pub snapshots_installed: u64,
    pub snapshot_steps_with_writes: u64,
    pub purged: u64,
    pub interim_removed: u64,
    pub disk_failures: u64,
    pub sessions: u64,
    pub renewals: u64,
    pub refusals: u64,
    pub reconnects: u64,
    pub refused_starts: u64,
    pub elections: u64,
    pub epochs: u64,
    pub leaders: u64,
    pub joined: u64,
    pub diffs: u64,
    pub truncs: u64,
    pub snaps: u64,
    pub reloads: u64,
    pub log_reads: u64,
    pub dials: u64,
    pub datagrams: u64,
    pub ended: u64,
    pub discarded_trees: u64,
    pub slow_transfer_steps: u64,
    pub linearizable_reads: u64,
    pub read_only_sessions: u64,
    pub void_reads: u64,
    pub upgrades: u64,
    pub settings_changed: u64,
    pub withdrawals: u64,
    pub abandoned: u64,
    pub replaced_disks: u64,
    pub ranked_survivors: u64,
    pub begun_in_memory: u64,
    /// How often each rare case was reached.
    pub cases: BTreeMap<RareCase, u64>,
    pub faults: BTreeMap<Fault, u64>,
    /// The counters of the recipe programs.
    pub marks: BTreeMap<&'static str, u64>,
    /// How often each limit was reached.
    pub limits: BTreeMap<&'static str, u64>,
    pub checked: HistoryCoverage,
    /// Why a standalone server refused to start on its corrupt disk. The refusal is correct and
    /// ends the run. This field is not carried over into the totals of several runs.
    pub refusal: Option<String>,
}

/// A situation that a check or a regression test is about. Tests assert that their runs reach it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RareCase {
    /// A session expired after its client had abandoned it.
    AbandonedSessionExpired,
    /// A member expired a session while faults were injected, and the time was checked.
    ExpiryDuringFaults,
    /// A leader expired a session whose creation was not committed yet.
    ExpiryBeforeHandshake,
    /// A connected client's session expired after the faults, because its member was still stalled.
    ExpiryOnStalledMember,
    /// A leader that was stalled beyond the faults counted a partitioned follower as synced.
    StalledLeaderMissedFailure,
    /// The faults ended while the operator waited for the reply to a reconfiguration.
    ReconfigInFlight,
    /// The same, but the operator had lost the connection of that request.
    ReconfigOutlivedConnection,
    /// A member's tree was altered.
    TreeAltered,
    /// A member detected that its tree differs, and stopped serving.
    DivergenceDetected,
    /// The quorum of an entry was checked after the random operator had edited a file.
    QuorumAfterEdit,
    /// A serving member has reloaded its server lines.
    LinesReloaded,
    /// `quorate ensemble change` has reached its goal.
    MembersChanged,
    /// All members were restored from a backup.
    Restored,
    /// An earlier state was rebuilt from snapshots and a journal.
    PastStateRebuilt,
    /// A member refused a peer, or was refused, because there are two histories.
    TwoHistoriesReported,
    /// A provisional ensemble stopped when it met the voter with the older history.
    ProvisionalEnsembleStopped,
}

impl Coverage {
    /// How often the runs reached this case.
    #[must_use]
    pub fn count(&self, case: RareCase) -> u64 {
        self.cases.get(&case).copied().unwrap_or(0)
    }

    pub(crate) fn reach(&mut self, case: RareCase) {
        *self.cases.entry(case).or_default() += 1;
    }
}

impl sim_kit::CoverageCounters for Coverage {
    fn add(&mut self, other: &Coverage) {
        self.checked.add(&other.checked);
        for (fault, count) in &other.faults {
            *self.faults.entry(*fault).or_default() += count;
        }
        for (case, count) in &other.cases {
            *self.cases.entry(*case).or_default() += count;
        }
        for (mark, count) in &other.marks {
            *self.marks.entry(mark).or_default() += count;
        }
        for (limit, count) in &other.limits {
            *self.limits.entry(limit).or_default() += count;
        }
        sim_kit::add_fields!(self, other: simulated runs events starts power_losses kills
            crashes_at_boundaries torn_tails replayed skipped_snapshots snapshots snapshots_failed
            snapshot_waits_for_log applied_before_sync
            snapshot_steps_with_writes purged disk_failures sessions renewals refusals reconnects
            refused_starts elections epochs leaders joined diffs truncs snaps reloads log_reads dials
            datagrams ended linearizable_reads read_only_sessions void_reads upgrades
            discarded_trees slow_transfer_steps
            settings_changed withdrawals abandoned replaced_disks begun_in_memory
            snapshots_installed ranked_survivors interim_removed);
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.simulated.as_secs_f64() / 3600.0;
        let Coverage { runs, events, checked, .. } = self;
        writeln!(f, "{runs} seeds, {events} events, {hours:.2} simulated hours")?;
        let Coverage { elections, leaders, epochs, joined, dials, .. } = self;
        let Coverage { diffs, truncs, snaps, reloads, log_reads, datagrams, .. } = self;
        writeln!(
            f,
            "elections {elections}, leaders {leaders}, epochs {epochs}, followers and observers \
             {joined}, dials {dials}; DIFF {diffs}, TRUNC {truncs}, SNAP {snaps}, reloads \
             {reloads}, logs read {log_reads}; datagrams {datagrams}"
        )?;
        let Coverage { starts, power_losses, kills, crashes_at_boundaries, torn_tails, .. } = self;
        let Coverage { disk_failures, ended, replaced_disks, replayed, begun_in_memory, .. } = self;
        writeln!(
            f,
            "starts {starts}, power losses {power_losses}, kills {kills}, crashes at boundaries \
             {crashes_at_boundaries}, torn tails {torn_tails}, disk failures {disk_failures}, \
             exits after a failed snapshot install {ended}, disks replaced {replaced_disks}, \
             replayed {replayed}, observers started in memory {begun_in_memory}, lagging \
             survivors ranked {}",
            self.ranked_survivors
        )?;
        let Coverage { snapshots, snapshots_failed, skipped_snapshots, .. } = self;
        let Coverage { snapshot_steps_with_writes, snapshots_installed, purged, .. } = self;
        writeln!(
            f,
            "snapshots {snapshots} (failed {snapshots_failed}, skipped {skipped_snapshots}, steps \
             beside writes {snapshot_steps_with_writes}, from other members \
             {snapshots_installed}), files purged {purged}, interim snapshots removed {}",
            self.interim_removed
        )?;
        let Coverage { sessions, renewals, refusals, reconnects, upgrades, abandoned, .. } = self;
        let Coverage { linearizable_reads, read_only_sessions, void_reads, .. } = self;
        writeln!(
            f,
            "sessions {sessions}, renewals {renewals}, refusals {refusals}, reconnects \
             {reconnects}, upgrades {upgrades}, left behind {abandoned}; linearizable reads \
             {linearizable_reads}, read-only sessions {read_only_sessions}, of which unchecked \
             {void_reads}"
        )?;
        let Coverage { settings_changed, withdrawals, .. } = self;
        writeln!(f, "settings changed {settings_changed}, slow members withdrawn {withdrawals}")?;
        if self.marks.is_empty() {
            writeln!(f, "{checked:?}")?;
        } else {
            writeln!(f, "recipes: {}", format_counts(&self.marks))?;
        }
        if !self.cases.is_empty() {
            writeln!(f, "rare cases: {}", format_counts(&self.cases))?;
        }
        if !self.limits.is_empty() {
            writeln!(f, "limits reached: {}", format_counts(&self.limits))?;
        }
        if let Some(why) = &self.refusal {
            writeln!(f, "start refused: {why}")?;
        }
        let total: u64 = self.faults.values().sum();
        write!(f, "faults {total}: {}", format_counts(&self.faults))
    }
}

/// Formats names with their counts.
fn format_counts<K: fmt::Debug>(counts: &BTreeMap<K, u64>) -> String {
    let words = counts.iter().map(|(name, count)| format!("{name:?} {count}"));
    words.collect::<Vec<_>>().join(", ").replace('"', "")
}

/// The result of one run.
pub type Report = sim_kit::Report<Coverage>;
