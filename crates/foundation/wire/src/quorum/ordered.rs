//! A request as an engine without a leader puts it into its order.
//!
//! Every member works out for itself what the request does, and all must come to the same. So it
//! names everything that only the member knew that has put it there: the time, the client's
//! identities, and what kind of session it has.

use super::packet::{AuthIds, put_ids};
use crate::Id;
use jute::{Error, Reader, Writer};

/// One request of the order, without the client's identities: those stand behind it.
///
/// ```text
/// asker  member  session  cxid  op  time  seen  digest  ids         body
/// 1      1       8        4     4   8     8     8       4 and more  the rest
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrderedRequest<'a> {
    /// Who wants it.
    pub asker: Asker,
    /// The member that has put it into the order.
    pub member: u8,
    /// The session in whose name it is made.
    pub session_id: i64,
    /// The client's number of the request.
    pub cxid: i32,
    /// The operation's number.
    pub op: i32,
    /// The wall time of that member in ms, which new nodes get.
    pub time: i64,
    /// A transaction that its member had applied before, and the digest of its tree after that; 0
    /// and 0 if it names none. All members must have had the same.
    pub seen: (i64, u64),
    /// What the operation needs: of a client's write the bytes behind its header.
    pub body: &'a [u8],
}

/// Who wants a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// A client whose session all members know.
    Client,
    /// A client whose session only its member knows.
    LocalClient,
    /// The member itself, since a session or a node has had its time.
    Member,
}

impl<'a> OrderedRequest<'a> {
    /// Where [`OrderedRequest::time`] stands.
    pub const TIME_AT: usize = 18;

    /// The operation that records the settings under which requests are executed. A release that
    /// does not know an operation fails it and changes nothing.
    pub const SETTINGS: i32 = -1000;
    /// A reconfiguration that must fail, because too few of the new voters are running.
    pub const RECONFIG_WITHOUT_QUORUM: i32 = -1001;
    /// A reconfiguration that must fail, because a running member has disabled reconfiguration.
    pub const RECONFIG_DISABLED: i32 = -1002;

    /// Reads a request and the identities of its client.
    ///
    /// # Errors
    /// If `bytes` end early, or hold a length or an asker that is not possible.
    pub fn decode(bytes: &'a [u8]) -> Result<(OrderedRequest<'a>, AuthIds<'a>), Error> {
        let mut r = Reader::new(bytes);
        let [asker, member] = *r.take(2)? else { return Err(Error::BadLength(2)) };
        let asker = match asker {
            0 => Asker::Client,
            1 => Asker::LocalClient,
            2 => Asker::Member,
            _ => return Err(Error::BadValue(asker.into())),
        };
        let (session_id, cxid, op, time) = (r.long()?, r.int()?, r.int()?, r.long()?);
        let seen = (r.long()?, r.long()?.cast_unsigned());
        let ids = AuthIds::decode(&mut r)?.ok_or(Error::BadLength(-1))?;
        let body = r.take(r.rest().len())?;
        Ok((OrderedRequest { asker, member, session_id, cxid, op, time, seen, body }, ids))
    }

    /// Appends the request, with the identities of its client.
    pub fn encode(&self, ids: &[Id], out: &mut Vec<u8>) {
        out.push(match self.asker {
            Asker::Client => 0,
            Asker::LocalClient => 1,
            Asker::Member => 2,
        });
        out.push(self.member);
        let (seen, digest) = self.seen;
        Writer::new(out)
            .long(self.session_id)
            .int(self.cxid)
            .int(self.op)
            .long(self.time)
            .long(seen)
            .long(digest.cast_signed());
        put_ids(out, ids);
        out.extend_from_slice(self.body);
    }
}
