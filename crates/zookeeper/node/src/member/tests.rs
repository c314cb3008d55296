//! Tests of a member with a scripted engine.

use super::{Config, Member, RecoveredMemberState};
use crate::engines::{EngineConfig, EngineStartParams, MemberEngine, StartEngine};
use crate::recovery::RecoverError;
use crate::testing::{CONFIG, create_node_entry};
use crate::{CheckpointConfig, Input, SharedTreeAccess, SingleThreadTreeAccess};
use base::{Lsn, Machine, Rng, Time, WallTime, Zxid};
use broadcast::{LinkId, Output, ServingRole};
use bytes::Bytes;
use jute::Encode;
use keeper::NoClients;
use std::sync::Arc;
use std::time::Duration;
use storage::DIVERGED;
use tree::Tree;
use wire::{TxnDigest, TxnRecord};

#[test]
fn a_delivery_that_waits_for_the_disk_is_applied_if_a_state_fails_to_arrive() {
    let item = create_node_entry(1, "own");
    let deliver = Output::Deliver { at: Zxid(1), context: None, item, after: Lsn(1) };
    let (mut member, shared) = start(keeper::Config::standalone(), vec![deliver]);
    let out = &mut Vec::new();
    member.handle(NOW, offer(), out);
    assert_eq!(member.tree_transfer_link(), Some(LINK));
    member.handle(NOW, Input::LinkDown { link: LINK, reason: String::new() }, out);
    assert!(shared.read(|tree| tree.find("/n1").is_none()));
    member.handle(NOW, Input::Durable { upto: Lsn(1), wall: WALL }, out);
    assert!(shared.read(|tree| tree.find("/n1").is_some()));
}

#[test]
fn member_that_discards_its_tree_applies_nothing_and_stops_if_the_transfer_fails() {
    let failure = Input::LinkDown { link: LINK, reason: String::new() };
    let success = Input::Received { link: LINK, bytes: state(), wall: WALL };
    for (end, has_failed) in [(failure, true), (success, false)] {
        let deliver = |n, after| {
            let item = create_node_entry(n, "own");
            Output::Deliver { at: Zxid(n), context: None, item, after }
        };
        let first = vec![deliver(1, Lsn::ZERO), deliver(2, Lsn(1))];
        let (mut member, shared) = start(keeper::Config::standalone(), first);
        let out = &mut Vec::new();
        assert!(!member.discard_tree(), "no other tree is arriving");
        member.handle(NOW, offer(), out);
        assert!(shared.read(|tree| tree.find("/n1").is_some()));
        assert!(member.discard_tree());
        member.handle(NOW, Input::Durable { upto: Lsn(1), wall: WALL }, out);
        assert!(shared.read(|tree| tree.find("/n1").or(tree.find("/n2")).is_none()));
        member.handle(NOW, end, out);
        let has_stopped = out.iter().any(|output| matches!(output, crate::Output::Fatal { .. }));
        assert_eq!((has_stopped, member.is_tree_discarded()), (has_failed, has_failed));
    }
}

#[test]
fn there_is_no_read_only_mode_while_a_state_arrives() {
    let read_only_after = Some(Duration::ZERO);
    let config = keeper::Config { read_only_after, alone: false, ..keeper::Config::standalone() };
    let (mut member, _) = start(config, vec![Output::View(ServingRole::WithoutQuorum)]);
    let mut is_read_only_after = |input| {
        member.handle(NOW, input, &mut Vec::new());
        member.handle(NOW, Input::TimerExpired { wall: WALL }, &mut Vec::new());
        member.keeper().is_read_only()
    };
    assert!(is_read_only_after(Input::TimerExpired { wall: WALL }));
    assert!(!is_read_only_after(offer()));
    assert!(is_read_only_after(Input::LinkDown { link: LINK, reason: String::new() }));
}

#[test]
fn there_is_no_read_only_mode_until_the_log_completes_a_fuzzy_snapshot() {
    let read_only_after = Some(Duration::ZERO);
    let config = keeper::Config { read_only_after, alone: false, ..keeper::Config::standalone() };
    let (mut member, shared) = start(config, vec![Output::View(ServingRole::WithoutQuorum)]);
    shared.write(|tree, _, _| tree.expect_digest(Zxid(2), 0));
    member.handle(NOW, Input::Durable { upto: Lsn(2), wall: WALL }, &mut Vec::new());
    for (n, is_read_only) in [(1, false), (2, true)] {
        commit(&mut member, NOW, n);
        member.handle(NOW, Input::TimerExpired { wall: WALL }, &mut Vec::new());
        assert_eq!(member.keeper().is_read_only(), is_read_only, "after {n}");
    }
}

