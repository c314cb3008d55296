//! An operator who ignores the runbook (`sim members --operator`).
//!
//! The rules of membership (decision 30) must keep one history, whatever this operator does:
//!
//! - In most seeds it writes arbitrary or outdated server lines on any members, switches
//!   `reconfigEnabled`, and requests reconfigurations. When the faults end, it lists all members as
//!   voters in all files, and the ensemble must get there. It must stay there when the operator
//!   finally switches `reconfigEnabled` on.
//! - In the others, a quorum of the members starts without their volumes.
//!
//! Half of the seeds set `quorate.bootstrap=quorum`; see `provisional`.
//!
//! An edit takes effect without a transaction, so the simulator asks the leaders which voters are
//! in effect. A quorum of them must have each decided entry.

use crate::ensemble_faults::DeferredFaultStep;
use crate::events::{Event, StepResult, World};
use crate::machine::SimMachine;
use crate::options::Options;
use base::{NodeId, Rng, Time};
use broadcast::BootstrapPolicy;
use protocol_sim::engines::{InitialMembership, initial_membership};
use sim_kit::checker::{Configuration, Violation};
use sim_kit::fault_schedule::ScheduledFault;
use sim_kit::{Fault, Simulation};
use std::sync::Arc;
use std::time::Duration;
use storage::simulated::DirCrashMode;
use wire::quorum::{CONFIGURATION, Membership, PeerState};

/// What the operator remembers.
#[derive(Default)]
pub(crate) struct RandomOperator {
    /// The server lines that any member has had, including those of dynamic files.
    files: Vec<Membership>,
    /// The machines whose volumes are missing, as they were with them.
    missing: Vec<(usize, SimMachine)>,
    /// The edited server lines with which members have started.
    installed: Vec<Configuration>,
    /// Each set of voters that a leader has had, with the last entry that it had logged then.
    leaders_voters: Vec<(replication::Configuration, i64)>,
    /// The goal of `quorate ensemble change`, while the operator follows that command.
    pub(crate) wanted: Option<Membership>,
    pub(crate) backup: Option<tree::Tree>,
    /// No member starts before this time, because a restore is waiting.
    pub(crate) stopped_until: Time,
}

impl Options {
    /// Replaces the operator who follows the runbook.
    #[must_use]
    pub fn with_random_operator(mut self, seed: u64) -> Options {
        let (rng, duration) = (&mut Rng::new(!seed), self.duration.as_nanos() as u64);
        let Some(ensemble) = &mut self.ensemble else { return self };
        let edits_files = !rng.one_in(4);
        let voters = if edits_files { rng.between(1, 4) } else { *rng.pick(&[3, 3, 5]) };
        let spares = (voters + 1..=5).filter(|_| edits_files).map(NodeId).collect();
        ensemble.setup = InitialMembership { spares, ..InitialMembership::with_voters(voters) };
        ensemble.joiners.clear();
        (ensemble.has_random_operator, ensemble.reconfig) = (true, edits_files);
        (ensemble.heals_only_quorum, ensemble.has_logless_observers) = (false, false);
        let is_planned = |fault| matches!(fault, Fault::EditMembers | Fault::Reconfigure);
        ensemble.scheduled_faults.retain(|scheduled_fault| !is_planned(scheduled_fault.fault));
        let faults: &[Fault] = match edits_files {
            true => &[Fault::WrongFiles, Fault::WrongFiles, Fault::Reconfigure],
            false => &[Fault::MissingVolumes],
        };
        for _ in 0..rng.between(3, 20) {
            let (at, fault) = (Time(rng.below(duration)), *rng.pick(faults));
            ensemble.scheduled_faults.push(ScheduledFault { at, fault, seed: rng.next_u64() });
        }
        ensemble.scheduled_faults.sort_by_key(|scheduled_fault| scheduled_fault.at);
        if rng.one_in(2) {
            ensemble.bootstrap = BootstrapPolicy::Quorum;
        }
        self
    }

