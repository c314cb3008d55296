//! Packets between a leader and a learner: a type, a zxid, data, and a client's identities.
//!
//! A packet stream has no framing, so the end of a packet must be computed from its length fields.
//! Only forwarded requests carry identities. For all other packets, reading two integers is enough
//! to find the end. Source: `QuorumPacket` of ZooKeeper's `zookeeper.jute`.

use crate::AuthId;
use crate::numbered::numbered;
use jute::{Encode, Error, Reader, put_buffer, put_int, put_long};
use std::borrow::Cow;

numbered! {
    /// The type of a packet.
    ///
    /// A *learner* is a follower or an observer. It connects to the leader, and joins like this:
    ///
    /// ```text
    /// learner                                    leader
    ///    | -- FOLLOWERINFO: promised epoch 4 ------> |  waits for a quorum of learners
    ///    | <- LEADERINFO: epoch 5 ------------------ |
    ///    | -- ACKEPOCH: history ends at (4, 17) ---> |  waits for a quorum of promises
    ///    | <- DIFF, TRUNC or SNAP ------------------ |
    ///    | <- PROPOSAL and COMMIT of what it lacks - |
    ///    | <- NEWLEADER ---------------------------- |
    ///    | -- ACK of epoch 5 ----------------------> |  waits for a quorum of these
    ///    | <- UPTODATE ----------------------------- |
    ///    | <- PROPOSAL (5, 1) ---------------------- |
    ///    | -- ACK (5, 1) --------------------------> |  decides when a quorum has it
    ///    | <- COMMIT (5, 1) ------------------------ |
    /// ```
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum PacketKind {
        /// From a learner to the leader: a client's write or sync, as [`super::ForwardedRequest`].
        /// The leader proposes the write, and the learner replies to the client once the write is
        /// committed.
        Request = 1,
        /// From the leader to a follower: a transaction in log format. The follower writes it to
        /// disk but does not apply it yet.
        Proposal = 2,
        /// From a follower to the leader: everything up to the zxid is on the follower's disk. This
        /// is the response to `Proposal`. An `Ack` whose zxid is the start of the epoch responds to
        /// `NewLeader` or `UpToDate` instead.
        Ack = 3,
        /// From the leader to a follower: a quorum has the proposal with this zxid on disk. The
        /// follower applies it. Commits arrive in proposal order.
        Commit = 4,
        /// From the leader to every learner, twice per tick, with the leader's last zxid. The
        /// learner responds with the same zxid and its recently active sessions
        /// ([`super::ActiveSessionList`]), so that the leader does not expire those sessions.
        Ping = 5,
        /// From a learner to the leader, when a client has reconnected to that learner: a request
        /// to validate the session, [`super::RevalidateRequest`]. The leader responds with
        /// [`super::RevalidateReply`].
        Revalidate = 6,
        /// From the leader to a learner: the learner may reply to its oldest pending `sync`
        /// request. By now the leader has sent the learner every transaction that was proposed
        /// before the `sync` request.
        Sync = 7,
        /// From the leader to an observer: a committed transaction. It combines `Proposal` and
        /// `Commit`, because observers do not acknowledge proposals.
        Inform = 8,
        /// From the leader to a follower, in place of `Commit`: the transaction changes the
        /// configuration. [`super::ReconfigCommit`] names the member that leads from then on.
        CommitAndActivate = 9,
        /// From the leader to a learner, after all missing history has been sent: the learner's
        /// history is complete. The data is the text of the leader's latest configuration. The
        /// learner writes the history and then the epoch to disk, and responds with `Ack`.
        NewLeader = 10,
        /// From a follower to the leader, as the first packet of a connection. The data is
        /// [`super::LearnerInfo`], and the zxid holds the highest epoch that the follower has
        /// promised. The leader chooses a new epoch that is higher than those promised by the
        /// followers in its quorum.
        FollowerInfo = 11,
        /// From the leader to a learner: a quorum has the leader's history, so the whole history is
        /// committed. The learner applies the history and starts serving clients.
        UpToDate = 12,
        /// From the leader to a learner: the learner's history is a prefix of the leader's. The
        /// missing transactions follow as proposals, up to this packet's zxid.
        Diff = 13,
        /// From the leader to a learner: the learner has entries that were never committed. It
        /// truncates its log after the zxid, and the rest follows as with `Diff`.
        Trunc = 14,
        /// From the leader to a learner that is too far behind, or whose history has diverged too
        /// much: a snapshot of the whole tree follows on the connection, outside of any packet.
        /// Then packets resume.
        Snap = 15,
        /// From an observer to the leader: as [`PacketKind::FollowerInfo`].
        ObserverInfo = 16,
        /// From the leader to a learner, when a quorum of voters has connected. The zxid holds the
        /// new epoch.
        LeaderInfo = 17,
        /// From a learner to the leader: the learner has promised the epoch, and will not follow a
        /// leader of an older epoch. The zxid is the learner's last zxid, which the leader uses to
        /// choose `Diff`, `Trunc` or `Snap`. The data is the epoch of the learner's history, or -1
        /// if the learner had already promised the leader's epoch.
        AckEpoch = 18,
        /// From the leader to an observer, in place of `Inform`: the transaction changes the
        /// configuration. The data is the same as in [`PacketKind::CommitAndActivate`], followed by
        /// the transaction itself.
        InformAndActivate = 19,
    }
}

