//! The member: the service ([`Keeper`]) and the engine as one state machine.
//!
//! The service's proposals and messages go to the engine. The engine's deliveries wait in a queue,
//! `gated`, until the record that they depend on is durable on this server's disk, unless the
//! member may [run ahead](run_ahead). The deliveries are then applied while readers are locked out
//! of the tree ([`SharedTreeAccess::write`]). Replies and watch events reach the connections before
//! that critical section ends, so no client can read a change before its watchers are notified.

mod gates;
mod limits;
mod perform;
mod queries;
mod read_only;
mod run_ahead;
mod server_lines;
mod settings;
#[cfg(test)]
mod tests;
mod transactions;
mod transfer;
mod truncation_backup;

use crate::backlog::LogSinceSnapshot;
use crate::checkpoint::{CheckpointConfig, SnapshotPlanner, SnapshotRateLimiter, SnapshotTrigger};
use crate::contract::{Input, Output};
use crate::engines::{EngineConfig, EngineStartParams, MemberEngine};
use crate::recovery::RecoverError;
use crate::sends::{QueuedSend, SendsAwaitingSync};
use crate::shared::SharedTreeAccess;
use crate::write_path::{self, WritePath};
use base::{Lsn, Machine, Rng, Time, WallTime, Zxid};
use broadcast::{ItemBytes, RecoveredJournal};
use gates::QueuedEngineOutput;
use keeper::{ApplyContext, EngineRequests, Keeper, ReplicaMessage, SubmissionQueue};
pub use settings::MemberNotice;
use std::collections::VecDeque;
use std::sync::Arc;
use trace::Event;
use transfer::IncomingTransferState;
pub use transfer::SnapshotStartResult;
use truncation_backup::LastRecoveredSlot;
use wire::quorum::Membership;

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The configuration of the service.
    pub keeper: Arc<keeper::Config>,
    /// When snapshots are due.
    pub checkpoint: CheckpointConfig,
    /// The engine, with its configuration.
    pub engine: EngineConfig,
    /// How to build a tree that another member sends.
    pub tree: tree::Config,
    /// The maximum size in bytes of a string or buffer in a tree that another member sends.
    pub field_size_max: usize,
}

/// The state that a member recovers from disk, apart from the tree.
#[derive(Clone, Debug, Default)]
pub struct RecoveredMemberState {
    /// Whether log entries were replayed. If so, a snapshot is taken soon to shorten the next
    /// start.
    pub replayed: bool,
    /// The highest epoch that the member promised to follow; 0 on a standalone server.
    pub accepted_epoch: i64,
    /// The epoch of the leader with which the member last synchronized; 0 on a standalone server.
    pub current_epoch: i64,
    /// The last entries of the member's log, without gaps.
    pub recent: Vec<(Zxid, ItemBytes)>,
    /// Whether the member's database was lost. It may have forgotten writes that it acknowledged,
    /// so it must not vote until it has another member's state.
    pub is_lost: bool,
    /// The journal contents of an engine that has a journal; empty for other engines.
    pub log: RecoveredJournal,
}

/// One ensemble member: the service and its engine as one state machine.
#[derive(Debug)]
pub struct Member<S> {
    shared: S,
    keeper: Keeper,
    engine: Box<dyn MemberEngine>,
    write_path: &'static dyn WritePath,
    checkpoint: SnapshotTrigger,
    backlog: LogSinceSnapshot,
    gated: VecDeque<QueuedEngineOutput>,
    /// See [`Member::defer_applying`].
    defers: bool,
    sends: SendsAwaitingSync,
    durable: Lsn,
    run_ahead: Option<run_ahead::DiskLagTracker>,
    snapshots: SnapshotRateLimiter,
    planner: SnapshotPlanner,
    /// Whether to take a snapshot as soon as `is_tree_committed` is true.
    snapshot_wanted: bool,
    /// Whether everything in the tree is known to be committed. This is false after a start until
    /// the member has a role, because the tail of its log may still be discarded.
    is_tree_committed: bool,
    /// Whether the tree may still be as old as the snapshot from which the member started.
    has_unapplied_log: bool,
    transfer: IncomingTransferState,
    /// A configuration from a log entry. It is kept here until the member asks the host to persist
    /// it.
    unwritten: Option<Membership>,
    /// The last record that the engine persisted.
    persisted: Lsn,
    recovered_end: Option<LastRecoveredSlot>,
    /// The wall time of the last input that had one.
    wall: WallTime,
    /// See [`Member::last_heartbeat`].
    last_heartbeat: Time,
    /// No session expires before this time.
    expiry_not_before: Time,
    /// Requests that connections submitted as a result of receiving replies. A reply can unblock
    /// the connection's next request.
    follow_up: SubmissionQueue,
    /// An empty batch, which the host takes to reuse its allocation.
    spare: SubmissionQueue,
    /// The service's pending output for the engine and for other members.
    outgoing: EngineRequests,
    /// Messages from replicas that the service has not handled yet, because this member is not yet
    /// the primary.
    messages: Vec<ReplicaMessage>,
    engine_out: Vec<broadcast::Output>,
    events: Vec<Event>,
}

