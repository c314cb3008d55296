//! Runs the watches in the configuration: each is a blocking query whose results go to a handler.
//!
//! As in Consul, the handler gets the first result, and then each result that differs from the one
//! before. The watch does not query while its handler runs, so a slow handler misses intermediate
//! results.

use crate::api::http::HttpApi;
use crate::config::options::AgentOptions;
use crate::config::{HttpHandlerConfig, SettingLocation, WatchConfig, WatchHandler, WatchKind};
use crate::host::GossipHost;
use crate::host::start::StartError;
use health::{CheckDefinition, CheckKind, TlsVerification, ValidDefinition};
use registry::model::Status;
use std::fmt::Write as _;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};
use web::percent_encode;

/// The running watches.
#[derive(Debug)]
pub(crate) struct WatchRunner {
    http_api: HttpApi,
    host: GossipHost,
    /// Whether watches wait until the agent has synchronized with a peer. Without the wait, a
    /// handler could write a load balancer configuration that has no backends.
    expects_peers: bool,
    /// The running watches, without the file positions (`origin`) of their definitions.
    running: Vec<(WatchConfig, AbortHandle)>,
    tasks: JoinSet<()>,
}

impl WatchRunner {
    pub(crate) fn new(http_api: HttpApi, host: GossipHost, options: &AgentOptions) -> WatchRunner {
        let expects_peers = !options.join.is_empty();
        WatchRunner { http_api, host, expects_peers, running: Vec::new(), tasks: JoinSet::new() }
    }

    /// Starts and stops watches, so that only the given ones are running. An unchanged watch is not
    /// restarted.
    pub(crate) fn reconcile(&mut self, watches: &[WatchConfig]) {
        let mut old = std::mem::take(&mut self.running);
        for watch in watches {
            let plain = WatchConfig { origin: SettingLocation::default(), ..watch.clone() };
            let kept = old.iter().position(|(other, _)| *other == plain);
            self.running.push(kept.map(|at| old.swap_remove(at)).unwrap_or_else(|| {
                let task = run_watch(
                    self.http_api.clone(),
                    self.host.clone(),
                    watch.clone(),
                    self.expects_peers,
                );
                (plain, self.tasks.spawn(task))
            }));
        }
        old.iter().for_each(|(_, task)| task.abort());
        while self.tasks.try_join_next().is_some() {}
    }
}

/// Rejects a watch whose filter does not apply to its type.
pub(crate) fn validate_filter(watches: &[WatchConfig]) -> Result<(), StartError> {
    let is_of_keys =
        |it: &WatchConfig| matches!(it.kind, WatchKind::Key(_) | WatchKind::KeyPrefix(_));
    if let Some(watch) = watches.iter().find(|it| is_of_keys(it) && it.filter.is_some()) {
        let text = format!("{}: a watch of keys cannot have a filter", watch.origin);
        return Err(StartError::Invalid(text));
    }
    Ok(())
}

async fn run_watch(http_api: HttpApi, host: GossipHost, watch: WatchConfig, expects_peers: bool) {
    while expects_peers && host.with_registry(|it, _, _| it.is_partial() || !it.has_catalog()) {
        tokio::time::sleep(QUERY_INTERVAL_MIN).await;
    }
    let (target, token) = (request_target(&watch), watch.token.as_ref().map(|token| &*token.0));
    let (mut index, mut last, mut problem) = ("0".to_owned(), None, None);
    loop {
        let answer =
            http_api.handle_request("GET", &format!("{target}&index={index}"), token, b"").await;
        let text = String::from_utf8_lossy(&answer.body).into_owned();
        let Some(new) = answer.header("X-Consul-Index") else {
            if problem.replace(text.clone()).as_ref() != Some(&text) {
                tracing::error!(watch = %watch.origin, "the query of a watch has failed: {text}");
            }
            index = "0".to_owned();
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        };
        (index, problem) = (new.to_owned(), None);
        let result = handler_payload(&watch.kind, &text);
        if last.as_ref() != Some(&result) {
            if let Err(why) = invoke_handler(&watch.handler, &index, &result, &host).await {
                tracing::error!(watch = %watch.origin, "the handler of a watch has failed: {why}");
            }
            last = Some(result);
        }
        tokio::time::sleep(QUERY_INTERVAL_MIN).await;
    }
}

