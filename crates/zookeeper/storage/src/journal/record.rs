//! Record payloads and their limits.

use super::format::read_be_u64;
use base::Zxid;

/// One record of a journal. It borrows its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record<'a> {
    /// A log entry, which directly follows the previous entry.
    Entry {
        /// The entry's zxid: the successor of the previous entry's.
        at: Zxid,
        /// The entry and the engine's metadata for it, such as its term. The bytes are opaque to
        /// the journal.
        bytes: &'a [u8],
    },
    /// Discards every entry after this zxid.
    Truncate {
        /// The last entry that stays; not before the checkpoint.
        to: Zxid,
    },
    /// A named number. It replaces the previous value of that name.
    Register {
        /// The name, of 1 to [`NAME_SIZE_MAX`] bytes.
        name: &'a str,
        /// The number.
        value: i64,
    },
    /// A named text. It replaces the previous text of that name; `None` removes it.
    Text {
        /// The name, of 1 to [`NAME_SIZE_MAX`] bytes.
        name: &'a str,
        /// The text, of at most [`TEXT_SIZE_MAX`] bytes.
        text: Option<&'a str>,
    },
    /// A durable snapshot covers everything up to this zxid. If the zxid is beyond the last entry,
    /// the snapshot was received from a peer and replaces all entries.
    Checkpoint {
        /// The last zxid in the snapshot; never before that of an earlier checkpoint.
        at: Zxid,
        /// The engine's metadata for the snapshot, at most [`STATE_SIZE_MAX`] bytes.
        state: &'a [u8],
    },
    /// A mark, which the journal writes itself. It records the position up to which this segment
    /// was durable.
    Mark {
        /// A position in the segment, in bytes.
        durable: u64,
    },
    /// A record that the journal writes itself after the end of a segment. It confirms that the
    /// next segment exists and is durable.
    Successor {
        /// The number of the next segment.
        number: u64,
    },
}

/// The last snapshot recorded in the journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The last zxid in the snapshot.
    pub at: Zxid,
    /// Opaque engine metadata, returned with the checkpoint at the next start.
    pub state: Vec<u8>,
}

impl Record<'_> {
    /// The name of the record's kind.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Record::Entry { .. } => "entry",
            Record::Truncate { .. } => "truncate",
            Record::Register { .. } => "register",
            Record::Text { .. } => "text",
            Record::Checkpoint { .. } => "checkpoint",
            Record::Mark { .. } => "mark",
            Record::Successor { .. } => "successor",
        }
    }

    pub(super) fn kind(&self) -> u8 {
        match self {
            Record::Entry { .. } => ENTRY,
            Record::Truncate { .. } => TRUNCATE,
            Record::Register { .. } => REGISTER,
            Record::Text { .. } => TEXT,
            Record::Checkpoint { .. } => CHECKPOINT,
            Record::Mark { .. } => MARK,
            Record::Successor { .. } => SUCCESSOR,
        }
    }

    /// The length of the payload, in bytes.
    pub(super) fn size(&self) -> usize {
        match self {
            Record::Entry { bytes: rest, .. } | Record::Checkpoint { state: rest, .. } => {
                8 + rest.len()
            }
            Record::Truncate { .. } | Record::Mark { .. } | Record::Successor { .. } => 8,
            Record::Register { name, .. } => 8 + name.len(),
            Record::Text { name, text } => 2 + name.len() + text.map_or(0, str::len),
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Record::Entry { at, bytes: rest } | Record::Checkpoint { at, state: rest } => {
                out.extend_from_slice(&at.0.to_be_bytes());
                out.extend_from_slice(rest);
            }
            Record::Truncate { to } => out.extend_from_slice(&to.0.to_be_bytes()),
            Record::Mark { durable: number } | Record::Successor { number } => {
                out.extend_from_slice(&number.to_be_bytes());
            }
            Record::Register { name, value } => {
                out.extend_from_slice(&value.to_be_bytes());
                out.extend_from_slice(name.as_bytes());
            }
            Record::Text { name, text } => {
                out.push(u8::from(text.is_some()));
                out.push(u8::try_from(name.len()).expect("a name is short"));
                out.extend_from_slice(name.as_bytes());
                out.extend_from_slice(text.unwrap_or_default().as_bytes());
            }
        }
    }
}

impl<'a> Record<'a> {
    /// Decodes a payload; `None` if it is not a valid record.
    pub(super) fn decode(kind: u8, payload: &'a [u8]) -> Option<Record<'a>> {
        if kind == TEXT {
            return decode_text(payload);
        }
        let (number, rest) = payload.split_at_checked(8)?;
        let number = read_be_u64(number);
        let at = Zxid(number as i64);
        let record = match kind {
            ENTRY => Record::Entry { at, bytes: rest },
            CHECKPOINT => Record::Checkpoint { at, state: rest },
            REGISTER => {
                Record::Register { name: std::str::from_utf8(rest).ok()?, value: number as i64 }
            }
            TRUNCATE if rest.is_empty() => Record::Truncate { to: at },
            MARK if rest.is_empty() => Record::Mark { durable: number },
            SUCCESSOR if rest.is_empty() => Record::Successor { number },
            _ => return None,
        };
        record.is_within_limits().then_some(record)
    }

    /// Whether names, texts and states are within their size limits and zxids are in range.
    pub(super) fn is_within_limits(&self) -> bool {
        let is_name = |name: &str| (1..=NAME_SIZE_MAX).contains(&name.len());
        match self {
            Record::Entry { at, .. } => *at > Zxid::ZERO && at.0 < i64::MAX,
            Record::Checkpoint { at, state } => {
                *at >= Zxid::ZERO && at.0 < i64::MAX && state.len() <= STATE_SIZE_MAX
            }
            Record::Truncate { to } => *to >= Zxid::ZERO && to.0 < i64::MAX,
            Record::Register { name, .. } => is_name(name),
            Record::Text { name, text } => {
                is_name(name) && text.is_none_or(|text| text.len() <= TEXT_SIZE_MAX)
            }
            Record::Mark { .. } | Record::Successor { .. } => true,
        }
    }
}

fn decode_text(payload: &[u8]) -> Option<Record<'_>> {
    let ([flag, len], rest) = payload.split_first_chunk::<2>()?;
    let (name, text) = rest.split_at_checked(usize::from(*len))?;
    let (name, text) = (std::str::from_utf8(name).ok()?, std::str::from_utf8(text).ok()?);
    let record = match flag {
        0 if text.is_empty() => Record::Text { name, text: None },
        1 => Record::Text { name, text: Some(text) },
        _ => return None,
    };
    record.is_within_limits().then_some(record)
}

/// The maximum payload size in bytes, far above the largest request that a server accepts.
pub const RECORD_SIZE_MAX: usize = 256 * 1024 * 1024;
/// The longest name, in bytes.
pub const NAME_SIZE_MAX: usize = 64;
/// The maximum text size in bytes. The configuration of a large ensemble has a few KiB.
pub const TEXT_SIZE_MAX: usize = 1024 * 1024;
/// The maximum size of an engine's checkpoint metadata, in bytes.
pub const STATE_SIZE_MAX: usize = 1024 * 1024;
/// The maximum number of registers. The same limit applies to texts. There is a limit because every
/// segment holds a copy of all of them.
pub const NAMES_MAX: usize = 64;

pub(super) const ENTRY: u8 = 1;
const TRUNCATE: u8 = 2;
const REGISTER: u8 = 3;
const TEXT: u8 = 4;
const CHECKPOINT: u8 = 5;
pub(super) const MARK: u8 = 6;
const SUCCESSOR: u8 = 7;
