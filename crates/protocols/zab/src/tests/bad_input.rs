//! Invalid input from a peer: the member closes the link and emits one event, and other members are
//! unaffected.

use super::harness::{Cluster, ClusterHarness, ensemble_text, packet};
use super::{alone, at, follower_info, following, ms, z};
use crate::{ELECTION, QUORUM};
use broadcast::LinkId;
use jute::Encode;
use wire::quorum::PeerState;
use wire::quorum::{LearnerInfo, PacketKind};

/// Members 2 and 3 are serving. The test scripts member 1.
fn serving() -> Cluster {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.play(1);
    cluster.start_all();
    cluster.elect();
    cluster.propose(3, &["a"]);
    cluster
}

/// Asserts that the link was closed, that this reason was reported once, and that the other members
/// keep serving.
fn refused(cluster: &mut Cluster, link: LinkId, reason: &str) {
    assert!(!cluster.connected(1, link), "the link is closed: {reason}");
    let told: Vec<String> = cluster.refusals(3).into_iter().chain(cluster.lost(3)).collect();
    assert_eq!(told.len(), 1, "{told:?}");
    assert!(told[0].contains(reason), "{} instead of {reason}", told[0]);
    cluster.propose(3, &["b"]);
    assert_eq!([2, 3].map(|id| cluster.applied_items(id)), [["a", "b"], ["a", "b"]]);
}

#[test]
fn invalid_first_packets_are_rejected() {
    let info = |version: i32, config_version: i64, id: i64| {
        let mut info = LearnerInfo::new(id, config_version);
        info.protocol_version = version;
        let mut data = Vec::new();
        info.encode(&mut data);
        packet(PacketKind::FollowerInfo, 0, Some(&data))
    };
    let of_epoch = |epoch: i64| follower_info(1, epoch, 0);
    let mut negative = packet(PacketKind::FollowerInfo, 0, None);
    negative[12..16].copy_from_slice(&(-7_i32).to_be_bytes());
    let mut huge = packet(PacketKind::FollowerInfo, 0, None);
    huge[12..16].copy_from_slice(&i32::MAX.to_be_bytes());
    let mut strange = packet(PacketKind::Ack, 0, None);
    strange[..4].copy_from_slice(&99_i32.to_be_bytes());
    let cases = [
        (info(1, 0, 1), "the learner's protocol version 0x1 is too old"),
        (info(0x10000, 7, 1), "the learner's configuration 7 is newer than 0"),
        (info(0x10000, 0, 3), "another server has the same id 3"),
        (info(0x10000, 0, 2), "server 2 already has a live connection"),
        (of_epoch(-1), "the learner's accepted epoch 0xffffffff is invalid"),
        (of_epoch(i64::from(i32::MAX)), "the learner's accepted epoch 0x7fffffff is invalid"),
        (packet(PacketKind::FollowerInfo, 0, None), "the learner did not send its id"),
        (packet(PacketKind::FollowerInfo, 0, Some(b"abc")), ""), // truncated
        (packet(PacketKind::Ack, 0, None), "unexpected first packet 3"),
        (strange, "unexpected first packet 99"),
        (negative, "malformed packet: "),
        (huge, "malformed packet: "),
        (b"GET / HTTP/1.1\r\nHost: m3\r\n\r\n".to_vec(), "malformed packet: "),
    ];
    for (bytes, reason) in cases {
        let mut cluster = serving();
        let link = cluster.call(1, 3, QUORUM);
        cluster.send(1, link, &bytes);
        refused(&mut cluster, link, reason);
    }
}

#[test]
fn unexpected_handshake_packets_are_rejected() {
    let cases = [
        (PacketKind::Ack, "expected ACKEPOCH, got packet 3"),
        (PacketKind::AckEpoch, ""), // no epoch
        (PacketKind::Ping, "expected ACKEPOCH, got packet 5"),
        (PacketKind::FollowerInfo, "expected ACKEPOCH, got packet 11"),
    ];
    for (kind, reason) in cases {
        let mut cluster = serving();
        let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
        cluster.send(1, link, &packet(kind, 0, None));
        refused(&mut cluster, link, reason);
    }
}

#[test]
fn wrong_zxid_in_newleader_ack_is_rejected() {
    for zxid in [z(1, 1), z(2, 0), 0] {
        let mut cluster = serving();
        let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
        cluster.promised_before(1, link, 0);
        cluster.ack(1, link, zxid);
        refused(&mut cluster, link, "expected ACK of 0x100000000, got packet");
    }
}

/// Makes the scripted member 1 join leader 3 as a follower.
fn follower(cluster: &mut Cluster) -> LinkId {
    let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
    cluster.promised_before(1, link, z(1, 1));
    cluster.ack(1, link, z(1, 0));
    assert_eq!(cluster.received(1, link).last(), Some(&(PacketKind::UpToDate, base::Zxid(-1))));
    link
}

#[test]
fn ack_of_an_unknown_zxid_is_ignored() {
    let mut cluster = serving();
    let link = follower(&mut cluster);
    cluster.hold_disk(2);
    cluster.ack(1, link, z(1, 9));
    cluster.ack(1, link, i64::MAX);
    cluster.ack(1, link, -1);
    cluster.propose(3, &["b"]);
    assert_eq!(cluster.applied_items(3), ["a"], "only member 3 has the entry");
    cluster.ack(1, link, z(1, 2));
    assert_eq!(cluster.applied_items(3), ["a", "b"]);
}

