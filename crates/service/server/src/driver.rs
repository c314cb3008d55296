//! Drives the member, on one thread at a time.
//!
//! The driver stands behind a mutex. A thread that has work for the member leaves it in the
//! [`Inbox`] and tries to lock the driver; if another thread drives already, that one takes the
//! work as well. Usually the driving thread is a worker, and when the disk is slow it is that of
//! [`crate::journalist`].
//!
//! A round takes everything from the inbox, has the member prepare it, makes the records durable
//! with one commit, and has them applied and answered. Requests that arrive meanwhile are the next
//! round: no timer waits for a batch to fill. After the first failed write or sync the driver
//! writes nothing more, and tells the member so with `Input::DiskFailed`.
//!
//! Messages to other members leave in two bundles: those that preparing has produced before this
//! server waits for its own disk, so that all disks work at the same time; and those that need
//! durability, such as acknowledgements, right after the commit.
//!
//! In each round the member handles events of its links before the requests of clients. Messages
//! complete older requests, and whether a link is lost decides what becomes of new ones.

mod commits;
mod counts;
mod deadline;
mod latencies;
mod pace;
mod samples;

pub(crate) use deadline::Deadline;
pub(crate) use pace::Pace;

use crate::clock::Clock;
use crate::counters::{Counters, millis};
use crate::events::{self, Refusals};
use crate::failure::Failure;
use crate::hub::{Hub, SharedHub};
use crate::inbox::{Inbox, Waiting};
use crate::ledger::Ledger;
use crate::peers::{Fact, Peers};
use crate::published::Published;
use crate::reads::Read;
use crate::restore;
use crate::standing::{Journey, Standing};
use crate::tree_source::TreeSource;
use base::{Machine, Time, Zxid};
use broadcast::LinkId;
use commits::{Batch, Syncing};
use config::Ensemble;
use counts::count_waits;
use keeper::Submissions;
use latencies::Latencies;
use node::{Input, Member, Order, Output, PeerState, SnapshotOptions};
use samples::Samples;
use std::sync::Arc;
use std::time::Duration;
use trace::{Ensemble as Happening, Event};
use tree::Tree;
use wire::quorum::Address;

/// The member with its journal and its links. It stands behind the mutex of [`crate::service`], so
/// one thread at a time drives it.
pub(crate) struct Driver {
    pub(crate) member: Member<SharedHub>,
    journal: Option<Box<dyn Ledger>>,
    /// A journal that has failed. Dropping it may wait for the disk, so that is left to
    /// [`Driver::close`], when the server stops.
    failed_journal: Option<Box<dyn Ledger>>,
    hub: Arc<Hub>,
    peers: Peers,
    /// The ensemble as this server knows it: the configured one, and then each new configuration.
    /// `None` on a server alone.
    ensemble: Option<Box<Ensemble>>,
    /// Whether the journal keeps nothing, because this server has begun as an observer without one.
    keeps_nothing: bool,
    /// A new address for clients, until the service has moved its listener there.
    client_address: Option<Address>,
    outputs: Vec<Output>,
    /// Empty between rounds, and only kept because its memory can be used again.
    facts: Vec<Fact>,
    /// What was appended to the journal since the last commit began.
    batch: Batch,
    /// The commit that the thread `log-sync` has under way, for its figures.
    syncing: Option<Syncing>,
    published: Arc<Published>,
    clock: Clock,
    sync_warning: Duration,
    snapshot_due: bool,
    reads_due: Vec<Read>,
    failure: Failure,
    journey: Journey,
    /// When the standing was last published without an event.
    published_at: Time,
    latencies: Latencies,
    samples: Samples,
    /// The member's role while it serves clients; `None` while it does not, and on a server alone.
    serves: Option<PeerState>,
    refusals: Refusals,
    /// Whether the member has ended with `Output::Fatal`. It gets no input after that.
    is_over: bool,
}

