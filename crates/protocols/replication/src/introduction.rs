//! Control frames, by which members decide whether they belong together and which of them may vote.
//!
//! These frames are the same for all engines, and their kind bytes start at `0xf0`.

use crate::admission::{AdmissionState, FoldedRecords, MemberRecords, MissingInitialVoters};
use crate::configuration::Configuration;
use crate::frames::{
    self, HEADER, put_bytes, put_frame, put_words, read_bytes, read_flags, read_u16, read_words,
};
use crate::identity::{EnsembleIdentity, IdentityStage};
use crate::links::HandshakeGreeting;
use base::NodeId;
use bytes::{BufMut, Bytes};
use std::collections::BTreeSet;
use trace::{Refusal, RefusalReason};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ControlFrame {
    /// The sender's description of itself. Each side sends it before the engine's greeting, and
    /// again whenever the description changes.
    Introduction(Box<MemberIntroduction>),
    /// The reason why the accepting member is about to close the connection.
    Refusal(Refusal),
    Note(AdmissionMessage),
}

/// Messages between engines that are the same for all of them, and are sent as control frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmissionMessage {
    /// From the leader to a *lost* member (one that may have forgotten its acknowledgements): the
    /// member may vote again.
    Readmission {
        /// The term or round.
        period: u64,
    },
    /// From a follower to its leader: the last entry that the follower knows to be decided.
    Decided {
        /// The term or round of the addressed leader.
        period: u64,
        /// The index of the entry.
        index: u64,
        /// Distinguishes the entry from any other at that index.
        name: [u64; 2],
    },
    /// The response to `Decided` if the leader has a different entry at that index.
    Diverged {
        /// The index of the differing entry.
        index: u64,
    },
}

/// A member's description of itself for a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MemberIntroduction {
    pub(crate) identity: EnsembleIdentity,
    /// Whether the sender may have forgotten its acknowledgements.
    pub(crate) is_lost: bool,
    /// Identifies the sender's current process start; see `admission::generations`.
    pub(crate) generation: u64,
    /// The latest generation that the sender has seen from the receiver.
    pub(crate) seen: u64,
    /// The write quorum in its configuration file; 0 for a majority.
    pub(crate) write_quorum: u16,
    /// The members with which the sender would bootstrap an ensemble.
    pub(crate) initial: VotersAndLearners,
    /// The members in the sender's configuration file. `None` unless the ensemble takes its member
    /// list from the configuration files.
    pub(crate) file: Option<VotersAndLearners>,
    /// The members at the beginning of its log, in the engine's format; empty if unknown.
    pub(crate) origin: Bytes,
    /// Its own addresses, as listed in its configuration file.
    pub(crate) addresses: String,
    /// Settings that should agree, as `name=value`.
    pub(crate) settings: Vec<String>,
    /// `None` if the sender's release does not pass this on.
    pub(crate) shared: Option<AdmissionGossip>,
}

/// What members pass on about other members.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AdmissionGossip {
    pub(crate) folded: FoldedRecords,
    /// The same with ids in full; `None` if folding changes no id.
    pub(crate) full: Option<MemberRecords>,
}

impl AdmissionGossip {
    fn put(&self, out: &mut Vec<u8>) {
        put_words(out, &[self.folded.missing, self.folded.conflicts]);
        put_words(out, &self.folded.generations);
        if let Some(MemberRecords { provisional, generations }) = &self.full {
            put_ids(out, &provisional.missing);
            put_ids(out, &provisional.conflicts);
            put_count(out, generations.len());
            generations.iter().for_each(|(node, it)| put_words(out, &[node.0, *it]));
        }
    }

    fn read(body: &mut &[u8]) -> Result<AdmissionGossip, &'static str> {
        let [missing, conflicts] = read_words(body)?;
        let folded = FoldedRecords { missing, conflicts, generations: read_words(body)? };
        if body.is_empty() {
            return Ok(AdmissionGossip { folded, full: None });
        }
        let missing = read_ids(body)?;
        let conflicts = read_ids(body)?;
        if !conflicts.is_subset(&missing) {
            return Err("a voter conflicts but is not missing");
        }
        let generations = (0..read_u16(body)?)
            .map(|_| read_words(body).map(|[node, generation]| (NodeId(node), generation)))
            .collect::<Result<_, _>>()?;
        let provisional = MissingInitialVoters { missing, conflicts };
        Ok(AdmissionGossip { folded, full: Some(MemberRecords { provisional, generations }) })
    }
}

