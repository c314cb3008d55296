//! Reads the final state of a Consul datacenter.
//!
//! A lock that Consul grants after the read would have two holders. So Consul must commit no
//! change after it. The read comes from the last leader, which has every acknowledged write.

use super::external::{self, ExternalChecks};
use super::keys::read_keys_in_batches;
use super::lost_quorum::{QuorumWait, probe_server};
use super::single_server::{ReadIndex, read_and_leave};
use super::trial_import::find_refused_records;
use crate::from_consul::acl_import::{ConsulAcls, SendRequest, get_json, items, text};
use consul::acl::MANAGEMENT_POLICY_ID;
use consul::{ConsulKey, ConsulSession};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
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

impl ConsulExport {
    /// An import cannot leave out a key or a session, because a lock could get a second holder.
    pub(super) fn check_keys_and_sessions(&self) -> Result<(), String> {
        for key in &self.keys {
            if let Err(refusal) = key.to_operation() {
                let why = String::from_utf8_lossy(&refusal.body);
                return Err(format!("agents cannot store the key {:?}: {why}", key.key));
            }
        }
        for session in &self.sessions {
            if let Err(refusal) = session.to_record("") {
                let ConsulSession { id, name, node, .. } = session;
                let why = String::from_utf8_lossy(&refusal.body);
                return Err(format!(
                    "agents cannot store the session {id} ({name:?} on {node:?}): {why}. Change or \
                     stop the program that creates it"
                ));
            }
        }
        Ok(())
    }
}

impl std::fmt::Debug for ConsulExport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ConsulExport of {} keys", self.keys.len())
    }
}

/// The risks that the operator accepts.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExportOptions {
    /// A server that does not respond counts as stopped.
    pub assumes_stopped: bool,
    /// The export goes on although the import will refuse some ACL records or external services.
    pub skips_refused: bool,
}

