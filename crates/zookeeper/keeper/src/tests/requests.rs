//! Tests of an ensemble without a primary: each member proposes its clients' requests, and every
//! member executes all of them.

mod settings;

use super::audit::recorded;
use super::ensemble::{Client, Cluster};
use super::harness::{Fixture, create, frame, multi, request};
use super::{delete, get, path, set};
use crate::{Config, LocalSessionMode, ReaperConfig, ReconfigContext};
use base::{Rng, Time, WallTime, Zxid};
use broadcast::{Proposal, RequestTag};
use bytes::Bytes;
use std::ops::{Index, IndexMut};
use std::time::Duration;
use trace::Event;
use tree::CONFIG_PATH;
use wire::quorum::{Membership, MembershipRules};
use wire::{ErrorCode, OpCode};

const OK: i32 = 0;

/// The members, and the total order of their requests.
pub(super) struct Ring {
    members: Vec<Fixture>,
    /// The ordered requests with their proposers. The first request has zxid 1.
    order: Vec<(usize, RequestTag, Bytes)>,
}

impl Ring {
    pub(super) fn new() -> Ring {
        Ring::with(|_| {})
    }

    /// Three members, the first of which is responsible for expiry.
    pub(super) fn with(change: impl Fn(&mut Config)) -> Ring {
        let members = (1..=3).map(|id| Fixture::member(id, &change)).collect();
        let mut ring = Ring { members, order: Vec::new() };
        ring.begin_view();
        ring.keep_time(0);
        ring
    }

    fn keep_time(&mut self, by: usize) {
        for (of, fixture) in self.members.iter_mut().enumerate() {
            fixture.keeper.set_expiry_leader(of == by, fixture.now);
        }
    }

    /// Begins a new view, which voids the proposals that are not ordered yet.
    fn begin_view(&mut self) {
        for fixture in &mut self.members {
            fixture.order.clear();
            fixture.keeper.await_view(&mut fixture.outgoing);
        }
        for of in 0..self.members.len() {
            while self.deliver(of) {}
            let Fixture { keeper, tree, now, outgoing: requests, order, .. } =
                &mut self.members[of];
            requests.reads.clear();
            keeper.become_active(tree, *now, requests);
            order.extend(requests.proposals.drain(..));
            self.members[of].answer_ready();
        }
    }

    /// Orders a member's next proposal. Returns whether there was one.
    fn take(&mut self, of: usize) -> bool {
        let Some(Proposal { context: tag, at, item }) = self.members[of].order.pop_front() else {
            return false;
        };
        assert_eq!(at, Zxid::ZERO, "no member knows the position");
        self.order.push((of, tag, item));
        true
    }

    /// Delivers the next request to a member. Returns whether there was one.
    fn deliver(&mut self, to: usize) -> bool {
        let last = self.members[to].tree.last_zxid().0;
        let Some((of, tag, item)) = self.order.get(usize::try_from(last).unwrap()) else {
            return false;
        };
        let (own, item) = ((*of == to).then_some(*tag), item.clone());
        self.members[to].with_apply_context(|keeper, apply_context| {
            keeper.deliver(apply_context, Zxid(last + 1), own, &item)
        });
        true
    }

    /// Answers a member's read index requests, as the engine would.
    fn answer_reads(&mut self, of: usize) -> bool {
        let at_least = Zxid(i64::try_from(self.order.len()).unwrap());
        let asked = std::mem::take(&mut self.members[of].outgoing.reads);
        for (tag, _) in &asked {
            self.members[of].with_apply_context(|keeper, apply_context| {
                keeper.handle_read_index(apply_context, *tag, at_least)
            });
        }
        !asked.is_empty()
    }

    fn check_agreement(&self) {
        let tree = &self.members[0].tree;
        for fixture in &self.members {
            assert_eq!(fixture.tree.last_zxid(), tree.last_zxid());
            assert_eq!(fixture.tree.digest(), tree.digest());
            assert!(fixture.tree.sessions().eq(tree.sessions()));
            assert_eq!(fixture.tree.digest_mismatches(), 0);
            assert_eq!(fixture.keeper.outstanding(), 0);
        }
    }

