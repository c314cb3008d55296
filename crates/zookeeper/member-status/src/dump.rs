//! `dump`: sessions, ephemeral nodes and connections, grouped by expiry time.

use std::fmt;
use std::net::SocketAddr;

use base::{SessionId, WallTime};

use crate::{java_address, java_date};

/// Items grouped by expiry time, earliest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiryBuckets<T>(pub Vec<(WallTime, Vec<T>)>);

impl<T> Default for ExpiryBuckets<T> {
    fn default() -> Self {
        ExpiryBuckets(Vec::new())
    }
}

/// The sessions that a server knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DumpedSessions {
    /// The sessions by expiry time, on a server that tracks expiry: a standalone server or the
    /// leader.
    Tracked(ExpiryBuckets<SessionId>),
    /// The id of each session and its timeout in milliseconds, on a server that leaves expiry to
    /// the leader.
    Known(Vec<(SessionId, i32)>),
}

/// The data for `dump`. `Display` prints the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpResponse {
    /// Local sessions, which only this server knows; `None` if local sessions are not in use.
    pub local_sessions: Option<ExpiryBuckets<SessionId>>,
    /// Global sessions, which the whole ensemble knows.
    pub sessions: DumpedSessions,
    /// The ephemeral nodes of each session that has any.
    pub ephemerals: Vec<(SessionId, Vec<String>)>,
    /// Connections, each with its session or [`SessionId::NONE`].
    pub connections: ExpiryBuckets<(SocketAddr, SessionId)>,
}

impl fmt::Display for DumpResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "SessionTracker dump:")?;
        self.write_sessions(f)?;
        writeln!(f, "ephemeral nodes dump:")?;
        writeln!(f, "Sessions with Ephemerals ({}):", self.ephemerals.len())?;
        for (session, paths) in &self.ephemerals {
            writeln!(f, "{session}:")?;
            for path in paths {
                writeln!(f, "\t{path}")?;
            }
        }
        writeln!(f, "Connections dump:")?;
        write!(f, "Connections ")?;
        self.connections.write(f, |f, (remote, session)| {
            write!(f, "ip: {} sessionId: {session}", java_address(*remote))
        })
    }
}

impl DumpResponse {
    fn write_sessions(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(local) = &self.local_sessions {
            write!(f, "Local Session ")?;
            local.write(f, |f, session| write!(f, "{session}"))?;
        }
        match &self.sessions {
            DumpedSessions::Tracked(buckets) => {
                if self.local_sessions.is_some() {
                    write!(f, "Global ")?;
                }
                write!(f, "Session ")?;
                buckets.write(f, |f, session| write!(f, "{session}"))
            }
            DumpedSessions::Known(known) => {
                writeln!(f, "Global Sessions({}):", known.len())?;
                known.iter().try_for_each(|(id, timeout)| writeln!(f, "{id}\t{timeout}ms"))
            }
        }
    }
}

impl<T> ExpiryBuckets<T> {
    fn write(
        &self,
        f: &mut fmt::Formatter<'_>,
        write_one: impl Fn(&mut fmt::Formatter<'_>, &T) -> fmt::Result,
    ) -> fmt::Result {
        let all: usize = self.0.iter().map(|(_, bucket)| bucket.len()).sum();
        writeln!(f, "Sets ({})/({all}):", self.0.len())?;
        for (time, bucket) in &self.0 {
            writeln!(f, "{} expire at {}:", bucket.len(), java_date(*time))?;
            for one in bucket {
                write!(f, "\t")?;
                write_one(f, one)?;
                writeln!(f)?;
            }
        }
        Ok(())
    }
}
