//! Directed and random scenarios on a simulated cluster.
//!
//! The numbers in test names refer to the scenarios in `docs/protocols/paxos.md`.

mod admission;
mod bad_input;
mod chaos;
mod connectivity;
#[expect(clippy::wildcard_enum_match_arm, reason = "only a few message kinds matter here")]
mod harness;
mod histories;
mod leaders;
mod members;
mod order;
mod priorities;
mod reads;
mod scripts;
mod states;
mod storage;
mod votes;

use crate::Ballot;
use crate::message::Message;
use crate::run::Run;
use crate::value::{Payload, Value};
use base::{NodeId, Zxid};
use broadcast::LinkId;
use harness::{Cluster, item};

const fn ballot(round: u64, node: u64) -> Ballot {
    Ballot { round, node: NodeId(node) }
}

/// An item that was proposed first in this ballot.
fn value(origin: Ballot, at: i64, text: &str) -> Value {
    Value { origin, at: Zxid(at), payload: Payload::Item(item(text)) }
}

fn no_op(origin: Ballot) -> Value {
    Value::no_op(origin, Zxid::ZERO)
}

fn accept(chosen: u64, ballot: Ballot, first: u64, values: Vec<Value>) -> Message {
    Message::Accept { chosen, run: Run::of(ballot, first, values) }
}

/// A cluster of three in which only member 1 runs the engine. The test acts as the other members.
fn alone() -> Cluster {
    sim_kit::cluster::scenarios::alone()
}

/// The test acts as member 2: it leads in this ballot, and then hands the leadership over to member
/// 1.
fn hand_over(cluster: &mut Cluster, ballot: Ballot) -> LinkId {
    let link = cluster.dial_as(2, 1);
    cluster.send(2, link, &Message::HandOver { ballot });
    link
}

/// The values that member 1 sends to member `id`, each with its slot. The test acts as member `id`.
fn proposed(cluster: &mut Cluster, id: u64) -> Vec<(u64, Value)> {
    let runs = cluster.requests_from(id, 1).into_iter().filter_map(|message| {
        let Message::Accept { run, .. } = message else { return None };
        Some(run)
    });
    runs.flat_map(|run| run.values().collect::<Vec<_>>()).collect()
}
