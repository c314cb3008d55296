//! Adapts Raft to the simulator: how it recovers, and what its frames assert about the disk.

use crate::engines::change::Members;
use crate::engines::disk::Durable;
use crate::engines::payload;
use crate::engines::subject::{Changes, Claim, Observation, Registers, Setup, Subject};
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{Addresses, Channel, Output};
use bytes::Bytes;
use raft::{
    Config, Configuration, HISTORY, Lease, Limits, PEERS, Promise, Raft, Role, TERM, VOTE,
    VOTE_TERM,
};
use sim_kit::Fault;
use std::collections::BTreeMap;
use std::time::Duration;

/// The Raft engine with the parameters drawn from a seed.
#[derive(Clone, Debug)]
pub struct RaftSubject {
    stores_identity: bool,
    initial: Configuration,
    limits: Limits,
    pre_vote: bool,
    lease: Option<Lease>,
}

impl Subject for RaftSubject {
    type Engine = Raft;
    const NAME: &'static str = "raft";
    /// An entry that was never committed can be replaced by another one with the same zxid.
    const UNIQUE_ZXIDS: bool = false;
    const READMITS: bool = true;
    const CHANGES: Changes = Changes::Always;
    const REFUSES_CHANGES: bool = true;
    const READS_AT_REPLICAS: bool = true;
    const RANKED_BY_LOG: bool = true;

    fn draw(setup: &Setup, rng: &mut Rng) -> RaftSubject {
        let (limits, lease) = draw_limits(rng);
        RaftSubject {
            stores_identity: !rng.one_in(3),
            initial: configuration(setup),
            limits,
            pre_vote: !rng.one_in(8),
            lease,
        }
    }

    fn stores_identity(&self) -> bool {
        self.stores_identity
    }

    fn usual(setup: &Setup) -> RaftSubject {
        let (initial, limits) = (configuration(setup), usual_limits());
        RaftSubject { stores_identity: true, initial, limits, pre_vote: true, lease: None }
    }

    fn recover(
        &self,
        node: NodeId,
        durable: &Durable,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> Raft {
        let limits = self.limits;
        let mut config = Config::new(
            node,
            1,
            durable.listed.as_ref().map_or_else(|| self.initial.clone(), named),
        );
        (config.limits, config.pre_vote, config.lease) = (limits, self.pre_vote, self.lease);
        config.listen = [Setup::address(node, PEERS)].into();
        config.names = |item| payload::change(item).map(|members| named(&members));
        if self.stores_identity {
            let log = durable.journal(self.replayed(durable));
            return Raft::open(config, log, BTreeMap::new(), rng.fork(), now, out)
                .expect("the simulated disk does not damage data");
        }
        let register = |name| durable.registers.get(name).copied().unwrap_or(0);
        let found = raft::Durable {
            term: register(TERM),
            vote: register(VOTE),
            vote_term: register(VOTE_TERM),
            bases: durable.bases.clone(),
            slots: durable.slots.clone(),
            applied: self.replayed(durable),
            is_lost: durable.lost,
            history: register(HISTORY).cast_unsigned(),
        };
        Raft::recover(config, found, rng.fork(), now, out)
            .expect("the simulated disk does not damage data")
    }

    /// A lease is not safe if a clock jumps.
    fn tolerates(&self, fault: Fault) -> bool {
        self.lease.is_none() || fault != Fault::ClockJump
    }

    fn may_reconfigure(&self, engine: &Raft, _target: &Members) -> bool {
        engine.may_reconfigure()
    }

    fn patience(&self) -> Duration {
        self.limits.election_timeout * 2
    }

    fn settles_within(&self) -> Duration {
        self.limits.election_timeout * 100
    }

    /// The log does not record which entries are committed, so the state starts from the snapshot.
    fn replayed(&self, durable: &Durable) -> Zxid {
        durable.snapshot.map_or(Zxid::ZERO, |(at, _)| at)
    }

    fn reset_rng(&self, node: NodeId, engine: &mut Raft) {
        engine.reseed(Rng::new(node.0));
    }

    fn observe(&self, engine: &Raft) -> Option<Observation> {
        let status = engine.status();
        Some(Observation {
            accepted: status.term.cast_signed(),
            current: status.term.cast_signed(),
            established: status.role == Role::Leader,
            logged: status.last,
            committed: status.committed_at,
        })
    }

    fn periods(&self, registers: &Registers) -> Option<(i64, i64)> {
        Some((registers.get(TERM).copied().unwrap_or(0), 0))
    }

    fn claims(&self, channel: Channel, frame: &Bytes) -> Vec<Claim> {
        if channel != PEERS {
            return Vec::new();
        }
        let claims = |promise| match promise {
            Promise::Vote(term) => {
                let term = term.cast_signed();
                vec![Claim::Promised(term), Claim::Register(VOTE_TERM, term)]
            }
            Promise::Log(index) => vec![Claim::Slots(index)],
        };
        raft::promises(frame).into_iter().flat_map(claims).collect()
    }

    fn show(&self, _channel: Channel, frame: &Bytes) -> String {
        raft::show(frame)
    }

    fn describe(&self) -> String {
        let identity = self.stores_identity;
        format!("{:?} PreVote {} {:?} identity {identity}", self.limits, self.pre_vote, self.lease)
    }
}

impl RaftSubject {
    /// Draws parameters with which leaders change often and send one entry at a time. Entries of
    /// earlier terms then often reach a quorum before any entry of the leader's own term does.
    #[must_use]
    pub fn draw_trickling(setup: &Setup, rng: &mut Rng) -> RaftSubject {
        let drawn = RaftSubject::draw(setup, rng);
        let limits =
            Limits { append_size_max: 1, inflight_max: 1, recent_entries: 500, ..drawn.limits };
        RaftSubject { limits, pre_vote: false, ..drawn }
    }

