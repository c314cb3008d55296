//! Directed and random scenarios on a simulated cluster.
//!
//! The numbers in test names refer to the scenarios in `docs/internals/protocols.md`.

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
use crate::run::VoteRun;
use crate::value::{SlotPayload, SlotValue};
use base::{NodeId, Zxid};
use broadcast::LinkId;
use harness::{Cluster, text_item};
use sim_kit::cluster::scenarios::leaders::successor_of_1;

const fn ballot(round: u64, node: u64) -> Ballot {
    Ballot { round, node: NodeId(node) }
}

/// An item that was proposed first in this ballot.
fn value(origin: Ballot, at: i64, text: &str) -> SlotValue {
    SlotValue { origin, at: Zxid(at), payload: SlotPayload::Item(text_item(text)) }
}

fn no_op(origin: Ballot) -> SlotValue {
    SlotValue::no_op(origin, Zxid::ZERO)
}

fn accept(chosen: u64, ballot: Ballot, first: u64, values: Vec<SlotValue>) -> Message {
    Message::Accept { chosen, run: VoteRun::from_values(ballot, first, values) }
}

/// A leader's first heartbeat, which is not a periodic one.
fn lead(ballot: Ballot, chosen: u64) -> Message {
    Message::Lead { ballot, chosen, round: 1, beat: false }
}

/// Asserts that member 1 has reported an event with this text.
#[track_caller]
fn assert_reported(cluster: &mut Cluster, text: &str) {
    let told = cluster.take_events(1);
    assert!(told.iter().any(|line| line.contains(text)), "{told:?}");
}

/// A cluster of three in which only member 1 runs the engine. The test acts as the other members.
fn alone() -> Cluster {
    sim_kit::cluster::scenarios::cluster_with_fake_peers()
}

/// The test acts as member 2: it leads in this ballot, and then hands the leadership over to member
/// 1.
fn hand_over(cluster: &mut Cluster, ballot: Ballot) -> LinkId {
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &Message::HandOver { ballot });
    link
}

/// Like [`alone`], after member 2 has handed over. Also returns the ballot that member 1 prepares.
fn preparing() -> (Cluster, Ballot) {
    let mut cluster = alone();
    hand_over(&mut cluster, ballot(4, 2));
    (cluster, ballot(5, 1))
}

/// Like [`preparing`], after member 2 has promised the ballot without reporting a vote.
fn elected() -> (Cluster, Ballot) {
    let (mut cluster, ballot) = preparing();
    cluster.reply_as(2, 1, &Message::Promise { ballot, chosen: 0 });
    (cluster, ballot)
}

/// The values that member 1 sends to member `id`, each with its slot. The test acts as member `id`.
fn proposed(cluster: &mut Cluster, id: u64) -> Vec<(u64, SlotValue)> {
    let runs = cluster.take_requests_from(id, 1).into_iter().filter_map(|message| {
        let Message::Accept { run, .. } = message else { return None };
        Some(run)
    });
    runs.flat_map(|run| run.values().collect::<Vec<_>>()).collect()
}
