//! The four-letter words: formats a server's state as the text that ZooKeeper's tools parse.
//!
//! A server implements [`ServerDataSource`], and [`build_response`] uses that trait to fetch the
//! data for one word. A server whose state is stored elsewhere can collect the data itself instead.
//! Each data struct implements `Display`, which prints the response to the corresponding word.
//!
//! Source: ZooKeeper's documented words, compared with responses captured from version 3.9.5.
//!
//! # Invariants
//!
//! - The crate keeps no state. Its functions are pure, and the caller supplies all data.

mod conf;
mod connection;
mod date;
mod dump;
mod environment;
mod progress;
mod response;
mod server;
mod status;
mod top;
mod version;
mod watches;
mod word;

#[cfg(test)]
mod tests;

pub use conf::{ConfResponse, DirectorySizes, EnsembleConfLines};
pub use connection::{ConnectionInfo, ConnectionSessionInfo, SocketInterest, java_address};
pub use date::java_date;
pub use dump::{DumpResponse, DumpedSessions, ExpiryBuckets};
pub use environment::{EnviResponse, java_arch};
pub use progress::MemberProgress;
pub use response::{NOT_SERVING, ServerDataSource, build_response};
pub use server::{ServerMode, SrvrResponse, StatResponse};
pub use status::{
    Alarm, ElectionRecord, MemberStatus, PeerProbeResult, PeerRefusal, StateTransfer,
    WatchListEntry,
};
pub use top::{RateLimit, TopSortColumn, TopUsageReport, TopUsageRow, escape_unprintable};
pub use version::{COMPATIBLE_VERSION, full_version};
pub use watches::{WatchesByPath, WatchesBySession, WatchesSummary};
pub use word::{TELNET_INTERRUPT, Whitelist, Word};
