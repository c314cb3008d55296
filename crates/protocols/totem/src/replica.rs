//! A replica: a durable, replicated log on top of a ring, which serves as the engine of a
//! coordination service.
//!
//! A ring by itself does not keep delivered messages, and every partition of a broken ring
//! continues on its own. A replica writes the delivered entries to disk, and an entry is committed
//! when all members of the ring have it on disk. Only a ring that contains a quorum of the voters
//! can commit.
//!
//! Whenever a new ring is installed, its members first agree on one history:
//!
//! ```text
//! all       Report: the last epoch whose history I have, and the ends of my log
//!           the best log is the longest among those of the latest epoch
//! its owner Fill: the entries that the others lack  (a member far behind fetches a snapshot)
//! all       Ready: the history and the number of the new epoch are on my disk
//!           when all are ready, the epoch has begun, and every member may propose
//! ```
//! No committed entry is lost. Such an entry was on the disks of all members of its ring, and those
//! members were a quorum. Every later quorum includes one of those members, and any member that has
//! adopted a later epoch also has the entry. Each member proposes the writes of its own clients, so
//! writes are not forwarded to a leader.
//!
//! If an item was proposed before an epoch began and is not in that epoch's history, it will never
//! be delivered. The service can therefore safely propose the item again, and clients notice a ring
//! change only as a short delay.
//!
//! Sources: Amir, Tutu, "From Total Order to Database Replication", 2002; and, for the order of
//! durable writes, known ZooKeeper bugs. `docs/internals/protocols.md` lists that order.

mod admission;
mod announcements;
mod chosen_history;
mod config;
mod epochs;
mod feed;
mod frames;
mod links;
mod message;
mod packet_map;
mod proposing;
mod reads;
mod sessions;
mod settings;
mod slow_member;
mod snapshot;
mod status;
#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) mod transcript;
mod transport;
mod udp_probes;
mod view;

pub use config::{Config, EPOCH, HISTORY, PersistedState, RECEIVED_STATE, RING, Transport};
pub use frames::fuzz_round_trip;
pub use settings::SettingsSource;
pub use status::{Role, Status};
pub use transport::DATAGRAMS;
pub use udp_probes::UdpPath;
pub use view::decode;

use crate::contract::{self, DiagnosticEvent};
use crate::{Ring, RingId};
use announcements::SettingsAnnouncement;
use base::{Lsn, Machine, NodeId, Rng, Time, Timers, Zxid};
use broadcast::{Addresses, Input, ItemBatch, LinkId, Output, Record, RequestTag, ServingRole};
use epochs::EpochPhase;
use message::{LinkMessage, OrderedMessage};
use packet_map::PacketDurabilityTracker;
use reads::PendingReads;
use replication::log::{Log, StoredLog};
use replication::{
    AdmissionState, CorruptLogError, ImportedStateId, JournalSequencer, LISTEN_RETRY,
    LeaderSearchTimer, PeerLinks,
};
use settings::SettingsChecker;
use slow_member::StallMonitor;
use snapshot::IncomingSnapshot;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use trace::EnsembleEvent;
use transport::UdpLinks;

