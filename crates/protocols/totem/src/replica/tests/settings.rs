//! How members agree on the origin of their settings.

use super::harness::{Cluster, ClusterHarness, ms};
use super::steps::decide;
use crate::replica::SettingsSource;
use base::NodeId;

fn with_files(files: [&'static str; 3]) -> Cluster {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.files = (1..).zip(files).collect();
    cluster
}

fn origin(cluster: &Cluster, id: u64) -> String {
    cluster.members[&id].engine.origin().concat()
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
    for (id, theirs, own) in [(1, "new", "old"), (3, "old", "new")] {
        let expected = format!("the peer has q=\"{theirs}\", but this member has q={own}: ");
        let reasons = cluster.connection_refusals(id);
        assert!(reasons[0].starts_with(&expected), "{id}: {reasons:?}");
    }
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
fn service_is_notified_when_a_stale_announcement_is_dropped_with_its_connection() {
    let mut cluster = with_files(["q=new"; 3]);
    (1..=3).for_each(|id| cluster.start(id));
    decide(&mut cluster, 1, "a");
    cluster.advance_time(ms(500)); // until member 1 has dialled those that started after it
    let mut engine = cluster.members[&1].engine.clone();
    let link = engine.links.link_to(NodeId(3)).unwrap();
    let stale = ["evidence=file", "origin=q=new", "file=q=old", "feed=1"].map(str::to_owned);
    engine.handle_announcement((NodeId(3), link), &stale, cluster.now, &mut Vec::new()).unwrap();
    assert!(engine.take_files_changed() && !engine.take_files_changed());
    assert_eq!(engine.file_settings().unwrap()[&NodeId(3)].unwrap(), ["q=old"]);
    engine.link_down(link, cluster.now, &mut Vec::new());
    assert!(engine.take_files_changed());
    assert_eq!(engine.file_settings().unwrap()[&NodeId(3)].unwrap(), ["q=new"]);
}
