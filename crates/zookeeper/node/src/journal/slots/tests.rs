//! Runs a journal of slots on a disk that fails, tears writes and flips bits, and checks recovery
//! against a model.

mod crashes;
mod damage;

use super::{JournalMaintenanceJob, MemberStateFiles};
use crate::testing::{
    CONFIG, SNAPSHOT, ZxidAndDigest, apply, create_node_entry, dirs, zxid_and_digest,
};
use crate::{
    MemberJournal, Output, RecoverError, RecoveredSlotMember, SnapshotTask, recover_slots,
};
use base::{Lsn, NodeId, Rng, Zxid};
use broadcast::{LogBase, LogSlot, SlotKind};
use bytes::Bytes;
use std::path::Path;
use storage::journal::{JournalOwner, Options, TornTail};
use storage::simulated::SimulatedDisk;
use storage::{Disk, Error, ReadOptions, RecoveryOptions};
use tree::Tree;

const IDENTITY: JournalOwner = JournalOwner { cluster: *b"a cluster of one", member: NodeId(7) };
/// Segments are short, so that a few slots fill one.
const OPTIONS: Options = Options { segment_size: 4096 };

fn recover(disk: &SimulatedDisk) -> Result<RecoveredSlotMember<SimulatedDisk>, RecoverError> {
    let (options, journal) = (RecoveryOptions::default(), (IDENTITY, OPTIONS));
    recover_slots(disk, &dirs(), options, CONFIG, SNAPSHOT, journal, &mut || {})
}

/// The model of a journal's contents.
#[derive(Clone, Debug, Default, PartialEq)]
struct Log {
    base: Option<LogBase>,
    slots: Vec<LogSlot>,
    term: i64,
    announced: Option<LogBase>,
}

impl Log {
    /// The index, period and position of the last slot, or of the base if there is none.
    fn last(&self) -> (u64, u64, Zxid) {
        let slot = self.slots.last().map(|slot| (slot.index, slot.period, slot.at));
        let base = self.base.as_ref().map(|base| (base.index, base.period, base.at));
        slot.or(base).unwrap_or((0, 0, Zxid::ZERO))
    }

    fn begin(&self) -> u64 {
        self.base.as_ref().map_or(0, |base| base.index)
    }

    fn put_base(&mut self, base: LogBase) {
        self.slots.retain(|slot| slot.index > base.index);
        self.base = Some(base);
    }

    /// The log that a restart produces if the newest snapshot is at `applied`.
    fn valid_log(&self, applied: Zxid) -> Log {
        let mut log = self.clone();
        if let Some(base) = log.announced.take()
            && base.index > log.begin()
            && base.at <= applied
        {
            log.begin_at(base);
        }
        log
    }

    /// Installs the state of this base. Later slots are kept if the log contains the base's own
    /// slot.
    fn begin_at(&mut self, base: LogBase) {
        let same = |slot: &LogSlot| (slot.index, slot.period) == (base.index, base.period);
        if !self.slots.iter().any(same) {
            self.slots.clear();
        }
        self.announced = None;
        self.put_base(base);
    }
}

/// The states that a disk may hold.
#[derive(Clone, Debug)]
struct PossibleStates {
    /// The possible logs. The journal must equal one of them exactly, and never be a mix.
    logs: Vec<Log>,
    trees: Vec<ZxidAndDigest>,
    /// A received tree. It must not reach the disk before its base is announced.
    coming: Option<ZxidAndDigest>,
}

/// The result of a recovery.
struct RecoveryOutcome {
    journal: storage::journal::Journal<SimulatedDisk>,
    tree: Tree,
    log: Log,
    torn: Option<TornTail>,
}

