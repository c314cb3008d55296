//! Builds the response to a four-letter word, fetching from the server only the data that this word
//! needs.

use base::{SessionId, Zxid};
use std::fmt::{self, Display, Write};

use crate::status::to_json;
use crate::{
    ConfResponse, ConnectionInfo, DirectorySizes, DumpResponse, EnviResponse, MemberStatus,
    ServerMode, SrvrResponse, StatResponse, TopUsageReport, WatchListEntry, WatchesByPath,
    WatchesBySession, WatchesSummary, Word,
};

/// The response to most words while the server is not serving clients.
pub const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// The data that a server must provide. Each method returns a copy, and holds no lock after it
/// returns.
pub trait ServerDataSource {
    /// The server's role, or `None` while it is not serving clients.
    fn mode(&self) -> Option<ServerMode>;
    /// Whether the server refuses all writes, although it may serve reads.
    fn is_read_only(&self) -> bool {
        self.mode() == Some(ServerMode::ReadOnly)
    }
    /// The data for `srvr`.
    fn server_summary(&self) -> SrvrResponse;
    /// Every open connection.
    fn connections(&self) -> Vec<ConnectionInfo>;
    /// The configuration in use.
    fn conf(&self) -> ConfResponse;
    /// The sizes of the server's directories.
    fn directory_sizes(&self) -> DirectorySizes;
    /// Sessions, ephemeral nodes and connections.
    fn dump(&self) -> DumpResponse;
    /// The process and its machine.
    fn environment(&self) -> EnviResponse;
    /// The most recent digests of the tree, oldest first.
    fn digests(&self) -> Vec<(Zxid, i64)>;
    /// The text of `mntr`: see [`metrics::mntr`].
    fn metrics(&self) -> String;
    /// Watch counts.
    fn watches_summary(&self) -> WatchesSummary;
    /// Watches by session.
    fn watches_by_session(&self) -> WatchesBySession;
    /// Watches by path.
    fn watches_by_path(&self) -> WatchesByPath;
    /// The data for `qsts`.
    fn member_status(&self) -> MemberStatus;
    /// The watches of a session that is connected to this server. A long list is truncated.
    fn watches_of(&self, session: SessionId) -> Vec<WatchListEntry>;
    /// The data for `qtop`. Measuring it may block for a moment.
    fn top_usage(&self) -> TopUsageReport {
        TopUsageReport::default()
    }
    /// The trace mask.
    fn trace_mask(&self) -> i64;
    /// Changes the trace mask.
    fn set_trace_mask(&mut self, mask: i64);
    /// Resets the statistics of all connections.
    fn reset_connection_stats(&mut self);
    /// Resets the server's statistics: traffic, proposal sizes and metrics.
    fn reset_server_stats(&mut self);
    /// Called before each line of a response whose size grows with the number of connections,
    /// sessions or watches. A server can let its other threads run. `line` counts from 0.
    fn before_line(&self, line: usize) {
        let _ = line;
    }
}

/// The response to a word that the whitelist allows. `argument` holds the bytes that followed the
/// word, and its expected length is [`Word::argument_size`]. A shorter argument is padded with
/// leading zeros.
pub fn build_response(word: Word, argument: &[u8], source: &mut impl ServerDataSource) -> String {
    if word.needs_serving() && source.mode().is_none() {
        let newline = if word == Word::Hash { "" } else { "\n" };
        return format!("{NOT_SERVING}{newline}");
    }
    let number = argument.iter().fold(0, |number: i64, byte| number << 8 | i64::from(*byte));
    match word {
        Word::Conf => source.conf().to_string(),
        Word::Cons => format_with_line_hook(source, ConsResponse(source.connections())),
        Word::Crst => {
            source.reset_connection_stats();
            "Connection stats reset.\n".to_owned()
        }
        Word::Dirs => source.directory_sizes().to_string(),
        Word::Dump => format_with_line_hook(source, source.dump()),
        Word::Envi => source.environment().to_string(),
        Word::Gtmk => source.trace_mask().to_string(),
        Word::Hash => hash_response(&source.digests()),
        Word::Isro => isro_response(source).to_owned(),
        Word::Mntr => source.metrics(),
        Word::Qsts => to_json(&source.member_status()),
        Word::Qtop => to_json(&source.top_usage()),
        Word::Qwch => to_json(&source.watches_of(SessionId(number))),
        Word::Ruok => "imok".to_owned(),
        Word::Srst => {
            source.reset_server_stats();
            "Server stats reset.\n".to_owned()
        }
        Word::Srvr => source.server_summary().to_string(),
        Word::Stat => format_with_line_hook(
            source,
            StatResponse { server: source.server_summary(), connections: source.connections() },
        ),
        Word::Stmk => {
            source.set_trace_mask(number);
            number.to_string()
        }
        Word::Wchc => format_with_line_hook(source, source.watches_by_session()),
        Word::Wchp => format_with_line_hook(source, source.watches_by_path()),
        Word::Wchs => source.watches_summary().to_string(),
    }
}

/// Formats a long response, and calls [`ServerDataSource::before_line`] meanwhile.
fn format_with_line_hook(source: &impl ServerDataSource, content: impl Display) -> String {
    let mut out = LineHookWriter { source, text: String::new(), count: 0 };
    write!(out, "{content}").expect("writing to a string cannot fail");
    out.text
}

struct LineHookWriter<'a, S> {
    source: &'a S,
    text: String,
    count: usize,
}

impl<S: ServerDataSource> Write for LineHookWriter<'_, S> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.text.is_empty() || self.text.ends_with('\n') {
            self.source.before_line(self.count);
            self.count += 1;
        }
        self.text.write_str(text)
    }
}

struct ConsResponse(Vec<ConnectionInfo>);

impl Display for ConsResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|connection| writeln!(f, "{connection}"))?;
        writeln!(f)
    }
}

fn hash_response(digests: &[(Zxid, i64)]) -> String {
    digests.iter().map(|(zxid, digest)| format!("{:x}: {digest}\n", zxid.0)).collect()
}

fn isro_response(source: &impl ServerDataSource) -> &'static str {
    match source.mode() {
        None => "null",
        Some(_) if source.is_read_only() => "ro",
        Some(_) => "rw",
    }
}