/// The parts of a new [`Driver`].
pub(crate) struct Parts {
    /// The member, just recovered.
    pub(crate) member: Member<SharedHub>,
    /// The first outputs, which its recovery has returned.
    pub(crate) outputs: Vec<Output>,
    pub(crate) journal: Box<dyn Ledger>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) peers: Peers,
    pub(crate) ensemble: Option<Box<Ensemble>>,
    pub(crate) clock: Clock,
    /// A commit that takes longer is logged as a warning (`fsync.warningthresholdms`).
    pub(crate) sync_warning: Duration,
    pub(crate) published: Arc<Published>,
    pub(crate) failure: Failure,
}

impl Driver {
    /// Makes the driver, and performs the outputs of the member's recovery.
    pub(crate) fn new(parts: Parts) -> Driver {
        let Parts { member, outputs, journal, hub, peers, ensemble, .. } = parts;
        let Parts { clock, sync_warning, published, failure, .. } = parts;
        let every = ensemble.as_ref().and_then(|ensemble| ensemble.measured_acks);
        let samples = Samples::new(every);
        let keeps_nothing = ensemble.as_ref().is_some_and(|ensemble| ensemble.keeps_nothing());
        let mut driver = Driver {
            member,
            journal: Some(journal),
            failed_journal: None,
            hub,
            peers,
            ensemble,
            keeps_nothing,
            client_address: None,
            outputs,
            facts: Vec::new(),
            batch: Batch::default(),
            syncing: None,
            published,
            clock,
            sync_warning,
            snapshot_due: false,
            reads_due: Vec::new(),
            failure,
            journey: Journey::default(),
            published_at: Time::ZERO,
            latencies: Latencies::default(),
            samples,
            serves: None,
            refusals: Refusals::default(),
            is_over: false,
        };
        driver.perform();
        driver
    }

    /// Drives one round: everything in the inbox is prepared, made durable, applied and answered.
    /// Returns whether the timer was among it.
    ///
    /// With [`Pace::Overlapped`] a large batch may still be on its way to the disk when this
    /// returns. Then [`Driver::has_more`] is true, and the caller has to drive another such round.
    pub(crate) fn round(&mut self, inbox: &Inbox, pace: Pace) -> bool {
        let started = self.clock.now();
        let facts = std::mem::take(&mut self.facts);
        let waiting = inbox.take(self.member.spare(), facts);
        let Waiting { mut submissions, facts, snapshot, timer } = waiting;
        if self.member.order() == Order::Requests {
            // If a token is among the facts, it takes the new requests along, and it leaves before this
            // member applies what it has brought.
            self.member.defer_applying();
            if !submissions.is_empty() {
                self.prepare(std::mem::take(&mut submissions), started);
            }
        }
        self.take_in(facts);
        if !submissions.is_empty() {
            self.prepare(submissions, started);
        }
        if let Some(input) = snapshot {
            self.handle(input);
        }
        if timer && self.deadline().is_some_and(|deadline| deadline <= started) {
            self.handle(Input::TimerExpired { wall: self.clock.wall() });
            self.count_queued();
            self.count_ring();
            std::iter::from_fn(|| self.member.take_notice()).for_each(crate::events::notice);
        }
        match pace {
            Pace::Overlapped => self.overlap(inbox),
            Pace::Whole => self.commit_all(),
        }
        self.apply_deferred();
        self.peers.flush(); // a disk that has failed leaves messages, too
        inbox.member_has(self.member.keeper().outstanding());
        self.count_decided();
        let ended = self.clock.now();
        if ended.since(self.published_at) >= PUBLISH_EVERY {
            self.published_at = ended;
            self.publish();
        }
        if ended.since(started) > STALL {
            // Clients may have sent pings that nobody could read meanwhile: their sessions must not
            // expire before those are read.
            self.member.hold_expiry(ended + GRACE);
        }
        timer
    }