    /// Whether the initial files have `quorate.bootstrap=quorum`. They need it if some voters may
    /// never run.
    pub(crate) fn founds_with_quorum(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| {
            ensemble.bootstrap == BootstrapPolicy::Quorum || ensemble.heals_only_quorum
        })
    }

    pub(crate) fn has_random_operator(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| ensemble.has_random_operator)
    }
}

impl SimMachine {
    /// The voters by which the running member counts quorums.
    fn voters_in_effect(&self) -> Option<replication::Configuration> {
        let member = &self.host.as_ref()?.member;
        if let Some(logged) = member.logged_members() {
            return Some(logged.clone());
        }
        let voter = |id: i64| (NodeId(id.cast_unsigned()), [format!("10.0.0.{id}:2888")].into());
        let voters = member.status()?.configuration.voters().map(voter).collect::<Vec<_>>();
        Some(replication::Configuration::new(voters, []).expect("every ensemble has voters"))
    }

    /// Takes the disk of `other`, and returns the site as it was. The clock, the settings and the
    /// firewall belong to the machine, so they stay.
    pub(crate) fn swap_volume(&mut self, mut other: SimMachine) -> SimMachine {
        (other.start_count, other.clock) = (self.start_count, self.clock.clone());
        other.keeper_config = Arc::clone(&self.keeper_config);
        (other.cannot_dial_until, other.can_dial) = (self.cannot_dial_until, self.can_dial.clone());
        std::mem::replace(self, other)
    }
}

impl World {
    /// Whether every initial voter has served, so that the ensemble exists.
    fn has_bootstrapped(&self) -> bool {
        let voters = self.options.ensemble.as_ref().map_or(0, |it| it.setup.voters.len());
        self.machines[..voters].iter().all(|machine| machine.has_served)
    }

    /// Whether the operator has edited any file.
    pub(crate) fn has_wrong_files(&self) -> bool {
        self.machines.iter().any(|machine| machine.file.is_some() || machine.next_file.is_some())
    }

    /// The value of `quorate.bootstrap` in the member's file. Only `never` keeps new servers from
    /// founding an ensemble of their own if their file lists too few of the others.
    pub(crate) fn bootstrap_setting(&self, member: usize) -> BootstrapPolicy {
        let new = self.machines.iter().filter(|machine| !machine.has_served);
        let new_ids = new.map(|machine| machine.node.0.cast_signed());
        if self.machines[member].file.as_ref().is_some_and(|file| file.is_quorum(new_ids)) {
            BootstrapPolicy::Never
        } else if self.options.founds_with_quorum() {
            BootstrapPolicy::Quorum
        } else {
            BootstrapPolicy::All
        }
    }

    /// The configurations that may have taken effect without a transaction.
    pub(crate) fn edited_configurations(&self) -> Vec<Configuration> {
        let planned = self.files.iter().flat_map(|files| &files.edits);
        let first = self.options.initial_configuration().filter(|_| self.has_wrong_files());
        planned.chain(&self.operator.installed).cloned().chain(first).collect()
    }

    /// Records the voters of a leader.
    pub(crate) fn record_leaders_voters(&mut self, member: usize) {
        if !self.options.has_random_operator() || self.options.orders_requests() {
            return;
        }
        let machine = &self.machines[member];
        let Some(voters) = machine.voters_in_effect() else { return };
        match self.operator.leaders_voters.iter_mut().find(|(known, _)| *known == voters) {
            Some((_, last)) => *last = machine.tip.max(*last),
            None => self.operator.leaders_voters.push((voters, machine.tip)),
        }
    }

    /// Checks that the members that have a decided entry are a quorum for the leader that has
    /// proposed it, or for a later one.
    pub(crate) fn check_quorum_of_a_leader(&self, entry: i64, holders: &[usize]) -> StepResult {
        let holders: Vec<NodeId> = holders.iter().map(|at| self.machines[*at].node).collect();
        let recorded = self.operator.leaders_voters.iter().filter(|(_, last)| *last >= entry);
        let leads = |machine: &&SimMachine| {
            let status = machine.host.as_ref().and_then(|state| state.member.status());
            machine.tip >= entry && status.is_some_and(|it| it.role == PeerState::Leading)
        };
        let current = self.machines.iter().filter(leads).filter_map(SimMachine::voters_in_effect);
        let all = recorded.map(|(voters, _)| voters.clone()).chain(current);
        if all.clone().any(|voters| voters.is_quorum(|node| holders.contains(&node))) {
            return Ok(());
        }
        let all: Vec<Vec<NodeId>> = all.map(|voters| voters.voters().collect()).collect();
        let what =
            format!("{entry:#x} is decided, but only {holders:?} have it, no quorum of {all:?}");
        Err(Violation::new("quorum", what))
    }

