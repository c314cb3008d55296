//! Everything that happened in a run of one system, as the page receives it.
//!
//! All times are microseconds since the start of the run, and every list is in order of time. The
//! state at a time includes everything that happened at that time. Members are given by their index
//! in [`Recording::members`].

use serde::Serialize;
use sim_kit::hash::{hash_bytes, mix_word};

/// A run of one system.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Recording {
    /// The name of the protocol.
    pub(crate) title: String,
    /// Whether a teaching model ran, rather than the code that ships.
    pub(crate) is_model: bool,
    /// When the run ended. A violated invariant or a limit ends it early.
    pub(crate) end: u64,
    /// The usual time for a message between two servers and its response; 0 if it is not known.
    pub(crate) round_trip: u64,
    /// The commands that the system accepts. The replay of a seed accepts none.
    pub(crate) controls: Vec<CommandDefinition>,
    /// The servers, clients and other processes.
    pub(crate) members: Vec<RecordedProcess>,
    /// The distinct states of the members.
    pub(crate) states: Vec<RecordedMemberState>,
    /// The messages, in the order in which they were sent.
    pub(crate) messages: Vec<RecordedMessage>,
    /// The distinct contents of the messages.
    pub(crate) contents: Vec<MessageContent>,
    /// The distinct kinds of the messages.
    pub(crate) kinds: Vec<MessageType>,
    /// Commands, faults, and what the members reported.
    pub(crate) notes: Vec<TimelineNote>,
    /// One entry for each change in the network: its time, and all links that are blocked from then
    /// on. A link is a pair of sender and receiver.
    pub(crate) blocked: Vec<(u64, Vec<(usize, usize)>)>,
    /// The time and the member of each disk sync.
    pub(crate) syncs: Vec<(u64, usize)>,
    /// The start and the end of each period in which no write could have succeeded; `null` if the
    /// system does not measure that.
    pub(crate) outages: Option<Vec<(u64, u64)>>,
    /// The fields that all servers should eventually agree on. The page marks differences in them.
    pub(crate) replicated_fields: &'static [&'static str],
    /// One entry for each change of the committed znodes or their watches: its time, and the znodes
    /// from then on, each after its parent.
    pub(crate) znodes: Vec<(u64, Vec<RecordedZnode>)>,
    /// The clients' requests.
    pub(crate) operations: Vec<ClientOperation>,
    /// The protocol's invariants.
    pub(crate) invariants: Vec<PropertyVerdict>,
    /// The verdict of each consistency model on the clients' reads and writes; empty if the system
    /// has no reads.
    pub(crate) consistency: Vec<PropertyVerdict>,
    /// The same for each session guarantee.
    pub(crate) session_guarantees: Vec<PropertyVerdict>,
}

/// A znode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct RecordedZnode {
    /// Its path.
    pub(crate) path: String,
    /// Names and values. All znodes have the same names; a value may be empty.
    pub(crate) fields: Vec<(&'static str, String)>,
}

impl Recording {
    /// The indexes of the members that are servers.
    pub(crate) fn servers(&self) -> impl Iterator<Item = usize> {
        (0..self.members.len()).filter(|at| self.members[*at].kind == ProcessKind::Server)
    }

    /// Mixes the events of a recording into a hash. The result is the same on every platform, and
    /// does not depend on the wording of explanations.
    pub(crate) fn add_to_hash(hash: u64, recording: &Recording) -> u64 {
        let messages = recording.messages.iter().flat_map(|it| {
            [it.from as u64, it.to as u64, it.sent, it.ended.unwrap_or(0), it.content as u64]
        });
        let states = recording.members.iter().flat_map(|member| &member.states);
        let states = states.flat_map(|(at, state)| [*at, *state as u64]);
        let values = recording.states.iter().flat_map(|state| &state.fields);
        let values = values.map(|(_, value)| hash_bytes(value.as_bytes()));
        messages.chain(states).chain(values).fold(mix_word(hash, recording.end), mix_word)
    }
}

/// A command that a system accepts. Its text is the verb, followed by one word per argument.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct CommandDefinition {
    /// The first word.
    pub(crate) verb: &'static str,
    /// The heading under which the page lists it.
    pub(crate) group: &'static str,
    /// The label of its button.
    pub(crate) label: &'static str,
    /// One sentence about its effect.
    pub(crate) about: &'static str,
    /// The label and the type of each argument.
    pub(crate) arguments: &'static [(&'static str, ArgumentType)],
}

/// The type of a command's argument. In place of a server's id, a command may say `leader`,
/// `follower` or `down`, which each system resolves when the command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum ArgumentType {
    /// The id of a server.
    Server,
    /// The ids of one or more servers, separated by commas.
    Servers,
    /// The id of a client.
    Client,
    /// The id of a server or a client.
    Member,
    /// A duration in milliseconds, from 1 to 60,000.
    Milliseconds,
    /// A whole number from 0 to 1,000.
    Number,
    /// The path of a znode, such as `/tasks`.
    Path,
}

/// A process in the run.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct RecordedProcess {
    /// A short label, such as `3` or `A`. Commands name the member by it.
    pub(crate) id: String,
    /// The name in sentences, such as `server 3`.
    pub(crate) name: String,
    /// Its part in the system.
    pub(crate) kind: ProcessKind,
    /// The time of each change, with an index into `states`. The first entry may be later than 0.
    pub(crate) states: Vec<(u64, usize)>,
    /// One pair of times for each timer that the member has set: when it was set, and when it is
    /// due. The due time is `null` while the member has no timer.
    pub(crate) timers: Vec<(u64, Option<u64>)>,
    /// The start and the end of each period in which it ran, but no write through it could have
    /// succeeded.
    pub(crate) outages: Vec<(u64, u64)>,
}

