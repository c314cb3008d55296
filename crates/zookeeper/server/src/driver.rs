//! Drives the member, on one thread at a time.
//!
//! A thread that has work for the member puts it in the [`MemberInbox`]. [`crate::handover`]
//! decides which thread then drives.
//!
//! In one round, the driver takes all work from the inbox and passes it to the member to prepare.
//! The driver then makes the records durable with one commit, and tells the member to apply them
//! and reply. If the commit runs on `log-sync`, a later round takes its result. Requests that
//! arrive during a commit form the next batch: no timer waits for a batch to fill. After the first
//! failed write or fsync, the driver stops writing and notifies the member with
//! `Input::DiskFailed`.
//!
//! Messages to other members are sent in two batches. Messages produced while preparing are sent
//! before this server waits for its own disk, so that all disks work in parallel. Messages that
//! require durability, such as acknowledgements, are sent right after the commit.
//!
//! In each round the member handles link events before client requests. The reason is that messages
//! from other members complete older requests, and the loss of a link determines how new requests
//! are handled.

mod ack_latency;
mod bootstrap;
mod commit_mode;
pub(crate) mod commit_queue;
mod deadline;
mod failures;
pub(crate) mod inbox;
mod journal_commit;
pub(crate) mod journal_writer;
mod latencies;
mod memory_guard;
mod publish;
pub(crate) mod read_request;
mod restored_zxid;
mod round_metrics;
mod server_lines;
mod transfer_meter;
mod transfers;
mod tree_source;
mod write_queue;

pub(crate) use deadline::MemberTimerDeadline;
pub(crate) use memory_guard::MemoryPressureMonitor;

use crate::handover::scheduler::DrivingThread;
use crate::peers::{LinkEvent, PeerLinks};
use crate::process::clock::Clock;
use crate::process::failure::FatalErrorSignal;
use crate::settings::RunAheadLimits;
use crate::state::shared::{MemberSharedState, TreeAndConnections};
use crate::status::counters::{ThreadCounters, millis};
use crate::status::events::PeerRejectionLog;
use crate::status::published::PublishedMemberState;
use crate::status::role_status::RoleChangeTracker;
use ack_latency::AckLatencySamples;
use base::{Lsn, Machine, Time, Zxid};
use commit_queue::JournalCommitQueue;
use config::EnsembleConfig;
use inbox::{MemberInbox, PendingWork};
use journal_commit::{CommitBatchStats, RunningCommit};
use keeper::SubmissionQueue;
use latencies::CommitLatencyTracker;
use node::{Input, Member, Output, PeerState, SnapshotOptions, SnapshotTask};
use read_request::DiskReadRequest;
use round_metrics::record_inbox_wait_times;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;
use storage::StdDisk;
use tree::Tree;
use wire::quorum::Address;

