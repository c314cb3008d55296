//! The wire format of the replicas' messages. [`replication::frames`] describes the framing on
//! connections.

use super::message::{LinkMessage, LogSummary, OrderedMessage, RingCandidates, SnapshotBase};
use base::{Time, Zxid};
use broadcast::{ItemBatch, LogSlot};
use bytes::{BufMut, Bytes};
use replication::Configuration;
use replication::frames::{
    SHORT, body, put_bytes, put_frame, put_words, read_bytes, read_flags, read_u8, read_u16,
    read_words,
};
use replication::log::Entry;

type DecodeResult<T> = Result<T, &'static str>;

impl OrderedMessage {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(64);
        match self {
            OrderedMessage::Proposed { epoch, items } => {
                put_proposed_header(&mut out, *epoch);
                out.put_slice(items.bytes());
            }
            OrderedMessage::Report(report) => {
                let LogSummary { round, epoch, runs, is_lost, fetches, configuration } = report;
                out.put_slice(&[REPORT, u8::from(*is_lost) | u8::from(*fetches) << 1]);
                out.put_u16_le(*round);
                put_words(&mut out, &[*epoch, runs.len() as u64]);
                runs.iter().for_each(|(epoch, last)| put_words(&mut out, &[*epoch, *last]));
                configuration.encode(&mut out);
            }
            OrderedMessage::Fill { epoch, first, entries } => {
                out.put_u8(FILL);
                put_words(&mut out, &[*epoch]);
                put_entries(&mut out, *first, entries);
            }
            OrderedMessage::Ready { epoch } => {
                out.put_u8(READY);
                put_words(&mut out, &[*epoch]);
            }
            OrderedMessage::ReportAgain => out.put_u8(REPORT_AGAIN),
            OrderedMessage::Touch { message } => {
                out.put_u8(TOUCH);
                out.put_slice(message);
            }
            OrderedMessage::Members { epoch, configuration } => {
                out.put_u8(MEMBERS);
                put_words(&mut out, &[*epoch]);
                configuration.encode(&mut out);
            }
        }
        out.into()
    }

    pub(crate) fn decode(message: &Bytes) -> DecodeResult<OrderedMessage> {
        let mut body = &message[..];
        Ok(match read_u8(&mut body)? {
            PROPOSED => {
                let [epoch] = read_words(&mut body)?;
                let items = ItemBatch::read(message.slice_ref(body))
                    .ok_or("the items do not match the message length")?;
                OrderedMessage::Proposed { epoch, items }
            }
            REPORT => OrderedMessage::Report(read_log_report(&mut body)?),
            FILL => {
                let [epoch] = read_words(&mut body)?;
                let (first, entries) = read_entries(&mut body)?;
                OrderedMessage::Fill { epoch, first, entries }
            }
            READY => {
                let [epoch] = read_words(&mut body)?;
                OrderedMessage::Ready { epoch }
            }
            REPORT_AGAIN => OrderedMessage::ReportAgain,
            TOUCH => OrderedMessage::Touch { message: message.slice_ref(body) },
            MEMBERS => {
                let [epoch] = read_words(&mut body)?;
                OrderedMessage::Members { epoch, configuration: read_configuration(&mut body)? }
            }
            _ => return Err("unknown message type"),
        })
    }
}

/// Writes the header of an [`OrderedMessage::Proposed`]. The caller appends the items with
/// [`ItemBatch::put`].
pub(crate) fn put_proposed_header(out: &mut Vec<u8>, epoch: u64) {
    out.put_u8(PROPOSED);
    put_words(out, &[epoch]);
}

/// For fuzzing: decodes the bytes both as a ring message and as the body of a frame.
///
/// # Panics
/// If a decoded message changes when it is encoded and decoded again.
#[doc(hidden)]
pub fn fuzz_round_trip(data: &[u8]) {
    use replication::EngineMessage;
    if let Ok(said) = OrderedMessage::decode(&Bytes::copy_from_slice(data)) {
        assert_eq!(OrderedMessage::decode(&said.encode()), Ok(said));
    }
    let (mut sealed, mut again) = (Vec::new(), Vec::new());
    put_frame(&mut sealed, |out| out.put_slice(data));
    if let Ok(message) = LinkMessage::decode(&sealed.into()) {
        message.put(&mut again);
        assert_eq!(LinkMessage::decode(&again.into()), Ok(message));
    }
}

