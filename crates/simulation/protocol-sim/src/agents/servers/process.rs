//! Hosts a [`ServerSupervisor`], as the `agent` crate does. A step performs one command.

use super::host::{MemberDirectory, ModelMember, ServerProcess, host_at};
use super::world::{ServerWorld, TICK};
use agent_core::servers::{
    AsideReason, MemberChange, ROUND_INTERVAL, ServerCommand, ServerFacts, ServerSupervisor,
};
use sim_kit::Violation;

impl ServerWorld {
    pub(super) fn start_process(&mut self, host: usize) {
        self.log(host, || "starts".to_owned());
        let supervisor = ServerSupervisor::recover(self.hosts[host].member_id());
        let tags = supervisor.tags().clone();
        self.hosts[host].process = Some(ServerProcess { supervisor, ..ServerProcess::default() });
        self.advertise(host, tags);
    }

    pub(super) fn step_process(&mut self, host: usize) -> Result<(), Violation> {
        let now = self.now;
        if now < self.process_mut(host).next_step {
            return Ok(());
        }
        match self.process_mut(host).commands.pop_front() {
            Some(command) => self.perform(host, command),
            None => self.decide(host)?,
        }
        if let Some(process) = &mut self.hosts[host].process
            && process.commands.is_empty()
            && process.reports.is_none()
        {
            process.next_step = now + ROUND_INTERVAL;
        }
        Ok(())
    }

    fn decide(&mut self, host: usize) -> Result<(), Violation> {
        let (now, seen) = (self.now, self.hosts[host].observe(&self.settings));
        let process = self.process_mut(host);
        let mut commands = Vec::new();
        match process.reports.take() {
            Some(others) => process.supervisor.handle_reports(now, &seen, &others, &mut commands),
            None => process.supervisor.begin_round(now, &seen, &mut commands),
        }
        let sets_aside = commands.iter().any(|it| matches!(it, ServerCommand::SetAside(_)));
        process.commands.extend(commands);
        if sets_aside { self.check_dispensable(host) } else { Ok(()) }
    }

    fn check_dispensable(&self, host: usize) -> Result<(), Violation> {
        let has_data = |host: &usize| self.hosts[*host].directory.has_data;
        let what = if self.existing_hosts().into_iter().filter(has_data).eq([host]) {
            "the only copy of the data"
        } else if self.has_vote(host) {
            "a disk whose vote counts"
        } else {
            return Ok(());
        };
        Err(Violation::new("servers.aside", format!("host {host} sets aside {what}")))
    }

    fn perform(&mut self, host: usize, command: ServerCommand) {
        if command != ServerCommand::AskServers {
            self.log(host, || format!("{command:?}"));
        }
        match command {
            ServerCommand::AskServers => {
                let reports = self.collect_reports(host);
                let ready_at = self.now + TICK * self.rng.below(RESPONSE_TICKS_MAX) as u32;
                let process = self.process_mut(host);
                process.reports = Some(reports);
                process.next_step = ready_at;
            }
            ServerCommand::AskToJoin(leader) => self.ask_to_join(host, &leader),
            ServerCommand::Change(change) => self.propose(host, change),
            ServerCommand::Advertise(tags) => self.advertise(host, tags),
            ServerCommand::RecordEnsemble => self.write(host, |files| files.has_joined = true),
            ServerCommand::WriteMemberId(id) => {
                self.hosts[host].directory.token = self.rng.next_u64();
                self.write(host, |files| files.id = Some(id));
            }
            ServerCommand::WriteLines(_, mut lines) => {
                lines.version = 0;
                self.write(host, |files| files.lines = Some(lines));
            }
            ServerCommand::PermitFounding => self.write(host, |files| files.is_permitted = true),
            ServerCommand::StartMember => {
                self.process_mut(host).member = Some(ModelMember::default())
            }
            ServerCommand::StopMember => self.process_mut(host).member = None,
            ServerCommand::SetAside(reason) => self.set_aside(host, reason),
            ServerCommand::StayOut(_) => self.process_mut(host).stays_out = true,
            ServerCommand::Wait(_)
            | ServerCommand::ReportNoEnsemble(_)
            | ServerCommand::ReportOtherEnsemble(_) => {}
        }
    }

    fn set_aside(&mut self, host: usize, reason: AsideReason) {
        match reason {
            AsideReason::Removed => {
                self.hosts[host].has_old_data = true;
                self.coverage.rejoins += 1;
            }
            AsideReason::Withdrawn => self.coverage.withdrawals += 1,
        }
        self.write(host, |files| *files = MemberDirectory::default());
        self.forget_void_ensemble();
    }

    /// Changes a file. Crashes are much more likely now than at other times.
    fn write(&mut self, host: usize, change: impl FnOnce(&mut MemberDirectory)) {
        change(&mut self.hosts[host].directory);
        if self.rng.percent(self.write_crash_percent) {
            self.coverage.write_crashes += 1;
            let downtime = self.random_duration();
            self.crash(host, downtime);
        }
    }

    /// Gossip may list an address under an old name, so another server may respond.
    fn collect_reports(&self, asking: usize) -> Vec<ServerFacts> {
        let alive = self.hosts[asking].view().iter().filter(|server| server.is_alive);
        let reached = alive.map(host_at).filter(|it| *it != asking && self.can_reach(asking, *it));
        reached.map(|host| self.hosts[host].facts(&self.settings)).collect()
    }

    fn ask_to_join(&mut self, host: usize, leader: &str) {
        let leader = self.hosts[host].view().iter().find(|server| server.name == leader);
        if let Some(leader) = leader.map(host_at)
            && self.can_reach(host, leader)
        {
            self.additions += 1;
            let name = self.hosts[host].name.clone();
            self.propose(leader, MemberChange::Add { name, count: self.additions });
        }
    }
}

const RESPONSE_TICKS_MAX: u64 = 5;
