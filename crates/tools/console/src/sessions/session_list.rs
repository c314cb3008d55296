//! Takes a census (a list of all sessions) with the four-letter words `cons` and `dump`. Both are
//! expensive, so all users share one result for a few seconds, and the console sends the words only
//! while a user is viewing sessions.

use crate::access::Caller;
use crate::api::sessions::Session;
use crate::failure::Result;
use crate::tree::format_hex_id;
use crate::{Console, ensemble};
use ensemble_status::{EnsembleEndpoints, FourLetterResponse, Role, ServerEndpoint};
use member_status::Word;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The last census. The lock is held during a refresh, so that only one refresh runs at a time.
#[derive(Default)]
pub(crate) struct SessionListCache(tokio::sync::Mutex<Option<(Instant, Arc<SessionList>)>>);

#[derive(Default)]
pub(super) struct SessionList {
    pub(super) sessions: BTreeMap<i64, Session>,
    /// The paths on the server, by session.
    pub(super) ephemerals: BTreeMap<i64, Vec<String>>,
    pub(super) hints: Vec<String>,
    /// Whether a server has responded to `cons`.
    pub(super) has_connections: bool,
    /// Whether a server has responded to `dump`.
    pub(super) has_ephemerals: bool,
}

impl SessionListCache {
    pub(super) async fn get(caller: &Caller<'_>) -> Result<Arc<SessionList>> {
        let mut cached = caller.console.session_list.0.lock().await;
        match &*cached {
            Some((taken, session_list)) if taken.elapsed() < session_list.cache_ttl() => {
                Ok(Arc::clone(session_list))
            }
            Some(_) | None => {
                let session_list =
                    Arc::new(SessionList::fetch(caller.console, caller.servers()?).await);
                Ok(Arc::clone(&cached.insert((Instant::now(), session_list)).1))
            }
        }
    }
}

impl SessionList {
    async fn fetch(console: &Console, endpoints: &EnsembleEndpoints) -> SessionList {
        if console.monitor.latest_reports().is_empty() {
            ensemble::poll_ensemble(console).await;
        }
        let reports = console.monitor.latest_reports();
        // Every member knows all ephemeral znodes, so avoid sending `dump` to the leader, which is
        // the busiest.
        let serving = reports.iter().filter(|(_, report)| report.role() != Role::NotServing);
        let dumper = serving.min_by_key(|(_, report)| report.role() == Role::Leader);
        let is_large = dumper.is_some_and(|(_, it)| it.status.ephemerals > Some(DUMP_MAX));
        let ask = |server: ServerEndpoint| {
            let responds = reports.iter().any(|(host, _)| *host == server.host);
            let dumps = !is_large && dumper.is_some_and(|(host, _)| *host == server.host);
            async move {
                let cons = if responds {
                    server.send_four_letter_word(Word::Cons, &[]).await.ok()
                } else {
                    None
                };
                let dump = if dumps {
                    server.send_four_letter_word(Word::Dump, &[]).await.ok()
                } else {
                    None
                };
                (server.host.to_string(), cons, dump)
            }
        };
        let (mut session_list, mut dump) = (SessionList::default(), None);
        for (server, cons, own_dump) in endpoints.run_on_each(ask).await {
            dump = dump.or(own_dump);
            match cons {
                Some(FourLetterResponse::Text(text)) => {
                    session_list.has_connections = true;
                    session_list
                        .sessions
                        .extend(text.lines().filter_map(|it| parse_cons_line(it, &server)));
                }
                Some(FourLetterResponse::NotServing) => {}
                Some(FourLetterResponse::NotAllowed) => {
                    session_list.add_hint(&whitelist_hint("connections", Word::Cons))
                }
                Some(FourLetterResponse::UnknownWord) | None => {
                    session_list.add_hint(&format!(
                        "{server} does not respond, so its clients are missing."
                    ));
                }
            }
        }
        match dump {
            Some(FourLetterResponse::Text(text)) => session_list.add_dump(&text),
            Some(FourLetterResponse::NotAllowed) => {
                session_list.add_hint(&whitelist_hint("ephemeral znodes and locks", Word::Dump));
            }
            _ if is_large => {
                session_list.add_hint("Listing over 200,000 ephemeral znodes would stall a server.")
            }
            Some(_) | None => session_list.add_hint("No member reports ephemeral znodes now."),
        }
        if session_list.cache_ttl() > LIFETIME_MIN {
            let seconds = session_list.cache_ttl().as_secs();
            session_list
                .add_hint(&format!("To spare the servers, this data is up to {seconds} s old."));
        }
        session_list
    }

    /// How long the census is reused. A server needs a few microseconds to list each entry, so the
    /// lifetime grows with the number of entries. This keeps listings far below one percent of the
    /// server's time. At one percent, they would raise the server's 99th percentile latency.
    fn cache_ttl(&self) -> Duration {
        let entries = self.sessions.len() + self.ephemerals.values().map(Vec::len).sum::<usize>();
        LIFETIME_MIN.max(LIFETIME_PER_ENTRY * u32::try_from(entries).unwrap_or(u32::MAX))
    }

