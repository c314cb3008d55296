//! Why the registry does not do something.

/// Why the registry does not answer, or does not take something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A text is no address of an agent.
    #[error("{address:?} is not a valid agent address: {why}")]
    Address {
        /// The text.
        address: String,
        /// What is wrong with it.
        why: &'static str,
    },
    /// A token has characters that none has.
    #[error("the token contains invalid characters")]
    Token,
    /// A folder for what is known cannot be used.
    #[error("{folder}: {why}")]
    Folder {
        /// Its path.
        folder: String,
        /// What the system says.
        why: String,
    },
    /// An agent does not answer, or not as one does.
    #[error("{agent}: {why}")]
    Silent {
        /// The agent's address.
        agent: String,
        /// What has happened.
        why: String,
    },
    /// An agent has answered that it does not do this.
    #[error("{agent} refused the request with status {status}: {text}")]
    Refused {
        /// The agent's address.
        agent: String,
        /// Of HTTP.
        status: u16,
        /// What the agent says, cut to its beginning.
        text: String,
    },
}