/// The member with its journal and its links. The scheduler's mutex protects it, so only
/// one thread drives it at a time.
pub(crate) struct MemberDriver {
    pub(crate) member: Member<MemberSharedState>,
    journal: Option<JournalCommitQueue>,
    /// A journal that has failed. Dropping it may block on the disk, so that is deferred to
    /// [`MemberDriver::close_journal`], when the server stops.
    failed_journal: Option<JournalCommitQueue>,
    /// Declared before `shared`, so that a stopping server closes its connections before it frees its
    /// tree. A Totem ring waits for this member until they are closed.
    peers: PeerLinks,
    shared: Arc<TreeAndConnections>,
    /// This server's view of the ensemble: initially as configured, then updated by each
    /// reconfiguration. `None` on a standalone server.
    ensemble: Option<Box<EnsembleConfig>>,
    /// Whether the journal persists nothing, because this server started as an observer without a
    /// log.
    is_diskless: bool,
    /// A new client address, held until the service moves its listener there.
    client_address: Option<Address>,
    outputs: Vec<Output>,
    /// Empty between rounds. Kept only to reuse its allocation.
    link_events: Vec<LinkEvent>,
    transfers: transfers::TransferTracker,
    /// The records appended to the journal since the last commit began.
    batch: CommitBatchStats,
    /// The commit in progress, for its metrics.
    running_commit: Option<RunningCommit>,
    /// The last record that was reported to the member as durable.
    durable: Lsn,
    /// The snapshot that waits for a record to become durable.
    log_waiter: Option<(Lsn, Sender<()>)>,
    run_ahead: RunAheadLimits,
    /// The bytes of the last commit, and how long it took.
    last_commit: (usize, Duration),
    published: Arc<PublishedMemberState>,
    clock: Clock,
    sync_warning: Duration,
    snapshot_due: bool,
    /// Whether the snapshot in progress is that of a state received from another member.
    pub(crate) is_installing: bool,
    /// Whether the member has recovered data, or has served, since its files were last copied.
    has_uncopied_history: bool,
    reads_due: Vec<DiskReadRequest>,
    failure: FatalErrorSignal,
    role_tracker: RoleChangeTracker,
    /// The time of the last periodic publication of the member's status. Publications that an event
    /// triggered do not count.
    published_at: Time,
    /// The version of the configuration in the published status.
    published_version: Option<i64>,
    latencies: CommitLatencyTracker,
    samples: AckLatencySamples,
    /// The member's role while it serves clients. `None` while it does not serve, and on a
    /// standalone server.
    serving_role: Option<PeerState>,
    rejection_log: PeerRejectionLog,
    memory_guard: MemoryPressureMonitor,
    /// Whether the member has stopped with `Output::Fatal`. It receives no input after that.
    has_stopped: bool,
}

/// The parts of a new [`MemberDriver`].
pub(crate) struct MemberDriverParts {
    /// The member, just recovered.
    pub(crate) member: Member<MemberSharedState>,
    /// The initial outputs, which the member's recovery returned.
    pub(crate) outputs: Vec<Output>,
    /// Whether the member has recovered any data.
    pub(crate) has_history: bool,
    pub(crate) journal: JournalCommitQueue,
    pub(crate) shared: Arc<TreeAndConnections>,
    pub(crate) peers: PeerLinks,
    pub(crate) ensemble: Option<Box<EnsembleConfig>>,
    pub(crate) clock: Clock,
    /// A commit that takes longer is logged as a warning (`fsync.warningthresholdms`).
    pub(crate) sync_warning: Duration,
    pub(crate) published: Arc<PublishedMemberState>,
    pub(crate) failure: FatalErrorSignal,
    pub(crate) memory_guard: MemoryPressureMonitor,
    pub(crate) run_ahead: RunAheadLimits,
}

impl MemberDriver {
    /// Creates the driver, and performs the outputs of the member's recovery.
    pub(crate) fn new(inputs: MemberDriverParts) -> MemberDriver {
        let MemberDriverParts { mut member, outputs, journal, shared, mut peers, ensemble, .. } =
            inputs;
        let MemberDriverParts {
            clock,
            sync_warning,
            published,
            failure,
            memory_guard,
            run_ahead,
            ..
        } = inputs;
        member.allow_run_ahead(run_ahead.time, run_ahead.bytes);
        let every = ensemble.as_ref().and_then(|ensemble| ensemble.measured_acks);
        let samples = AckLatencySamples::new(every);
        let is_diskless = ensemble.as_ref().is_some_and(|ensemble| ensemble.is_diskless_observer());
        ensemble.iter().for_each(|ensemble| peers.set_members(&ensemble.committed));
        let mut driver = MemberDriver {
            member,
            journal: Some(journal),
            failed_journal: None,
            shared,
            peers,
            ensemble,
            is_diskless,
            client_address: None,
            outputs,
            link_events: Vec::new(),
            transfers: transfers::TransferTracker::default(),
            batch: CommitBatchStats::default(),
            running_commit: None,
            durable: Lsn::ZERO,
            log_waiter: None,
            last_commit: (0, Duration::ZERO),
            run_ahead,
            published,
            clock,
            sync_warning,
            snapshot_due: false,
            is_installing: false,
            has_uncopied_history: inputs.has_history,
            reads_due: Vec::new(),
            failure,
            role_tracker: RoleChangeTracker::default(),
            published_at: Time::ZERO,
            published_version: None,
            latencies: CommitLatencyTracker::default(),
            samples,
            serving_role: None,
            rejection_log: PeerRejectionLog::default(),
            memory_guard,
            has_stopped: false,
        };
        driver.perform_outputs();
        driver.check_memory(driver.clock.now());
        driver
    }