    fn pass_to(&mut self, ms: u64) {
        for fixture in &mut self.members {
            fixture.now = Time::from_millis(ms);
            fixture.wall = WallTime(i64::try_from(ms).unwrap());
        }
    }

    /// Advances the time, and runs expiry on all members.
    fn expire_at(&mut self, ms: u64) {
        self.pass_to(ms);
        self.members.iter_mut().for_each(Fixture::expire);
        self.run();
    }

    fn exists(&self, path: &str) -> bool {
        self.members[2].tree.find(path).is_some()
    }
}

impl Cluster for Ring {
    fn run(&mut self) {
        let mut is_busy = true;
        while is_busy {
            is_busy = false;
            for of in 0..self.members.len() {
                is_busy |= self.take(of) | self.answer_reads(of) | self.deliver(of);
            }
        }
        self.check_agreement();
    }
}

impl Index<usize> for Ring {
    type Output = Fixture;

    fn index(&self, of: usize) -> &Fixture {
        &self.members[of]
    }
}

impl IndexMut<usize> for Ring {
    fn index_mut(&mut self, of: usize) -> &mut Fixture {
        &mut self.members[of]
    }
}

#[test]
fn every_member_proposes_requests_and_all_reach_the_same_state() {
    let mut ring = Ring::new();
    let [a, b] = [ring.session(0), ring.session(1)];
    for client in [a, b] {
        ring.send(client, request(1, OpCode::Create, create("/x", b"one", 0)));
        ring.send(client, request(2, OpCode::GetData, get("/x", false)));
        ring.send(client, request(3, OpCode::Create2, create("/x/n-", b"", 2)));
        ring.send(client, request(4, OpCode::Multi, multi(&[("/y", 0), ("/x", 0)])));
    }
    assert_eq!(ring.got(a), [], "nothing is answered before it is delivered");
    ring.run();
    let exists = ErrorCode::NodeExists.number();
    assert_eq!(ring.got(a), [(1, OK), (2, OK), (3, OK), (4, OK)]);
    assert_eq!(ring.got(b), [(1, exists), (2, OK), (3, OK), (4, OK)], "it came second");
    assert!(ring.exists("/x/n-0000000000") && ring.exists("/x/n-0000000001"));
    assert!(!ring.exists("/y"), "a multi fails as a whole, everywhere");
}

#[test]
fn timestamps_are_from_the_proposing_member() {
    let mut ring = Ring::new();
    let client = ring.session(1);
    for (fixture, ms) in ring.members.iter_mut().zip([1000, 5000, 9000]) {
        fixture.wall = WallTime(ms);
    }
    ring.send(client, request(1, OpCode::Create, create("/x", b"one", 0)));
    ring.run();
    for fixture in &ring.members {
        let stat = fixture.tree.stat(fixture.tree.find("/x").unwrap());
        assert_eq!((stat.ctime, stat.mtime), (5000, 5000));
    }
}

#[test]
fn voided_proposals_are_retried_once_and_in_order() {
    let mut ring = Ring::new();
    let client = ring.session(0);
    for xid in 1..6 {
        ring.send(client, request(xid, OpCode::Create2, create("/n-", b"", 2)));
    }
    ring.take(0);
    ring.take(0);
    ring.begin_view();
    assert_eq!(ring[0].pending(), 3, "two had a position");
    ring.begin_view();
    assert!(!ring.is_closed(client), "a client notices nothing");
    ring.run();
    let paths: Vec<Vec<u8>> = ring[0]
        .got(client.slot)
        .iter()
        .map(|frame| jute::Reader::new(frame.body()).buffer().unwrap().unwrap().to_vec())
        .collect();
    let expected = (0..5).map(|n| format!("/n-{n:010}").into_bytes());
    assert_eq!(paths, expected.collect::<Vec<_>>());
    assert_eq!(ring[1].tree.num_children(ring[1].tree.find("/").unwrap()), 6);
}

