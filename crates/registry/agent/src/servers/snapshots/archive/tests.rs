//! Packs and unpacks archives in memory.

use super::{
    ArchiveHead, GzDecoder, GzEncoder, PART_BYTES, SnapshotError, decode_state, pack, unpack,
};
use base::WallTime;
use registry::model::{Node, RecordKey, RecordValue};
use std::io::{Read, Write};

fn head() -> ArchiveHead {
    let node = (RecordKey::Node("db".into()), RecordValue::Node(Node::default()));
    ArchiveHead { index: 77, external: [node].into() }
}

fn packed(head: &ArchiveHead, backup: &[u8]) -> Vec<u8> {
    let mut archive = Vec::new();
    pack(head, (backup, backup.len() as u64), WallTime(5000), &mut archive).unwrap();
    archive
}

fn unpacked(archive: &[u8]) -> Result<(ArchiveHead, Vec<u8>), SnapshotError> {
    unpack(archive, |_| Ok(Vec::new()))
}

#[track_caller]
fn refusal(archive: &[u8]) -> String {
    match unpacked(archive) {
        Err(SnapshotError::Refused(why)) => why,
        other => panic!("{other:?}"),
    }
}

/// An archive with a valid gzip checksum, in whose tar file some bytes are replaced.
fn edited(old: &[u8], new: &[u8]) -> Vec<u8> {
    let mut tar = Vec::new();
    GzDecoder::new(&packed(&head(), b"the backup")[..]).read_to_end(&mut tar).unwrap();
    let at = tar.windows(old.len()).position(|window| window == old).unwrap();
    tar[at..at + old.len()].copy_from_slice(new);
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(&tar).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn an_archive_round_trips_wherever_its_last_part_ends() {
    for length in [0, 1, PART_BYTES, PART_BYTES + 1] {
        let backup = vec![7; length];
        assert!(unpacked(&packed(&head(), &backup)).unwrap() == (head(), backup), "{length}");
    }
}

/// Operators keep archives for years.
#[test]
fn the_state_of_the_first_format_is_read() {
    let state = b"\x81\xa9LastIndex\xcf\0\0\0\0\0\0\0\x4d\
        \x00\xc6\0\0\0\x0f\x82\x82\x00\x81\x62db\x82\x00\x81\x84\x60\x60\xa0\xa0\
        \x78\xc6\0\0\0\x03abc";
    let mut backup = Vec::new();
    assert_eq!(decode_state(&mut &state[..], &mut backup).unwrap(), head().external);
    assert_eq!(backup, b"abc");
}

#[test]
fn every_truncated_archive_is_refused() {
    let archive = packed(&head(), b"the backup");
    for length in 0..archive.len() {
        assert!(refusal(&archive[..length]).contains("truncated"), "{length}");
    }
}

#[test]
fn no_changed_byte_changes_what_is_restored() {
    let archive = packed(&head(), b"the backup");
    for at in 0..archive.len() {
        let mut damaged = archive.clone();
        damaged[at] ^= 0x10;
        // Some bytes of gzip's header mean nothing.
        if let Ok(contents) = unpacked(&damaged) {
            assert_eq!(contents, (head(), b"the backup".to_vec()), "{at}");
        }
    }
}

#[test]
fn a_refusal_names_its_cause() {
    let too_high = ArchiveHead { index: u64::MAX, ..head() };
    for (archive, cause) in [
        (edited(b"\"Version\":1001", b"\"Version\":   1"), "it was saved by Consul"),
        (edited(b"\"Version\":1001", b"\"Version\":1002"), "does not know its version 1002"),
        (edited(b"\"Index\":77", b"\"Index\":78"), "the checksums do not match"),
        (edited(b"the backup", b"the bakcup"), "the checksums do not match"),
        (edited(b"\x78\xc6\0\0", b"\x79\xc6\0\0"), "the unknown type 121"),
        (edited(b"\x78\xc6\0\0", b"\x78\xc6\xff\0"), "a record is malformed"),
        (packed(&too_high, b""), "is too high"),
        (b"plain text, which is no gzip".to_vec(), "not from `consul snapshot save`"),
    ] {
        assert!(refusal(&archive).contains(cause), "{cause}: {}", refusal(&archive));
    }
}
