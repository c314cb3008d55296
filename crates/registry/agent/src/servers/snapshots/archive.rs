//! Consul's snapshot archive: a gzipped tar file of `meta.json`, `state.bin` and `SHA256SUMS`.
//!
//! `consul snapshot save` verifies the checksums, and refuses any other file. Since Consul 1.9,
//! `consul snapshot inspect` also reads `state.bin`, as MessagePack with a type byte before each
//! value. So `state.bin` has that shape:
//!
//! ```text
//! the map {"LastIndex": INDEX}
//! for each external record: EXTERNAL_RECORD, then its CBOR as a binary
//! for each part of the backup: BACKUP_PART, then the part as a binary
//! ```

#[cfg(test)]
mod tests;

use super::SnapshotError;
use super::external::ExternalRecords;
use base::WallTime;
use consul::kv::IndexOffset;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::io::{self, Cursor, Read, Write};

/// What an archive has besides the backup.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ArchiveHead {
    /// The index of the backup's last write.
    pub(super) index: u64,
    pub(super) external: ExternalRecords,
}

/// `meta.json`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Metadata {
    version: u64,
    #[serde(rename = "ID")]
    id: String,
    index: u64,
    term: u64,
    /// The length of `state.bin`.
    size: u64,
}

/// Yields `state.bin`.
struct StateEncoder<R> {
    pending: Cursor<Vec<u8>>,
    backup: R,
}

/// Computes the SHA-256 of what is read.
struct Hashed<R> {
    source: R,
    hash: Sha256,
}

/// Writes an archive around a backup of this length.
pub(super) fn pack(
    head: &ArchiveHead,
    (backup, backup_bytes): (impl Read, u64),
    now: WallTime,
    output: impl Write,
) -> io::Result<()> {
    let beginning = encode_head(head);
    let framing = backup_bytes.div_ceil(PART_BYTES as u64) * RECORD_PREFIX_BYTES as u64;
    let size = beginning.len() as u64 + framing + backup_bytes;
    let id = format!("quorate-{}-{}", head.index, now.0);
    let metadata = Metadata { version: VERSION, id, index: head.index, term: 0, size };
    let metadata = serde_json::to_vec(&metadata).expect("memory never fails");

    let mut tar = tar::Builder::new(GzEncoder::new(output, Compression::fast()));
    let mut append = |name: &str, length: u64, data: &mut dyn Read| {
        let mut header = tar::Header::new_gnu();
        header.set_size(length);
        header.set_mode(0o600);
        header.set_mtime(u64::try_from(now.0 / 1000).unwrap_or(0));
        let mut data = Hashed::new(data);
        tar.append_data(&mut header, name, &mut data)?;
        io::Result::Ok(data.checksum_line(name))
    };
    let first = append(METADATA, metadata.len() as u64, &mut &metadata[..])?;
    let second =
        append(STATE, size, &mut StateEncoder { pending: Cursor::new(beginning), backup })?;
    let checksums = format!("{first}\n{second}\n");
    append(CHECKSUMS, checksums.len() as u64, &mut checksums.as_bytes())?;
    tar.into_inner()?.finish()?.flush()
}

/// Reads and verifies an archive. `create` makes the file for a backup of at most this length.
pub(super) fn unpack<W: Write>(
    input: impl Read,
    create: impl FnOnce(u64) -> Result<W, SnapshotError>,
) -> Result<(ArchiveHead, W), SnapshotError> {
    let mut tar = tar::Archive::new(GzDecoder::new(input));
    // Raw entries keep the library from loading an extension header of any length.
    let mut entries = tar.entries().map_err(damaged)?.raw(true);
    let mut file = Hashed::new(next_file(&mut entries, METADATA)?);
    let metadata = parse_metadata(&read_small_file(&mut file)?)?;
    let first = file.checksum_line(METADATA);

    let mut file = Hashed::new(next_file(&mut entries, STATE)?);
    let mut backup = create(file.source.size())?;
    let external = decode_state(&mut file, &mut backup)?;
    let second = file.checksum_line(STATE);

    let checksums = read_small_file(next_file(&mut entries, CHECKSUMS)?)?;
    if String::from_utf8_lossy(&checksums).lines().collect::<BTreeSet<_>>()
        != BTreeSet::from([&*first, &*second])
    {
        return Err(damaged("the checksums do not match"));
    }
    if entries.next().transpose().map_err(damaged)?.is_some() {
        return Err(damaged("it has a fourth file"));
    }
    // The decoder verifies its own checksum only at the end, after tar's padding.
    read_small_file(tar.into_inner())?;
    Ok((ArchiveHead { index: metadata.index, external }, backup))
}

fn next_file<'a, R: Read>(
    entries: &mut tar::Entries<'a, R>,
    name: &str,
) -> Result<tar::Entry<'a, R>, SnapshotError> {
    match entries.next().transpose().map_err(damaged)? {
        Some(entry) if *entry.path_bytes() == *name.as_bytes() => Ok(entry),
        Some(_) | None => Err(damaged(format!("{name} is missing"))),
    }
}

