//! What anybody may say about a service or an instance, through any agent: weights, a switch, a text.
//!
//! An agent writes a note into its own map, with all that it knows of the subject, and each agent
//! joins what it finds in all maps. So notes travel like any record, and two sides of a partition can
//! write both. They outlive their writers: when an owner is gone, one of the others takes over what
//! only that one had.
//!
//! Clients carry a [`Session`] from agent to agent. An agent that has not seen as much refuses, and
//! no agent shows a note before those that its writer knew. Source: Terry and others, "Session
//! guarantees for weakly consistent replicated data", 1994; Lloyd and others, "Don't settle for
//! eventual", 2011.

use crate::causality::{Actor, Context, Siblings};
use crate::hash;
use crate::limits::{NAME_MAX, Refused, VALUE_MAX};
use crate::message;
use crate::model::Weights;
use crate::owner::Packed;
use base::Time;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// What a note is about. It is a key among those of [`Key`](crate::model::Key), so its numbers go on
/// where those end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Subject {
    /// All instances of a service.
    #[n(3)]
    Service(#[n(0)] String),
    /// An instance on a host, by its id.
    #[n(4)]
    Instance(#[n(0)] String, #[n(1)] String),
}

/// What somebody says about it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Note {
    /// In the place of what its provider says.
    #[n(0)]
    pub weights: Option<Weights>,
    /// Callers are kept away from it, though it may work.
    #[n(1)]
    pub is_disabled: bool,
    /// For people.
    #[n(2)]
    pub text: String,
}

/// All that counts of what was said about a subject.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notes {
    /// More than one if they were written without knowledge of each other. Whoever writes with
    /// `context` settles that.
    pub notes: Vec<Note>,
    /// To be given back with the next write.
    pub context: Context,
    /// Its writer knew notes about these subjects that this agent has waited for in vain. They may be
    /// lost.
    pub misses: Vec<Subject>,
}

impl Notes {
    /// Whether callers are to be kept away. If opinions differ, they are.
    #[must_use]
    pub fn is_disabled(&self) -> bool {
        self.notes.iter().any(|note| note.is_disabled)
    }

    /// What callers are told. If opinions differ, the least weights count.
    pub(crate) fn mark(&self) -> Mark {
        let weights = self.notes.iter().filter_map(|note| note.weights);
        let weights = weights.min_by_key(|weights| (weights.passing, weights.warning));
        Mark { is_disabled: self.is_disabled(), weights }
    }
}

/// What callers are told differently because of notes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) is_disabled: bool,
    /// In the place of the provider's.
    pub(crate) weights: Option<Weights>,
}

/// What a client has read and written, for agents that may know less. As text it can go into a
/// header or a cookie.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Session(#[n(0)] BTreeMap<Subject, Context>);

/// An agent does not know yet what a client knows. It may soon: the client waits, or asks another.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("this agent has not yet caught up with what this session has seen of {0:?}")]
pub struct Behind(pub Subject);

/// A text is no session or context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a valid registry token; a new session needs no token and can start at any agent")]
pub struct BadToken;

/// A note as it stands in its owner's map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct Record {
    #[n(0)]
    siblings: Siblings<Note>,
    /// What has to be known before this is shown.
    #[n(1)]
    after: Session,
}

/// All notes, as one agent knows them.
#[derive(Clone, Debug)]
pub(crate) struct Board {
    actor: Actor,
    subjects: BTreeMap<Subject, Entry>,
    /// What has come before that on which it rests, and when.
    waiting: Vec<(Subject, Record, Time)>,
}

#[derive(Clone, Debug, Default)]
struct Entry {
    /// What is shown.
    known: Record,
    /// Which contexts are in which owner's map.
    owners: BTreeMap<Arc<str>, Context>,
    misses: BTreeSet<Subject>,
}

impl Board {
    pub(crate) fn new(actor: Actor) -> Board {
        Board { actor, subjects: BTreeMap::new(), waiting: Vec::new() }
    }

