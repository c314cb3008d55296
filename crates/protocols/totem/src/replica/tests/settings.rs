//! How members agree on the origin of their settings, also with members of a legacy release.

use super::harness::{Cluster, ClusterHarness, ms};
use super::steps::decide;
use crate::replica::SettingsSource;
use crate::replica::message::LinkMessage;
use base::NodeId;
use broadcast::LinkId;

fn with_files(files: [&'static str; 3]) -> Cluster {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.files = (1..).zip(files).collect();
    cluster
}

fn origin(cluster: &Cluster, id: u64) -> String {
    cluster.members[&id].engine.origin().concat()
}

/// A legacy member dials member 1. Returns the connection if member 1 keeps it.
fn dial_as_legacy(cluster: &mut Cluster, id: u64, setting: &str) -> Option<LinkId> {
    let link = cluster.dial_as(id, 1);
    let settings = ["a=1", "b=false", setting].map(str::to_owned).into();
    cluster.send_as_fake_peer(id, link, &LinkMessage::Announcement { settings, is_back: false });
    cluster.take_received(id, link).map(|_| link)
}

#[test]
fn members_with_different_files_serve_together_once_the_origin_is_recorded() {
    let mut cluster = with_files(["q=new", "q=old", "q=newer"]);
    cluster.setup.origins =
        [(1, ("q=old", SettingsSource::Log)), (2, ("q=old", SettingsSource::State))].into();
    (1..=3).for_each(|id| cluster.start(id));
    decide(&mut cluster, 3, "a");
    assert_eq!(origin(&cluster, 3), "q=old");
    let files = cluster.members[&2].engine.file_settings().unwrap();
    assert_eq!(files[&NodeId(3)], Some(&["q=newer".to_owned()][..]));
}

#[test]
fn members_that_have_only_their_files_must_agree() {
    let mut cluster = with_files(["q=old", "q=old", "q=new"]);
    (1..=3).for_each(|id| cluster.start(id));
    cluster.advance_time(ms(3000));
    assert_eq!((cluster.status(1).members.len(), cluster.status(3).members.len()), (2, 1));
    assert!(cluster.take_events(3).concat().contains("q=new"));
}

#[test]
fn a_member_that_has_executed_requests_keeps_its_origin() {
    let mut cluster = with_files(["q=new", "q=new", "q=old"]);
    cluster.setup.origins = [(3, ("q=old", SettingsSource::State))].into();
    (1..=2).for_each(|id| cluster.start(id));
    decide(&mut cluster, 1, "a");
    cluster.start(3);
    cluster.advance_time(ms(3000));
    assert_eq!((origin(&cluster, 1), cluster.applied_items(3).len()), ("q=new".to_owned(), 0));
}

#[test]
fn only_a_quorum_of_legacy_members_overrides_the_file() {
    let mut cluster = with_files(["q=new"; 3]);
    cluster.start(1);
    assert_eq!(dial_as_legacy(&mut cluster, 2, "q=old"), None);
    assert_eq!(origin(&cluster, 1), "q=new");
    assert!(dial_as_legacy(&mut cluster, 3, "q=old").is_some());
    assert_eq!(origin(&cluster, 1), "q=old");
    assert!(dial_as_legacy(&mut cluster, 2, "q=old").is_some());
}

#[test]
fn legacy_members_are_refused_once_a_setting_changes() {
    let mut cluster = with_files(["q=old"; 3]);
    cluster.start(1);
    let link = dial_as_legacy(&mut cluster, 2, "q=old").unwrap();
    let engine = &mut cluster.members.get_mut(&1).unwrap().engine;
    let mut out = Vec::new();
    engine.refuse_legacy_members(cluster.now, &mut out);
    assert!(out.iter().any(|output| matches!(output, broadcast::Output::Close { .. })));
    assert_eq!(engine.links.any_link_to(NodeId(2)), None, "{link:?}");
    assert_eq!(dial_as_legacy(&mut cluster, 3, "q=old"), None);
}

#[test]
fn a_legacy_member_is_not_asked_on_the_connection_that_it_has_dialled() {
    let mut cluster = with_files(["q=old"; 3]);
    cluster.net.refuse_dials(1, 2);
    cluster.start(1);
    dial_as_legacy(&mut cluster, 2, "q=old").unwrap();
    assert_eq!(cluster.members[&1].engine.link_for_requests(NodeId(2)), None);
}

#[test]
fn service_is_notified_when_a_stale_announcement_is_dropped_with_its_connection() {
    let mut cluster = with_files(["q=new"; 3]);
    (1..=3).for_each(|id| cluster.start(id));
    decide(&mut cluster, 1, "a");
    cluster.advance_time(ms(500)); // until member 1 has dialled those that started after it
    let mut engine = cluster.members[&1].engine.clone();
    let link = engine.links.link_to(NodeId(3)).unwrap();
    let stale =
        ["a=1", "b=false", "evidence=file", "origin=q=new", "file=q=old"].map(str::to_owned);
    engine.handle_announcement((NodeId(3), link), &stale, cluster.now, &mut Vec::new()).unwrap();
    assert!(engine.take_files_changed() && !engine.take_files_changed());
    assert_eq!(engine.file_settings().unwrap()[&NodeId(3)].unwrap(), ["q=old"]);
    engine.link_down(link, cluster.now, &mut Vec::new());
    assert!(engine.take_files_changed());
    assert_eq!(engine.file_settings().unwrap()[&NodeId(3)].unwrap(), ["q=new"]);
}
