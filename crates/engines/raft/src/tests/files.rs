//! The members follow their configuration files, and compare their settings.

use super::admission::founded;
use super::room::{Room, members, ms};
use crate::Profile;
use broadcast::Input;

/// Restarts a member with a file that lists these voters.
fn restart_with(room: &mut Room, id: u64, voters: &[u64], setting: &str) {
    room.setup.initial = members(voters, &[]);
    if room.members.contains_key(&id) {
        room.restart(id)
    } else {
        room.start(id)
    }
    give_file(room, id, voters, setting);
}

fn give_file(room: &mut Room, id: u64, voters: &[u64], setting: &str) {
    let profile =
        Profile { settings: vec![setting.to_owned()], members: Some(members(voters, &[])) };
    room.members.get_mut(&id).expect("it runs").engine.set_profile(profile, &mut Vec::new());
    room.give(id, Input::TimerExpired);
}

fn voters(room: &Room, id: u64) -> Vec<u64> {
    room.status(id).configuration.voters().map(|node| node.0).collect()
}

#[test]
fn two_empty_members_join_the_one_that_has_data() {
    let mut room = founded(&[1]);
    [2, 3].into_iter().for_each(|id| restart_with(&mut room, id, &[1, 2, 3], "a=1"));
    room.run(ms(10_000));
    assert_eq!((room.primary(), voters(&room, 2)), (Some(1), vec![1]));
    restart_with(&mut room, 1, &[1, 2, 3], "a=1");
    room.run(ms(3_000));
    assert!((1..=3).all(|id| voters(&room, id) == [1, 2, 3]));
    room.crash(1);
    room.elect();
    room.run(ms(500));
    room.assert_all(&["a"]);
}

#[test]
fn the_members_change_when_the_running_voters_agree_and_the_new_ones_run() {
    let mut room = founded(&[1, 2, 3]);
    let five = [1, 2, 3, 4, 5];
    for id in [4, 1, 2] {
        restart_with(&mut room, id, &five, "a=1");
        room.run(ms(3_000));
        assert_eq!(room.status(id).configuration, members(&[1, 2, 3], &[]));
    }
    restart_with(&mut room, 3, &five, "a=1");
    room.run(ms(3_000));
    assert_eq!(room.status(1).configuration, members(&[1, 2, 3], &[4, 5]), "5 is missing");
    restart_with(&mut room, 5, &five, "a=1");
    room.run(ms(3_000));
    assert!(five.iter().all(|id| voters(&room, *id) == five));
}

#[test]
fn the_file_of_the_leader_alone_changes_nothing() {
    let mut room = founded(&[1, 2, 3]);
    let leader = room.primary().expect("a leader");
    let without = |gone: u64| -> Vec<u64> { (1..=3).filter(|id| *id != gone).collect() };
    let [follower, _] = without(leader)[..] else { unreachable!("there are two followers") };
    (1..=3).for_each(|id| give_file(&mut room, id, &[1, 2, 3], "a=1"));
    give_file(&mut room, leader, &without(follower), "a=1");
    room.run(ms(3_000));
    assert_eq!((room.primary(), voters(&room, leader)), (Some(leader), vec![1, 2, 3]));
    (1..=3).for_each(|id| give_file(&mut room, id, &without(follower), "a=1"));
    room.run(ms(3_000));
    assert_eq!(voters(&room, leader), without(follower));
}

#[test]
fn a_setting_that_differs_is_reported_once_and_shown_while_it_lasts() {
    let mut room = founded(&[1, 2]);
    let differences = |room: &Room| room.members[&1].engine.relations().differences;
    restart_with(&mut room, 1, &[1, 2], "a=1");
    restart_with(&mut room, 2, &[1, 2], "a=2");
    room.run(ms(1_000));
    let told = room.told(1);
    assert_eq!(told.iter().filter(|line| line.contains("setting=a")).count(), 1, "{told:?}");
    assert_eq!(differences(&room).len(), 1);
    restart_with(&mut room, 2, &[1, 2], "a=1");
    room.run(ms(1_000));
    assert_eq!(differences(&room), []);
}
