//! Checks liveness. In the final phase of a run, the faults end for a set of members that can form
//! a quorum. This set is called the core, and must make progress. The other members are not
//! repaired.

use crate::engines::adapter::OtherMembers;
use crate::engines::checker::{StepResult, violated};
use crate::engines::events::{EngineSimEvent, EngineSimulation};
use base::{Time, Zxid};
use broadcast::ServingRole;
use sim_kit::Fault;
use sim_kit::clock::NORMAL_RATE;
use sim_kit::partition::ordered_pairs;
use std::time::Duration;

/// The phase of a run, with the state needed to check it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RunPhase {
    Unsafe,
    Healing { progress: CatchUpProgress, core: Vec<usize>, probes: Vec<LivenessProbe> },
    Quiet { until: Time, roles: u64, frames: u64, core: Vec<usize> },
    Done,
}

/// The core's progress through the entries that were logged before the faults ended.
///
/// These entries are the backlog. A member that is not needed for any quorum can lag by any number
/// of entries, and the further it lags, the longer it takes to catch up. So the time limit restarts
/// whenever the slowest member applies more of the backlog, or the members log more of it: a new
/// leader commits nothing until a lagging voter has caught up. Entries logged later do not restart
/// the limit, so the total wait is finite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CatchUpProgress {
    /// The last entry of the backlog.
    backlog: Zxid,
    /// How much of the backlog all members have applied.
    applied: Zxid,
    /// The sum over the core of the last entry of the backlog that each has logged.
    logged: i128,
    /// When `applied` or `logged` last grew, or the faults ended.
    since: Time,
    /// When the syncs end that were in flight when the faults ended. A slow one takes minutes.
    disks_healthy_at: Time,
}

/// A write or a read that a member of the core must complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LivenessProbe {
    member: usize,
    is_read: bool,
    id: u64,
    sent_at: Option<Time>,
}

impl EngineSimulation {
    /// The progress of a healing that begins now.
    fn initial_catch_up_progress(&self, core: &[usize]) -> CatchUpProgress {
        let logged = self.members.iter().map(|member| member.host.disk.live.tip().0);
        let backlog = logged.fold(self.checker.zxid_of(self.checker.decided_history()), Zxid::max);
        let syncs = core.iter().map(|member| self.members[*member].sync_ends_at);
        let disks_healthy_at = syncs.fold(self.now, Time::max);
        CatchUpProgress {
            backlog,
            applied: Zxid::ZERO,
            logged: 0,
            since: self.now,
            disks_healthy_at,
        }
    }

    /// Ends all faults of the core, and partitions the other members from it.
    pub(crate) fn heal(&mut self) -> StepResult {
        (0..self.members.len()).try_for_each(|member| self.stop_foreign_member(member))?;
        let core = self.choose_members_to_heal();
        let probe = |member, is_read| LivenessProbe { member, is_read, id: 0, sent_at: None };
        let probes = core.iter().flat_map(|m| [probe(*m, false), probe(*m, true)]).collect();
        let progress = self.initial_catch_up_progress(&core);
        self.phase = RunPhase::Healing { progress, core: core.clone(), probes };
        self.trace_line(0, &format!("heals {core:?}"));
        self.net.unblock_all(self.now);
        for member in 0..self.members.len() {
            if core.contains(&member) {
                self.heal_member(member)?;
            } else {
                self.exclude_from_healing(member)?;
            }
        }
        let is_core = |member: usize| core.contains(&member);
        let between: Vec<_> =
            ordered_pairs(self.members.len()).filter(|(a, b)| is_core(*a) != is_core(*b)).collect();
        self.net.block(&between);
        self.net.schedule_all_deliveries(self.now);
        self.schedule_net_events();
        self.schedule(self.time_unit / 5, EngineSimEvent::Poll);
        Ok(())
    }

