//! Observer masters: followers that serve observers instead of the leader.

use super::harness::{BEAT_MS, Cluster, ClusterHarness, ensemble_text, packet};
use super::{ms, z};
use crate::{OBSERVERS, QUORUM};
use base::Zxid;
use broadcast::{Input, LinkId};
use jute::Encode;
use trace::SyncMethod;
use wire::OpCode;
use wire::quorum::{
    ActiveSessionList, ForwardedRequest, PacketKind, RevalidateReply, RevalidateRequest,
    put_packet_with_data, put_touch,
};

/// Three voters, of which the last leads, and an observer that looks for followers first.
fn with_master() -> Cluster {
    let cluster = Cluster::elected_with(3, 1, |setup| setup.observer_port = Some(2191));
    assert_eq!(cluster.leader(), Some(3));
    cluster
}

fn master(cluster: &Cluster, observer: u64) -> Option<u64> {
    cluster.status(observer).master.map(|node| node.0)
}

fn encoded(kind: PacketKind, record: &impl Encode) -> Vec<u8> {
    let mut frame = Vec::new();
    put_packet_with_data(&mut frame, kind, -1, |data| record.encode(data));
    frame
}

fn request(session_id: i64, op: OpCode) -> Vec<u8> {
    let request = ForwardedRequest { session_id, cxid: 1, op: op.number(), body: b"" };
    encoded(PacketKind::Request, &request)
}

fn question(session_id: i64) -> Vec<u8> {
    encoded(PacketKind::Revalidate, &RevalidateRequest { session_id, timeout_ms: 9 })
}

fn reply(session_id: i64) -> Vec<u8> {
    encoded(PacketKind::Revalidate, &RevalidateReply { session_id, is_valid: true })
}

/// Connects a scripted observer to a follower.
fn played(cluster: &mut Cluster, follower: u64, last: i64) -> LinkId {
    let link = cluster.call(4, follower, OBSERVERS);
    cluster.introduce(4, link, PacketKind::ObserverInfo);
    cluster.promise(4, link, 0, last);
    link
}

/// Like [`with_master`], but the test scripts the observer, which has joined follower 1.
fn with_scripted_observer() -> (Cluster, LinkId) {
    let mut cluster = with_master();
    cluster.crash(4);
    cluster.play(4);
    let link = played(&mut cluster, 1, 0);
    cluster.ack(4, link, z(1, 0));
    (cluster, link)
}

#[test]
fn observer_learns_from_a_follower_without_involving_the_leader() {
    let mut cluster = with_master();
    assert!(matches!(master(&cluster, 4), Some(1 | 2)), "{:?}", master(&cluster, 4));
    let follower = master(&cluster, 4).expect("one");
    assert_eq!(cluster.status(4).leader.map(|node| node.0), Some(3));
    cluster.transcript.take();
    cluster.propose(3, &["a"]);
    let text = cluster.transcript.take().join("\n");
    assert!(text.contains(&format!("{follower} -> 4  INFORM 0x100000001 \"a\"")), "{text}");
    assert!(!text.contains("3 -> 4"), "{text}");
    cluster.assert_all_applied(&["a"]);
    let observers = |id| cluster.status(id).observers.len();
    assert_eq!((observers(3), observers(follower)), (0, 1));
    cluster.run_until_stable();
    assert_eq!(master(&cluster, 4), Some(follower), "pings keep it there");
}

#[test]
fn an_observer_catches_up_from_its_master() {
    let mut cluster = with_master();
    cluster.crash(4);
    cluster.propose(3, &["a", "b"]);
    cluster.start_and_elect(&[4]);
    cluster.assert_all_applied(&["a", "b"]);
    let follower = master(&cluster, 4).expect("one");
    assert_eq!(cluster.method(follower, 4), Some(SyncMethod::Diff));
}

