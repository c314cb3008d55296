//! Starts members, checks what they recover from their disks, and crashes or kills them.

use crate::checker_records;
use crate::events::{Event, MemberAction, StepResult, World};
use crate::faulty_disk::FaultyDisk;
use crate::machine::SlotLogTracker;
use crate::server::LiveServerState;
use crate::session_expiry::LastSessionContact;
use crate::shared::SharedState;
use crate::votes::PaxosTxnLog;
use base::{SessionId, Zxid};
use broadcast::{LogSlot, RecoveredJournal};
use node::{
    CheckpointConfig, DurableEpochs, Member, MemberJournal, MemberStateFiles, RecoveredMemberState,
    SnapshotOptions,
};
use sim_kit::Fault;
use sim_kit::checker::Violation;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::journal::JournalOwner;
use storage::{RestoreError, RestoreReport, TxnLog};
use tree::Tree;

/// The state that recovery read from the disk.
pub(crate) struct RecoveredState {
    tree: Tree,
    restored: RestoreReport,
    /// The engine's durable state; `None` for a standalone server.
    durable: Option<DurableEpochs>,
    /// The journal, if the engine has one.
    slots: Option<(storage::journal::Journal<FaultyDisk>, RecoveredJournal)>,
}

impl World {
    pub(crate) fn snapshot_options(&self) -> SnapshotOptions {
        SnapshotOptions { compression: self.compression(), digest: true, last_zxid: true }
    }

    /// Starts the member on its disk.
    pub(crate) fn start_member(&mut self, member: usize) -> StepResult {
        let machine = &mut self.machines[member];
        if machine.is_kept_down || machine.host.is_some() || self.now < self.operator.stopped_until
        {
            return Ok(());
        }
        self.install_edited_config(member);
        let machine = &mut self.machines[member];
        machine.start_count += 1;
        self.coverage.starts += 1;
        let fuse = machine.recovery_power_cut_after.take();
        if fuse.is_some() {
            machine.disk.plan_power_cut(fuse);
        }
        if self.options.is_logless_observer(machine.node) {
            self.coverage.begun_in_memory += 1;
            machine.forget_disk_contents();
        }
        let recovered = self.recover_from_disk(member);
        let machine = &mut self.machines[member];
        let (start, off) = (machine.start_count, machine.disk.is_off());
        if fuse.is_some() && !off {
            machine.disk.plan_power_cut(None);
        }
        self.hash_and_trace("start", start, u64::from(recovered.is_ok()), &[]);
        if off {
            let machine = &self.machines[member];
            machine.disk.inner().crash(&mut self.rng);
            machine.disk.clear_faults();
            self.schedule(Duration::from_millis(50), Event::Start { member });
            return Ok(());
        }
        match recovered {
            Ok(found) => self.handle_recovered_state(member, found),
            Err(error) => self.handle_recovery_error(member, &error),
        }
    }

    fn recover_from_disk(&self, member: usize) -> Result<RecoveredState, node::RecoverError> {
        let machine = &self.machines[member];
        let (disk, dirs, options) = (&machine.disk, &machine.dirs, self.options.recovery_options());
        let tree = tree::Config { digest: true, owners: machine.keeper_config.owners };
        let snapshot = self.snapshot_options();
        if self.options.ensemble.is_none() {
            let node::RecoveredStandalone { tree, restored: report } =
                node::recover(disk, dirs, options, tree, snapshot)?;
            return Ok(RecoveredState { tree, restored: report, durable: None, slots: None });
        }
        if self.options.has_journal() {
            let owner = JournalOwner { cluster: [1; 16], member: machine.node };
            let journal = (owner, self.options.journal_options());
            let found =
                node::recover_slots(disk, dirs, options, tree, snapshot, journal, &mut || {})?;
            let node::RecoveredSlotMember {
                tree,
                restored: report,
                journal,
                log: recovered_journal,
                ..
            } = found;
            let slots = Some((journal, recovered_journal));
            return Ok(RecoveredState { tree, restored: report, durable: None, slots });
        }
        let recent = self.options.recent_log_limits();
        let node::RecoveredMember { tree, restored: report, durable } =
            if self.options.is_logless_observer(machine.node) {
                node::diskless_start_state(tree)
            } else {
                node::recover_member(disk, dirs, options, tree, snapshot, recent, &mut || {})?
            };
        Ok(RecoveredState { tree, restored: report, durable: Some(durable), slots: None })
    }

