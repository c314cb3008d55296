//! Reads the final state of a Consul datacenter.
//!
//! A lock that Consul grants after the read would have two holders. So Consul must commit no
//! change after it. The read comes from the last leader, which has every acknowledged write.

use super::keys::{parse_list, read_keys_in_batches};
use crate::acl_import::{ConsulAcls, SendRequest, get_json, items, text};
use consul::acl::MANAGEMENT_POLICY_ID;
use consul::{ConsulKey, ConsulSession};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::thread::sleep;
use std::time::Duration;
use web::http::Method;

/// The keys, sessions, ACLs and external nodes of a stopped Consul. It has the tokens' secrets.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct ConsulExport {
    /// All keys, with their locks.
    pub keys: Vec<ConsulKey>,
    /// All sessions.
    pub sessions: Vec<ConsulSession>,
    /// `None` if Consul has no ACLs.
    pub(super) acls: Option<ConsulAcls>,
    /// The registrations of the external nodes.
    #[serde(default)]
    pub(super) external: Vec<Value>,
}

impl std::fmt::Debug for ConsulExport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ConsulExport of {} keys", self.keys.len())
    }
}

/// Sends a GET request for this path. Returns the response's `X-Consul-Index`, if it has one.
type ReadIndex<'a> = &'a (dyn Fn(&str) -> Result<Option<u64>, String> + Sync);

/// Waits until the operator has stopped the other servers of Consul's leader, and then reads it. A
/// single server is made to leave instead. `say` tells the operator what to do.
///
/// # Errors
/// If Consul refuses the token, or has data that agents cannot store. It has not been stopped then.
pub fn export_consul(
    consul: SendRequest<'_>,
    read_index: ReadIndex<'_>,
    say: &dyn Fn(&str),
) -> Result<ConsulExport, String> {
    let has_acls = require_management_token(consul)?;
    let leader: String = read(consul, "/v1/status/leader")?;
    if get_json(consul, "/v1/agent/self")?["Stats"]["consul"]["leader"] != "true" {
        return Err(format!("this agent is not Consul's leader: use the server at {leader:?}"));
    }
    // A first read finds the problems while Consul still runs.
    let mut reader =
        StateReader { has_acls, acl_lists: Vec::new(), export: ConsulExport::default() };
    reader.read(consul, read_keys_in_batches(consul)?)?;
    if let Some(acls) = &reader.export.acls {
        refuse_legacy_tokens(acls)?;
        acls.problems().iter().for_each(|problem| say(&format!("warning: {problem}")));
    }
    warn_of_prepared_queries(consul, say)?;
    reader.export.external = super::external::read_registrations(consul)?;
    let peers: Vec<String> = read(consul, "/v1/status/peers")?;
    if peers.len() > 1 {
        wait_for_lost_quorum(consul, &leader, &peers, say)?;
        let stale: SendRequest<'_> = &|method, path, body| {
            let separator = if path.contains('?') { '&' } else { '?' };
            consul(method, &format!("{path}{separator}stale"), body)
        };
        reader.read(stale, read_keys_in_batches(stale)?)?;
    } else {
        if !reader.read_and_watch(consul, read_index, "3s")? {
            return Err(format!("keys keep changing, and Consul has one server: {QUIET_EXPORT}"));
        }
        say("Consul has one server, which leaves now.");
        read_while_leaving(consul, read_index, &mut reader)?;
    }
    Ok(reader.export)
}

/// Only a running Consul can convert them.
fn refuse_legacy_tokens(acls: &ConsulAcls) -> Result<(), String> {
    let tokens = acls.legacy_tokens();
    if tokens.is_empty() {
        return Ok(());
    }
    Err(format!(
        "agents cannot store legacy tokens: {}. Delete each, or give it a policy with \
         `consul acl token update -upgrade-legacy`",
        tokens.join(", ")
    ))
}

fn warn_of_prepared_queries(consul: SendRequest<'_>, say: &dyn Fn(&str)) -> Result<(), String> {
    for query in items(&get_json(consul, "/v1/query")?) {
        let (name, id) = (text(&query["Name"]), text(&query["ID"]));
        say(&format!("warning: prepared query {name:?} ({id}): agents have no prepared queries"));
    }
    Ok(())
}

/// Keeps an export up to date.
struct StateReader {
    has_acls: bool,
    /// The lists from which the export's ACLs were read. Reading all records takes much longer.
    acl_lists: Vec<Value>,
    export: ConsulExport,
}

