//! Takes snapshots of a running member in steps, and then purges old snapshots. The member keeps
//! serving between the steps.

use crate::events::{Action, Step, World};
use crate::power::PoweredDisk;
use base::{Lsn, Zxid};
use node::{End, Input, SnapshotTask};
use std::time::Duration;
use tree::Walk;

/// A snapshot in progress.
pub(crate) enum Snapshot {
    Begun(Walk),
    Walking(SnapshotTask<PoweredDisk>),
    Walked(SnapshotTask<PoweredDisk>),
    /// It waits until the member's record is durable. `entry` is the simulator's own view of that.
    AwaitsLog {
        task: SnapshotTask<PoweredDisk>,
        end: End,
        record: Lsn,
        entry: Option<i64>,
    },
}

impl World {
    pub(crate) fn snapshot_soon(&mut self, member: usize) {
        let mean = if self.rng.one_in(3) { 200 } else { 10 };
        let delay = self.around(Duration::from_millis(mean));
        self.schedule_act(delay, member, Action::SnapshotStep);
    }

    pub(crate) fn snapshot_step(&mut self, member: usize) -> Step {
        if self.boundary(member) {
            return Ok(());
        }
        let options = self.snapshot_options();
        let (site, mut finished) = (&self.sites[member], None);
        let seen = site.host.as_ref().filter(|_| site.installing.is_none()).map(|host| host.seen);
        let entry = seen.and_then(|seen| self.unsynced_entry(member, seen));
        let site = &mut self.sites[member];
        let (disk, dir) = (site.disk.clone(), site.dirs.snapshots());
        let forgets = self.options.forgets(site.node);
        let Some(host) = &mut site.host else { return Ok(()) };
        let Some((snapshot, before)) = host.snapshot.take() else { return Ok(()) };
        self.reached.snapshot_steps_with_writes += u64::from(!forgets && before != site.tip);
        let (zxid, step) = match snapshot {
            Snapshot::Begun(walk) if forgets => (walk.start, Ok(None)),
            Snapshot::Begun(walk) => {
                let zxid = walk.start;
                let task = SnapshotTask::start(disk, &dir, walk, options);
                (zxid, task.map(|task| Some(Snapshot::Walking(task))))
            }
            Snapshot::Walking(mut task) => {
                let more = task.look(&host.shared.0.borrow().tree);
                let next = if more { Snapshot::Walking } else { Snapshot::Walked };
                (task.zxid(), task.write().map(|()| Some(next(task))))
            }
            Snapshot::Walked(task) => {
                let end = SnapshotTask::<PoweredDisk>::end(&host.shared.0.borrow().tree);
                if let Some(record) = host.member.unsynced_record() {
                    self.reached.snapshot_waits_for_log += 1;
                    (task.zxid(), Ok(Some(Snapshot::AwaitsLog { task, end, record, entry })))
                } else {
                    finished = entry;
                    (task.zxid(), task.finish(end).map(|_| None))
                }
            }
            Snapshot::AwaitsLog { task, end, record, entry } => match &host.journal {
                None => (task.zxid(), task.abort().and(Err(storage::Error::Poisoned))),
                Some(journal) if journal.durable() < record => {
                    (task.zxid(), Ok(Some(Snapshot::AwaitsLog { task, end, record, entry })))
                }
                Some(_) => {
                    finished = entry;
                    (task.zxid(), task.finish(end).map(|_| None))
                }
            },
        };
        self.check_snapshot_end(member, finished.filter(|_| step.is_ok()))?;
        self.note("snapshot", zxid.0 as u64, u64::from(step.is_ok()), &[]);
        if self.sites[member].disk.is_off() {
            self.crash(member, true);
            return Ok(());
        }
        self.handle_snapshot_step(member, zxid, step)?;
        self.schedule_next(member);
        Ok(())
    }

    pub(crate) fn handle_snapshot_step(
        &mut self,
        member: usize,
        zxid: Zxid,
        step: Result<Option<Snapshot>, storage::Error>,
    ) -> Step {
        match step {
            Ok(Some(next)) => {
                let site = &mut self.sites[member];
                if let Some(host) = &mut site.host {
                    host.snapshot = Some((next, site.tip));
                }
                self.snapshot_soon(member);
                Ok(())
            }
            Ok(None) => {
                self.reached.snapshots += 1;
                self.handle(member, Input::SnapshotTaken { zxid })?;
                self.purge(member)
            }
            Err(error) => {
                self.reached.snapshots_failed += 1;
                if let Some(host) = &mut self.sites[member].host {
                    host.snapshot_failed = true;
                }
                self.handle(member, Input::SnapshotFailed { zxid, reason: error.to_string() })
            }
        }
    }

    pub(crate) fn purge(&mut self, member: usize) -> Step {
        let site = &self.sites[member];
        if !self.options.purge || site.host.is_none() {
            return Ok(());
        }
        let purged = storage::purge(&site.disk, &site.dirs, 3);
        if site.disk.is_off() {
            self.crash(member, true);
        } else if let Ok(purged) = purged {
            self.reached.purged += purged.len() as u64;
        }
        Ok(())
    }
}
