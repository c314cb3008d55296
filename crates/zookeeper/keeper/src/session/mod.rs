//! Sessions as this member sees them: ids, passwords and expiry.
//!
//! If there is a primary, only the primary expires sessions. A replica reports its active sessions
//! with each heartbeat, and asks the primary before resuming a session on a new connection. The
//! primary tracks each session's owner, which is either the primary itself or the link to a
//! replica. The primary rejects the session's requests from any other source, and the client
//! connection that sent them is closed.
//!
//! Without a primary, the log records which member holds a session. That member is encoded in the
//! session's timeout.

mod expiry;
mod holder;
mod id;
mod password;

pub use expiry::{SessionLiveness, SessionLocation, SessionOwner, SessionTracker};
pub(crate) use holder::{decode_holder, encode_holder};
pub use id::SessionIdGenerator;
pub use password::password;