    fn handle_recovery_error(&mut self, member: usize, error: &node::RecoverError) -> StepResult {
        let machine = &mut self.machines[member];
        let is_io = matches!(
            error,
            node::RecoverError::Storage(storage::Error::Io { .. })
                | node::RecoverError::Restore(RestoreError::Storage(storage::Error::Io { .. }))
        );
        if is_io {
            // The operator repairs the disk and restarts the member.
            machine.disk.clear_faults();
            self.schedule(Duration::from_millis(100), Event::Start { member });
            return Ok(());
        }
        if machine.flipped_bit.is_some() && self.options.ensemble.is_some() {
            self.handle_refused_start(member, &error.to_string())?;
            self.schedule(Duration::from_millis(100), Event::Start { member });
            return Ok(());
        }
        if machine.flipped_bit.is_some() {
            self.coverage.refused_starts += 1;
            (self.coverage.refusal, self.has_ended) = (Some(error.to_string()), true);
            return Ok(());
        }
        Err(Violation::new("recovery.refused", error.to_string()))
    }

    fn handle_recovered_state(&mut self, member: usize, found: RecoveredState) -> StepResult {
        let RecoveredState { tree, restored: report, durable, slots } = &found;
        self.coverage.replayed += report.replayed;
        self.coverage.skipped_snapshots += report.skipped_snapshots.len() as u64;
        let torn = |anomaly: &&storage::LogAnomaly| {
            matches!(anomaly, storage::LogAnomaly::TornTail { .. })
        };
        self.coverage.torn_tails += report.findings.iter().filter(torn).count() as u64;
        let last = tree.last_zxid().0;
        match slots {
            _ if self.machines[member].has_other_history => {}
            Some((_, journal)) if self.options.orders_requests() => {
                self.check_recovered_requests(member, journal)?;
            }
            Some((_, journal)) => self.check_recovered_slots(member, journal)?,
            None => self.check_recovered_log(member, last, durable.as_ref())?,
        }
        if self.options.ensemble.is_some() {
            self.undo_bit_flip(member);
        } else {
            self.trees.push(checker_records::to_observed_tree(tree)?);
        }
        self.start_recovered_member(member, found)
    }

    /// Checks the recovered transaction log: no durable entry may be lost, and every entry must be
    /// one that the member had logged.
    fn check_recovered_log(
        &mut self,
        member: usize,
        last: i64,
        durable: Option<&DurableEpochs>,
    ) -> StepResult {
        let decided = self.logged_history.last_decided_key();
        let node = self.machines[member].node.0;
        self.trace_detail(|| format!("{node} recovered {last:#x}, decided was {decided:#x}"));
        let machine = &mut self.machines[member];
        let found = machine.check_log_end(&self.logged_history, last);
        found.map_err(|what| Violation::new("durability", what))?;
        let last = self.logged_history.decided_key_at(last);
        if let Some(durable) = durable {
            let has = (durable.accepted, durable.current);
            let may_have = machine.epochs.check_recovered(machine.node, last, has);
            may_have.map_err(|what| Violation::new("epoch", what))?;
            (machine.epochs.durable, machine.epochs.written) = (has, (has.1, last));
        } else {
            self.logged_history.forget_after(last);
        }
        (machine.tip, machine.durable, machine.tip_before_truncation, machine.installing) =
            (last, last, None, None);
        Ok(())
    }

    /// As [`World::check_recovered_log`], for a journal, whose entries are identified by term and
    /// index.
    fn check_recovered_slots(&mut self, member: usize, journal: &RecoveredJournal) -> StepResult {
        let period =
            [raft::TERM, paxos::ROUND].into_iter().find_map(|name| journal.registers.get(name));
        let term = period.copied().unwrap_or_default();
        let key = |slot: &LogSlot| {
            slot.entries().last().map(|(at, _)| self.logged_history.entry_key(slot.period, at))
        };
        let base = journal.base.as_ref().map_or((0, 0), |base| (base.index, base.at.0));
        let mut end = self.snapshot_last_key(Zxid(base.1));
        let votes = self.options.votes_by_slot().then(PaxosTxnLog::default);
        let mut slots = SlotLogTracker { term, votes, ..SlotLogTracker::default() };
        slots.ends.insert(base.0, end);
        if let Some(votes) = &mut slots.votes
            && let Some(base) = &journal.base
        {
            votes.start_after_snapshot(base, end);
        }
        for slot in &journal.slots {
            end = match &mut slots.votes {
                None => key(slot).unwrap_or(end),
                Some(votes) => {
                    let (_, new) = votes.add_record(&self.logged_history, slot);
                    new.iter().for_each(|(term, at, _)| {
                        votes.push(self.logged_history.entry_key(*term, *at))
                    });
                    votes.last_key()
                }
            };
            slots.ends.insert(slot.index, end);
        }
        let decided = self.logged_history.last_decided_key();
        let machine = &mut self.machines[member];
        let (node, held) = (machine.node.0, machine.epochs.durable.0);
        if !machine.slots.get_or_insert_default().is_replaced_by(journal.base.as_ref(), end) {
            let found = machine.check_log_end(&self.logged_history, end);
            found.map_err(|what| Violation::new("durability", what))?;
        }
        if term < held {
            let what = format!("member {node} recovered term {term}, but had {held}");
            return Err(Violation::new("epoch", what));
        }
        machine.slots = Some(Box::new(slots));
        (machine.tip, machine.durable, machine.tip_before_truncation, machine.installing) =
            (end, end, None, None);
        self.trace_detail(|| format!("{node} recovered {end:#x}, decided was {decided:#x}"));
        Ok(())
    }

