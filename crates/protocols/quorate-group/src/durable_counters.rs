//! Numbers that must never be reused, even after a crash: ring numbers and a member's incarnation.
//!
//! Two rings with the same ID would mix up their messages, so a member persists a reservation
//! before it uses a ring number. It reserves many numbers at once, so that a membership change
//! rarely waits for the disk.
//!
//! A ring number that is derived from the clock is the number of milliseconds since 2020. Counting
//! from 1970 would give too large a number, because a ring rejects numbers far above its own.

use crate::group::JoinError;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// A member's ring number reservation and incarnation.
#[derive(Debug)]
pub(crate) struct DurableCounters {
    file: Option<PathBuf>,
    /// This incarnation may use the ring numbers above this value.
    pub(crate) first_ring: u64,
    /// The highest reserved ring number.
    last_ring: u64,
    /// The incarnation, which is greater than at any earlier start.
    pub(crate) incarnation: u64,
}

impl DurableCounters {
    /// Allocates the numbers for a new start. Without a data directory they are derived from the
    /// wall clock.
    pub(crate) fn allocate_at_startup(
        directory: Option<&Path>,
    ) -> Result<DurableCounters, JoinError> {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let time = u64::try_from(since.as_nanos()).unwrap_or(u64::MAX);
        let Some(directory) = directory else {
            let first_ring = (time / 1_000_000).saturating_sub(EPOCH_2020_MILLIS);
            let last_ring = u64::MAX;
            return Ok(DurableCounters { file: None, first_ring, last_ring, incarnation: time });
        };
        let file = directory.join("numbers");
        let failed = |error| JoinError::Folder(file.clone(), error);
        fs::create_dir_all(directory).map_err(failed)?;
        let (first_ring, before) = match fs::read_to_string(&file) {
            Ok(text) => parse_counters(&text).ok_or_else(|| JoinError::Numbers(file.clone()))?,
            Err(error) if error.kind() == ErrorKind::NotFound => (0, 0),
            Err(error) => return Err(failed(error)),
        };
        // The incarnation must also be at least the clock-derived value, in case earlier starts had
        // no data directory.
        let incarnation = time.max(before + 1);
        let mut counters = DurableCounters {
            file: Some(file.clone()),
            first_ring,
            last_ring: first_ring,
            incarnation,
        };
        counters.reserve_ring_numbers(first_ring + 1).map_err(failed)?;
        Ok(counters)
    }

    /// Reserves the ring numbers up to `ring`, so that this member does not reuse them after a
    /// restart.
    pub(crate) fn reserve_ring_numbers(&mut self, ring: u64) -> io::Result<()> {
        if ring <= self.last_ring {
            return Ok(());
        }
        let last_ring = ring + AT_ONCE;
        if let Some(file) = &self.file {
            let text = format!("ring {last_ring}\nstart {}\n", self.incarnation);
            keyring::replace_file(file, text.as_bytes())?;
        }
        self.last_ring = last_ring;
        Ok(())
    }
}

fn parse_counters(text: &str) -> Option<(u64, u64)> {
    let (ring, start) = text.strip_circumfix("ring ", '\n')?.split_once("\nstart ")?;
    Some((ring.parse().ok()?, start.parse().ok()?))
}

/// How many ring numbers are reserved at once. Each ring uses up four numbers.
const AT_ONCE: u64 = 1 << 14;
/// The beginning of 2020, in milliseconds since 1970.
const EPOCH_2020_MILLIS: u64 = 1_577_836_800_000;

#[cfg(test)]
mod tests {
    use super::DurableCounters;
    use crate::JoinError;

    #[test]
    fn numbers_are_never_reused() {
        let directory = tempfile::tempdir().unwrap();
        let take = |is_kept: bool| {
            DurableCounters::allocate_at_startup(is_kept.then_some(directory.path())).unwrap()
        };
        for is_kept in [true, false] {
            let (mut used, mut started) = (0, 0);
            for _ in 0..5 {
                std::thread::sleep(std::time::Duration::from_millis(1)); // restarts take longer
                let mut counters = take(is_kept);
                assert!(counters.first_ring >= used && counters.first_ring < 1 << 40);
                assert!(counters.incarnation > started);
                let heard = counters.first_ring + 3 * super::AT_ONCE;
                (heard..heard + 9).for_each(|ring| counters.reserve_ring_numbers(ring).unwrap());
                used = if is_kept { heard + 8 } else { counters.first_ring };
                started = counters.incarnation;
            }
        }
    }

    #[test]
    fn error_names_the_corrupt_file() {
        let directory = tempfile::tempdir().unwrap();
        for text in ["", "ring 1\n", "ring 1\nstart x\n", "ring 1\nstart 2"] {
            std::fs::write(directory.path().join("numbers"), text).unwrap();
            let error = DurableCounters::allocate_at_startup(Some(directory.path())).unwrap_err();
            assert!(matches!(&error, JoinError::Numbers(path) if path.ends_with("numbers")));
        }
    }
}
