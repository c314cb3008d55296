//! Reports of live sessions, which each member sends to the first voter.
//!
//! A report is sent through the ring, because the ring can keep working while the direct connection
//! to the first voter is blocked. If reports used only the direct connection, the member would keep
//! serving clients while the first voter expires their sessions. The report is also sent on the
//! direct connection, where it does not queue behind proposals.

use super::Replica;
use super::message::{LinkMessage, OrderedMessage};
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;

impl Replica {
    /// Asks the service for its report, unless this member is the first voter.
    pub(super) fn request_session_report(&self, out: &mut Vec<Output>) {
        let Some(to) = self.timed_request_proposer().filter(|node| *node != self.config.me) else {
            return;
        };
        let link = self.links.any_link_to(to).unwrap_or(LinkId::NONE);
        out.push(Output::HeartbeatDue { link });
    }

    pub(super) fn report_sessions(
        &mut self,
        link: LinkId,
        message: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if !message.is_empty() {
            self.submit_to_ring(now, &OrderedMessage::Touch { message: message.clone() });
        }
        if link != LinkId::NONE {
            self.send_on_link(link, LinkMessage::Touch { message }, out);
        }
    }

    /// Handles a report that the ring has delivered.
    pub(super) fn handle_session_report(
        &self,
        node: NodeId,
        message: Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.timed_request_proposer() == Some(self.config.me) {
            let from = self.links.any_link_to(node).unwrap_or(LinkId::NONE);
            out.push(Output::HeartbeatReceived { from, node, message });
        }
    }
}
