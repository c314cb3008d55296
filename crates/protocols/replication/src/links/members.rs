//! Keeps the connections in line with the configuration. A new member is dialled as soon as a
//! configuration names it. A removed member is disconnected once its removal is final.

use super::PeerLinks;
use crate::configuration::{Configuration, is_wildcard};
use crate::outputs::emit;
use base::{NodeId, Time};
use broadcast::{Addresses, Output};
use std::collections::BTreeMap;

/// The configuration in force, as far as the connections depend on it.
#[derive(Clone, Copy, Debug)]
pub struct ActiveMembership<'a> {
    /// The members.
    pub members: &'a Configuration,
    /// The previous members, until the change is final.
    pub previous: Option<&'a Configuration>,
}

impl PeerLinks {
    /// Sets the addresses that override those in the log. Call it before the first dial.
    ///
    /// If they include this member's own, they are taken as its whole configuration file. If that
    /// file describes another place than the log does, a member that is only in the log is not
    /// dialled until it has dialled this one. A copy of a data directory that is started elsewhere
    /// would otherwise pose as the original.
    pub fn set_addresses(&mut self, addresses: BTreeMap<NodeId, Addresses>) {
        let is_file = addresses.contains_key(&self.me);
        self.listed = is_file.then(|| addresses.keys().copied().collect());
        self.addresses = addresses;
    }

    /// Takes the addresses of a file that the running member has reread. They apply from the next
    /// dial on.
    pub(crate) fn reload_addresses(&mut self, file: &Configuration) {
        self.unconfirmed.retain(|node| !file.is_member(*node));
        self.addresses
            .extend(file.members().filter_map(|it| Some((it, file.addresses(it)?.clone()))));
        self.dial_at = Some(Time::ZERO);
    }

    /// Determines at the first dial which members are unlisted. Later members come from a live
    /// ensemble, and not from the files.
    pub(super) fn find_unlisted_members(&mut self, members: &Configuration) {
        if let Some(listed) = self.listed.take().filter(|_| self.may_be_copied_data(members)) {
            let is_unlisted =
                |node: &NodeId| !listed.contains(node) && self.any_link_to(*node).is_none();
            self.unconfirmed = members.members().filter(is_unlisted).collect();
        }
        self.unconfirmed.retain(|node| members.is_member(*node));
    }

    /// Whether the file lists only this member, or gives a member another address than the log. A
    /// file that is merely older than the log does neither.
    fn may_be_copied_data(&self, members: &Configuration) -> bool {
        let has_moved = |(node, file): (&NodeId, &Addresses)| {
            let is_listener = *node == self.me && file.iter().all(|address| is_wildcard(address));
            !is_listener && members.addresses(*node).is_some_and(|logged| logged != file)
        };
        self.addresses.len() == 1 || self.addresses.iter().any(has_moved)
    }

    /// Whether the connections already match a configuration. `version` holds that configuration's
    /// log index, and a flag that is true if the configuration is final.
    #[must_use]
    #[inline]
    pub fn matches_membership(&self, version: (u64, bool)) -> bool {
        self.membership_version == Some(version)
    }

    /// Updates the connections to match the configuration at this log index.
    pub fn update_membership(
        &mut self,
        index: u64,
        membership: ActiveMembership<'_>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let is_final = membership.previous.is_none();
        if self
            .membership_version
            .replace((index, is_final))
            .is_none_or(|(known, _)| known != index)
        {
            let version = i64::try_from(index).unwrap_or(i64::MAX);
            emit(trace::EnsembleEvent::ConfigurationChanged { version }, out);
        }
        self.redial(membership, now, out);
        if is_final {
            self.disconnect_removed(membership.members, out);
        }
    }

    /// Forgets which configuration the connections match, because the log's initial configuration
    /// was replaced.
    pub fn reset_membership(&mut self) {
        self.membership_version = None;
    }

    /// Dials the members whose retry is due, provided that this member is in the configuration or
    /// is joining with a new disk. A member with earlier data that has not been added waits for the
    /// others to dial it. A removed member keeps dialling until its removal is final.
    pub fn redial(&mut self, membership: ActiveMembership<'_>, now: Time, out: &mut Vec<Output>) {
        let belonged = membership.previous.is_some_and(|previous| previous.is_member(self.me));
        if membership.members.is_member(self.me) || belonged || self.admission.is_joining() {
            self.dial(membership.members, now, out);
        } else {
            self.forget_retries();
        }
    }
}
