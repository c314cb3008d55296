//! The adapter for engines with their own log: Raft, Paxos and Totem. It converts ZooKeeper's
//! memberships to the engine's configurations. In a leaderless engine, the member that expires
//! sessions is presented as the leader.
//!
//! The engine tracks the voters itself. The service shows the last delivered membership and
//! validates changes against it. A reconfiguration is logged as ZooKeeper's reconfig transaction,
//! so the engine and the service read the membership from the same text. Quorums are majorities:
//! groups and weights are refused.
//!
//! Only the engine's log determines the voters. Without `reconfigEnabled`, the engine changes the
//! voters in the log to match the configuration files, and that outdates the last reconfiguration.
//! Member addresses are stored in both the log and the file, and the addresses in the file are used
//! until the log has newer ones. So even if all members move to new addresses, they find each other
//! through their updated files, as with ZAB.

use super::effective_membership::{effective_membership, membership_from_engine};
use super::journal_engine::{EngineRole, JournalEngine};
use super::{EngineStartParams, MemberEngine, client_visible_membership};
use crate::write_path;
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Addresses, Input, LinkId, LogSlot, OrderingMode, Output, RecoveredJournal};
use keeper::ReconfigContext;
use replication::{ConfigFileSummary, Configuration, ConfigurationError, MembershipStatus};
use std::collections::BTreeMap;
use std::fmt;
use trace::view::{LogEntryDescription, RoleDescription, SummarizeItem};
use trace::{EnsembleEvent, Event};
use tree::Tree;
use wire::quorum::{Membership, PeerState, PeerStatus, ServerSpec};

/// A running engine, with the membership that it has delivered.
pub(super) struct JournalEngineAdapter<E> {
    engine: E,
    me: NodeId,
    /// The members of the configuration file.
    initial: Membership,
    /// Whether the membership changes only through the configuration files. Addresses from the log
    /// are then never used.
    is_static: bool,
    /// The version up to which the file's addresses override those of reconfigurations.
    file_version: i64,
    committed: Membership,
    /// For an engine that orders requests: whether reconfiguration has been disabled in the log
    /// since the last one. The files may have changed the members in the meantime.
    was_disabled: bool,
    /// The last position that the engine has delivered, or that the tree had from a snapshot.
    delivered: Zxid,
    /// A newly delivered membership. It is kept until [`MemberEngine::take_changed`] returns it.
    changed: Option<Membership>,
    /// Whether the engine has changed its membership to match the files since the last
    /// [`MemberEngine::take_followed`].
    has_followed: bool,
}

/// Omits the engine's state, because the code to format it would increase the build time and the
/// size of the binary.
impl<E> fmt::Debug for JournalEngineAdapter<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Elected").field("me", &self.me).finish_non_exhaustive()
    }
}

impl<E: JournalEngine> JournalEngineAdapter<E> {
    /// Starts an engine for the member `me`. The closure `recover` builds the engine. It receives
    /// the log, and addresses that override the ones in the log.
    pub(super) fn start<X>(
        me: NodeId,
        initial: Membership,
        startup: EngineStartParams<'_>,
        recover: impl FnOnce(
            RecoveredJournal,
            BTreeMap<NodeId, Addresses>,
            Rng,
            Time,
            &mut Vec<Output>,
        ) -> Result<E, X>,
    ) -> Result<JournalEngineAdapter<E>, X> {
        let EngineStartParams {
            tree, log: recovered_journal, reconfig_enabled, rng, now, out, ..
        } = startup;
        let is_static = !reconfig_enabled;
        let shown = client_visible_membership(tree);
        let file = addresses_of(&to_engine_configuration(&initial).unwrap_or_default()); // already validated
        let later =
            if is_static { None } else { later_reconfiguration(shown.as_ref(), &initial, &file) };
        let later_version = later.as_ref().map(|later| later.version);
        let mut addresses = file.clone();
        if let Some(later) = later {
            // The tree's addresses apply, but the engine still learns which members are listed.
            addresses
                .extend(later.addresses.into_iter().filter(|(node, _)| file.contains_key(node)));
        }
        let last =
            recovered_journal.slots.iter().map(|slot| slot.at).fold(tree.last_zxid(), Zxid::max);
        let before = out.len();
        let engine = recover(recovered_journal, addresses, rng.fork(), now, out)?;
        let known = out.len();
        let journal = engine.engine_status().configuration;
        for (peer, in_file) in &file {
            if let Some(in_journal) = journal.addresses(*peer)
                && *peer != me
                && in_journal != in_file
            {
                out.push(report_address_mismatch(*peer, in_journal, in_file, later_version));
            }
        }
        let mut file_version = initial.version();
        if has_data_moved(&journal, &initial, &file) {
            // The file outdates every reconfiguration in the log.
            file_version = file_version.max(last.0);
        }
        let committed = effective_membership(shown, &initial, later_version.is_none());
        let mut adapter = JournalEngineAdapter {
            engine,
            me,
            initial,
            is_static,
            file_version,
            committed,
            was_disabled: false,
            delivered: tree.last_zxid(),
            changed: None,
            has_followed: false,
        };
        adapter.request_membership();
        // Recovery may immediately deliver decided entries that the tree does not contain yet.
        adapter.adopt_delivered_memberships(&out[before..known]);
        adapter.adopt_engine_membership();
        Ok(adapter)
    }

