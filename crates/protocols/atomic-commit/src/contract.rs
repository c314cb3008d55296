//! The inputs and outputs of the coordinator and the participant.

use base::{Lsn, NodeId};
use std::time::Duration;

/// The atomic commit protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// Two-phase commit with presumed abort.
    TwoPhase,
    /// Three-phase commit with Skeen's termination protocol. It is safe only as long as no slow or
    /// unreachable process is mistaken for a crashed one.
    ThreePhase,
    /// Two-phase commit with the outcome stored in an ensemble.
    Replicated,
}

/// The configuration of one transaction at one of its processes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Config {
    /// This process.
    pub me: NodeId,
    /// The process that collects the votes.
    pub coordinator: NodeId,
    /// The processes that vote.
    pub participants: Vec<NodeId>,
    /// The protocol that determines the outcome.
    pub protocol: Protocol,
    /// The timeout: how long a process waits for another process before it acts.
    pub patience: Duration,
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    /// All changes take effect.
    Commit,
    /// No change takes effect.
    Abort,
}

/// The progress of a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ParticipantStage {
    /// The participant has not voted, and may still abort unilaterally.
    Working,
    /// The participant has voted yes, and is in doubt.
    Prepared,
    /// In three-phase commit: the participant knows that all have voted yes.
    PreCommitted,
    /// The participant has learned the outcome.
    Finished(Outcome),
}

/// The durable state of a process. Each record replaces the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DurableRecord {
    /// A participant is at this stage. Its changes become durable with the record, so that it can
    /// still commit or roll back.
    Participant(ParticipantStage),
    /// A coordinator has decided to commit, and not all participants have acknowledged yet.
    Committed,
    /// All participants have acknowledged the commit, so none will ask about this transaction
    /// again.
    Ended,
}

/// The messages between the processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// Asks a participant to make its changes durable and vote.
    Prepare,
    /// A participant's vote: whether its changes are prepared.
    Vote(bool),
    /// In three-phase commit: all participants have voted yes.
    PreCommit,
    /// Acknowledges [`Message::PreCommit`].
    PreCommitted,
    /// Announces the outcome.
    Decision(Outcome),
    /// Acknowledges that the outcome is durable at the participant.
    Done,
    /// Asks for the receiver's state. Sent by a process that is in doubt.
    Inquiry,
    /// The response to [`Message::Inquiry`]: the sender's stage.
    Tells(ParticipantStage),
}

/// Events that the host reports to a state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// For the coordinator: the work is done, and the client requests a commit.
    Begin,
    /// The client requests a rollback, or a participant's work has failed.
    GiveUp,
    /// A message arrived from another process.
    Received {
        /// The sender. The host guarantees that it is authentic.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// All records up to this one are durable.
    Durable(Lsn),
    /// The ensemble has chosen this outcome. It may have been proposed by another process.
    Chosen(Outcome),
    /// The deadline has passed.
    TimerExpired,
}

/// Commands that the host must perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Output {
    /// Write this record, replacing the previous one.
    Persist {
        /// The record's sequence number. Numbers start at 1 after every process start.
        lsn: Lsn,
        /// The complete state that the process must remember.
        record: DurableRecord,
    },
    /// Send this message as soon as the record named in `after` is durable.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
        /// The record that must be durable first; [`Lsn::ZERO`] if none.
        after: Lsn,
    },
    /// Propose this outcome to the ensemble. If the ensemble has already chosen an outcome, it
    /// keeps that one. Report the chosen outcome with [`Input::Chosen`].
    Propose(Outcome),
    /// From the coordinator: respond to the client as soon as the record named in `after` is
    /// durable.
    Answer {
        /// The outcome of the client's transaction.
        outcome: Outcome,
        /// The record that must be durable first.
        after: Lsn,
    },
    /// From a participant: commit or roll back its changes now. This releases its locks.
    Finish(Outcome),
}
