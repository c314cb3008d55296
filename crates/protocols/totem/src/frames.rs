//! The wire format of the datagrams: one byte for the kind, then the fields. All numbers are
//! little-endian.
//!
//! Decoders never panic. The memory that they allocate depends on the bytes actually received, not
//! on what a length field claims.

#[cfg(test)]
mod tests;

use crate::message::{
    CommitToken, CommitTokenMember, DataPacket, DataPacketKind, JoinMessage, LowWaterMark, Message,
    OldRingState, Token,
};
use crate::ring_id::RingId;
use base::NodeId;
use bytes::{BufMut, Bytes};
use replication::frames::{put_words, read_flags, read_u8, read_words};
use std::collections::{BTreeMap, BTreeSet};

type DecodeResult<T> = Result<T, &'static str>;

impl DataPacket {
    /// Writes the header of a new packet. The caller appends the body.
    pub(crate) fn put_header(
        out: &mut Vec<u8>,
        (ring, seq): (RingId, u64),
        sender: NodeId,
        kind: DataPacketKind,
    ) {
        out.put_u8(match kind {
            DataPacketKind::New => PACKET,
            DataPacketKind::Lone => LONE,
            DataPacketKind::Recovered => RECOVERED,
        });
        put_words(out, &[ring.seq, ring.representative.0, seq, sender.0]);
    }

    /// The packet's payload.
    pub(crate) fn body(&self) -> Bytes {
        self.frame.slice(PACKET_HEADER..)
    }

    pub(crate) fn decode(frame: &Bytes) -> DecodeResult<DataPacket> {
        let mut body = &frame[..];
        let kind = match read_u8(&mut body)? {
            PACKET => DataPacketKind::New,
            LONE => DataPacketKind::Lone,
            RECOVERED => DataPacketKind::Recovered,
            _ => return Err("not a packet"),
        };
        let [ring, representative] = read_words(&mut body)?;
        let ([seq], [sender]) = (read_bounded_numbers(&mut body)?, read_words(&mut body)?);
        let ring = RingId { seq: ring, representative: NodeId(representative) };
        let (sender, frame) = (NodeId(sender), frame.clone());
        Ok(DataPacket { ring, seq, sender, kind, frame })
    }
}

impl Message {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(INITIAL_BUFFER_BYTES);
        match self {
            Message::Packet(packet) => return packet.frame.clone(),
            Message::Token(token) => put_token(&mut out, token),
            Message::Join(join) => {
                out.put_u8(JOIN);
                put_words(&mut out, &[join.highest]);
                let sets = [&join.nodes, &join.failed, &join.receives_from];
                sets.into_iter().for_each(|nodes| put_nodes(&mut out, nodes));
                let expelled = join.expelled.iter();
                expelled.for_each(|(node, left)| put_words(&mut out, &[node.0, *left]));
            }
            Message::Commit(commit) => put_commit_token(&mut out, commit),
            Message::Presence(ring) => put_kind_and_ring_id(&mut out, PRESENCE, *ring),
            Message::Release(ring) => put_kind_and_ring_id(&mut out, RELEASE, *ring),
            Message::Stored(ring, upto) => put_ring_position(&mut out, STORED, *ring, *upto),
            Message::Safe(ring, upto) => put_ring_position(&mut out, SAFE, *ring, *upto),
            Message::Leave(ring) => put_kind_and_ring_id(&mut out, LEAVE, *ring),
        }
        out.into()
    }

    /// Decodes a datagram.
    ///
    /// # Errors
    /// The reason why it is not a valid ring datagram.
    pub(crate) fn decode(frame: &Bytes) -> DecodeResult<Message> {
        let mut body = &frame[..];
        let message = match read_u8(&mut body)? {
            PACKET | LONE | RECOVERED => return DataPacket::decode(frame).map(Message::Packet),
            TOKEN => Message::Token(read_token(&mut body)?),
            JOIN => Message::Join(read_join(&mut body)?),
            COMMIT => Message::Commit(read_commit_token(&mut body)?),
            PRESENCE => Message::Presence(read_ring_id(&mut body)?),
            RELEASE => Message::Release(read_ring_id(&mut body)?),
            STORED => {
                read_ring_position(&mut body).map(|(ring, upto)| Message::Stored(ring, upto))?
            }
            SAFE => read_ring_position(&mut body).map(|(ring, upto)| Message::Safe(ring, upto))?,
            LEAVE => Message::Leave(read_ring_id(&mut body)?),
            _ => return Err("unknown message type"),
        };
        if body.is_empty() { Ok(message) } else { Err("trailing bytes after the last field") }
    }
}