impl PossibleStates {
    /// Recovers from the disk, and checks that the result is one of the possible states.
    fn check(&self, disk: &SimulatedDisk) -> RecoveryOutcome {
        let found = recover(disk).unwrap_or_else(|error| panic!("a start: {error}"));
        let RecoveredSlotMember { tree, journal, torn, log: kept, .. } = found;
        assert!(!kept.is_lost, "nothing is lost");
        let now = zxid_and_digest(&tree);
        assert!(self.trees.contains(&now), "{now:x?} is none of {:x?}", self.trees);
        let (base, slots, term) =
            (kept.base, kept.slots, kept.registers.get(raft::TERM).copied().unwrap_or(0));
        let log = Log { base, slots, term, announced: None };
        let knows_it = |log: &&Log| {
            let bases = log.announced.iter().chain(&log.base);
            self.coming != Some(now) || bases.into_iter().any(|base| base.at == now.0)
        };
        let logs = self.logs.iter().filter(knows_it);
        let expected: Vec<Log> = logs.map(|log| log.valid_log(now.0)).collect();
        assert!(expected.contains(&log), "{log:x?} is none of {expected:x?}");
        RecoveryOutcome { journal, tree, log, torn }
    }
}

/// One operation of a member on its journal.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Appends this many slots, of this many bytes each.
    Slots(u64, usize),
    /// Truncates this many slots, and begins a later term.
    Cut(u64),
    Commit,
    /// A sync on another thread, while another slot is appended.
    Beside,
    /// Writes a text to a file outside the journal.
    Text,
    /// `Snapshot(n)` takes a snapshot `n` slots before the last slot, and then writes the journal's
    /// base record.
    Snapshot(u64),
    /// Runs the journal's background tasks.
    Chores,
    /// A leader that is this many slots ahead sends its state.
    Ahead(u64),
    /// A leader sends its state as of a slot that this log contains. That slot is this many slots
    /// before the last one.
    Held(u64),
    /// A leader with a different history sends its state. The state's position is this many slots
    /// before the last slot.
    Foreign(u64),
}

/// A test fixture: a member's journal, its disk, and a model of both.
struct SlotsFixture {
    disk: SimulatedDisk,
    journal: MemberJournal<SimulatedDisk>,
    tree: Tree,
    /// The last slot that is applied to the tree.
    applied: u64,
    lsn: u64,
    /// The states that the disk may hold after a crash. The last log in the list is the result of
    /// the most recent operation.
    possible: PossibleStates,
}

impl SlotsFixture {
    /// A new member.
    fn begin(disk: SimulatedDisk) -> Result<SlotsFixture, RecoverError> {
        let found = recover(&disk)?;
        assert!(!found.log.is_lost);
        let (tree, logs) = (found.tree, vec![Log::default()]);
        let possible = PossibleStates { logs, trees: vec![zxid_and_digest(&tree)], coming: None };
        let journal = open(&disk, found.journal);
        Ok(SlotsFixture { disk, journal, tree, applied: 0, lsn: 0, possible })
    }

    /// Restarts, and continues from the recovered state.
    fn restart(&mut self) -> Option<TornTail> {
        self.disk.clear_faults();
        let RecoveryOutcome { journal, tree, log, torn } = self.possible.check(&self.disk);
        let has = |slot: &&LogSlot| slot.at <= tree.last_zxid();
        let applied = log.slots.iter().rev().find(has).map(|slot| slot.index);
        self.applied = applied.unwrap_or(log.begin());
        self.possible =
            PossibleStates { logs: vec![log], trees: vec![zxid_and_digest(&tree)], coming: None };
        (self.journal, self.tree) = (open(&self.disk, journal), tree);
        self.lsn = 0;
        torn
    }

    fn log(&self) -> &Log {
        self.possible.logs.last().unwrap()
    }

    fn next_lsn(&mut self) -> Lsn {
        self.lsn += 1;
        Lsn(self.lsn)
    }

    fn is_durable(&mut self) {
        self.possible.logs.drain(..self.possible.logs.len() - 1);
    }

