//! Shows the members of a Paxos instance to the observer of the trace.

use super::cluster::{Envelope, SynodCluster, member_index};
use paxos::Ballot;
use paxos::synod::DurableRecord;
use sim_kit::Event;
use sim_kit::view::{EntryProgress, LogEntryView, MemberView};
use trace::view::{RoleCategory, RoleDescription, comma_separated};

impl SynodCluster {
    /// Shows all members.
    pub fn trace_member_states(&mut self) {
        (0..self.hosts.len()).for_each(|member| self.trace_member_state(member));
    }

    pub(super) fn trace_member_state(&mut self, member: usize) {
        if !self.trace.is_observed() {
            return;
        }
        let (host, text) = (&self.hosts[member], String::from_utf8_lossy);
        let (promised, vote) = match &host.disk.record {
            DurableRecord::Acceptor { promised, vote } => (*promised, vote.as_ref()),
            DurableRecord::Lost => (Ballot::ZERO, None),
        };
        let chosen = self.chosen_value(member as u64 + 1);
        let role = host.synod.as_ref().map(|_| {
            let (class, name, about) = if chosen.is_some() {
                (RoleCategory::Done, "learned", "It knows the chosen value.")
            } else if host.wakes_at().is_some() {
                (RoleCategory::Leading, "proposer", "It tries to get a value chosen, or backs off.")
            } else if host.disk.record == DurableRecord::Lost {
                (RoleCategory::Failed, "no vote", "It has lost its promises, so it must not vote.")
            } else {
                (
                    RoleCategory::Normal,
                    "acceptor",
                    "It makes promises and votes, and keeps both on disk.",
                )
            };
            RoleDescription::new(class, name, about).with(&[
                ("promised", &promised),
                ("accepted ballot", &comma_separated(vote.map(|vote| vote.ballot))),
                ("accepted value", &comma_separated(vote.map(|vote| text(&vote.value)))),
                ("chosen", &comma_separated(chosen.map(text))),
            ])
        });
        let log = vote.into_iter().map(|vote| LogEntryView {
            position: String::new(),
            term: Some((vote.ballot.round, format!("ballot {}", vote.ballot))),
            text: text(&vote.value).into_owned(),
            progress: if chosen == Some(&vote.value) {
                EntryProgress::Committed
            } else {
                EntryProgress::Durable
            },
        });
        let (log, is_paused, timer) =
            (log.collect(), self.now < host.paused_until, host.wakes_at());
        let view = MemberView::new("member", member + 1, role);
        self.trace.record_state(self.now, member, MemberView { is_paused, log, timer, ..view });
    }

    /// Records a message that bypasses the network, as sent and delivered at once.
    pub(super) fn trace_direct_delivery(&mut self, envelope: &Envelope) {
        let (id, from, to) = (0, member_index(envelope.from), member_index(envelope.to));
        let sent = || Event::Sent { id, from, to, content: vec![envelope.message.view()] };
        self.trace.record(self.now, sent);
        self.trace.record(self.now, || Event::Delivered { id });
    }
}
