//! The errors of this crate, classified by what the caller can do about them.

use crate::ResourceFailure;
use std::time::Duration;

/// Why a transaction could not proceed, or has not committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The ensemble cannot be used.
    #[error("the ensemble: {0}")]
    Ensemble(#[from] quorate_client::Error),
    /// No session with the ensemble was available within this time.
    #[error("no session with the ensemble within {0:?}")]
    NoSession(Duration),
    /// A database rejects its branch, or is unreachable.
    #[error("{database}: {failure}")]
    Database {
        /// The name of the database.
        database: String,
        /// The failure that the database reported.
        failure: ResourceFailure,
    },
    /// The transaction was rolled back, and had no effect.
    #[error("rolled back: {0}")]
    Aborted(AbortCause),
    /// The program has ended the transaction of a branch itself, with `COMMIT` or `ROLLBACK`. The
    /// other branches were rolled back, and so was the work before that statement. Later writes on
    /// that connection may have committed, unless the database has refused them.
    #[error("{database}: {ENDED_EARLY}, and its later statements may have committed")]
    BranchEnded {
        /// The name of the database.
        database: String,
    },
    /// The transaction was rolled back, but its writes to a non-transactional table, such as
    /// MyISAM's, remain. A retry would repeat them. If the database has such tables and cannot be
    /// asked, as after a lost connection, the error only means that there may be such writes.
    #[error("{database}: rolled back, but writes to a non-transactional table may remain")]
    PartlyCommitted {
        /// The name of the database.
        database: String,
    },
    /// The transaction is in progress in a live process, which may not have prepared all branches.
    /// It can be rolled back manually, but not committed.
    #[error("transaction {id} is in progress in a live process: it can only be aborted")]
    UnderWay {
        /// The transaction id.
        id: String,
    },
    /// The transaction will either commit or abort, but the outcome is not known yet: the ensemble
    /// does not respond, or the connection to a database was lost during a one-phase commit. Query
    /// [`Coordinator::outcome`](crate::Coordinator::outcome), or check the data.
    #[error("the outcome of transaction {id} is not known yet")]
    Unknown {
        /// The transaction id.
        id: String,
    },
}

/// Why a transaction was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AbortCause {
    /// The client requested the rollback.
    #[error("on request")]
    GivenUp,
    /// The transaction timed out.
    #[error("timed out")]
    Late,
    /// This database could not prepare its branch.
    #[error("{database}: {failure}")]
    Database {
        /// The name of the database.
        database: String,
        /// The failure that the database reported.
        failure: ResourceFailure,
    },
    /// The session with the ensemble was lost. A retry of the transaction may succeed.
    #[error("the session with the ensemble was lost")]
    Fenced,
    /// Another process or an operator ended the transaction.
    #[error("it was resolved externally")]
    Resolved,
}

/// Why a database cannot be set up.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    /// The name is empty, is too long, or has characters other than letters, digits and `-_.`
    #[error("{0:?} is not a valid database name: use up to 64 letters, digits and -_.")]
    Name(String),
    /// The connection parameters are invalid.
    #[error("{0}: {1}")]
    Parameters(String, String),
}

/// Whether a name is valid in the ensemble's records and in an HTTP header: it has 1 to 64 letters,
/// digits and `-_.`
#[must_use]
pub fn is_name(text: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=64).contains(&text.len()) && text.bytes().all(fits)
}

pub(crate) fn validate_resource_name(name: &str) -> Result<String, SetupError> {
    if !is_name(name) {
        return Err(SetupError::Name(name.chars().take(80).collect()));
    }
    Ok(name.to_owned())
}

/// Formats an error together with its causes, which the library's message omits.
pub(crate) fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |error| error.source());
    causes.fold(error.to_string(), |text, cause| match text.contains(&cause.to_string()) {
        true => text,
        false => format!("{text}: {cause}"),
    })
}

/// The text of the failure that becomes [`Error::BranchEnded`].
pub(crate) const ENDED_EARLY: &str = "the program has ended the transaction of the branch";
