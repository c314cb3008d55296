//! Tests the thresholds of the disk monitor, one check at a time.

use super::{DiskSpaceMonitor, MIB};
use crate::settings::Settings;
use crate::status::alarms::AlarmKind;
use crate::status::disk_failure::DiskFailure;
use crate::status::published::PublishedMemberState;
use std::io::ErrorKind;
use std::path::Path;
use storage::Disk;
use storage::simulated::{DiskOperation, SimulatedDisk};

struct Fixture {
    disk: SimulatedDisk,
    monitor: DiskSpaceMonitor<SimulatedDisk>,
    published: PublishedMemberState,
}

impl Fixture {
    /// A disk of 20 MiB.
    fn new(options: &[(&str, &str)]) -> Fixture {
        let disk = SimulatedDisk::default();
        disk.set_capacity(Some(20 * MIB));
        disk.create_dir_all(Path::new("/data/version-2")).unwrap();
        let config = crate::tests::config(Path::new("/data"), options);
        let monitor = DiskSpaceMonitor::new(disk.clone(), &Settings::new(config, String::new()));
        Fixture { disk, monitor, published: PublishedMemberState::default() }
    }

    /// Checks a disk on which another program's file leaves `free_kib`.
    fn check(&mut self, free_kib: usize, snapshot: u64) -> Option<String> {
        self.disk.install(Path::new("/data/other"), &vec![0; (20 << 20) - (free_kib << 10)]);
        self.monitor.check(&self.published, snapshot);
        self.published.alarms.message(AlarmKind::DiskSpace)
    }

    fn fail(&self, kind: ErrorKind) {
        let error =
            storage::Error::Io { path: "/data/version-2/log.1".into(), source: kind.into() };
        DiskFailure::from_error(&error).publish(&self.published);
    }
}

#[test]
fn the_warning_counts_the_next_snapshot_and_clears_only_well_above_its_threshold() {
    let mut fixture = Fixture::new(&[]);
    assert_eq!(fixture.check(4500, 0), None);
    assert_eq!(
        fixture.check(4500, MIB).unwrap(),
        "the disk is nearly full: /data/version-2 has 4 MiB free, and needs 5 MiB; purging is off: \
         set autopurge.purgeInterval, or run `quorate purge`"
    );
    assert!(fixture.check(4500, 0).is_some());
    assert_eq!(fixture.check(5200, 0), None);
}

#[test]
fn the_server_resumes_only_with_room_for_a_snapshot_and_more() {
    let mut fixture = Fixture::new(&[]);
    fixture.fail(ErrorKind::StorageFull);
    for (free_kib, snapshot) in [(0, 0), (2000, 0), (6000, 4 * MIB)] {
        fixture.check(free_kib, snapshot);
        assert!(!fixture.monitor.has_resumed, "{free_kib}");
    }
    let message = fixture.published.alarms.message(AlarmKind::DiskFailure).unwrap();
    assert!(message.contains("has 5 MiB free, and needs 6 MiB; purging is off"), "{message}");
    fixture.check(6200, 4 * MIB);
    assert!(fixture.monitor.has_resumed);
    assert_eq!(fixture.disk.list(Path::new("/data/version-2")).unwrap(), []);
}

#[test]
fn free_space_that_cannot_be_written_does_not_count() {
    let mut fixture = Fixture::new(&[]);
    fixture.fail(ErrorKind::QuotaExceeded);
    fixture.disk.fail_after(DiskOperation::Write, 0);
    fixture.check(10_000, 0);
    assert!(!fixture.monitor.has_resumed);
    fixture.check(10_000, 0);
    assert!(fixture.monitor.has_resumed);
}

#[test]
fn the_server_never_resumes_after_another_error() {
    let mut fixture = Fixture::new(&[]);
    fixture.fail(ErrorKind::Other);
    fixture.fail(ErrorKind::StorageFull);
    fixture.check(10_000, 0);
    assert!(!fixture.monitor.has_resumed);
}

#[test]
fn a_shortage_of_space_purges_before_the_interval_has_passed() {
    let mut fixture = Fixture::new(&[("autopurge.purgeInterval", "1")]);
    assert_eq!(fixture.check(10_000, 0), None);
    let snapshot = [&vec![0; 2 << 20][..], b"\0\0\0\x01/"].concat();
    for zxid in 1..=4 {
        fixture.disk.install(Path::new(&format!("/data/version-2/snapshot.{zxid}")), &snapshot);
    }
    assert_eq!(fixture.check(11_000, 0), None);
    assert_eq!(fixture.disk.list(Path::new("/data/version-2")).unwrap().len(), 3);
}