#[test]
fn packets_of_types_from_a_later_release_are_ignored() {
    let mut cluster = serving();
    let link = follower(&mut cluster);
    let mut strange = packet(PacketKind::Ack, 0, None);
    strange[..4].copy_from_slice(&99_i32.to_be_bytes());
    cluster.send(1, link, &strange);
    assert!(cluster.connected(1, link));
}

#[test]
fn garbage_on_the_election_port() {
    let head = [-65536_i64, 1].map(i64::to_be_bytes).concat();
    let with_len = |len: i32, text: &[u8]| [&head[..], &len.to_be_bytes(), text].concat();
    let same = [&3_i64.to_be_bytes()[..], b"...."].concat();
    let cases = [
        (b"\xff\xff\xff\xff\xff\xff\xff\x00....".to_vec(), "malformed election handshake"),
        (with_len(-1, b""), "malformed election handshake"),
        (with_len(i32::MAX, b""), "malformed election handshake"),
        (with_len(4, b"what"), "malformed election handshake"),
        (same, "another server has the same id 3"),
    ];
    for (bytes, reason) in cases {
        let mut cluster = serving();
        let link = cluster.call(1, 3, ELECTION);
        cluster.send(1, link, &bytes);
        refused(&mut cluster, link, reason);
    }
}

#[test]
fn unreadable_notification_is_skipped_but_bad_length_closes_the_link() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.play(3);
    cluster.start_and_elect(&[1, 2]);
    let link = cluster.open(3, 2);
    cluster.send(3, link, &8_i32.to_be_bytes());
    cluster.send(3, link, b"unknown!");
    assert!(cluster.connected(3, link), "what cannot be read is not heard");
    cluster.send(3, link, &(-1_i32).to_be_bytes());
    assert!(!cluster.connected(3, link));
    assert_eq!(cluster.refusals(2).len(), 1, "{:?}", cluster.refusals(2));
}

/// A real member 1 that follows the scripted leader 3.
fn under_peer() -> (Cluster, LinkId) {
    let (cluster, link) = following(&[
        (PacketKind::Diff, 0, None),
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::UpToDate, -1, None),
    ]);
    assert!(cluster.status(1).serving);
    (cluster, link)
}

#[test]
fn follower_leaves_a_leader_that_sends_invalid_packets() {
    let p = |zxid: i64| packet(PacketKind::Proposal, zxid, Some(b"x"));
    let cases = [
        (vec![packet(PacketKind::Commit, z(1, 1), None)], "was not proposed"),
        (vec![p(z(1, 2))], "does not follow"),
        (vec![p(z(1, 1)), p(z(1, 3))], "does not follow"),
        (vec![p(z(1, 1)), p(z(1, 1))], "does not follow"),
        (vec![p(z(1, 1)), packet(PacketKind::Commit, z(1, 2), None)], "is next"),
        (vec![packet(PacketKind::Proposal, z(1, 1), None)], "no transaction"),
        (vec![packet(PacketKind::CommitAndActivate, z(1, 1), None)], "no data"),
        (
            vec![b"\x00\x00\x00\x02........\x7f\xff\xff\xff".to_vec()],
            "malformed packet from the leader",
        ),
    ];
    for (packets, reason) in cases {
        let (mut cluster, link) = under_peer();
        packets.iter().for_each(|bytes| cluster.send(3, link, bytes));
        assert!(!cluster.connected(3, link), "{reason}");
        let told = cluster.refusals(1);
        assert_eq!(told.len(), 1);
        assert!(told[0].contains(reason), "{} instead of {reason}", told[0]);
        assert_eq!(cluster.status(1).role, PeerState::Looking);
    }
}

#[test]
fn follower_leaves_a_leader_that_sends_unexpected_handshake_packets() {
    let cases = [
        (packet(PacketKind::Diff, 0, None), "expected LEADERINFO"),
        (packet(PacketKind::UpToDate, -1, None), "expected LEADERINFO"),
        (
            packet(PacketKind::LeaderInfo, -1 << 32, None),
            "the leader's epoch 0xffffffff is invalid",
        ),
    ];
    for (bytes, reason) in cases {
        let mut cluster = alone(1, 3);
        let link = cluster.lead(3, 1, 0, 0);
        cluster.send(3, link, &bytes);
        assert!(cluster.refusals(1)[0].contains(reason), "{:?}", cluster.refusals(1));
        assert!(!cluster.connected(3, link));
    }
    let (mut cluster, link) = under_peer();
    cluster.send(3, link, &packet(PacketKind::UpToDate, -1, None));
    cluster.send(3, link, &packet(PacketKind::Trunc, 0, None));
    assert!(cluster.connected(3, link), "what means nothing in broadcast is ignored");
}

#[test]
fn a_second_server_with_the_same_id_does_not_disturb_the_first() {
    let mut cluster = serving();
    let first = follower(&mut cluster);
    cluster.ack(1, first, z(1, 1));
    let second = cluster.learner(1, 3, PacketKind::FollowerInfo);
    assert!(cluster.connected(1, first) && !cluster.connected(1, second));
    cluster.advance_time(ms(3_000));
    let third = cluster.learner(1, 3, PacketKind::FollowerInfo);
    assert!(cluster.connected(1, third), "the first one was silent for a tick");
    assert!(!cluster.connected(1, first));
    assert_eq!(cluster.received(1, third), [(PacketKind::LeaderInfo, at(1, 0))]);
}
