//! Notes: annotations that a client can write through any agent. A note applies to a service or an
//! instance, which is called its subject. It can hold weights, a flag that disables the subject,
//! and a text.
//!
//! An agent stores a note among its own records, together with all other notes that it knows on the
//! same subject. Each agent merges the notes from the records of all agents. Notes therefore
//! replicate like any other record, and both sides of a partition can write them. Notes outlive
//! their writers: when an agent dies, another agent adopts the notes that only the dead agent held.
//!
//! Service names are case-insensitive, but a note is stored under the spelling that its writer
//! used, as in the state files of all releases. Each spelling has its own register. A read returns
//! the notes of all spellings, and a write clears those of the other spellings.
//!
//! For causal consistency, clients carry a [`CausalSession`] from agent to agent. An agent rejects
//! a request if the session has seen a note that the agent has not received yet. An agent also
//! hides a note until it has received all notes that the note's writer had seen. Source: Terry and
//! others, "Session guarantees for weakly consistent replicated data", 1994; Lloyd and others,
//! "Don't settle for eventual", 2011.

mod context;

pub use context::NoteContext;

use crate::causality::{MultiValueRegister, VersionVector, WriterId};
use crate::hash;
use crate::limits::{self, RegistrationError, VALUE_MAX};
use crate::local_registrations::{RecordWrite, encode_bytes};
use crate::message;
use crate::model::Weights;
use base::Time;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// The service or instance that a note applies to. It shares the key space with
/// [`RecordKey`](crate::model::RecordKey), so its variant numbers on the wire continue after those
/// of `RecordKey`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum NoteSubject {
    /// All instances of a service.
    #[n(3)]
    Service(#[n(0)] String),
    /// An instance, by host and instance ID.
    #[n(4)]
    Instance(#[n(0)] String, #[n(1)] String),
}

impl NoteSubject {
    /// The form that all spellings of this subject have in common.
    pub(crate) fn lowercased(&self) -> NoteSubject {
        match self {
            NoteSubject::Service(name) => NoteSubject::Service(name.to_lowercase()),
            NoteSubject::Instance(..) => self.clone(),
        }
    }
}

/// An annotation on a service or an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Note {
    /// Overrides the provider's weights.
    #[n(0)]
    pub weights: Option<Weights>,
    /// Stops the service or instance from being offered to callers, even if it is healthy.
    #[n(1)]
    pub is_disabled: bool,
    /// A human-readable comment.
    #[n(2)]
    pub text: String,
    /// For a note on an instance, the lowercase name of the service that the instance had when the
    /// note was written. The registry sets it. The note does not apply to another service.
    #[n(3)]
    pub service: Option<String>,
}

/// The current notes on a service or an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubjectNotes {
    /// The notes; none if they were cleared. There are several if they were written concurrently; a
    /// write that passes `context` resolves the conflict.
    pub notes: Vec<Note>,
    /// The causal context to pass back with the next write.
    pub context: NoteContext,
    /// The services and instances for which notes are missing: the writer had seen those notes, but
    /// they did not reach this agent in time. They may be lost.
    pub misses: Vec<NoteSubject>,
}

impl SubjectNotes {
    /// Whether the service or instance is disabled, and so not offered to callers. If concurrent
    /// notes disagree, one note that disables it is enough.
    #[must_use]
    pub fn is_disabled(&self) -> bool {
        self.notes.iter().any(|note| note.is_disabled)
    }

    /// The notes' effect on query results. If concurrent notes disagree, the lowest weights win.
    pub(crate) fn effects(&self) -> NoteEffectsByService {
        let mut effects = NoteEffectsByService::new();
        for note in self.notes.iter().filter(|note| note.is_disabled || note.weights.is_some()) {
            let effect: &mut NoteEffect = effects.entry(note.service.clone()).or_default();
            effect.is_disabled |= note.is_disabled;
            let weights = effect.weights.into_iter().chain(note.weights);
            effect.weights = weights.min_by_key(|weights| (weights.passing, weights.warning));
        }
        effects
    }
}

