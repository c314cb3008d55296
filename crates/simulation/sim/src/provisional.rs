//! Missing volumes with `quorate.bootstrap=quorum` (decision 30).
//!
//! The empty members found a second, provisional ensemble. A `World` follows one history, so that
//! ensemble runs in a world of its own, with its own clients and all the usual checks. The two
//! worlds share only the survivor's disk, and no time passes in the first one meanwhile.
//!
//! Once the survivor starts, the founders must stop serving, and must stay stopped after a restart.
//! The survivor must not join them. Then the volumes are back, and the first ensemble must resume.

use crate::events::{StepResult, World};
use crate::machine::SimMachine;
use crate::report::RareCase;
use node::Output;
use sim_kit::checker::Violation;
use sim_kit::{Fault, RunContext, Simulation};
use std::sync::Arc;
use std::time::Duration;

impl World {
    /// Stops all members, and runs all but one of them on empty disks, if that is possible now.
    pub(crate) fn found_second_ensemble(&mut self) -> StepResult {
        let is_due = self.logged_history.last_decided_key() > 0
            && self.coverage.count(RareCase::ProvisionalEnsembleStopped) < FOUNDINGS_MAX;
        let Some(survivor) = self.choose_survivor().filter(|_| is_due) else { return Ok(()) };
        let fault = Fault::MissingVolumes;
        self.run.trace.record(self.now, || sim_kit::Event::Fault { fault, member: survivor });
        *self.coverage.faults.entry(fault).or_default() += 1;
        (0..self.machines.len()).for_each(|member| self.crash_member(member, true));
        let mut second = self.world_with_only(survivor);
        // An observer could not show a second timeline.
        let shares_trace = !self.run.trace.is_observed();
        if shares_trace {
            second.run.trace = std::mem::take(&mut self.run.trace);
        }
        let result = second.run_provisional_ensemble(survivor);
        if shares_trace {
            self.run.trace = second.run.trace;
        }
        self.hash_and_trace("volumes are back", second.hash, 0, &[]);
        result.map(|()| self.coverage.reach(RareCase::ProvisionalEnsembleStopped))
    }

    /// A world without faults, in which only `survivor` has its disk, and is still down.
    fn world_with_only(&mut self, survivor: usize) -> World {
        let mut options = self.options.clone();
        options.clients = 1;
        options.bulk = false;
        if let Some(ensemble) = &mut options.ensemble {
            ensemble.scheduled_faults.clear();
            ensemble.has_slow_transfers = false;
        }
        let mut world = World::new(RunContext::new(self.rng.next_u64()), options);
        let machine = &mut world.machines[survivor];
        machine.disk = self.machines[survivor].disk.clone();
        machine.keeper_config = Arc::clone(&self.machines[survivor].keeper_config);
        machine.has_other_history = true;
        machine.is_kept_down = true;
        world.healed_members.retain(|member| *member != survivor);
        crate::add_clients(&mut world);
        world
    }

    fn run_provisional_ensemble(&mut self, survivor: usize) -> StepResult {
        let founders = self.healed_members.clone();
        let is_founded = |world: &World| founders.iter().all(|it| world.machines[*it].serves());
        let serves = |world: &World| world.machines.iter().any(SimMachine::serves);
        let timeout = self.options.failure_detection_max();
        self.run_until("the empty members found no ensemble", |world| {
            is_founded(world) && world.logged_history.last_decided_key() > 0
        })?;
        if self.rng.one_in(2) {
            founders.iter().for_each(|member| self.crash_member(*member, true));
            self.run_until("the provisional ensemble does not restart", is_founded)?;
        }
        self.machines[survivor].is_kept_down = false;
        self.start_member(survivor)?;
        self.run_until("the founders serve beside an older history", |world| !serves(world))?;
        self.run_until("no member reports the two histories", |world| {
            world.coverage.count(RareCase::TwoHistoriesReported) > 0
        })?;
        self.run_for(timeout)?;
        self.machines[survivor].is_kept_down = self.rng.one_in(2);
        let has_resumed = serves(self);
        (0..self.machines.len()).for_each(|member| self.crash_member(member, true));
        if has_resumed || self.happens_within(timeout + RESTART_TIME, serves)? {
            let what = "the founders serve again, although they have met an older history";
            return Err(Violation::new("provisional", what));
        }
        self.crash_member(survivor, true);
        self.check_client_history()
    }

    fn run_until(&mut self, failure: &str, holds: impl Fn(&World) -> bool) -> StepResult {
        let has_happened = self.happens_within(self.options.convergence_time_max(), holds)?;
        if has_happened { Ok(()) } else { Err(Violation::new("provisional", failure)) }
    }

    fn happens_within(
        &mut self,
        time: Duration,
        holds: impl Fn(&World) -> bool,
    ) -> Result<bool, Violation> {
        let until = self.now + time;
        while !holds(self) && self.run_next_event(until)? {}
        Ok(holds(self))
    }

    /// Checks that a survivor neither serves nor changes its log among the founders.
    pub(crate) fn check_other_history_is_kept(&self, member: usize, out: &[Output]) -> StepResult {
        let changes_log = |output: &Output| {
            matches!(
                output,
                Output::Append { .. }
                    | Output::Slot { .. }
                    | Output::Truncate { .. }
                    | Output::Cut { .. }
                    | Output::BeginInstall { .. }
            )
        };
        let machine = &self.machines[member];
        if machine.has_other_history && (machine.serves() || out.iter().any(changes_log)) {
            let what = format!("member {} joins an ensemble with another history", machine.node.0);
            return Err(Violation::new("provisional", what));
        }
        Ok(())
    }
}

/// The most provisional ensembles in one run. Further ones would cost time, and differ little.
const FOUNDINGS_MAX: u64 = 2;
/// The time within which a crashed member has started again.
const RESTART_TIME: Duration = Duration::from_millis(1200);
