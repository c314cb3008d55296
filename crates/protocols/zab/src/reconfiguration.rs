//! Dynamic reconfiguration: a log entry carries the next configuration.
//!
//! Once that entry is proposed, every decision needs a quorum of both configurations. The next
//! configuration takes effect when the entry is committed. If the new configuration removes the
//! leader from the voters or changes the leader's addresses, the commit designates a member that
//! takes over without an election.
//! Source: Shraer, Reed, Malkhi, Junqueira, "Dynamic reconfiguration of primary/backup clusters",
//! USENIX ATC 2012, as implemented by ZooKeeper.

use crate::core::{CommonMemberState, emit_event};
use crate::ensemble::{to_node_id, to_server_id};
use base::{NodeId, Zxid};
use broadcast::{ItemBytes, Output, Record, RequestTag};
use std::collections::BTreeSet;
use trace::EnsembleEvent as Event;
use wire::quorum::{CONFIGURATION, Membership, NEXT_CONFIGURATION, PeerType, ServerSpec};

impl CommonMemberState {
    /// The configuration in an entry, if the entry is a reconfiguration.
    fn configuration_in_entry(&self, item: &[u8]) -> Option<Membership> {
        if self.reconfig { Membership::of_entry(item, self.multi_address) } else { None }
    }

    /// Whether the entry changes the configuration.
    pub(crate) fn changes_configuration(&self, item: &[u8]) -> bool {
        self.configuration_in_entry(item).is_some()
    }

    /// Reads a configuration's text.
    pub(crate) fn parse_configuration(&self, text: &str) -> Option<Membership> {
        Membership::of_text(text.as_bytes(), self.multi_address)
    }

    /// Appends an entry. If the entry is a reconfiguration, commits need a quorum of both the old
    /// and the new configuration from now on.
    pub(crate) fn append_entry(
        &mut self,
        at: Zxid,
        item: ItemBytes,
        tag: Option<RequestTag>,
        out: &mut Vec<Output>,
    ) {
        if let Some(next) = self.configuration_in_entry(&item) {
            self.store_next_configuration(next, out);
        }
        self.history.append(at, item, tag, out);
    }

    /// Records, in memory and on disk, a configuration that may be committed next. Call this before
    /// writing the entry that carries the configuration, so that the configuration survives a
    /// restart.
    pub(crate) fn store_next_configuration(&mut self, next: Membership, out: &mut Vec<Output>) {
        let text = next.to_string();
        self.ensemble.set_next_configuration(next);
        let text = self.ensemble.pending_configuration().map(|_| text);
        self.history.persist_record(Record::Text { name: NEXT_CONFIGURATION, text }, out);
    }

    /// Discards the next configuration if its entry is not in this leader's history.
    ///
    /// A quorum of the committed configuration has just promised this leader's epoch, and none of
    /// them has a longer history than this leader. If the entry were committed, one of them
    /// would have it. So the entry was never committed, and never will be. Deviation: ZooKeeper
    /// activates the configuration even without its entry.
    pub(crate) fn discard_orphaned_config(&mut self, out: &mut Vec<Output>) {
        if self.is_reconfig_entry_missing() {
            self.store_next_configuration(self.ensemble.committed.clone(), out);
        }
    }

    fn is_reconfig_entry_missing(&self) -> bool {
        self.ensemble
            .pending_configuration()
            .is_some_and(|next| next.version() > self.history.last_zxid().0)
    }

    /// Whether the promises of `members` suffice without a quorum of the next configuration. That
    /// quorum may never promise: a new voter can be ahead of this leader, but cannot lead.
    ///
    /// They suffice if that configuration will be discarded, or if each of its quorums includes one
    /// of them. In both cases, an entry that they all lack was never committed, and never will be.
    pub(crate) fn can_skip_next_quorum(&self, members: &BTreeSet<NodeId>) -> bool {
        let intersects_each_quorum =
            |next: &Membership| !next.is_quorum_where(|id| !members.contains(&to_node_id(id)));
        (self.is_reconfig_entry_missing()
            || self.ensemble.pending_configuration().is_some_and(intersects_each_quorum))
            && self.ensemble.is_committed_quorum(members)
            && self.ensemble.is_quorum_of_earlier_lists(members)
    }

    /// Reconciles the next configuration with a history that was loaded or replaced as a whole.
    ///
    /// A snapshot and the next configuration are separate files, so a crash between the two writes
    /// can leave them inconsistent. The inconsistency must be repaired here.
    /// [`CommonMemberState::discard_orphaned_config`] cannot do it later, because it cannot
    /// determine whether the snapshot includes the reconfiguration entry.
    pub(crate) fn reconcile_next_configuration(&mut self, out: &mut Vec<Output>) {
        let AppliedMembership::Known(shown) = &self.service_configuration else { return };
        if !self.reconfig {
            return;
        }
        let (committed, last) = (&self.ensemble.committed, self.history.last_zxid());
        let in_state = shown.as_ref().map_or(0, Membership::version);
        // A version with counter 0 is the configuration's first version, which has no log entry.
        let is_dropped = self.ensemble.pending_configuration().is_some_and(|next| {
            let at = Zxid(next.version());
            at.counter() > 0 && at <= last && in_state < at.0
        });
        // A configuration file without a version was written by an operator, and overrides the
        // history.
        let is_pending = committed.version() > 0 && in_state > committed.version();
        let is_missed = is_pending && in_state > self.ensemble.latest_configuration().version();
        if is_dropped || is_missed {
            let next = shown.as_ref().filter(|_| is_pending).unwrap_or(committed);
            self.store_next_configuration(next.clone(), out);
        }
    }

