//! The driver's metrics for rounds and commits.

use super::MemberDriver;
use super::journal_commit::CommitBatchStats;
use crate::peers::QueueStats;
use crate::status::counters::{ThreadCounters, millis};
use base::{NodeId, Time, Zxid};
use broadcast::LinkId;
use keeper::SubmissionQueue;
use keyring::DropCounts;
use metrics::{KeyedMetrics, Metrics, Summaries, TotemRingGauges};
use node::{PeerState, RingMetrics};
use std::time::Duration;

impl MemberDriver {
    /// Records the metrics of the learners' send queues. This runs on the leader's timer, which
    /// fires twice per tick; that is frequent enough.
    pub(super) fn record_learner_queues(&mut self) {
        let member = &self.member;
        let stats =
            self.peers.take_queue_stats(|link| member.learner_on_link(link).map(|(node, _)| node));
        if !stats.is_empty() {
            self.published
                .counters(|counters| record_send_queue_metrics(&stats, &mut counters.metrics.sets));
        }
    }

    /// Records a voter's latency, if it has just acknowledged a sampled proposal that was still
    /// undecided.
    pub(super) fn record_ack_latency(&mut self, link: LinkId, decided: Option<Zxid>) {
        let (Some(learner), Some(decided)) = (self.member.learner_on_link(link), decided) else {
            return;
        };
        let (samples, wall) = (&mut self.samples, self.clock.wall());
        self.published.counters(|counters| {
            let acks = &mut counters.metrics.sets.ack_latency;
            samples.record_ack(learner, decided, wall, acks);
        });
    }

    /// Publishes the counters of the token ring, if the engine is Totem.
    pub(super) fn publish_ring_metrics(&self) {
        if let Some(metrics) = self.member.ring_metrics() {
            let ring = ring_gauges(metrics, self.peers.udp_counters());
            self.published.counters(|counters| counters.ring = Some(ring));
        }
    }

    pub(super) fn count_decided(&mut self) {
        let Some(upto) =
            self.member.committed().filter(|upto| self.role_tracker.has_uncounted_decisions(*upto))
        else {
            return;
        };
        let (journey, latencies, serves) =
            (&mut self.role_tracker, &mut self.latencies, self.serving_role);
        let wall = self.clock.wall();
        self.samples.record_decided(upto);
        self.published.counters(|counters| {
            journey.count_decided(upto, serves, counters);
            latencies.record_decided(upto, wall, serves, &mut counters.metrics.distributions);
        });
    }
}

fn ring_gauges(metrics: RingMetrics, udp: datagrams::PortCounters) -> TotemRingGauges {
    let number = |count| i64::try_from(count).unwrap_or(i64::MAX);
    // With multicast a member receives its own datagrams, which is not an error.
    let DropCounts { foreign, strangers, damaged, replayed, twins, own: _ } = udp.refused;
    TotemRingGauges {
        rotations: number(metrics.rotations),
        packets_resent: number(metrics.resent),
        tokens_resent: number(metrics.tokens_resent),
        tokens_lost: number(metrics.tokens_lost),
        changes: number(metrics.rings),
        datagrams_sent: number(udp.sent),
        datagrams_received: number(udp.received),
        datagrams_refused: number(foreign + strangers + damaged + replayed + twins),
    }
}

/// Records a commit: its number of records, its duration, and the time since its first record was
/// appended. ZooKeeper also has a metric for the time that records wait in a queue before they are
/// written. That metric is always 0 here, because records go to the journal as soon as they are
/// prepared.
pub(super) fn record_commit_metrics(
    metrics: &mut Metrics,
    batch: u64,
    took: Duration,
    since_append: Duration,
) {
    metrics.counters.sync_processor_request_queued += batch;
    let Summaries { fsynctime, sync_processor_batch_size, sync_processor_queue_size, .. } =
        &mut metrics.summaries;
    fsynctime.record(millis(took));
    sync_processor_batch_size.record(batch);
    sync_processor_queue_size.record(batch);
    let distributions = &mut metrics.distributions;
    let flush_ms = millis(since_append);
    distributions.sync_processor_queue_time_ms.record_many(0, batch);
    distributions.sync_processor_queue_flush_time_ms.record_many(flush_ms, batch);
    distributions.sync_processor_queue_and_flush_time_ms.record_many(flush_ms, batch);
}

/// Counts the records of a batch as proposals: sent by a leader, or received by a follower.
pub(super) fn count_proposals(
    counters: &mut ThreadCounters,
    serves: Option<PeerState>,
    batch: &CommitBatchStats,
) {
    let counts = &mut counters.metrics.counters;
    match serves {
        Some(PeerState::Leading) => {
            counts.proposal_count += batch.records;
            counters.proposal_sizes.merge(&batch.sizes);
        }
        Some(PeerState::Following) => counts.learner_proposal_received_count += batch.records,
        Some(PeerState::Observing | PeerState::Looking | PeerState::Silent) | None => {}
    }
}

/// Records the send queue metrics of learners, by id. As in ZooKeeper, a learner's metric appears
/// with the first packet that is counted for it.
fn record_send_queue_metrics(stats: &[(NodeId, QueueStats)], metrics: &mut KeyedMetrics) {
    for (learner, QueueStats { sizes, waits }) in stats {
        let key = learner.0.to_string();
        if sizes.count() > 0
            && let Some(all) = metrics.learner_handler_qp_size.of(&key)
        {
            all.merge(sizes);
        }
        if !waits.is_empty()
            && let Some(all) = metrics.learner_handler_qp_time_ms.of(&key)
        {
            waits.iter().for_each(|wait| all.record(millis(*wait)));
        }
    }
}

/// Records how long requests waited in the inbox. Adjacent requests usually arrived in the same
/// socket read and so waited equally long. Consecutive requests with the same wait time are
/// recorded in one call.
pub(super) fn record_inbox_wait_times(
    submissions: &SubmissionQueue,
    started: Time,
    metrics: &mut Metrics,
) {
    let distribution = &mut metrics.distributions.prep_processor_queue_time_ms;
    let mut run = (0, 0);
    for (submission, _) in submissions.iter() {
        let waited = millis(started.since(submission.arrived));
        if run.0 != waited {
            distribution.record_many(run.0, run.1);
            run = (waited, 0);
        }
        run.1 += 1;
    }
    distribution.record_many(run.0, run.1);
}
