//! The operator restores a backup on all members, while the clients keep running (`sim recipes
//! --operator`).
//!
//! The lock program's checks span the restore: no two clients hold a lock, and no fencing token is
//! lower than an earlier one. The logged history starts again at the restored state, and refuses
//! any zxid that is not above all earlier ones. The epoch is chosen and checked by the command's
//! own [`RestoreEpochRule`].

use crate::ensemble_faults::DeferredFaultStep;
use crate::events::{Event, StepResult, World};
use crate::machine::SimMachine;
use crate::options::Options;
use crate::report::RareCase;
use base::{WallTime, Zxid};
use node::migration::{RestoreEpochRule, RestoreOrigin};
use sim_kit::Fault;
use sim_kit::checker::Violation;
use storage::simulated::DirCrashMode;
use tree::{Tree, TreeBuilder};

impl Options {
    /// Lets the operator take a backup, and restore it twice.
    #[must_use]
    pub fn with_restores(mut self) -> Options {
        if let Some(ensemble) = &mut self.ensemble {
            ensemble.has_restores = true;
            ensemble.has_logless_observers = false;
            ensemble.reconfig = false;
            ensemble.joiners.clear();
            ensemble
                .scheduled_faults
                .retain(|it| !matches!(it.fault, Fault::EditMembers | Fault::Reconfigure));
        }
        self.duration += self.restore_wait() * 2;
        self
    }

    fn restore_wait(&self) -> std::time::Duration {
        self.limited_keeper_config(base::NodeId(1)).session_timeout_max
    }

    pub(crate) fn has_restores(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| ensemble.has_restores)
    }
}

impl World {
    pub(crate) fn schedule_restores(&mut self) {
        if self.options.has_restores() {
            let quarter = (self.options.duration - self.options.restore_wait() * 2) / 4;
            self.schedule_at(self.now + quarter, Event::FaultStep(DeferredFaultStep::BackUp));
            for at in [quarter * 2, quarter * 3 + self.options.restore_wait()] {
                self.schedule_at(self.now + at, Event::FaultStep(DeferredFaultStep::Restore));
            }
        }
    }

    pub(crate) fn take_backup(&mut self) {
        let serving = self.machines.iter().find(|machine| machine.serves());
        self.operator.backup = serving.and_then(|machine| {
            Some(copy_tree(&machine.host.as_ref()?.shared.0.borrow().tree, machine))
        });
    }

    /// Stops all members, and restores them on their old disks or on new ones. They start after the
    /// longest session timeout, for which the command waits.
    pub(crate) fn restore_backup(&mut self) -> StepResult {
        let Some(backup) = self.operator.backup.take() else { return Ok(()) };
        self.check_client_history()?;
        let now = self.restore_command_time();
        let epoch = choose_epoch(backup.last_zxid(), now)?;
        let origin =
            RestoreOrigin { epoch, identity: self.rng.next_u64(), time: self.wall_time(0) };
        self.operator.stopped_until = self.now + self.options.restore_wait();
        for member in self.listed_members() {
            self.crash_member(member, false);
            let machine = &mut self.machines[member];
            let (dirs, keeper) = (machine.dirs.clone(), (*machine.keeper_config).clone());
            let old = machine.swap_volume(SimMachine::new(
                machine.node,
                DirCrashMode::Ordered,
                dirs,
                keeper,
            ));
            machine.wall_offset = old.wall_offset;
            if self.rng.one_in(2) {
                machine.disk = old.disk;
                machine.disk.clear_faults();
            }
            let (random, machine) = (self.rng.next_u64(), &self.machines[member]);
            let (migration, engine) = self.offline_tool(machine).expect("a product's engine");
            storage::make_dir(machine.disk.inner(), &migration.dirs.member.data)
                .expect("the disk works");
            let old_epoch = migration.dirs.latest_epoch(machine.disk.inner());
            let rule = RestoreEpochRule::new(backup.last_zxid(), BACKUP_TIME, old_epoch);
            rule.check(epoch).map_err(refusal)?;
            let restored = migration.restore(
                machine.disk.inner(),
                (engine, &origin),
                copy_tree(&backup, machine),
                random,
            );
            restored.map_err(refusal)?;
            if !self.options.has_journal() {
                let epochs = &mut self.machines[member].epochs;
                epochs.durable = (epoch.into(), epoch.into());
                epochs.written = (epoch.into(), 0);
            }
            self.schedule_at(self.operator.stopped_until, Event::Start { member });
        }
        self.operator.backup = Some(backup);
        self.coverage.reach(RareCase::Restored);
        self.forget_history(origin.first_zxid())
    }

    /// The clock from which a restore takes its epoch. It must outrun the elections, and simulated
    /// ones are much more frequent than real ones.
    fn restore_command_time(&self) -> WallTime {
        let elapsed_ms = self.now.as_millis() as i64 * RESTORE_CLOCK_SPEED;
        WallTime(BACKUP_TIME.0 + elapsed_ms)
    }

    fn forget_history(&mut self, first: Zxid) -> StepResult {
        self.ended_sessions.extend(self.logged_history.opened_sessions());
        self.pending_requests = Default::default();
        self.logged_history.restart_at(first)
    }
}

/// Chooses the epoch as the command does on a member with a new disk.
fn choose_epoch(backup: Zxid, now: WallTime) -> Result<u32, Violation> {
    let (epoch, _) =
        RestoreEpochRule::new(backup, BACKUP_TIME, 0).choose(None, now).map_err(refusal)?;
    Ok(epoch)
}

fn refusal(reason: impl ToString) -> Violation {
    Violation::new("restore", reason.to_string())
}

/// Copies a tree as a backup does.
fn copy_tree(tree: &Tree, machine: &SimMachine) -> Tree {
    let mut walk = tree.begin_exact_walk();
    let mut copy =
        TreeBuilder::new(tree::Config { digest: true, owners: machine.keeper_config.owners });
    walk.sessions.iter().for_each(|(session, timeout)| copy.session(*session, *timeout));
    walk.acls.iter().for_each(|(id, list)| copy.acl(*id, list.to_vec()));
    while tree.walk_next(&mut walk, usize::MAX, &mut |node| {
        copy.node(&node).expect("a walk lists parents first")
    }) {}
    copy.finish(walk.start).expect("a walk lists the root")
}

/// The time of the backup, on the clock of the restore command.
const BACKUP_TIME: WallTime = WallTime(0);
/// How many times faster than the simulated time the clock of the restore command runs.
const RESTORE_CLOCK_SPEED: i64 = 100;
