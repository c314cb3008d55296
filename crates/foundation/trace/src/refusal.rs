//! Why one member refuses to work with another.

/// A refusal: a reason for programs, and a text for operators.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Refusal {
    /// The kind of refusal.
    pub reason: RefusalReason,
    /// The details, and what to do. The wording is not stable.
    pub text: String,
}

/// The advice in every refusal that is about data. One side may be a serving quorum, which alone has
/// the latest writes. The two members cannot tell, and both of them log the text.
pub const KEEP_DATA: &str = "Keep the data of all members, and run `quorate ensemble status`; see \
                             \"Members refuse each other\" in docs/operating/runbook.md";

/// The kinds of refusals. Members send the numbers to each other, so a number is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RefusalReason {
    /// The peer has refused with no reason, or with one that only a later release knows.
    Unknown = 0,
    /// An ensemble was founded without a voter that has another history.
    TwoHistories = 1,
    /// The members have different identities.
    OtherEnsemble = 2,
    /// One member has data from before `quorate recover`.
    BeforeRecovery = 3,
    /// The members have different cluster names.
    OtherCluster = 4,
    /// The logs began with different imported states.
    OtherInitialState = 5,
    /// One member runs a release that the other does not accept.
    IncompatibleRelease = 6,
    /// An address leads to another member than the server lines say.
    WrongMember = 7,
    /// An empty member has not yet reached the caller by its own server lines.
    NotReached = 8,
    /// Another connection has replaced this one.
    StaleConnection = 9,
}

impl RefusalReason {
    /// A refusal for this reason.
    #[must_use]
    pub fn with_text(self, text: impl Into<String>) -> Refusal {
        Refusal { reason: self, text: text.into() }
    }

    /// The reason that has this number.
    #[must_use]
    pub fn from_number(number: u8) -> RefusalReason {
        match number {
            1 => RefusalReason::TwoHistories,
            2 => RefusalReason::OtherEnsemble,
            3 => RefusalReason::BeforeRecovery,
            4 => RefusalReason::OtherCluster,
            5 => RefusalReason::OtherInitialState,
            6 => RefusalReason::IncompatibleRelease,
            7 => RefusalReason::WrongMember,
            8 => RefusalReason::NotReached,
            9 => RefusalReason::StaleConnection,
            _ => RefusalReason::Unknown,
        }
    }

    /// The stable name in logs and JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            RefusalReason::Unknown => "unknown",
            RefusalReason::TwoHistories => "two_histories",
            RefusalReason::OtherEnsemble => "other_ensemble",
            RefusalReason::BeforeRecovery => "before_recovery",
            RefusalReason::OtherCluster => "other_cluster",
            RefusalReason::OtherInitialState => "other_initial_state",
            RefusalReason::IncompatibleRelease => "incompatible_release",
            RefusalReason::WrongMember => "wrong_member",
            RefusalReason::NotReached => "not_reached",
            RefusalReason::StaleConnection => "stale_connection",
        }
    }
}
