//! How the driver appends records to the journal, and commits them.

use super::MemberDriver;
use super::latencies::BatchTimestamps;
use super::round_metrics::{count_proposals, record_commit_metrics};
use crate::driver::commit_queue::JournalCommitQueue;
use crate::handover::scheduler::DrivingThread;
use crate::settings::configuration;
use crate::status::counters::millis;
use base::{Lsn, Time};
use metrics::SizeStats;
use node::{JournalCommitOutcome, Output, PeerState};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// The records of one commit, for the metrics.
#[derive(Debug, Default)]
pub(super) struct CommitBatchStats {
    pub(super) records: u64,
    pub(super) bytes: usize,
    /// Their sizes in bytes.
    pub(super) sizes: SizeStats,
    /// When the first record was appended; `None` if the batch has no records.
    pub(super) began: Option<Time>,
    /// When the first transaction was proposed; `None` if the batch has no transactions.
    pub(super) proposed: Option<BatchTimestamps>,
}

/// A commit in progress.
pub(super) struct RunningCommit {
    pub(super) batch: CommitBatchStats,
    pub(super) started: Time,
}

impl MemberDriver {
    /// Passes an output of the member to the journal, and records any new ensemble configuration.
    pub(super) fn append_to_journal(&mut self, output: Output) -> Result<(), storage::Error> {
        let mut needs_disk = false;
        self.is_installing |= matches!(output, Output::BeginInstall { .. });
        if let (
            Output::Text { name: wire::quorum::CONFIGURATION, text: Some(text), .. },
            Some(ensemble),
        ) = (&output, &mut self.ensemble)
        {
            self.client_address =
                configuration::record_config_change(ensemble, text).or(self.client_address.take());
            self.peers.set_members(&ensemble.committed);
            needs_disk = self.is_diskless && ensemble.votes();
        }
        let Some(journal) = &mut self.journal else { return Ok(()) };
        let (batch, clock, samples) = (&mut self.batch, &self.clock, &mut self.samples);
        let leads = self.serving_role == Some(PeerState::Leading) && self.member.has_primary();
        let time_offset = self.member.entry_time_offset();
        self.member.for_each_logged_item(&output, |at, record| {
            batch.records += 1;
            batch.bytes += record.len();
            batch.sizes.record(record.len());
            batch.began.get_or_insert_with(|| clock.now());
            BatchTimestamps::record_append(&mut batch.proposed, (at, record), time_offset, || {
                clock.wall()
            });
            if leads {
                samples.record_proposal((at, record), time_offset);
            }
        });
        journal.push(output, self.serving_role.is_some())?;
        if needs_disk {
            // This observer has become a voter but keeps no log, so it must stop. After a restart
            // it finds the new configuration, and from then on persists every record that it
            // acknowledges.
            self.stop_with_failure(NEEDS_DISK.to_owned());
        }
        Ok(())
    }

    /// Whether the snapshot in progress replaces files that must be copied first. A transfer that
    /// is repeated before the member serves must not overwrite the copy from the first attempt.
    pub(crate) fn take_backup_request(&mut self) -> bool {
        self.is_installing && std::mem::take(&mut self.has_uncopied_history)
    }

    /// Makes the appended records durable, and waits for that. Returns the last durable record;
    /// `None` if there was nothing to commit, or the disk failed.
    pub(super) fn commit(&mut self) -> Option<Lsn> {
        let journal = self.journal.as_mut().filter(|journal| journal.is_dirty())?;
        let started = self.clock.now();
        let result = journal.commit();
        let batch = std::mem::take(&mut self.batch);
        self.record_finished_commit(&RunningCommit { batch, started }, result)
    }

    /// Begins a commit on `log-sync`, unless one is in progress or none is needed.
    pub(super) fn begin_commit(&mut self, thread: DrivingThread) {
        let Some(journal) = &mut self.journal else { return };
        let Some(commit) = journal.begin_commit() else { return };
        assert!(self.running_commit.is_none(), "one commit runs at a time");
        let batch = std::mem::take(&mut self.batch);
        self.running_commit = Some(RunningCommit { batch, started: self.clock.now() });
        journal.run_in_background(commit, thread);
    }

    /// Finishes the commit that [`MemberDriver::begin_commit`] began, and returns the last durable
    /// record. Returns `None` if the disk failed, or if the commit is still running after `wait`.
    pub(super) fn end_commit(&mut self, wait: Duration) -> Option<Lsn> {
        let result = self.journal.as_mut()?.take_commit_result(wait)?;
        let commit = self.running_commit.take().expect("only a commit that has begun has a result");
        self.record_finished_commit(&commit, result)
    }

    /// Returns a channel that gets a message once the log has everything that the tree has now, or
    /// is closed if it never will.
    pub(crate) fn notify_when_log_durable(&mut self) -> Receiver<()> {
        let (sender, receiver) = channel();
        match self.member.last_unsynced_lsn() {
            Some(record) => self.log_waiter = self.journal.is_some().then_some((record, sender)),
            None => drop(sender.send(())),
        }
        receiver
    }

    /// Records the metrics of a finished commit, warns if it was slow, and returns the last durable
    /// record.
    pub(super) fn record_finished_commit(
        &mut self,
        RunningCommit { batch, started }: &RunningCommit,
        result: Result<JournalCommitOutcome, storage::Error>,
    ) -> Option<Lsn> {
        if matches!(result, Ok(JournalCommitOutcome::Idle)) {
            return None; // there was no record, or the journal waits until a file can be opened
        }
        let ended = self.clock.now();
        let took = ended.since(*started);
        let since_append = ended.since(batch.began.unwrap_or(*started));
        self.published.record_commit_latency(took);
        self.published.record_log_backlog(took, ended);
        self.last_commit = (batch.bytes, took);
        self.published.counters(|counters| {
            record_commit_metrics(&mut counters.metrics, batch.records, took, since_append);
            count_proposals(counters, self.serving_role, batch);
            if let Some(times) = batch.proposed {
                let (records, counts) = (batch.records, &mut counters.metrics.distributions);
                let wall = self.clock.wall();
                self.latencies.record_durable(times, records, wall, self.serving_role, counts);
                if let (false, Some(decided), Some(own)) =
                    (self.samples.is_empty(), self.member.committed(), &self.ensemble)
                {
                    let acks = &mut counters.metrics.sets.ack_latency;
                    self.samples.record_ack((own.me, times.last), decided, wall, acks);
                }
            }
            counters.slow_syncs += u64::from(took > self.sync_warning);
        });
        if took > self.sync_warning {
            let file_size = self.journal.as_ref().map_or(0, JournalCommitQueue::file_size);
            let took_ms = millis(took);
            tracing::warn!(
                took_ms,
                file_size,
                "fsync-ing the write ahead log took {took_ms} ms, which adversely affects latency"
            );
        }
        match result {
            Ok(JournalCommitOutcome::Durable(upto)) => Some(upto),
            Ok(JournalCommitOutcome::Idle) => None,
            Err(error) => {
                self.disk_failed(&error);
                None
            }
        }
    }
}

/// The error message of an observer that keeps no persistent state and must stop because it has
/// become a voter.
const NEEDS_DISK: &str = "this server has become a voter, but stored nothing on disk as an \
                          observer (syncEnabled=false): restart it";
