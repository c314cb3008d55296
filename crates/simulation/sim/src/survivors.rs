//! Checks the advice of `quorate recover`: of two survivors, the one with the higher rank has every
//! decided transaction that the other has.

use crate::ensemble::Engine;
use crate::events::{StepResult, World};
use crate::machine::SimMachine;
use crate::options::Options;
use broadcast::EngineKind;
use node::migration::{EngineDirs, EngineMigration, SurvivorData};
use protocol_sim::engines::initial_membership;
use sim_kit::checker::Violation;
use std::cmp::Ordering;
use std::sync::Arc;
use storage::DataDirs;

impl World {
    /// Ranks the members' disks as if the ensemble had lost its quorum now.
    pub(crate) fn check_survivors(&mut self) -> StepResult {
        let decided = self.logged_history.last_decided_key();
        let is_still = |machine: &&SimMachine| {
            !machine.has_lost_disk
                && machine.installing.is_none()
                && machine.tip_before_truncation.is_none()
        };
        let read = |machine| Some((machine, self.read_survivor_state(machine)?));
        let survivors: Vec<(&SimMachine, SurvivorData)> =
            self.machines.iter().filter(is_still).filter_map(read).collect();
        let holders = survivors
            .iter()
            .filter(|(machine, _)| machine.has_durable_entry(&self.logged_history, decided));
        let mut compared = 0;
        for (holder, held) in holders {
            for (machine, survivor) in &survivors {
                // With Totem, the simulator knows only what a member has executed.
                let has_all = match self.options.orders_requests() {
                    true => self.snapshot_last_key(survivor.summary().zxid) >= decided,
                    false => self.logged_history.is_in_history(decided, machine.tip),
                };
                if !has_all && survivor.rank().compare(&held.rank()) != Some(Ordering::Less) {
                    let (id, rank, other) = (holder.node.0, survivor.rank(), held.rank());
                    let what = format!("{rank} lacks {decided:#x}, which {id} has with {other}");
                    return Err(Violation::new("survivor", what));
                }
                compared += u64::from(!has_all);
            }
        }
        self.coverage.ranked_survivors += compared;
        Ok(())
    }

    /// What `quorate recover --check` reads; `None` if the member has no complete data.
    fn read_survivor_state(&self, machine: &SimMachine) -> Option<SurvivorData> {
        let (migration, engine) = self.offline_tool(machine)?;
        let survivor = migration.survivor(&machine.disk.inner().fork(), engine).ok();
        survivor.filter(|survivor| !survivor.is_incomplete())
    }

    /// What `quorate recover` and `quorate restore` take from a member's configuration.
    pub(crate) fn offline_tool(
        &self,
        machine: &SimMachine,
    ) -> Option<(EngineMigration, EngineKind)> {
        let ensemble = self.options.ensemble.as_ref()?;
        let migration = EngineMigration {
            dirs: all_dirs(),
            me: machine.node,
            cluster: [1; 16],
            initial: initial_membership(&ensemble.setup),
            recovery: self.options.recovery_options(),
            tree: tree::Config { digest: true, owners: machine.keeper_config.owners },
            keeper: Arc::clone(&machine.keeper_config),
            snapshot: self.snapshot_options(),
            journal: self.options.journal_options(),
        };
        Some((migration, ensemble.engine.kind()?))
    }
}

impl Options {
    /// The directories of a member's data. They are those of a real server only if the operator
    /// reads them.
    pub(crate) fn dirs(&self) -> DataDirs {
        let ensemble =
            self.ensemble.as_ref().filter(|it| it.has_random_operator || it.has_restores);
        let engine = ensemble.and_then(|ensemble| ensemble.engine.kind());
        engine.map_or(all_dirs().member, |engine| all_dirs().of(engine))
    }
}

impl Engine {
    /// `None` for an engine that is not part of the product.
    fn kind(&self) -> Option<EngineKind> {
        match self {
            Engine::Zab => Some(EngineKind::Zab),
            Engine::Raft(_) => Some(EngineKind::Raft),
            Engine::Paxos(_) => Some(EngineKind::Paxos),
            Engine::Totem(_) => Some(EngineKind::Totem),
            Engine::Other(_) => None,
        }
    }
}

fn all_dirs() -> EngineDirs {
    EngineDirs { member: DataDirs::single("/data") }
}