/// A configuration without addresses. Addresses are omitted because they may differ between files:
/// a member often lists itself as `0.0.0.0`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct VotersAndLearners {
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) learners: BTreeSet<NodeId>,
}

impl VotersAndLearners {
    pub(crate) fn of(configuration: &Configuration) -> VotersAndLearners {
        let (voters, learners) = (configuration.voters(), configuration.learners());
        VotersAndLearners { voters: voters.collect(), learners: learners.collect() }
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.voters.iter().chain(&self.learners).copied()
    }

    fn put(&self, out: &mut Vec<u8>) {
        put_ids(out, &self.voters);
        put_ids(out, &self.learners);
    }

    fn read(body: &mut &[u8]) -> Result<VotersAndLearners, &'static str> {
        Ok(VotersAndLearners { voters: read_ids(body)?, learners: read_ids(body)? })
    }
}

impl ControlFrame {
    /// Whether these bytes start a control frame rather than an engine's frame.
    #[inline]
    pub(crate) fn is_control_frame(frame: &[u8]) -> bool {
        frame.get(HEADER).is_some_and(|kind| *kind >= INTRODUCTION)
    }

    /// Appends the message as a frame.
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        put_frame(out, |out| match self {
            ControlFrame::Introduction(introduction) => introduction.put(out),
            ControlFrame::Refusal(Refusal { reason, text }) => {
                out.put_u8(REFUSAL);
                put_bytes(out, text.as_bytes());
                out.put_u8(*reason as u8);
            }
            ControlFrame::Note(AdmissionMessage::Readmission { period }) => {
                out.put_u8(READMISSION);
                put_words(out, &[*period]);
            }
            ControlFrame::Note(AdmissionMessage::Decided { period, index, name }) => {
                out.put_u8(DECIDED);
                put_words(out, &[*period, *index, name[0], name[1]]);
            }
            ControlFrame::Note(AdmissionMessage::Diverged { index }) => {
                out.put_u8(DIVERGED);
                put_words(out, &[*index]);
            }
        });
    }

    /// Reads a frame. Bytes after the known fields are ignored, so that later releases can add
    /// some.
    pub(crate) fn decode(frame: &Bytes) -> Result<ControlFrame, &'static str> {
        let body = &mut frames::body(frame)?;
        match frames::read_u8(body)? {
            INTRODUCTION => {
                Ok(ControlFrame::Introduction(Box::new(MemberIntroduction::read(body)?)))
            }
            REFUSAL => {
                let text = read_truncated_text(body)?;
                let number = body.first().copied().unwrap_or(0); // 1.0 sends only the text
                Ok(ControlFrame::Refusal(RefusalReason::from_number(number).with_text(text)))
            }
            READMISSION => read_words(body)
                .map(|[period]| ControlFrame::Note(AdmissionMessage::Readmission { period })),
            DECIDED => read_words(body).map(|[period, index, name @ ..]: [u64; 4]| {
                ControlFrame::Note(AdmissionMessage::Decided { period, index, name })
            }),
            DIVERGED => read_words(body)
                .map(|[index]| ControlFrame::Note(AdmissionMessage::Diverged { index })),
            _ => Err("it is of an unknown kind"),
        }
    }
}

impl MemberIntroduction {
    /// Whether the sender belongs to an ensemble and has not lost its vote.
    pub(crate) fn may_vote(&self) -> bool {
        !self.is_lost && self.identity.stage != IdentityStage::Empty
    }