/// The engine is in the new view while this member is still applying earlier deliveries.
#[test]
fn nothing_is_proposed_between_two_views() {
    let mut ring = Ring::new();
    let client = ring.session(0);
    ring.send(client, request(1, OpCode::Create, create("/x", b"", 0)));
    ring[0].order.clear();
    let Fixture { keeper, outgoing: requests, .. } = &mut ring[0];
    keeper.await_view(requests);
    ring.send(client, request(2, OpCode::Create, create("/x/y", b"", 0)));
    ring.send(client, request(3, OpCode::Sync, path("/")));
    assert_eq!(ring[0].pending(), 0);
    ring.begin_view();
    assert_eq!(ring[0].pending(), 2, "in the order in which the client asked");
    ring.run();
    assert_eq!(ring.got(client), [(1, OK), (2, OK), (3, OK)]);
}

#[test]
fn a_session_moves_and_what_its_old_member_still_proposes_fails_everywhere() {
    let mut ring = Ring::new();
    let old = ring.session(0);
    let new = ring.reconnect(old, 1);
    ring.send(old, request(1, OpCode::Create, create("/old", b"", 0)));
    ring.take(1); // the move is ordered first
    ring.run();
    assert!(ring[1].is_renewed(new.slot));
    assert!(ring.is_closed(old) && !ring.exists("/old"));
    assert_eq!(ring.call(new, request(2, OpCode::Create, create("/new", b"", 1))), [(2, OK)]);
    // The session moves back, and then to another connection on the same member.
    for of in [0, 0] {
        let again = ring.resume(new, of);
        assert!(ring[of].is_renewed(again.slot));
        assert_eq!(ring.call(again, request(3, OpCode::SetData, set("/new", b"again"))), [(3, OK)]);
    }
    assert!(ring.is_closed(new));
}

#[test]
fn requests_of_a_moved_client_are_not_proposed_again() {
    let mut ring = Ring::new();
    let old = ring.session(0);
    ring.send(old, request(1, OpCode::Create, create("/old", b"", 0)));
    let new = ring.reconnect(old, 1);
    ring.take(1);
    ring.begin_view();
    assert_eq!(ring[0].pending(), 0);
    ring.run();
    assert!(ring[1].is_renewed(new.slot) && ring.is_closed(old));
    assert!(!ring.exists("/old"));
}

#[test]
fn a_session_that_is_over_or_unknown_is_refused() {
    let mut ring = Ring::new();
    let client = ring.session(0);
    assert_eq!(ring.call(client, request(1, OpCode::CloseSession, |_| {})), [(1, OK)]);
    assert!(ring.is_closed(client));
    let again = ring.resume(client, 1);
    assert!(ring[1].is_refused(again.slot));
    let wrong = ring.reconnect(Client { password: [7; 16], ..client }, 2);
    assert_eq!(ring[2].pending(), 0, "a wrong password is not worth a request");
    assert!(ring[2].is_refused(wrong.slot));
}

#[test]
fn one_member_expires_sessions_inactive_on_all_members() {
    let mut ring = Ring::new();
    let [silent, heard] = [ring.session(1), ring.session(2)];
    for client in [silent, heard] {
        let path = format!("/{}", client.of);
        ring.send(client, request(1, OpCode::Create, create(&path, b"", 1)));
    }
    ring.run();
    for ms in [1, 5000] {
        ring.pass_to(ms);
        for of in [1, 2] {
            let (touches, now) = (ring[of].heartbeat(), ring[of].now);
            let Fixture { keeper, outgoing: requests, .. } = &mut ring[0];
            keeper.record_session_activity(broadcast::LinkId(of as u64), &touches, now, requests);
        }
        ring.pass_to(ms + 1);
        ring.send(heard, frame(-2, OpCode::Ping.number(), |_| {}));
    }
    ring.expire_at(9000);
    assert!(!ring.exists("/1") && ring.exists("/2"));
    assert!(ring.is_closed(silent) && !ring.is_closed(heard));
}

#[test]
fn taking_over_expiry_restarts_all_session_timeouts() {
    let mut ring = Ring::new();
    let client = ring.session(1);
    ring.pass_to(8000);
    ring.keep_time(2);
    ring.expire_at(12_000);
    assert!(!ring.is_closed(client), "its full time-out counts from 8 s on");
    ring.expire_at(18_000);
    assert!(ring.is_closed(client));
}

