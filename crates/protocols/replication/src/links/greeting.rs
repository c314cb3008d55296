//! The handshake: members exchange introductions and greetings, and disconnect if they are
//! incompatible.

mod frame;

pub use frame::HandshakeGreeting;

use super::{EngineMessage, LinkReadOutcome, LinkStage, PeerLink, PeerLinks};
use crate::admission::{AdmissionOutputs, is_same_disk};
use crate::frames::HEADER;
use crate::identity;
use crate::introduction::{CONTROL_SIZE_MAX, ControlFrame, MemberIntroduction};
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use trace::{EnsembleEvent, KEEP_DATA, OperatorNotice, Refusal, RefusalReason};

impl PeerLinks {
    /// The host has connected, or has accepted a connection.
    pub fn handle_link_up<M: EngineMessage>(
        &mut self,
        id: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if id.is_accepted() {
            if self.links.len() >= LINKS_MAX {
                return out.push(Output::Close { link: id });
            }
            return self.insert(id, None, LinkStage::Greeting, now);
        }
        let Some(PeerLink { node: Some(to), stage, since, .. }) = self.links.get_mut(&id) else {
            return out.push(Output::Close { link: id }); // no longer needed
        };
        *stage = LinkStage::Greeting;
        *since = now;
        let to = *to;
        self.send_introduction(id, to, out);
        self.send_greeting::<M>(id, Some(to), out);
    }

    fn send_greeting<M: EngineMessage>(
        &mut self,
        id: LinkId,
        to: Option<NodeId>,
        out: &mut Vec<Output>,
    ) {
        let (cluster, history, from) = (self.cluster, self.history, self.me);
        let greeting = HandshakeGreeting { version: M::VERSION, cluster, history, from, to };
        if let Some(outgoing) = self.send_buffer(id, Lsn::ZERO, out) {
            greeting.put(M::MAGIC, outgoing);
        }
    }

    pub(super) fn send_introduction(&mut self, id: LinkId, to: NodeId, out: &mut Vec<Output>) {
        let (introduction, after) = self.admission.introduction_for(to);
        self.send_control_frame(
            id,
            &ControlFrame::Introduction(Box::new(introduction)),
            after,
            out,
        );
    }

