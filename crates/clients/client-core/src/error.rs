//! Request errors, classified by what the caller can know about the outcome and do about it.

use wire::ErrorCode;

/// The outcome of a request that did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The server rejected the request, which had no effect.
    #[error("refused by the server: {0:?}")]
    Refused(ErrorCode),
    /// The server rejected the request with an error code that this client does not know.
    #[error("refused by the server with the unknown code {0}")]
    RefusedWith(i32),
    /// One operation of a multi was rejected, so none was applied.
    #[error("operation {index} of the multi was refused: {code}")]
    MultiRefused {
        /// The position of the operation in the multi, from 0.
        index: usize,
        /// The error code of that operation.
        code: i32,
    },
    /// The connection was lost while a write was in flight. The write may or may not have been
    /// applied.
    #[error("connection lost: the write may or may not have been applied")]
    Unknown,
    /// A read failed because the connection was lost on every attempt.
    #[error("connection lost before the response arrived")]
    ConnectionLost,
    /// The request timed out.
    #[error("timed out")]
    TimedOut {
        /// Whether the request is a write that was already sent, and so may or may not have been
        /// applied.
        outcome_unknown: bool,
    },
    /// The session has expired, and its ephemeral znodes are deleted.
    #[error("the session expired")]
    SessionExpired,
    /// The server rejected the credentials. The session can no longer be used.
    #[error("authentication failed")]
    AuthFailed,
    /// The SASL authentication requested by [`Input::Login`](crate::Input::Login) failed. The
    /// session can no longer be used.
    #[error("authentication of {user:?} failed: {why}")]
    LoginRefused {
        /// The name of the user.
        user: String,
        /// The reason, and the remedy if one is known.
        why: String,
    },
    /// The server does not support linearizable reads. The session can no longer be used.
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
    /// The request exceeds the size limit; nothing was sent.
    #[error("a request of {size} bytes is too large: the limit is {limit}")]
    TooLarge {
        /// The frame's size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The response to a read is larger than this client accepts.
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
    /// The server's response cannot be decoded. If the request was a write, it was applied.
    #[error("the server's response is malformed")]
    BadReply,
}

impl Error {
    /// Converts the nonzero error code of a reply header.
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

    /// Whether the error means that the session has ended and lost everything it held.
    #[must_use]
    pub fn ends_session(&self) -> bool {
        matches!(self, Error::SessionExpired | Error::AuthFailed | Error::Closed)
    }
}