    fn choose_members_to_heal(&mut self) -> Vec<usize> {
        let mut core: Vec<usize> = (0..self.members.len()).collect();
        if !self.options.heals_quorum_only {
            return core;
        }
        let is_old = |member: &&usize| {
            self.members[**member].host.has_old_start_counter()
                && !self.checker.has_lost_vote[**member]
        };
        self.counts.old_copies_at_healing += core.iter().filter(is_old).count() as u64;
        let membership = &self.options.setup;
        let voters =
            if membership.allows_reconfig { self.members.len() } else { membership.voters.len() }
                as u64;
        let size = self.rng.between(voters / 2 + 1, voters);
        for _ in size..voters {
            let out = self.rng.below(voters) as usize;
            let node = self.members[out].host.node;
            let abstains = |member: usize| {
                let host = &self.members[member].host;
                self.adapter.abstains(&host.disk.durable.registers)
                    || self.has_outdated_disk(member)
                    || host.has_old_start_counter()
            };
            let rest = |member: usize| member != out && core.contains(&member) && !abstains(member);
            if self.adapter.is_replaceable(node) && self.checker.can_elect(rest) {
                core.retain(|member| *member != out);
            }
        }
        core
    }

    fn heal_member(&mut self, index: usize) -> StepResult {
        let member = &mut self.members[index];
        (member.disk_factor, member.crash_at_sync, member.crash_loop) = (1, None, 0);
        (member.host.disk.fails_next, member.store_fails, member.host.outputs_until_crash) =
            (false, false, None);
        let rate = self.rng.between(NORMAL_RATE - NORMAL_RATE / 20, NORMAL_RATE + NORMAL_RATE / 20);
        self.set_clock_rate(index, rate);
        self.resume_member(index)?;
        let is_edited = self.update_config_file(index);
        let host = &self.members[index].host;
        if host.has_disk_failed || is_edited && host.engine.is_some() {
            return self.crash_member(index);
        }
        if host.engine.is_none() {
            self.schedule(Duration::ZERO, EngineSimEvent::Start { member: index });
        }
        Ok(())
    }