/// A leader that may run ahead of its disk by 5 s and 1,000 bytes.
fn leader() -> (Member<NoConnections>, NoConnections) {
    let config = keeper::Config { alone: false, ..keeper::Config::standalone() };
    let (mut member, shared) =
        start(config, vec![Output::View(ServingRole::Primary { last: Zxid::ZERO })]);
    member.allow_run_ahead(Duration::from_secs(5), 1000);
    (member, shared)
}

/// Has the other members commit the transaction `n`, which is in the record `n`.
fn commit(member: &mut Member<NoConnections>, now: Time, n: i64) {
    let (item, after) = (create_node_entry(n, "data"), Lsn(n.cast_unsigned()));
    member.engine_out.push(Output::Deliver { at: Zxid(n), context: None, item, after });
    member.handle(
        now,
        Input::LinkUp { link: LINK, channel: broadcast::PortId(0) },
        &mut Vec::new(),
    );
}

#[test]
fn a_member_runs_ahead_of_its_disk_within_both_limits() {
    let (mut member, shared) = leader();
    let applied = || shared.read(Tree::last_zxid).0;
    let at = |seconds| NOW + Duration::from_secs(seconds);
    (1..=5).for_each(|n| commit(&mut member, NOW, n));
    assert!((2..5).contains(&applied()) && !member.is_disk_behind(), "{}", applied());
    member.handle(NOW, Input::Durable { upto: Lsn(5), wall: WALL }, &mut Vec::new());
    assert_eq!((applied(), member.last_unsynced_lsn()), (5, None));

    for (n, second, expected) in [(6, 1, 6), (7, 7, 6)] {
        commit(&mut member, at(second), n);
        assert_eq!((applied(), member.is_disk_behind()), (expected, second == 7));
    }
    member.handle(at(8), Input::Durable { upto: Lsn(6), wall: WALL }, &mut Vec::new());
    assert_eq!((applied(), member.is_disk_behind()), (7, false));
    assert_eq!(member.last_unsynced_lsn(), Some(Lsn(7)));
}

#[test]
fn a_leader_whose_disk_stays_slow_hands_over_with_growing_pauses() {
    let transfers = |lag_ms: fn(i64) -> u64| {
        let (mut member, _) = leader();
        let hands_over = |n: &i64| {
            let (now, mut out) = (NOW + Duration::from_secs(n.cast_unsigned()), Vec::new());
            commit(&mut member, now, *n);
            let synced = Input::Durable { upto: Lsn(n.cast_unsigned()), wall: WALL };
            member.handle(now + Duration::from_millis(lag_ms(*n)), synced, &mut out);
            format!("{out:?}").contains("SlowLeaderDisk")
        };
        (1..100).filter(hands_over).collect::<Vec<_>>()
    };
    assert_eq!(transfers(|_| 800), [11, 31, 71]);
    assert_eq!(transfers(|_| 200), [0; 0]);
    assert_eq!(transfers(|n| if n % 9 == 0 { 1 } else { 800 }), [0; 0]);
}

/// A transaction whose digest matches no tree.
fn disputed(at: i64) -> Output {
    let item = create_node_entry(at, "data");
    let digest = Some(TxnDigest { version: TxnDigest::VERSION, tree: 1 });
    let mut bytes = Vec::new();
    TxnRecord { digest, ..TxnRecord::decode(&item).unwrap() }.encode(&mut bytes);
    Output::Deliver { at: Zxid(at), context: None, item: bytes.into(), after: Lsn(1) }
}

