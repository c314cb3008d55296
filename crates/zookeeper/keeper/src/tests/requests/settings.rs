//! Tests that members take their settings from the log and the tree, and that all members agree on
//! the settings when every member executes requests.

use super::super::create_ttl;
use super::super::ensemble::Cluster;
use super::super::harness::{Fixture, request};
use super::{OK, Ring, changing, remove};
use crate::{Config, MemberFileSettings, RecordedSettings, replay};
use base::{NodeId, WallTime, Zxid};
use std::sync::Arc;
use std::time::Duration;
use tree::{Tree, TreeBuilder};
use wire::quorum::OrderedRequest;
use wire::{ErrorCode, OpCode, ZnodeLifetime};

const UNIMPLEMENTED: i32 = ErrorCode::Unimplemented.number();

impl Ring {
    /// Begins a view of these members, as a real member does.
    fn begin_view_of(&mut self, members: &[usize]) {
        let file = |of: &usize| {
            (NodeId(*of as u64 + 1), Some(self.members[*of].config.replicated_settings()))
        };
        let files: MemberFileSettings = members.iter().map(file).collect();
        self.members
            .iter_mut()
            .for_each(|fixture| fixture.keeper.set_member_file_settings(Some(files.clone())));
        self.begin_view();
        for Fixture { keeper, tree, now, wall, outgoing: requests, order, .. } in &mut self.members
        {
            keeper.review_settings(tree, *now, *wall, requests);
            order.extend(requests.proposals.drain(..));
        }
    }

    /// Restarts a member from a snapshot of its tree, with TTL znodes enabled or disabled in its
    /// file.
    fn restart(&mut self, of: usize, has_ttls: bool) {
        let mut fixture =
            Fixture::member(of as u8 + 1, |config| config.owners.extended_types = has_ttls);
        fixture.tree = snapshot(&self.members[of].tree, &fixture.config);
        fixture.keeper.load_settings(&mut fixture.tree, &fixture.config.replicated_settings());
        self.members[of] = fixture;
        self.begin_view();
        self.keep_time(0);
        self.begin_view_of(&[0, 1, 2]);
    }

    /// Creates a znode with a TTL of one minute on this member, and returns the error code.
    fn create_ttl(&mut self, of: usize, path: &str) -> i32 {
        let client = self.session(of);
        self.call(client, request(1, OpCode::CreateTtl, create_ttl(path, b"", 5, 60_000)))[0].1
    }
}

fn snapshot(tree: &Tree, config: &Config) -> Tree {
    let mut builder = TreeBuilder::new(tree::Config { digest: true, owners: config.owners });
    let mut walk = tree.begin_walk();
    walk.sessions.iter().for_each(|(session, ms)| builder.session(*session, *ms));
    walk.acls.iter().for_each(|(id, list)| builder.acl(*id, list.to_vec()));
    while tree.walk_next(&mut walk, 100, &mut |node| builder.node(&node).unwrap()) {}
    builder.finish(tree.last_zxid()).unwrap()
}

fn recorded(has_ttls: bool) -> Ring {
    let mut ring = Ring::with(|config| config.owners.extended_types = has_ttls);
    ring.begin_view_of(&[0, 1, 2]);
    ring.run();
    ring
}

#[test]
fn a_setting_takes_effect_when_the_last_member_has_it() {
    let mut ring = recorded(false);
    for of in 0..2 {
        ring.restart(of, true);
        assert_eq!(ring.create_ttl(of, "/t"), UNIMPLEMENTED);
        let (kind, warning) = ring[of].keeper.take_notice().unwrap();
        assert_eq!(kind, crate::SettingsNotice::Pending);
        assert!(
            warning.contains("extendedTypesEnabled=true") && warning.ends_with('3'),
            "{warning}"
        );
    }
    ring.restart(2, true);
    assert_eq!(ring.create_ttl(2, "/t"), OK);
    assert!(ring.members.iter().all(|fixture| fixture.keeper.settings_not_in_force().is_empty()));
}

#[test]
fn a_member_whose_file_differs_reads_its_snapshot_as_the_others_do() {
    let mut ring = recorded(true);
    assert_eq!(ring.create_ttl(0, "/t"), OK);
    ring.restart(1, false);
    let tree = &ring[1].tree;
    assert_eq!(tree.owner(tree.find("/t").unwrap()), ZnodeLifetime::Ttl(60_000));
    assert_eq!(ring.create_ttl(1, "/u"), OK);
}

