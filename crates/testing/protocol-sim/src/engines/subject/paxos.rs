//! Adapts Paxos to the simulator: how it recovers, and what its frames assert about the disk.

use crate::engines::change::Members;
use crate::engines::disk::Durable;
use crate::engines::fallback::QuorumInForce;
use crate::engines::payload;
use crate::engines::subject::raft::{configuration, draw_limits, named, usual_limits};
use crate::engines::subject::{Changes, Claim, Observation, Registers, Setup, Subject};
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{Channel, Output};
use bytes::Bytes;
use paxos::{
    Ballot, CHOSEN, Config, Configuration, HISTORY, Lease, Limits, NODE, PEERS, Paxos, ROUND, Role,
};
use sim_kit::Fault;
use std::collections::BTreeMap;
use std::time::Duration;

/// The Paxos engine with the parameters drawn from a seed.
#[derive(Clone, Debug)]
pub struct PaxosSubject {
    stores_identity: bool,
    initial: Configuration,
    limits: Limits,
    accept: u16,
    /// Whether members have different priorities.
    has_priorities: bool,
    lease: Option<Lease>,
}

impl Subject for PaxosSubject {
    type Engine = Paxos;
    const NAME: &'static str = "paxos";
    /// An item that was never chosen can be replaced by another one with the same zxid.
    const UNIQUE_ZXIDS: bool = false;
    const READMITS: bool = true;
    const CHANGES: Changes = Changes::Always;
    const REFUSES_CHANGES: bool = true;
    const READS_AT_REPLICAS: bool = true;
    const VOTES_BY_SLOT: bool = true;

    fn draw(setup: &Setup, rng: &mut Rng) -> PaxosSubject {
        let (limits, lease) = draw_limits(rng);
        let accept = match rng.one_in(3) {
            true => rng.between(1, setup.voters.len() as u64) as u16,
            false => 0,
        };
        let (initial, has_priorities) = (configuration(setup), rng.one_in(4));
        PaxosSubject {
            stores_identity: !rng.one_in(3),
            initial,
            limits,
            accept,
            has_priorities,
            lease,
        }
    }

    fn stores_identity(&self) -> bool {
        self.stores_identity
    }

    fn usual(setup: &Setup) -> PaxosSubject {
        let (initial, limits) = (configuration(setup), usual_limits());
        PaxosSubject {
            stores_identity: true,
            initial,
            limits,
            accept: 0,
            has_priorities: false,
            lease: None,
        }
    }

    fn recover(
        &self,
        node: NodeId,
        durable: &Durable,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> Paxos {
        let mut config = Config::new(node, 1, self.initial.clone());
        if self.accept > 0 {
            config = config.with_accept(self.accept).expect("the random size is valid");
        }
        config.initial = durable.listed.as_ref().map_or(config.initial, named);
        (config.limits, config.lease) = (self.limits, self.lease);
        config.priority = self.priority(node);
        config.listen = [Setup::address(node, PEERS)].into();
        config.names = |item| payload::change(item).map(|members| named(&members));
        if self.stores_identity {
            let log = durable.journal(self.replayed(durable));
            return Paxos::open(config, log, BTreeMap::new(), rng.fork(), now, out)
                .expect("the simulated disk does not damage data");
        }
        let register = |name| durable.registers.get(name).copied().unwrap_or(0);
        let found = paxos::Durable {
            round: register(ROUND),
            node: register(NODE),
            chosen: register(CHOSEN),
            bases: durable.bases.clone(),
            slots: durable.slots.clone(),
            applied: self.replayed(durable),
            is_lost: durable.lost,
            history: register(HISTORY).cast_unsigned(),
        };
        Paxos::recover(config, found, rng.fork(), now, out)
            .expect("the simulated disk does not damage data")
    }

    /// A lease is not safe if a clock jumps.
    fn tolerates(&self, fault: Fault) -> bool {
        self.lease.is_none() || fault != Fault::ClockJump
    }

    fn may_reconfigure(&self, engine: &Paxos, _target: &Members) -> bool {
        engine.may_reconfigure()
    }

    fn accept_size(&self) -> u16 {
        self.accept
    }

    fn quorum_in_force(&self, engine: &Paxos) -> Option<QuorumInForce> {
        let status = (self.accept > 0).then(|| engine.status())?;
        let setting = usize::from(self.accept).min(status.configuration.voters().count());
        let is_fallback = status.accept != setting;
        Some(QuorumInForce { slot: status.chosen, at: status.chosen_at, is_fallback })
    }

    fn priority(&self, node: NodeId) -> u32 {
        if self.has_priorities { (node.0 * 7 % 4) as u32 } else { 0 }
    }

    fn patience(&self) -> Duration {
        self.limits.election_timeout * 2
    }

    fn settles_within(&self) -> Duration {
        self.limits.election_timeout * 100
    }

    /// With each heartbeat, every voter reports to all others which peers it can reach.
    fn frames_per_unit(&self, _members: u64) -> u64 {
        500
    }

    /// The state starts from the snapshot. The engine itself delivers the entries that it knows to
    /// be chosen.
    fn replayed(&self, durable: &Durable) -> Zxid {
        durable.snapshot.map_or(Zxid::ZERO, |(at, _)| at)
    }

    fn reset_rng(&self, node: NodeId, engine: &mut Paxos) {
        engine.reseed(Rng::new(node.0));
    }

    fn observe(&self, engine: &Paxos) -> Option<Observation> {
        let status = engine.status();
        let period = number(status.promised);
        Some(Observation {
            accepted: period,
            current: period,
            established: status.role == Role::Leader,
            logged: Zxid(i64::MAX), // the engine does not report this
            committed: status.chosen_at,
        })
    }

    fn periods(&self, registers: &Registers) -> Option<(i64, i64)> {
        Some((registers.get(ROUND).copied().unwrap_or(0), 0))
    }

    fn claims(&self, channel: Channel, frame: &Bytes) -> Vec<Claim> {
        if channel != PEERS {
            return Vec::new();
        }
        let claim = |claim| match claim {
            paxos::Claim::Promised(ballot) => Claim::Promised(ballot.round.cast_signed()),
            paxos::Claim::Accepted(_, slot) => Claim::Slots(slot),
        };
        paxos::claims(frame).into_iter().map(claim).collect()
    }

    fn show(&self, _channel: Channel, frame: &Bytes) -> String {
        paxos::show(frame)
    }

    fn describe(&self) -> String {
        let PaxosSubject { limits, accept, has_priorities, lease, .. } = self;
        let identity = self.stores_identity;
        format!(
            "{limits:?} accept {accept} priorities {has_priorities} {lease:?} identity {identity}"
        )
    }
}

impl PaxosSubject {
    /// The subject for explorations: the default parameters, with small frames.
    #[must_use]
    pub fn small(setup: &Setup) -> PaxosSubject {
        let limits = Limits { append_size_max: 1, ..Limits::default() };
        let initial = configuration(setup);
        PaxosSubject {
            stores_identity: false,
            initial,
            limits,
            accept: 0,
            has_priorities: false,
            lease: None,
        }
    }
}

/// Maps ballots to numbers in the same order. Node ids are small here.
fn number(ballot: Ballot) -> i64 {
    (ballot.round << 8 | ballot.node.0).cast_signed()
}

#[cfg(test)]
mod tests;