    /// Drives one round: prepares everything in the inbox, and commits it or begins to. Applies and
    /// answers what is committed. Returns whether the inbox contained a timer expiry.
    pub(crate) fn run_round(
        &mut self,
        inbox: &MemberInbox,
        thread: DrivingThread,
        started: Time,
    ) -> bool {
        let timer = self.handle_pending_work(inbox, started);
        self.commit_batch(thread);
        self.end_round(inbox, started);
        timer
    }

    /// As [`MemberDriver::run_round`], but waits until every record is durable.
    pub(crate) fn run_round_to_completion(&mut self, inbox: &MemberInbox, started: Time) -> bool {
        let timer = self.handle_pending_work(inbox, started);
        self.commit_all();
        self.end_round(inbox, started);
        timer
    }

    fn handle_pending_work(&mut self, inbox: &MemberInbox, started: Time) -> bool {
        self.check_memory_if_due(started);
        let events = std::mem::take(&mut self.link_events);
        let work = inbox.take_pending_work(self.member.empty_submissions(), events);
        let PendingWork { mut submissions, link_events, snapshot, timer } = work;
        if !self.member.has_primary() {
            // The link events may include the ring's token. Prepare the new requests first, so that
            // they are sent while this member holds the token. Defer applying, so that the token is
            // passed on before this member applies the delivered entries.
            self.member.defer_applying();
            if !submissions.is_empty() {
                self.prepare_submissions(std::mem::take(&mut submissions), started);
            }
        }
        self.handle_link_events(link_events);
        if !submissions.is_empty() {
            self.prepare_submissions(submissions, started);
        }
        if let Some(input) = snapshot {
            self.is_installing = false;
            self.memory_guard.record_snapshot(&input);
            self.handle_input(input);
            self.finish_memory_restart();
            self.handle_link_events(Vec::new()); // the messages that have waited for it
        }
        if timer && self.deadline().is_some_and(|deadline| deadline <= started) {
            self.review_transfers(started);
            self.handle_input(Input::TimerExpired { wall: self.clock.wall() });
            self.record_learner_queues();
            self.publish_ring_metrics();
            std::iter::from_fn(|| self.member.take_notice())
                .for_each(crate::status::events::log_notice);
        }
        timer
    }

    fn end_round(&mut self, inbox: &MemberInbox, started: Time) {
        self.apply_deferred();
        self.peers.flush(); // a disk failure also produces messages
        assert!(self.outputs.is_empty(), "a round performs all outputs");
        inbox.set_member_in_flight(self.member.keeper().outstanding());
        inbox.set_log_full(self.member.is_log_full());
        self.count_decided();
        let ended = self.clock.now();
        self.publish_if_due(ended);
        if ended.since(started) > STALLED_ROUND_THRESHOLD {
            // Clients may have sent pings that could not be read during the stall. Their sessions
            // must not expire before those pings are read.
            self.member.hold_expiry(ended + EXPIRY_GRACE_PERIOD);
        }
    }

    /// Whether appended records need a commit that could begin now.
    pub(crate) fn needs_commit(&self) -> bool {
        self.journal.as_ref().is_some_and(JournalCommitQueue::is_dirty) && !self.is_committing()
    }

