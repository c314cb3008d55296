//! Takes snapshots of a running member in steps, and then purges old snapshots. The member keeps
//! serving between the steps.

use crate::events::{MemberAction, StepResult, World};
use crate::faulty_disk::FaultyDisk;
use base::{Lsn, Zxid};
use node::{Input, SnapshotTask, SnapshotTrailerValues};
use sim_kit::checker::Violation;
use std::time::Duration;
use storage::{InterimReplacement, SnapshotKind};
use tree::SnapshotTraversal;

/// A snapshot in progress.
pub(crate) enum SnapshotProgress {
    Begun(SnapshotTraversal),
    Walking(SnapshotTask<FaultyDisk>),
    Walked(SnapshotTask<FaultyDisk>),
    /// It waits until the member's record is durable. `entry` is the simulator's own view of that.
    AwaitsLog {
        task: SnapshotTask<FaultyDisk>,
        end: SnapshotTrailerValues,
        record: Lsn,
        entry: Option<i64>,
    },
}

impl World {
    pub(crate) fn schedule_snapshot_step(&mut self, member: usize) {
        let mean = if self.rng.one_in(3) { 200 } else { 10 };
        let delay = self.draw_around(Duration::from_millis(mean));
        self.schedule_member_action(delay, member, MemberAction::SnapshotStep);
    }

    /// Whether the snapshot of a received tree has to take longer. If so, its next step is
    /// scheduled.
    fn delay_slow_install(&mut self, member: usize) -> bool {
        let (time, now) = (self.slow_transfer_time(), self.now);
        let Some(state) = &mut self.machines[member].host else { return false };
        let Some(time) = time.filter(|_| state.member.installing_link().is_some()) else {
            return false;
        };
        let is_delayed = now < *state.install_began.get_or_insert(now) + time;
        if is_delayed {
            self.schedule_member_action(time / 32, member, MemberAction::SnapshotStep);
        }
        is_delayed
    }

    pub(crate) fn snapshot_step(&mut self, member: usize) -> StepResult {
        if self.delay_slow_install(member) {
            return Ok(());
        }
        if self.crash_if_due_at_boundary(member) {
            return Ok(());
        }
        let options = self.snapshot_options();
        let (machine, mut finished) = (&self.machines[member], None);
        let seen = machine
            .host
            .as_ref()
            .filter(|_| machine.installing.is_none())
            .map(|state| state.last_checked_zxid);
        let entry = seen.and_then(|seen| self.unsynced_entry(member, seen));
        let machine = &mut self.machines[member];
        let (disk, dir) = (machine.disk.clone(), machine.dirs.snapshots());
        let forgets = self.options.is_logless_observer(machine.node);
        let Some(state) = &mut machine.host else { return Ok(()) };
        let Some((snapshot, before)) = state.snapshot.take() else { return Ok(()) };
        self.coverage.snapshot_steps_with_writes += u64::from(!forgets && before != machine.tip);
        let (zxid, step) = match snapshot {
            SnapshotProgress::Begun(traversal) if forgets => (traversal.start, Ok(None)),
            SnapshotProgress::Begun(traversal) => {
                let zxid = traversal.start;
                // Only these runs limit the log, and so have interim snapshots.
                if self.options.greedy.is_some() {
                    let plan = state.member.snapshot_plan();
                    state.replacement = InterimReplacement::begin(&disk, &dir, plan).ok();
                }
                let task = SnapshotTask::start(disk, &dir, traversal, options);
                (zxid, task.map(|task| Some(SnapshotProgress::Walking(task))))
            }
            SnapshotProgress::Walking(mut task) => {
                let more = task.encode_next_nodes(&state.shared.0.borrow().tree);
                let next = if more { SnapshotProgress::Walking } else { SnapshotProgress::Walked };
                (task.zxid(), task.write().map(|()| Some(next(task))))
            }
            SnapshotProgress::Walked(task) => {
                let end = SnapshotTask::<FaultyDisk>::end(&state.shared.0.borrow().tree);
                if let Some(record) = state.member.last_unsynced_lsn() {
                    self.coverage.snapshot_waits_for_log += 1;
                    (
                        task.zxid(),
                        Ok(Some(SnapshotProgress::AwaitsLog { task, end, record, entry })),
                    )
                } else {
                    finished = entry;
                    (task.zxid(), task.finish(end).map(|_| None))
                }
            }
            SnapshotProgress::AwaitsLog { task, end, record, entry } => match &state.journal {
                None => (task.zxid(), task.abort().and(Err(storage::Error::Poisoned))),
                Some(journal) if journal.durable() < record => (
                    task.zxid(),
                    Ok(Some(SnapshotProgress::AwaitsLog { task, end, record, entry })),
                ),
                Some(_) => {
                    finished = entry;
                    (task.zxid(), task.finish(end).map(|_| None))
                }
            },
        };
        self.check_snapshot_is_logged(member, finished.filter(|_| step.is_ok()))?;
        self.hash_and_trace("snapshot", zxid.0 as u64, u64::from(step.is_ok()), &[]);
        if matches!(step, Ok(None)) {
            self.replace_interim_snapshots(member, zxid)?;
        }
        if self.machines[member].disk.is_off() {
            self.crash_member(member, true);
            return Ok(());
        }
        self.handle_snapshot_step(member, zxid, step)?;
        self.schedule_follow_up_events(member);
        Ok(())
    }