/// The effects of the notes on one subject, by the [service](Note::service) that they apply to.
pub(crate) type NoteEffectsByService = BTreeMap<Option<String>, NoteEffect>;

/// The effect of notes on query results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NoteEffect {
    pub(crate) is_disabled: bool,
    /// Overrides the provider's weights.
    pub(crate) weights: Option<Weights>,
}

/// Records which notes a client has read and written, so that an agent can detect when its own
/// state is older than what the client has seen. The text form fits in a header or a cookie.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct CausalSession(#[n(0)] BTreeMap<NoteSubject, VersionVector>);

/// The agent has not yet received a note that the client has seen. The client can wait and retry,
/// or use another agent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("this agent has not yet caught up with what this session has seen of {0:?}")]
pub struct ReplicaBehindError(pub NoteSubject);

/// The text is not a valid session or context token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a valid registry token; a new session needs no token and can start at any agent")]
pub struct ParseTokenError;

/// A note as stored in its owner's map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct NoteRecord {
    #[n(0)]
    siblings: MultiValueRegister<Note>,
    /// The notes that the writer had seen. They must be visible before this note becomes visible.
    #[n(1)]
    dependencies: CausalSession,
}

/// One agent's view of all notes.
#[derive(Clone, Debug)]
pub(crate) struct NoteStore {
    actor: WriterId,
    subjects: BTreeMap<NoteSubject, SubjectState>,
    /// The keys of `subjects`, by their lowercase form.
    spellings: BTreeMap<NoteSubject, BTreeSet<NoteSubject>>,
    /// Notes that arrived before their dependencies, with the arrival time.
    waiting: Vec<(NoteSubject, NoteRecord, Time)>,
}

#[derive(Clone, Debug, Default)]
struct SubjectState {
    /// The visible state.
    visible: NoteRecord,
    /// For each owner, the causal context of its record for this subject.
    owners: BTreeMap<Arc<str>, VersionVector>,
    misses: BTreeSet<NoteSubject>,
}

impl NoteStore {
    pub(crate) fn new(writer_id: WriterId) -> NoteStore {
        let (subjects, spellings) = Default::default();
        NoteStore { actor: writer_id, subjects, spellings, waiting: Vec::new() }
    }

    pub(crate) fn writer_id(&self) -> WriterId {
        self.actor
    }

    /// The notes under all spellings of a subject. Cleared spellings add none.
    pub(crate) fn get(&self, subject: &NoteSubject) -> SubjectNotes {
        let (mut found, mut vectors) = (SubjectNotes::default(), CausalSession::default());
        for spelling in self.spellings.get(&subject.lowercased()).into_iter().flatten() {
            let state = &self.subjects[spelling];
            if state.has_notes() {
                found.notes.extend(state.visible.siblings.values().cloned());
            }
            found.misses.extend(state.misses.iter().cloned());
            vectors.add(spelling, state.visible.siblings.context());
        }
        SubjectNotes { context: NoteContext::new(subject, vectors), ..found }
    }

    /// Checks that this agent has seen everything that the session has.
    pub(crate) fn check_caught_up(
        &self,
        session: &CausalSession,
    ) -> Result<(), ReplicaBehindError> {
        match session.0.iter().find(|(subject, vector)| !self.covers(subject, vector)) {
            Some((subject, _)) => Err(ReplicaBehindError(subject.clone())),
            None => Ok(()),
        }
    }