/// The client reconnects while the closing of its session is in flight.
#[test]
fn client_that_reconnects_in_time_keeps_its_session() {
    for of in [1, 2] {
        let mut ring = Ring::new();
        let client = ring.session(1);
        ring.pass_to(30_000);
        ring[0].expire();
        assert_eq!(ring[0].pending(), 1);
        let again = ring.reconnect(client, of);
        ring.take(of);
        ring.run();
        assert!(ring[of].is_renewed(again.slot));
        assert!(!ring.is_closed(again));
        assert_eq!(ring.call(again, request(1, OpCode::Create, create("/x", b"", 1))), [(1, OK)]);
        ring.expire_at(60_000);
        assert!(ring.is_closed(again) && !ring.exists("/x"), "it can still expire");
    }
}

#[test]
fn empty_containers_are_deleted_by_one_member_for_all() {
    let interval = Duration::from_secs(1);
    let mut ring = Ring::with(|config| {
        config.reaper = ReaperConfig { interval, per_minute_max: 1000, never_used: None };
    });
    let client = ring.session(1);
    ring.send(client, request(1, OpCode::CreateContainer, create("/c", b"", 4)));
    ring.send(client, request(2, OpCode::Create, create("/c/x", b"", 0)));
    ring.send(client, request(3, OpCode::Delete, delete("/c/x", -1)));
    ring.run();
    assert_eq!(ring.got(client), [(1, OK), (2, OK), (3, OK)]);
    ring.expire_at(2000);
    assert!(!ring.exists("/c"));
}

#[test]
fn sync_waits_for_the_ordered_writes_of_other_members() {
    let mut ring = Ring::new();
    let [writer, reader] = [ring.session(0), ring.session(2)];
    ring.send(writer, request(1, OpCode::Create, create("/x", b"", 0)));
    ring.take(0);
    ring.deliver(0);
    assert_eq!(ring.got(writer), [(1, OK)]);
    ring.send(reader, request(1, OpCode::Sync, path("/")));
    ring.send(reader, request(2, OpCode::GetData, get("/x", false)));
    ring.answer_reads(2);
    assert_eq!(ring.got(reader), []);
    ring.deliver(2);
    assert_eq!(ring.got(reader), [(1, OK), (2, OK)]);
}

#[test]
fn linearizable_reads_are_asked_for_again_in_a_new_view() {
    let mut ring = Ring::with(|config| config.linearizable_reads = true);
    let [writer, reader] = [ring.session(0), ring.session(2)];
    ring.send(writer, request(1, OpCode::Create, create("/x", b"", 0)));
    ring.take(0);
    ring.send(reader, request(1, OpCode::GetData, get("/x", false)));
    assert_eq!(ring.got(reader), []);
    ring.begin_view(); // the engine drops the read index request
    assert_eq!(ring[2].outgoing.reads.len(), 1);
    ring.run();
    assert_eq!(ring.got(reader), [(1, OK)]);
}

#[test]
fn local_sessions_write_and_become_known_to_all_for_an_ephemeral_node() {
    let kinds = [(LocalSessionMode::Upgradable, OK), (LocalSessionMode::Fixed, -120)];
    for (local_sessions, err) in kinds {
        let mut ring = Ring::with(|config| config.local_sessions = local_sessions);
        let client = ring.session(1);
        assert_eq!(ring.order.len(), 0, "no other member has to know it");
        ring.send(client, request(1, OpCode::Create, create("/x", b"", 0)));
        ring.send(client, request(2, OpCode::Create, create("/e", b"", 1)));
        ring.begin_view();
        ring.run();
        assert_eq!(ring.got(client), [(1, OK), (2, err)]);
        assert_eq!((ring.exists("/x"), ring.exists("/e")), (true, err == OK));
        ring.send(client, request(3, OpCode::CloseSession, |_| {}));
        ring.run();
        assert!(ring.is_closed(client) && !ring.exists("/e"));
    }
}