fn read_join(body: &mut &[u8]) -> DecodeResult<JoinMessage> {
    let [highest] = read_bounded_numbers(body)?;
    let (nodes, failed, receives_from) = (read_nodes(body)?, read_nodes(body)?, read_nodes(body)?);
    let mut expelled = BTreeMap::new();
    while !body.is_empty() {
        let [node, left] = read_words(body)?;
        expelled.insert(NodeId(node), left);
    }
    if !failed.is_subset(&nodes) || !expelled.keys().all(|node| failed.contains(node)) {
        return Err("the failed set has nodes that the message does not list");
    }
    Ok(JoinMessage { nodes, failed, receives_from, expelled, highest })
}

/// Reads counters, and rejects values so large that incrementing them could overflow.
fn read_bounded_numbers<const N: usize>(body: &mut &[u8]) -> DecodeResult<[u64; N]> {
    let numbers = read_words(body)?;
    let is_good = numbers.iter().all(|number| *number <= NUMBER_MAX);
    if is_good { Ok(numbers) } else { Err("a number is out of range") }
}

fn put_kind_and_ring_id(out: &mut Vec<u8>, kind: u8, ring: RingId) {
    out.put_u8(kind);
    put_words(out, &[ring.seq, ring.representative.0]);
}

fn read_ring_id(body: &mut &[u8]) -> DecodeResult<RingId> {
    let ([seq], [representative]) = (read_bounded_numbers(body)?, read_words(body)?);
    Ok(RingId { seq, representative: NodeId(representative) })
}

fn put_ring_position(out: &mut Vec<u8>, kind: u8, ring: RingId, upto: u64) {
    put_kind_and_ring_id(out, kind, ring);
    put_words(out, &[upto]);
}

fn read_ring_position(body: &mut &[u8]) -> DecodeResult<(RingId, u64)> {
    let (ring, [upto]) = (read_ring_id(body)?, read_bounded_numbers(body)?);
    Ok((ring, upto))
}

fn put_token(out: &mut Vec<u8>, token: &Token) {
    put_kind_and_ring_id(out, TOKEN, token.ring);
    let Token { hop, seq, last_sender, aru, stored, sent, backlog, recovering, wanted, .. } = token;
    out.put_u8(u8::from(aru.by.is_some()));
    put_words(out, &[*hop, *seq, aru.upto, *sent, *backlog, *recovering, last_sender.0]);
    aru.by.iter().for_each(|node| put_words(out, &[node.0]));
    out.put_u8(u8::try_from(stored.len()).expect("no ring has more members than its limit"));
    put_words(out, stored);
    put_words(out, wanted);
}

