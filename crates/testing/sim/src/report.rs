//! The result of a run: its options, what it reached, and how it ended.

use crate::options::{Fault, Options};
use base::Time;
use checker::{Counts, Violation};
use sim_kit::Ran;
use std::collections::BTreeMap;
use std::fmt;

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// All faults ended, and every client was served.
    Converged,
    /// A server alone refused to start on its damaged disk, for this reason. That is right, and
    /// ends the run.
    Refused(String),
    /// Something happened that must never happen.
    Violated(Violation),
}

/// Counts of what one run has reached, or many together. That a run does not fail proves little if
/// it never came to the rare cases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)] // counts of what their names say
pub struct Reached {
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
    pub snapshot_steps_with_writes: u64,
    pub purged: u64,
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
    pub linearizable_reads: u64,
    pub read_only_sessions: u64,
    pub void_reads: u64,
    pub upgrades: u64,
    pub settings_changed: u64,
    pub withdrawals: u64,
    pub abandoned: u64,
    pub replaced_disks: u64,
    pub begun_in_memory: u64,
    pub faults: BTreeMap<Fault, u64>,
    /// What the programs of recipes have counted.
    pub marks: BTreeMap<&'static str, u64>,
    pub judged: Counts,
}

impl Reached {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Reached) {
        self.simulated += other.simulated;
        self.judged.add(&other.judged);
        for (fault, count) in &other.faults {
            *self.faults.entry(*fault).or_default() += count;
        }
        for (mark, count) in &other.marks {
            *self.marks.entry(mark).or_default() += count;
        }
        for (sum, more) in self.counters().into_iter().zip(other.clone().counters()) {
            *sum += *more;
        }
    }

    fn counters(&mut self) -> [&mut u64; 40] {
        [
            &mut self.events,
            &mut self.starts,
            &mut self.power_losses,
            &mut self.kills,
            &mut self.crashes_at_boundaries,
            &mut self.torn_tails,
            &mut self.replayed,
            &mut self.skipped_snapshots,
            &mut self.snapshots,
            &mut self.snapshots_failed,
            &mut self.snapshot_steps_with_writes,
            &mut self.purged,
            &mut self.disk_failures,
            &mut self.sessions,
            &mut self.renewals,
            &mut self.refusals,
            &mut self.reconnects,
            &mut self.refused_starts,
            &mut self.runs,
            &mut self.elections,
            &mut self.epochs,
            &mut self.leaders,
            &mut self.joined,
            &mut self.diffs,
            &mut self.truncs,
            &mut self.snaps,
            &mut self.reloads,
            &mut self.log_reads,
            &mut self.dials,
            &mut self.datagrams,
            &mut self.ended,
            &mut self.linearizable_reads,
            &mut self.read_only_sessions,
            &mut self.void_reads,
            &mut self.upgrades,
            &mut self.settings_changed,
            &mut self.withdrawals,
            &mut self.abandoned,
            &mut self.replaced_disks,
            &mut self.begun_in_memory,
        ]
    }
}

impl fmt::Display for Reached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.simulated.as_secs_f64() / 3600.0;
        let Reached { runs, events, judged, .. } = self;
        writeln!(f, "{runs} seeds, {events} events, {hours:.2} simulated hours")?;
        writeln!(
            f,
            "elections {}, leaders {}, epochs {}, followers and observers {}, dials {}; DIFF {}, \
             TRUNC {}, SNAP {}, reloads {}, logs read {}; datagrams {}",
            self.elections,
            self.leaders,
            self.epochs,
            self.joined,
            self.dials,
            self.diffs,
            self.truncs,
            self.snaps,
            self.reloads,
            self.log_reads,
            self.datagrams
        )?;
        writeln!(
            f,
            "starts {}, power losses {}, kills {}, crashes at boundaries {}, torn tails {}, disk \
             failures {}, ends because of a state that was not stored {}, disks replaced {}, replayed {}, \
             observers begun in memory {}",
            self.starts,
            self.power_losses,
            self.kills,
            self.crashes_at_boundaries,
            self.torn_tails,
            self.disk_failures,
            self.ended,
            self.replaced_disks,
            self.replayed,
            self.begun_in_memory
        )?;
        writeln!(
            f,
            "snapshots {} (failed {}, skipped {}, steps beside writes {}), files purged {}",
            self.snapshots,
            self.snapshots_failed,
            self.skipped_snapshots,
            self.snapshot_steps_with_writes,
            self.purged
        )?;
        writeln!(
            f,
            "sessions {}, renewals {}, refusals {}, reconnects {}, upgrades {}, left behind {}; \
             linearizable reads {}, read-only sessions {}, of those not judged {}",
            self.sessions,
            self.renewals,
            self.refusals,
            self.reconnects,
            self.upgrades,
            self.abandoned,
            self.linearizable_reads,
            self.read_only_sessions,
            self.void_reads
        )?;
        let Reached { settings_changed, withdrawals, .. } = self;
        writeln!(f, "settings changed {settings_changed}, slow members withdrawn {withdrawals}")?;
        if self.marks.is_empty() {
            writeln!(f, "{judged:?}")?;
        } else {
            writeln!(f, "recipes: {}", list(&self.marks))?;
        }
        let total: u64 = self.faults.values().sum();
        write!(f, "faults {total}: {}", list(&self.faults))
    }
}

/// Names with their counts.
fn list<K: fmt::Debug>(counts: &BTreeMap<K, u64>) -> String {
    let words = counts.iter().map(|(name, count)| format!("{name:?} {count}"));
    words.collect::<Vec<_>>().join(", ").replace('"', "")
}

/// The result of one run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// The options of the run.
    pub options: Options,
    /// How the run ended.
    pub ending: Ending,
    /// The simulated time at which it ended.
    pub at: Time,
    /// The hash of all inputs and outputs. Two runs of one seed must have the same.
    pub hash: u64,
    /// What the run reached.
    pub reached: Reached,
    /// The last lines of the trace, oldest first, if they were asked for.
    pub lines: Vec<String>,
}

impl Report {
    /// The rule that was broken, if there is one.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        match &self.ending {
            Ending::Violated(violation) => Some(violation),
            Ending::Converged | Ending::Refused(_) => None,
        }
    }
}

impl Ran for Report {
    type Sum = Reached;

    fn seed(&self) -> u64 {
        self.seed
    }

    fn hash(&self) -> u64 {
        self.hash
    }

    fn has_failed(&self) -> bool {
        self.violation().is_some()
    }

    fn add_to(&self, sum: &mut Reached) {
        sum.add(&self.reached);
    }

    fn differing(self) -> Report {
        let violation = Violation::new("determinism", "two runs of the seed differ");
        Report { ending: Ending::Violated(violation), ..self }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { seed, at, hash, .. } = self;
        let ms = at.as_millis();
        match &self.ending {
            Ending::Converged => write!(f, "seed {seed}: converged at {ms} ms, hash {hash:016x}"),
            Ending::Refused(why) => write!(f, "seed {seed}: start refused at {ms} ms: {why}"),
            Ending::Violated(violation) => write!(
                f,
                "seed {seed}: VIOLATED at {ms} ms: {violation}\n  options: {}\n  replay: \
                 quorate sim {} --replay {seed} --minimize",
                self.options,
                self.options.scenario()
            ),
        }
    }
}
