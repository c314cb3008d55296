//! What tests do and ask.

use crate::{Protocol, Room, item};
use base::{NodeId, Zxid};
use broadcast::{Context, Decision, Input, Proposal, ReadLevel, View};
use std::time::Duration;

impl<P: Protocol> Room<P> {
    /// What a member says of itself.
    #[must_use]
    pub fn status(&self, id: u64) -> P::Status {
        P::status(&self.members[&id].engine)
    }

    /// Who says that it is primary, if anybody; the one in the latest period counts.
    pub fn primary(&self) -> Option<u64> {
        let says = self.members.iter().filter(|(_, m)| matches!(m.view, View::Primary { .. }));
        says.max_by_key(|(_, member)| P::period(&member.engine)).map(|(id, _)| *id)
    }

    /// Waits for a primary that all running members follow.
    pub fn elect(&mut self) -> u64 {
        self.until("all serve", |room| {
            room.primary().is_some() && room.members.values().all(|m| P::is_serving(&m.engine))
        });
        self.primary().expect("it was seen")
    }

    /// Waits for a primary.
    pub fn lead(&mut self) -> u64 {
        self.until("somebody is primary", |room| room.primary().is_some());
        self.primary().expect("it was seen")
    }

    /// Sees to it that this member leads.
    pub fn elect_one(&mut self, id: u64) {
        let leader = self.elect();
        if leader != id {
            self.give(leader, Input::TransferRequested { to: NodeId(id) });
            self.until("it leads", |room| room.primary() == Some(id));
            self.elect();
        }
    }

    /// Proposes, and lets all happen that can.
    pub fn propose(&mut self, id: u64, texts: &[&str]) -> Vec<Context> {
        let contexts = self.propose_only(id, texts);
        self.flow();
        contexts
    }

    /// Proposes items after the last ones of this member.
    pub fn propose_only(&mut self, id: u64, texts: &[&str]) -> Vec<Context> {
        let (mut proposals, mut contexts) = (Vec::new(), Vec::new());
        for text in texts {
            self.contexts += 1;
            let context = Context(self.contexts);
            let member = self.members.get_mut(&id).expect("it runs");
            member.next = member.next.next();
            proposals.push(Proposal { context, at: member.next, item: item(text) });
            contexts.push(context);
        }
        self.give(id, Input::Proposed(proposals));
        contexts
    }

    /// What became of a proposal: `Some(None)` if it was delivered where it was proposed.
    pub fn outcome(&self, id: u64, context: Context) -> Option<Option<Decision>> {
        self.members[&id].outcomes.get(&context).copied()
    }

    /// Asks from where on a read can run, and lets all happen that can.
    pub fn read(&mut self, id: u64, level: ReadLevel) -> Context {
        let context = self.read_only(id, level);
        self.flow();
        context
    }

    /// Asks from where on a read can run.
    pub fn read_only(&mut self, id: u64, level: ReadLevel) -> Context {
        self.contexts += 1;
        let context = Context(self.contexts);
        let bound = match level {
            ReadLevel::Linearizable => self.decided(),
            ReadLevel::Proposed => Zxid::ZERO,
        };
        self.members.get_mut(&id).expect("it runs").asked.insert(context, bound);
        self.give(id, Input::ReadRequested { context, level });
        context
    }

    /// From which position on a read can run; `None` while nobody knows.
    pub fn read_at(&self, id: u64, context: Context) -> Option<i64> {
        self.members[&id].ready.get(&context).map(|at| at.0)
    }

    /// What became of a read that cannot run.
    pub fn refused_read(&self, id: u64, context: Context) -> Option<Option<Decision>> {
        self.members[&id].refused.get(&context).map(|decision| Some(*decision))
    }

    /// All that a member has applied.
    pub fn state(&self, id: u64) -> Vec<String> {
        let state = self.members[&id].state.iter();
        state.map(|(_, item)| String::from_utf8_lossy(item).into_owned()).collect()
    }

    /// What a member has said since it was asked last.
    pub fn told(&mut self, id: u64) -> Vec<String> {
        let events = std::mem::take(&mut self.members.get_mut(&id).expect("it runs").events);
        events.into_iter().map(|event| trace::Event::Ensemble(event).to_string()).collect()
    }

    /// Each running member must have applied just these items.
    pub fn assert_all(&self, texts: &[&str]) {
        for id in self.members.keys() {
            assert_eq!(self.state(*id), texts, "member {id}");
        }
    }

    /// Nothing becomes durable by itself any more.
    pub fn hold_disk(&mut self, id: u64) {
        self.disks.entry(id).or_default().held = true;
    }

    /// All that was written becomes durable, and from now on at once.
    pub fn release_disk(&mut self, id: u64) {
        self.disks.entry(id).or_default().held = false;
        self.flow();
    }

    /// Nothing gets from one to the other; what is sent is kept until it does.
    pub fn cut(&mut self, one: u64, other: u64) {
        self.net.block(one, other);
        self.net.block(other, one);
    }

    /// Nobody can be reached by it, nor reach it.
    pub fn isolate(&mut self, id: u64) {
        let others: Vec<u64> = self.disks.keys().copied().filter(|other| *other != id).collect();
        others.into_iter().for_each(|other| self.cut(id, other));
    }

    /// Everything reaches everybody; what was kept arrives.
    pub fn heal(&mut self) {
        self.net.unblock_all();
        self.flow();
    }

    /// Everything reaches everybody; what was kept is lost with its connections.
    pub fn heal_anew(&mut self) {
        self.net.all().into_iter().for_each(|conn| self.net.reset(conn));
        self.heal();
    }

    /// A member stands still: no time passes for it, and nothing arrives.
    pub fn pause(&mut self, id: u64) {
        self.members.get_mut(&id).expect("it runs").paused = true;
    }

    /// A member goes on after a pause.
    pub fn resume(&mut self, id: u64) {
        self.members.get_mut(&id).expect("it runs").paused = false;
    }

    /// Lets a member's election timeout pass, and nobody else's.
    pub fn time_out(&mut self, id: u64) {
        let timeout = self.setup.election_timeout() * 2;
        self.pass(id, timeout);
    }

    /// Lets time pass for one member.
    pub fn pass(&mut self, id: u64, time: Duration) {
        self.now += time;
        self.give(id, Input::TimerExpired);
    }
}