    fn add_dump(&mut self, text: &str) {
        let sessions = text.split_once(EPHEMERALS_HEADING).map_or(text, |(first, _)| first);
        let ids =
            sessions.lines().filter_map(|line| parse_session_id(line.split_whitespace().next()?));
        self.has_ephemerals = true;
        self.ephemerals = parse_ephemerals(text).into_iter().collect();
        for id in ids.chain(self.ephemerals.keys().copied()) {
            self.sessions
                .entry(id)
                .or_insert_with(|| Session { id: format_hex_id(id), ..Session::default() });
        }
        for (id, session) in &mut self.sessions {
            session.ephemerals = Some(self.ephemerals.get(id).map_or(0, Vec::len));
        }
    }

    fn add_hint(&mut self, text: &str) {
        if !self.hints.iter().any(|hint| hint == text) {
            self.hints.push(text.to_owned());
        }
    }
}

fn whitelist_hint(what: &str, word: Word) -> String {
    format!("To see {what}, add {} to 4lw.commands.whitelist.", word.name())
}

/// Parses a line of `cons`, such as ` /10.0.0.1:4711[1](queued=0,recved=2,sid=0x1,lop=PING)`.
pub(crate) fn parse_cons_line(line: &str, server: &str) -> Option<(i64, Session)> {
    let (head, fields) = line.trim().strip_suffix(')')?.split_once('(')?;
    let client = head.rsplit_once('[')?.0.rsplit('/').next().map(str::to_owned);
    let mut session = Session { client, server: Some(server.to_owned()), ..Session::default() };
    for (name, value) in fields.split(',').filter_map(|field| field.split_once('=')) {
        match name {
            "sid" => value.clone_into(&mut session.id),
            "est" => session.connected_at = value.parse().ok(),
            "to" => session.timeout_ms = value.parse().ok(),
            "recved" => session.requests = value.parse().ok(),
            "lop" => session.last_operation = Some(value.to_owned()),
            _ => {}
        }
    }
    Some((parse_session_id(&session.id)?, session))
}

/// The ephemeral znodes of each session in a response to `dump`.
pub(crate) fn parse_ephemerals(dump: &str) -> Vec<(i64, Vec<String>)> {
    let rest = dump.split_once(EPHEMERALS_HEADING).map_or("", |(_, rest)| rest);
    parse_session_paths(rest.split_once("\nConnections dump:").map_or(rest, |(first, _)| first))
}

/// Parses the format of `dump` and `wchc`: a session id, then its paths, each after a tab.
pub(crate) fn parse_session_paths(text: &str) -> Vec<(i64, Vec<String>)> {
    let mut groups: Vec<(i64, Vec<String>)> = Vec::new();
    for line in text.lines() {
        match (line.strip_prefix('\t'), groups.last_mut()) {
            (Some(path), Some((_, paths))) => paths.push(path.to_owned()),
            _ => groups
                .extend(parse_session_id(line.trim_end_matches(':')).map(|id| (id, Vec::new()))),
        }
    }
    groups
}

pub(super) fn parse_session_id(text: &str) -> Option<i64> {
    u64::from_str_radix(text.strip_prefix("0x")?, 16).ok().map(u64::cast_signed)
}

/// For [`crate::fuzz_all_parsers`].
pub(crate) fn fuzz_parsers(text: &str) {
    let sessions = text.lines().filter_map(|line| parse_cons_line(line, "")).collect();
    SessionList { sessions, ..SessionList::default() }.add_dump(text);
}

const EPHEMERALS_HEADING: &str = "\nephemeral nodes dump:\n";
const LIFETIME_MIN: Duration = Duration::from_secs(5);
const LIFETIME_PER_ENTRY: Duration = Duration::from_micros(1_500);
/// The console asks a server to list its ephemeral znodes or watches only if there are at most this
/// many.
pub(crate) const DUMP_MAX: u64 = 200_000;

#[cfg(test)]
mod tests {
    use super::{SessionList, parse_cons_line};

    #[test]
    fn a_connection_needs_a_session() {
        let line = " /[0:0:0:0:0:0:0:1]:7[1](queued=0,recved=2,sent=2,sid=0xff00000000000001,to=9)";
        let (id, session) = parse_cons_line(line, "zk1").unwrap();
        assert!(id < 0);
        assert_eq!(session.client.as_deref(), Some("[0:0:0:0:0:0:0:1]:7"));
        assert_eq!((session.requests, session.timeout_ms), (Some(2), Some(9)));
        assert_eq!(parse_cons_line(" /127.0.0.1:7[0](queued=0,recved=1,sent=0)", "zk1"), None);
    }

    #[test]
    fn zookeepers_dumps_are_read() {
        for text in [
            include_str!("../../../../zookeeper/member-status/testdata/follower/dump"),
            include_str!("../../../../zookeeper/member-status/testdata/standalone/dump"),
        ] {
            let mut session_list = SessionList::default();
            session_list.add_dump(text);
            let paths = text.lines().filter(|line| line.starts_with("\t/")).count();
            assert_eq!(
                session_list.sessions.values().filter_map(|it| it.ephemerals).sum::<usize>(),
                paths
            );
            assert!(session_list.sessions.values().all(|session| text.contains(&session.id)));
            assert!(!session_list.sessions.is_empty());
        }
    }
}