    fn has_snapshot(&mut self) {
        self.possible.trees.drain(..self.possible.trees.len() - 1);
    }

    /// Performs an output that turns the log into `next`.
    fn perform(&mut self, output: Output, next: Log) -> Result<(), Error> {
        self.possible.logs.push(next);
        assert_eq!(self.journal.perform(output)?, None);
        Ok(())
    }

    fn step(&mut self, step: Step) -> Result<(), Error> {
        match step {
            Step::Slots(count, bytes) => (0..count).try_for_each(|_| self.append(bytes)),
            Step::Cut(back) => self.cut(back),
            Step::Commit => self.commit(),
            Step::Beside => self.beside(),
            Step::Text => self.text(),
            Step::Snapshot(back) => self.snapshot(back),
            Step::Chores => self.run_background_jobs(),
            Step::Ahead(by) => {
                let (index, period, _) = self.log().last();
                self.receive(index + by, period + 1)
            }
            Step::Held(back) => {
                self.apply_up_to(self.log().last().0 - back);
                self.announce(self.base_of(self.applied))
            }
            Step::Foreign(back) => {
                let (index, period, _) = self.log().last();
                self.receive(index - back, period + 1)
            }
        }
    }

    /// Performs steps that must succeed.
    fn steps(&mut self, steps: &[Step]) {
        steps.iter().for_each(|step| self.step(*step).unwrap());
    }

    fn append(&mut self, bytes: usize) -> Result<(), Error> {
        let mut next = self.log().clone();
        let (index, _, last) = next.last();
        let (index, period) = (index + 1, next.term.unsigned_abs());
        let slot = match index % 5 {
            0 => LogSlot { index, period, at: last, kind: SlotKind::Empty, body: Bytes::new() },
            1 => {
                let (kind, body) = (SlotKind::Control, Bytes::from_static(b"members"));
                LogSlot { index, period, at: last, kind, body }
            }
            _ => {
                let at = Zxid(last.0 + 1);
                let body = create_node_entry(at.0, &format!("{period} {}", "x".repeat(bytes)));
                LogSlot { index, period, at, kind: SlotKind::Item, body }
            }
        };
        next.slots.push(slot.clone());
        let lsn = self.next_lsn();
        self.perform(Output::Slot { lsn, slot }, next)
    }

    fn cut(&mut self, back: u64) -> Result<(), Error> {
        let mut next = self.log().clone();
        next.term += 1;
        let (lsn, name, value) = (self.next_lsn(), raft::TERM, next.term);
        self.perform(Output::Register { lsn, name, value }, next.clone())?;
        let from = (next.last().0 + 1 - back).max(self.applied + 1);
        next.slots.retain(|slot| slot.index < from);
        let lsn = self.next_lsn();
        self.perform(Output::Cut { lsn, from }, next)
    }

    fn commit(&mut self) -> Result<(), Error> {
        self.journal.commit()?;
        assert_eq!(self.journal.durable(), Lsn(self.lsn));
        self.is_durable();
        Ok(())
    }

    fn beside(&mut self) -> Result<(), Error> {
        self.append(50)?;
        let (covered, lsn) = (self.possible.logs.len() - 1, self.lsn);
        let job = self.journal.begin_sync()?.expect("a slot");
        self.append(700)?;
        self.journal.end_sync(job.perform())?;
        assert_eq!(self.journal.durable(), Lsn(lsn));
        self.possible.logs.drain(..covered);
        Ok(())
    }

    fn text(&mut self) -> Result<(), Error> {
        let text = format!("server.1={}", self.lsn);
        let (lsn, name) = (self.next_lsn(), "configuration.next");
        self.journal.perform(Output::Text { lsn, name, text: Some(text.clone()) })?;
        self.is_durable();
        let after = self.disk.fork();
        after.set_capacity(None); // a start may need a new segment
        after.crash(&mut Rng::new(lsn.0));
        assert_eq!(after.contents(&dirs().data.join(name)).unwrap(), text.as_bytes());
        self.possible.check(&after);
        Ok(())
    }