    /// Lets a new snapshot replace interim ones, and checks that no other snapshot goes, nor a
    /// fallback, nor the start of the history.
    fn replace_interim_snapshots(&mut self, member: usize, zxid: Zxid) -> StepResult {
        let machine = &mut self.machines[member];
        let Some(state) = &mut machine.host else { return Ok(()) };
        let Some(replacement) = state.replacement.take() else { return Ok(()) };
        let dir = machine.dirs.snapshots();
        let list = || storage::list_snapshots(machine.disk.inner(), &dir).unwrap_or_default();
        let before = list();
        // After an error the server continues too, with a file too many.
        let is_finished = replacement.finish(&machine.disk, zxid).is_ok();
        if is_finished && state.member.snapshot_plan().kind != SnapshotKind::Interim {
            state.permanent_snapshots.insert(zxid);
        }
        let after = list();
        for (newer, removed) in before.iter().enumerate().filter(|(_, it)| !after.contains(it)) {
            let is_oldest = newer + 1 == before.len();
            if newer < 2 || is_oldest || state.permanent_snapshots.contains(&removed.zxid) {
                let what = format!("{} has removed {}", machine.node.0, removed.path.display());
                return Err(Violation::new("snapshot.replaced", what));
            }
            self.coverage.interim_removed += 1;
        }
        Ok(())
    }

    pub(crate) fn handle_snapshot_step(
        &mut self,
        member: usize,
        zxid: Zxid,
        step: Result<Option<SnapshotProgress>, storage::Error>,
    ) -> StepResult {
        match step {
            Ok(Some(next)) => {
                let machine = &mut self.machines[member];
                if let Some(state) = &mut machine.host {
                    state.snapshot = Some((next, machine.tip));
                }
                self.schedule_snapshot_step(member);
                Ok(())
            }
            Ok(None) => {
                self.coverage.snapshots += 1;
                self.machines[member].host.iter_mut().for_each(|state| state.install_began = None);
                self.feed_member_input(member, Input::SnapshotTaken { zxid })?;
                self.purge_old_snapshots(member)
            }
            Err(error) => {
                self.coverage.snapshots_failed += 1;
                if let Some(state) = &mut self.machines[member].host {
                    state.snapshot_failed = true;
                }
                self.feed_member_input(
                    member,
                    Input::SnapshotFailed { zxid, reason: error.to_string() },
                )
            }
        }
    }

    pub(crate) fn purge_old_snapshots(&mut self, member: usize) -> StepResult {
        let machine = &self.machines[member];
        if !self.options.purge || machine.host.is_none() {
            return Ok(());
        }
        let purged = storage::purge(&machine.disk, &machine.dirs, 3);
        if machine.disk.is_off() {
            self.crash_member(member, true);
        } else if let Ok(purged) = purged {
            self.coverage.purged += purged.len() as u64;
        }
        Ok(())
    }
}
