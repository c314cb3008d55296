//! Name conflicts: decides which of two live members with the same name must stop.
//!
//! When a member learns that another live member (its rival) uses the same name, it contacts the
//! rival's address directly. If the rival responds, both are alive. If only one of the two has
//! peers, that one wins. Otherwise the member that started first wins. The loser stops without
//! announcing a leave, because peers would conclude that the winner has left.
//!
//! Invariant: a joining member learns of no peers while its name is taken. It therefore sends no
//! messages that peers could mistake for those of the other member with that name.

use crate::anti_entropy::COMPARE_WITHIN;
use crate::contract::{Output, RequestFailure};
use crate::dissemination::Recipient;
use crate::record::{MemberClaim, MemberDescriptor};
use crate::swim::{LifecycleStage, RequestPurpose, Swim};
use crate::wire::{RequestBody, Response};
use base::Time;
use bytes::Bytes;
use std::cmp::Reverse;
use std::net::SocketAddr;

/// The state of a conflict over this member's own name.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NameConflict {
    is_asking: bool,
    /// The earliest time for the next request to a rival.
    next: Time,
    /// Whether the last seed that responded listed a rival.
    pub(crate) is_barred: bool,
    lost_to: Option<SocketAddr>,
}

impl Swim {
    /// If this member has stopped because it lost a name conflict, the address of the winner. The
    /// member signals the stop with [`Output::Gone`].
    #[must_use]
    pub fn refused_by(&self) -> Option<SocketAddr> {
        self.name_conflict.lost_to
    }

    /// Whether this member cannot join, because the cluster lists a live member with its name.
    #[must_use]
    pub fn is_name_taken(&self) -> bool {
        self.name_conflict.lost_to.is_some()
            || (self.name_conflict.is_barred && self.members.live_peer_count() == 0)
    }

    /// The record of a live member that has this member's name and another address.
    pub(crate) fn find_name_rival<'c>(
        &self,
        claims: &'c [MemberClaim],
    ) -> Option<&'c MemberDescriptor> {
        let living = claims.iter().filter(|claim| claim.state.is_living());
        let mut descriptors = living.map(|claim| &*claim.record);
        descriptors.find(|descriptor| {
            descriptor.id() == self.me && descriptor.address != self.me().address
        })
    }

    /// Reports a rival to the host, and asks the rival whether it is alive.
    pub(crate) fn probe_rival(
        &mut self,
        now: Time,
        rival: &MemberDescriptor,
        out: &mut Vec<Output>,
    ) {
        self.report_name_conflict(self.me, rival, out);
        let Some(me) = self.current_claim(self.me) else { return };
        if self.name_conflict.is_asking || now < self.name_conflict.next {
            return;
        }
        (self.name_conflict.is_asking, self.name_conflict.next) =
            (true, now + self.config.join_interval / 2);
        // Compare the ring as a single part, so that the response lists the rival's whole table.
        let what = RequestBody::Compare(me, self.members.part_digests(1));
        let to = Recipient { short: 0, address: rival.address };
        self.send_request(to, what, COMPARE_WITHIN, RequestPurpose::Rival(rival.address), out);
    }

    /// Handles a rival's response, and stops this member if the rival wins the conflict.
    pub(crate) fn handle_rival_response(
        &mut self,
        address: SocketAddr,
        answer: Result<Bytes, RequestFailure>,
        out: &mut Vec<Output>,
    ) {
        self.name_conflict.is_asking = false;
        let response = answer.ok().and_then(|bytes| minicbor::decode::<Response>(&bytes).ok());
        let Some(response) = response.filter(|response| response.from == self.me) else { return };
        let Some(rival) = self.find_name_rival(&response.claims) else { return };
        let is_peer = |claim: &MemberClaim| claim.state.is_living() && claim.record.id() != self.me;
        let rank = |has_peers, descriptor: &MemberDescriptor| {
            (has_peers, Reverse((descriptor.generation, descriptor.address)))
        };
        let theirs = rank(response.claims.iter().any(is_peer), rival);
        if matches!(self.stage, LifecycleStage::Active)
            && theirs > rank(self.members.live_peer_count() > 0, self.me())
        {
            self.name_conflict.lost_to = Some(address);
            self.finish_leave(out);
        }
    }
}