fn membership(ids: &[i64], version: i64) -> Membership {
    let line = |id| format!("server.{id}=10.0.0.{id}:2888:3888:participant;10.0.0.{id}:2181\n");
    let text: String = ids.iter().map(line).collect();
    Membership::parse(&text, &MembershipRules::DEFAULT).unwrap().with_version(version)
}

/// Three members with reconfiguration enabled. Their configuration also lists a fourth member.
fn changing() -> Ring {
    let mut ring = Ring::with(|config| {
        config.reconfig_enabled = true;
        config.auth.skip_acl = true;
    });
    let known = membership(&[1, 2, 3, 4], 0);
    for fixture in &mut ring.members {
        let synced = [1, 2, 3, 4].into();
        let last_seen = known.clone();
        fixture.members =
            Some(ReconfigContext { committed: 0, last_seen, synced, knows_groups: false });
    }
    ring
}

fn remove(id: &[u8]) -> Vec<u8> {
    request(1, OpCode::Reconfig, |out| {
        [None, Some(id), None].into_iter().for_each(|text| jute::put_buffer(out, text));
        jute::put_long(out, -1);
    })
}

/// The second reconfiguration is requested on a member that has not yet seen the first
/// reconfiguration.
#[test]
fn concurrent_reconfigurations_both_take_effect() {
    let mut ring = changing();
    let clients = [ring.session(0), ring.session(1)];
    for (client, leaving) in clients.into_iter().zip([b"3", b"4"]) {
        ring.send(client, remove(leaving));
    }
    ring.run();
    for fixture in &mut ring.members {
        let (at, members) = fixture.keeper.take_reconfigured().unwrap();
        assert_eq!(members, membership(&[1, 2], at.0));
        let text = fixture.tree.data(fixture.tree.find(CONFIG_PATH).unwrap()).unwrap();
        assert_eq!(Membership::of_text(text, true), Some(members));
    }
}

/// The reply must not be sent before the engine has switched to the new membership, because a
/// client that has the reply may stop the removed member. Later replies must wait too.
#[test]
fn reconfiguration_is_answered_when_it_completes() {
    let mut ring = changing();
    let [asks, other, lost] = [0, 0, 1].map(|of| ring.session(of));
    ring.send(lost, remove(b"4"));
    ring.send(asks, request(7, OpCode::Exists, get("/", false)));
    ring.send(asks, remove(b"3"));
    ring.send(asks, request(2, OpCode::Create, create("/a", b"", 0)));
    ring.run();
    ring.send(other, request(3, OpCode::Exists, get("/a", false)));
    assert_eq!(ring.got(asks), [(7, OK)]);
    assert_eq!(ring.got(other), [(3, OK)]);
    assert!(ring[0].keeper.awaits_reconfig() && !ring[2].keeper.awaits_reconfig());
    ring[0].keeper.members_changed();
    ring[0].answer_ready();
    assert_eq!(ring.got(asks), [(1, OK), (2, OK)]);
    assert!(!ring[0].keeper.awaits_reconfig());
    ring[1].keeper.lose_quorum();
    ring[1].answer_ready();
    assert!(ring.is_closed(lost));
    assert_eq!(ring.got(lost), [], "it must find out what has become of it");
}

#[test]
fn a_write_is_recorded_for_the_audit_on_the_member_of_its_client() {
    let mut ring = Ring::with(|config| config.audit = true);
    let client = ring.session(1);
    ring.send(client, request(1, OpCode::Create, create("/x", b"", 0)));
    ring.begin_view();
    ring.run();
    let lines = ["operation=create znode=/x znode_type=persistent result=success"];
    assert_eq!(recorded(&mut ring[1]), lines);
    assert!(recorded(&mut ring[0]).is_empty());
}

#[test]
fn a_write_that_has_waited_too_long_is_refused_in_its_turn() {
    let limit = Duration::from_millis(5);
    let mut ring = Ring::with(|config| config.throttled_op_wait = Some(limit));
    let client = ring.session(1);
    ring.send(client, request(1, OpCode::Create, create("/x", b"", 0)));
    ring[1].hold = true;
    ring.send(client, request(2, OpCode::Create, create("/y", b"", 0)));
    ring.pass_to(6);
    ring[1].hold = false;
    ring.send(client, request(3, OpCode::Create, create("/z", b"", 0)));
    assert_eq!(ring.got(client), []);
    ring.run();
    assert_eq!(ring.got(client), [(1, OK), (2, ErrorCode::ThrottledOp.number()), (3, OK)]);
    assert!(!ring.exists("/y"));
}