/// A member's part in the system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum ProcessKind {
    /// It runs the protocol.
    #[default]
    Server,
    /// It sends requests to servers.
    Client,
    /// It is outside the protocol, and commands cannot name it.
    External,
}

/// The state of a member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecordedMemberState {
    /// Its role in the protocol's terms, such as `candidate`; or `down`.
    pub(crate) role: &'static str,
    /// The class of the role, which selects a colour and a symbol.
    pub(crate) tone: DisplayedRole,
    /// One sentence about the role.
    pub(crate) about: &'static str,
    /// Whether its process is paused.
    pub(crate) is_paused: bool,
    /// Names and values, the most important first.
    pub(crate) fields: Vec<(&'static str, String)>,
    /// The last entries of its log, oldest first.
    pub(crate) log: Vec<RecordedLogEntry>,
}

/// A class of roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum DisplayedRole {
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
    /// The process does not run.
    Down,
}

/// An entry of a member's log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecordedLogEntry {
    /// A short label of its place in the order, such as `2:7` for ZAB's epoch and counter.
    pub(crate) position: String,
    /// Its content, such as `x=3`.
    pub(crate) text: String,
    /// The progress of the entry on this member.
    pub(crate) stage: LogEntryStage,
    /// The number of its term, epoch or ballot round, which selects its colour.
    pub(crate) term: Option<u64>,
    /// Its term or ballot, such as `term 2`; empty if it has none, or if `position` includes it.
    pub(crate) term_label: String,
}

/// The progress of a log entry on one member. Each stage includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum LogEntryStage {
    /// Written, but a power loss may still undo that.
    Logged,
    /// Synced to the disk.
    Durable,
    /// The member knows that the entry is final.
    Committed,
    /// Applied to the state that clients read.
    Applied,
}

impl LogEntryStage {
    /// The name in lessons and on the page.
    pub(crate) fn name(self) -> &'static str {
        match self {
            LogEntryStage::Logged => "logged",
            LogEntryStage::Durable => "durable",
            LogEntryStage::Committed => "committed",
            LogEntryStage::Applied => "applied",
        }
    }
}

/// A message between two members.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecordedMessage {
    /// The sender.
    pub(crate) from: usize,
    /// The receiver.
    pub(crate) to: usize,
    /// When it was sent.
    pub(crate) sent: u64,
    /// When it arrived or was lost; `null` if it is still in flight at the end of the run. If the
    /// network drops a message at once, this equals the time at which it was sent.
    pub(crate) ended: Option<u64>,
    /// Whether it was lost.
    pub(crate) is_lost: bool,
    /// An index into `contents`.
    pub(crate) content: usize,
}

/// The decoded content of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct MessageContent {
    /// An index into `kinds`.
    pub(crate) kind: usize,
    /// Names and values, the most important first.
    pub(crate) fields: Vec<(&'static str, String)>,
}

/// A kind of message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct MessageType {
    /// The protocol's name for it.
    pub(crate) name: &'static str,
    /// One sentence about its purpose.
    pub(crate) about: &'static str,
    /// Whether members send this kind of message even when idle, like a heartbeat.
    pub(crate) is_routine: bool,
}

/// An event that is not a message.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct TimelineNote {
    /// When it happened.
    pub(crate) at: u64,
    /// The member concerned, if there is one.
    pub(crate) member: Option<usize>,
    /// Where the note comes from.
    pub(crate) kind: NoteKind,
    /// What happened.
    pub(crate) text: String,
}

/// The source of a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum NoteKind {
    /// A command of the script, or a fault that the simulator injected for a replayed seed.
    Command,
    /// A command that had no effect; the text says why.
    Refused,
    /// A member reported something.
    Report,
    /// An invariant was violated.
    Violation,
}

/// A request of a client.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct ClientOperation {
    /// The member that made the request.
    pub(crate) client: usize,
    /// What it requested, such as `write x=3`.
    pub(crate) request: String,
    /// When it made the request.
    pub(crate) invoked: u64,
    /// When it got the result; `null` if it still waits at the end of the run.
    pub(crate) returned: Option<u64>,
    /// The class of the result.
    pub(crate) outcome: ClientOutcome,
    /// The result, such as `x=3` or an error.
    pub(crate) result: String,
}

/// What a client knows about the effect of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum ClientOutcome {
    /// It took effect.
    Succeeded,
    /// It did not take effect, and never will.
    Failed,
    /// It may or may not take effect.
    Unknown,
}

/// The result of checking an invariant or a consistency model.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct PropertyVerdict {
    /// The name of the property.
    pub(crate) name: &'static str,
    /// One sentence that defines it.
    pub(crate) about: &'static str,
    /// The first violation; `null` if the property holds to the end of the run.
    pub(crate) violation: Option<ViolationEvidence>,
}

/// The proof that a property is violated.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct ViolationEvidence {
    /// The time of the violation. The property holds until then.
    pub(crate) at: u64,
    /// Why the property does not hold.
    pub(crate) text: String,
    /// The operations that prove it, as indexes into `operations`.
    pub(crate) operations: Vec<usize>,
}