    /// Writes the same server lines into the files of some members, which reload them or restart.
    /// Or makes those lines the goal of `quorate ensemble change`.
    pub(crate) fn write_wrong_files(&mut self, hold: Duration) -> bool {
        if !self.has_bootstrapped() {
            return false;
        }
        let dynamic = self
            .machines
            .iter()
            .filter_map(|machine| machine.recovered_configurations()[0].clone());
        let first =
            self.options.ensemble.iter().map(|ensemble| initial_membership(&ensemble.setup));
        for file in first.chain(dynamic) {
            if !self.operator.files.contains(&file) {
                self.operator.files.push(file);
            }
        }
        let file = match self.rng.one_in(2) {
            true => self.rng.pick(&self.operator.files).clone(),
            false => self.draw_server_lines(),
        };
        // In a third of the seeds, the operator only follows the command. Most of those seeds have
        // static files.
        let is_careful = self.run.seed.is_multiple_of(3);
        if is_careful && !self.run.seed.is_multiple_of(9) && !self.has_wrong_files() {
            for member in self.listed_members() {
                let lines = self.server_lines(member).expect("it is in an ensemble").own;
                self.restart_with_lines(member, lines.with_version(0), false);
            }
        }
        if is_careful || self.rng.one_in(8) {
            self.begin_member_change(file.with_version(0));
            return true;
        }
        let (reconfig, percent) = (self.rng.one_in(2), *self.rng.pick(&[30, 60, 100, 100]));
        let pause = hold / 4 * self.rng.below(2) as u32;
        for member in 0..self.machines.len() {
            if self.rng.percent(percent) {
                self.machines[member].next_file = Some((file.clone(), reconfig));
                self.machines[member].is_kept_down = false;
                let at = self.draw_between(Duration::ZERO, pause);
                let reloads = !reconfig && self.rng.one_in(2);
                let step =
                    if reloads { DeferredFaultStep::Reload } else { DeferredFaultStep::Restart };
                self.schedule(at, Event::FaultStep(step(member)));
                self.schedule(at, Event::Start { member });
            }
        }
        self.trace_detail(|| {
            format!("the operator writes {:?}, reconfig {reconfig}", file.to_string())
        });
        true
    }

    fn draw_server_lines(&mut self) -> Membership {
        let mut setup = InitialMembership::with_voters(0);
        let (first, percent) = (self.rng.pick(&self.machines).node, *self.rng.pick(&[0, 50, 80]));
        for node in self.machines.iter().map(|machine| machine.node) {
            if node == first || self.rng.percent(percent) {
                setup.voters.push(node);
            } else if self.rng.one_in(2) {
                setup.observers.push(node);
            }
        }
        let file = initial_membership(&setup);
        self.operator.files.push(file.clone());
        file
    }

    /// Puts the operator's latest file in place before a member starts. It replaces the dynamic
    /// file, and gets a line for the member itself if it has none.
    pub(crate) fn install_edited_config(&mut self, member: usize) {
        let machine = &mut self.machines[member];
        let Some((file, reconfig)) = machine.next_file.take() else { return };
        machine.disk.clear_faults();
        let dynamic = machine.dirs.data.join(CONFIGURATION);
        storage::write_text(machine.disk.inner(), &dynamic, None).expect("the disk works");
        Arc::make_mut(&mut machine.keeper_config).reconfig_enabled = reconfig;
        let id = machine.node.0;
        machine.file = Some(if file.server(id.cast_signed()).is_some() {
            file
        } else {
            let role = self.rng.pick(&["participant", "observer"]);
            let text =
                format!("server.{id}=10.0.0.{id}:2888:3888:{role}\n{}", file.with_version(0));
            Membership::of_text(text.as_bytes(), false).expect("a valid line was added")
        });
        let installed = machine.file.as_ref().map(ToString::to_string);
        self.operator.installed.extend(installed.and_then(|text| Configuration::parse(&text)));
    }