    pub(crate) fn get(&self, subject: &Subject) -> Notes {
        let Some(entry) = self.subjects.get(subject) else { return Notes::default() };
        Notes {
            notes: entry.known.siblings.values().cloned().collect(),
            context: entry.known.siblings.context().clone(),
            misses: entry.misses.iter().cloned().collect(),
        }
    }

    /// Whether this agent has seen all that a client has.
    pub(crate) fn check(&self, session: &Session) -> Result<(), Behind> {
        match session.0.iter().find(|(subject, context)| !self.covers(subject, context)) {
            Some((subject, _)) => Err(Behind(subject.clone())),
            None => Ok(()),
        }
    }

    /// Makes the record of a new note, and the session of its writer. Both still have to be taken.
    pub(crate) fn write(
        &self,
        subject: &Subject,
        note: Note,
        seen: &Context,
        session: &Session,
    ) -> Result<(Packed, Packed), Refused> {
        check(subject, &note)?;
        let mut record = self.subjects.get(subject).map(|e| e.known.clone()).unwrap_or_default();
        record.siblings.put(self.actor, seen, note);
        record.after.join(session);
        record.after.0.remove(subject);
        let count = record.siblings.values().len();
        if count > SIBLINGS_MAX {
            return Err(Refused::Many { what: "conflicting notes", count, max: SIBLINGS_MAX });
        }
        let is_new = !self.subjects.contains_key(subject);
        if is_new && self.subjects.len() >= SUBJECTS_MAX {
            let (count, max) = (self.subjects.len() + 1, SUBJECTS_MAX);
            return Err(Refused::Many { what: "subjects of notes", count, max });
        }
        Ok((message::encode(subject).into(), message::encode(&record).into()))
    }

    /// Takes what an owner says about a subject. Returns the subjects about which something else is
    /// shown now.
    pub(crate) fn hear(
        &mut self,
        now: Time,
        owner: &Arc<str>,
        subject: Subject,
        value: &[u8],
    ) -> Vec<Subject> {
        let Ok(record) = minicbor::decode::<Record>(value) else { return Vec::new() };
        if !record.siblings.is_sound() {
            return Vec::new();
        }
        let entry = self.subjects.entry(subject.clone()).or_default();
        entry.owners.insert(Arc::clone(owner), record.siblings.context().clone());
        self.waiting.push((subject, record, now));
        self.show(now)
    }

    /// An owner does not have it any more. What it has said still counts.
    pub(crate) fn lose(&mut self, owner: &str, subject: &Subject) {
        if let Some(entry) = self.subjects.get_mut(subject) {
            entry.owners.remove(owner);
        }
    }

    /// Shows what rests on nothing unknown any more, or has waited for too long.
    pub(crate) fn show(&mut self, now: Time) -> Vec<Subject> {
        let mut shown = Vec::new();
        let is_ready = |board: &Board, (_, record, since): &(Subject, Record, Time)| {
            *since + DEPENDENCY_MAX <= now || board.check(&record.after).is_ok()
        };
        while let Some(at) = self.waiting.iter().position(|waiting| is_ready(self, waiting)) {
            let (subject, record, _) = self.waiting.swap_remove(at);
            let missed = record.after.0.iter().filter(|(other, seen)| !self.covers(other, seen));
            let missed: Vec<Subject> = missed.map(|(other, _)| other.clone()).collect();
            let entry = self.subjects.entry(subject.clone()).or_default();
            let before = entry.known.siblings.clone();
            entry.known.siblings.merge(&record.siblings);
            entry.known.after.join(&record.after);
            entry.misses.extend(missed);
            if before != entry.known.siblings {
                shown.push(subject);
            }
        }
        shown
    }