    /// Excludes a member from healing: for the rest of the run it is stopped, paused or isolated.
    fn exclude_from_healing(&mut self, index: usize) -> StepResult {
        match self.rng.below(3) {
            0 => {
                self.crash_member(index)?;
                self.members[index].frozen = true;
            }
            1 => {
                let member = &mut self.members[index];
                (member.frozen, member.paused) = (true, true);
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks whether the core has converged, and sends it the requests that it must complete.
    pub(crate) fn poll_convergence(&mut self) -> StepResult {
        let phase = std::mem::replace(&mut self.phase, RunPhase::Done);
        match phase {
            RunPhase::Unsafe | RunPhase::Done => Ok(()),
            RunPhase::Healing { progress, core, probes } => {
                self.poll_healing(progress, core, probes)
            }
            RunPhase::Quiet { until, roles, frames, core } => {
                self.check_quiet_phase(until, roles, frames, core)
            }
        }
    }

    fn poll_healing(
        &mut self,
        mut progress: CatchUpProgress,
        core: Vec<usize>,
        mut probes: Vec<LivenessProbe>,
    ) -> StepResult {
        self.phase = RunPhase::Healing { progress, core: core.clone(), probes: Vec::new() };
        // An entry proposed earlier may still change the membership during healing, so probe only
        // the nodes that are members now.
        let serving: Vec<usize> =
            core.iter().copied().filter(|member| self.checker.is_member(*member)).collect();
        let established = serving.iter().any(|member| self.members[*member].host.is_primary());
        if established {
            probes.retain(|probe| !self.decided_ids.contains(&probe.id));
            for probe in probes.iter_mut().filter(|probe| serving.contains(&probe.member)) {
                if probe.sent_at.is_none_or(|asked| self.now >= asked + self.time_unit * 2) {
                    probe.id = self.next_id;
                    probe.sent_at = Some(self.now);
                    self.send_probe(*probe)?;
                }
            }
        }
        let frontier = self.checker.decided_history();
        // A replica that has missed a leader change has not converged yet.
        let is_primary = |node| {
            !self.adapter.replicas_know_primary()
                || self.members.iter().any(|m| m.host.node == node && m.host.is_primary())
        };
        let nodes: Vec<_> = serving.iter().map(|member| self.members[*member].host.node).collect();
        let agrees = |member: &usize| {
            let host = &self.members[*member].host;
            let follows =
                matches!(host.view, Some(ServingRole::Replica { primary }) if is_primary(primary));
            host.state.chain == frontier && (follows || host.is_primary())
        };
        let is_in_ring = |member: &usize| {
            self.members[*member].host.engine.as_ref().is_some_and(|it| it.is_in_ring_with(&nodes))
        };
        let slowest = serving.iter().map(|member| self.members[*member].host.state.last).min();
        let applied = slowest.unwrap_or(Zxid::ZERO).min(progress.backlog);
        // Raft waits for a new voter as soon as the change is logged, so the whole core counts.
        let tips = core.iter().map(|member| self.members[*member].host.disk.live.tip().0);
        let logged = tips.map(|tip| i128::from(tip.min(progress.backlog).0)).sum();
        if applied > progress.applied || logged > progress.logged {
            self.counts.catch_ups_without_commit +=
                u64::from(applied <= progress.applied && progress.logged > 0);
            progress.applied = progress.applied.max(applied);
            (progress.logged, progress.since) = (progress.logged.max(logged), self.now);
        }
        let took = self.now.since(progress.since);
        self.check_first_write(
            took.min(self.now.since(progress.disks_healthy_at)),
            &core,
            &probes,
        )?;
        let is_asked = |probe: &LivenessProbe| serving.contains(&probe.member);
        let is_done = established && !probes.iter().any(is_asked) && serving.iter().all(agrees);
        let is_one_ring = serving.iter().all(is_in_ring);
        self.counts.forming_rings += u64::from(!is_one_ring && serving.iter().all(agrees));
        if is_done && is_one_ring && !self.awaits_leader_transfer(&serving) {
            let allowed = self.adapter.convergence_time_max().as_nanos().max(1);
            self.counts.slowest.0 = (took.as_nanos() * 1000 / allowed) as u64;
            self.trace_line(0, &format!("converged in {took:?}"));
            self.begin_quiet_phase(serving);
            return Ok(());
        }
        if took > self.adapter.convergence_time_max() {
            return violated(
                "a healed quorum makes progress",
                self.describe_healed_members(&core, &probes),
            );
        }
        self.phase = RunPhase::Healing { progress, core, probes };
        self.schedule(self.time_unit / 5, EngineSimEvent::Poll);
        Ok(())
    }

    /// Checks that the core completes a write within the time that its engine needs to elect a
    /// leader. The limit for convergence is much longer, and would not reveal a stall.
    fn check_first_write(
        &self,
        took: Duration,
        core: &[usize],
        probes: &[LivenessProbe],
    ) -> StepResult {
        let pending_writes = probes.iter().filter(|probe| !probe.is_read).count();
        if pending_writes < core.len() {
            return Ok(());
        }
        let others = if core.len() == self.members.len() {
            OtherMembers::Reachable
        } else {
            OtherMembers::Silent
        };
        let allowed = self.adapter.first_write_time_max(others);
        if took > allowed {
            let members = self.describe_healed_members(core, probes);
            return violated(
                "a healed quorum writes soon",
                format!("not in {allowed:?}; {members}"),
            );
        }
        Ok(())
    }

    /// Whether one of these members is an electable voter whose priority is higher than the
    /// primary's. The core has not converged until such a voter has taken over.
    pub(crate) fn awaits_leader_transfer(&self, members: &[usize]) -> bool {
        let mut hosts = members.iter().map(|member| &self.members[*member].host);
        let Some(primary) = hosts.find(|host| host.is_primary()) else { return false };
        let is_preferred = |member: &usize| {
            let node = self.members[*member].host.node;
            self.adapter.priority(node) > self.adapter.priority(primary.node)
                && self.checker.members().voters.contains(&node)
                && self.checker.has_vote(*member)
        };
        let votes = |member: usize| members.contains(&member);
        members.iter().any(is_preferred) && self.checker.can_elect_now(votes)
    }

    fn send_probe(&mut self, probe: LivenessProbe) -> StepResult {
        self.next_id += 1;
        if probe.is_read {
            self.send_read(probe.member, probe.id)
        } else {
            self.send_writes(probe.member, &[probe.id])
        }
    }

    fn describe_healed_members(&self, core: &[usize], probes: &[LivenessProbe]) -> String {
        let decided = self.checker.describe_with_predecessor(self.checker.decided_history());
        let hosts: String =
            core.iter().map(|index| self.members[*index].host.describe_progress()).collect();
        format!("decided {decided}, not yet done: {probes:?}{hosts}")
    }

    fn begin_quiet_phase(&mut self, core: Vec<usize>) {
        self.take_withdrawals();
        let until = self.now + self.time_unit * QUIET_UNITS;
        let (roles, frames) = (self.role_change_count(&core), self.sent_frame_count(&core));
        self.phase = RunPhase::Quiet { until, roles, frames, core };
        self.schedule(self.time_unit * QUIET_UNITS, EngineSimEvent::Poll);
    }

    fn take_withdrawals(&mut self) -> bool {
        let engines = self.members.iter_mut().filter_map(|member| member.host.engine.as_mut());
        engines.map(|engine| engine.has_withdrawn()).filter(|has| *has).count() > 0
    }

    /// How often these members became primary or replica. Removed and partitioned members are left
    /// out, since they may keep changing roles.
    fn role_change_count(&self, core: &[usize]) -> u64 {
        core.iter().map(|member| self.members[*member].host.role_change_count).sum()
    }

    fn sent_frame_count(&self, core: &[usize]) -> u64 {
        core.iter().map(|member| self.members[*member].host.frames).sum()
    }

    fn check_quiet_phase(
        &mut self,
        until: Time,
        roles: u64,
        frames: u64,
        core: Vec<usize>,
    ) -> StepResult {
        assert!(self.now >= until, "the quiet phase is checked after it ends");
        // A member that has stalled may withdraw from the ensemble, and it remembers its stalls for
        // some seconds. Stalls during the fault phase can therefore cause a withdrawal as late as
        // the quiet phase. This is allowed once: the ensemble must converge again, and must then
        // stay quiet.
        let was_slow =
            [Fault::SlowDisk, Fault::Pause].iter().any(|it| self.counts.faults.contains_key(it));
        if self.take_withdrawals()
            && was_slow
            && !std::mem::replace(&mut self.has_healed_again, true)
        {
            return self.poll_healing(self.initial_catch_up_progress(&core), core, Vec::new());
        }
        // Partitioned members may keep looking for their peers, so only the core has to be quiet.
        let sent = self.sent_frame_count(&core) - frames;
        let members = core.len() as u64;
        let allowed = u64::from(QUIET_UNITS) * self.adapter.idle_frames_max(members) * members;
        if sent > allowed {
            let evidence = format!("{sent} frames among {} members, allowed {allowed}", core.len());
            return violated("an idle ensemble sends few messages", evidence);
        }
        let update = self.role_change_count(&core) - roles;
        if update > 0 {
            let evidence = format!("new primaries and replicas: {update}");
            return violated("no leader is elected without a fault", evidence);
        }
        Ok(())
    }
}

/// How long the core must be quiet, in units of [`super::EngineAdapter::failure_detection_time`].
const QUIET_UNITS: u32 = 10;