    /// The member that keeps its volume, if the others can lose theirs now.
    pub(crate) fn choose_survivor(&self) -> Option<usize> {
        let is_whole = self.members_with_intact_disks().len() == self.machines.len()
            && self.machines.iter().all(SimMachine::serves_and_votes);
        let is_latest = |member: &usize| {
            let (own, mut all) = (&self.machines[*member], self.machines.iter());
            own.has_durable_entry(&self.logged_history, self.logged_history.last_decided_key())
                && all.all(|machine| machine.epochs.durable.0 <= own.epochs.durable.0)
        };
        // Totem has no leader, so any of its members may be the survivor.
        let may_lead = |member: &usize| self.options.is_totem() || self.leader() == Some(*member);
        (0..self.machines.len()).filter(may_lead).find(is_latest).filter(|_| is_whole)
    }

    /// Stops all members, and starts all but the leader on empty disks. The leader starts later.
    /// The members then wait until the volumes are back.
    pub(crate) fn lose_volumes(&mut self, hold: Duration) -> bool {
        let Some(survivor) = self.choose_survivor() else { return false };
        for member in 0..self.machines.len() {
            self.crash_member(member, true);
            if member == survivor {
                continue;
            }
            let machine = &mut self.machines[member];
            let (dirs, keeper) = (machine.dirs.clone(), (*machine.keeper_config).clone());
            let mut empty = SimMachine::new(machine.node, DirCrashMode::Ordered, dirs, keeper);
            (empty.has_lost_disk, empty.has_served) = (true, true);
            empty.lost_log_ends = [&machine.lost_log_ends[..], &[machine.durable]].concat();
            let own = machine.swap_volume(empty);
            self.operator.missing.push((member, own));
        }
        self.machines[survivor].is_kept_down = true;
        self.schedule(hold, Event::FaultStep(DeferredFaultStep::StartSurvivor(survivor)));
        self.schedule(hold * 2, Event::FaultStep(DeferredFaultStep::ReturnVolumes));
        true
    }

    /// Gives the members their missing volumes back.
    pub(crate) fn restore_missing_volumes(&mut self) {
        for (member, own) in std::mem::take(&mut self.operator.missing) {
            self.crash_member(member, false);
            self.machines[member].swap_volume(own);
        }
    }

    /// Undoes all mistakes: the volumes are back, and all files list all members as voters.
    pub(crate) fn correct_mistakes(&mut self) {
        self.restore_missing_volumes();
        let all_voters = self.all_as_voters();
        let is_founded = self.has_bootstrapped();
        let (Some(ensemble), Some(files)) = (&mut self.options.ensemble, &mut self.files) else {
            return;
        };
        if ensemble.reconfig && is_founded {
            ensemble.reconfig = false;
            files.setup = all_voters;
            files.edits.extend(Configuration::parse(&initial_membership(&files.setup).to_string()));
            self.restart_with_all_voters(false);
        }
        self.run_listed_members();
    }

    /// Switches `reconfigEnabled` on, if the operator has corrected the files and has not done that
    /// yet. Returns whether it did.
    pub(crate) fn enable_reconfig(&mut self) -> bool {
        let is_due = self.has_wrong_files() && !self.machines[0].keeper_config.reconfig_enabled;
        if is_due {
            self.restart_with_all_voters(true);
        }
        is_due
    }

    fn all_as_voters(&self) -> InitialMembership {
        let voters = self.machines.iter().map(|machine| machine.node).collect();
        InitialMembership { voters, ..InitialMembership::with_voters(0) }
    }

    fn restart_with_all_voters(&mut self, reconfig: bool) {
        let file = initial_membership(&self.all_as_voters());
        for member in 0..self.machines.len() {
            self.machines[member].next_file = Some((file.clone(), reconfig));
            self.crash_member(member, false);
        }
    }
}