    /// Adopts the engine's membership if the engine has changed it to match the files, which it
    /// does without a transaction.
    fn adopt_engine_membership(&mut self) {
        if (self.is_static || self.may_reconfig_be_outdated())
            && let Some(now) = membership_from_engine(
                self.engine.members_in_force(),
                &self.initial,
                &self.committed,
            )
        {
            self.set_committed(now);
            self.has_followed = true;
        }
    }

    fn set_committed(&mut self, committed: Membership) {
        // The files belong to the operator until a reconfiguration has replaced them.
        let is_dynamic = !self.is_static && committed.version() > 0;
        self.changed = is_dynamic.then(|| committed.clone());
        self.committed = committed;
    }

    /// Whether a difference from the engine's members means that the file or the last
    /// reconfiguration is outdated, and not that a reconfiguration is in progress.
    fn may_reconfig_be_outdated(&self) -> bool {
        let logged = self.engine.members_in_force();
        let has_reconfigured = self.committed.version() > 0;
        if !write_path::for_order(E::ORDER).has_primary() {
            return has_reconfigured && self.was_disabled && self.engine.has_members(logged);
        }
        // A server that waits to be added needs its own line, which only its file has.
        (has_reconfigured || logged.is_member(self.me))
            && self.engine.has_delivered_members(self.delivered)
    }

    /// Adopts the memberships in delivered entries.
    fn adopt_delivered_memberships(&mut self, outputs: &[Output]) {
        if !write_path::for_order(E::ORDER).has_primary() {
            return; // their effect is unknown until they are applied
        }
        for output in outputs {
            let Output::Deliver { at, item, .. } = output else { continue };
            self.delivered = *at;
            if let Some(membership) = Membership::of_entry(item, true) {
                self.adopt_tree_membership(Some(membership));
            }
        }
    }

    /// Passes the service's membership to the engine, which may not have logged it yet.
    fn request_membership(&mut self) {
        if !self.is_static
            && self.committed.version() > 0
            && let Ok(target) = to_engine_configuration(&self.committed)
        {
            self.engine.reconfigure(target);
        }
    }

    /// Adopts the membership that the tree shows. `None` means that the membership in the
    /// configuration file still applies.
    fn adopt_tree_membership(&mut self, shown: Option<Membership>) {
        self.was_disabled = false;
        let is_later = |shown: &Membership| shown.version() > self.file_version;
        let has_new_addresses = !self.is_static && shown.as_ref().is_some_and(is_later);
        if has_new_addresses {
            self.engine.follow_addresses_of_log();
        }
        let committed = effective_membership(shown, &self.initial, !has_new_addresses);
        if committed != self.committed {
            self.set_committed(committed);
        }
        self.adopt_engine_membership();
    }
}

impl<E: JournalEngine> MemberEngine for JournalEngineAdapter<E> {
    fn order(&self) -> OrderingMode {
        E::ORDER
    }

    fn keeps_time(&self) -> bool {
        self.engine.leader() == Some(self.me)
    }

    fn logged_members(&self) -> Option<&Configuration> {
        Some(self.engine.members_in_force())
    }

    fn reconfigured(&mut self, members: &Membership) {
        self.adopt_tree_membership(Some(members.clone()));
        self.request_membership();
    }

    fn has_reconfigured(&self) -> bool {
        let named = to_engine_configuration(&self.committed);
        self.is_static || named.map_or(true, |named| self.engine.has_members(&named))
    }

    fn applied(&mut self, now: Time, at: Zxid, out: &mut Vec<Output>) {
        self.engine.applied(now, at, out);
    }

    fn reconfig_disabled(&mut self) {
        self.was_disabled = true;
        self.engine.cancel_reconfiguration();
    }

