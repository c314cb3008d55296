//! Messages and roles as data, for traces and the laboratory. Each protocol converts its own
//! messages and roles to these types.

use std::fmt::{Display, Write};

/// Names and values, the most important first.
pub type Fields = Vec<(&'static str, String)>;

/// A decoded message. It holds no znode data or credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageDescription {
    /// The protocol's name for this kind of message.
    pub name: &'static str,
    /// One sentence about its purpose.
    pub about: &'static str,
    /// Whether members also send the message when they are idle, like a heartbeat.
    pub is_routine: bool,
    /// Its fields.
    pub fields: Fields,
}

impl MessageDescription {
    /// A message without fields, which is not routine.
    #[must_use]
    pub fn new(name: &'static str, about: &'static str) -> MessageDescription {
        MessageDescription { name, about, is_routine: false, fields: Vec::new() }
    }

    /// Marks the message as routine.
    #[must_use]
    pub fn routine(self) -> MessageDescription {
        MessageDescription { is_routine: true, ..self }
    }

    /// Adds fields.
    #[must_use]
    pub fn with(mut self, fields: &[(&'static str, &dyn Display)]) -> MessageDescription {
        append_fields(&mut self.fields, fields);
        self
    }
}

impl Display for MessageDescription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)?;
        self.fields.iter().try_for_each(|(name, value)| write!(f, ", {name} {value}"))
    }
}

/// A member's role, with the state that explains it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleDescription {
    /// The protocol's name for the role.
    pub name: &'static str,
    /// One sentence about it.
    pub about: &'static str,
    /// The role's class, which is comparable across protocols.
    pub class: RoleCategory,
    /// The member's state.
    pub fields: Fields,
}

/// A class of roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleCategory {
    /// The member leads, or holds something exclusive.
    Leading,
    /// The member works normally.
    Normal,
    /// The member is electing, recovering or in doubt.
    Unsettled,
    /// The member has reached a positive outcome.
    Done,
    /// The member has reached a negative outcome, or cannot serve.
    Failed,
}

impl RoleDescription {
    /// A role without fields.
    #[must_use]
    pub fn new(class: RoleCategory, name: &'static str, about: &'static str) -> RoleDescription {
        RoleDescription { name, about, class, fields: Vec::new() }
    }

    /// The role of an engine that has stopped after a disk failure or a removal.
    #[must_use]
    pub fn silent() -> RoleDescription {
        RoleDescription::new(
            RoleCategory::Failed,
            "silent",
            "It has stopped taking part in the protocol.",
        )
    }

    /// Adds fields.
    #[must_use]
    pub fn with(mut self, fields: &[(&'static str, &dyn Display)]) -> RoleDescription {
        append_fields(&mut self.fields, fields);
        self
    }
}

/// An entry of the log that Raft or Multi-Paxos keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntryDescription {
    /// Raft's index, or the slot of Paxos.
    pub index: u64,
    /// Raft's term, or the round of the ballot in which the member accepted the value.
    pub term: u64,
    /// The same in the protocol's words, such as `term 2` or `ballot 2.3`.
    pub term_label: String,
    /// Its content.
    pub text: String,
    /// The zxid of the last item up to and including this entry.
    pub at: base::Zxid,
    /// Whether it is on the member's disk.
    pub is_durable: bool,
    /// Whether the member knows that it is final.
    pub is_committed: bool,
}

/// Turns an item of the service into a short text.
pub type SummarizeItem = fn(&[u8]) -> String;

fn append_fields(all: &mut Fields, fields: &[(&'static str, &dyn Display)]) {
    all.extend(fields.iter().map(|(name, value)| (*name, value.to_string())));
}

/// The items separated by commas, or `none`.
pub fn comma_separated<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    let mut text = String::new();
    for item in items {
        let separator = if text.is_empty() { "" } else { ", " };
        let _infallible = write!(text, "{separator}{item}");
    }
    if text.is_empty() { "none".to_owned() } else { text }
}

/// A zxid as its epoch and its counter, or as a plain number if it has no epoch.
#[must_use]
pub fn format_zxid(zxid: i64) -> String {
    match zxid >> 32 {
        0 => zxid.to_string(),
        epoch => format!("{epoch}:{}", zxid as u32),
    }
}

/// The messages as one line of a text trace.
#[must_use]
pub fn format_messages(messages: &[MessageDescription]) -> String {
    messages.iter().map(|message| format!("{message}; ")).collect()
}