/// A member without a quorum still applies committed requests, and its clients reconnect later.
#[test]
fn deliveries_continue_while_a_member_has_no_role() {
    let mut ring = Ring::new();
    let [client, other] = [ring.session(1), ring.session(0)];
    ring.send(client, request(1, OpCode::Create, create("/x", b"", 1)));
    ring.take(1);
    ring[1].keeper.lose_quorum();
    ring[1].answer_ready();
    assert!(ring.is_closed(client), "the outcome of its request is still unknown");
    assert_eq!(ring.call(other, request(1, OpCode::SetData, set("/x", b"seen"))), [(1, OK)]);
    ring.begin_view();
    let again = ring.resume(client, 1);
    assert!(ring[1].is_renewed(again.slot));
}

/// Only one member has a client, so the other members send their digests only in digest reports,
/// not with client requests.
#[test]
fn only_the_diverged_member_stops_whichever_member_writes() {
    (0..3).for_each(only_member_1_stops);
}

fn only_member_1_stops(writer: usize) {
    let mut ring = Ring::new();
    let client = ring.session(writer);
    ring[1].plant(0, "/only-here", 0);
    for xid in 1..150 {
        if ring[writer].keeper.is_serving() {
            ring.send(client, request(xid, OpCode::Create, create("/x", b"", 0)));
        }
        for of in 0..3 {
            while ring.take(of) {}
            while ring[of].keeper.diverged_at().is_none() && ring.deliver(of) {
                let is_quorum = |members: &std::collections::BTreeSet<u8>| members.len() >= 2;
                ring[of].with_apply_context(|keeper, context| {
                    keeper.check_digest_quorum(context, is_quorum)
                });
            }
        }
    }
    for (of, fixture) in ring.members.iter_mut().enumerate() {
        let events = fixture.events();
        assert!(events.contains(&Event::DigestMismatch { zxid: Zxid(128) }), "member {of}");
        assert_eq!(fixture.keeper.diverged_at(), (of == 1).then_some(Zxid(128)), "member {of}");
        assert_eq!(fixture.keeper.is_serving(), of != 1);
        assert_eq!(fixture.tree.digest_mismatches(), u64::from(of == 1));
    }
}

/// All members reach the same state, no matter how their clients' requests interleave.
#[test]
fn members_agree_whatever_the_order_and_however_often_the_view_changes() {
    sim_kit::seeds::for_each(0..200, |seed| {
        let mut rng = Rng::new(seed);
        let mut ring = Ring::new();
        let mut clients: Vec<Client> = (0..4).map(|n| ring.session(n % 3)).collect();
        let mut xid = 0;
        for _ in 0..300 {
            let at = usize::try_from(rng.below(4)).unwrap();
            let (client, of) = (clients[at], usize::try_from(rng.below(3)).unwrap());
            xid += 1;
            let node = format!("/{}", rng.below(4));
            match rng.below(30) {
                0 => ring.begin_view(),
                1 => clients[at] = ring.reconnect(client, of),
                2..6 => ring.send(client, request(xid, OpCode::Create, create(&node, b"a", 1))),
                6..8 => {
                    let below = format!("{node}/n-");
                    ring.send(client, request(xid, OpCode::Create, create(&below, b"", 2)));
                }
                8..11 => ring.send(client, request(xid, OpCode::SetData, set(&node, b"new"))),
                11..13 => {
                    let nodes = [(node.as_str(), 0), ("/9", 0)];
                    ring.send(client, request(xid, OpCode::Multi, multi(&nodes)));
                }
                13..20 => drop(ring.take(of)),
                _ => drop(ring.deliver(of)),
            }
        }
        ring.run();
        assert!(ring.order.len() > 30);
    });
}
