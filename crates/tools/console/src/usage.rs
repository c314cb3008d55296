//! Asks a running server, ZooKeeper or Quorate, what its clients hold, for `quorate serve --check`.
//!
//! Only commands that change nothing are sent, one at a time. A server blocks while it lists its
//! watches or ephemeral znodes, so it is asked for a list only if the list is known to be short.

use crate::sessions::{DUMP_MAX, parse_cons_line, parse_ephemerals, parse_session_paths};
use base::SessionId;
use ensemble_status::{EnsembleEndpoints, FourLetterResponse, MemberPollReport, poll_member};
use member_status::{WatchesSummary, Word, escape_unprintable};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use web::http::{Request, StatusCode};

/// The port at which a server is asked.
pub enum UsagePort {
    /// Four-letter words on the client port of the first host.
    Client(Box<EnsembleEndpoints>),
    /// The admin server. The client's URL ends in the path of the commands.
    Admin(Box<web::Client>),
}

/// What a server has reported.
#[derive(Clone, Debug, Default)]
pub struct ServerUsage {
    /// The whole-number metrics of `mntr`, without the prefix `zk_`.
    pub metrics: BTreeMap<String, usize>,
    /// The number of connections that have a session, by client address.
    pub connections: Option<BTreeMap<String, usize>>,
    /// The data watches. Servers do not list child watches.
    pub watch_summary: Option<WatchesSummary>,
    /// The data watches of each session.
    pub watches: Option<PathsBySession>,
    /// The ephemeral znodes of each session.
    pub ephemerals: Option<PathsBySession>,
    /// Whether the server is Quorate, and not ZooKeeper.
    pub is_quorate: bool,
    /// ZooKeeper's system properties, as `-Dname=value`. Only its admin server reports them.
    pub jvm_flags: Option<Vec<String>>,
    /// The commands that gave no result.
    pub omissions: Vec<(Word, Omission)>,
}

/// For each session, the number of its paths and their total length in bytes.
pub type PathsBySession = BTreeMap<SessionId, (usize, usize)>;

/// Why a command gave no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Omission {
    /// The word is missing from the server's whitelist.
    NotAllowed,
    /// The command was not sent, because its list may be so long that the server would stall.
    TooLong,
    /// The command failed for this reason.
    Failed(String),
}

enum Response {
    Text(String),
    Json(Value),
}

impl UsagePort {
    /// Asks for the metrics, connections, watches and JVM flags.
    ///
    /// # Errors
    /// If the server does not respond, or is not serving.
    pub async fn poll_usage(&self) -> Result<ServerUsage, String> {
        let mut usage = self.basic_usage().await?;
        if let UsagePort::Client(_) = self {
            let more = self.ask(Word::Mntr, parse_metrics, &mut usage).await;
            usage.metrics.extend(more.unwrap_or_default());
        }
        usage.connections = self.ask(Word::Cons, parse_connections, &mut usage).await;
        usage.watch_summary = self.ask(Word::Wchs, parse_watch_summary, &mut usage).await;
        let count = usage.watch_summary.map(|summary| summary.watches);
        let count = count.or(usage.metrics.get("watch_count").copied());
        usage.watches = self.list(Word::Wchc, count, parse_watches, &mut usage).await;
        Ok(usage)
    }

    /// Adds the ephemeral znodes to the result of [`UsagePort::poll_usage`].
    pub async fn poll_ephemerals(&self, usage: &mut ServerUsage) {
        let count = usage.metrics.get("ephemerals_count").copied();
        usage.ephemerals = self.list(Word::Dump, count, parse_dump, usage).await;
    }

    /// What needs no entry in the whitelist.
    async fn basic_usage(&self) -> Result<ServerUsage, String> {
        let mut server = match self {
            UsagePort::Client(endpoints) => endpoints.all().next().ok_or("no host is given")?,
            UsagePort::Admin(client) => return basic_usage_from_admin(client).await,
        };
        server.time_max = FIRST_RESPONSE_TIME_MAX;
        let report = poll_member(&server, MemberPollReport::default()).await;
        let report = report.map_err(|error| format!("{error}; {OTHER_PORTS}"))?;
        let is_quorate = report.is_quorate();
        let status = report.status;
        status.role.ok_or(NOT_SERVING)?;
        let counts = [
            ("znode_count", Some(status.znodes)),
            ("num_alive_connections", Some(status.connections)),
            ("ephemerals_count", status.ephemerals),
            ("watch_count", status.watches),
        ];
        let known = |(name, count): (&str, Option<u64>)| {
            Some((name.to_owned(), usize::try_from(count?).ok()?))
        };
        let metrics = counts.into_iter().filter_map(known).collect();
        Ok(ServerUsage { metrics, is_quorate, ..ServerUsage::default() })
    }