    /// Passes the events of peer connections to the local state machine. This runs before the
    /// requests of local clients, because acknowledgements complete older requests, and the loss of
    /// a link determines how new ones are handled. The messages that result from the events and
    /// from the requests are then sent together.
    fn handle_link_events(&mut self, mut events: Vec<LinkEvent>) {
        self.defer_messages_if_busy(&mut events);
        for event in events.drain(..) {
            let wall = self.clock.wall();
            let Some(input) = self.peers.event_to_input(event, wall) else { continue };
            let mut sampled_ack = None;
            if let Input::Received { link, .. } = &input
                && !self.samples.is_empty()
            {
                sampled_ack = Some((*link, self.member.committed()));
            }
            self.handle_input(input);
            if let Some((link, decided)) = sampled_ack {
                self.record_ack_latency(link, decided);
            }
            while let Some(input) = self.peers.next_datagram(wall) {
                self.handle_input(input);
            }
        }
        self.link_events = events;
        if !self.member.has_primary() {
            // The whole ring waits while this member runs a round. To keep rounds short, receive a
            // state transfer in small chunks.
            self.peers.set_paced_link(self.member.tree_transfer_link());
        }
    }

    fn prepare_submissions(&mut self, submissions: SubmissionQueue, started: Time) {
        let size = submissions.len();
        self.published.counters(|ThreadCounters { metrics, .. }| {
            metrics.counters.prep_processor_request_queued += size as u64;
            metrics.summaries.prep_processor_queue_size.record(size as u64);
            record_inbox_wait_times(&submissions, started, metrics);
        });
        self.handle_input(Input::Submitted { submissions, wall: self.clock.wall() });
        let each = self.clock.now().since(started) / u32::try_from(size).unwrap_or(u32::MAX);
        self.published.counters(|counters| {
            let summary = &mut counters.metrics.summaries.prep_process_time;
            summary.record_many(millis(each), size as u64);
        });
    }

    /// Asks the member to step down as leader, because this server is about to stop. Returns
    /// whether another member can take over.
    pub(crate) fn step_down(&mut self) -> bool {
        let can_leave = self.member.successor().is_some();
        self.handle_input(Input::Leaving);
        self.peers.flush();
        can_leave
    }

    /// Passes on the oracle's decision in a two-server ensemble: whether this server may continue
    /// without the other.
    pub(crate) fn set_oracle_decision(&mut self, may_go_on: bool) {
        if !self.has_stopped {
            let (now, wall) = (self.clock.now(), self.clock.wall());
            self.member.set_oracle_decision(now, wall, may_go_on, &mut self.outputs);
            self.perform_outputs();
            self.peers.flush();
        }
    }

    /// Whether the member is the leader of an ensemble.
    pub(crate) fn is_leader(&self) -> bool {
        self.member.status().is_some_and(|status| status.role == PeerState::Leading)
    }

