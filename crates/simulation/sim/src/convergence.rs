//! The final phase of a run: all faults end, and then all clients must be served and all members
//! must agree.

use crate::client::{ConnectionPhase, SimClient};
use crate::events::{Event, StepResult, World};
use crate::report::RareCase;
use crate::server::LiveServerState;
use base::Time;
use sim_kit::checker::{ConnectionEnding, Op, Violation};
use sim_kit::clock::NORMAL_RATE;
use sim_kit::partition::ordered_pairs;
use std::time::Duration;

impl World {
    /// Ends all faults, either for all members or only for a quorum. In the second case, the
    /// members outside the quorum are partitioned away and not repaired.
    pub(crate) fn end_all_faults(&mut self) -> StepResult {
        (self.healed, self.healed_at) = (true, self.now);
        self.hash_and_trace("heal", 0, 0, &[]);
        if self.options.has_random_operator() {
            self.correct_mistakes();
        }
        (0..self.machines.len()).for_each(|member| self.stop_if_diverged(member));
        self.healed_members = self.choose_members_to_heal();
        self.net.unblock_all(self.now);
        for member in 0..self.machines.len() {
            if self.healed_members.contains(&member) {
                self.heal_member(member);
            } else {
                self.exclude_from_healing(member);
            }
        }
        let is_core = |member: usize| self.healed_members.contains(&member);
        let between: Vec<_> = ordered_pairs(self.machines.len())
            .filter(|(a, b)| is_core(*a) != is_core(*b))
            .collect();
        self.net.block(&between);
        self.net.schedule_all_deliveries(self.now);
        self.schedule_net_events();
        for client in &mut self.clients {
            client.silent_until = Time::ZERO;
            if client.is_operator {
                client.script.clear();
            }
        }
        self.abandon_some_sessions();
        let calm = self.options.duration / 4 + Duration::from_secs(1);
        self.schedule_at(self.now.max(self.operator.stopped_until) + calm, Event::CheckConvergence);
        Ok(())
    }

    /// Draws the members to heal: all of them, or a quorum and all observers.
    fn choose_members_to_heal(&mut self) -> Vec<usize> {
        let mut core = self.listed_members();
        let Some(ensemble) = self.options.ensemble.as_ref().filter(|e| e.heals_only_quorum) else {
            return core;
        };
        // A request in flight may yet be logged, and then needs a quorum of its new members.
        if let Some(operator) = self.clients.iter().find(|it| it.has_reconfig_in_flight()) {
            let waits = operator.outstanding.iter().any(|(_, op)| matches!(op, Op::Reconfig(_)));
            self.coverage.reach(if waits {
                RareCase::ReconfigInFlight
            } else {
                RareCase::ReconfigOutlivedConnection
            });
            return core;
        }
        let voters = ensemble.setup.voters.len();
        let size = self.rng.between(voters as u64 / 2 + 1, voters as u64) as usize;
        let (configurations, whole) =
            (self.live_configurations(), self.members_with_intact_disks());
        for left in (size + 1..=voters).rev() {
            let out = core[self.rng.below(left as u64) as usize];
            let rest: Vec<usize> = core.iter().copied().filter(|member| *member != out).collect();
            let has_disk = |member: &usize| whole.contains(member) && self.has_vote(*member);
            let able: Vec<usize> = rest.iter().copied().filter(has_disk).collect();
            if configurations.iter().all(|configuration| self.is_quorum(configuration, &able)) {
                core = rest;
            }
        }
        core
    }

    /// Whether a member can count toward a quorum. A member that joined with an empty disk does not
    /// vote until it has caught up, because it looks the same as a member whose disk was replaced.
    pub(crate) fn has_vote(&self, member: usize) -> bool {
        let machine = &self.machines[member];
        if self.options.has_journal() { machine.has_served } else { machine.epochs.durable.1 > 0 }
    }

    /// Makes some clients disappear without closing their sessions, which the ensemble must then
    /// expire.
    fn abandon_some_sessions(&mut self) {
        if self.options.ensemble.is_none() {
            return;
        }
        for index in 0..self.clients.len() {
            if self.clients[index].is_operator || !self.rng.one_in(4) {
                continue;
            }
            self.clients[index].has_abandoned_session = true;
            self.coverage.abandoned += u64::from(self.clients[index].session != 0);
            if let Some(link) = self.clients[index].link().filter(|_| self.rng.one_in(2)) {
                self.drop_client_link(link);
            }
        }
    }

    fn heal_member(&mut self, member: usize) {
        let among_others = self.options.ensemble.is_some();
        let rate = if among_others { self.draw_healed_clock_rate() } else { NORMAL_RATE };
        let machine = &mut self.machines[member];
        machine.boundaries_until_crash = None;
        machine.recovery_power_cut_after = None;
        machine.slow_sync_until = Time::ZERO;
        machine.disk.clear_faults();
        if machine.host.as_ref().is_some_and(|state| state.disk_failed) {
            // The operator powers the machine off to repair the disk, so cached data is lost.
            self.crash_member(member, true);
        }
        if self.has_old_settings(member) || self.has_old_server_lines(member) {
            self.crash_member(member, false);
        }
        if among_others {
            self.set_clock_rate(member, rate);
        }
    }

