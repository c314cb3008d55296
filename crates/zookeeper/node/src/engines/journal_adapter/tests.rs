//! Members whose addresses differ between the configuration file and the journal.

use super::{EngineStartParams, JournalEngineAdapter, MemberEngine};
use crate::RaftConfig;
use crate::testing::{CONFIG, apply, encode_txn_record};
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, LinkId, LogBase, Output, Record, RecoveredJournal};
use raft::Raft;
use std::time::Duration;
use trace::{EnsembleEvent, Event};
use tree::{CONFIG_PATH, Tree};
use wire::Txn;
use wire::quorum::Membership;

/// Three members on hosts with this prefix, at this version.
fn members(hosts: &str, version: i64) -> Membership {
    let line = |id| format!("server.{id}={hosts}{id}:1:2:participant;0.0.0.0:3\n");
    let lines: String = (1..=3).map(line).collect();
    Membership::of_text(format!("{lines}version={version:x}").as_bytes(), true).unwrap()
}

fn reconfig<'a>(text: &'a str) -> Txn<'a> {
    Txn::SetData {
        path: CONFIG_PATH.into(),
        data: Some(text.as_bytes()),
        version: 1,
        reconfig: true,
    }
}

/// The durable state of members that were first started on hosts with the prefix `old`.
struct DurableState {
    base: LogBase,
    tree: Tree,
}

struct StartedMember {
    engine: JournalEngineAdapter<Raft>,
    out: Vec<Output>,
}

impl DurableState {
    /// `version` is that of the last dynamic reconfiguration; 0 if there was none.
    fn new(version: i64) -> DurableState {
        let mut tree = Tree::new(CONFIG);
        let membership = members("old", version);
        if version > 0 {
            apply(&mut tree, &encode_txn_record(version, 0, reconfig(&membership.to_string())));
        }
        DurableState { base: first_base(&tree, membership), tree }
    }

    fn start(&self, file: Membership, is_static: bool) -> StartedMember {
        let (base, applied) = (Some(self.base.clone()), self.tree.last_zxid());
        start(
            &self.tree,
            RecoveredJournal { base, applied, ..RecoveredJournal::default() },
            file,
            is_static,
        )
    }
}

/// The start of the log that a member with this file writes.
fn first_base(tree: &Tree, file: Membership) -> LogBase {
    let started = start(
        tree,
        RecoveredJournal { applied: tree.last_zxid(), ..RecoveredJournal::default() },
        file,
        true,
    );
    let base = started.out.iter().find_map(|output| {
        let Output::Persist { record: Record::Base(base), .. } = output else { return None };
        Some(base.clone())
    });
    base.expect("it is written first")
}

fn start(
    tree: &Tree,
    journal: RecoveredJournal,
    file: Membership,
    is_static: bool,
) -> StartedMember {
    let own = file.server(1).unwrap().clone();
    let config = RaftConfig::new(&own, 1, file).unwrap();
    let mut out = Vec::new();
    let startup = EngineStartParams {
        tree,
        accepted_epoch: 0,
        current_epoch: 0,
        recent: Vec::new(),
        is_lost: false,
        log: journal,
        reconfig_enabled: !is_static,
        rng: &mut Rng::new(1),
        now: Time::ZERO,
        out: &mut out,
    };
    let RaftConfig { engine, membership } = config;
    let engine = JournalEngineAdapter::start(
        NodeId(1),
        membership,
        startup,
        |journal, at, rng, now, out| Raft::recover_at(engine, journal.into(), at, rng, now, out),
    );
    let engine = engine.unwrap();
    StartedMember { engine, out }
}

impl StartedMember {
    fn dialled(&self) -> Vec<(LinkId, String)> {
        let dial = |output: &Output| {
            let Output::Dial { link, addresses, .. } = output else { return None };
            Some((*link, addresses.join(" ")))
        };
        self.out.iter().filter_map(dial).collect()
    }

    fn addresses(&self) -> Vec<String> {
        self.dialled().into_iter().map(|(_, addresses)| addresses).collect()
    }

    /// The addresses that this member dials to reach the other members after all connections were
    /// lost.
    fn dialled_again(&mut self) -> Vec<String> {
        for (link, _) in self.dialled() {
            let lost = Input::LinkDown { link, reason: String::new() };
            self.engine.handle(Time::ZERO, lost, &mut Vec::new());
        }
        self.out.clear();
        let later = Time::ZERO + Duration::from_millis(900);
        self.engine.handle(later, Input::TimerExpired, &mut self.out);
        self.addresses()
    }