impl StateReader {
    /// Takes the keys that have just been read, and reads the sessions and ACLs.
    fn read(&mut self, consul: SendRequest<'_>, keys: Vec<ConsulKey>) -> Result<(), String> {
        self.export.keys = keys;
        for key in &self.export.keys {
            if let Err(refusal) = key.to_operation() {
                let why = String::from_utf8_lossy(&refusal.body);
                return Err(format!("agents cannot store the key {:?}: {why}", key.key));
            }
        }
        self.export.sessions = read(consul, "/v1/session/list")?;
        if self.has_acls {
            let lists = ConsulAcls::read_lists(consul)?;
            if lists != self.acl_lists {
                self.export.acls = Some(ConsulAcls::read(consul)?);
                self.acl_lists = lists;
            }
        }
        Ok(())
    }

    /// Reads the state, and waits for a change of a key. Returns whether none came before Consul
    /// exited or ended the wait.
    fn read_and_watch(
        &mut self,
        consul: SendRequest<'_>,
        read_index: ReadIndex<'_>,
        wait: &str,
    ) -> Result<bool, String> {
        // The index is read first, so any write that the keys may lack changes it.
        let index = read_index("/v1/kv/?keys")?.ok_or("Consul's response has no index")?;
        // A server that is leaving has no time for many requests.
        self.read(consul, parse_list(consul(Method::GET, "/v1/kv/?recurse", "")?)?)?;
        match read_index(&format!("/v1/kv/?keys&wait={wait}&index={index}")) {
            Ok(later) => Ok(later == Some(index)),
            Err(_) if has_exited(consul) => Ok(true),
            // The watch may have missed a change.
            Err(error) => Err(error),
        }
    }
}

/// A server that is only leaving still responds, with an error.
fn has_exited(consul: SendRequest<'_>) -> bool {
    consul(Method::GET, "/v1/status/leader", "").is_err()
}

/// Consul silently omits what a token may not read. Returns whether it has ACLs.
fn require_management_token(consul: SendRequest<'_>) -> Result<bool, String> {
    let token: Value = match consul(Method::GET, "/v1/acl/token/self", "")? {
        (401, _) => return Ok(false),
        (200, body) => serde_json::from_str(&body).unwrap_or_default(),
        (_, why) => return Err(format!("the export needs a management token: {why}")),
    };
    let mut policies = token["Policies"].as_array().into_iter().flatten();
    if !policies.any(|policy| policy["ID"] == MANAGEMENT_POLICY_ID) {
        return Err("the export needs a token with the policy global-management".to_owned());
    }
    Ok(true)
}

fn wait_for_lost_quorum(
    consul: SendRequest<'_>,
    leader: &str,
    peers: &[String],
    say: &dyn Fn(&str),
) -> Result<(), String> {
    let others: Vec<&str> = peers.iter().map(String::as_str).filter(|it| *it != leader).collect();
    say(&format!(
        "Stop Consul on the other servers now, without `consul leave`: {}. Keep this one running.",
        others.join(", ")
    ));
    let quorum = peers.len() / 2 + 1;
    loop {
        let current: String = read(consul, "/v1/status/leader?stale")?;
        if !current.is_empty() && current != leader {
            return Err(format!("Consul has a new leader: run the command again on {current}"));
        }
        if read::<Vec<String>>(consul, "/v1/status/peers?stale")?.len() != peers.len() {
            return Err("a server has left or joined: run the command again".to_owned());
        }
        if current.is_empty() {
            let stopped = others.iter().filter(|address| refuses_connections(address)).count();
            if peers.len() - stopped < quorum {
                return Ok(());
            }
        }
        sleep(POLL_INTERVAL);
    }
}