impl<S: SharedTreeAccess> Member<S> {
    /// Starts the member on a recovered tree, which `shared` holds. Its first outputs are appended
    /// to `out`.
    ///
    /// # Errors
    /// If the engine cannot continue from its state on disk.
    #[allow(clippy::too_many_arguments)]
    pub fn recover(
        shared: S,
        config: &Config,
        start: RecoveredMemberState,
        now: Time,
        wall: WallTime,
        mut rng: Rng,
        out: &mut Vec<Output>,
    ) -> Result<Member<S>, RecoverError> {
        let RecoveredMemberState {
            replayed,
            accepted_epoch,
            current_epoch,
            recent,
            is_lost,
            log: journal,
        } = start;
        let keeper = Keeper::new(Arc::clone(&config.keeper), wall);
        let logged = settings::last_logged_settings(&journal);
        let (slots, slot) = (journal.slots.clone(), LastRecoveredSlot::from_log(&journal));
        let mut engine_out = Vec::new();
        let engine = shared.read(|tree| {
            config.engine.start(EngineStartParams {
                tree,
                accepted_epoch,
                current_epoch,
                recent,
                is_lost,
                log: journal,
                reconfig_enabled: config.keeper.reconfig_enabled,
                rng: &mut rng,
                now,
                out: &mut engine_out,
            })
        })?;
        let write_path = write_path::for_order(engine.order());
        let backlog = limits::initial_log_backlog(slots, &*engine);
        if write_path.needs_exact_snapshots() {
            shared.write(|tree, _, _| tree.walk_exactly());
        }
        let mut member = Member {
            has_unapplied_log: engine.needs_quorum_to_apply_log(),
            shared,
            keeper,
            engine,
            write_path,
            checkpoint: SnapshotTrigger::new(config.checkpoint, rng),
            backlog,
            gated: VecDeque::new(),
            defers: false,
            sends: SendsAwaitingSync::default(),
            durable: Lsn::ZERO,
            run_ahead: None,
            snapshots: SnapshotRateLimiter::default(),
            planner: SnapshotPlanner::new(replayed),
            snapshot_wanted: replayed,
            is_tree_committed: false,
            transfer: IncomingTransferState::new(config.tree, config.field_size_max),
            unwritten: None,
            persisted: Lsn::ZERO,
            recovered_end: slot,
            wall,
            last_heartbeat: Time::ZERO,
            expiry_not_before: Time::ZERO,
            follow_up: SubmissionQueue::default(),
            spare: SubmissionQueue::default(),
            outgoing: EngineRequests::default(),
            messages: Vec::new(),
            engine_out,
            events: Vec::new(),
        };
        member.apply_startup_settings(now, logged);
        member.exchange_until_idle(now, out);
        member.take_events(out);
        Ok(member)
    }

    /// The service, for hosts that show its state.
    #[must_use]
    pub fn keeper(&self) -> &Keeper {
        &self.keeper
    }

    /// Prevents sessions from expiring before this time. The host must call this after a period in
    /// which it could not read from its clients. Otherwise the member would expire sessions whose
    /// pings have arrived but were not read yet.
    pub fn hold_expiry(&mut self, until: Time) {
        self.expiry_not_before = until;
    }

    /// Reports whether the oracle of a two-server ensemble (`oraclePath`) lets this server continue
    /// without the other. The host calls this at startup and whenever the answer changes.
    pub fn set_oracle_decision(
        &mut self,
        now: Time,
        wall: WallTime,
        may_go_on: bool,
        out: &mut Vec<Output>,
    ) {
        self.engine.oracle_says(now, may_go_on, &mut self.engine_out);
        self.handle_engine_outputs(now, wall, out);
        self.take_events(out);
    }

    /// Defers applying committed entries until [`Member::apply_deferred`]. The next inputs may
    /// produce messages and records; the host can then send those messages and fsync those records
    /// before any entries are applied. This helps when members pass a token, because all other
    /// members wait while the token holder applies entries. A new view also ends the deferral.
    pub fn defer_applying(&mut self) {
        self.defers = true;
    }

