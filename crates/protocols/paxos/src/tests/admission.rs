//! Members that have lost their disks.

use super::harness::{Cluster, ClusterHarness, Setup, ms};
use super::{ballot, hand_over};
use crate::message::Message;
use crate::status::Role;
use sim_kit::cluster::scenarios::leaders;

fn with_item(size: u64) -> Cluster {
    let mut cluster = Cluster::led_by_1(size);
    cluster.propose(1, &["a"]);
    cluster
}

#[test]
fn scenario_14_a_lost_member_counts_for_no_value_no_read_and_no_election() {
    let mut cluster = with_item(3);
    cluster.pause(2);
    cluster.lose_disk(3);
    leaders::lost_member_does_not_count(&mut cluster);
    cluster.crash(1);
    cluster.resume(2);
    cluster.advance_time(ms(10_000));
    assert_eq!(cluster.primary(), None, "3 may have forgotten a promise");
}

#[test]
fn lost_members_get_their_votes_back_one_after_the_other() {
    for size in [2, 3] {
        let mut cluster = with_item(size);
        for id in 1..=size {
            cluster.lose_disk(id);
            cluster.start(id);
            cluster.run_until("it votes again", |cluster| !cluster.disks[&id].is_lost());
        }
        (1..=size).for_each(|id| cluster.restart(id));
        cluster.wait_for_agreed_primary();
        cluster.advance_time(ms(500));
        cluster.assert_all_applied(&["a"]);
    }
}

/// Before member 3 promised, member 2 could have lost its disk and been readmitted by another
/// leader. The promises therefore count only after a heartbeat round has confirmed them.
#[test]
fn promises_of_several_members_count_only_when_they_are_confirmed() {
    let mut cluster = Cluster::empty(&[1, 2, 3, 4, 5], &[]);
    (2..=5).for_each(|id| cluster.make_fake_peer(id));
    cluster.start(1);
    hand_over(&mut cluster, ballot(4, 2));
    let ballot = ballot(5, 1);
    [2, 3]
        .into_iter()
        .for_each(|id| cluster.reply_as(id, 1, &Message::Promise { ballot, chosen: 0 }));
    cluster.reply_as(3, 1, &Message::Led { ballot, round: 1 });
    assert_eq!((cluster.status(1).role, cluster.status(1).last_slot), (Role::Leader, 0));
    cluster.reply_as(2, 1, &Message::Led { ballot, round: 1 });
    assert_eq!(cluster.status(1).last_slot, 1);
}

#[test]
fn a_paused_follower_is_not_synced() {
    leaders::paused_follower_is_not_synced::<Setup>();
}