fn put_entries(out: &mut Vec<u8>, first: u64, entries: &[Entry]) {
    put_words(out, &[first]);
    let mut slot = Vec::new();
    for (entry, index) in entries.iter().zip(first..) {
        entry.slot(index).encode(&mut slot);
        put_bytes(out, &slot);
    }
}

fn read_entries(body: &mut &[u8]) -> DecodeResult<(u64, Vec<Entry>)> {
    let [first] = read_words(body)?;
    if i64::try_from(first).is_err() {
        return Err("the log index is out of range");
    }
    let mut entries = Vec::new();
    while !body.is_empty() {
        let slot = LogSlot::decode(first + entries.len() as u64, read_bytes(body)?).ok_or(SHORT)?;
        entries.push(Entry::from_slot(&slot)?);
    }
    Ok((first, entries))
}

fn read_log_report(body: &mut &[u8]) -> DecodeResult<LogSummary> {
    let flags = read_flags(body, 2)?;
    let (is_lost, fetches) = (flags & 1 == 1, flags & 2 == 2);
    let round = read_u16(body)?;
    let [epoch, count] = read_words(body)?;
    if count > RUNS_MAX as u64 || count == 0 {
        return Err("invalid number of epochs");
    }
    let runs = (0..count).map(|_| read_words(body).map(|[epoch, last]| (epoch, last)));
    let runs = runs.collect::<DecodeResult<Vec<(u64, u64)>>>()?;
    if !runs.is_sorted_by(|one, next| one.1 < next.1 && one.0 <= next.0) {
        return Err("the epochs are not sorted");
    }
    let configuration = read_configuration(body)?;
    Ok(LogSummary { round, epoch, runs, is_lost, fetches, configuration })
}

fn read_configuration(body: &mut &[u8]) -> DecodeResult<Configuration> {
    Configuration::decode(std::mem::take(body)).map_err(|_| "invalid member list")
}

fn put_log_end(out: &mut Vec<u8>, kind: u8, end: Option<(u64, u64)>) {
    out.put_u8(kind);
    end.iter().for_each(|(index, epoch)| put_words(out, &[*index, *epoch]));
}

fn read_log_end(body: &mut &[u8]) -> DecodeResult<Option<(u64, u64)>> {
    Ok(if body.is_empty() { None } else { Some(read_words::<2>(body)?.into()) })
}

impl LinkMessage {
    fn put_body(&self, out: &mut Vec<u8>) {
        match self {
            LinkMessage::Announcement { settings, is_back } => {
                out.put_u8(if *is_back { ANNOUNCEMENT_BACK } else { ANNOUNCEMENT });
                settings.iter().for_each(|setting| put_bytes(out, setting.as_bytes()));
            }
            LinkMessage::Datagram { datagram, is_back } => {
                out.put_u8(if *is_back { DATAGRAM_BACK } else { DATAGRAM });
                out.put_slice(datagram);
            }
            LinkMessage::Fetch => out.put_u8(FETCH),
            LinkMessage::Subscribe { log_end } => put_log_end(out, SUBSCRIBE, *log_end),
            LinkMessage::Probe { sent } | LinkMessage::Echo { sent } => {
                out.put_u8(if matches!(self, LinkMessage::Probe { .. }) { PROBE } else { ECHO });
                put_words(out, &[sent.0]);
            }
            LinkMessage::Entries { first, entries } => {
                out.put_slice(&[ENTRIES, 0]); // no flag is in use
                put_entries(out, *first, entries);
            }
            LinkMessage::State(SnapshotBase { history, index, epoch, at, configuration }) => {
                out.put_u8(STATE);
                put_words(out, &[*history, *index, *epoch, at.0.cast_unsigned()]);
                configuration.encode(out);
            }
            LinkMessage::Members { members: candidates, is_back } => {
                let RingCandidates { index, decided, with_added } = candidates;
                out.put_u8(if *is_back { RING_CANDIDATES_BACK } else { RING_CANDIDATES });
                put_words(out, &[*index]);
                let mut bytes = Vec::new();
                decided.encode(&mut bytes);
                put_bytes(out, &bytes);
                with_added.encode(out);
            }
            LinkMessage::Touch { message } => {
                out.put_u8(TOUCH);
                out.put_slice(message);
            }
            LinkMessage::Reversed(message) => {
                out.put_u8(REVERSED);
                message.put_body(out);
            }
        }
    }