/// Waits until the operator has stopped the other servers of Consul's leader, and then reads it. A
/// single server is made to leave instead. `say` tells the operator what to do.
///
/// # Errors
/// If Consul refuses the token, or has data that agents cannot store. It has not been stopped then.
pub fn export_consul(
    consul: SendRequest<'_>,
    read_index: ReadIndex<'_>,
    options: ExportOptions,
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
    report_refused_records(&reader.export, options, say)?;
    let peers: Vec<String> = read(consul, "/v1/status/peers")?;
    if peers.len() > 1 {
        QuorumWait { consul, probe: &probe_server, say, leader: &leader, peers: &peers, options }
            .run()?;
        let stale: SendRequest<'_> =
            &|method, path, body| consul(method, &with_query(path, "stale"), body);
        let last_read = read_keys_in_batches(stale).and_then(|keys| reader.read(stale, keys));
        last_read.map_err(|error| format!("{error}. Start Consul's other servers again"))?;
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

/// A warning would come too late to act on, because a single server leaves within seconds.
fn report_refused_records(
    export: &ConsulExport,
    options: ExportOptions,
    say: &dyn Fn(&str),
) -> Result<(), String> {
    let refused = find_refused_records(export)?;
    for problem in &refused {
        say(&format!("warning: the import will leave out {problem}"));
    }
    if refused.is_empty() || options.skips_refused {
        return Ok(());
    }
    Err(format!(
        "the import would leave out {} of Consul's records. Change or delete them in Consul, or \
         add --skip-refused",
        refused.len()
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
        self.export.sessions = read(consul, SESSION_LIST)?;
        self.export.check_keys_and_sessions()?;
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

/// Appends parameters to a path, which may have some already.
pub(super) fn with_query(path: &str, parameters: &str) -> String {
    let separator = if path.contains('?') { '&' } else { '?' };
    format!("{path}{separator}{parameters}")
}

pub(super) fn read<T: DeserializeOwned>(consul: SendRequest<'_>, path: &str) -> Result<T, String> {
    serde_json::from_value(get_json(consul, path)?).map_err(|error| format!("{path}: {error}"))
}

const SESSION_LIST: &str = "/v1/session/list";

#[cfg(test)]
mod tests {
    use super::{
        ExportOptions, MANAGEMENT_POLICY_ID, StateReader, export_consul, external::CHECK_LIST,
    };
    use serde_json::{Value, json};
    use std::cell::RefCell;

    const ID: &str = "aaaaaaaa-0000-0000-0000-000000000001";
    const GONE_ON: &str = "the export has gone on";

    /// The same as [`export_with`], if Consul has a token with these rules.
    fn export_with_token(rules: &str) -> (Vec<String>, String) {
        export_with(&token(json!({ "AccessorID": ID, "Rules": rules })), ExportOptions::default())
    }

    /// The responses of a Consul that has this token.
    fn token(token: Value) -> Value {
        json!({ "/v1/acl/tokens": [{ "AccessorID": "a" }], "/v1/acl/token/a": token })
    }

    /// What an export prints, and its error, if Consul has these responses by path. The export
    /// fails when it asks for the servers, which it does before it stops any.
    fn export_with(responses: &Value, options: ExportOptions) -> (Vec<String>, String) {
        let respond = |_, path: &str, _: &str| {
            let body = match path {
                "/v1/status/peers" => return Err(GONE_ON.to_owned()),
                "/v1/status/leader" => json!("10.0.0.1:8300"),
                "/v1/agent/self" => json!({ "Stats": { "consul": { "leader": "true" } } }),
                "/v1/acl/token/self" => json!({ "Policies": [{ "ID": MANAGEMENT_POLICY_ID }] }),
                "/v1/catalog/datacenters" => json!(["dc1"]),
                "/v1/acl/auth-methods" => json!([{ "Name": "minikube" }]),
                "/v1/acl/auth-method/minikube" => {
                    json!({ "Name": "minikube", "Type": "kubernetes" })
                }
                "/v1/query" => json!([{ "Name": "nearest", "ID": "q" }]),
                _ => responses.get(path).cloned().unwrap_or(json!([])),
            };
            Ok((200, body.to_string()))
        };
        let said = RefCell::new(Vec::new());
        let result = export_consul(&respond, &|_| Ok(Some(1)), options, &|line| {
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
        assert!(error.contains(&format!("legacy tokens: token {ID} ")), "{error}");
    }

    #[test]
    fn a_session_that_would_stop_the_import_is_refused_while_consul_still_runs() {
        let error_with = |ttl: &str| {
            let sessions = json!([{ "ID": ID, "Name": "db", "Node": "n", "TTL": ttl }]);
            let options = ExportOptions { skips_refused: true, ..ExportOptions::default() };
            export_with(&json!({ "/v1/session/list": sessions }), options).1
        };
        let error = error_with("5s");
        assert!(error.contains(ID) && error.contains("Invalid Session TTL"), "{error}");
        assert_eq!(error_with("10s"), GONE_ON);
    }

    #[test]
    fn records_that_the_import_would_leave_out_stop_the_export_unless_they_are_skipped() {
        let unknown_template = json!([{ "TemplateName": "builtin/unknown" }]);
        let external = json!({
            "/v1/catalog/nodes": [{ "Node": "db", "Address": "10.0.0.9" }],
            "/v1/catalog/node/db": { "Services": { "db": { "Service": "db", "Port": 70_000 } } },
        });
        for (responses, reason) in [
            (token(json!({ "AccessorID": ID, "TemplatedPolicies": unknown_template })), "unknown"),
            (external, "Port must be"),
        ] {
            let (said, error) = export_with(&responses, ExportOptions::default());
            assert!(error.contains("leave out 1 of"), "{error}");
            assert!(said.last().unwrap().contains(reason), "{said:?}");
            let options = ExportOptions { skips_refused: true, ..ExportOptions::default() };
            assert_eq!(export_with(&responses, options), (said, GONE_ON.to_owned()));
        }
    }

    #[test]
    fn a_token_is_checked_against_the_policies_that_the_import_writes_before_it() {
        let error_with = |rules: &str| {
            let mut responses = token(json!({ "AccessorID": ID, "Policies": [{ "ID": ID }] }));
            responses["/v1/acl/policies"] = json!([{ "ID": "p" }]);
            responses["/v1/acl/policy/p"] = json!({ "ID": ID, "Name": "p", "Rules": rules });
            export_with(&responses, ExportOptions::default()).1
        };
        assert_eq!(error_with("operator = \"read\""), GONE_ON);
        assert!(error_with("future = \"read\"").contains("leave out 2 of"));
    }

    #[test]
    fn auth_methods_and_prepared_queries_are_named_while_consul_still_runs() {
        let (said, error) = export_with_token("");
        assert_eq!(error, GONE_ON);
        assert!(said[0].contains("minikube") && said[1].contains("nearest"), "{said:?}");
    }
}