/// The minimum size of a packet in bytes: one without data and identities.
pub const PACKET_SIZE_MIN: usize = 20;

/// The size of the type and zxid, which precede the length of the data.
const HEAD_SIZE: usize = 12;

/// The minimum size of an identity in bytes: the lengths of its two strings.
const ID_SIZE_MIN: usize = 8;

/// One packet, read in place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packet<'a> {
    /// The packet type. Members ignore packets of unknown types.
    pub kind: i32,
    /// A zxid, whose meaning depends on the [`PacketKind`].
    pub zxid: i64,
    /// The payload, whose format depends on the type; `None` for null.
    pub data: Option<&'a [u8]>,
    /// The identities of the client that sent a request; `None` for null.
    pub auth_ids: Option<AuthIds<'a>>,
}

impl<'a> Packet<'a> {
    /// Decodes one complete packet, as delimited by [`packet_len`].
    ///
    /// # Errors
    /// If `bytes` are truncated, a length is invalid, or bytes are left over.
    pub fn decode(bytes: &'a [u8]) -> Result<Packet<'a>, Error> {
        let mut r = Reader::new(bytes);
        let packet = Packet {
            kind: r.int()?,
            zxid: r.long()?,
            data: r.buffer()?,
            auth_ids: AuthIds::decode(&mut r)?,
        };
        match i32::try_from(r.rest().len()) {
            Ok(0) => Ok(packet),
            left => Err(Error::BadLength(left.unwrap_or(i32::MAX))),
        }
    }

    /// The type, if it is known.
    #[must_use]
    pub const fn kind(&self) -> Option<PacketKind> {
        PacketKind::from_number(self.kind)
    }
}

impl Encode for Packet<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_int(out, self.kind);
        put_long(out, self.zxid);
        put_buffer(out, self.data);
        match &self.auth_ids {
            Some(ids) => ids.encode(out),
            None => put_int(out, -1),
        }
    }
}

/// A client's identities, borrowed: validated bytes that are decoded lazily.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuthIds<'a> {
    count: usize,
    /// The ids, without the count.
    bytes: &'a [u8],
}

impl<'a> AuthIds<'a> {
    #[inline]
    pub(super) fn decode(r: &mut Reader<'a>) -> Result<Option<AuthIds<'a>>, Error> {
        let Some(length) = r.rest().first_chunk().map(|head| i32::from_be_bytes(*head)) else {
            return r.int().map(|_| None);
        };
        if length < -1 {
            return Err(Error::BadLength(length));
        }
        let Some(count) = r.count(ID_SIZE_MIN)? else { return Ok(None) };
        let start = r.rest();
        for _ in 0..count {
            r.buffer()?;
            r.buffer()?;
        }
        Ok(Some(AuthIds { count, bytes: &start[..start.len() - r.rest().len()] }))
    }

    /// The encoded identities. Equal bytes imply equal identities.
    #[must_use]
    pub fn as_bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The number of identities.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether there are no identities.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The ids. A null scheme or id reads as empty.
    pub fn iter(&self) -> impl Iterator<Item = (Cow<'a, str>, Cow<'a, str>)> + use<'a> {
        let mut r = Reader::new(self.bytes);
        (0..self.count).map(move |_| {
            let mut text = || r.string().expect("checked when read").unwrap_or_default();
            (text(), text())
        })
    }

    /// Owned ids.
    #[must_use]
    pub fn to_vec(&self) -> Vec<AuthId> {
        self.iter().map(|(scheme, id)| AuthId::new(scheme, id)).collect()
    }
}