/// The request target of a watch, without an index.
fn request_target(watch: &WatchConfig) -> String {
    let mut target = match &watch.kind {
        WatchKind::Key(key) => format!("/v1/kv/{}?", percent_encode(key.trim_start_matches('/'))),
        WatchKind::KeyPrefix(prefix) => {
            format!("/v1/kv/{}?recurse", percent_encode(prefix.trim_start_matches('/')))
        }
        WatchKind::Services => "/v1/catalog/services?".to_owned(),
        WatchKind::Nodes => "/v1/catalog/nodes?".to_owned(),
        WatchKind::Service { name, tags, passing_only } => {
            let tags = tags
                .iter()
                .map(|tag| format!("&tag={}", percent_encode(tag)))
                .collect::<Vec<_>>()
                .concat();
            format!("/v1/health/service/{}?passing={passing_only}{tags}", percent_encode(name))
        }
        WatchKind::ChecksOfService(name) => format!("/v1/health/checks/{}?", percent_encode(name)),
        WatchKind::ChecksInState(state) => format!("/v1/health/state/{}?", percent_encode(state)),
    };
    for (name, value) in [("dc", &watch.datacenter), ("filter", &watch.filter)] {
        if let Some(value) = value {
            write!(target, "&{name}={}", percent_encode(value)).expect("memory never fails");
        }
    }
    target + if watch.stale { "&stale" } else { "" }
}

/// The JSON for the handler. A key watch passes one object instead of a list. If no key is found,
/// the result is `null`.
fn handler_payload(kind: &WatchKind, body: &str) -> String {
    let entry = body.strip_circumfix('[', ']');
    let json = entry.filter(|_| matches!(kind, WatchKind::Key(_))).unwrap_or(body);
    format!("{}\n", if json.is_empty() { "null" } else { json })
}

async fn invoke_handler(
    handler: &WatchHandler,
    index: &str,
    json: &str,
    host: &GossipHost,
) -> Result<(), String> {
    match handler {
        WatchHandler::Script(words) => {
            let mut command = Command::new(&words[0]);
            command.args(&words[1..]).env("CONSUL_INDEX", index);
            let json = json.to_owned();
            let ran = tokio::task::spawn_blocking(move || run_script_handler(command, &json)).await;
            ran.map_err(std::io::Error::other)
                .flatten()
                .map_err(|error| format!("{}: {error}", words[0]))
        }
        WatchHandler::Http(handler) => {
            let request =
                build_handler_request(handler, index, json).map_err(|error| error.to_string())?;
            let finding = probes::run_check(&request, host.health_check_tls()).await;
            if finding.status == Status::Passing { Ok(()) } else { Err(finding.output) }
        }
    }
}

/// Runs a program with the JSON on its standard input. The program's error output goes to the
/// agent's standard error.
fn run_script_handler(mut command: Command, json: &str) -> std::io::Result<()> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    // A handler need not read its input.
    drop(child.stdin.take().map(|mut input| input.write_all(json.as_bytes())));
    let status = child.wait()?;
    if status.success() { Ok(()) } else { Err(std::io::Error::other(status.to_string())) }
}

/// Builds the request to an HTTP handler. The request is expressed as an HTTP check, because such a
/// check has the same settings as a handler.
fn build_handler_request(
    handler: &HttpHandlerConfig,
    index: &str,
    json: &str,
) -> Result<ValidDefinition, health::DefinitionError> {
    let own = [("Content-Type", "application/json"), ("X-Consul-Index", index)];
    let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let kind = CheckKind::Http {
        url: handler.url.clone(),
        method: handler.method.clone(),
        headers: [&own[..], &handler.headers].concat(),
        body: json.to_owned(),
        follows: true,
        tls: TlsVerification {
            server_name: String::new(),
            skips_verification: handler.tls_skip_verify,
        },
    };
    let definition = CheckDefinition {
        id: "watch".to_owned(),
        name: String::new(),
        service: None,
        notes: String::new(),
        kind,
        interval: RETRY_DELAY,
        timeout: handler.timeout,
        initial: Status::Critical,
        successes: 0,
        failures_before_warning: 0,
        failures: 0,
        deregister_after: None,
    };
    ValidDefinition::new(definition, health::DefinitionSource::Operator, false)
}

/// The minimum time between two queries of a watch.
const QUERY_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// The delay after a failed query.
const RETRY_DELAY: Duration = Duration::from_secs(5);