    fn read_body(frame: &Bytes, body: &mut &[u8]) -> DecodeResult<LinkMessage> {
        Ok(match read_u8(body)? {
            kind @ (ANNOUNCEMENT | ANNOUNCEMENT_BACK) => {
                let mut settings = Vec::new();
                while !body.is_empty() {
                    let setting = std::str::from_utf8(read_bytes(body)?);
                    settings
                        .push(setting.map_err(|_| "the settings are not valid UTF-8")?.to_owned());
                }
                LinkMessage::Announcement { settings, is_back: kind == ANNOUNCEMENT_BACK }
            }
            kind @ (DATAGRAM | DATAGRAM_BACK) => {
                let datagram = frame.slice_ref(std::mem::take(body));
                LinkMessage::Datagram { datagram, is_back: kind == DATAGRAM_BACK }
            }
            FETCH => read_log_end(body).map(|_| LinkMessage::Fetch)?,
            SUBSCRIBE => LinkMessage::Subscribe { log_end: read_log_end(body)? },
            PROBE => LinkMessage::Probe { sent: Time(read_words::<1>(body)?[0]) },
            ECHO => LinkMessage::Echo { sent: Time(read_words::<1>(body)?[0]) },
            ENTRIES => {
                read_flags(body, 0)?;
                let (first, entries) = read_entries(body)?;
                LinkMessage::Entries { first, entries }
            }
            STATE => {
                let [history, index, epoch, at] = read_words(body)?;
                let (at, configuration) = (Zxid(at.cast_signed()), read_configuration(body)?);
                LinkMessage::State(SnapshotBase { history, index, epoch, at, configuration })
            }
            kind @ (RING_CANDIDATES | RING_CANDIDATES_BACK) => {
                let [index] = read_words(body)?;
                let decided = read_configuration(&mut read_bytes(body)?)?;
                let candidates =
                    RingCandidates { index, decided, with_added: read_configuration(body)? };
                LinkMessage::Members { members: candidates, is_back: kind == RING_CANDIDATES_BACK }
            }
            TOUCH => LinkMessage::Touch { message: frame.slice_ref(std::mem::take(body)) },
            REVERSED if body.first().is_some_and(|kind| REVERSIBLE.contains(kind)) => {
                LinkMessage::Reversed(Box::new(LinkMessage::read_body(frame, body)?))
            }
            _ => return Err("unknown message type"),
        })
    }
}

impl replication::EngineMessage for LinkMessage {
    const MAGIC: [u8; 4] = *b"QTOT";
    const VERSION: u16 = 3;

    fn put(&self, out: &mut Vec<u8>) {
        put_frame(out, |out| self.put_body(out));
    }

    fn decode(frame: &Bytes) -> DecodeResult<LinkMessage> {
        let mut body = body(frame)?;
        let message = LinkMessage::read_body(frame, &mut body)?;
        if body.is_empty() { Ok(message) } else { Err("trailing bytes after the last field") }
    }

    fn is_sent_by_dialler(&self) -> bool {
        match self {
            LinkMessage::Fetch
            | LinkMessage::Subscribe { .. }
            | LinkMessage::Probe { .. }
            | LinkMessage::Touch { .. } => true,
            LinkMessage::Announcement { is_back, .. }
            | LinkMessage::Datagram { is_back, .. }
            | LinkMessage::Members { is_back, .. } => !is_back,
            LinkMessage::State(_) | LinkMessage::Entries { .. } | LinkMessage::Echo { .. } => false,
            LinkMessage::Reversed(message) => !message.is_sent_by_dialler(),
        }
    }
}

/// The maximum number of epochs in a report. A member whose log diverges before the oldest reported
/// epoch receives a snapshot.
pub(crate) const RUNS_MAX: usize = 128;

const PROPOSED: u8 = 1;
const REPORT: u8 = 2;
const FILL: u8 = 3;
const READY: u8 = 4;
const REPORT_AGAIN: u8 = 5;
const MEMBERS: u8 = 6;
/// Used both in the ring and on connections.
const TOUCH: u8 = 7;

const DATAGRAM: u8 = 3;
const DATAGRAM_BACK: u8 = 4;
const FETCH: u8 = 5;
const STATE: u8 = 6;
const RING_CANDIDATES: u8 = 8;
const RING_CANDIDATES_BACK: u8 = 9;
const ANNOUNCEMENT: u8 = 10;
const ANNOUNCEMENT_BACK: u8 = 11;
const ENTRIES: u8 = 12;
const REVERSED: u8 = 13;
const SUBSCRIBE: u8 = 14;
const PROBE: u8 = 15;
const ECHO: u8 = 16;
const REVERSIBLE: [u8; 7] = [FETCH, TOUCH, ENTRIES, STATE, SUBSCRIBE, PROBE, ECHO];

#[cfg(test)]
mod tests;