    async fn list(
        &self,
        word: Word,
        count: Option<usize>,
        parse: fn(&Response) -> Option<PathsBySession>,
        usage: &mut ServerUsage,
    ) -> Option<PathsBySession> {
        match count? {
            0 => Some(PathsBySession::new()),
            count if count as u64 <= DUMP_MAX => self.ask(word, parse, usage).await,
            _ => {
                usage.omissions.push((word, Omission::TooLong));
                None
            }
        }
    }

    async fn ask<T>(
        &self,
        word: Word,
        parse: fn(&Response) -> Option<T>,
        usage: &mut ServerUsage,
    ) -> Option<T> {
        let malformed = || Omission::Failed("the response is malformed".to_owned());
        let parsed = self.send(word).await.and_then(|it| parse(&it).ok_or_else(malformed));
        parsed.map_err(|omission| usage.omissions.push((word, omission))).ok()
    }

    async fn send(&self, word: Word) -> Result<Response, Omission> {
        let failed = |why: &str| Omission::Failed(why.to_owned());
        let mut server = match self {
            UsagePort::Client(endpoints) => endpoints.all().next().expect("it has been polled"),
            UsagePort::Admin(client) => {
                let json = fetch_command(client, word.name()).await;
                return json.map(Response::Json).map_err(Omission::Failed);
            }
        };
        server.time_max = RESPONSE_TIME_MAX;
        match server.send_four_letter_word(word, &[]).await {
            Ok(FourLetterResponse::Text(text)) => Ok(Response::Text(text)),
            Ok(FourLetterResponse::NotAllowed) => Err(Omission::NotAllowed),
            Ok(FourLetterResponse::NotServing) => Err(failed(NOT_SERVING)),
            Ok(FourLetterResponse::UnknownWord) => Err(failed("the connection was closed")),
            Err(error) => Err(failed(&error.to_string())),
        }
    }
}

async fn basic_usage_from_admin(client: &web::Client) -> Result<ServerUsage, String> {
    let json = fetch_command(client, Word::Mntr.name()).await?;
    let is_quorate = json["version"].as_str().is_some_and(|version| version.contains("quorate"));
    let metrics = parse_metrics(&Response::Json(json));
    let metrics = metrics.filter(|metrics| metrics.contains_key("znode_count"));
    let mut usage =
        ServerUsage { metrics: metrics.ok_or(NOT_SERVING)?, is_quorate, ..ServerUsage::default() };
    // The caller reports it if the flags stay unknown.
    if !is_quorate && let Ok(properties) = fetch_command(client, "system_properties").await {
        usage.jvm_flags = parse_properties(&properties);
    }
    Ok(usage)
}

/// The admin server accepts each four-letter word as the name of a command.
async fn fetch_command(client: &web::Client, name: &str) -> Result<Value, String> {
    let request = Request::get(format!("/{name}")).body(String::new());
    let response = client.fetch(request.expect("the path is valid"), RESPONSE_TIME_MAX).await;
    let response = response.map_err(|error| error.to_string())?;
    match (response.status(), serde_json::from_slice::<Value>(response.body())) {
        (StatusCode::UNAUTHORIZED, _) => {
            Err("it needs a valid token in quorate.http.tokenFile".to_owned())
        }
        (_, Ok(json)) if json["error"].is_string() => {
            Err(escape_unprintable(&json["error"].to_string()).to_string())
        }
        (StatusCode::OK, Ok(json)) => Ok(json),
        (status, _) => Err(format!("the response ({status}) is not that of an admin command")),
    }
}

fn parse_metrics(response: &Response) -> Option<BTreeMap<String, usize>> {
    Some(match response {
        Response::Text(text) => {
            let lines = text.lines().filter_map(|line| line.strip_prefix("zk_")?.split_once('\t'));
            lines.filter_map(|(name, value)| Some((name.to_owned(), value.parse().ok()?))).collect()
        }
        Response::Json(json) => {
            let fields = json.as_object()?.iter();
            fields.filter_map(|(name, value)| Some((name.clone(), number(value)?))).collect()
        }
    })
}

fn parse_properties(json: &Value) -> Option<Vec<String>> {
    let flag = |(name, value): (&String, &Value)| Some(format!("-D{name}={}", value.as_str()?));
    Some(json.as_object()?.iter().filter_map(flag).collect())
}

fn parse_connections(response: &Response) -> Option<BTreeMap<String, usize>> {
    let clients: Vec<String> = match response {
        Response::Text(text) => {
            text.lines().filter_map(|line| parse_cons_line(line, "")?.1.client).collect()
        }
        Response::Json(json) => {
            let secure = json["secure_connections"].as_array().into_iter().flatten();
            let all = json["connections"].as_array()?.iter().chain(secure);
            let sessions = all.filter(|connection| connection["session_id"].is_number());
            sessions.filter_map(|it| Some(it["remote_socket_address"].as_str()?.into())).collect()
        }
    };
    let mut counts = BTreeMap::new();
    for (address, _port) in clients.iter().filter_map(|client| client.rsplit_once(':')) {
        *counts.entry(escape_unprintable(address).to_string()).or_default() += 1;
    }
    Some(counts)
}