    /// Whether [`Member::apply_deferred`] has to be called.
    #[must_use]
    pub fn is_deferring_apply(&self) -> bool {
        self.defers
    }

    /// Applies the deferred entries and ends the deferral.
    pub fn apply_deferred(&mut self, now: Time, wall: WallTime, out: &mut Vec<Output>) {
        if std::mem::take(&mut self.defers) && !self.gated.is_empty() {
            self.handle_engine_outputs(now, wall, out);
            self.take_events(out);
        }
    }

    /// An empty batch, to be filled and submitted.
    pub fn empty_submissions(&mut self) -> SubmissionQueue {
        std::mem::take(&mut self.spare)
    }

    /// Prepares a batch of requests. If the replies unblock further requests on the connections,
    /// prepares those too.
    fn handle_submissions(
        &mut self,
        now: Time,
        wall: WallTime,
        submissions: SubmissionQueue,
        out: &mut Vec<Output>,
    ) {
        self.wall = wall;
        let mut next = submissions;
        loop {
            self.prepare_requests(now, wall, next, out);
            if self.follow_up.is_empty() {
                return;
            }
            next = std::mem::take(&mut self.follow_up);
        }
    }

    fn prepare_requests(
        &mut self,
        now: Time,
        wall: WallTime,
        mut submissions: SubmissionQueue,
        out: &mut Vec<Output>,
    ) {
        let Member { shared, keeper, engine, outgoing: requests, write_path, .. } = self;
        let members = || write_path.members(&**engine);
        shared.read(|tree| keeper.prepare(tree, now, wall, &submissions, &members, requests));
        submissions.clear();
        self.spare = submissions;
        self.exchange_until_idle(now, out);
    }

    fn timer_expired(&mut self, now: Time, wall: WallTime, out: &mut Vec<Output>) {
        if now >= self.expiry_not_before {
            let Member { shared, keeper, outgoing: requests, .. } = self;
            shared.with_clients(|tree, clients| keeper.expire(tree, now, wall, clients, requests));
        }
        self.sync_tree_configuration(); // a ring has no event for a membership change
        self.recheck_file_settings(now);
        self.snapshot_wanted |= self.backlog.needs_retry(now);
        self.keeper.set_joiners(self.engine.joiners());
        self.drive_engine(now, wall, broadcast::Input::TimerExpired, out);
    }

    /// Gives the engine an input that may produce messages and deliveries, and has the service
    /// handle them.
    fn drive_engine(
        &mut self,
        now: Time,
        wall: WallTime,
        input: broadcast::Input,
        out: &mut Vec<Output>,
    ) {
        self.engine.handle(now, input, &mut self.engine_out);
        self.handle_engine_outputs(now, wall, out);
    }

    /// Lets the service handle the engine's latest outputs.
    fn handle_engine_outputs(&mut self, now: Time, wall: WallTime, out: &mut Vec<Output>) {
        self.wall = wall;
        self.exchange_until_idle(now, out);
        // Messages from replicas may arrive before this member has applied enough to become the
        // primary. They wait until then.
        while self.keeper.is_primary() {
            let mut messages = self.keeper.take_released_messages();
            messages.append(&mut self.messages);
            if messages.is_empty() {
                break;
            }
            let Member { shared, keeper, engine, outgoing: requests, write_path, .. } = self;
            let members = || write_path.members(&**engine);
            shared.read(|tree| {
                keeper.handle_replica_messages(tree, now, wall, &messages, &members, requests);
            });
            self.exchange_until_idle(now, out);
        }
        self.prepare_follow_up_requests(now, wall, out);
    }

    /// Passes proposals and messages from the service to the engine, and deliveries from the engine
    /// to the service, until both are idle.
    fn exchange_until_idle(&mut self, now: Time, out: &mut Vec<Output>) {
        loop {
            if !self.write_path.has_primary() {
                // Handle the engine's outputs before proposing anything else. The outputs may
                // announce a new view, which voids all earlier proposals. A proposal made after the
                // view began must not be mistaken for one of those.
                self.perform_engine_outputs(now, out);
                self.keeper.set_expiry_leader(self.engine.keeps_time(), now);
            }
            self.pass_outgoing_to_engine(now, out);
            self.perform_engine_outputs(now, out);
            self.check_disk_lag(now);
            if self.transfer.has_discarded && self.stop_if_transfer_failed(out) {
                return;
            } else if !self.defers {
                self.release_gated_outputs(now);
            }
            self.reply_to_completed_reconfig();
            self.update_read_only_mode(now);
            self.send_ready_replies(now);
            self.persist_configuration(out);
            self.snapshot_if_wanted(now, out);
            if self.outgoing.is_empty() && self.engine_out.is_empty() {
                return;
            }
        }
    }

