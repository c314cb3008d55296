//! The faults of a run, and the operator. The operator may do anything that the manual allows, but
//! never destroys a disk without which there would be no quorum.

use super::world::ServerWorld;
use agent_core::servers::MemberChange;
use base::{Rng, Time};
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
enum ServerFault {
    Crash,
    Pause,
    Partition,
    /// Gossip takes a server for dead, while Raft reaches it.
    Mute,
    Wipe,
    Rename,
    SwapNames,
    /// A server starts under a new name, before or after the one that it replaces has gone.
    Add,
    /// A host is gone for good.
    Destroy,
    /// A server gives up its vote, and is started again later.
    Leave,
    ForceLeave,
}

/// The kinds of faults of one run, and how often they strike.
pub(super) struct FaultPlan {
    faults: Vec<ServerFault>,
    mean_ticks: u64,
}

impl FaultPlan {
    pub(super) fn draw(rng: &mut Rng) -> FaultPlan {
        let mut faults = vec![ServerFault::Add];
        faults.extend(FAULTS.iter().filter(|_| rng.percent(60)));
        FaultPlan { faults, mean_ticks: *rng.pick(&[15, 40, 100]) }
    }

    pub(super) fn inject(&self, world: &mut ServerWorld) {
        // The founding takes seconds, and would rarely be hit otherwise.
        let is_early = !world.ensemble.is_founded() && world.now < Time::ZERO + EARLY;
        let mean_ticks = if is_early { self.mean_ticks / 5 } else { self.mean_ticks };
        let host = world.random_host();
        if world.rng.one_in(mean_ticks) && world.hosts[host].starts_at.is_some() {
            let fault = *world.rng.pick(&self.faults);
            world.log(host, || format!("fault {fault:?}"));
            world.coverage.faults += 1;
            world.apply_fault(fault, host);
        }
        if world.existing_hosts().len() < world.settings.expected && world.rng.one_in(REFILL_TICKS)
        {
            world.add_host();
        }
    }
}

impl ServerWorld {
    /// Ends all faults, and brings the servers up to the expected number.
    pub(super) fn heal(&mut self) {
        self.write_crash_percent = 0;
        self.partition_ends_at = self.now;
        for host in self.existing_hosts() {
            let host = &mut self.hosts[host];
            host.starts_at = Some(self.now);
            host.muted_until = self.now;
            if let Some(process) = &mut host.process {
                process.paused_until = self.now;
            }
        }
        (self.existing_hosts().len()..self.settings.expected).for_each(|_| self.add_host());
    }

    /// Does what the servers' messages ask for.
    pub(super) fn follow_advice(&mut self) {
        if !self.ensemble.is_founded() {
            self.prune_dead_names();
        }
        for host in self.existing_hosts() {
            let stays_out = self.hosts[host].process.as_ref().is_some_and(|it| it.stays_out);
            if stays_out && self.is_disk_spare(host) {
                self.wipe(host);
            }
        }
    }

    fn apply_fault(&mut self, fault: ServerFault, host: usize) {
        let lasts = self.random_duration();
        let until = self.now + lasts;
        match fault {
            ServerFault::Crash => self.crash(host, lasts),
            ServerFault::Pause if self.hosts[host].process.is_some() => {
                self.process_mut(host).paused_until = until;
            }
            ServerFault::Partition => self.split_hosts(until),
            ServerFault::Mute => self.hosts[host].muted_until = until,
            ServerFault::Wipe if self.is_disk_spare(host) && !self.has_swapped_names() => {
                self.wipe(host);
            }
            ServerFault::Rename => {
                self.crash(host, lasts);
                self.hosts[host].name = self.new_name();
            }
            ServerFault::SwapNames => self.swap_names(host, lasts),
            ServerFault::Add if self.existing_hosts().len() < self.hosts_max() => self.add_host(),
            ServerFault::Destroy if self.is_disk_spare(host) => {
                self.wipe(host);
                self.hosts[host].starts_at = None;
            }
            ServerFault::Leave => self.leave(host, lasts),
            ServerFault::ForceLeave => self.force_leave(host),
            ServerFault::Pause | ServerFault::Wipe | ServerFault::Add | ServerFault::Destroy => {}
        }
    }

    /// Twice the expected servers could found two ensembles on the two sides of a partition.
    fn hosts_max(&self) -> usize {
        let expected = self.settings.expected;
        if self.ensemble.is_founded() { expected + 3 } else { 2 * expected - 1 }
    }

    fn is_disk_spare(&self, host: usize) -> bool {
        let others = self.existing_hosts().into_iter().filter(|other| *other != host);
        let votes = others.filter(|other| self.has_vote(*other)).count();
        !self.ensemble.is_founded() || 2 * votes > self.ensemble.lines.voters().count()
    }

    /// An empty disk would then claim the line of another server, which the manual rules out.
    fn has_swapped_names(&self) -> bool {
        self.hosts.iter().any(|host| {
            let line = self.ensemble.lines.named(&host.name);
            line.zip(host.member_id()).is_some_and(|(line, id)| line.id != id)
        })
    }

    fn split_hosts(&mut self, until: Time) {
        self.partition_ends_at = until;
        for host in &mut self.hosts {
            host.is_on_far_side = self.rng.one_in(3);
        }
    }

    fn swap_names(&mut self, host: usize, downtime: Duration) {
        let other = self.random_host();
        if !self.has_vote(host) || !self.has_vote(other) {
            return;
        }
        self.crash(host, downtime);
        let downtime = self.random_duration();
        self.crash(other, downtime);
        let name = self.hosts[host].name.clone();
        self.hosts[host].name = std::mem::replace(&mut self.hosts[other].name, name);
    }

    fn leave(&mut self, host: usize, downtime: Duration) {
        if let Some(id) = self.hosts[host].member_id() {
            self.propose(host, MemberChange::Remove(id));
            self.crash(host, downtime);
        }
    }

    /// Removes a server that gossip lists as dead on this host.
    fn force_leave(&mut self, host: usize) {
        let dead = Vec::from_iter(self.hosts[host].view().iter().filter(|it| !it.is_alive));
        if !dead.is_empty() {
            let name = self.rng.pick(&dead).name.clone();
            self.propose(host, MemberChange::RemoveNamed(name));
        }
    }
}

const FAULTS: [ServerFault; 11] = [
    ServerFault::Crash,
    ServerFault::Pause,
    ServerFault::Partition,
    ServerFault::Mute,
    ServerFault::Wipe,
    ServerFault::Rename,
    ServerFault::SwapNames,
    ServerFault::Add,
    ServerFault::Destroy,
    ServerFault::Leave,
    ServerFault::ForceLeave,
];
const EARLY: Duration = Duration::from_secs(10);
/// About how long an autoscaling group takes to replace a host.
const REFILL_TICKS: u64 = 50;