    /// Whether a sync is under way, or appended records still need one.
    pub(crate) fn has_more(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| journal.is_syncing() || journal.is_dirty())
    }

    /// Gives the member what came from other members. This comes before the requests of our own
    /// clients: acknowledgements complete older requests, the loss of a link decides what becomes
    /// of new ones, and the messages that follow from both leave together.
    fn take_in(&mut self, mut facts: Vec<Fact>) {
        for fact in facts.drain(..) {
            let wall = self.clock.wall();
            let Some(input) = self.peers.admit(fact, wall) else { continue };
            let mut heard = None;
            if let Input::Received { link, .. } = &input
                && !self.samples.is_empty()
            {
                heard = Some((*link, self.member.committed()));
            }
            self.handle(input);
            if let Some((link, decided)) = heard {
                self.count_acks(link, decided);
            }
            while let Some(input) = self.peers.next_datagram(wall) {
                self.handle(input);
            }
        }
        self.facts = facts;
        if self.member.order() == Order::Requests {
            // The whole ring waits for a round of this member, so it takes a state in small pieces.
            self.peers.pace(self.member.fetches_on());
        }
    }

    fn prepare(&mut self, submissions: Submissions, started: Time) {
        let size = submissions.len();
        self.published.counters(|Counters { metrics, .. }| {
            metrics.counters.prep_processor_request_queued += size as u64;
            metrics.summaries.prep_processor_queue_size.record(size as u64);
            count_waits(&submissions, started, metrics);
        });
        self.handle(Input::Submitted { submissions, wall: self.clock.wall() });
        let each = self.clock.now().since(started) / u32::try_from(size).unwrap_or(u32::MAX);
        self.published.counters(|counters| {
            let summary = &mut counters.metrics.summaries.prep_process_time;
            summary.record_many(millis(each), size as u64);
        });
    }

    /// Asks the member to give up its leadership, because this server is about to stop. Returns
    /// whether there is a member that can take it over.
    pub(crate) fn leave(&mut self) -> bool {
        let can_leave = self.member.successor().is_some();
        self.handle(Input::Leaving);
        self.peers.flush();
        can_leave
    }

    /// The oracle of two servers has said whether this one may go on without the other.
    pub(crate) fn oracle_says(&mut self, may_go_on: bool) {
        if !self.is_over {
            let (now, wall) = (self.clock.now(), self.clock.wall());
            self.member.oracle_says(now, wall, may_go_on, &mut self.outputs);
            self.perform();
            self.peers.flush();
        }
    }

    /// Whether the member is the leader of an ensemble.
    pub(crate) fn leads(&self) -> bool {
        self.member.status().is_some_and(|status| status.role == PeerState::Leading)
    }

    /// When the member needs `Input::TimerExpired`.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.member.deadline()
    }

    /// Puts another tree in place of this one, on the disk first. Requests that came before are
    /// made durable and answered before that; clients have to connect again. Returns the zxid at
    /// which the new tree begins.
    ///
    /// # Errors
    /// If the disk fails, or has failed before. The next start then finds either tree.
    pub(crate) fn replace(
        &mut self,
        mut tree: Tree,
        options: SnapshotOptions,
    ) -> Result<Zxid, String> {
        self.commit_all();
        let Some(journal) = &mut self.journal else { return Err(DISK_FAILED.to_owned()) };
        let last = self.hub.tree().last_zxid();
        restore::go_on_after(&mut tree, last, self.clock.wall());
        let zxid = tree.last_zxid();
        if let Err(error) = journal.install(&tree, options) {
            self.disk_failed(&error);
            return Err(error.to_string());
        }
        self.member.replace(self.clock.now(), tree, &mut self.outputs);
        self.perform();
        Ok(zxid)
    }

    /// Closes the journal, which may wait for the disk. Nothing can be written after that.
    pub(crate) fn close(&mut self) {
        self.journal = None;
        self.failed_journal = None;
    }

    /// Takes the reads of the disk that the member has asked for and that may begin. A state is
    /// read only when everything before it is durable.
    pub(crate) fn take_reads_due(&mut self) -> Vec<Read> {
        let has_more = self.has_more();
        let is_due = |read: &mut Read| !has_more || matches!(read, Read::Log { .. });
        self.reads_due.extract_if(.., is_due).collect()
    }

    /// Takes the new address for clients, if a reconfiguration has brought one.
    pub(crate) fn take_client_address(&mut self) -> Option<Address> {
        self.client_address.take()
    }

    /// Whether the member has asked for a snapshot since the last call.
    pub(crate) fn take_snapshot_due(&mut self) -> bool {
        std::mem::take(&mut self.snapshot_due)
    }

    fn handle(&mut self, input: Input) {
        if self.is_over {
            return;
        }
        let now = self.clock.now();
        self.member.handle(now, input, &mut self.outputs);
        self.perform();
    }

    /// Performs everything that the member has returned. Records are only appended here; the round
    /// commits them.
    fn perform(&mut self) {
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
                    // A journal that is gone has failed, and the member knows that or learns it
                    // next.
                    if failure.is_none() {
                        failure = self.log(output).err();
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
                Output::Reload { at } => self.reads_due.push(Read::State { at }),
                Output::ReadLog { link, from } => self.reads_due.push(Read::Log { link, from }),
                Output::Fatal { reason } => self.end(reason),
                Output::Event(event) => self.happened(&event),
            }
        }
        self.outputs = outputs;
        if let Some(error) = failure {
            self.disk_failed(&error);
        }
    }

    /// The member cannot go on, so the server has to be stopped.
    fn end(&mut self, reason: String) {
        tracing::error!(reason, "stopping: the member cannot continue");
        self.is_over = true;
        self.failed_journal = self.journal.take();
        self.failure.come(reason);
    }

    fn send_snapshot(&mut self, link: LinkId) {
        // While this member does not serve, the ensemble may be waiting until the other has the
        // snapshot.
        let rests = self.member.status().is_some_and(|status| status.serving);
        let source = TreeSource::begin(&self.hub, rests);
        self.peers.send_source(link, Box::new(source));
    }

    fn count(&self, act: impl FnOnce(&mut metrics::Counters)) {
        self.published.counters(|counters| act(&mut counters.metrics.counters));
    }

    /// Publishes the member's role and progress for threads that must not wait for the driver.
    pub(crate) fn publish(&mut self) {
        let Some(status) = self.member.status() else { return };
        self.serves = status.serving.then_some(status.role);
        if self.serves.is_none() {
            self.latencies.forget();
            self.samples.forget();
        }
        let relations = self.member.relations();
        self.published.stands(Standing { relations, ..self.journey.standing(status) });
    }

    fn happened(&mut self, event: &Event) {
        if matches!(event, Event::SessionExpired { .. }) {
            self.count(|counters| counters.stale_sessions_expired += 1);
        }
        if matches!(event, Event::SessionAsked { .. }) {
            self.count(|counters| counters.revalidate_count += 1);
        }
        if let Event::Ensemble(moved) = event
            && let Some(status) = self.member.status()
        {
            self.count_decided();
            self.count_ring();
            let now = self.clock.now();
            let journey = &mut self.journey;
            self.published.counters(|counters| {
                journey.happened(moved, &status, now, counters);
            });
        }
        if matches!(event, Event::ReadOnlyBegan | Event::ReadOnlyEnded) {
            let reads_only = self.member.keeper().is_read_only();
            self.journey.reads_only(reads_only.then(|| self.clock.now()));
        }
        let moves = matches!(
            event,
            Event::Ensemble(_)
                | Event::DiskFailed { .. }
                | Event::ReadOnlyBegan
                | Event::ReadOnlyEnded
        );
        if moves {
            self.publish();
        }
        if let Event::Ensemble(Happening::LinkRefused { link, .. }) = event {
            let remote = self.peers.remote(LinkId(*link));
            return self.refusals.log(event, remote);
        }
        events::log(event);
    }

    fn disk_failed(&mut self, error: &storage::Error) {
        self.failed_journal = self.journal.take();
        self.count(|counters| counters.unrecoverable_error_count += 1);
        self.handle(Input::DiskFailed { reason: error.to_string() });
    }
}

/// The standing is published this often, at most, if no event asks for it.
const PUBLISH_EVERY: Duration = Duration::from_millis(50);
/// After a round that took longer, sessions get [`GRACE`]: clients' pings may lie unread.
const STALL: Duration = Duration::from_millis(500);
/// Time after a long round in which no session expires.
const GRACE: Duration = Duration::from_secs(1);
const DISK_FAILED: &str = "an earlier write has failed; a restart may help";