impl Encode for AuthIds<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_int(out, i32::try_from(self.count).expect("counts are bounded by packets"));
        out.extend_from_slice(self.bytes);
    }
}

/// The length in bytes of the packet at the start of `bytes`; `None` if more bytes are needed to
/// determine the length or to complete the packet. Does not allocate, and reads only two integers
/// if the packet has no identities.
///
/// # Errors
/// [`Error::BadLength`] as soon as it is clear that the packet is invalid or longer than `limit`
/// bytes. The error holds the offending length field, which belongs to the data, the identity list
/// or a string.
#[inline]
pub fn packet_len(bytes: &[u8], limit: usize) -> Result<Option<usize>, Error> {
    let Some(after_data) = field_end(bytes, HEAD_SIZE, limit.saturating_sub(4))? else {
        return Ok(None);
    };
    let Some(count) = int_at(bytes, after_data) else { return Ok(None) };
    let mut end = after_data + 4;
    if count > 0 {
        let Some(after_ids) = ids_end(bytes, end, count, limit)? else { return Ok(None) };
        end = after_ids;
    } else if count < -1 {
        return Err(Error::BadLength(count));
    }
    Ok(if end <= bytes.len() { Some(end) } else { None })
}

/// The end offset of `count` identities that begin at `start`.
#[cold]
fn ids_end(bytes: &[u8], start: usize, count: i32, limit: usize) -> Result<Option<usize>, Error> {
    let left = usize::try_from(count).unwrap_or(usize::MAX);
    if left.saturating_mul(ID_SIZE_MIN) > limit.saturating_sub(start) {
        return Err(Error::BadLength(count));
    }
    let mut end = start;
    for strings_left in (0..2 * left).rev() {
        let Some(next) = field_end(bytes, end, limit.saturating_sub(4 * strings_left))? else {
            return Ok(None);
        };
        end = next;
    }
    Ok(Some(end))
}

/// The end offset of the buffer whose length field is at `at`; `None` if that field is incomplete.
#[inline]
fn field_end(bytes: &[u8], at: usize, limit: usize) -> Result<Option<usize>, Error> {
    let Some(length) = int_at(bytes, at) else { return Ok(None) };
    let size = if length == -1 { 0 } else { usize::try_from(length).unwrap_or(usize::MAX) };
    let end = (at + 4).saturating_add(size);
    if end > limit { Err(Error::BadLength(length)) } else { Ok(Some(end)) }
}

#[inline]
fn int_at(bytes: &[u8], at: usize) -> Option<i32> {
    bytes.get(at..)?.first_chunk().map(|int| i32::from_be_bytes(*int))
}

/// Appends a packet without ids.
#[inline]
pub fn put_packet(out: &mut Vec<u8>, kind: PacketKind, zxid: i64, data: Option<&[u8]>) {
    out.reserve(PACKET_SIZE_MIN + data.map_or(0, <[u8]>::len));
    put_int(out, kind.number());
    put_long(out, zxid);
    put_buffer(out, data);
    put_int(out, -1);
}

/// Appends a packet without identities, whose data is appended by `write`.
///
/// # Panics
/// If the data has 2^31 bytes or more.
pub fn put_packet_with_data(
    out: &mut Vec<u8>,
    kind: PacketKind,
    zxid: i64,
    write: impl FnOnce(&mut Vec<u8>),
) {
    put_int(out, kind.number());
    put_long(out, zxid);
    put_length_prefixed(out, write);
    put_int(out, -1);
}

/// Appends a packet with a client's ids.
pub fn put_packet_with_ids(
    out: &mut Vec<u8>,
    kind: PacketKind,
    zxid: i64,
    data: Option<&[u8]>,
    ids: &[AuthId],
) {
    put_int(out, kind.number());
    put_long(out, zxid);
    put_buffer(out, data);
    put_ids(out, ids);
}

pub(super) fn put_ids(out: &mut Vec<u8>, ids: &[AuthId]) {
    put_int(out, i32::try_from(ids.len()).expect("a client's ids are bounded far below that"));
    ids.iter().for_each(|id| id.encode(out));
}

/// Appends a length and the bytes that `write` appends.
pub(super) fn put_length_prefixed(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    put_int(out, 0);
    write(out);
    let length = i32::try_from(out.len() - start - 4).expect("pieces are bounded far below 2 GiB");
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}
