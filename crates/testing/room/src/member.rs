//! A running member: its engine, and what its host and its service keep.

use base::{Lsn, Zxid};
use broadcast::{Context, Decision, Item, LinkId, Output, View};
use std::collections::{BTreeMap, VecDeque};

/// A running member.
pub struct Member<E> {
    /// Its engine.
    pub engine: E,
    /// What its service may do, as the engine said last.
    pub view: View,
    /// All that is applied.
    pub state: Vec<(Zxid, Item)>,
    /// Whether it stands still: no time passes for it, and nothing arrives.
    pub paused: bool,
    /// What became of its proposals; `None` if one was delivered where it was proposed.
    pub outcomes: BTreeMap<Context, Option<Decision>>,
    /// Reads that can run, and from which position on.
    pub ready: BTreeMap<Context, Zxid>,
    /// What its service heard from others.
    pub letters: Vec<Item>,
    /// The connection of the last letter that a replica has forwarded.
    pub forwarder: Option<LinkId>,
    /// What the engine has told, since [`Room::told`](crate::Room::told).
    pub events: Vec<trace::Ensemble>,
    /// How many items of the state the engine was told of.
    pub(crate) told: usize,
    /// Why it cannot go on.
    pub(crate) fatal: Option<String>,
    /// The last position that its service gave out.
    pub(crate) next: Zxid,
    pub(crate) durable: Lsn,
    /// What waits for gates: of links, and of the service.
    pub(crate) links: BTreeMap<LinkId, VecDeque<Output>>,
    pub(crate) stream: VecDeque<Output>,
    pub(crate) fetching: Option<(LinkId, Zxid)>,
    /// What each read must see at least.
    pub(crate) asked: BTreeMap<Context, Zxid>,
    /// Reads that cannot run.
    pub(crate) refused: BTreeMap<Context, Decision>,
}

impl<E> Member<E> {
    pub(crate) const fn new(engine: E, state: Vec<(Zxid, Item)>) -> Member<E> {
        Member {
            engine,
            view: View::WithoutQuorum,
            state,
            paused: false,
            outcomes: BTreeMap::new(),
            ready: BTreeMap::new(),
            letters: Vec::new(),
            forwarder: None,
            events: Vec::new(),
            told: 0,
            fatal: None,
            next: Zxid::ZERO,
            durable: Lsn::ZERO,
            links: BTreeMap::new(),
            stream: VecDeque::new(),
            fetching: None,
            asked: BTreeMap::new(),
            refused: BTreeMap::new(),
        }
    }

    /// A proposal has its outcome; `None` if it was delivered.
    pub(crate) fn decided(&mut self, context: Context, decision: Option<Decision>) {
        if self.asked.contains_key(&context) {
            self.refused.extend(decision.map(|decision| (context, decision)));
            return; // a read that cannot run here
        }
        assert!(self.outcomes.insert(context, decision).is_none(), "one outcome per proposal");
    }

    pub(crate) fn viewed(&mut self, view: View) {
        self.view = view;
        if let View::Primary { last } = view {
            let has = self.state.last().map_or(Zxid::ZERO, |(at, _)| *at);
            assert_eq!(has, last, "a primary has applied all of its log");
            self.next = last;
        }
    }
}
