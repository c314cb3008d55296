//! Keeps a copy of the entries that a member is about to drop.

use super::{Journal, Options, Record};
use crate::divergence_marker::unused_backup_name;
use crate::{Disk, Error, make_dir};
use base::{Lsn, Zxid};

impl<D: Disk> Journal<D> {
    /// Copies the live entries after `after` to a new journal in `DIR.dropped.N`, which no server
    /// reads or purges. The copy is durable on return.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`].
    pub fn back_up_dropped(&mut self, after: Zxid) -> Result<(), Error> {
        let from = Zxid(after.0 + 1).max(self.first());
        if from >= self.next() {
            return Ok(());
        }
        let dir = unused_backup_name(&self.disk, &self.dir, "dropped")?;
        make_dir(&self.disk, &dir)?;
        let options = Options { segment_size: self.options.segment_size.min(SEGMENT_SIZE) };
        let mut copy = Journal::recover(self.disk.clone(), dir, self.identity, options)?.journal;
        let mut append = |record: &Record<'_>| copy.append(Lsn(copy.appended().0 + 1), record);
        if let Some(mut reader) = self.entries(from)? {
            append(&Record::Checkpoint { at: Zxid(from.0 - 1), state: &[] })?;
            while let Some((at, bytes)) = reader.next_entry()? {
                append(&Record::Entry { at, bytes })?;
            }
        }
        copy.close()
    }
}

/// Segments are preallocated, and a copy normally has few entries.
const SEGMENT_SIZE: u64 = 1 << 20;

#[cfg(test)]
mod tests {
    use crate::journal::{Journal, JournalOwner, Options, Record};
    use crate::{Disk, StdDisk};
    use base::{Lsn, NodeId, Zxid};

    #[test]
    fn each_copy_has_the_later_entries_and_a_directory_of_its_own() {
        let data = tempfile::tempdir().unwrap();
        let owner = JournalOwner { cluster: [1; 16], member: NodeId(1) };
        let open = |name: &str| {
            let (dir, options) = (data.path().join(name), Options { segment_size: 4096 });
            crate::make_dir(&StdDisk, &dir).unwrap();
            Journal::recover(StdDisk, dir, owner, options).unwrap().journal
        };
        let mut journal = open("log");
        for n in 1..=5_u8 {
            journal
                .append(Lsn(n.into()), &Record::Entry { at: Zxid(n.into()), bytes: &[n] })
                .unwrap();
        }
        [3, 5, 0].into_iter().for_each(|after| journal.back_up_dropped(Zxid(after)).unwrap());
        assert!(!StdDisk.exists(&data.path().join("log.dropped.3")).unwrap());
        for (name, expected) in
            [("log.dropped.1", &[4, 5][..]), ("log.dropped.2", &[1, 2, 3, 4, 5])]
        {
            let (mut copy, mut found) = (open(name), Vec::new());
            let mut reader = copy.entries(Zxid(expected[0].into())).unwrap().unwrap();
            while let Some((_, bytes)) = reader.next_entry().unwrap() {
                found.extend_from_slice(bytes);
            }
            assert_eq!(found, expected);
        }
    }
}
