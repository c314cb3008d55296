//! Directed and random scenarios on a simulated cluster.
//!
//! The numbers in test names refer to the scenarios in `docs/internals/protocols.md`.

mod admission;
mod bad_input;
mod chaos;
mod elections;
mod files;
#[expect(clippy::wildcard_enum_match_arm, reason = "only a few message kinds matter here")]
mod harness;
mod histories;
mod large_ids;
mod membership;
mod reads;
mod recovery;
mod replication;
mod scripts;
mod serving;
mod snapshots;
mod transfers;

use crate::frames::Message;
use crate::log::{Entry, EntryPayload};
use crate::{Config, CorruptLogError, PersistedState, Raft};
use base::{NodeId, Rng, Time, Zxid};
use broadcast::LinkId;
use harness::{Cluster, text_item};
pub(crate) use sim_kit::cluster::configuration as of;
use sim_kit::cluster::scenarios::cluster_with_fake_peers;
use sim_kit::cluster::scenarios::leaders::{successor_of_1, voters};

/// A cluster of three in which only member 1 runs the engine, and a connection from member 2 to it.
/// The test acts as members 2 and 3.
fn follower() -> (Cluster, LinkId) {
    let mut cluster: Cluster = cluster_with_fake_peers();
    let link = cluster.dial_as(2, 1);
    (cluster, link)
}

/// Like [`follower`], after member 2 has handed over to member 1 and voted for it in this term.
fn elected_in(term: u64) -> Cluster {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &Message::TimeoutNow { term: term - 1 });
    cluster.reply_as(2, 1, &Message::VoteResponse { term, pre: false, granted: true });
    cluster
}

/// Starts member 1 of these voters outside a cluster.
fn recover(voters: &[u64], state: PersistedState) -> Result<Raft, CorruptLogError> {
    let config = Config::new(NodeId(1), 1, of(voters, &[]));
    Raft::recover(config, state, Rng::new(1), Time::ZERO, &mut Vec::new())
}

/// An item whose text is `term.at`.
fn entry(term: u64, at: i64) -> Entry {
    Entry::new(term, Zxid(at), EntryPayload::Item(text_item(&format!("{term}.{at}"))))
}

fn noop(term: u64, at: i64) -> Entry {
    Entry::new(term, Zxid(at), EntryPayload::NoOp)
}

fn append(term: u64, prev: (u64, u64), commit: u64, entries: Vec<Entry>) -> Message {
    let (prev_index, prev_term) = prev;
    Message::Append { term, prev_index, prev_term, commit, entries }
}

/// Announces a snapshot of `index` items of term 1.
fn snapshot(index: u64, history: u64) -> Message {
    let (at, configuration) = (Zxid(index.cast_signed()), of(&[1, 2, 3], &[]));
    Message::Snapshot { term: 1, history, index, index_term: 1, at, configuration }
}
