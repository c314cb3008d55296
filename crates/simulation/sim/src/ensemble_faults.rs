//! Injects the planned faults of an ensemble, and ends them.

use crate::events::{Event, StepResult, World};
use base::Rng;
use sim_kit::distributions::log_uniform;
use sim_kit::{Command, Fault, Simulation};
use std::time::Duration;

/// A deferred step of a fault, usually the one that ends it.
#[derive(Clone, Debug)]
pub(crate) enum DeferredFaultStep {
    Command(Command),
    /// A member is notified of its shutdown, so that it can transfer leadership.
    AnnounceShutdown(usize),
    /// A member is stopped and started again.
    Restart(usize),
    /// A member is paused again for this duration.
    PauseAgain(usize, Duration),
    /// The only member that has its volume starts.
    StartSurvivor(usize),
    ReturnVolumes,
    /// The next step of `quorate ensemble change`.
    ChangeMembers,
    /// A member reloads the lines that the operator has written.
    Reload(usize),
    BackUp,
    Restore,
}

impl World {
    /// Injects a planned fault. All details are drawn from the fault's own seed, so the fault stays
    /// the same when other faults are left out.
    pub(crate) fn inject_scheduled_fault(&mut self, index: usize) -> StepResult {
        let planned = self.options.scheduled_faults().get(index).copied();
        let Some(strike) = planned.filter(|_| !self.healed) else { return Ok(()) };
        if matches!(strike.fault, Fault::WrongFiles | Fault::MissingVolumes) {
            self.check_survivors()?;
        }
        let outer = std::mem::replace(&mut self.rng, Rng::new(strike.seed));
        let member = self.rng.below(self.machines.len() as u64) as usize;
        if strike.fault == Fault::MissingVolumes && self.options.founds_with_quorum() {
            self.found_second_ensemble()?;
        } else {
            self.inject_if_possible(member, strike.fault);
        }
        self.rng = outer;
        Ok(())
    }

    /// Injects a fault that applies only to ensembles. Returns whether it was possible now.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the kit implements the others")]
    pub(crate) fn inject_ensemble_fault(
        &mut self,
        member: usize,
        fault: Fault,
        lasts: Option<Duration>,
    ) -> bool {
        let timeout = self.options.net_config().loss_detection_time;
        let unit = timeout.as_nanos() as u64;
        let drawn = Duration::from_nanos(log_uniform(&mut self.rng, unit / 10, unit * 10));
        let hold = lasts.unwrap_or(drawn);
        match fault {
            Fault::LinkReset => return self.break_connections(),
            Fault::LeaderBoundary => {
                let Some(leader) = self.leader() else { return false };
                self.machines[leader].boundaries_until_crash = Some(self.rng.below(40));
            }
            Fault::RollingRestart => self.schedule_rolling_restart(hold),
            Fault::MassRestart => self.crash_all(timeout),
            Fault::Reconfigure => return self.request_random_reconfig(),
            Fault::ChangeSetting => self.change_setting(hold),
            Fault::EditMembers => return self.edit_members(hold),
            Fault::WrongFiles => return self.write_wrong_files(hold),
            Fault::MissingVolumes => return self.lose_volumes(hold),
            Fault::Diverge => return self.make_tree_diverge(member),
            Fault::ClockSkew => self.skew_clock(member),
            Fault::OneWayDial => return self.restart_behind_firewall(member, hold),
            Fault::SlowMember => self.slow_down_member(member),
            // If `lasts` is set, the call came from `sim-kit`, which does not implement this fault.
            // Do not pass the fault back to it.
            _ => return lasts.is_none() && self.inject_sim_kit_fault(fault, member, hold),
        }
        true
    }

    /// Injects a fault that `sim-kit` implements, using this simulation's random generator.
    pub(crate) fn inject_sim_kit_fault(
        &mut self,
        fault: Fault,
        member: usize,
        hold: Duration,
    ) -> bool {
        let mut rng = self.rng.clone();
        let is_done = self.inject(fault, member, hold, &mut rng);
        self.rng = rng;
        is_done.expect("commands for links and clocks run no member")
    }

    fn break_connections(&mut self) -> bool {
        let ids = self.net.connection_ids();
        if ids.is_empty() {
            return false;
        }
        let (one, all) = (*self.rng.pick(&ids), self.rng.one_in(4));
        for id in ids {
            if id == one || (all && self.rng.one_in(2)) {
                self.net.break_conn(self.now, id, &mut self.rng);
            }
        }
        self.schedule_net_events();
        true
    }

    pub(crate) fn schedule_rolling_restart(&mut self, hold: Duration) {
        for member in 0..self.machines.len() {
            let mut at = hold * member as u32;
            if self.options.has_journal() {
                self.schedule(at, Event::FaultStep(DeferredFaultStep::AnnounceShutdown(member)));
                at += Duration::from_micros(self.rng.between(0, 20_000));
            }
            self.schedule(at, Event::FaultStep(DeferredFaultStep::Restart(member)));
        }
    }

    fn crash_all(&mut self, timeout: Duration) {
        let together = self.rng.one_in(2);
        for member in 0..self.machines.len() {
            if together {
                self.crash_member(member, true);
            } else {
                let at = self.draw_between(Duration::ZERO, timeout);
                self.schedule(at, Event::FaultStep(DeferredFaultStep::Restart(member)));
            }
        }
    }

    pub(crate) fn set_clock_rate(&mut self, member: usize, rate: u64) {
        let now = self.now;
        self.machines[member].clock.set_rate(now, rate);
        self.wake_for_deadline(member);
    }

    pub(crate) fn continue_fault(&mut self, step: DeferredFaultStep) -> StepResult {
        if self.healed {
            return Ok(()); // all faults have ended already
        }
        match step {
            DeferredFaultStep::Command(command) => return self.apply(command).map(drop),
            // A real server does the same on shutdown. With some engines a leader then transfers
            // leadership.
            DeferredFaultStep::AnnounceShutdown(member) => {
                self.feed_member_input(member, node::Input::Leaving)?;
                self.schedule_follow_up_events(member);
            }
            DeferredFaultStep::StartSurvivor(member) => {
                self.machines[member].is_kept_down = false;
                return self.start_member(member);
            }
            DeferredFaultStep::ChangeMembers => return self.continue_member_change(),
            DeferredFaultStep::Reload(member) => {
                if let Some((lines, _)) = self.machines[member].next_file.take_if(|it| !it.1) {
                    return self.reload_lines(member, lines);
                }
            }
            DeferredFaultStep::BackUp => self.take_backup(),
            DeferredFaultStep::Restore => return self.restore_backup(),
            DeferredFaultStep::ReturnVolumes => self.restore_missing_volumes(),
            DeferredFaultStep::PauseAgain(member, pause) => self.pause_repeatedly(member, pause),
            DeferredFaultStep::Restart(member) => {
                let power = self.rng.one_in(2);
                self.crash_member(member, power);
            }
        }
        Ok(())
    }
}
