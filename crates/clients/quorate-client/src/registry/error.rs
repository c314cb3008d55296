//! The errors of the registry client.

/// Why the registry cannot be reached, or rejects a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A string is not a valid agent address.
    #[error("{address:?} is not a valid agent address: {why}")]
    Address {
        /// The string.
        address: String,
        /// What is wrong with it.
        why: &'static str,
    },
    /// The ACL token contains invalid characters.
    #[error("the token contains invalid characters")]
    Token,
    /// The directory for saved instances cannot be used.
    #[error("{folder}: {why}")]
    Folder {
        /// Its path.
        folder: String,
        /// The operating system's error message.
        why: String,
    },
    /// An agent does not respond, or its response is not valid.
    #[error("{agent}: {why}")]
    Silent {
        /// The agent's address.
        agent: String,
        /// What went wrong.
        why: String,
    },
    /// An agent has rejected the request.
    #[error("{agent} refused the request with status {status}: {text}")]
    Refused {
        /// The agent's address.
        agent: String,
        /// The HTTP status code.
        status: u16,
        /// The start of the agent's error message.
        text: String,
    },
}
