//! Why a request did not succeed, by what the caller can know and do.

use wire::ErrorCode;

/// The outcome of a request that did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The server refused it: nothing was done.
    #[error("refused by the server: {0:?}")]
    Refused(ErrorCode),
    /// The server refused it with a number that has no name here.
    #[error("refused by the server with the unknown code {0}")]
    RefusedWith(i32),
    /// One operation of a multi was refused, so none was done.
    #[error("operation {index} of the multi was refused: {code}")]
    MultiRefused {
        /// The position of the operation in the multi, from 0.
        index: usize,
        /// The number of its error.
        code: i32,
    },
    /// The connection was lost while a write was on its way: it may have been done, or not.
    #[error("connection lost: the write may or may not have been applied")]
    Unknown,
    /// The connection was lost too often to answer a read.
    #[error("connection lost before the response arrived")]
    ConnectionLost,
    /// The request's time is over.
    #[error("timed out")]
    TimedOut {
        /// Whether it is a write that was sent: it may have been done, or not.
        outcome_unknown: bool,
    },
    /// The session is over, and its ephemeral nodes with it.
    #[error("the session expired")]
    SessionExpired,
    /// Credentials were refused; the session is of no more use.
    #[error("authentication failed")]
    AuthFailed,
    /// The login of [`Input::Login`](crate::Input::Login) has failed; the session is of no more use.
    #[error("authentication of {user:?} failed: {why}")]
    LoginRefused {
        /// The name of the user.
        user: String,
        /// The reason, and what to do if that is known.
        why: String,
    },
    /// The server has no linearizable reads; the session is of no more use.
    #[error("the server does not support linearizable reads: only Quorate servers do")]
    LinearizableReadsRefused,
    /// The client was closed.
    #[error("the client is closed")]
    Closed,
    /// The path is not valid; nothing was sent.
    #[error("{0:?} is not a valid path")]
    InvalidPath(String),
    /// Another argument is not valid; nothing was sent.
    #[error("invalid argument: {0}")]
    InvalidArgument(&'static str),
    /// The request is larger than a server takes; nothing was sent.
    #[error("a request of {size} bytes is too large: the limit is {limit}")]
    TooLarge {
        /// The frame's size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The answer to a read is larger than this client accepts.
    #[error("a response of {size} bytes is too large: the client's limit is {limit}")]
    ReplyTooLarge {
        /// The frame's size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// Too many requests or watchers are outstanding; nothing was sent.
    #[error("too many requests or watchers are outstanding")]
    Overloaded,
    /// The server's answer cannot be read. A write was done.
    #[error("the server's response is malformed")]
    BadReply,
}

impl Error {
    /// The error of a reply header's number, which is not 0.
    #[must_use]
    pub fn of_code(code: i32) -> Error {
        match ErrorCode::from_number(code) {
            Some(ErrorCode::SessionExpired) => Error::SessionExpired,
            Some(ErrorCode::AuthFailed | ErrorCode::SessionClosedRequireSaslAuth) => {
                Error::AuthFailed
            }
            Some(code) => Error::Refused(code),
            None => Error::RefusedWith(code),
        }
    }

    /// Whether the session is over, and with it all that it held.
    #[must_use]
    pub fn ends_session(&self) -> bool {
        matches!(self, Error::SessionExpired | Error::AuthFailed | Error::Closed)
    }
}