    /// Releases the frames and deliveries that waited for records up to `upto`.
    fn handle_durable(&mut self, now: Time, upto: Lsn, wall: WallTime, out: &mut Vec<Output>) {
        self.durable = self.durable.max(upto);
        self.run_ahead.iter_mut().for_each(|it| it.record_synced(now, upto));
        let leave = |link, send| {
            out.push(match send {
                QueuedSend::Frame(frame) => Output::Send { link, frame },
                QueuedSend::State => Output::SendSnapshot { link },
            });
        };
        self.sends.release_durable(self.durable, leave);
        self.drive_engine(now, wall, broadcast::Input::Durable { upto }, out);
    }

    /// Prepares the requests that connections submitted in response to replies.
    fn prepare_follow_up_requests(&mut self, now: Time, wall: WallTime, out: &mut Vec<Output>) {
        if !self.follow_up.is_empty() {
            let submissions = std::mem::take(&mut self.follow_up);
            self.handle_submissions(now, wall, submissions, out);
        }
    }

    /// Responds to the clients that requested a reconfiguration, once it is complete.
    fn reply_to_completed_reconfig(&mut self) {
        if self.keeper.awaits_reconfig() && self.engine.has_reconfigured() {
            self.keeper.members_changed();
        }
    }

    fn send_ready_replies(&mut self, now: Time) {
        if !self.keeper.has_ready_replies() {
            return;
        }
        let Member { shared, keeper, follow_up, outgoing: requests, .. } = self;
        shared.write(|tree, watches, clients| {
            let submissions = follow_up;
            let mut context =
                ApplyContext { tree, watches, clients, submissions, outgoing: requests, now };
            keeper.send_ready_replies(&mut context);
        });
    }

    fn feed_engine_and_exchange(
        &mut self,
        now: Time,
        input: broadcast::Input,
        out: &mut Vec<Output>,
    ) {
        self.engine.handle(now, input, &mut self.engine_out);
        self.exchange_until_idle(now, out);
    }

    fn take_events(&mut self, out: &mut Vec<Output>) {
        self.keeper.take_events(&mut self.events);
        out.extend(self.events.drain(..).map(Output::Event));
    }

    /// Stops the engine and any incoming transfer, because nothing more may be written.
    fn stop_writing(&mut self, now: Time) {
        self.abandon_transfer();
        let input = broadcast::Input::DiskFailed { at: Lsn(self.durable.0 + 1) };
        self.engine.handle(now, input, &mut self.engine_out);
    }
}

impl<S: SharedTreeAccess> Machine for Member<S> {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Submitted { submissions, wall } => {
                self.handle_submissions(now, wall, submissions, out)
            }
            Input::TimerExpired { wall } => self.timer_expired(now, wall, out),
            Input::Durable { upto, wall } => self.handle_durable(now, upto, wall, out),
            Input::DiskFailed { reason } => {
                self.events.push(Event::DiskFailed { reason });
                self.stop_writing(now);
                self.exchange_until_idle(now, out);
            }
            Input::SnapshotTaken { zxid } => self.snapshot_taken(now, zxid, out),
            Input::SnapshotFailed { zxid, reason } => {
                self.snapshot_failed(now, zxid, reason, out);
            }
            Input::Received { link, bytes, wall } => {
                self.handle_received_bytes(now, wall, link, bytes, out)
            }
            Input::LinkUp { link, channel } => {
                self.feed_engine_and_exchange(now, broadcast::Input::LinkUp { link, channel }, out);
            }
            Input::LinkDown { link, reason } => self.link_down(now, link, reason, out),
            Input::ListenFailed { channel, reason } => {
                self.feed_engine_and_exchange(
                    now,
                    broadcast::Input::ListenFailed { channel, reason },
                    out,
                );
            }
            Input::Reloaded { tree, recent } => self.handle_reloaded_tree(now, *tree, recent, out),
            Input::ReloadFailed { reason } => self.handle_failed_reload(now, reason, out),
            Input::Leaving => self.transfer_leadership(now, out),
            Input::LogRead { link, entries } => {
                self.feed_engine_and_exchange(
                    now,
                    broadcast::Input::LogRead { link, entries },
                    out,
                );
            }
        }
        self.take_events(out);
    }

    fn deadline(&self) -> Option<Time> {
        let keeper = self.keeper.deadline().map(|at| at.max(self.expiry_not_before));
        match (keeper, self.engine.deadline()) {
            (Some(keeper), Some(engine)) => Some(keeper.min(engine)),
            (keeper, engine) => keeper.or(engine),
        }
    }
}