#[test]
fn a_member_whose_tree_differs_stops_serving_and_leaves_a_mark() {
    let role = Output::View(ServingRole::Replica { primary: base::NodeId(2) });
    // The mismatch appears either while the member catches up or while it serves.
    for first in [[disputed(1), role.clone(), disputed(2)], [role, disputed(1), disputed(2)]] {
        let read_only_after = Some(Duration::ZERO);
        let config =
            keeper::Config { read_only_after, alone: false, ..keeper::Config::standalone() };
        let (mut member, shared) = start(config, first.into());
        if !member.keeper().is_serving() {
            shared.write(|tree, _, _| tree.expect_fuzzy());
        }
        let mut out = Vec::new();
        member.handle(NOW, Input::Durable { upto: Lsn(1), wall: WALL }, &mut out);
        member.handle(NOW, Input::TimerExpired { wall: WALL }, &mut out);
        assert_eq!(member.keeper().diverged_at(), Some(Zxid(1)));
        assert!(!member.keeper().is_serving() && !member.keeper().is_read_only());
        assert_eq!(shared.read(|tree| (tree.last_zxid(), tree.digest_mismatches())), (Zxid(1), 1));
        let is_mark = |output: &&_| matches!(output, crate::Output::Text { name: DIVERGED, .. });
        assert_eq!(out.iter().filter(is_mark).count(), 1);
    }
}

#[test]
fn a_standalone_server_only_counts_a_wrong_digest() {
    let first = vec![Output::View(ServingRole::Primary { last: Zxid::ZERO }), disputed(1)];
    let (mut member, shared) = start(keeper::Config::standalone(), first);
    member.handle(NOW, Input::Durable { upto: Lsn(1), wall: WALL }, &mut Vec::new());
    assert!(member.keeper().is_serving() && shared.read(Tree::digest_mismatches) == 1);
}

type NoConnections = SingleThreadTreeAccess<NoClients>;

fn start(keeper: keeper::Config, first: Vec<Output>) -> (Member<NoConnections>, NoConnections) {
    let config = Config {
        keeper: Arc::new(keeper),
        checkpoint: CheckpointConfig { txns: 100, log_bytes: None },
        engine: EngineConfig::Other(Arc::new(ScriptedEngine(first))),
        tree: CONFIG,
        field_size_max: 1 << 20,
    };
    let shared = NoConnections::new(Tree::new(CONFIG));
    let (start, rng, out) = (RecoveredMemberState::default(), Rng::new(1), &mut Vec::new());
    (Member::recover(shared.clone(), &config, start, NOW, WALL, rng, out).unwrap(), shared)
}

/// An input that makes the engine start a state transfer.
fn offer() -> Input {
    Input::Received { link: LINK, bytes: Bytes::from_static(b"state"), wall: WALL }
}

/// The state that [`offer`] announces.
fn state() -> Bytes {
    let mut tree = Tree::new(CONFIG);
    tree.begin_epoch(Zxid(9));
    crate::SnapshotSender::new(&tree).next_chunk(&tree, 1 << 20).unwrap()
}

/// An engine that emits these outputs at startup and never finds a leader. When a peer sends it
/// data, it fetches a snapshot from that peer.
#[derive(Clone, Debug)]
struct ScriptedEngine(Vec<Output>);

impl StartEngine for ScriptedEngine {
    fn start(&self, startup: EngineStartParams<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
        // A delivery may only wait for a record that the engine has written.
        let record = broadcast::Record::Register { name: "scripted", value: 0 };
        startup
            .out
            .extend((1..=100).map(|n| Output::Persist { lsn: Lsn(n), record: record.clone() }));
        startup.out.extend_from_slice(&self.0);
        Ok(Box::new(self.clone()))
    }
}

impl MemberEngine for ScriptedEngine {
    fn is_looking(&self) -> bool {
        true
    }

    fn delivers_after_quorum(&self) -> bool {
        true
    }

    fn successor(&self) -> Option<base::NodeId> {
        Some(base::NodeId(2))
    }
}

impl Machine for ScriptedEngine {
    type Input = broadcast::Input;
    type Output = Output;

    fn handle(&mut self, _: Time, input: broadcast::Input, out: &mut Vec<Output>) {
        if matches!(input, broadcast::Input::DiskFailed { .. }) {
            out.push(Output::View(ServingRole::Silent));
        }
        if let broadcast::Input::Received { link, bytes } = input
            && !bytes.is_empty()
        {
            out.push(Output::FetchSnapshot { link, at: Zxid(9), rest: Bytes::new() });
        }
    }

    fn deadline(&self) -> Option<Time> {
        None
    }
}

const LINK: LinkId = LinkId(1);
const NOW: Time = Time::ZERO;
const WALL: WallTime = WallTime(0);