    /// Applies slots up to `index`. Only durable slots may be applied.
    fn apply_up_to(&mut self, index: u64) {
        let slots = self.possible.logs.last().unwrap().slots.iter();
        for slot in slots.filter(|slot| slot.index > self.applied && slot.index <= index) {
            if slot.kind == SlotKind::Item {
                apply(&mut self.tree, &slot.body);
            }
        }
        self.applied = index;
        self.possible.trees.push(zxid_and_digest(&self.tree));
    }

    fn snapshot(&mut self, back: u64) -> Result<(), Error> {
        self.commit()?;
        let index = self.log().last().0 - back;
        self.apply_up_to(index);
        let dir = dirs().snapshots();
        if SnapshotTask::take(self.disk.clone(), &dir, &self.tree, SNAPSHOT).is_err() {
            return Ok(()); // the journal continues; its log is just not compacted
        }
        self.has_snapshot();
        let base = self.base_of(index);
        let mut next = self.log().clone();
        next.put_base(base.clone());
        let lsn = self.next_lsn();
        self.perform(Output::Base { lsn, base }, next)
    }

    /// The base that corresponds to a slot.
    fn base_of(&self, index: u64) -> LogBase {
        let slot = self.log().slots.iter().find(|slot| slot.index == index).expect("a slot");
        let configuration = Bytes::from_static(b"members");
        LogBase { index, period: slot.period, at: self.tree.last_zxid(), configuration }
    }

    fn run_background_jobs(&mut self) -> Result<(), Error> {
        while let Some(job) = self.journal.next_background_job() {
            let is_last = matches!(job, JournalMaintenanceJob::Ahead(_));
            let done = job.perform(&self.disk);
            self.journal.finish_background_job(done)?;
            if is_last {
                break;
            }
        }
        Ok(())
    }

    /// Receives a tree from a leader with a different history.
    fn receive(&mut self, index: u64, period: u64) -> Result<(), Error> {
        let at = Zxid(self.tree.last_zxid().0 + 1000);
        self.tree = Tree::new(CONFIG);
        apply(&mut self.tree, &create_node_entry(at.0, &format!("received {index} {period}")));
        self.possible.trees.push(zxid_and_digest(&self.tree));
        self.applied = index;
        let configuration = Bytes::from_static(b"others");
        self.announce(LogBase { index, period, at, configuration })
    }

    fn announce(&mut self, base: LogBase) -> Result<(), Error> {
        let mut next = self.log().clone();
        next.announced = Some(base.clone());
        let lsn = self.next_lsn();
        self.perform(Output::Announced { lsn, base: base.clone() }, next.clone())?;
        // From here on the disk may hold the old log or the new state.
        next.begin_at(base);
        self.possible.logs.push(next);
        self.possible.coming = Some(zxid_and_digest(&self.tree));
        self.journal.install(&self.tree, SNAPSHOT)?;
        self.possible.coming = None;
        self.is_durable();
        self.has_snapshot();
        Ok(())
    }
}

fn open(
    disk: &SimulatedDisk,
    journal: storage::journal::Journal<SimulatedDisk>,
) -> MemberJournal<SimulatedDisk> {
    let (disk, dirs, read) = (disk.clone(), dirs(), ReadOptions::default());
    MemberJournal::of_slots(journal, MemberStateFiles { disk, dirs, read, texts: None })
}

/// The files of the journal, oldest first.
fn segments(disk: &SimulatedDisk) -> Vec<String> {
    let names = disk.list(&dirs().logs()).unwrap().into_iter().map(|entry| entry.name);
    names.filter(|name| name.starts_with("journal.")).collect()
}

fn in_logs(name: impl AsRef<Path>) -> std::path::PathBuf {
    dirs().logs().join(name)
}