    /// For each member whose address differs between the file and the journal: its id, both
    /// addresses, and whether the address in the file is used.
    fn announced_members(&self) -> Vec<(NodeId, String, String, bool)> {
        let told = |output: &Output| {
            let Output::Trace(Event::Ensemble(event)) = output else { return None };
            if let EnsembleEvent::MemberMoved { peer, journal, file } = event {
                return Some((*peer, journal.clone(), file.clone(), true));
            }
            let EnsembleEvent::MemberNotMoved { peer, journal, file, version: 5 } = event else {
                return None;
            };
            Some((*peer, journal.clone(), file.clone(), false))
        };
        self.out.iter().filter_map(told).collect()
    }
}

#[test]
fn members_that_have_all_moved_find_each_other_by_their_files() {
    // With and without dynamic reconfiguration, and with and without an earlier change.
    for (changed, is_static) in [(0, true), (0, false), (5, true), (5, false)] {
        let state = DurableState::new(changed);
        let version = if is_static { 0 } else { changed };
        let mut started = state.start(members("new", version), is_static);
        assert_eq!(started.addresses(), ["new2:1", "new3:1"], "{changed} {is_static}");
        let told = started.announced_members();
        assert_eq!(told.len(), 2);
        assert_eq!(told[0], (NodeId(2), "old2:1".to_owned(), "new2:1".to_owned(), true));
        assert_eq!(*started.engine.configuration().unwrap(), members("new", changed));
        assert_eq!(started.dialled_again(), ["new2:1", "new3:1"]);
    }
}

#[test]
fn a_copy_with_its_own_file_never_dials_the_original() {
    let state = DurableState::new(5);
    let mut started = state.start(members("new", 0), false);
    assert_eq!(started.addresses(), ["new2:1", "new3:1"]);
    started.engine.replaced(&state.tree);
    assert_eq!(started.engine.take_changed(), None);
    assert_eq!(started.dialled_again(), ["new2:1", "new3:1"]);
}

#[test]
fn a_file_older_than_the_last_change_is_ignored_and_reported() {
    let state = DurableState::new(5);
    let started = state.start(members("new", 4), false);
    assert_eq!(started.addresses(), ["old2:1", "old3:1"]);
    assert_eq!(
        started.announced_members()[0],
        (NodeId(2), "old2:1".to_owned(), "new2:1".to_owned(), false)
    );
    assert_eq!(*started.engine.configuration().unwrap(), members("old", 5));
    let same = state.start(members("old", 4), false);
    assert_eq!(same.announced_members(), []);
}

#[test]
fn a_dynamic_change_applies_from_its_delivery_unless_files_are_static() {
    for (is_static, then) in [(false, ["later2:1", "later3:1"]), (true, ["new2:1", "new3:1"])] {
        let state = DurableState::new(0);
        let mut started = state.start(members("new", 0), is_static);
        let mut tree = Tree::new(CONFIG);
        let text = members("later", 7).to_string();
        apply(&mut tree, &encode_txn_record(7, 0, reconfig(&text)));
        started.engine.replaced(&tree);
        let changed = started.engine.take_changed();
        assert_eq!(changed, (!is_static).then(|| members("later", 7)), "static files stay");
        // Only the tree was replaced, so the log still has the old addresses.
        let dialled = started.dialled_again();
        assert_eq!(dialled == ["old2:1", "old3:1"], !is_static);
        assert_eq!(dialled == then, is_static);
    }
}

#[test]
fn the_journal_determines_the_voters() {
    let state = DurableState::new(5);
    let text = members("new", 5).to_string().replace("server.3", "server.4");
    let started = state.start(Membership::of_text(text.as_bytes(), true).unwrap(), true);
    assert_eq!(started.addresses(), ["new2:1"], "the unlisted voter must dial first");
    assert_eq!(*started.engine.configuration().unwrap(), members("old", 5));
    assert_eq!(MemberEngine::committed(&started.engine), Some(Zxid(5)));
}

#[test]
fn members_that_the_files_have_set_outlast_an_earlier_reconfiguration() {
    let four = format!("server.4=old4:1:2:participant;0.0.0.0:3\n{}", members("old", 0));
    let four = Membership::of_text(four.as_bytes(), true).unwrap();
    let mut state = DurableState::new(5);
    state.base = first_base(&state.tree, four.clone());
    let mut started = state.start(four, false);
    assert!(started.engine.configuration().unwrap().voters().eq(1..=4));
    assert!(started.engine.take_changed().unwrap().voters().eq(1..=4), "for the dynamic file");
}

#[test]
fn an_edited_file_is_not_shown_before_the_first_reconfiguration() {
    let text = members("old", 0).to_string().replace("server.3", "server.4");
    let edited = Membership::of_text(text.as_bytes(), true).unwrap();
    let mut started = DurableState::new(0).start(edited, false);
    assert!(started.engine.configuration().unwrap().voters().eq(1..=3));
    assert_eq!(started.engine.take_changed(), None, "the file stays the operator's");
}