    /// Builds the records for a new note: its own, and an empty note for each other spelling that
    /// has notes. The caller must then write the records and update the session.
    pub(crate) fn prepare_writes(
        &self,
        subject: &NoteSubject,
        note: Note,
        seen: &NoteContext,
        session: &CausalSession,
    ) -> Result<Vec<RecordWrite>, RegistrationError> {
        let mut seen = seen.by_spelling(subject);
        let own = seen.remove(subject).unwrap_or_default();
        let mut writes = vec![self.prepare_write(subject, note, &own, session)?];
        for (other, seen) in &seen {
            if !self.covers(other, seen)
                || self.subjects.get(other).is_some_and(|it| it.has_notes())
            {
                writes.push(self.prepare_write(other, Note::default(), seen, session)?);
            }
        }
        Ok(writes)
    }

    fn prepare_write(
        &self,
        subject: &NoteSubject,
        note: Note,
        seen: &VersionVector,
        session: &CausalSession,
    ) -> Result<RecordWrite, RegistrationError> {
        validate_note(subject, &note)?;
        let mut record = self.subjects.get(subject).map_or_default(|e| e.visible.clone());
        record.siblings.put(self.actor, seen, note);
        record.dependencies.join(session);
        // Spellings that depended on each other would both stay hidden at an agent that has neither.
        let lowercase = subject.lowercased();
        record.dependencies.0.retain(|other, _| other.lowercased() != lowercase);
        limits::validate_count("conflicting notes", record.siblings.values().len(), SIBLINGS_MAX)?;
        if !self.subjects.contains_key(subject) {
            limits::validate_count("subjects of notes", self.subjects.len() + 1, SUBJECTS_MAX)?;
        }
        Ok((encode_bytes(subject), Some(encode_bytes(&record)), 0))
    }

    /// Applies an owner's record for a subject. Returns the subjects whose visible notes changed.
    pub(crate) fn apply_update(
        &mut self,
        now: Time,
        owner: &Arc<str>,
        subject: NoteSubject,
        value: &[u8],
    ) -> Vec<NoteSubject> {
        let Ok(record) = minicbor::decode::<NoteRecord>(value) else { return Vec::new() };
        if !record.siblings.is_valid() {
            return Vec::new();
        }
        let state = self.subjects.entry(subject.clone()).or_default();
        state.owners.insert(Arc::clone(owner), record.siblings.context().clone());
        self.spellings.entry(subject.lowercased()).or_default().insert(subject.clone());
        self.waiting.push((subject, record, now));
        self.publish_pending(now)
    }

    /// Records that an owner no longer holds the subject's notes. The notes remain in effect.
    pub(crate) fn remove_holder(&mut self, owner: &str, subject: &NoteSubject) {
        if let Some(state) = self.subjects.get_mut(subject) {
            state.owners.remove(owner);
        }
    }

    /// Makes pending notes visible once their dependencies have arrived or the wait has timed out.
    pub(crate) fn publish_pending(&mut self, now: Time) -> Vec<NoteSubject> {
        let mut shown = Vec::new();
        let is_ready = |board: &NoteStore, (_, record, since): &(NoteSubject, NoteRecord, Time)| {
            *since + DEPENDENCY_MAX <= now || board.check_caught_up(&record.dependencies).is_ok()
        };
        while let Some(at) = self.waiting.iter().position(|waiting| is_ready(self, waiting)) {
            let (subject, record, _) = self.waiting.swap_remove(at);
            let missed =
                record.dependencies.0.iter().filter(|(other, seen)| !self.covers(other, seen));
            let missed: Vec<NoteSubject> = missed.map(|(other, _)| other.clone()).collect();
            let state = self.subjects.entry(subject.clone()).or_default();
            let before = state.visible.siblings.clone();
            state.visible.siblings.merge(&record.siblings);
            state.visible.dependencies.join(&record.dependencies);
            state.misses.extend(missed);
            if before != state.visible.siblings {
                shown.push(subject);
            }
        }
        shown
    }

