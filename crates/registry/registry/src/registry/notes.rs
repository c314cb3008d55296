//! The operations on [notes](crate::notes).
//!
//! A note on an instance ends with that instance: the agent that deregisters the instance clears
//! the notes that it knows. A note that it does not know yet names its service, and so never
//! applies to an instance of another service.

use super::Registry;
use crate::contract::{Output, WatchTopic};
use crate::limits::RegistrationError;
use crate::model::{RecordKey, RecordValue};
use crate::notes::{
    CausalSession, Note, NoteContext, NoteSubject, ReplicaBehindError, SubjectNotes,
};
use base::Time;

impl Registry {
    /// The notes on a service or an instance. The name of a service is case-insensitive. Pass the
    /// returned `context` back with the next write, and record that context in the client's session
    /// with [`CausalSession::observe`].
    #[must_use]
    pub fn notes(&self, subject: &NoteSubject) -> SubjectNotes {
        let mut notes = self.note_store.get(subject);
        if let Some(service) = self.service_of(subject) {
            notes.notes.retain(|note| note.service.as_ref().is_none_or(|it| *it == service));
        }
        notes
    }

    /// Writes a note, and records the write in the session. The new note supersedes those notes on
    /// the subject that the writer has seen.
    ///
    /// # Errors
    /// If the note exceeds a limit, or this agent lags behind the session. In the latter case, try
    /// another agent or retry shortly.
    pub fn write_service_note(
        &mut self,
        now: Time,
        subject: &NoteSubject,
        mut note: Note,
        seen: &NoteContext,
        session: &mut CausalSession,
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        self.note_store.check_caught_up(session)?;
        note.service = self.service_of(subject).filter(|_| note != Note::default());
        let writes = self.note_store.prepare_writes(subject, note, seen, session)?;
        self.write_own_records(now, writes, out);
        session.record_write(subject, &self.note_store.get(subject).context);
        Ok(())
    }

    /// The id under which version vectors count this agent's writes. It changes at each start.
    #[must_use]
    pub fn writer_id(&self) -> crate::WriterId {
        self.note_store.writer_id()
    }

    /// Checks that this agent has seen everything that the session has. Call it before a query if
    /// the client needs monotonic reads.
    ///
    /// # Errors
    /// If this agent lags behind. Use another agent, or retry after the next
    /// [`Output::AdvertiseHash`].
    pub fn check_caught_up(&self, session: &CausalSession) -> Result<(), ReplicaBehindError> {
        self.note_store.check_caught_up(session)
    }

    /// Clears the notes on the instances among these keys.
    pub(super) fn clear_notes(&mut self, now: Time, keys: &[RecordKey], out: &mut Vec<Output>) {
        for key in keys {
            let RecordKey::Service(node, id) = key else { continue };
            let subject = NoteSubject::Instance(node.clone(), id.clone());
            let SubjectNotes { notes, context: vector, .. } = self.note_store.get(&subject);
            if !notes.is_empty() {
                let session = &mut CausalSession::default();
                // An empty note that replaces all others exceeds no limit.
                drop(self.write_service_note(
                    now,
                    &subject,
                    Note::default(),
                    &vector,
                    session,
                    out,
                ));
            }
        }
    }

    /// The lowercase name of an instance's service.
    fn service_of(&self, subject: &NoteSubject) -> Option<String> {
        let NoteSubject::Instance(node, id) = subject else { return None };
        match self.winning_record(&RecordKey::Service(node.clone(), id.clone()))? {
            RecordValue::Service(service) => Some(service.name.to_lowercase()),
            RecordValue::Node(_) | RecordValue::Check(_) => None,
        }
    }

    /// Propagates changed notes on these subjects to the directory.
    pub(super) fn propagate_note_changes(
        &mut self,
        now: Time,
        shown: Vec<NoteSubject>,
    ) -> Vec<WatchTopic> {
        let mut topics = Vec::new();
        for subject in shown {
            let effects = self.note_store.get(&subject).effects();
            topics.extend(self.directory.apply_note_effects(now, subject.lowercased(), effects));
            topics.push(WatchTopic::Notes(subject));
        }
        topics
    }

    /// Adopts notes that would otherwise be lost with their owners.
    pub(super) fn adopt_orphaned_notes(
        &mut self,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Vec<WatchTopic> {
        let writes = self.note_store.orphaned_notes(self.name(), self.replica.alive_peers());
        if writes.is_empty() {
            return Vec::new();
        }
        let changes = self.replica.write(&writes, out);
        self.apply_changes(now, changes)
    }
}