#[test]
fn a_change_that_a_view_voids_is_not_proposed_to_members_that_do_not_want_it() {
    let mut ring = recorded(false);
    (0..2).for_each(|of| ring.restart(of, true));
    ring.begin_view_of(&[0, 1]);
    assert_eq!(ring[0].pending(), 1);
    ring.begin_view_of(&[0, 1, 2]);
    assert_eq!(ring.create_ttl(0, "/t"), UNIMPLEMENTED);
}

#[test]
fn a_replay_gives_the_same_tree_whatever_the_file_says() {
    // The first requests precede the settings record, as in a log that an older release wrote.
    let mut ring = Ring::with(|config| config.owners.extended_types = true);
    assert_eq!(ring.create_ttl(0, "/before"), OK);
    (0..3).for_each(|of| ring.restart(of, true));
    ring.run();
    (0..3).for_each(|of| ring.restart(of, false));
    assert_eq!(ring.create_ttl(0, "/after"), UNIMPLEMENTED);
    for has_ttls in [false, true] {
        let mut config = Config::standalone();
        config.owners.extended_types = has_ttls;
        let mut tree = Tree::new(tree::Config { digest: true, owners: config.owners });
        let items = (1..).map(Zxid).zip(ring.order.iter().map(|(_, _, item)| item.clone()));
        replay(&Arc::new(config), &mut tree, items).unwrap();
        assert_eq!(tree.digest(), ring[0].tree.digest());
        assert!(tree.find("/before").is_some() && tree.settings().is_empty());
    }
}

#[test]
fn a_member_executes_nothing_after_settings_of_a_later_release() {
    let mut ring = recorded(false);
    let (at, first) = (ring[0].tree.last_zxid(), ring.order[0].2.clone());
    let mut later = RecordedSettings::of_item(&first).unwrap();
    later.changed = Some(vec!["requests=2".to_owned()]);
    let (mut item, (request, _)) = (Vec::new(), OrderedRequest::decode(&first).unwrap());
    OrderedRequest { body: &[], ..request }.encode(&[], &mut item);
    later.encode(&mut item);
    for (next, item) in [(1, &item[..]), (2, &first[..])] {
        ring[0].with_apply_context(|keeper, context| {
            keeper.deliver(context, Zxid(at.0 + next), None, item)
        });
    }
    assert_eq!(ring[0].keeper.unknown_setting(), Some("requests=2"));
    assert_eq!(ring[0].tree.last_zxid(), at);
}

#[test]
fn a_reconfiguration_is_refused_unless_the_running_members_are_a_quorum_of_it() {
    let no_quorum = ErrorCode::NewConfigNoQuorum.number();
    for is_lost_first in [true, false] {
        let mut ring = changing();
        ring.begin_view_of(if is_lost_first { &[0, 1] } else { &[0, 1, 2] });
        let client = ring.session(0);
        ring.send(client, remove(b"2"));
        if !is_lost_first {
            ring.begin_view_of(&[0, 1]);
        }
        ring.run();
        assert_eq!(ring.got(client), [(1, no_quorum)]);
        assert!(
            ring.members.iter_mut().all(|fixture| fixture.keeper.take_reconfigured().is_none())
        );
        ring.send(client, remove(b"4"));
        ring.run();
        assert!(ring[1].keeper.take_reconfigured().is_some());
    }
}

#[test]
fn a_reconfiguration_is_refused_while_a_running_member_has_disabled_it() {
    let mut ring = changing();
    ring.begin_view_of(&[0, 1, 2]);
    ring.run();
    ring.restart(2, false);
    let client = ring.session(0);
    assert_eq!(ring.call(client, remove(b"4")), [(1, ErrorCode::ReconfigDisabled.number())]);
}

#[test]
fn a_node_lives_for_its_ttl_although_the_clock_of_its_member_is_wrong() {
    for skew_ms in [-120_000, 120_000] {
        let mut ring = Ring::with(|config| {
            config.owners.extended_types = true;
            config.reaper.interval = Duration::from_secs(1);
        });
        ring[1].wall = WallTime(skew_ms);
        assert_eq!(ring.create_ttl(1, "/t"), OK);
        (0..=60).for_each(|second| ring.expire_at(second * 1000));
        assert!(ring.exists("/t"));
        ring.expire_at(61_000);
        assert!(!ring.exists("/t"));
    }
}