    fn put(&self, out: &mut Vec<u8>) {
        out.put_slice(&[INTRODUCTION, u8::from(self.is_lost) | u8::from(self.file.is_some()) << 1]);
        self.identity.put(out);
        put_words(out, &[self.generation, self.seen]);
        out.put_u16_le(self.write_quorum);
        [&self.initial].into_iter().chain(&self.file).for_each(|roles| roles.put(out));
        put_bytes(out, &self.origin);
        put_bytes(out, self.addresses.as_bytes());
        put_count(out, self.settings.len());
        self.settings.iter().for_each(|setting| put_bytes(out, setting.as_bytes()));
        self.shared.iter().for_each(|state| state.put(out));
    }

    fn read(body: &mut &[u8]) -> Result<MemberIntroduction, &'static str> {
        let flags = read_flags(body, 2)?;
        let identity = EnsembleIdentity::read(body)?;
        let [generation, seen] = read_words(body)?;
        Ok(MemberIntroduction {
            identity,
            is_lost: flags & 1 != 0,
            generation,
            seen,
            write_quorum: read_u16(body)?,
            initial: VotersAndLearners::read(body)?,
            file: (flags & 2 != 0).then(|| VotersAndLearners::read(body)).transpose()?,
            origin: Bytes::copy_from_slice(read_bytes(body)?),
            addresses: read_truncated_text(body)?,
            settings: (0..read_u16(body)?)
                .map(|_| read_truncated_text(body))
                .collect::<Result<_, _>>()?,
            shared: (!body.is_empty()).then(|| AdmissionGossip::read(body)).transpose()?,
        })
    }
}

fn put_ids(out: &mut Vec<u8>, nodes: &BTreeSet<NodeId>) {
    put_count(out, nodes.len());
    nodes.iter().for_each(|node| out.put_u64_le(node.0));
}

fn read_ids(body: &mut &[u8]) -> Result<BTreeSet<NodeId>, &'static str> {
    let count = usize::from(read_u16(body)?);
    // A joint configuration has two lists of voters.
    if count > 2 * crate::MEMBERS_MAX {
        return Err("it lists too many members");
    }
    (0..count).map(|_| read_words(body).map(|[node]| NodeId(node))).collect()
}

fn put_count(out: &mut Vec<u8>, count: usize) {
    out.put_u16_le(u16::try_from(count).expect("there are few members and settings"));
}

/// Reads a string that will be logged, and truncates it to a reasonable length.
fn read_truncated_text(body: &mut &[u8]) -> Result<String, &'static str> {
    let text = std::str::from_utf8(read_bytes(body)?).map_err(|_| "a text is not UTF-8")?;
    Ok(text.chars().take(TEXT_CHARS_MAX).collect())
}

/// For tests and fuzzers that act as a member: appends the introduction of a voter whose host
/// stores no identity.
pub fn put_anonymous_introduction(from: NodeId, out: &mut Vec<u8>) {
    let admission = AdmissionState::anonymous(from, &Configuration::default(), false);
    let (introduction, _) = admission.introduction_for(from);
    ControlFrame::Introduction(Box::new(introduction)).put(out);
}

/// For fuzzers: decodes `body` as a greeting or a control frame, and checks that encoding and
/// decoding the result gives the same value again.
///
/// # Panics
/// If the check fails.
pub fn fuzz_control_frame(body: &[u8]) {
    let (mut first, mut second) = (Vec::new(), Vec::new());
    put_frame(&mut first, |out| out.put_slice(body));
    let first = Bytes::from(first);
    if HandshakeGreeting::is_greeting(&first) {
        if let Ok(greeting) = HandshakeGreeting::decode(&first, *b"QRAF") {
            greeting.put(*b"QRAF", &mut second);
            assert_eq!(second, first);
        }
    } else if let Ok(control) = ControlFrame::decode(&first) {
        control.put(&mut second);
        assert_eq!(ControlFrame::decode(&second.into()), Ok(control));
    }
}

/// The longest control frame, in bytes: enough for 255 members with long names.
pub(crate) const CONTROL_SIZE_MAX: usize = 128 << 10;
const TEXT_CHARS_MAX: usize = 1000;

const INTRODUCTION: u8 = 0xf0;
const REFUSAL: u8 = 0xf1;
const READMISSION: u8 = 0xf2;
const DECIDED: u8 = 0xf3;
const DIVERGED: u8 = 0xf4;

#[cfg(test)]
mod tests;
