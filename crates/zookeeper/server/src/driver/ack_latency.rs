//! How long voters take to acknowledge proposals, for the `ack_latency` metric.
//!
//! A leader samples the proposals whose zxid is a multiple of `leader.ackLoggingFrequency`, and
//! tracks each until it is decided. As in ZooKeeper, acknowledgements that arrive after the
//! decision are not counted, and the leader counts as a voter. While no sampled proposal is in
//! flight, the only cost is one division per proposal.

use super::latencies::{entry_timestamp, millis_between};
use base::{NodeId, WallTime, Zxid};
use metrics::{Distribution, MetricByKey};
use std::collections::VecDeque;
use std::num::NonZeroU32;

/// This leader's sampled proposals that are not decided yet.
#[derive(Debug)]
pub(super) struct AckLatencySamples {
    every: Option<NonZeroU32>,
    waiting: VecDeque<SampledProposal>,
}

#[derive(Debug)]
struct SampledProposal {
    at: Zxid,
    /// The transaction's timestamp.
    stamp: WallTime,
    /// The voters that have acknowledged it.
    voters: Vec<NodeId>,
}

impl AckLatencySamples {
    /// Samples every n-th proposal, where n is the argument `every`. `None` disables sampling.
    pub(super) fn new(every: Option<NonZeroU32>) -> AckLatencySamples {
        AckLatencySamples { every, waiting: VecDeque::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Records that this leader proposes a transaction.
    pub(super) fn record_proposal(&mut self, (at, record): (Zxid, &[u8]), time_offset: usize) {
        let is_measured = self.every.is_some_and(|every| at.0 % i64::from(every.get()) == 0);
        if is_measured
            && self.waiting.len() < WAITING_MAX
            && let Some(stamp) = entry_timestamp(record, time_offset)
        {
            self.waiting.push_back(SampledProposal { at, stamp, voters: Vec::new() });
        }
    }

    /// Records that `voter` has everything up to `upto` on disk. `decided` is the zxid that a
    /// quorum had reached before this acknowledgement.
    pub(super) fn record_ack(
        &mut self,
        (voter, upto): (NodeId, Zxid),
        decided: Zxid,
        wall: WallTime,
        acks: &mut MetricByKey<Distribution>,
    ) {
        let has_come =
            |proposal: &&mut SampledProposal| proposal.at > decided && proposal.at <= upto;
        for proposal in self.waiting.iter_mut().filter(has_come) {
            if !proposal.voters.contains(&voter) {
                proposal.voters.push(voter);
                if let Some(times) = acks.of(&voter.0.to_string()) {
                    times.record(millis_between(proposal.stamp, wall));
                }
            }
        }
    }

    /// Records that everything up to `upto` is decided.
    pub(super) fn record_decided(&mut self, upto: Zxid) {
        while self.waiting.pop_front_if(|proposal| proposal.at <= upto).is_some() {}
    }

    /// Discards pending samples when the member stops serving, because they may never be decided.
    pub(super) fn discard_pending(&mut self) {
        self.waiting.clear();
    }
}

/// The maximum number of samples tracked. More can be pending only if there is no quorum.
const WAITING_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::AckLatencySamples;
    use base::{NodeId, WallTime, Zxid};
    use jute::Encode;
    use metrics::{Distribution, MetricByKey};
    use std::num::NonZeroU32;
    use wire::TxnHeader;

    fn propose(samples: &mut AckLatencySamples, zxid: i64, time: i64) {
        let mut record = Vec::new();
        TxnHeader { client_id: 1, cxid: 2, zxid, time, op: 1 }.encode(&mut record);
        let time_offset = record.len() - size_of::<i64>() - size_of::<i32>();
        samples.record_proposal((Zxid(zxid), &record), time_offset);
    }

    fn shown(acks: &MetricByKey<Distribution>) -> Vec<(String, u64, u64)> {
        let row = |(key, times): (&str, &Distribution)| {
            (key.to_owned(), times.summary().count(), times.summary().sum())
        };
        acks.iter().map(row).collect()
    }

    #[test]
    fn each_voter_counts_once_until_the_proposal_is_decided() {
        let mut samples = AckLatencySamples::new(NonZeroU32::new(3));
        let mut acks = MetricByKey::default();
        (5..=10).for_each(|zxid| propose(&mut samples, zxid, 100));
        let mut ack = |samples: &mut AckLatencySamples, voter, upto, decided, wall| {
            let learner = (NodeId(voter), Zxid(upto));
            samples.record_ack(learner, Zxid(decided), WallTime(wall), &mut acks);
        };
        ack(&mut samples, 1, 5, 4, 101); // before 6, the first sampled proposal
        ack(&mut samples, 1, 8, 4, 104);
        ack(&mut samples, 1, 8, 4, 120);
        ack(&mut samples, 2, 10, 4, 107); // covers the samples 6 and 9
        samples.record_decided(Zxid(8));
        ack(&mut samples, 3, 10, 8, 110);
        ack(&mut samples, 1, 10, 10, 111); // too late: already decided
        samples.record_decided(Zxid(10));
        assert!(samples.is_empty());
        let expected = [("1", 1, 4), ("2", 2, 14), ("3", 1, 10)];
        assert_eq!(shown(&acks), expected.map(|(key, count, sum)| (key.to_owned(), count, sum)));
    }

    #[test]
    fn nothing_is_measured_if_that_is_switched_off() {
        let mut samples = AckLatencySamples::new(None);
        propose(&mut samples, 1000, 1);
        assert!(samples.is_empty());
    }
}