    /// The latest configuration whose version is at most `upto`, the end of the committed history.
    /// There are three sources: the argument `named`, the service's state, and the log entries that
    /// this member has not committed yet.
    pub(crate) fn latest_committed_config(
        &self,
        named: Option<Membership>,
        upto: Zxid,
    ) -> Option<Membership> {
        let in_state = match &self.service_configuration {
            AppliedMembership::Known(shown) if self.reconfig => shown.clone(),
            AppliedMembership::Known(_) | AppliedMembership::Unknown => None,
        };
        let logged =
            self.history.uncommitted().filter_map(|e| self.configuration_in_entry(&e.item));
        let all = named.into_iter().chain(in_state).chain(logged);
        all.filter(|one| one.version() <= upto.0).max_by_key(Membership::version)
    }

    /// Makes `membership` the committed configuration, in memory and on disk, if it is later than
    /// the current one. Returns true if the configuration changed.
    pub(crate) fn activate_configuration(
        &mut self,
        membership: Membership,
        out: &mut Vec<Output>,
    ) -> bool {
        let version = membership.version();
        let text = Some(membership.to_string());
        if !self.ensemble.activate_configuration(membership) {
            return false;
        }
        // A server does not start without its own line, so one that waits to be added keeps its
        // file. The stored voters stop it from leading under that file.
        self.is_joining &= self.ensemble.committed.server(to_server_id(self.me)).is_none();
        if !self.is_joining {
            self.history.persist_record(Record::Text { name: CONFIGURATION, text }, out);
        }
        if self.ensemble.pending_configuration().is_none() {
            self.history.persist_record(Record::Text { name: NEXT_CONFIGURATION, text: None }, out);
        }
        self.reconcile_voter_lists(out);
        emit_event(Event::ConfigurationChanged { version }, out);
        true
    }

    /// Commits the next uncommitted entry, which has this zxid, and activates its configuration if
    /// it has one.
    pub(crate) fn commit_next_entry(&mut self, at: Zxid, out: &mut Vec<Output>) {
        let entry = self.history.uncommitted().next().filter(|entry| entry.at == at);
        let next = entry.and_then(|entry| self.configuration_in_entry(&entry.item));
        self.history.commit(at, out);
        if let Some(next) = next {
            self.activate_configuration(next, out);
        }
    }

    /// The member that leads once this entry's configuration takes effect. The current leader keeps
    /// its role if it is still a voter at the same addresses. Otherwise the new leader is the first
    /// voter in `candidates`. That list has the members with the longest history first.
    pub(crate) fn designated_leader(&self, item: &[u8], candidates: &[NodeId]) -> NodeId {
        let next = self.configuration_in_entry(item);
        next.map_or(self.me, |next| self.leader_designated_by(&next, candidates))
    }

    /// Like [`CommonMemberState::designated_leader`], given the configuration itself.
    pub(crate) fn leader_designated_by(&self, next: &Membership, candidates: &[NodeId]) -> NodeId {
        let mine = |of: &Membership| of.server(to_server_id(self.me)).cloned();
        let stays = |(now, then): (ServerSpec, ServerSpec)| now.has_same_quorum_addresses(&then);
        let is_same = mine(&self.ensemble.committed).zip(mine(next)).is_some_and(stays);
        if next.is_voter(to_server_id(self.me)) && is_same {
            return self.me;
        }
        let votes = |candidate: &&NodeId| next.is_voter(to_server_id(**candidate));
        candidates.iter().find(votes).copied().unwrap_or(self.me)
    }

    /// The parts of the configuration that this member's current role depends on. If a new
    /// configuration changes any of these parts, the member must rejoin.
    pub(crate) fn role_and_leader_addresses(&self, leader: NodeId) -> RoleAndLeaderAddresses {
        let role = self.ensemble.committed.server(to_server_id(self.me)).map(ServerSpec::role);
        RoleAndLeaderAddresses {
            observes: role == Some(PeerType::Observer),
            leader: self.ensemble.quorum_addresses(leader),
        }
    }

    /// Records the leader that the new configuration designates.
    pub(crate) fn set_designated_leader(&mut self, leader: i64) {
        self.next_leader = Some(to_node_id(leader));
    }
}

/// The latest configuration that the service's state holds.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) enum AppliedMembership {
    /// The host does not report it.
    #[default]
    Unknown,
    /// `None` if no entry has ever changed the configuration.
    Known(Option<Membership>),
}

/// This member's role and its leader's addresses in a configuration. If a new configuration changes
/// either, the member must rejoin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoleAndLeaderAddresses {
    /// A server that the configuration does not list follows as a voter does.
    observes: bool,
    leader: Option<broadcast::Addresses>,
}
