//! Operator actions between restarts: replacing disks and editing the member lists.

use super::harness::{Cluster, ClusterHarness, members_text};
use super::{guarded, ms, run_until_one_leader, serving, z};
use wire::quorum::{Notification, ServerState, put_notification};

/// Restarts a member with a file that lists the voters 1 to `size`.
fn edit(cluster: &mut Cluster, id: u64, size: u64) {
    if cluster.runs(id) {
        cluster.crash(id);
    }
    cluster.restart_with_members(id, &members_text(&(1..=size).collect::<Vec<_>>()));
}

#[test]
fn an_empty_member_does_not_elect_a_lagging_one() {
    let mut cluster = serving(3);
    cluster.crash(1);
    cluster.propose(3, &["b"]);
    cluster.crash(3);
    cluster.replace_disk(2);
    [1, 2].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until_stable();
    assert_eq!((cluster.leader(), cluster.count(2, "this member does not vote")), (None, 1));
    assert_eq!(cluster.start_and_elect(&[3]), 3);
    cluster.assert_all_applied(&["a", "b"]);
}

/// There are five voters. Members 3 and 4 decide the election with the vote of member 1. Member 1
/// then stalls before it promises the epoch.
#[test]
fn the_promise_of_an_empty_member_does_not_count() {
    let mut cluster = serving(5);
    cluster.replace_disk(2);
    cluster.hold_disk(1);
    cluster.crash(5);
    cluster.advance_time(ms(500));
    cluster.restart(2);
    cluster.advance_time(ms(500));
    assert_eq!((cluster.epochs(2).0, cluster.leader()), (2, None));
    cluster.release_disk(1);
    assert_eq!(cluster.elect(), 4);
}