    /// Handles a control frame; `None` if it does not concern the engine.
    pub(super) fn handle_control_frame<M>(
        &mut self,
        id: LinkId,
        frame: &Bytes,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Option<LinkReadOutcome<M>> {
        let control = match ControlFrame::decode(frame) {
            Ok(control) => control,
            Err(error) => return Some(LinkReadOutcome::unreadable(error)),
        };
        let link = self.links.get_mut(&id)?;
        let node = link.node.filter(|_| link.stage == LinkStage::Ready);
        match (control, node) {
            (ControlFrame::Refusal(Refusal { reason, text }), _) => {
                let text = format!("the peer refuses: {text}");
                if let Some(peer) = link.node {
                    report_refusal(peer, reason.with_text(&text), effects.out);
                }
                Some(LinkReadOutcome::Bad(text))
            }
            (ControlFrame::Introduction(peer), None) => {
                link.peer = Some(peer);
                None
            }
            (ControlFrame::Introduction(peer), Some(node)) => {
                link.peer = Some(peer.clone());
                let admitted = self.check_admission(id, node, &peer, now, effects);
                self.resend_introduction(effects.out);
                Some(admitted.map_or_else(
                    |refusal| LinkReadOutcome::Bad(self.refuse(id, node, refusal, effects.out)),
                    |()| LinkReadOutcome::Changed,
                ))
            }
            (ControlFrame::Note(note), Some(_)) => Some(LinkReadOutcome::Note(note)),
            (ControlFrame::Note(_), None) => Some(LinkReadOutcome::missing_greeting()),
        }
    }

    /// Handles a frame that has the kind of a greeting.
    pub(super) fn handle_greeting<M: EngineMessage>(
        &mut self,
        id: LinkId,
        frame: &Bytes,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> LinkReadOutcome<M> {
        let greeting = match HandshakeGreeting::decode(frame, M::MAGIC) {
            Ok(greeting) => greeting,
            Err(error) => return LinkReadOutcome::unreadable(error),
        };
        if self.is_ready(id) {
            return LinkReadOutcome::Bad("the peer sent a second greeting".to_owned());
        }
        if greeting.to.is_some() != id.is_accepted() {
            return LinkReadOutcome::missing_greeting();
        }
        let from = greeting.from;
        let admitted = self.admit::<M>(id, &greeting, now, effects);
        self.resend_introduction(effects.out);
        let generation = match admitted {
            Ok(generation) => generation,
            Err(refusal) => {
                return LinkReadOutcome::Bad(self.refuse(id, from, refusal, effects.out));
            }
        };
        let Some(link) = self.links.get_mut(&id) else { return LinkReadOutcome::Nothing };
        link.node = Some(from);
        link.stage = LinkStage::Ready;
        self.retire_half_open_links(from, generation, now);
        if !id.is_accepted() {
            return LinkReadOutcome::Ready(from);
        }
        if self.unconfirmed.remove(&from) {
            self.dial_at = Some(Time::ZERO);
        }
        self.send_introduction(id, from, effects.out);
        self.send_welcome::<M>(id, from, effects.out);
        LinkReadOutcome::Greeted
    }

    /// Checks a peer's greeting and the introduction before it. Returns the peer's generation.
    fn admit<M: EngineMessage>(
        &mut self,
        id: LinkId,
        greeting: &HandshakeGreeting,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Result<u64, Refusal> {
        self.check_greeting::<M>(id, greeting)?;
        let from = greeting.from;
        let Some(peer) = self.introduction_on(id).cloned() else {
            if self.introductions().contains_key(&from) {
                return Err(RefusalReason::StaleConnection
                    .with_text(format!("member {} has not introduced itself this time", from.0)));
            }
            let has_data = greeting.history != 0;
            return Err(self.admission.refuse_unintroduced_peer(from, has_data, now, effects));
        };
        self.check_admission(id, from, &peer, now, effects)?;
        Ok(peer.generation)
    }

    /// Checks that the greeting is from a compatible member, and for this one.
    fn check_greeting<M: EngineMessage>(
        &self,
        id: LinkId,
        greeting: &HandshakeGreeting,
    ) -> Result<(), Refusal> {
        let HandshakeGreeting { version, cluster: theirs, history, from, to } = *greeting;
        let (cluster, ours, own, me) = (self.cluster, self.history, M::VERSION, self.me);
        if version != own {
            return Err(RefusalReason::IncompatibleRelease.with_text(format!(
                "the peer uses protocol version {version}, this member {own}"
            )));
        }
        if theirs != cluster {
            return Err(RefusalReason::OtherCluster.with_text(format!(
                "the peer belongs to cluster {theirs:#x}, this member to {cluster:#x}"
            )));
        }
        // A member without a history is compatible with every peer, and adopts its leader's
        // history. If both sides have an ensemble identity, the identities are compared instead of
        // the histories, because that check gives a more helpful error message.
        let peer = self.introduction_on(id);
        let is_confirmed =
            peer.is_some_and(|peer| peer.identity.stage == identity::IdentityStage::Confirmed);
        let are_identified = is_confirmed && self.admission.identity().is_some();
        if history != ours && history != 0 && ours != 0 && !are_identified {
            return Err(RefusalReason::OtherInitialState.with_text(format!(
                "its log began with another state, {history:#x}, than this member's, {ours:#x}. \
                 {KEEP_DATA}"
            )));
        }
        match to {
            Some(to) if to != me || from == me => Err(RefusalReason::WrongMember
                .with_text(format!("member {} looks for {}, this is {}", from.0, to.0, me.0))),
            None if self.node(id) != Some(from) => Err(RefusalReason::WrongMember
                .with_text(format!("member {} responded at another member's address", from.0))),
            Some(_) if self.ready_links().any(|(link, node)| node == from && link > id) => {
                // The greeting on this connection was delayed. It must not close the newer
                // connection that has replaced this one.
                Err(RefusalReason::StaleConnection
                    .with_text(format!("member {} already has a newer connection", from.0)))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Runs the admission check on the peer.
    fn check_admission(
        &mut self,
        id: LinkId,
        from: NodeId,
        peer: &MemberIntroduction,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Result<(), Refusal> {
        // There are two connections to the peer, and its greeting may arrive first on the one that
        // the peer dialled. The peer still counts as dialled by this member if the other connection
        // has reached a process with the same disk.
        let dialled = self.link_to(from).and_then(|link| self.introduction_on(link));
        let is_dialled = !id.is_accepted()
            || dialled.is_some_and(|same| is_same_disk(same.generation, peer.generation));
        self.admission.handle_introduction((from, is_dialled), peer, now, effects)
    }

    /// Reports a refusal and sends it to the peer, so that both sides log it. Returns the reason
    /// with which the caller must close the connection.
    pub fn refuse(
        &mut self,
        id: LinkId,
        peer: NodeId,
        refusal: Refusal,
        out: &mut Vec<Output>,
    ) -> String {
        // A peer that has sent no introduction may be unable to read control frames.
        if self.introduction_on(id).is_some() {
            self.send_control_frame(id, &ControlFrame::Refusal(refusal.clone()), Lsn::ZERO, out);
        }
        report_refusal(peer, refusal.clone(), out);
        refusal.text
    }

    /// On a member without data, marks for closing the connections to `node` from before that
    /// peer's disk was replaced. If such a half-open connection were kept, this member could found
    /// an ensemble with the old disk's token.
    fn retire_half_open_links(&mut self, node: NodeId, generation: u64, now: Time) {
        let is_empty = self.admission.is_empty();
        let is_old = |link: &&mut PeerLink| {
            let peer = link.peer.as_ref();
            link.node == Some(node)
                && link.stage == LinkStage::Ready
                && peer.is_some_and(|peer| is_empty && !is_same_disk(peer.generation, generation))
        };
        self.links.values_mut().filter(is_old).for_each(|link| link.retired = Some(now));
    }

    /// Responds to a `Hello`. The peer has reconnected, so its earlier connections are closed.
    fn send_welcome<M: EngineMessage>(&mut self, id: LinkId, from: NodeId, out: &mut Vec<Output>) {
        let is_old = |(other, link): &(&LinkId, &PeerLink)| {
            other.is_accepted() && **other != id && link.node == Some(from)
        };
        let old: Vec<LinkId> = self.links.iter().filter(is_old).map(|(old, _)| *old).collect();
        self.send_greeting::<M>(id, None, out);
        old.into_iter().for_each(|old| self.close(old, out));
    }
}

fn report_refusal(peer: NodeId, refusal: Refusal, out: &mut Vec<Output>) {
    crate::emit(EnsembleEvent::Notice(OperatorNotice::Refused { peer, refusal }), out);
}

/// The size limit for a frame that starts with these bytes and arrives before the handshake is
/// complete. Without this limit an unknown peer could make this member buffer a large frame.
pub(super) fn handshake_frame_size_max(bytes: &[u8]) -> usize {
    if bytes.len() <= HEADER || ControlFrame::is_control_frame(bytes) {
        CONTROL_SIZE_MAX
    } else {
        GREETING_MAX
    }
}

/// The maximum number of connections: several for each member of the largest ensemble.
const LINKS_MAX: usize = 1024;
/// The longest greeting, in bytes.
const GREETING_MAX: usize = 64 - HEADER;
