//! The causal context of a read of notes, which covers all spellings of the subject.
//!
//! The vectors of different spellings cannot be joined, because each register counts its writes
//! separately. The encoding is the one that agents and tokens of release 1.2 use: two CBOR items,
//! without an array around them.

use super::{CausalSession, NoteSubject};
use crate::causality::VersionVector;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use std::collections::BTreeMap;

/// The writes that a read has seen. It cannot be a field of another CBOR item.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NoteContext {
    /// The writes under the spelling that the reader used.
    pub vector: VersionVector,
    /// That spelling, and the writes under the others. `None` if nothing was read.
    spellings: Option<(NoteSubject, CausalSession)>,
}

impl NoteContext {
    pub(super) fn new(subject: &NoteSubject, mut vectors: CausalSession) -> NoteContext {
        let vector = vectors.0.remove(subject).unwrap_or_default();
        NoteContext { vector, spellings: Some((subject.clone(), vectors)) }
    }

    /// The vector of each spelling of `subject`. Other subjects are left out, because the client's
    /// access was checked only for this one.
    pub(super) fn by_spelling(
        &self,
        subject: &NoteSubject,
    ) -> BTreeMap<NoteSubject, VersionVector> {
        let (read, mut all) =
            self.spellings.clone().unwrap_or_else(|| (subject.clone(), CausalSession::default()));
        all.add(&read, &self.vector);
        let lowercase = subject.lowercased();
        all.0.retain(|other, _| other.lowercased() == lowercase);
        all.0
    }
}

impl<C> Encode<C> for NoteContext {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        encoder.encode(&self.vector)?.encode(&self.spellings)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for NoteContext {
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<NoteContext, decode::Error> {
        Ok(NoteContext { vector: decoder.decode()?, spellings: decoder.decode()? })
    }
}
