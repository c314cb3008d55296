//! Deletes the oldest outcomes, and the traces of old leases.
//!
//! An outcome stays for the time that its process has promised. After that it stays as long as there
//! is room: each live process has its own, and those that have ended share some.

use crate::Error;
use crate::commit_store::CommitStore;
use crate::continuity::may_delete_trace;
use crate::coordinator::CoordinatorState;
use crate::lease::CoordinatorLease;
use crate::marks::{MARKS_PER_BLOCK, RetentionHeader};
use crate::outcomes::numeric_children;
use atomic_commit::sweep::GlobalTransactionId;
use quorate_client::{Client, Error as Refusal, Transaction, if_there};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tx_layout::{LEASES, OUTCOMES};

/// The schedule on which a process checks for expired outcomes.
#[derive(Debug, Default)]
pub(crate) struct ExpirySchedule {
    last: Option<Instant>,
    /// Each ended epoch is read only once.
    ended: BTreeMap<u64, EndedEpoch>,
}

#[derive(Clone, Copy, Debug)]
struct EndedEpoch {
    header: RetentionHeader,
    blocks: u64,
}

impl EndedEpoch {
    fn is_useless(self) -> bool {
        !self.header.is_complete && self.blocks == 0
    }
}

impl CoordinatorState {
    /// Deletes expired outcomes: the oldest ones of this process, and those of processes that have
    /// ended.
    pub(crate) async fn expire_outcomes(
        &self,
        lease: &CoordinatorLease,
        expiry: &mut ExpirySchedule,
    ) -> Result<(), Error> {
        let (store, client) = (&self.store, &lease.client);
        let every = (store.retention.time / 4).min(EXPIRE_EVERY);
        if expiry.last.is_some_and(|last| last.elapsed() < every) {
            return Ok(());
        }
        expiry.last = Some(Instant::now());
        let now = store.sync_by_write(client).await?;
        let epochs = numeric_children(client, &format!("{}/{OUTCOMES}", store.root)).await?;
        let living = store.live_process_labels(client).await?;
        expiry
            .ended
            .retain(|epoch, _| epochs.binary_search(epoch).is_ok() && !living.contains_key(epoch));
        for &epoch in &epochs {
            let path = store.outcomes_path(epoch);
            if epoch == lease.epoch {
                unless_contended(self.expire_own_outcomes(lease, &path, now).await)?;
            } else if !living.contains_key(&epoch)
                && !expiry.ended.contains_key(&epoch)
                && let Some(Some(ended)) = unless_contended(note_end(client, &path, now).await)?
            {
                expiry.ended.insert(epoch, ended);
            }
        }
        for epoch in expired_epochs(&expiry.ended, store.retention.old_blocks, now) {
            expiry.ended.remove(&epoch);
            let path = store.outcomes_path(epoch);
            unless_contended(delete_outcomes(client, &path, now).await)?;
        }
        store.delete_old_traces(client, &epochs).await
    }

    async fn expire_own_outcomes(
        &self,
        lease: &CoordinatorLease,
        path: &str,
        now: u64,
    ) -> Result<(), Refusal> {
        let client = &lease.client;
        let Some(mut header) = RetentionHeader::parse(&client.get(path).await?.0) else {
            return Ok(());
        };
        let oldest = {
            let in_flight = self.in_progress();
            let mut own = in_flight.range(GlobalTransactionId { epoch: lease.epoch, number: 0 }..);
            own.next().map_or(lease.next_number.load(Ordering::Relaxed), |(id, _)| id.number)
        };
        let first_kept = (oldest / MARKS_PER_BLOCK).saturating_sub(self.store.retention.old_blocks);
        for block in header.low / MARKS_PER_BLOCK..first_kept {
            let node = format!("{path}/{block}");
            let Some(stat) = client.exists(&node).await? else { continue };
            if stat.mtime.cast_unsigned().saturating_add(header.keep_ms) > now {
                break;
            }
            header.low = header.low.max((block + 1) * MARKS_PER_BLOCK);
            let expire = Transaction::new().set(path, header.to_string(), None).delete(&node, None);
            client.multi(expire).await?;
        }
        Ok(())
    }
}

impl CommitStore {
    /// `with_outcomes` is sorted, and has the epochs whose outcomes are retained, live or not.
    async fn delete_old_traces(&self, client: &Client, with_outcomes: &[u64]) -> Result<(), Error> {
        let traced = numeric_children(client, &format!("{}/{LEASES}", self.root)).await?;
        let next_epoch = self.next_epoch(client).await?;
        for epoch in traced {
            if may_delete_trace(epoch, next_epoch) && with_outcomes.binary_search(&epoch).is_err() {
                if_there(client.delete(&self.trace_path(epoch), None).await)?;
            }
        }
        Ok(())
    }
}

