//! A disk, and the messages that wait for it.

use base::Lsn;

/// The disk of one process, with what the process may only say when that is durable.
#[derive(Clone, Debug)]
pub(crate) struct Disk<R, W> {
    /// What a crash leaves.
    pub(crate) durable: Option<R>,
    /// Written, and not synced yet.
    written: Vec<(Lsn, R)>,
    synced: Lsn,
    waiting: Vec<(Lsn, W)>,
}

impl<R: Clone, W> Disk<R, W> {
    pub(crate) fn new(durable: Option<R>) -> Disk<R, W> {
        Disk { durable, written: Vec::new(), synced: Lsn::ZERO, waiting: Vec::new() }
    }

    pub(crate) fn write(&mut self, lsn: Lsn, record: R) {
        self.written.push((lsn, record));
    }

    /// Keeps something until a record is durable. Returns it if that is so already.
    pub(crate) fn hold(&mut self, after: Lsn, what: W) -> Option<W> {
        if after <= self.synced {
            return Some(what);
        }
        self.waiting.push((after, what));
        None
    }

    /// Records up to this one are durable now. Returns what has waited for that.
    pub(crate) fn sync(&mut self, upto: Lsn) -> Vec<W> {
        self.synced = self.synced.max(upto);
        let (done, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.written).into_iter().partition(|(lsn, _)| *lsn <= upto);
        self.written = rest;
        if let Some((_, record)) = done.into_iter().next_back() {
            self.durable = Some(record);
        }
        let (free, rest) =
            std::mem::take(&mut self.waiting).into_iter().partition(|(after, _)| *after <= upto);
        self.waiting = rest;
        free.into_iter().map(|(_, what): (Lsn, W)| what).collect()
    }

    /// The process dies. `keeps` says how many of the unsynced records have reached the disk.
    pub(crate) fn crash(&mut self, keeps: impl FnOnce(usize) -> usize) {
        let kept = keeps(self.written.len());
        if let Some((_, record)) = self.written.drain(..kept).next_back() {
            self.durable = Some(record);
        }
        *self = Disk::new(self.durable.take());
    }
}
