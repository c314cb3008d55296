//! The framing inside multi and multiRead, the same in requests and results.

use jute::{Decode, Encode, Error, Reader};

/// The header that precedes each operation or result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MultiHeader {
    /// The opcode; -1 for an error result and for the end marker.
    pub op: i32,
    /// Whether this is the end marker.
    pub done: bool,
    /// The error code in results; -1 in requests.
    pub err: i32,
}

/// The end marker of a multi.
pub const MULTI_END: MultiHeader = MultiHeader { op: -1, done: true, err: -1 };

impl<'a> Decode<'a> for MultiHeader {
    #[inline]
    fn decode(r: &mut Reader<'a>) -> Result<Self, Error> {
        Ok(MultiHeader { op: r.int()?, done: r.bool()?, err: r.int()? })
    }
}

impl Encode for MultiHeader {
    fn encode(&self, out: &mut Vec<u8>) {
        let [op_0, op_1, op_2, op_3] = self.op.to_be_bytes();
        let [err_0, err_1, err_2, err_3] = self.err.to_be_bytes();
        let done = u8::from(self.done);
        out.extend_from_slice(&[op_0, op_1, op_2, op_3, done, err_0, err_1, err_2, err_3]);
    }
}

/// Iterates over the operations of a request. After returning an opcode, it leaves the reader at
/// the start of that operation's record. The caller must read the record before requesting the next
/// opcode.
#[derive(Clone, Debug)]
pub struct MultiIter<'a> {
    /// Positioned at the record of the most recently returned operation.
    pub reader: Reader<'a>,
}

impl<'a> MultiIter<'a> {
    /// Starts at the body of a multi request.
    #[must_use]
    pub fn new(reader: Reader<'a>) -> MultiIter<'a> {
        MultiIter { reader }
    }

    /// The next opcode; `None` at the end.
    ///
    /// # Errors
    /// If the bytes end before the end marker.
    #[inline]
    pub fn next_op(&mut self) -> Result<Option<i32>, Error> {
        let header = MultiHeader::decode(&mut self.reader)?;
        Ok(if header.done { None } else { Some(header.op) })
    }
}