/// The epochs to delete. Those that have ended last get the `room`, which counts znodes. Epochs that
/// mark every commit have a room of their own, because idempotency keys depend on them, and a program
/// that runs every minute would push them out.
fn expired_epochs(ended: &BTreeMap<u64, EndedEpoch>, room: u64, now: u64) -> Vec<u64> {
    let mut newest_first = Vec::from_iter(ended);
    newest_first.sort_by_key(|(epoch, it)| Reverse((it.header.ended_ms, **epoch)));
    let mut used_by_kind = [0, 0];
    let mut expired = Vec::new();
    for (epoch, it) in newest_first {
        let used = &mut used_by_kind[usize::from(it.header.is_complete)];
        if it.is_useless() || (*used >= room && it.header.is_due(now)) {
            expired.push(*epoch);
        } else {
            *used += 1 + it.blocks;
        }
    }
    expired
}

/// Starts the retention period of an ended epoch, unless another process has.
async fn note_end(client: &Client, path: &str, now: u64) -> Result<Option<EndedEpoch>, Refusal> {
    let (data, stat) = client.get(path).await?;
    let Some(header) = RetentionHeader::parse(&data) else { return Ok(None) };
    let mut ended = EndedEpoch { header, blocks: stat.num_children.cast_unsigned().into() };
    if header.ended_ms == 0 && !ended.is_useless() {
        ended.header.ended_ms = now;
        client.set(path, ended.header.to_string(), Some(stat.version)).await?;
    }
    Ok(Some(ended))
}

/// Deletes an ended epoch. It is read again, because the root may have been replaced since.
async fn delete_outcomes(client: &Client, path: &str, now: u64) -> Result<(), Refusal> {
    let (data, stat) = client.get(path).await?;
    let Some(mut header) = RetentionHeader::parse(&data) else { return Ok(()) };
    let blocks = stat.num_children.cast_unsigned().into();
    if !(EndedEpoch { header, blocks }.is_useless() || header.is_due(now)) {
        return Ok(());
    }
    // Clear `is_complete` before deleting blocks. Otherwise readers would interpret the missing
    // marks of a deleted block as aborts.
    header.is_complete = false;
    client.set(path, header.to_string(), None).await?;
    // A busy process can have too many blocks to list in one response. Block numbers are
    // consecutive, so the excess blocks are deleted without listing them.
    let first = header.low / MARKS_PER_BLOCK;
    for block in first..first + blocks.saturating_sub(LISTED_MAX) {
        header.low = (block + 1) * MARKS_PER_BLOCK;
        client.set(path, header.to_string(), None).await?;
        if_there(client.delete(&format!("{path}/{block}"), None).await)?;
    }
    for block in numeric_children(client, path).await? {
        if_there(client.delete(&format!("{path}/{block}"), None).await)?;
    }
    client.delete(path, None).await
}

/// Ignores the errors which mean that another process is expiring the same outcomes.
fn unless_contended<T>(result: Result<T, Refusal>) -> Result<Option<T>, Refusal> {
    match result {
        Err(Refusal::NoNode | Refusal::BadVersion | Refusal::NotEmpty) => Ok(None),
        result => result.map(Some),
    }
}

const EXPIRE_EVERY: Duration = Duration::from_secs(60);
const LISTED_MAX: u64 = 10_000;

#[cfg(test)]
mod tests {
    use super::{EndedEpoch, expired_epochs};
    use crate::marks::RetentionHeader;
    use std::collections::BTreeMap;

    #[test]
    fn the_epochs_that_ended_first_go_first_and_never_early() {
        let epoch = |ended_ms, is_complete, blocks| {
            let header = RetentionHeader { low: 1, keep_ms: 100, is_complete, ended_ms };
            EndedEpoch { header, blocks }
        };
        let ended = BTreeMap::from([
            (1, epoch(30, true, 9)),
            (2, epoch(10, true, 1)),
            (3, epoch(20, true, 1)),
            (4, epoch(40, false, 50)),
            (5, epoch(0, false, 0)),
        ]);
        assert_eq!(expired_epochs(&ended, 13, 1_000), [5]);
        assert_eq!(expired_epochs(&ended, 12, 1_000), [2, 5]);
        assert_eq!(expired_epochs(&ended, 1, 1_000), [3, 2, 5]);
        assert_eq!(expired_epochs(&ended, 0, 115), [2, 5]);
    }
}
