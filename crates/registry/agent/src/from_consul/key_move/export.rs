//! Reads the final state of a Consul datacenter.
//!
//! A lock that Consul grants after the read would have two holders. So Consul must commit no
//! change after it. The read comes from the last leader, which has every acknowledged write.

use super::external::{self, ExternalChecks};
use super::keys::read_keys_in_batches;
use super::single_server::{ReadIndex, read_and_leave};
use crate::from_consul::acl_import::{ConsulAcls, SendRequest, get_json, items, text};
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
    let mut reader = StateReader { has_acls, ..StateReader::default() };
    reader.read(consul, read_keys_in_batches(consul)?)?;
    if let Some(acls) = &reader.export.acls {
        refuse_legacy_tokens(acls)?;
        acls.problems().iter().for_each(|problem| say(&format!("warning: {problem}")));
    }
    warn_of_prepared_queries(consul, say)?;
    let peers: Vec<String> = read(consul, "/v1/status/peers")?;
    if peers.len() > 1 {
        wait_for_lost_quorum(consul, &leader, &peers, say)?;
        let stale: SendRequest<'_> =
            &|method, path, body| consul(method, &with_query(path, "stale"), body);
        reader.read(stale, read_keys_in_batches(stale)?)?;
    } else {
        read_and_leave(consul, read_index, &mut reader, say)?;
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
#[derive(Default)]
pub(super) struct StateReader {
    has_acls: bool,
    /// The lists from which the export's ACLs were read. Reading all records takes much longer.
    acl_lists: Vec<Value>,
    /// The checks from which the export's external nodes were read.
    external_checks: ExternalChecks,
    export: ConsulExport,
}

impl StateReader {
    /// Takes the keys that have just been read, and reads the rest.
    pub(super) fn read(
        &mut self,
        consul: SendRequest<'_>,
        keys: Vec<ConsulKey>,
    ) -> Result<(), String> {
        self.export.keys = keys;
        for key in &self.export.keys {
            if let Err(refusal) = key.to_operation() {
                let why = String::from_utf8_lossy(&refusal.body);
                return Err(format!("agents cannot store the key {:?}: {why}", key.key));
            }
        }
        self.export.sessions = read(consul, SESSION_LIST)?;
        let checks = ExternalChecks::read(consul)?;
        self.export.external = external::read_registrations(consul, &checks)?;
        self.external_checks = checks;
        if self.has_acls {
            let lists = ConsulAcls::read_lists(consul)?;
            if lists != self.acl_lists {
                self.export.acls = Some(ConsulAcls::read(consul)?);
                self.acl_lists = lists;
            }
        }
        Ok(())
    }

    /// Whether a change of this list may concern the export. The checks of agents do not. They
    /// change all the time, and a large site cannot be read again that often.
    pub(super) fn is_affected(&self, consul: SendRequest<'_>, list: &str) -> Result<bool, String> {
        Ok(list != external::CHECK_LIST || ExternalChecks::read(consul)? != self.external_checks)
    }

    /// The paths of lists, one of which gets a new index with any change of more than the keys.
    pub(super) fn other_lists(&self) -> Vec<String> {
        let mut paths = vec![SESSION_LIST.to_owned()];
        paths.extend(external::LISTS.map(str::to_owned));
        if self.has_acls {
            paths.extend(ConsulAcls::list_paths());
        }
        paths
    }
}

/// Consul silently omits what a token may not read. Returns whether it has ACLs.
fn require_management_token(consul: SendRequest<'_>) -> Result<bool, String> {
    let token: Value = match consul(Method::GET, "/v1/acl/token/self", "")? {
        (401, _) => return Ok(false),
        (200, body) => serde_json::from_str(&body).unwrap_or_default(),
        (403, why) => return Err(format!("the export needs a management token: {why}")),
        (_, why) => return Err(why),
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

/// Appends parameters to a path, which may have some already.
pub(super) fn with_query(path: &str, parameters: &str) -> String {
    let separator = if path.contains('?') { '&' } else { '?' };
    format!("{path}{separator}{parameters}")
}

fn read<T: DeserializeOwned>(consul: SendRequest<'_>, path: &str) -> Result<T, String> {
    serde_json::from_value(get_json(consul, path)?).map_err(|error| format!("{path}: {error}"))
}

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const SESSION_LIST: &str = "/v1/session/list";

#[cfg(test)]
mod tests {
    use super::{MANAGEMENT_POLICY_ID, StateReader, export_consul, external::CHECK_LIST};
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

    #[test]
    fn of_all_checks_only_those_of_external_nodes_cause_another_read() {
        let consul_with = |of_agent: &'static str, of_external: &'static str| {
            move |_, path: &str, _: &str| {
                let checks = json!([
                    { "Node": "host", "CheckID": "serfHealth", "Status": "passing" },
                    { "Node": "host", "CheckID": "web", "Status": of_agent },
                    { "Node": "db", "CheckID": "up", "Status": of_external },
                ]);
                Ok((200, if path == CHECK_LIST { checks.to_string() } else { "[]".to_owned() }))
            }
        };
        let mut reader = StateReader::default();
        reader.read(&consul_with("passing", "passing"), Vec::new()).unwrap();
        assert_eq!(reader.is_affected(&consul_with("critical", "passing"), CHECK_LIST), Ok(false));
        assert_eq!(reader.is_affected(&consul_with("passing", "critical"), CHECK_LIST), Ok(true));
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
