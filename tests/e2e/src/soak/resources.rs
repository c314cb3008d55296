//! Samples the memory, descriptors and disk use of members, and checks that they stay flat.

use crate::ensemble::Ensemble;
use anyhow::{Context, Result, ensure};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fmt, fs};

/// The resource use after a round.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResourceSample {
    /// The anonymous resident memory of one member.
    memory_kib: u64,
    /// The open descriptors of that member.
    descriptors: u64,
    /// The allocated size of the largest data directory.
    disk_kib: u64,
}

impl ResourceSample {
    pub(super) fn take(ensemble: &Ensemble, member: usize) -> Result<ResourceSample> {
        let pid = ensemble.pid(member).context("the member is down")?;
        let directories = (0..ensemble.size()).map(|n| allocated_kib(&ensemble.data_directory(n)));
        Ok(ResourceSample {
            memory_kib: platform::process_memory(pid)?.anonymous >> 10,
            descriptors: fs::read_dir(format!("/proc/{pid}/fd"))?.count() as u64,
            disk_kib: directories.max().unwrap_or(0),
        })
    }
}

impl fmt::Display for ResourceSample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ResourceSample { memory_kib, descriptors, disk_kib } = self;
        write!(f, "memory {memory_kib} KiB, {descriptors} descriptors, disk {disk_kib} KiB")
    }
}

/// Files that are purged during the walk count as empty.
fn allocated_kib(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let below: u64 = entries.map(|entry| allocated_kib(&entry.path())).sum();
    below + fs::symlink_metadata(path).map_or(0, |meta| meta.blocks() / 2)
}

/// Fails if a resource has grown from the first half of the samples to the second.
pub(super) fn check_flat(samples: &[ResourceSample]) -> Result<()> {
    check_series("memory in KiB", samples.iter().map(|it| it.memory_kib).collect(), 2048)?;
    check_series("descriptors", samples.iter().map(|it| it.descriptors).collect(), 4)?;
    // After a journal has begun a segment, it keeps the previous one for less than a round. Few
    // samples see both, and such a sample would look like growth, or hide it.
    let sustained = samples.windows(2).map(|pair| pair[0].disk_kib.min(pair[1].disk_kib));
    check_series("disk use in KiB", sustained.collect(), 4096)
}

/// Logs and heaps fill and empty, so this compares the peaks. The second may exceed the first by a
/// tenth plus `slack`.
fn check_series(name: &str, values: Vec<u64>, slack: u64) -> Result<()> {
    let (first, second) = values.split_at(values.len() / 2);
    let [first, second] = [first, second].map(|half| half.iter().copied().max().unwrap_or(0));
    ensure!(second <= first + first / 10 + slack, "{name} grew from {first} to {second}");
    println!("{name}: the peak was {first} in the first half, and {second} in the second");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{ResourceSample, check_flat, check_series};

    #[test]
    fn a_segment_counts_only_if_it_outlasts_a_round() {
        let sample = |segments: u64| ResourceSample {
            memory_kib: 1,
            descriptors: 1,
            disk_kib: segments << 16,
        };
        assert!(check_flat(&[2, 2, 2, 2, 2, 2, 3, 2].map(sample)).is_ok());
        assert!(check_flat(&[2, 3, 2, 2, 2, 2, 3, 3].map(sample)).is_err());
    }

    #[test]
    fn a_leak_fails_but_a_sawtooth_passes() {
        let check = |value: fn(u64) -> u64| check_series("x", (0..40).map(value).collect(), 4);
        assert!(check(|round| 30 + round % 7 * 10).is_ok());
        assert!(check(|round| 30 + round / 2).is_err());
    }
}