    fn start_recovered_member(&mut self, member: usize, found: RecoveredState) -> StepResult {
        let RecoveredState { tree, restored: report, durable, slots } = found;
        let replayed = report.replayed > 0;
        let contacts = self.initial_session_contacts(member, &tree);
        let shared = SharedState::new(tree);
        let machine = &self.machines[member];
        let lines = self.server_lines(member);
        let config = node::Config {
            keeper: Arc::clone(&machine.keeper_config),
            checkpoint: CheckpointConfig { txns: self.options.snap_count, log_bytes: None },
            engine: self.options.engine_config(machine, lines.as_ref()),
            tree: tree::Config { digest: true, owners: machine.keeper_config.owners },
            field_size_max: machine.keeper_config.field_size_max,
        };
        let (journal, start) = match (durable, slots) {
            (None, Some((journal, recovered_journal))) => {
                let replayed = !recovered_journal.slots.is_empty();
                let start = RecoveredMemberState {
                    replayed,
                    log: recovered_journal,
                    ..RecoveredMemberState::default()
                };
                (MemberJournal::of_slots(journal, self.journal_files(member)), start)
            }
            (None, None) => (
                self.new_journal_recorder(member, false),
                RecoveredMemberState { replayed, ..RecoveredMemberState::default() },
            ),
            (Some(DurableEpochs { accepted, current, recent, is_lost, .. }), _) => {
                let start = RecoveredMemberState {
                    replayed,
                    accepted_epoch: accepted,
                    current_epoch: current,
                    recent,
                    is_lost,
                    log: self.read_zab_safeguard_log(member),
                };
                (self.new_journal_recorder(member, true), start)
            }
        };
        let mut out = Vec::new();
        let (now, wall, rng) = (self.local_time(member), self.wall_time(member), self.rng.fork());
        let mut running = Member::recover(shared.clone(), &config, start, now, wall, rng, &mut out)
            .map_err(|error| {
                Violation::new("recovery", format!("an engine refuses its intact disk: {error}"))
            })?;
        if self.options.orders_requests() {
            running.keep_transactions();
        }
        let (time, bytes) = self.options.run_ahead_limits();
        running.allow_run_ahead(time, bytes);
        if let Some(greedy) = &self.options.greedy {
            running.set_write_limits(greedy.writes[member]);
            running.set_log_backlog_max(greedy.log_bytes);
        }
        running.set_bootstrap(now, self.bootstrap_setting(member), &mut out);
        let machine = &mut self.machines[member];
        machine.tip_at_start = machine.tip;
        if let (Some(lines), Some(files)) = (lines, &self.files) {
            running.set_config_file(
                now,
                &lines.own,
                machine.keeper_config.replicated_settings(),
                &mut out,
            );
            machine.voters_read.clone_from(&files.setup.voters);
        }
        machine.host = Some(LiveServerState::new(shared, running, journal, contacts));
        machine.stalled_at = self.now;
        self.run.trace.record(self.now, || sim_kit::Event::Started { member });
        self.schedule_member_action(self.options.tick, member, MemberAction::SweepIdleConnections);
        self.perform_member_outputs(member, out)?;
        self.record_timeout_restarts(member, &[]);
        self.wake_for_deadline(member);
        Ok(())
    }

    /// What a ZAB server reads from disk for its safeguards, unless it runs in memory only.
    fn read_zab_safeguard_log(&self, member: usize) -> RecoveredJournal {
        let machine = &self.machines[member];
        if self.options.is_logless_observer(machine.node) {
            return RecoveredJournal::default();
        }
        let read = |name| {
            String::from_utf8(machine.disk.inner().contents(&machine.dirs.snapshots().join(name))?)
                .ok()
        };
        let identity = read(zab::ENSEMBLE_ID).and_then(|text| text.parse().ok());
        node::read_zab_state(identity, read(zab::ENSEMBLE_STATE))
    }

    fn new_journal_recorder(&self, member: usize, among_others: bool) -> MemberJournal<FaultyDisk> {
        let machine = &self.machines[member];
        if self.options.is_logless_observer(machine.node) {
            return MemberJournal::of_memory(self.journal_files(member));
        }
        let log = TxnLog::of_server(machine.disk.clone(), &machine.dirs, self.log_options());
        if !among_others {
            return MemberJournal::new(log);
        }
        MemberJournal::of_member(log, self.journal_files(member))
    }