    /// When the next pending note times out.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.waiting.iter().map(|(_, _, since)| *since + DEPENDENCY_MAX).min()
    }

    /// The notes that this agent should adopt because no live agent holds a complete copy. The
    /// adopting agent is picked by rendezvous hashing: each agent's name is hashed together with
    /// the subject, and the highest hash wins.
    pub(crate) fn orphaned_notes(&self, me: &str, living: &BTreeSet<Arc<str>>) -> Vec<RecordWrite> {
        let orphans = self.subjects.iter().filter(|(subject, state)| {
            let vector = state.visible.siblings.context();
            let mut holders = state.owners.iter().filter(|(_, held)| held.covers(vector));
            if holders.any(|(name, _)| &**name == me || living.contains(name)) {
                return false;
            }
            let subject = hash::hash_bytes(&message::encode(*subject));
            let rank = |name: &str| hash::mix(hash::hash_bytes(name.as_bytes()) ^ subject);
            living.iter().all(|other| rank(other) <= rank(me))
        });
        orphans
            .map(|(subject, state)| (encode_bytes(subject), Some(encode_bytes(&state.visible)), 0))
            .collect()
    }

    fn covers(&self, subject: &NoteSubject, vector: &VersionVector) -> bool {
        let state = self.subjects.get(subject);
        state.is_some_and(|state| state.visible.siblings.context().covers(vector))
    }
}

impl SubjectState {
    /// False if the notes were cleared.
    fn has_notes(&self) -> bool {
        self.visible.siblings.values().any(|note| *note != Note::default())
    }
}

impl CausalSession {
    /// Records that the client has read or written this context.
    pub fn observe(&mut self, subject: &NoteSubject, context: &NoteContext) {
        self.join(&CausalSession(context.by_spelling(subject)));
    }

    fn add(&mut self, subject: &NoteSubject, vector: &VersionVector) {
        if vector != &VersionVector::default() {
            self.0.entry(subject.clone()).or_default().join(vector);
        }
    }

    /// Records a write. It replaces the session's contents, because the write depends on everything
    /// the client had seen.
    pub(crate) fn record_write(&mut self, subject: &NoteSubject, context: &NoteContext) {
        *self = CausalSession(context.by_spelling(subject));
    }

    fn join(&mut self, other: &CausalSession) {
        for (subject, vector) in &other.0 {
            self.add(subject, vector);
        }
    }
}

/// Tokens are hexadecimal, so that they are valid in any header.
macro_rules! token {
    ($($type:ty)*) => {$(
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&hex::encode(message::encode(self)))
            }
        }

        impl FromStr for $type {
            type Err = ParseTokenError;
            fn from_str(text: &str) -> Result<Self, ParseTokenError> {
                let bytes = decode_hex(text).ok_or(ParseTokenError)?;
                minicbor::decode(&bytes).map_err(|_| ParseTokenError)
            }
        }
    )*};
}
token!(CausalSession NoteContext);

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    if text.len() > 2 * TOKEN_MAX {
        return None;
    }
    hex::decode(text).ok()
}

fn validate_note(subject: &NoteSubject, note: &Note) -> Result<(), RegistrationError> {
    let names = match subject {
        NoteSubject::Service(name) => vec![name],
        NoteSubject::Instance(node, id) => vec![node, id],
    };
    for name in names {
        limits::validate_name("the subject of a note", name)?;
    }
    limits::validate_length("the text of a note", &note.text, VALUE_MAX)
}

/// How long a note waits for its dependencies. Anti-entropy delivers them within seconds if any
/// agent still has them.
const DEPENDENCY_MAX: Duration = Duration::from_secs(60);
/// Maximum number of conflicting notes on one subject. It can be small, because people write the
/// notes and resolve their conflicts.
const SIBLINGS_MAX: usize = 16;
/// Maximum number of services and instances with notes. Notes are meant for exceptions, not as a
/// substitute for registration.
const SUBJECTS_MAX: usize = 10_000;
/// Maximum size of a token, in bytes before hex encoding.
const TOKEN_MAX: usize = 4096;