    /// The subject for explorations: the default parameters, with small frames.
    #[must_use]
    pub fn small(setup: &Setup) -> RaftSubject {
        // Each entry gets its own frame, which gives more orders to try.
        let limits = Limits { append_size_max: 1, ..Limits::default() };
        let initial = configuration(setup);
        RaftSubject { stores_identity: false, initial, limits, pre_vote: true, lease: None }
    }
}

/// The initial configuration of all members.
pub(super) fn configuration(setup: &Setup) -> Configuration {
    named(&Members {
        voters: setup.voters.iter().copied().collect(),
        observers: setup.observers.iter().copied().collect(),
    })
}

pub(super) fn named(members: &Members) -> Configuration {
    let member = |node: &NodeId| {
        let addresses: Addresses = [Setup::address(*node, PEERS)].into();
        (*node, addresses)
    };
    let (voters, learners) = (members.voters.iter(), members.observers.iter());
    Configuration::new(voters.map(member), learners.map(member)).expect("every ensemble has voters")
}

/// The timeouts of a server whose tick is two seconds.
pub(super) fn usual_limits() -> Limits {
    let tick = Duration::from_secs(2);
    Limits {
        election_timeout: tick,
        heartbeat: tick / 20,
        connect_retry: Duration::from_millis(100),
        opening: Duration::from_secs(5),
        snapshot_patience: tick * 10,
        ..Limits::default()
    }
}

/// Draws the timeouts, sizes and lease that Raft and Paxos share.
pub(super) fn draw_limits(rng: &mut Rng) -> (Limits, Option<Lease>) {
    let election_timeout = Duration::from_millis(*rng.pick(&[100, 400, 1000, 4000]));
    let limits = Limits {
        election_timeout,
        heartbeat: election_timeout / *rng.pick(&[4, 10]),
        connect_retry: election_timeout / 10,
        opening: election_timeout * 4,
        snapshot_patience: election_timeout * 10,
        append_size_max: *rng.pick(&[1, 300, 1 << 20]),
        inflight_max: *rng.pick(&[1, 3, 256]),
        inflight_bytes_max: *rng.pick(&[100, 64 << 20]),
        uncommitted_bytes_max: *rng.pick(&[300, 5000, usize::MAX]),
        recent_entries: *rng.pick(&[1, 3, 20, 500]),
        ..Limits::default()
    };
    // Simulated clocks run at half to double speed.
    let lease = rng.one_in(4).then_some(Lease { drift_percent: 300 });
    (limits, lease)
}