    fn replaced(&mut self, tree: &Tree) {
        self.delivered = tree.last_zxid();
        self.adopt_tree_membership(client_visible_membership(tree));
        self.request_membership();
    }

    fn take_changed(&mut self) -> Option<Membership> {
        self.changed.take()
    }

    fn take_followed(&mut self) -> bool {
        self.adopt_engine_membership();
        std::mem::take(&mut self.has_followed)
    }

    fn set_file(&mut self, members: &Membership, settings: Vec<String>, out: &mut Vec<Output>) {
        let listed = to_engine_configuration(members).ok().filter(|_| self.is_static);
        if listed.is_some() {
            self.initial = members.clone(); // may list a new server
        }
        self.engine.set_config_summary(ConfigFileSummary { settings, members: listed }, out);
    }

    fn reload_server_lines(&mut self, _: Time, lines: &Membership, _: &mut Vec<Output>) -> bool {
        let Ok(file) = to_engine_configuration(lines) else { return false };
        self.engine.reload_addresses(&file);
        self.committed = effective_membership(Some(self.committed.clone()), lines, true);
        true
    }

    fn set_bootstrap(
        &mut self,
        now: Time,
        bootstrap: broadcast::BootstrapPolicy,
        _: &mut Vec<Output>,
    ) {
        self.engine.set_bootstrap(bootstrap, now);
    }

    fn joiners(&self) -> Vec<NodeId> {
        let is_alone = self.committed.voters().count() == 1;
        if is_alone { self.engine.joining_servers() } else { Vec::new() }
    }

    fn relations(&self) -> Option<MembershipStatus> {
        Some(self.engine.membership_status())
    }

    fn configuration(&self) -> Option<&Membership> {
        Some(&self.committed)
    }

    fn members(&self) -> Option<ReconfigContext> {
        let status = self.engine.engine_status();
        if status.role != EngineRole::Leader || !status.serving {
            return None;
        }
        let committed = self.committed.version();
        // If a reconfiguration is in progress, signal that by giving `last_seen` a later version.
        let last_seen = if self.engine.may_reconfigure() {
            self.committed.clone()
        } else {
            self.committed.clone().with_version(i64::MAX)
        };
        let synced = status.followers.iter().filter(|(_, (_, keeps_up))| *keeps_up);
        let synced = synced.map(|(node, _)| node.0.cast_signed());
        let synced = synced.chain([self.me.0.cast_signed()]).collect();
        Some(ReconfigContext { committed, last_seen, synced, knows_groups: false })
    }

    fn view(&self) -> Option<RoleDescription> {
        Some(self.engine.view())
    }

    fn log_view(&self, count: u64, summarize: SummarizeItem) -> Option<Vec<LogEntryDescription>> {
        self.engine.log_view(count, summarize)
    }

    fn status(&self) -> Option<PeerStatus> {
        let (current_status, leader) = (self.engine.engine_status(), self.engine.leader());
        let votes = self.committed.is_voter(self.me.0.cast_signed());
        let role = match (current_status.role, leader) {
            (EngineRole::Leader, _) => PeerState::Leading,
            (EngineRole::Silent, _) => PeerState::Silent,
            (EngineRole::Follower, Some(_)) if votes => PeerState::Following,
            (EngineRole::Follower, Some(_)) => PeerState::Observing,
            (EngineRole::Follower | EngineRole::Candidate, _) => PeerState::Looking,
        };
        let keeps_up = current_status.followers.iter().filter(|(_, (_, keeps_up))| *keeps_up);
        let (followers, observers): (Vec<NodeId>, Vec<NodeId>) = keeps_up
            .map(|(node, _)| *node)
            .partition(|node| self.committed.is_voter(node.0.cast_signed()));
        Some(PeerStatus {
            role,
            leader,
            master: leader,
            serves_observers: false,
            serving: current_status.serving,
            synchronizing: !current_status.serving && role != PeerState::Looking,
            method: None,
            committed: self.engine.committed_zxid(),
            learners: followers.len() + observers.len(),
            followers,
            observers,
            pending_syncs: 0,
            configuration: self.committed.clone(),
        })
    }

    fn ring(&self) -> Option<totem::RingMetrics> {
        self.engine.replica().map(totem::replica::Replica::metrics)
    }

    fn replica(&self) -> Option<&totem::replica::Replica> {
        self.engine.replica()
    }

    fn replica_mut(&mut self) -> Option<&mut totem::replica::Replica> {
        self.engine.replica_mut()
    }

    fn is_looking(&self) -> bool {
        self.engine.leader().is_none()
    }

