//! The headers of requests and replies, and the reserved xids.

use jute::{Decode, Encode, Error, Reader, Writer, put_int, put_long};

/// Reserved xids, which a client's counter never produces.
pub mod xid {
    /// A watch event.
    pub const NOTIFICATION: i32 = -1;
    /// A ping or its reply.
    pub const PING: i32 = -2;
    /// An auth packet.
    pub const AUTH: i32 = -4;
    /// A request that re-registers watches after a reconnect.
    pub const SET_WATCHES: i32 = -8;
}

/// The header of every request frame after the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The client's sequence number for the request.
    pub xid: i32,
    /// The opcode.
    pub op: i32,
}

impl<'a> Decode<'a> for RequestHeader {
    #[inline]
    fn decode(r: &mut Reader<'a>) -> Result<Self, Error> {
        Ok(RequestHeader { xid: r.int()?, op: r.int()? })
    }
}

impl Encode for RequestHeader {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        Writer::new(out).int(self.xid).int(self.op);
    }
}

/// Size of a reply header in bytes.
pub const REPLY_HEADER_SIZE: usize = 16;

/// The header of every reply frame after the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyHeader {
    /// The request's xid, or one of [`xid`].
    pub xid: i32,
    /// The server's last zxid at the time of the reply.
    pub zxid: i64,
    /// The error code, or 0.
    pub err: i32,
}

impl<'a> Decode<'a> for ReplyHeader {
    #[inline]
    fn decode(r: &mut Reader<'a>) -> Result<Self, Error> {
        Ok(ReplyHeader { xid: r.int()?, zxid: r.long()?, err: r.int()? })
    }
}

impl Encode for ReplyHeader {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        put_int(out, self.xid);
        put_long(out, self.zxid);
        put_int(out, self.err);
    }
}
