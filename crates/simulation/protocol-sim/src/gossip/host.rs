//! A host with one member, which may stall, crash and restart.

use crate::gossip::chaos::SEED_HOSTS;
use crate::gossip::cluster::GossipCluster;
use base::{Machine, Rng, Time};
use bytes::Bytes;
use sim_kit::clock::Clock;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use swim::{Config, Input, MemberDescriptor, MemberLiveness, Output, Swim};
use trace::view::Fields;

/// The state of a host and its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostStatus {
    /// The process is running.
    Running,
    /// The process is paused until this time.
    Stalled(Time),
    /// The process has exited. The host refuses connections.
    NoProcess,
    /// The host is powered off.
    Off,
}

/// A program that gossips: a bare member, or a whole agent.
pub trait GossipProgram: Machine<Input = Input, Output = Output> + Debug + Sized {
    /// What the program keeps on its disk.
    type PersistentState: Debug + Default;

    /// The program's SWIM member.
    fn swim(&self) -> &Swim;

    /// Updates the disk when the process ends.
    fn save_on_exit(self, stored: &mut Self::PersistentState);

    /// Starts the program on a host.
    fn start(cluster: &mut GossipCluster<Self>, host: usize);

    /// Performs a request of a client on a host.
    fn perform_client_request(cluster: &mut GossipCluster<Self>, host: usize);

    /// The program's fields for an observer of the trace, in addition to the program's view of the
    /// members.
    fn trace_fields(&self, _: &GossipCluster<Self>) -> Fields {
        Vec::new()
    }
}

impl GossipProgram for Swim {
    /// The member's generation, and the other members that it knew.
    type PersistentState = (u64, Vec<Arc<MemberDescriptor>>);

    fn swim(&self) -> &Swim {
        self
    }

    fn save_on_exit(self, stored: &mut Self::PersistentState) {
        let living = self.members().filter(|seen| seen.state == MemberLiveness::Alive);
        *stored = (self.me().generation, living.map(|seen| seen.record).collect());
    }

    fn start(cluster: &mut GossipCluster, host: usize) {
        cluster.start(host, &SEED_HOSTS);
    }

    fn perform_client_request(cluster: &mut GossipCluster, host: usize) {
        let bytes = Bytes::from(cluster.events.added_count().to_string());
        cluster.latest_broadcast = Some(bytes.clone());
        for (at, it) in cluster.hosts.iter_mut().enumerate() {
            it.has_latest_broadcast = at == host;
        }
        cluster.feed_input(host, Input::Spread { subject: 0, bytes });
        cluster.trace_member_states();
    }
}

/// A host and its member.
#[derive(Debug)]
pub struct SimGossipHost<G: GossipProgram = Swim> {
    /// The member's name.
    pub name: String,
    /// The state of the host and its process.
    pub status: HostStatus,
    /// The member, while it runs.
    pub swim: Option<G>,
    /// The number of starts. Inputs for an earlier process are dropped.
    pub start_count: u32,
    /// The member's persistent state.
    pub stored: G::PersistentState,
    /// The inputs that arrived while the process was stalled.
    pub inbox: VecDeque<Input>,
    /// The process's clock.
    pub clock: Clock,
    /// The time of the next scheduled wake-up.
    pub wakes_at: Option<Time>,
    /// Whether the member has received the latest broadcast that
    /// [`GossipProgram::perform_client_request`] started.
    pub(super) has_latest_broadcast: bool,
}

/// The address of a host.
#[must_use]
pub fn address(host: usize) -> SocketAddr {
    let [_, a, b, c] = (host as u32).to_be_bytes();
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, a, b, c)), PORT)
}

/// The host that has an address.
#[must_use]
pub fn host_at(address: SocketAddr) -> Option<usize> {
    match address.ip() {
        IpAddr::V4(ip) if ip.octets()[0] == 10 => {
            let [_, a, b, c] = ip.octets();
            Some(u32::from_be_bytes([0, a, b, c]) as usize)
        }
        IpAddr::V4(_) | IpAddr::V6(_) => None,
    }
}

const PORT: u16 = 7946;

impl<G: GossipProgram> SimGossipHost<G> {
    /// A host whose member has not started.
    #[must_use]
    pub fn new(name: String) -> SimGossipHost<G> {
        SimGossipHost {
            name,
            status: HostStatus::NoProcess,
            swim: None,
            start_count: 0,
            stored: G::PersistentState::default(),
            inbox: VecDeque::new(),
            clock: Clock::default(),
            wakes_at: None,
            has_latest_broadcast: false,
        }
    }

    /// Whether the process is running and not stalled.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.status == HostStatus::Running
    }

    /// Starts the process.
    pub fn start_process(&mut self, program: G) {
        self.swim = Some(program);
        self.status = HostStatus::Running;
        self.start_count += 1;
        self.inbox.clear();
        self.wakes_at = None;
    }

    /// Stops the process, or the whole host.
    pub fn stop(&mut self, status: HostStatus) {
        if let Some(program) = self.swim.take() {
            program.save_on_exit(&mut self.stored);
        }
        (self.status, self.has_latest_broadcast) = (status, false);
        self.inbox.clear();
        self.wakes_at = None;
    }
}

impl SimGossipHost {
    /// Starts the member without any known peers, even if `stored` lists some.
    pub fn start_without_peers(&mut self, now: Time, at: usize, config: Config, rng: Rng) {
        let descriptor = MemberDescriptor {
            name: self.name.as_str().into(),
            address: address(at),
            generation: self.stored.0 + 1,
            incarnation: 0,
            meta: Bytes::new(),
        };
        self.stored.0 = descriptor.generation;
        self.start_process(Swim::new(config, descriptor, rng, self.clock.local_time(now)));
    }
}