    /// Excludes a member from healing: for the rest of the run it is stopped, paused or isolated.
    fn exclude_from_healing(&mut self, member: usize) {
        self.machines[member].is_kept_down = true;
        match self.rng.below(3) {
            0 => self.crash_member(member, true),
            1 => self.machines[member].paused_until = Time(u64::MAX),
            _ => {}
        }
    }

    /// Ends the run if all clients have been served and all members agree; otherwise checks again
    /// later.
    pub(crate) fn finish_if_converged(&mut self) -> StepResult {
        if !self.is_in_final_phase() {
            self.converge_by = self.now + self.options.convergence_time_max();
        }
        self.check_synced_followers()?;
        let has_abandoned_sessions = self.has_abandoned_sessions()?;
        let quiet = self.links.values().all(|link| {
            // A server may have closed the connection because of a limit. Its client must notice.
            let is_closing = self.options.greedy.is_some() && !link.server_up;
            link.in_flight == 0 && !is_closing
                || !link.client_up
                || !self.healed_members.contains(&link.member)
        });
        let idle = self.members_that_must_serve().iter().all(|member| {
            let machine = &self.machines[*member];
            machine.serves()
                && machine.host.as_ref().is_some_and(LiveServerState::is_idle)
                && self.is_config_file_in_effect(*member)
        });
        // Recipe clients need only a quorum. Other runs check that all members agree.
        let settled = if self.apps.is_empty() {
            self.clients.iter().all(is_client_done)
                && quiet
                && idle
                && self.have_members_converged()
        } else {
            self.are_apps_finished()
        };
        if settled && self.enable_reconfig() {
            self.converge_by = self.now + self.options.convergence_time_max();
        } else if settled {
            self.converged_at.get_or_insert(self.now);
            if !has_abandoned_sessions {
                return self.finish_run();
            }
            // Wait for abandoned sessions to expire, which takes as long as their timeouts.
            self.converge_by = self.converge_by.max(self.now + Duration::from_secs(1));
        }
        if self.now > self.converge_by {
            return Err(Violation::new("liveness", self.describe_unconverged(quiet, idle)));
        }
        self.schedule(Duration::from_millis(20), Event::CheckConvergence);
        Ok(())
    }

    /// Whether all required members have applied everything that is decided, and have logged
    /// nothing else.
    fn have_members_converged(&self) -> bool {
        let decided = self.logged_history.last_decided_key();
        let has_all = |member: &usize| {
            let machine = &self.machines[*member];
            let last = machine.host.as_ref().map_or(0, LiveServerState::last_zxid);
            self.logged_history.key_in_history(last, machine.tip) == decided
                && machine.tip == decided
        };
        self.options.ensemble.is_none() || self.members_that_must_serve().iter().all(has_all)
    }

    fn describe_unconverged(&self, quiet: bool, idle: bool) -> String {
        let mut waiting: Vec<String> = self
            .clients
            .iter()
            .filter(|client| !is_client_done(client))
            .map(|c| format!("{:?} {:#x} {:?}", c.phase, c.session, c.outstanding.front()))
            .collect();
        waiting.extend(self.describe_stuck_apps());
        let members: Vec<String> = self
            .members_that_must_serve()
            .iter()
            .map(|member| {
                let machine = &self.machines[*member];
                let last = machine.host.as_ref().map(LiveServerState::last_zxid);
                let (node, serves, tip) = (machine.node.0, machine.serves(), machine.tip);
                let wanted = machine.host.as_ref().map(|it| it.member.keeper().settings_not_in_force());
                let is_idle = machine.host.as_ref().map(LiveServerState::is_idle);
                format!("{node} serves {serves} applied {last:x?} logged {tip:#x} idle {is_idle:?} wants {wanted:?}")
            })
            .collect();
        let decided = self.logged_history.last_decided_key();
        format!(
            "members idle {idle}, links quiet {quiet}, decided {decided:#x}: {members:?}, waiting: \
             {waiting:?}"
        )
    }

    fn finish_run(&mut self) -> StepResult {
        self.check_past_states()?;
        let required = self.members_that_must_serve();
        for member in &required {
            self.record_tree(*member)?;
        }
        for client in &mut self.clients {
            // A removed member may lack decided entries, so its clients may not have received all
            // their replies and events.
            let link = client.link().and_then(|link| self.links.get(&link));
            let is_served = link.is_none_or(|link| required.contains(&link.member));
            let is_whole = is_served && !client.has_abandoned_session;
            client.record_disconnect(if is_whole {
                ConnectionEnding::Whole
            } else {
                ConnectionEnding::Broken
            });
        }
        self.has_ended = true;
        Ok(())
    }
}

fn is_client_done(client: &SimClient) -> bool {
    let open = matches!(client.phase, ConnectionPhase::Open(_)) && !client.is_on_read_only_server();
    client.has_abandoned_session || client.outstanding.is_empty() && (open || client.retired)
}