fn parse_watch_summary(response: &Response) -> Option<WatchesSummary> {
    let numbers: Vec<usize> = match response {
        Response::Text(text) => {
            text.split([' ', ':', '\n']).filter_map(|word| word.parse().ok()).collect()
        }
        Response::Json(json) => {
            let names = ["num_connections", "num_paths", "num_total_watches"];
            names.into_iter().filter_map(|name| number(&json[name])).collect()
        }
    };
    let [connections, paths, watches] = numbers[..] else { return None };
    Some(WatchesSummary { connections, paths, watches })
}

fn parse_watches(response: &Response) -> Option<PathsBySession> {
    match response {
        Response::Text(text) => Some(sum_paths(parse_session_paths(text))),
        Response::Json(json) => sum_json_paths(&json["session_id_to_watched_paths"]),
    }
}

fn parse_dump(response: &Response) -> Option<PathsBySession> {
    match response {
        Response::Text(text) => Some(sum_paths(parse_ephemerals(text))),
        Response::Json(json) => sum_json_paths(&json["session_id_to_ephemeral_paths"]),
    }
}

fn sum_paths(sessions: Vec<(i64, Vec<String>)>) -> PathsBySession {
    let sum = |paths: Vec<String>| (paths.len(), paths.iter().map(String::len).sum());
    sessions.into_iter().map(|(session, paths)| (SessionId(session), sum(paths))).collect()
}

fn sum_json_paths(sessions: &Value) -> Option<PathsBySession> {
    let sum = |(session, paths): (&String, &Value)| {
        let paths = paths.as_array()?;
        let bytes = paths.iter().filter_map(Value::as_str).map(str::len).sum();
        Some((SessionId(session.parse().ok()?), (paths.len(), bytes)))
    };
    sessions.as_object()?.iter().map(sum).collect()
}

fn number(value: &Value) -> Option<usize> {
    usize::try_from(value.as_u64()?).ok()
}

/// For [`crate::fuzz_all_parsers`].
pub(crate) fn fuzz_parsers(text: &str) {
    let json = serde_json::from_str(text).ok().map(Response::Json);
    for response in json.iter().chain([&Response::Text(text.to_owned())]) {
        parse_metrics(response);
        parse_connections(response);
        parse_watch_summary(response);
        parse_watches(response);
        parse_dump(response);
    }
}

/// Such ports do not respond to a four-letter word.
const OTHER_PORTS: &str =
    "an admin server needs http:// or https://, and a TLS port needs --client-configuration";
const NOT_SERVING: &str = "the server is not serving requests";
/// A busy ZooKeeper can take two seconds for `mntr`, and a wrong port should not take much longer.
const FIRST_RESPONSE_TIME_MAX: Duration = Duration::from_secs(5);
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use super::*;
    use member_status::WatchesBySession;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::any;

    macro_rules! recorded {
        ($word:literal) => {
            &Response::Text(
                include_str!(concat!(
                    "../../../zookeeper/member-status/testdata/standalone/",
                    $word
                ))
                .to_owned(),
            )
        };
    }

    #[test]
    fn zookeepers_responses_are_read() {
        let connections = parse_connections(recorded!("cons")).unwrap();
        assert_eq!(Vec::from_iter(connections), [("127.0.0.1".to_owned(), 2)]);
        let summary = WatchesSummary { connections: 2, paths: 2, watches: 3 };
        assert_eq!(parse_watch_summary(recorded!("wchs")), Some(summary));
        let watches = parse_watches(recorded!("wchc")).unwrap();
        assert_eq!(Vec::from_iter(watches.into_values()), [(2, 7), (1, 2)]);
        assert!(!parse_dump(recorded!("dump")).unwrap().is_empty());
    }

    proptest::proptest! {
        #[test]
        fn both_ports_give_the_same_watches(
            sessions in btree_map(any::<i64>(), vec("/[ -~\u{e9}]{0,9}", 0..4), 0..4),
        ) {
            let json = serde_json::json!({ "session_id_to_watched_paths": sessions });
            let listed = sessions.iter().map(|(id, paths)| (SessionId(*id), paths.clone()));
            let text = WatchesBySession(listed.collect()).to_string();
            let expected = Some(sum_paths(sessions.into_iter().collect()));
            assert_eq!(parse_watches(&Response::Text(text)), expected);
            assert_eq!(parse_watches(&Response::Json(json)), expected);
        }
    }
}
