//! Sends commands to the members' admin servers or control sockets, and explains their refusals.

use super::CliResult;
use commands::control::ControlConnection;
use member_status::escape_unprintable;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;
use web::http::{Request, StatusCode, header};
use web::{Client, ClientFlags, PortRefusal};

/// The admin servers of an ensemble.
pub(super) struct AdminClients(pub(super) Vec<AdminClient>);

/// One member.
pub(super) struct AdminClient {
    pub(super) name: String,
    route: AdminRoute,
}

enum AdminRoute {
    /// With the `Authorization` header.
    Http(Client, String),
    /// Through the socket in this data directory.
    Local(PathBuf),
}

impl AdminClients {
    /// The servers on this machine that have these files.
    pub(super) fn local(files: &[PathBuf]) -> CliResult<AdminClients> {
        let client = |file: &PathBuf| {
            let route = AdminRoute::Local(crate::config_sources::data_dir_of(file)?);
            Ok(AdminClient { name: file.display().to_string(), route })
        };
        files.iter().map(client).collect::<CliResult<_>>().map(AdminClients)
    }

    /// Without an `identity`, actions are authorized by this host's address.
    pub(super) fn new(
        urls: &[String],
        flags: &ClientFlags,
        identity: Option<String>,
    ) -> CliResult<AdminClients> {
        let identity = identity.as_deref().unwrap_or("ip").trim_end();
        let mut clients: Vec<AdminClient> = Vec::new();
        for url in urls {
            if clients.iter().all(|admin_client| admin_client.name != *url) {
                let route = AdminRoute::Http(flags.build_client(url, None)?, identity.to_owned());
                clients.push(AdminClient { name: url.clone(), route });
            }
        }
        Ok(AdminClients(clients))
    }

    /// Runs `work` for all members concurrently. Returns each member's name with its result.
    pub(super) fn map_concurrently<T: Send>(
        &self,
        work: impl Fn(&AdminClient) -> T + Sync,
    ) -> Vec<(String, T)> {
        thread::scope(|scope| {
            let threads = self.0.iter().map(|it| scope.spawn(|| (it.name.clone(), work(it))));
            let threads = Vec::from_iter(threads);
            threads.into_iter().map(|it| it.join().expect("requests do not panic")).collect()
        })
    }
}

impl AdminClient {
    pub(super) fn get(&self, command: &str) -> Result<Value, String> {
        match &self.route {
            AdminRoute::Local(directory) => send_locally(directory, command, GET_TIME_MAX),
            AdminRoute::Http(client, identity) => {
                let request = Request::get(format!("/commands/{command}"))
                    .header(header::AUTHORIZATION, identity);
                send(client, request.body(String::new()), GET_TIME_MAX)
            }
        }
    }

    pub(super) fn post(&self, command: &str, arguments: &Value) -> Result<Value, String> {
        match &self.route {
            AdminRoute::Local(directory) => {
                send_locally(directory, &format!("{command} {arguments}"), POST_TIME_MAX)
            }
            AdminRoute::Http(client, identity) => {
                let request = Request::post(format!("/commands/{command}"))
                    .header(header::AUTHORIZATION, identity)
                    .header(header::CONTENT_TYPE, "application/json");
                send(client, request.body(arguments.to_string()), POST_TIME_MAX)
            }
        }
    }
}

fn send_locally(directory: &Path, command: &str, time_max: Duration) -> Result<Value, String> {
    let response = ControlConnection::open(directory, "use --admin")
        .and_then(|mut connection| connection.request(&format!("command {command}"), time_max));
    let text = response.map_err(|error| escape_unprintable(&error.to_string()))?;
    serde_json::from_str(&text).map_err(|error| error.to_string())
}

fn send(
    client: &Client,
    request: web::http::Result<Request<String>>,
    time_max: Duration,
) -> Result<Value, String> {
    let request = request.map_err(|_| "the identity in --auth-file is not valid in HTTP")?;
    let failed = |error| {
        format!(
            "no response ({error}): check that this is its admin port, and that it runs with admin.enableServer=true; \
             or use --local ZOO_CFG on its host"
        )
    };
    let response = client.send_with_notice(request, time_max).map_err(failed)?;
    if response.port_refusal() == Some(PortRefusal::Token) {
        return Err("give a token of quorate.http.tokenFile in --token-file".to_owned());
    }
    let status = response.status;
    parse_response(status, &response.text().map_err(failed)?)
        .map_err(|text| escape_unprintable(&text))
}

fn parse_response(status: StatusCode, body: &str) -> Result<Value, String> {
    let json = serde_json::from_str::<Value>(body).unwrap_or_default();
    let error = json["error"].as_str();
    Err(match (status, error) {
        (StatusCode::OK, None) if json.is_object() => return Ok(json),
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Some(error)) => {
            format!(
                "{error}: check --auth-file and --token-file, or use --local on the server's host"
            )
        }
        (_, Some(error)) if error.starts_with("Unknown command") => {
            "runs ZooKeeper, which lacks this command".to_owned()
        }
        (_, Some(error)) => error.to_owned(),
        (_, None) => format!("{status}: {}", String::from_iter(body.trim().chars().take(200))),
    })
}

const GET_TIME_MAX: Duration = Duration::from_secs(5);
/// Closing a session with many ephemeral znodes takes time.
const POST_TIME_MAX: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use super::{StatusCode, parse_response};

    #[test]
    fn a_refusal_says_what_to_do() {
        let advice = |status, body| parse_response(status, body).unwrap_err();
        assert!(
            advice(StatusCode::OK, r#"{"error":"Unknown command: top"}"#).contains("ZooKeeper")
        );
        assert!(advice(StatusCode::FORBIDDEN, r#"{"error":"No"}"#).contains("--auth-file"));
        assert!(advice(StatusCode::OK, "<html>").starts_with("200"));
    }
}