fn read_small_file(file: impl Read) -> Result<Vec<u8>, SnapshotError> {
    let mut bytes = Vec::new();
    file.take(SMALL_FILE_MAX_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(damaged)?;
    if bytes.len() > SMALL_FILE_MAX_BYTES {
        return Err(damaged("it has too much besides the state"));
    }
    Ok(bytes)
}

fn parse_metadata(json: &[u8]) -> Result<Metadata, SnapshotError> {
    let metadata: Metadata = serde_json::from_slice(json).map_err(damaged)?;
    let why = match metadata.version {
        0 | 1 => FROM_CONSUL.to_owned(),
        VERSION if metadata.index <= IndexOffset::INDEX_MAX => return Ok(metadata),
        VERSION => format!("its index {} is too high", metadata.index),
        other => format!("this release does not know its version {other}"),
    };
    Err(SnapshotError::Refused(why))
}

/// The part of `state.bin` before the backup.
fn encode_head(head: &ArchiveHead) -> Vec<u8> {
    let mut bytes = [LAST_INDEX, &head.index.to_be_bytes()].concat();
    for record in &head.external {
        let encoded = minicbor::to_vec(record).expect("memory never fails");
        push_record(&mut bytes, EXTERNAL_RECORD, &encoded);
    }
    bytes
}

fn push_record(bytes: &mut Vec<u8>, kind: u8, value: &[u8]) {
    bytes.extend([kind, BINARY]);
    bytes.extend(u32::try_from(value.len()).expect("a value is small").to_be_bytes());
    bytes.extend_from_slice(value);
}

fn decode_state(
    state: &mut impl Read,
    backup: &mut impl Write,
) -> Result<ExternalRecords, SnapshotError> {
    let mut header = [0; LAST_INDEX.len() + size_of::<u64>()];
    state.read_exact(&mut header).map_err(damaged)?;
    let mut external = ExternalRecords::new();
    let mut value = Vec::new();
    while let Some(kind) = read_record(state, &mut value).map_err(damaged)? {
        match kind {
            EXTERNAL_RECORD if external.len() < registry::RECORDS_MAX => {
                let (key, record) = minicbor::decode(&value).map_err(damaged)?;
                external.insert(key, record);
            }
            EXTERNAL_RECORD => return Err(damaged("it has too many external records")),
            BACKUP_PART => backup.write_all(&value)?,
            other => return Err(damaged(format!("a record has the unknown type {other}"))),
        }
    }
    Ok(external)
}

/// Reads the next value, and returns its type. `None` at the end.
fn read_record(state: &mut impl Read, value: &mut Vec<u8>) -> io::Result<Option<u8>> {
    let mut prefix = [0; RECORD_PREFIX_BYTES];
    if state.read(&mut prefix[..1])? == 0 {
        return Ok(None);
    }
    state.read_exact(&mut prefix[1..])?;
    let [kind, format, length @ ..] = prefix;
    let length = u32::from_be_bytes(length) as usize;
    if format != BINARY || length > PART_BYTES {
        return Err(io::Error::other("a record is malformed"));
    }
    value.resize(length, 0);
    state.read_exact(value)?;
    Ok(Some(kind))
}

fn damaged(cause: impl std::fmt::Display) -> SnapshotError {
    SnapshotError::Refused(format!(
        "it is damaged, truncated, or not from `consul snapshot save`: {cause}"
    ))
}

impl<R: Read> Read for StateEncoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.pending.position() == self.pending.get_ref().len() as u64 {
            let mut part = Vec::with_capacity(PART_BYTES);
            if self.backup.by_ref().take(PART_BYTES as u64).read_to_end(&mut part)? == 0 {
                return Ok(0);
            }
            self.pending = Cursor::default();
            push_record(self.pending.get_mut(), BACKUP_PART, &part);
        }
        self.pending.read(buffer)
    }
}

impl<R> Hashed<R> {
    fn new(source: R) -> Hashed<R> {
        Hashed { source, hash: Sha256::new() }
    }

    fn checksum_line(self, name: &str) -> String {
        format!("{}  {name}", hex::encode(self.hash.finalize()))
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.hash.update(&buffer[..count]);
        Ok(count)
    }
}

const METADATA: &str = "meta.json";
const STATE: &str = "state.bin";
const CHECKSUMS: &str = "SHA256SUMS";
/// Consul's servers refuse any version but 0 and 1 before they change anything. With one of those,
/// they would crash on this `state.bin`.
const VERSION: u64 = 1001;
const FROM_CONSUL: &str = "it was saved by Consul, whose state Quorate cannot read: restore it into \
    a Consul server, and move that with `quorate agent export-consul`";

/// MessagePack for a map with this one key, up to its 64-bit value.
const LAST_INDEX: &[u8] = b"\x81\xa9LastIndex\xcf";
/// MessagePack's tag for a binary with a 32-bit length.
const BINARY: u8 = 0xc6;
/// The type, that tag and the length.
const RECORD_PREFIX_BYTES: usize = 6;
/// The type that `consul snapshot inspect` calls `Register`.
const EXTERNAL_RECORD: u8 = 0;
/// A type that Consul does not use.
const BACKUP_PART: u8 = 120;
/// The longest value. `consul snapshot inspect` holds one in memory.
const PART_BYTES: usize = 1 << 20;
/// Far above Consul's `meta.json`, which lists its servers.
const SMALL_FILE_MAX_BYTES: usize = 1 << 20;
