//! An operator who follows `quorate ensemble change`, while other faults happen.
//!
//! The random operator sets a goal, and takes one step at a time, as the command's planner names
//! it. A member's address follows from its id here, so the goals replace members and do not move them.

use crate::ensemble_faults::DeferredFaultStep;
use crate::events::{Event, StepResult, World};
use crate::machine::SimMachine;
use crate::reconfigure::server_line;
use crate::report::RareCase;
use node::member_change::{EnsembleState, RunningMember, Step};
use sim_kit::checker::{Op, RequestedReconfig};
use std::time::Duration;
use wire::quorum::{Membership, PeerState, PeerType};

impl World {
    /// Makes these lines the goal. The operator usually finishes a change in progress instead.
    pub(crate) fn begin_member_change(&mut self, wanted: Membership) {
        if self.operator.wanted.is_some() && !self.rng.one_in(4) {
            return;
        }
        self.trace_detail(|| format!("the operator wants {:?}", wanted.to_string()));
        if self.operator.wanted.replace(wanted).is_none() {
            self.schedule(Duration::ZERO, Event::FaultStep(DeferredFaultStep::ChangeMembers));
        }
    }

    pub(crate) fn continue_member_change(&mut self) -> StepResult {
        let Some(wanted) = self.operator.wanted.clone() else { return Ok(()) };
        let state = self.reported_state();
        let step = state.as_ref().map_or(Step::AwaitLeader, |state| state.next_step(&wanted));
        let is_dynamic = state.is_some_and(|state| state.is_dynamic);
        self.trace_detail(|| format!("the operator's step: {step:?}"));
        let reconfig = RequestedReconfig { version: -1, ..RequestedReconfig::default() };
        match step {
            Step::Done => {
                self.coverage.reach(RareCase::MembersChanged);
                self.operator.wanted = None;
                return Ok(());
            }
            Step::AwaitLeader | Step::AwaitMember(_) => {}
            Step::Start(id, lines) => self.restart_with_lines(self.index_of(id), lines, is_dynamic),
            Step::Reload(id, lines) => self.reload_lines(self.index_of(id), lines)?,
            Step::Stop(id) => {
                let member = self.index_of(id);
                self.machines[member].is_kept_down = true;
                self.crash_member(member, false);
            }
            Step::Add(server) => {
                let joining =
                    vec![server_line(server.id(), server.role() == PeerType::Participant)];
                self.request_when_idle(RequestedReconfig { joining, ..reconfig });
            }
            Step::Remove(id) => {
                self.request_when_idle(RequestedReconfig { leaving: vec![id], ..reconfig })
            }
        }
        let pause = self.draw_between(Duration::from_millis(10), Duration::from_millis(60));
        self.schedule(pause, Event::FaultStep(DeferredFaultStep::ChangeMembers));
        Ok(())
    }

    /// What the command would learn from the members; `None` if it would take no step.
    fn reported_state(&self) -> Option<EnsembleState> {
        let status = |machine: &SimMachine| machine.host.as_ref()?.member.status();
        let leads = |it: &&SimMachine| {
            status(it).is_some_and(|it| it.serving && it.role == PeerState::Leading)
        };
        let [leader] = self.machines.iter().filter(leads).collect::<Vec<_>>()[..] else {
            return None;
        };
        let is_dynamic = leader.keeper_config.reconfig_enabled;
        let running = self.machines.iter().enumerate().filter(|(_, it)| it.host.is_some());
        let running = running.map(|(member, machine)| {
            let lines = self
                .server_lines(member)
                .filter(|_| machine.keeper_config.reconfig_enabled == is_dynamic)?
                .own;
            Some(RunningMember {
                id: machine.node.0.cast_signed(),
                lines,
                is_ready: machine.serves(),
            })
        });
        Some(EnsembleState {
            members: status(leader)?.configuration,
            leader: leader.node.0.cast_signed(),
            running: running.collect::<Option<_>>()?,
            is_dynamic,
            is_zab: !self.options.has_journal(),
        })
    }

    pub(crate) fn restart_with_lines(
        &mut self,
        member: usize,
        lines: Membership,
        is_dynamic: bool,
    ) {
        self.machines[member].next_file = Some((lines, is_dynamic));
        self.machines[member].is_kept_down = false;
        self.crash_member(member, false);
        self.schedule(Duration::ZERO, Event::Start { member });
    }

    /// Edits a member's file, and lets it reload the lines. If it refuses, it is restarted.
    pub(crate) fn reload_lines(&mut self, member: usize, lines: Membership) -> StepResult {
        let machine = &mut self.machines[member];
        if !machine.serves()
            || machine.keeper_config.reconfig_enabled
            || self.now < machine.paused_until
        {
            self.restart_with_lines(member, lines, false);
            return Ok(());
        }
        machine.next_file = Some((lines, false));
        self.install_edited_config(member);
        let lines = self.machines[member].file.clone().expect("it was just installed");
        let mut outcome = Ok(());
        self.run_member_step(member, |state, now, out| {
            let settings = state.member.keeper().config().replicated_settings();
            outcome = state.member.reload_server_lines(now, &lines, settings, out);
        })?;
        match outcome {
            Ok(()) => self.coverage.reach(RareCase::LinesReloaded),
            Err(_) => self.crash_member(member, false),
        }
        self.schedule_follow_up_events(member);
        Ok(())
    }

    fn request_when_idle(&mut self, change: RequestedReconfig) {
        let operator = self.clients.iter_mut().find(|client| client.is_operator);
        if let Some(client) =
            operator.filter(|it| it.script.is_empty() && it.outstanding.is_empty())
        {
            client.script.push_back(Op::Reconfig(change));
        }
    }

    fn index_of(&self, id: i64) -> usize {
        let found = self.machines.iter().position(|it| it.node.0.cast_signed() == id);
        found.expect("the operator lists only these machines")
    }
}
