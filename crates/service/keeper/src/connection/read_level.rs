//! How a session says that it wants linearizable reads: by an `addAuth` with the scheme `reads`.
//! Every client has this request, and repeats it when it connects again.
//!
//! The session gets no identity by it, for it proves nothing. Clients repeat their `addAuth`s in
//! any order, so the strongest wish counts, and cannot be taken back.

use super::{Connection, Desk, Reply};
use crate::Config;
use base::Zxid;
use wire::ErrorCode;

/// How a session wants its reads. The later variants are the greater ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReadLevel {
    /// The session has not said it, so the server's configuration decides.
    Unsaid,
    /// Reads show what this member has applied.
    Local,
    /// Reads show everything that was acknowledged to any client before they came.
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

    /// Whether reads have to wait. A server without peers has all that was acknowledged.
    pub(super) fn is_linearizable(self, config: &Config) -> bool {
        !config.alone
            && match self {
                ReadLevel::Unsaid => config.linearizable_reads,
                ReadLevel::Local => false,
                ReadLevel::Linearizable => true,
            }
    }
}

impl Connection {
    /// The session says how it wants its reads, from here on.
    pub(super) fn choose_reads(&mut self, xid: i32, text: &[u8], desk: &Desk<'_>) {
        match ReadLevel::parse(text) {
            Some(level) => {
                self.read_level = self.read_level.max(level);
                self.reads_linearizably = self.read_level.is_linearizable(desk.config);
                self.reply(Reply::new(xid, Zxid::ZERO, 0), |_| Ok(()));
            }
            None => {
                self.tally.auth_failures += 1;
                let wrong = "the scheme reads accepts only linearizable and local";
                self.login.refusal = Some(wrong.to_owned());
                self.refuse(xid, Zxid::ZERO, ErrorCode::AuthFailed.number());
            }
        }
    }
}

/// The scheme of such an addAuth.
pub(super) const READS_SCHEME: &str = "reads";