/// The Totem engine of one member. See the [module documentation](self).
#[derive(Clone, Debug)]
pub struct Replica {
    config: Config,
    ring: Ring,
    log: Log,
    journal: JournalSequencer,
    links: PeerLinks,
    /// The last announcement on each connection.
    announcements: BTreeMap<LinkId, SettingsAnnouncement>,
    settings: SettingsChecker,
    stall_monitor: StallMonitor,
    udp: UdpLinks,
    rng: Rng,
    timers: Timers<TimerKind>,
    /// The last epoch whose history this member has on disk.
    epoch: u64,
    history: ImportedStateId,
    /// Whether this member is excluded from quorums. See [`replication::AdmissionState`].
    is_lost: bool,
    /// The ongoing search for a quorum. A search that takes a long time is reported in the trace.
    leader_search: Option<LeaderSearchTimer>,
    phase: EpochPhase,
    /// The ring whose messages are being handled. [`Ring::id`] may already name a later ring.
    current_ring: (RingId, Vec<NodeId>),
    /// Whether that ring broke during an epoch, and no new ring has been installed yet.
    is_without_ring: bool,
    /// The current round of reports in this ring.
    round: u16,
    /// The delivered packets that are not yet durable, locally or on the other members.
    packet_map: PacketDurabilityTracker,
    /// This member's proposals from the last epoch that are not in its log yet. Each batch is
    /// stored with the `RequestTag` of its first item.
    proposed: VecDeque<(RequestTag, ItemBatch)>,
    reads: PendingReads,
    incoming_snapshot: Option<IncomingSnapshot>,
    feeds: feed::Feeds,
    /// The last configuration known to be committed, with a log index at which it is in effect.
    members: (u64, Arc<replication::Configuration>),
    /// The nodes that may form a ring with this member. The set does not necessarily include this
    /// member.
    ring_candidates: Arc<replication::Configuration>,
    /// Whether `ring_candidates` has been updated since this member last dialled the nodes in it.
    has_new_candidates: bool,
    allowed: BTreeSet<NodeId>,
    /// The configuration that this member last sent to the others.
    sent_configuration: Option<Arc<replication::Configuration>>,
    /// For each peer, the configuration that it has sent, and the log index of the last
    /// configuration that the peer knows to be committed.
    peer_configurations: BTreeMap<NodeId, (u64, Arc<replication::Configuration>)>,
    /// The last configuration that the service has requested. `applied` is the position up to which
    /// the service has applied the order.
    target_configuration: Option<replication::Configuration>,
    applied: Zxid,
    /// The index of the configuration for which this member has already proposed a successor.
    has_proposed_members: Option<u64>,
    /// Ring numbers that are being written to disk.
    reserving: VecDeque<(Lsn, u64)>,
    is_halted: bool,
    view: ServingRole,
    /// A reusable buffer for the ring's outputs. It is empty between inputs.
    ring_outputs: Vec<contract::Output>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TimerKind {
    /// Retry opening the port.
    Listen,
    /// Report the active sessions to the first voter.
    Heartbeat,
    /// Report to the service that there is no quorum, after too long without a ring or an epoch.
    NoQuorum,
    /// Retry or abandon a snapshot fetch that makes no progress.
    Fetch,
    /// Repeat the UDP offer.
    Offer,
}

impl Replica {
    /// Starts a member from its durable state. Members listed in `addresses` are dialled there; the
    /// others are dialled at the addresses in the log.
    ///
    /// # Errors
    /// If the log has a gap or an unreadable entry.
    pub fn recover(
        config: Config,
        state: PersistedState,
        addresses: BTreeMap<NodeId, Addresses>,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Replica, CorruptLogError> {
        out.push(Output::View(ServingRole::WithoutQuorum));
        let admission = AdmissionState::anonymous(config.me, &config.initial, state.is_lost);
        Replica::from_durable_state(
            config,
            (state, admission, JournalSequencer::default()),
            addresses,
            rng,
            now,
            out,
        )
    }

    /// Like [`Replica::recover`], for a host that restores every register of the journal. With this
    /// constructor the ensemble has an identity, and a member with an empty disk counts toward
    /// quorums only if that is safe.
    ///
    /// # Errors
    /// See [`Replica::recover`].
    pub fn open(
        config: Config,
        recovered_journal: broadcast::RecoveredJournal,
        addresses: BTreeMap<NodeId, Addresses>,
        mut rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Replica, CorruptLogError> {
        out.push(Output::View(ServingRole::WithoutQuorum));
        let (mut journal, member) =
            (JournalSequencer::default(), (config.me, &config.initial, &config.limits));
        let admission =
            AdmissionState::recover(member, &recovered_journal, &mut rng, &mut journal, out);
        Replica::from_durable_state(
            config,
            (recovered_journal.into(), admission, journal),
            addresses,
            rng,
            now,
            out,
        )
    }

    fn from_durable_state(
        config: Config,
        (state, mut admission, mut journal): (PersistedState, AdmissionState, JournalSequencer),
        addresses: BTreeMap<NodeId, Addresses>,
        mut rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Replica, CorruptLogError> {
        let PersistedState { ring, epoch, history, bases, slots, applied, .. } = state;
        let stored = StoredLog { bases, slots, applied };
        let log = Log::open(stored, &config.initial, config.limits, |_| None, &mut journal, out);
        let mut log = log.map_err(CorruptLogError)?;
        log.initialize_origin(&mut admission, &mut rng, &mut journal, out);
        let is_lost = !admission.may_vote();
        let mut links =
            PeerLinks::new(config.me, config.cluster, config.limits.link_limits(), admission);
        links.set_addresses(addresses);
        let (reserved, epoch) = (ring.cast_unsigned(), epoch.cast_unsigned());
        let mut ring_outputs = Vec::new();
        // Pair the configuration with the commit index, not with the index that introduced the
        // configuration. Members compare these indexes, so the configuration of the most up-to-date
        // member wins.
        let decided = log.committed();
        let members = (decided, Arc::clone(log.configuration_at(decided)));
        let ring_config = config.ring_config(log.configuration().1);
        let reserved = admission::skip_ring_numbers(reserved, rng.clone());
        let ring = Ring::start(ring_config, reserved, now, &mut ring_outputs);
        let mut replica = Replica {
            config,
            ring,
            log,
            journal,
            links,
            announcements: BTreeMap::new(),
            settings: SettingsChecker::new(decided),
            stall_monitor: StallMonitor::default(),
            udp: UdpLinks::default(),
            rng,
            timers: Timers::default(),
            epoch,
            history: ImportedStateId(history),
            is_lost,
            leader_search: None,
            phase: EpochPhase::NoQuorum,
            current_ring: Default::default(),
            is_without_ring: false,
            round: 0,
            packet_map: PacketDurabilityTracker::default(),
            proposed: VecDeque::new(),
            reads: PendingReads::default(),
            incoming_snapshot: None,
            feeds: feed::Feeds::default(),
            members,
            ring_candidates: Arc::default(),
            has_new_candidates: true,
            allowed: BTreeSet::new(),
            sent_configuration: None,
            peer_configurations: BTreeMap::new(),
            target_configuration: None,
            applied: Zxid::ZERO,
            has_proposed_members: None,
            reserving: VecDeque::new(),
            is_halted: false,
            view: ServingRole::WithoutQuorum,
            ring_outputs,
        };
        replica.listen(out);
        replica.schedule_heartbeat(now);
        replica.handle_admission_change(now, out);
        replica.drain_ring_outputs(now, out);
        Ok(replica)
    }

    fn set_view(&mut self, role: ServingRole, out: &mut Vec<Output>) {
        // Each epoch starts with its own view, even if it equals the previous one.
        if self.view != role || matches!(role, ServingRole::Primary { .. }) {
            self.view = role;
            out.push(Output::View(role));
        }
    }

    /// Drops the pending reads, and reports that there is no quorum.
    fn stop_serving(&mut self, out: &mut Vec<Output>) {
        self.reads.clear();
        self.set_view(ServingRole::WithoutQuorum, out);
    }

    /// Broadcasts a message to all members of the ring, in total order.
    fn submit_to_ring(&mut self, now: Time, said: &OrderedMessage) {
        let input =
            contract::Input::Submitted(vec![(said.encode(), crate::DeliveryGuarantee::Safe)]);
        self.ring.handle(now, input, &mut self.ring_outputs);
    }

    /// Performs the ring's outputs, and any further outputs that they cause, until none are left.
    fn drain_ring_outputs(&mut self, now: Time, out: &mut Vec<Output>) {
        self.perform_ring_outputs(now, out);
        if self.journal.lsn > self.journal.durable {
            self.stall_monitor.start_fsync_timer(self.journal.lsn, now);
        }
        self.links.history = self.greeting_history_id();
        if std::mem::take(&mut self.has_new_candidates) || self.links.is_dial_due(now) {
            self.links.dial(&self.ring_candidates, now, out);
        }
        self.links.flush_all(out);
    }

    #[inline]
    fn perform_ring_outputs(&mut self, now: Time, out: &mut Vec<Output>) {
        while !self.ring_outputs.is_empty() {
            let mut outputs = std::mem::take(&mut self.ring_outputs);
            for output in outputs.drain(..) {
                self.perform_ring_output(now, output, out);
            }
            if self.ring_outputs.is_empty() {
                self.ring_outputs = outputs;
            }
            self.report_durable_packets(now);
        }
    }

    fn perform_ring_output(&mut self, now: Time, output: contract::Output, out: &mut Vec<Output>) {
        match output {
            contract::Output::Cast { datagram } => self.send_to_ring(&datagram, out),
            contract::Output::Announce { datagram } => self.send_to_connected(&datagram, out),
            contract::Output::Send { to, datagram } => {
                self.send_datagram_to_each([to], &datagram, out)
            }
            contract::Output::Reserve { number } => {
                let record = Record::Register { name: RING, value: number.cast_signed() };
                let lsn = self.journal.persist(record, out);
                self.reserving.push_back((lsn, number));
            }
            contract::Output::Deliver(message) => self.handle_delivery(now, message, out),
            contract::Output::Safe { seq } => self.commit_safe_packets(now, seq, out),
            contract::Output::Confirmed { number } => {
                self.release_confirmed_reads(now, number, out)
            }
            contract::Output::Transitional { .. } => self.end_epoch(now, "the ring is broken", out),
            contract::Output::Regular { ring, members } => self.ring_installed(now, ring, members),
            contract::Output::Event(DiagnosticEvent::Gathering { .. }) => {
                self.handle_ring_failure(now)
            }
            contract::Output::Event(event) => trace_ring_event(&event, out),
        }
    }

    /// Reports to the ring which of its packets are durable.
    fn report_durable_packets(&mut self, now: Time) {
        if let Some(seq) = self.packet_map.take_newly_stored(self.journal.durable) {
            let ring = self.current_ring.0;
            self.ring.handle(now, contract::Input::Stored { ring, seq }, &mut self.ring_outputs);
        }
    }

    fn handle_durable(&mut self, now: Time, upto: Lsn) {
        self.journal.durable = self.journal.durable.max(upto);
        self.stall_monitor.stop_fsync_timer(upto, now, &self.config.timing);
        while let Some((_, number)) = self.reserving.pop_front_if(|(lsn, _)| *lsn <= upto) {
            self.ring.handle(now, contract::Input::Reserved { number }, &mut self.ring_outputs);
        }
        self.report_durable_packets(now);
        self.send_ready_if_durable(now);
    }

    fn handle_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        while let Some(timer) = self.timers.expired(now) {
            match timer {
                TimerKind::Listen => self.listen(out),
                TimerKind::Offer => self.repeat_udp_offer(now, out),
                TimerKind::Heartbeat => self.heartbeat_due(now, out),
                TimerKind::NoQuorum => self.stop_serving(out),
                TimerKind::Fetch => self.handle_fetch_timer(now, out),
            }
        }
        for link in self.links.timed_out_links(now) {
            self.close_with_reason(link, "the peer did not identify itself".to_owned(), now, out);
        }
        if self.links.admission.is_empty() {
            self.handle_admission_change(now, out);
        }
        if self.ring.deadline().is_some_and(|deadline| deadline <= now) {
            self.ring.handle(now, contract::Input::TimerExpired, &mut self.ring_outputs);
        }
    }

    fn disk_failed(&mut self, now: Time, out: &mut Vec<Output>) {
        self.is_halted = true;
        self.ring.handle(now, contract::Input::Leave, &mut self.ring_outputs);
        self.drain_ring_outputs(now, out);
        self.links.close_all(out);
        self.udp.close_all(out);
        self.set_view(ServingRole::Silent, out);
    }
}

impl Machine for Replica {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if self.is_halted {
            return replication::handle_while_halted(input, out);
        }
        match input {
            Input::TimerExpired => self.handle_timeout(now, out),
            Input::Proposed(proposals) => self.propose(now, &proposals),
            Input::ReadRequested { context: tag, .. } => self.handle_read(now, tag),
            Input::Heartbeat { link, message } => self.report_sessions(link, message, now, out),
            Input::LinkUp { link, channel: DATAGRAMS } => self.handle_udp_link_up(link, now, out),
            Input::LinkUp { link, .. } => self.links.handle_link_up::<LinkMessage>(link, now, out),
            Input::LinkDown { link, .. } => self.link_down(link, now, out),
            Input::Received { link, bytes } if self.udp.is_receiving_link(link) => {
                self.udp_received(&bytes, now);
            }
            Input::Received { link, bytes } => self.handle_bytes(link, bytes, now, out),
            Input::ListenFailed { channel, reason } => {
                let port = if channel == DATAGRAMS { "datagrams" } else { "peers" };
                emit_event(EnsembleEvent::ListenFailed { port, reason }, out);
                self.timers.set(TimerKind::Listen, now + LISTEN_RETRY);
            }
            Input::Durable { upto } => self.handle_durable(now, upto),
            Input::DiskFailed { .. } => return self.disk_failed(now, out),
            Input::Checkpointed { at } => self.log.checkpointed(at, &mut self.journal, out),
            Input::SnapshotReceived { link } => self.snapshot_received(link),
            Input::SnapshotInstalled { link, rest, .. } => {
                self.snapshot_installed(link, rest, now, out);
            }
            Input::SnapshotRefused { link, reason } => {
                self.snapshot_refused(link, reason, now, out)
            }
            // There is no leader to forward writes to, and the state is never rolled back.
            Input::Forward { .. }
            | Input::Answer { .. }
            | Input::TransferRequested { .. }
            | Input::ResetDone { .. }
            | Input::ResetFailed { .. }
            | Input::LogRead { .. } => {}
        }
        self.drain_ring_outputs(now, out);
    }

    fn deadline(&self) -> Option<Time> {
        if self.is_halted {
            return None;
        }
        let own = self.timers.deadline().into_iter().chain(self.links.deadline());
        own.chain(self.ring.deadline()).min()
    }
}

fn emit_event(event: EnsembleEvent, out: &mut Vec<Output>) {
    out.push(Output::Trace(trace::Event::Ensemble(event)));
}

fn trace_ring_event(event: &DiagnosticEvent, out: &mut Vec<Output>) {
    if let DiagnosticEvent::Refused { from, why } = event {
        let (link, peer, reason) = (0, Some(*from), (*why).to_owned());
        emit_event(EnsembleEvent::LinkRefused { link, peer, reason }, out);
    }
}