fn read_token(body: &mut &[u8]) -> DecodeResult<Token> {
    let ring = read_ring_id(body)?;
    let has_lowest = read_flags(body, 1)? != 0;
    let [hop, seq, upto, sent, backlog, recovering] = read_bounded_numbers(body)?;
    let last_sender = read_words(body).map(|[node]| NodeId(node))?;
    let by = if has_lowest { Some(read_words(body)?).map(|[node]| NodeId(node)) } else { None };
    let aru = LowWaterMark { upto, by };
    let count = read_u8(body)?;
    if usize::from(count) > MEMBERS_MAX {
        return Err("more member positions than a ring can have");
    }
    let stored = (0..count)
        .map(|_| read_bounded_numbers(body).map(|[upto]| upto))
        .collect::<DecodeResult<_>>()?;
    let mut wanted = Vec::new();
    while !body.is_empty() {
        if wanted.len() == WANTED_MAX {
            return Err("too many retransmission requests");
        }
        let [seq] = read_bounded_numbers(body)?;
        wanted.push(seq);
    }
    Ok(Token { ring, hop, seq, last_sender, aru, stored, sent, backlog, recovering, wanted })
}

fn put_nodes(out: &mut Vec<u8>, nodes: &BTreeSet<NodeId>) {
    out.put_u8(u8::try_from(nodes.len()).expect("no ring has more members than its limit"));
    nodes.iter().for_each(|node| put_words(out, &[node.0]));
}

fn read_nodes(body: &mut &[u8]) -> DecodeResult<BTreeSet<NodeId>> {
    let count = read_u8(body)?;
    if usize::from(count) > MEMBERS_MAX {
        return Err("more nodes than a ring can have");
    }
    (0..count).map(|_| read_words(body).map(|[node]| NodeId(node))).collect()
}

fn put_commit_token(out: &mut Vec<u8>, commit: &CommitToken) {
    put_kind_and_ring_id(out, COMMIT, commit.ring);
    put_words(out, &[commit.hop]);
    for CommitTokenMember { node, old_ring } in &commit.entries {
        put_words(out, &[node.0]);
        out.put_u8(u8::from(old_ring.is_some()));
        if let Some(OldRingState { ring, aru, high, safe, obligation_set }) = old_ring {
            put_words(out, &[ring.seq, ring.representative.0, *aru, *high, *safe]);
            put_nodes(out, obligation_set);
        }
    }
}

fn read_commit_token(body: &mut &[u8]) -> DecodeResult<CommitToken> {
    let ring = read_ring_id(body)?;
    let [hop] = read_bounded_numbers(body)?;
    let mut entries: Vec<CommitTokenMember> = Vec::new();
    while !body.is_empty() {
        let [node] = read_words(body)?;
        let node = NodeId(node);
        if entries.len() == MEMBERS_MAX || entries.last().is_some_and(|last| last.node >= node) {
            return Err("the member list is too long or not sorted");
        }
        let old_ring =
            if read_flags(body, 1)? == 0 { None } else { Some(read_old_ring_state(body)?) };
        entries.push(CommitTokenMember { node, old_ring });
    }
    Ok(CommitToken { ring, hop, entries })
}

fn read_old_ring_state(body: &mut &[u8]) -> DecodeResult<OldRingState> {
    let ring = read_ring_id(body)?;
    let [aru, high, safe] = read_bounded_numbers(body)?;
    Ok(OldRingState { ring, aru, high, safe, obligation_set: read_nodes(body)? })
}

/// The maximum number of members in a ring.
pub(crate) const MEMBERS_MAX: usize = 64;
/// The maximum length of a token's retransmission list.
pub(crate) const WANTED_MAX: usize = 64;
/// The largest valid ring number, sequence number or hop number.
const NUMBER_MAX: u64 = 1 << 62;
/// The size of a packet header, in bytes.
pub(crate) const PACKET_HEADER: usize = 33;
/// The initial buffer size in bytes, which fits most datagrams that carry no messages.
const INITIAL_BUFFER_BYTES: usize = 128;

const PACKET: u8 = 1;
const RECOVERED: u8 = 2;
const TOKEN: u8 = 3;
const JOIN: u8 = 4;
const COMMIT: u8 = 5;
const PRESENCE: u8 = 6;
const RELEASE: u8 = 7;
const LEAVE: u8 = 8;
const STORED: u8 = 9;
const SAFE: u8 = 10;
const LONE: u8 = 11;
