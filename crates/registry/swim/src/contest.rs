//! Name conflicts: decides which of two live members with the same name must stop.
//!
//! When a member learns that another live member (its rival) uses the same name, it contacts the
//! rival's address directly. If the rival responds, both are alive. If only one of the two has
//! peers, that one wins. Otherwise the member that started first wins. The loser stops without
//! announcing a leave, because peers would conclude that the winner has left.
//!
//! Invariant: a joining member learns of no peers while its name is taken. It therefore sends no
//! messages that peers could mistake for those of the other member with that name.

use crate::comparing::COMPARE_WITHIN;
use crate::contract::{Output, Silence};
use crate::dissemination::Receiver;
use crate::record::{Claim, Record};
use crate::swim::{Purpose, Stage, Swim};
use crate::wire::{Answer, Asked};
use base::Time;
use bytes::Bytes;
use std::cmp::Reverse;
use std::net::SocketAddr;

/// The state of a conflict over this member's own name.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Contest {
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
        self.contest.lost_to
    }

    /// Whether this member cannot join, because the cluster lists a live member with its name.
    #[must_use]
    pub fn is_name_taken(&self) -> bool {
        self.contest.lost_to.is_some() || (self.contest.is_barred && self.members.others() == 0)
    }

    /// The record of a live member that has this member's name and another address.
    pub(crate) fn rival_in<'c>(&self, claims: &'c [Claim]) -> Option<&'c Record> {
        let living = claims.iter().filter(|claim| claim.state.is_living());
        let mut records = living.map(|claim| &*claim.record);
        records.find(|record| record.id() == self.me && record.address != self.me().address)
    }

    /// Reports a rival to the host, and asks the rival whether it is alive.
    pub(crate) fn challenge(&mut self, now: Time, rival: &Record, out: &mut Vec<Output>) {
        self.conflict(self.me, rival, out);
        let Some(me) = self.claim(self.me) else { return };
        if self.contest.is_asking || now < self.contest.next {
            return;
        }
        (self.contest.is_asking, self.contest.next) = (true, now + self.config.join_interval / 2);
        // Compare the ring as a single part, so that the response lists the rival's whole table.
        let what = Asked::Compare(me, self.members.digests(1));
        let to = Receiver { short: 0, address: rival.address };
        self.ask(to, what, COMPARE_WITHIN, Purpose::Rival(rival.address), out);
    }

    /// Handles a rival's response, and stops this member if the rival wins the conflict.
    pub(crate) fn rival_answered(
        &mut self,
        address: SocketAddr,
        answer: Result<Bytes, Silence>,
        out: &mut Vec<Output>,
    ) {
        self.contest.is_asking = false;
        let answer = answer.ok().and_then(|bytes| minicbor::decode::<Answer>(&bytes).ok());
        let Some(answer) = answer.filter(|answer| answer.from == self.me) else { return };
        let Some(rival) = self.rival_in(&answer.claims) else { return };
        let is_peer = |claim: &Claim| claim.state.is_living() && claim.record.id() != self.me;
        let rank =
            |has_peers, record: &Record| (has_peers, Reverse((record.generation, record.address)));
        let theirs = rank(answer.claims.iter().any(is_peer), rival);
        if matches!(self.stage, Stage::Here) && theirs > rank(self.members.others() > 0, self.me())
        {
            self.contest.lost_to = Some(address);
            self.go(out);
        }
    }
}
