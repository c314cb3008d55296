//! The latency of transactions from proposal to commit, on leaders and learners.
//!
//! The transactions of a batch are appended together, so each batch is measured by its first
//! transaction. A learner measures from the leader's timestamp, so clock skew between the leader
//! and the learner affects the result, as in ZooKeeper.

use base::{WallTime, Zxid};
use metrics::Distributions;
use node::PeerState;
use std::collections::VecDeque;

/// When a batch was proposed, and when it arrived at this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchTimestamps {
    /// The leader's timestamp on the first transaction.
    pub(super) stamp: WallTime,
    /// When the first transaction was appended on this server.
    pub(super) appended: WallTime,
    /// The last transaction.
    pub(super) last: Zxid,
}

/// Batches that are durable on this server but not decided yet.
#[derive(Debug, Default)]
pub(super) struct CommitLatencyTracker(VecDeque<(BatchTimestamps, u64)>);

impl BatchTimestamps {
    /// Records a transaction that is being appended.
    pub(super) fn record_append(
        batch: &mut Option<BatchTimestamps>,
        (at, record): (Zxid, &[u8]),
        time_offset: usize,
        wall: impl Fn() -> WallTime,
    ) {
        if let Some(times) = batch {
            times.last = at;
        } else if let Some(stamp) = entry_timestamp(record, time_offset) {
            *batch = Some(BatchTimestamps { stamp, appended: wall(), last: at });
        }
    }
}

impl CommitLatencyTracker {
    /// Records that a batch of `records` is durable, which is when a follower acknowledges it.
    pub(super) fn record_durable(
        &mut self,
        times: BatchTimestamps,
        records: u64,
        wall: WallTime,
        serves: Option<PeerState>,
        counts: &mut Distributions,
    ) {
        if serves == Some(PeerState::Following) {
            let came = millis_between(times.stamp, times.appended);
            counts.proposal_latency.record_many(came, records);
            counts
                .proposal_ack_creation_latency
                .record_many(millis_between(times.stamp, wall), records);
        }
        if serves.is_some() {
            self.0.truncate(WAITING_MAX);
            self.0.push_back((times, records));
        }
    }

    /// Records that everything up to `upto` is decided.
    pub(super) fn record_decided(
        &mut self,
        upto: Zxid,
        wall: WallTime,
        serves: Option<PeerState>,
        counts: &mut Distributions,
    ) {
        while let Some((times, records)) = self.0.pop_front_if(|(p, _)| p.last <= upto) {
            let took = millis_between(times.stamp, wall);
            match serves {
                Some(PeerState::Leading) => counts.quorum_ack_latency.record_many(took, records),
                Some(PeerState::Following | PeerState::Observing) => {
                    counts.commit_propagation_latency.record_many(took, records);
                }
                Some(PeerState::Looking | PeerState::Silent) | None => {}
            }
        }
    }

    /// Discards pending batches when the member stops serving, because they may never be decided.
    pub(super) fn discard_pending(&mut self) {
        self.0.clear();
    }
}

/// The timestamp of a log entry, which is at this offset.
pub(super) fn entry_timestamp(record: &[u8], at: usize) -> Option<WallTime> {
    let bytes = record.get(at..)?.first_chunk::<8>()?;
    Some(WallTime(i64::from_be_bytes(*bytes)))
}

/// Milliseconds between two wall times; 0 if clock skew makes the difference negative.
pub(super) fn millis_between(earlier: WallTime, later: WallTime) -> u64 {
    u64::try_from(later.0.saturating_sub(earlier.0)).unwrap_or(0)
}

/// The maximum number of batches tracked. More can be pending only if there is no quorum.
const WAITING_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::{BatchTimestamps, CommitLatencyTracker};
    use base::{WallTime, Zxid};
    use jute::Encode;
    use metrics::Distributions;
    use node::PeerState;
    use wire::TxnHeader;

    fn append(batch: &mut Option<BatchTimestamps>, zxid: i64, stamp: i64, now: i64) {
        let mut record = Vec::new();
        TxnHeader { client_id: 1, cxid: 2, zxid, time: stamp, op: 1 }.encode(&mut record);
        BatchTimestamps::record_append(batch, (Zxid(zxid), &record), TxnHeader::TIME_AT, || {
            WallTime(now)
        });
    }

    #[test]
    fn a_batch_counts_from_its_first_time_stamp() {
        let (mut latencies, mut counts) =
            (CommitLatencyTracker::default(), Distributions::default());
        let mut batch = None;
        append(&mut batch, 7, 100, 103);
        append(&mut batch, 8, 102, 104);
        let follows = Some(PeerState::Following);
        latencies.record_durable(batch.unwrap(), 2, WallTime(110), follows, &mut counts);
        latencies.record_decided(Zxid(7), WallTime(111), follows, &mut counts);
        assert_eq!(counts.commit_propagation_latency.summary().count(), 0);
        latencies.record_decided(Zxid(8), WallTime(115), follows, &mut counts);
        let sums = [
            &counts.proposal_latency,
            &counts.proposal_ack_creation_latency,
            &counts.commit_propagation_latency,
            &counts.quorum_ack_latency,
        ];
        assert_eq!(sums.map(|times| times.summary().sum()), [6, 20, 30, 0]);
        let leads = Some(PeerState::Leading);
        latencies.record_durable(batch.unwrap(), 1, WallTime(110), leads, &mut counts);
        latencies.record_decided(Zxid(9), WallTime(90), leads, &mut counts);
        assert_eq!(counts.quorum_ack_latency.summary().count(), 1);
    }
}
