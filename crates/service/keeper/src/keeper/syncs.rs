//! Syncs at the primary, and what replicas ask for reads: each waits for the engine to say what it
//! must see, and for that to be applied.
//!
//! A sync of an own client is answered in turn with the session's writes; a replica's by a
//! message, in the order of the syncs of all replicas, and so are questions in theirs.
//!
//! A replica's sync is answered by the primary's message, or by a write that was forwarded behind it
//! and comes out of the order first: both show the same. A ZooKeeper follower waits for what it
//! forwarded first. So the primary takes nothing that came behind a sync on the same link before its
//! answer to the sync has left.

use super::outgoing::Outgoing;
use super::reads::Question;
use base::Zxid;
use broadcast::{Context, LinkId, ReadLevel};
use bytes::Bytes;
use std::collections::VecDeque;
use wire::quorum::{PacketKind, put_packet};

/// The syncs and questions that are not answered yet, oldest first.
#[derive(Debug, Default)]
pub(super) struct Syncs {
    asked: u64,
    own: VecDeque<Sync<Box<[u8]>>>,
    links: VecDeque<Sync<LinkId>>,
    questions: VecDeque<Sync<(LinkId, Question)>>,
}

#[derive(Debug)]
struct Sync<T> {
    context: Context,
    /// The zxid that must be applied first, once the engine has said it.
    at_least: Option<Zxid>,
    /// What is needed to answer: the request of an own client, or the replica.
    asker: T,
}

impl<T> Sync<T> {
    fn is_ready(&self, applied: Zxid) -> bool {
        self.at_least.is_some_and(|at_least| at_least <= applied)
    }
}

impl Syncs {
    /// Notes a sync of an own client, with the body of the request. Returns the question for the
    /// engine.
    pub(super) fn own(&mut self, level: ReadLevel, body: &[u8]) -> (Context, ReadLevel) {
        let context = self.next_context();
        self.own.push_back(Sync { context, at_least: None, asker: body.into() });
        (context, level)
    }

    /// Notes a sync of a replica. Returns the question for the engine.
    pub(super) fn of_link(&mut self, level: ReadLevel, link: LinkId) -> (Context, ReadLevel) {
        let context = self.next_context();
        self.links.push_back(Sync { context, at_least: None, asker: link });
        (context, level)
    }

    /// Notes a replica's question about what its reads must see. Returns the question for the
    /// engine.
    pub(super) fn question(&mut self, link: LinkId, question: Question) -> (Context, ReadLevel) {
        let context = self.next_context();
        self.questions.push_back(Sync { context, at_least: None, asker: (link, question) });
        (context, ReadLevel::Linearizable)
    }

    /// Asks again what the syncs of own clients must see, where the engine has not answered.
    pub(super) fn ask_again(&mut self, level: ReadLevel, out: &mut Outgoing) {
        for sync in self.own.iter_mut().filter(|sync| sync.at_least.is_none()) {
            self.asked += 1;
            sync.context = Context(self.asked);
            out.reads.push((sync.context, level));
        }
    }

    /// Takes out the oldest sync of an own client, answered or not.
    pub(super) fn take_own(&mut self) -> Box<[u8]> {
        self.own.pop_front().expect("the in-flight queue has as many entries").asker
    }

    /// The engine's answer. A sync that is not here any more was answered by a later one.
    pub(super) fn must_see(&mut self, context: Context, at_least: Zxid) {
        fn note<T>(syncs: &mut VecDeque<Sync<T>>, context: Context, at_least: Zxid) {
            if let Some(sync) = syncs.iter_mut().find(|sync| sync.context == context) {
                sync.at_least = Some(at_least);
            }
        }
        note(&mut self.own, context, at_least);
        note(&mut self.links, context, at_least);
        note(&mut self.questions, context, at_least);
    }

    /// Whether the oldest sync of an own client waits for nothing any more.
    pub(super) fn is_own_ready(&self, applied: Zxid) -> bool {
        self.own.front().is_some_and(|sync| sync.is_ready(applied))
    }

    /// Whether a replica can be answered.
    pub(super) fn has_links_ready(&self, applied: Zxid) -> bool {
        self.links.front().is_some_and(|sync| sync.is_ready(applied))
            || self.questions.front().is_some_and(|asked| asked.is_ready(applied))
    }

    /// Whether a replica waits for an answer.
    pub(super) fn is_asked_by(&self, link: LinkId) -> bool {
        self.links.iter().any(|sync| sync.asker == link)
    }

    /// Answers the replicas whose turn has come.
    pub(super) fn answer_links(&mut self, applied: Zxid, out: &mut Outgoing) {
        while let Some(sync) = self.links.pop_front_if(|sync| sync.is_ready(applied)) {
            let mut message = Vec::new();
            put_packet(&mut message, PacketKind::Sync, 0, None);
            out.answers.push((sync.asker, Bytes::from(message)));
        }
        while let Some(asked) = self.questions.pop_front_if(|asked| asked.is_ready(applied)) {
            let (link, question) = asked.asker;
            out.answers.extend(asked.at_least.map(|at_least| (link, question.answer(at_least))));
        }
    }

    /// The connection to a replica is gone: what it has asked is dropped.
    pub(super) fn forget(&mut self, link: LinkId) {
        self.links.retain(|sync| sync.asker != link);
        self.questions.retain(|asked| asked.asker.0 != link);
    }

    /// The number of the next question to the engine.
    pub(super) fn next_context(&mut self) -> Context {
        self.asked += 1;
        Context(self.asked)
    }
}