    fn journal_files(&self, member: usize) -> MemberStateFiles<FaultyDisk> {
        let machine = &self.machines[member];
        let (disk, dirs) = (machine.disk.clone(), machine.dirs.clone());
        let read = self.options.recovery_options().read;
        MemberStateFiles { disk, dirs, read, texts: None }
    }

    /// Runs to completion all journal maintenance that a real server does in the background.
    pub(crate) fn run_journal_maintenance(&mut self, member: usize) -> StepResult {
        let machine = &mut self.machines[member];
        let has_journal = machine.slots.is_some();
        let Some(journal) = machine.host.as_mut().and_then(|state| state.journal.as_mut()) else {
            return Ok(());
        };
        while has_journal && let Some(job) = journal.next_background_job() {
            let done = job.perform(&machine.disk);
            if let Err(error) = journal.finish_background_job(done) {
                return self.handle_disk_failure(member, &error);
            }
        }
        Ok(())
    }

    /// The time of each session's last contact, as it is right after the member starts: every
    /// session gets its full timeout again.
    fn initial_session_contacts(
        &self,
        member: usize,
        tree: &Tree,
    ) -> BTreeMap<i64, LastSessionContact> {
        if self.options.orders_requests() {
            return BTreeMap::new(); // the tree's timeouts are rounded up to encode a member's id
        }
        let (earliest, latest) = (self.local_time(member), self.local_time(member));
        let full = |(session, ms): (SessionId, i32)| {
            (session.0, LastSessionContact { earliest, latest, timeout: millis(ms) })
        };
        tree.sessions().map(full).collect()
    }

    pub(crate) fn plan_crash_after_transfer(&mut self, member: usize) {
        if self.options.crashes_after_transfers && !self.is_in_final_phase() && self.rng.percent(70)
        {
            self.machines[member].boundaries_until_crash = Some(self.rng.below(12));
        }
    }

    /// Marks the boundary between two steps of the member, and crashes the member if a fault was
    /// planned for this boundary. Returns whether it crashed.
    pub(crate) fn crash_if_due_at_boundary(&mut self, member: usize) -> bool {
        let boundary = &mut self.machines[member].boundaries_until_crash;
        let dies = *boundary == Some(0);
        *boundary = boundary.and_then(|left| left.checked_sub(1));
        if dies {
            self.coverage.crashes_at_boundaries += 1;
            self.crash_member(member, true);
        }
        dies
    }

    /// Ends the member's process. If `power` is set, the machine also loses power, so unsynced data
    /// may be lost.
    pub(crate) fn crash_member(&mut self, member: usize, power: bool) {
        let machine = &mut self.machines[member];
        if machine.host.take().is_none() {
            return;
        }
        self.hash_and_trace("crash", member as u64, u64::from(power), &[]);
        let machine = &mut self.machines[member];
        if power {
            self.coverage.power_losses += 1;
            machine.disk.inner().crash(&mut self.rng);
        } else {
            self.coverage.kills += 1;
        }
        machine.disk.clear_faults();
        machine.record_process_end();
        machine.boundaries_until_crash = None;
        machine.paused_until = self.now;
        self.net.drop_member_connections(self.now, member, &mut self.rng);
        self.schedule_net_events();
        self.disconnect_clients(member);
        self.forget_lost_entries(member, true);
        if self.rng.percent(if self.options.has_fault(Fault::RecoveryCrash) { 30 } else { 0 }) {
            self.machines[member].recovery_power_cut_after = Some(self.rng.below(8));
        }
        self.discard_diverged_data(member);
        self.flip_durable_bit(member);
        self.run.trace.record(self.now, || sim_kit::Event::Stopped { member });
        if !self.is_manual {
            let delay = self.draw_around(Duration::from_millis(300));
            self.schedule(delay, Event::Start { member });
        }
    }

    fn disconnect_clients(&mut self, member: usize) {
        let is_up = |link: &crate::events::ClientLink| link.member == member && link.server_up;
        let up: Vec<u32> =
            self.links.iter().filter(|(_, link)| is_up(link)).map(|(id, _)| *id).collect();
        for id in up {
            // Bytes that were sent may still arrive, or be lost with the connection.
            let keeps = self.rng.percent(50) || self.net.is_steady;
            let Some(link) = self.links.get_mut(&id) else { continue };
            link.server_up = false;
            link.client_up &= keeps;
            let at = link.to_client_at.max(self.now) + Duration::from_micros(100);
            self.schedule_at(at, Event::ClientLost { link: id });
        }
    }
}

fn millis(ms: i32) -> Duration {
    Duration::from_millis(ms.max(0) as u64)
}