    /// When the member needs `Input::TimerExpired`.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.member.deadline().filter(|_| !self.has_stopped)
    }

    /// Replaces the tree, first on disk and then in memory. Earlier requests are made durable and
    /// answered before the replacement. Clients have to reconnect. Returns the zxid at which the
    /// new tree begins. The old tree is first written to `kept`, here, so that it has every write
    /// that was answered.
    ///
    /// # Errors
    /// If the disk fails, or has failed before. The next start then recovers either the old or the
    /// new tree.
    pub(crate) fn replace_tree(
        &mut self,
        mut tree: Tree,
        options: SnapshotOptions,
        kept: &Path,
    ) -> Result<Zxid, String> {
        self.commit_all();
        let Some(journal) = &mut self.journal else { return Err(DISK_FAILED.to_owned()) };
        SnapshotTask::take(StdDisk, kept, &self.shared.tree(), options)
            .map_err(|error| error.to_string())?;
        let last = self.shared.tree().last_zxid();
        restored_zxid::advance_zxid_past(&mut tree, last, self.clock.wall());
        let zxid = tree.last_zxid();
        if let Err(error) = journal.install_tree(&tree, options) {
            self.disk_failed(&error);
            return Err(error.to_string());
        }
        self.member.replace(self.clock.now(), tree, &mut self.outputs);
        self.perform_outputs();
        Ok(zxid)
    }

    /// Closes the journal, which may block on the disk. Nothing can be written after that.
    pub(crate) fn close_journal(&mut self) {
        self.journal = None;
        self.failed_journal = None;
        self.log_waiter = None;
    }

    /// Takes the disk reads that the member has requested and that can start now. A reload of the
    /// tree must wait until all appended records are durable.
    pub(crate) fn take_disk_read_requests(&mut self) -> Vec<DiskReadRequest> {
        let is_durable = !self.needs_commit() && !self.is_committing();
        let is_due =
            |read: &mut DiskReadRequest| is_durable || matches!(read, DiskReadRequest::Log { .. });
        self.reads_due.extract_if(.., is_due).collect()
    }

    /// Takes the new client address, if a reconfiguration has changed it.
    pub(crate) fn take_new_client_address(&mut self) -> Option<Address> {
        self.client_address.take()
    }

    /// Whether the member has requested a snapshot since the last call.
    pub(crate) fn take_snapshot_request(&mut self) -> bool {
        std::mem::take(&mut self.snapshot_due)
    }

    fn handle_input(&mut self, input: Input) {
        if self.has_stopped {
            return;
        }
        let now = self.clock.now();
        self.member.handle(now, input, &mut self.outputs);
        self.perform_outputs();
    }

    /// Performs all outputs of the member. Records are only appended here; the round commits them.
    fn perform_outputs(&mut self) {
        let mut outputs = std::mem::take(&mut self.outputs);
        let mut failure = None;
        for output in outputs.drain(..) {
            match output {
                Output::Append { .. }
                | Output::Truncate { .. }
                | Output::Register { .. }
                | Output::Text { .. }
                | Output::Slot { .. }
                | Output::Cut { .. }
                | Output::Base { .. }
                | Output::Announced { .. }
                | Output::BeginInstall { .. }
                | Output::Install { .. }
                | Output::Roll => {
                    // If `journal` is `None`, the journal has failed. The member already knows this
                    // or is about to be notified.
                    if failure.is_none() {
                        failure = self.append_to_journal(output).err();
                    }
                }
                Output::TakeSnapshot => self.snapshot_due = true,
                Output::Send { link, frame } => self.peers.send(link, frame),
                Output::SendSnapshot { link } => self.send_snapshot(link),
                Output::Listen { channel, addresses } => self.peers.listen(channel, addresses),
                Output::Unlisten { channel } => self.peers.unlisten(channel),
                Output::Dial { link, channel, addresses } => {
                    self.peers.dial(link, channel, addresses);
                }
                Output::Close { link } => self.peers.close(link),
                Output::Reload { at } => {
                    self.discard_tree_if_necessary();
                    self.reads_due.push(DiskReadRequest::State { at });
                }
                Output::ReadLog { link, from } => {
                    let tree_percent = self.spare_memory_per_tree();
                    self.reads_due.push(DiskReadRequest::Log { link, from, tree_percent })
                }
                Output::Fatal { reason } => self.stop_with_failure(reason),
                Output::Event(event) => self.record_member_event(&event),
            }
        }
        self.outputs = outputs;
        if let Some(error) = failure {
            self.disk_failed(&error);
        }
    }

    fn update_counters(&self, act: impl FnOnce(&mut metrics::Counters)) {
        self.published.counters(|counters| act(&mut counters.metrics.counters));
    }
}

/// If a round takes longer than this, no session expires for the next [`EXPIRY_GRACE_PERIOD`],
/// because client pings may still be unread.
const STALLED_ROUND_THRESHOLD: Duration = Duration::from_millis(500);
/// The period after a long round during which no session expires.
const EXPIRY_GRACE_PERIOD: Duration = Duration::from_secs(1);
const DISK_FAILED: &str = "an earlier write has failed; a restart may help";