    /// When something has waited for too long.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.waiting.iter().map(|(_, _, since)| *since + DEPENDENCY_MAX).min()
    }

    /// Notes that no living agent has in its map as a whole, and that this agent is the one to take
    /// over: the one whose name and the subject have the greatest hash.
    pub(crate) fn orphans(&self, me: &str, living: &BTreeSet<Arc<str>>) -> Vec<(Packed, Packed)> {
        let orphans = self.subjects.iter().filter(|(subject, entry)| {
            let context = entry.known.siblings.context();
            let mut holders = entry.owners.iter().filter(|(_, held)| held.covers(context));
            if holders.any(|(name, _)| &**name == me || living.contains(name)) {
                return false;
            }
            let subject = hash::of(&message::encode(*subject));
            let rank = |name: &str| hash::mix(hash::of(name.as_bytes()) ^ subject);
            living.iter().all(|other| rank(other) <= rank(me))
        });
        let pack = |(subject, entry): (&Subject, &Entry)| {
            (message::encode(subject).into(), message::encode(&entry.known).into())
        };
        orphans.map(pack).collect()
    }

    fn covers(&self, subject: &Subject, context: &Context) -> bool {
        let entry = self.subjects.get(subject);
        entry.is_some_and(|entry| entry.known.siblings.context().covers(context))
    }
}

impl Session {
    /// The client has read this, or written it.
    pub fn see(&mut self, subject: &Subject, context: &Context) {
        if context != &Context::default() {
            self.0.entry(subject.clone()).or_default().join(context);
        }
    }

    /// The client has written this. All that it had seen before comes with that.
    pub(crate) fn wrote(&mut self, subject: &Subject, context: &Context) {
        *self = Session([(subject.clone(), context.clone())].into());
    }

    fn join(&mut self, other: &Session) {
        for (subject, context) in &other.0 {
            self.see(subject, context);
        }
    }
}

/// Tokens are hexadecimal, so that they fit into any header.
macro_rules! token {
    ($($type:ty)*) => {$(
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                message::encode(self).iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl FromStr for $type {
            type Err = BadToken;
            fn from_str(text: &str) -> Result<Self, BadToken> {
                let bytes = bytes(text).ok_or(BadToken)?;
                minicbor::decode(&bytes).map_err(|_| BadToken)
            }
        }
    )*};
}
token!(Session Context);

fn bytes(text: &str) -> Option<Vec<u8>> {
    let (pairs, rest) = text.as_bytes().as_chunks::<2>();
    let digit = |digit: u8| char::from(digit).to_digit(16);
    let byte = |[high, low]: &[u8; 2]| u8::try_from(digit(*high)? << 4 | digit(*low)?).ok();
    if !rest.is_empty() || text.len() > 2 * TOKEN_MAX {
        None
    } else {
        pairs.iter().map(byte).collect()
    }
}

fn check(subject: &Subject, note: &Note) -> Result<(), Refused> {
    let names = match subject {
        Subject::Service(name) => vec![name],
        Subject::Instance(node, id) => vec![node, id],
    };
    for name in names {
        if name.is_empty() {
            return Err(Refused::Empty("the subject of a note"));
        }
        let (what, bytes) = ("the subject of a note", name.len());
        if bytes > NAME_MAX {
            return Err(Refused::Long { what, bytes, max: NAME_MAX });
        }
    }
    let (what, bytes) = ("the text of a note", note.text.len());
    if bytes > VALUE_MAX { Err(Refused::Long { what, bytes, max: VALUE_MAX }) } else { Ok(()) }
}

/// For how long a note waits for those that its writer knew. Comparisons bring them within seconds,
/// if anybody still has them.
const DEPENDENCY_MAX: Duration = Duration::from_secs(60);
/// Notes about one subject that contradict each other. People write them, and look at them.
const SIBLINGS_MAX: usize = 16;
/// Subjects of all notes together. A note is an exception, not a way to register.
const SUBJECTS_MAX: usize = 10_000;
/// Of a token, in bytes before they become text.
const TOKEN_MAX: usize = 4096;
