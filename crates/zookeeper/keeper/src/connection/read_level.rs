//! A session requests linearizable reads by sending `addAuth` with the scheme `reads`. Every client
//! library supports `addAuth`, and repeats it after a reconnect.
//!
//! The request carries no credentials, so it adds no identity. Clients may repeat their `addAuth`
//! requests in any order. To make the result independent of the order, the strongest level wins,
//! and a later request cannot lower it.

use super::{Connection, ConnectionContext, ReplyHeaderFields};
use crate::Config;
use base::Zxid;
use wire::ErrorCode;

/// The read consistency that a session has requested, ordered from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReadLevel {
    /// The session has not chosen a level, so the server's configuration decides.
    Unspecified,
    /// Reads show what this member has applied.
    Local,
    /// A read shows every write that was acknowledged to any client before the read arrived.
    Linearizable,
}

impl ReadLevel {
    fn parse(text: &[u8]) -> Option<ReadLevel> {
        match text {
            b"local" => Some(ReadLevel::Local),
            b"linearizable" => Some(ReadLevel::Linearizable),
            _ => None,
        }
    }

    /// Whether reads must wait for a read index. They never wait on a standalone server, which
    /// already has every acknowledged write.
    pub(super) fn is_linearizable(self, config: &Config) -> bool {
        !config.alone
            && match self {
                ReadLevel::Unspecified => config.linearizable_reads,
                ReadLevel::Local => false,
                ReadLevel::Linearizable => true,
            }
    }
}

impl Connection {
    /// Handles the `addAuth` that sets the read level for the session's later reads.
    pub(super) fn set_read_level(
        &mut self,
        xid: i32,
        text: &[u8],
        context: &ConnectionContext<'_>,
    ) {
        match ReadLevel::parse(text) {
            Some(level) => {
                self.read_level = self.read_level.max(level);
                self.reads_linearizably = self.read_level.is_linearizable(context.config);
                self.put_reply(ReplyHeaderFields::new(xid, Zxid::ZERO, 0), |_| Ok(()));
            }
            None => {
                self.counters.auth_failures += 1;
                let wrong = "the scheme reads accepts only linearizable and local";
                self.login.refusal = Some(wrong.to_owned());
                self.reply_error_and_close(xid, Zxid::ZERO, ErrorCode::AuthFailed.number());
            }
        }
    }
}

/// The addAuth scheme that sets the read level.
pub(super) const READS_SCHEME: &str = "reads";
