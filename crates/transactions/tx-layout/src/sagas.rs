//! The parents of sagas, messages and DTM's transactions.

/// Each kind has its own keys and its own parent znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SagaKind {
    /// It runs as soon as it is submitted.
    Submitted,
    /// It runs if its sender commits.
    Message,
    /// A transaction of DTM's protocol.
    Dtm,
}

/// A parent of znodes that are named like sagas, by a hash of the key or `gid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SagaPlace {
    /// The steps and the progress of the unfinished sagas. The parent's data is the name that an
    /// operator has last changed, and its version counts those changes.
    Open,
    /// Ephemeral: a server is driving the saga. The data says why it cannot save, if so.
    Claims,
    /// The sagas whose records may be outdated. No server continues them.
    Suspended,
}

impl SagaKind {
    /// All kinds, in their order.
    pub const ALL: [SagaKind; 3] = [SagaKind::Submitted, SagaKind::Message, SagaKind::Dtm];

    /// The path of a place, such as `sagas/open`.
    #[must_use]
    pub fn place_path(self, place: SagaPlace) -> String {
        let child = match place {
            SagaPlace::Open => "open",
            SagaPlace::Claims => "claims",
            SagaPlace::Suspended => "suspended",
        };
        format!("{}/{child}", self.parent())
    }

    /// Where the ids and outcomes of ended sagas are kept, in buckets like [`KEYS`](crate::KEYS).
    #[must_use]
    pub fn ended_path(self) -> String {
        format!("{}/ended", self.parent())
    }

    pub(crate) const fn parent(self) -> &'static str {
        match self {
            SagaKind::Submitted => "sagas",
            SagaKind::Message => "messages",
            SagaKind::Dtm => "dtm",
        }
    }
}
