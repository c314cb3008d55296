//! Why the ensemble could not do what a client wants, in the words that Consul's clients know.

use consul::{Answer, Stored};
use quorate_client::Error;

#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Trouble {
    #[error("{0}")]
    Client(#[from] Error),
    /// Others were quicker each time.
    #[error("too many concurrent changes to the same keys: try again")]
    Busy,
    #[error("these keys hold more than {0} MiB: request fewer keys, or only their names")]
    TooMuch(usize),
    #[error("a transaction of {0} bytes is too large: it writes more than 1 MiB")]
    TooLarge(usize),
    /// A check that a session depends on is not there, or fails.
    #[error("{0}")]
    Check(String),
}

impl Trouble {
    /// Clients try again at the status 500, and take other ones for their own mistakes.
    pub(super) fn answer(&self, servers: &str) -> Answer {
        match self {
            Trouble::Client(error @ (Error::NoAuth | Error::AuthFailed)) => {
                Stored::failed(403, &format!("Permission denied: the ensemble {servers}: {error}"))
            }
            Trouble::Client(error) if error.outcome_unknown() => {
                Stored::failed(500, &format!("the ensemble {servers}: {error}"))
            }
            Trouble::Client(error) => {
                Stored::failed(500, &format!("No cluster leader: the ensemble {servers}: {error}"))
            }
            Trouble::TooMuch(_) | Trouble::TooLarge(_) => Stored::failed(413, &self.to_string()),
            Trouble::Busy | Trouble::Check(_) => Stored::failed(500, &self.to_string()),
        }
    }
}
