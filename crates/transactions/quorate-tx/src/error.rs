//! Why something did not work, by what its caller can do.

use crate::Failure;
use std::time::Duration;

/// Why a transaction did not go on, or has not committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The ensemble cannot be used.
    #[error("the ensemble: {0}")]
    Ensemble(#[from] quorate_client::Error),
    /// No session in time.
    #[error("no session with the ensemble within {0:?}")]
    NoSession(Duration),
    /// A database refuses its branch, or cannot be reached.
    #[error("{database}: {failure}")]
    Database {
        /// Its name.
        database: String,
        /// What it says.
        failure: Failure,
    },
    /// Nothing of the transaction has happened.
    #[error("rolled back: {0}")]
    Aborted(Abort),
    /// Its process has it under way, and may not have prepared everything: it can be rolled back by
    /// hand, but not committed.
    #[error("transaction {id} is in progress in a live process: it can only be aborted")]
    UnderWay {
        /// The transaction.
        id: String,
    },
    /// The transaction will be finished one way or the other, and nobody knows yet which: the ensemble
    /// does not answer, or a database was lost while it committed alone. Ask
    /// [`Coordinator::outcome`](crate::Coordinator::outcome), or the data.
    #[error("the outcome of transaction {id} is not known yet")]
    Unknown {
        /// The transaction.
        id: String,
    },
}

/// Why a transaction was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Abort {
    /// Its owner wanted it so.
    #[error("on request")]
    GivenUp,
    /// Its time was over.
    #[error("timed out")]
    Late,
    /// This database could not prepare its branch.
    #[error("{database}: {failure}")]
    Database {
        /// Its name.
        database: String,
        /// What it says.
        failure: Failure,
    },
    /// The session at the ensemble was lost. The same transaction may work again.
    #[error("the session with the ensemble was lost")]
    Fenced,
    /// Somebody has ended it from outside.
    #[error("it was resolved externally")]
    Resolved,
}

/// Why a database cannot be set up.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    /// The name has something else than letters, digits and `-_.`, or is empty or too long.
    #[error("{0:?} is not a valid database name: use up to 64 letters, digits and -_.")]
    Name(String),
    /// The parameters of the connection cannot be read.
    #[error("{0}: {1}")]
    Parameters(String, String),
}

/// Whether a name can stand in the records of the ensemble, and in a header: it has 1 to 64 letters,
/// digits and `-_.`
#[must_use]
pub fn is_name(text: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=64).contains(&text.len()) && text.bytes().all(fits)
}

pub(crate) fn resource_name(name: &str) -> Result<String, SetupError> {
    if !is_name(name) {
        return Err(SetupError::Name(name.chars().take(80).collect()));
    }
    Ok(name.to_owned())
}
