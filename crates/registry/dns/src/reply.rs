//! Writes answers. A record that does not fit is left out as a whole.
//!
//! Names are repeated as pointers to where they stand already. So the owners of records have the
//! case of the question, as callers that mix cases against forged answers want it. The targets of SRV
//! records are written in full, as RFC 2782 wants it.

use crate::query::{Edns, HEADER_SIZE, Header, IS_ANSWER, OPT, Rcode};
use std::net::IpAddr;

/// An answer in the making.
#[derive(Debug)]
pub(crate) struct Reply {
    bytes: Vec<u8>,
    header: Header,
    edns: Option<Edns>,
    /// The most bytes that all but the record of EDNS may take: never more than 64 KiB.
    bytes_max: usize,
    /// Records in the last three sections.
    counts: [u16; 3],
    /// Whether a record that the caller has asked for is left out.
    pub is_truncated: bool,
    is_authoritative: bool,
}

/// Where a name stands in the message, in bytes from its begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct At(pub usize);

/// Parts of a message behind the question. They are written in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    Answer,
    Authority,
    Additional,
}

impl Reply {
    pub(crate) fn new(
        header: Header,
        question: &[u8],
        edns: Option<Edns>,
        bytes_max: usize,
    ) -> Reply {
        let mut bytes = Vec::with_capacity(FIRST_SIZE);
        bytes.extend_from_slice(&[0; HEADER_SIZE]);
        bytes[5] = u8::from(!question.is_empty());
        bytes.extend_from_slice(question);
        let bytes_max = bytes_max - if edns.is_some() { OPT_SIZE } else { 0 };
        let (counts, is_truncated, is_authoritative) = ([0; 3], false, true);
        Reply { bytes, header, edns, bytes_max, counts, is_truncated, is_authoritative }
    }

    /// Appends a record whose data `write` appends. Returns where the data begins, or `None` if the
    /// record did not fit.
    pub(crate) fn record(
        &mut self,
        section: Section,
        owner: At,
        kind: u16,
        ttl: u32,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Option<At> {
        let start = self.bytes.len();
        self.name(owner);
        self.bytes.extend_from_slice(&kind.to_be_bytes());
        self.bytes.extend_from_slice(&INTERNET.to_be_bytes());
        self.bytes.extend_from_slice(&ttl.to_be_bytes());
        self.bytes.extend_from_slice(&[0; 2]);
        let data = self.bytes.len();
        write(&mut self.bytes);
        if self.bytes.len() <= self.bytes_max {
            let length = (self.bytes.len() - data) as u16;
            self.bytes[data - 2..data].copy_from_slice(&length.to_be_bytes());
            self.counts[section as usize] += 1;
            return Some(At(data));
        }
        self.bytes.truncate(start);
        // What nobody has asked for may be missing without a word: RFC 2181, section 9.
        self.is_truncated |= section == Section::Answer;
        None
    }

    /// Appends an address. Returns whether it did fit.
    pub(crate) fn address(
        &mut self,
        section: Section,
        owner: At,
        ttl: u32,
        address: IpAddr,
    ) -> bool {
        let record = match address {
            IpAddr::V4(address) => {
                self.record(section, owner, A, ttl, |data| data.extend(address.octets()))
            }
            IpAddr::V6(address) => {
                self.record(section, owner, AAAA, ttl, |data| data.extend(address.octets()))
            }
        };
        record.is_some()
    }

    /// How many records there are of those that the caller has asked for.
    pub(crate) fn answers(&self) -> u16 {
        self.counts[Section::Answer as usize]
    }

    /// Appends a name that stands elsewhere in the message.
    fn name(&mut self, At(at): At) {
        if at < POINTER_MAX {
            self.bytes.extend_from_slice(&(0xc000 | at as u16).to_be_bytes());
            return;
        }
        let mut end = at;
        while self.bytes[end] != 0 {
            end += usize::from(self.bytes[end]) + 1;
        }
        self.bytes.extend_from_within(at..=end);
    }

    /// Says that this agent is not the one to ask, or not in this way.
    pub(crate) fn refuse(mut self, rcode: Rcode) -> Vec<u8> {
        self.is_authoritative = false;
        self.finish(rcode)
    }

    pub(crate) fn finish(mut self, rcode: Rcode) -> Vec<u8> {
        let code = rcode as u16;
        if let Some(edns) = self.edns {
            let [size0, size1] = QUERY_MAX.to_be_bytes();
            let [kind0, kind1] = OPT.to_be_bytes();
            let high = (code >> 4) as u8;
            self.bytes.extend_from_slice(&[0, kind0, kind1, size0, size1, high, 0]);
            self.bytes.extend_from_slice(&[edns.signatures, 0, 0, 0]);
            self.counts[2] += 1;
        }
        let is_truncated = if self.is_truncated { TRUNCATED } else { 0 };
        let is_authoritative = if self.is_authoritative { AUTHORITATIVE } else { 0 };
        self.bytes[..2].copy_from_slice(&self.header.id);
        self.bytes[2] = IS_ANSWER | self.header.kind | is_truncated | is_authoritative;
        self.bytes[3] = self.header.checking | (code & 0xf) as u8;
        for (at, count) in [6, 8, 10].into_iter().zip(self.counts) {
            self.bytes[at..at + 2].copy_from_slice(&count.to_be_bytes());
        }
        self.bytes
    }
}

/// Where the name of the question stands.
pub(crate) const QUESTION: At = At(HEADER_SIZE);
pub(crate) const A: u16 = 1;
pub(crate) const AAAA: u16 = 28;
/// Pointers lead to places before this one.
const POINTER_MAX: usize = 0x4000;
/// The class of all records.
pub(crate) const INTERNET: u16 = 1;
/// What most answers need, in bytes.
const FIRST_SIZE: usize = 512;
/// Of the record of EDNS, in bytes.
const OPT_SIZE: usize = 11;
/// The most bytes of a query that callers may send over UDP: no network splits as few.
const QUERY_MAX: u16 = 1232;
const TRUNCATED: u8 = 0x02;
const AUTHORITATIVE: u8 = 0x04;