    fn needs_quorum_to_apply_log(&self) -> bool {
        !E::STORES_COMMIT_POSITION
    }

    fn committed(&self) -> Option<Zxid> {
        Some(self.engine.committed_zxid())
    }

    fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        self.engine.learner(link)
    }

    fn peer(&self, link: LinkId) -> Option<NodeId> {
        self.engine.peer(link)
    }

    /// The successor is the in-sync voter with the most entries.
    fn successor(&self) -> Option<NodeId> {
        let status = self.engine.engine_status();
        let votes = |node: &NodeId| status.configuration.is_voter(*node);
        let voters = status.followers.iter().filter(|(node, _)| votes(node));
        let keeps_up = voters.filter(|(_, (_, keeps_up))| *keeps_up);
        keeps_up.max_by_key(|(_, progress)| progress.0).map(|(node, _)| *node)
    }

    /// A ring waits for the disks of all its members anyway.
    fn delivers_after_quorum(&self) -> bool {
        write_path::for_order(E::ORDER).has_primary()
    }

    fn each_item(&self, record: &LogSlot, take: &mut dyn FnMut(Zxid, &[u8])) {
        E::each_item(record, take);
    }
}

impl<E: JournalEngine> Machine for JournalEngineAdapter<E> {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        let before = out.len();
        self.engine.handle(now, input, out);
        self.adopt_delivered_memberships(&out[before..]);
        if !self.is_static {
            self.adopt_engine_membership();
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.engine.deadline()
    }
}

fn addresses_of(configuration: &Configuration) -> BTreeMap<NodeId, Addresses> {
    let of = |node: NodeId| Some((node, configuration.addresses(node)?.clone()));
    configuration.members().filter_map(of).collect()
}

/// A reconfiguration that the tree has, and that is newer than the configuration file.
struct LaterReconfiguration {
    version: i64,
    addresses: BTreeMap<NodeId, Addresses>,
}

/// The tree's membership `shown`, if its addresses take precedence over those in the file.
fn later_reconfiguration(
    shown: Option<&Membership>,
    file: &Membership,
    file_addresses: &BTreeMap<NodeId, Addresses>,
) -> Option<LaterReconfiguration> {
    let shown = shown?;
    let stored = to_engine_configuration(shown).ok()?;
    if shown.version() <= file.version() || has_data_moved(&stored, file, file_addresses) {
        return None;
    }
    Some(LaterReconfiguration { version: shown.version(), addresses: addresses_of(&stored) })
}

/// A file without a version is the operator's own. If it has none of the stored addresses, the data
/// has been moved or copied, and must not lead the member back to the old ones.
fn has_data_moved(
    stored: &Configuration,
    file: &Membership,
    file_addresses: &BTreeMap<NodeId, Addresses>,
) -> bool {
    file.version() == 0
        && file_addresses.iter().all(|(node, addresses)| stored.addresses(*node) != Some(addresses))
}

/// Reports a member whose address in the file differs from its address in the journal. The address
/// in the file is used, unless a newer reconfiguration has set the address. In that case `later` is
/// the version of that reconfiguration.
fn report_address_mismatch(
    peer: NodeId,
    journal: &Addresses,
    file: &Addresses,
    later: Option<i64>,
) -> Output {
    let (journal, file) = (journal.join(", "), file.join(", "));
    Output::Trace(Event::Ensemble(match later {
        None => EnsembleEvent::MemberMoved { peer, journal, file },
        Some(version) => EnsembleEvent::MemberNotMoved { peer, journal, file, version },
    }))
}

/// Turns ZooKeeper's membership into the engine's configuration.
pub(super) fn to_engine_configuration(
    membership: &Membership,
) -> Result<Configuration, ConfigurationError> {
    let member = |id: i64| {
        let server = membership.server(id).expect("it was listed");
        (NodeId(id.cast_unsigned()), peer_addresses(server))
    };
    let (voters, observers) = (membership.voters().map(member), membership.observers().map(member));
    Configuration::new(voters, observers)
}

/// The addresses at which peers reach this server: its quorum ports.
pub(super) fn peer_addresses(server: &ServerSpec) -> Addresses {
    server.addresses().iter().map(|address| address.quorum().to_string()).collect()
}

/// The new configuration, if the entry is a reconfiguration.
pub(super) fn reconfiguration_in(item: &[u8]) -> Option<Configuration> {
    // The leader that proposed this entry has already checked that the configuration is valid.
    to_engine_configuration(&Membership::of_entry(item, true)?).ok()
}

#[cfg(test)]
mod tests;