/// A server that is only silent may still be part of a quorum.
fn refuses_connections(address: &str) -> bool {
    let Ok(address) = address.parse::<SocketAddr>() else { return false };
    let attempt = TcpStream::connect_timeout(&address, 3 * POLL_INTERVAL);
    attempt.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

/// A single server that leaves refuses all new requests for `leave_drain_time`, even stale reads,
/// and then exits. A blocking query from before that time shows whether the last read was final.
fn read_while_leaving(
    consul: SendRequest<'_>,
    read_index: ReadIndex<'_>,
    reader: &mut StateReader,
) -> Result<(), String> {
    std::thread::scope(|scope| {
        let leave = scope.spawn(|| consul(Method::PUT, "/v1/agent/leave", ""));
        let is_serving = || matches!(consul(Method::GET, "/v1/kv/quorate", ""), Ok((200 | 404, _)));
        let mut is_final = false;
        while !leave.is_finished() && is_serving() {
            is_final = reader.read_and_watch(consul, read_index, "15s") == Ok(true);
        }
        match leave.join().expect("the request does not panic")? {
            (200, _) if is_final => Ok(()),
            (200, _) => Err(format!(
                "a key may have changed just before Consul exited. It keeps its data: start it, \
                 {QUIET_EXPORT}"
            )),
            (_, why) => Err(format!("Consul does not leave: {why}")),
        }
    })
}

fn read<T: DeserializeOwned>(consul: SendRequest<'_>, path: &str) -> Result<T, String> {
    serde_json::from_value(get_json(consul, path)?).map_err(|error| format!("{path}: {error}"))
}

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const QUIET_EXPORT: &str = "stop the programs that write keys or join a second server, and run the \
    command again";

#[cfg(test)]
mod tests {
    use super::{MANAGEMENT_POLICY_ID, export_consul};
    use serde_json::json;
    use std::cell::RefCell;

    /// What an export prints, and its error, if Consul has a token with these rules. The export
    /// fails when it asks for the servers, which it does before it stops any.
    fn export_with_token(rules: &str) -> (Vec<String>, String) {
        let respond = |_, path: &str, _: &str| {
            let body = match path {
                "/v1/status/peers" => return Err("the export has gone on".to_owned()),
                "/v1/status/leader" => json!("10.0.0.1:8300"),
                "/v1/agent/self" => json!({ "Stats": { "consul": { "leader": "true" } } }),
                "/v1/acl/token/self" => json!({ "Policies": [{ "ID": MANAGEMENT_POLICY_ID }] }),
                "/v1/acl/tokens" => json!([{ "AccessorID": "a" }]),
                "/v1/acl/token/a" => json!({ "AccessorID": "a", "Rules": rules }),
                "/v1/acl/auth-methods" => json!([{ "Name": "minikube" }]),
                "/v1/query" => json!([{ "Name": "nearest", "ID": "q" }]),
                _ => json!([]),
            };
            Ok((200, body.to_string()))
        };
        let said = RefCell::new(Vec::new());
        let result = export_consul(&respond, &|_| Ok(Some(1)), &|line| {
            said.borrow_mut().push(line.to_owned())
        });
        (said.into_inner(), result.unwrap_err())
    }

    /// The error of an export from a single server, whose keys had the index 7 before the watch.
    fn export_with_watch(watch: &Result<Option<u64>, String>) -> String {
        let respond = |_, path: &str, _: &str| {
            let body = match path {
                "/v1/agent/leave" => return Err("Consul has left".to_owned()),
                "/v1/acl/token/self" => return Ok((401, String::new())),
                "/v1/status/leader" => json!("10.0.0.1:8300"),
                "/v1/status/peers" => json!(["10.0.0.1:8300"]),
                "/v1/agent/self" => json!({ "Stats": { "consul": { "leader": "true" } } }),
                _ => json!([]),
            };
            Ok((200, body.to_string()))
        };
        let read_index =
            |path: &str| if path.contains("index=7") { watch.clone() } else { Ok(Some(7)) };
        export_consul(&respond, &read_index, &|_| ()).unwrap_err()
    }

    /// The watch then ends at once with the keys that were read, although Consul is not quiet.
    #[test]
    fn a_single_server_does_not_leave_if_a_key_changed_during_the_read() {
        let error = export_with_watch(&Ok(Some(8)));
        assert!(error.contains("keys keep changing"), "{error}");
        assert_eq!(export_with_watch(&Ok(Some(7))), "Consul has left");
    }

    #[test]
    fn a_broken_watch_of_a_running_server_does_not_count_as_quiet() {
        assert_eq!(export_with_watch(&Err("connection reset".to_owned())), "connection reset");
    }

    #[test]
    fn a_legacy_token_is_refused_while_consul_still_runs() {
        let (_, error) = export_with_token("operator = \"read\"");
        assert!(error.contains("legacy tokens: token a "), "{error}");
    }

    #[test]
    fn auth_methods_and_prepared_queries_are_named_while_consul_still_runs() {
        let (said, error) = export_with_token("");
        assert_eq!(error, "the export has gone on");
        assert!(said[0].contains("minikube") && said[1].contains("nearest"), "{said:?}");
    }
}