#[test]
fn an_observer_far_behind_is_served_from_its_masters_log_or_sent_its_state() {
    for (purged, method) in [(false, SyncMethod::Diff), (true, SyncMethod::Snap)] {
        let mut cluster = Cluster::elected_with(3, 1, |setup| {
            setup.observer_port = Some(2191);
            setup.limits.recent_entries = 1;
        });
        cluster.propose(3, &["a"]);
        cluster.crash(4);
        cluster.propose(3, &["b"]);
        cluster.propose(3, &["c"]);
        if purged {
            [1, 2].into_iter().for_each(|id| cluster.purge(id, z(1, 2)));
        }
        cluster.start_and_elect(&[4]);
        cluster.assert_all_applied(&["a", "b", "c"]);
        let follower = master(&cluster, 4).expect("one");
        assert_eq!(cluster.method(follower, 4), Some(method));
        cluster.propose(3, &["d"]);
        cluster.assert_all_applied(&["a", "b", "c", "d"]);
    }
}

#[test]
fn observer_fails_over_when_its_master_crashes() {
    let mut cluster = with_master();
    let first = master(&cluster, 4).expect("one");
    cluster.crash(first);
    cluster.propose(3, &["a"]);
    cluster.elect();
    assert_eq!(master(&cluster, 4), Some(3 - first), "the other follower");
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn observer_finds_a_master_after_a_leader_change() {
    let mut cluster = with_master();
    cluster.propose(3, &["a"]);
    cluster.crash(3);
    assert_eq!(cluster.elect(), 2);
    assert_eq!(master(&cluster, 4), Some(1), "it does not serve who leads");
    cluster.propose(2, &["b"]);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn an_observer_without_a_master_goes_to_the_leader() {
    let mut cluster = Cluster::elected_with(3, 1, |_| {});
    cluster.setup.observer_port = Some(2191);
    cluster.crash(4);
    cluster.start_and_elect(&[4]);
    assert_eq!(master(&cluster, 4), Some(3), "no follower has that port");
    cluster.propose(3, &["a"]);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn observer_ahead_of_its_master_waits_and_is_not_truncated() {
    let mut cluster = with_master();
    cluster.crash(4);
    cluster.play(4);
    cluster.hold(3, 1, QUORUM);
    cluster.propose(3, &["a", "b"]);
    // From member 2, the observer has received entries that follower 1 does not have yet.
    let link = played(&mut cluster, 1, z(1, 2));
    let kinds =
        |cluster: &Cluster| cluster.received(4, link).into_iter().map(|(kind, _)| kind).collect();
    let heard: Vec<PacketKind> = kinds(&cluster);
    assert_eq!(heard, [PacketKind::LeaderInfo]);
    cluster.release(3, 1, QUORUM);
    let heard: Vec<PacketKind> = kinds(&cluster);
    assert_eq!(heard, [PacketKind::LeaderInfo, PacketKind::Diff, PacketKind::NewLeader]);
}

#[test]
fn master_sends_observers_only_committed_entries() {
    let mut cluster = with_master();
    cluster.crash(4);
    cluster.play(4);
    cluster.hold(1, 3, QUORUM);
    cluster.hold(2, 3, QUORUM);
    cluster.propose(3, &["a"]);
    let link = played(&mut cluster, 1, 0);
    cluster.ack(4, link, z(1, 0));
    let proposals = |cluster: &Cluster| {
        let heard = cluster.received(4, link);
        let is_new = |(kind, _): &(PacketKind, Zxid)| {
            matches!(kind, PacketKind::Proposal | PacketKind::Inform)
        };
        heard.into_iter().filter(is_new).collect::<Vec<_>>()
    };
    assert_eq!(proposals(&cluster), []);
    cluster.release(1, 3, QUORUM);
    assert_eq!(proposals(&cluster), [(PacketKind::Inform, Zxid(z(1, 1)))]);
}

#[test]
fn observer_port_rejects_followers_and_acknowledgements() {
    let mut cluster = with_master();
    cluster.propose(3, &["a"]);
    cluster.crash(4);
    cluster.play(4);
    let link = cluster.call(4, 1, OBSERVERS);
    cluster.introduce(4, link, PacketKind::FollowerInfo);
    assert!(!cluster.connected(4, link));
    let link = played(&mut cluster, 1, 0);
    cluster.ack(4, link, z(1, 0));
    assert!(cluster.connected(4, link));
    cluster.ack(4, link, z(1, 1));
    assert!(!cluster.connected(4, link));
    let reason = cluster.lost(1).pop().expect("one");
    assert_eq!(reason, "4: an observer acknowledged 0x100000001");
}

#[test]
fn responses_are_relayed_to_the_requester() {
    let (mut cluster, link) = with_scripted_observer();
    // The observer sends one request before the follower's own service does, and another one
    // afterwards.
    cluster.send(4, link, &[request(7, OpCode::Sync), question(7)].concat());
    let own = [request(8, OpCode::Sync), question(8), request(8, OpCode::SetData)].concat();
    cluster.input(1, Input::Forward { message: own.into() });
    cluster.send(4, link, &request(9, OpCode::Sync));
    let asked: usize = cluster.messages(3).len();
    assert_eq!(asked, 6, "the leader's service has all messages");
    let leader = cluster.forwarder(3);
    let sync = packet(PacketKind::Sync, 0, None);
    // Responses to renewals may arrive in any order. Responses to syncs keep the request order.
    for message in [reply(8), sync.clone(), reply(7), sync.clone(), sync.clone()] {
        cluster.input(3, Input::Answer { to: leader, message: message.into() });
    }
    assert_eq!(cluster.messages(1), [reply(8), sync]);
    let heard = cluster.received(4, link);
    let answers: Vec<PacketKind> = heard.into_iter().map(|(kind, _)| kind).skip(4).collect();
    assert_eq!(answers, [PacketKind::Sync, PacketKind::Revalidate, PacketKind::Sync]);
}

#[test]
fn observer_session_activity_is_relayed_with_the_next_heartbeat() {
    let (mut cluster, link) = with_scripted_observer();
    let mut touches = Vec::new();
    put_touch(&mut touches, 7, 5000);
    cluster.send(4, link, &packet(PacketKind::Ping, 0, Some(&touches)));
    cluster.send(4, link, &packet(PacketKind::Ping, 0, Some(&touches)));
    cluster.advance_time(ms(2500));
    let told: Vec<Vec<(i64, i32)>> = (cluster.messages(3).iter())
        .map(|message| {
            ActiveSessionList::decode(Some(message)).expect("good ones").iter().collect()
        })
        .collect();
    let beats = |told: &[(i64, i32)]| told.iter().filter(|(session, _)| *session == 7).count();
    assert_eq!(told.iter().map(|told| beats(told)).sum::<usize>(), 1, "{told:?}");
    assert!(told.contains(&vec![(1, BEAT_MS), (7, 5000)]), "{told:?}");
    cluster.send(4, link, &packet(PacketKind::Ping, 0, Some(b"x")));
    assert!(!cluster.connected(4, link), "a touch that is cut");
}

#[test]
fn silent_observer_is_dropped_by_its_master() {
    let (mut cluster, link) = with_scripted_observer();
    let limits = cluster.setup.limits;
    cluster.advance_time(limits.sync_time() - limits.tick);
    assert!(cluster.connected(4, link));
    assert!(cluster.pings(4, link) > 0);
    cluster.advance_time(limits.tick * 2);
    assert!(!cluster.connected(4, link));
}

#[test]
fn observer_master_also_throttles_synchronization() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 2));
    cluster.setup.observer_port = Some(2191);
    cluster.setup.limits.differences_max = 1;
    [4, 5].into_iter().for_each(|id| cluster.play(id));
    cluster.start_all();
    cluster.elect();
    cluster.propose(3, &["a"]);
    let links = [4, 5].map(|id| {
        let link = cluster.call(id, 1, OBSERVERS);
        cluster.introduce(id, link, PacketKind::ObserverInfo);
        cluster.promise(id, link, 0, 0);
        link
    });
    assert_eq!((cluster.method(1, 4), cluster.method(1, 5)), (Some(SyncMethod::Diff), None));
    cluster.ack(4, links[0], z(1, 0));
    assert_eq!(cluster.method(1, 5), Some(SyncMethod::Diff));
}