#[test]
fn new_members_vote_when_all_voters_take_part() {
    let mut cluster = guarded(3);
    cluster.prepare_disk(1, (1, 1), &[(z(1, 1), "a")]);
    cluster.start_all();
    assert_eq!(cluster.elect(), 1);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn abstaining_members_join_the_earlier_round_of_voters_that_have_restarted() {
    let mut cluster = guarded(4);
    [1, 2].into_iter().for_each(|id| cluster.prepare_disk(id, (1, 1), &[(z(1, 1), "a")]));
    cluster.restart(2);
    cluster.run_until_stable();
    [3, 4].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None);
    cluster.crash(2);
    assert_eq!(cluster.start_and_elect(&[1, 2]), 2);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn members_whose_disks_were_replaced_one_after_the_other_vote_again() {
    for replace in [Cluster::replace_disk, Cluster::lose_disk] {
        let mut cluster = serving(3);
        for id in [1, 2] {
            replace(&mut cluster, id);
            cluster.start_and_elect(&[id]);
        }
        cluster.crash(3);
        assert_eq!(cluster.elect(), 2);
        cluster.assert_all_applied(&["a"]);
    }
}

/// The founders act like ZooKeeper servers, which do not say that their ensemble is provisional.
#[test]
fn standalone_data_is_not_overwritten_by_an_ensemble_founded_without_it() {
    let mut cluster = guarded(3);
    cluster.prepare_disk(1, (0, 0), &[(z(0, 1), "kept")]);
    cluster.setup.guarded = false;
    cluster.start_and_elect(&[2, 3]);
    cluster.setup.guarded = true;
    cluster.restart(1);
    cluster.run_until("1 stops", |cluster| cluster.fatal(1).is_some());
    assert_eq!(cluster.on_disk(1), ["kept"]);
}

#[test]
fn standalone_data_founds_an_ensemble_with_empty_members() {
    let mut cluster = guarded(3);
    cluster.setup.limits.force_snapshot = true;
    [1, 3].into_iter().for_each(|id| cluster.prepare_disk(id, (0, 0), &[(z(0, 1), "kept")]));
    cluster.start_all();
    cluster.elect();
    cluster.assert_all_applied(&["kept"]);
    assert!((1..=3).all(|id| cluster.fatal(id).is_none()));
}

/// Follows the order of a Kubernetes StatefulSet: the new members start, then the old ones restart,
/// highest id first.
#[test]
fn growing_by_edited_files_never_gives_two_leaders() {
    let cases = [(5, 0), (5, 5_000), (7, 0), (7, 5_000)].into_iter();
    for ((size, downtime), keeps_state) in cases.flat_map(|case| [(case, true), (case, false)]) {
        let mut cluster = serving(3);
        cluster.setup.keeps_state = keeps_state;
        (4..=size).for_each(|id| edit(&mut cluster, id, size));
        run_until_one_leader(&mut cluster);
        let mut written = vec!["a"];
        for id in [3, 2, 1] {
            cluster.crash(id);
            cluster.advance_time(ms(downtime));
            edit(&mut cluster, id, size);
            run_until_one_leader(&mut cluster);
            let leader = cluster.leader().expect("the ensemble serves after each step");
            assert!(cluster.status(id).serving);
            cluster.propose(leader, &["b"]);
            written.push("b");
        }
        cluster.assert_all_applied(&written);
    }
}

#[test]
fn shrinking_by_edited_files_never_gives_two_leaders() {
    for stops_first in [true, false] {
        let mut cluster = serving(5);
        if stops_first {
            [4, 5].into_iter().for_each(|id| cluster.crash(id));
        }
        for id in 1..=3 {
            edit(&mut cluster, id, 3);
            run_until_one_leader(&mut cluster);
        }
        let leader = cluster.leader().expect("the three serve");
        cluster.propose(leader, &["b"]);
        (1..=3).for_each(|id| assert_eq!(cluster.applied_items(id), ["a", "b"]));
    }
}

/// A removed voter restarts with the new file after a power loss, so its old connection never
/// closed.
#[test]
fn the_old_file_of_a_removed_voter_is_forgotten() {
    let vote_with = |voters: &[u64]| {
        let (text, mut vote) = (members_text(voters), Vec::new());
        let (state, config) = (ServerState::Looking, Some(&text[..]));
        let notification = Notification {
            state,
            leader: 3,
            zxid: 0,
            election_epoch: 1,
            peer_epoch: 0,
            version: 2,
            config,
        };
        put_notification(&mut vote, &notification);
        vote
    };
    let mut cluster = serving(5);
    (1..=5).for_each(|id| cluster.crash(id));
    edit(&mut cluster, 3, 3);
    cluster.play(5);
    let link = cluster.open(5, 3);
    cluster.send(5, link, &vote_with(&[3, 4, 5]));
    (1..=2).for_each(|id| edit(&mut cluster, id, 3));
    cluster.elect_among(&[1, 2, 3]);
    cluster.send(5, link, &vote_with(&[1, 2, 3]));
    // Under the old file, members 4 and 5 could elect another leader.
    cluster.play(4);
    cluster.open(4, 3);
    (1..=2).for_each(|id| cluster.crash(id));
    cluster.advance_time(ms(5_000));
    edit(&mut cluster, 2, 3);
    cluster.elect_among(&[2, 3]);
}

/// All members start an election at the same time, two with the old configuration file and three
/// with the new one.
#[test]
fn members_with_different_files_elect_one_that_all_files_list() {
    let mut cluster = guarded(5);
    (1..=5).for_each(|id| cluster.prepare_disk(id, (1, 1), &[(z(1, 1), "a")]));
    (1..=5).for_each(|id| cluster.isolate(id));
    (1..=5).for_each(|id| edit(&mut cluster, id, if id < 3 { 3 } else { 5 }));
    cluster.heal();
    run_until_one_leader(&mut cluster);
    assert_eq!(cluster.elect(), 3);
}

#[test]
fn no_election_ends_while_others_could_elect_a_leader_under_another_file() {
    assert_waits_for_peers_with_another_file(ServerState::Looking, &[3, 4, 5]);
}

#[test]
fn no_election_ends_while_a_voter_with_another_file_has_a_leader() {
    assert_waits_for_peers_with_another_file(ServerState::Following, &[3]);
}

/// ZooKeeper servers and earlier Quorate releases vote as if all members had the same configuration
/// file. Member 3 is such a server, and supports member 5. Members 1 and 2 must not elect a leader
/// until the last of the `connected` peers is gone.
fn assert_waits_for_peers_with_another_file(state: ServerState, connected: &[u64]) {
    let mut cluster = guarded(3);
    (3..=5).for_each(|id| cluster.play(id));
    cluster.restart(2);
    let text = members_text(&[1, 2, 3, 4, 5]);
    let (mut vote, config) = (Vec::new(), Some(&text[..]));
    let (leader, election_epoch) = (5, 1);
    let for_5 =
        Notification { state, leader, zxid: 0, election_epoch, peer_epoch: 0, version: 2, config };
    put_notification(&mut vote, &for_5);
    let mut links: Vec<_> = connected.iter().map(|id| (*id, cluster.open(*id, 2))).collect();
    cluster.send(3, links[0].1, &vote);
    cluster.restart(1);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.count(2, "the election is decided"), 0);
    let (last, link) = links.pop().expect("one is connected");
    cluster.hang_up(last, link);
    cluster.run_until("1 and 2 have a leader", |cluster| cluster.leader() == Some(2));
}
