//! Copies the ACLs of a Consul datacenter, with their ids and secrets.
//!
//! It can run again at any time. It then also deletes what it has imported earlier and Consul no
//! longer has, or has changed in a way that the agent refuses. So a permission that was revoked in
//! Consul does not stay valid here.
//!
//! Invariant: nothing is written until Consul has returned all records, with their secrets.

use consul::acl::{
    IMPORT_PARAMETER, RESERVED_ID_PREFIX, SERVER_TOKEN_ID, check_auth_method, check_binding_rule,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use web::http::Method;
use web::percent_encode;

/// The result of an import.
#[derive(Debug, Default)]
pub struct AclImportReport {
    /// How many policies, roles, auth methods, binding rules and tokens the agent now has from
    /// Consul.
    pub imported: [usize; 5],
    /// How many earlier imports were deleted.
    pub deleted: usize,
    /// The records that were left out, each with the reason.
    pub problems: Vec<String>,
}

/// Sends a request with this method, path and body. Returns the response's status and body.
pub(crate) type SendRequest<'a> =
    &'a (dyn Fn(Method, &str, &str) -> Result<(u16, String), String> + Sync);

/// All ACLs of a Consul datacenter.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ConsulAcls {
    datacenter: String,
    /// The policies, the roles and the tokens.
    records: [Vec<Value>; 3],
    /// An export of release 1.2 has neither of these.
    #[serde(default)]
    auth_methods: Vec<Value>,
    #[serde(default)]
    binding_rules: Vec<Value>,
    /// What cannot be imported.
    problems: Vec<String>,
}

/// The endpoints of one kind of record: for the list, and for one record. Then its id's field. A
/// record refers only to those of earlier kinds.
const KINDS: [(&str, &str, &str); 5] = [
    ("policies", "policy", "ID"),
    ("roles", "role", "ID"),
    ("auth-methods", "auth-method", "Name"),
    ("binding-rules", "binding-rule", "ID"),
    ("tokens", "token", "AccessorID"),
];

/// Imports the ACLs of `consul` into `agent`. Both need a token with `acl = "write"`.
///
/// # Errors
/// If either side fails, or refuses its token.
pub fn import_acls(
    consul: SendRequest<'_>,
    agent: SendRequest<'_>,
) -> Result<AclImportReport, String> {
    ConsulAcls::read(consul).map_err(|error| format!("Consul: {error}"))?.write(agent)
}

impl ConsulAcls {
    pub(crate) fn read(consul: SendRequest<'_>) -> Result<ConsulAcls, String> {
        // Consul sorts this list by distance, so its own datacenter comes first.
        let datacenter = text(&get_json(consul, "/v1/catalog/datacenters")?[0]).to_owned();
        let [policies, roles, auth_methods, binding_rules, tokens] = read_consul(consul)?;
        let records = [policies, roles, tokens];
        let mut acls =
            ConsulAcls { datacenter, records, auth_methods, binding_rules, problems: Vec::new() };
        acls.leave_out_unsupported_logins();
        Ok(acls)
    }

    /// Names each auth method and binding rule that agents refuse. The workloads that need one
    /// would get no token after the move. The rules of such a method go with it.
    fn leave_out_unsupported_logins(&mut self) {
        let rules = std::mem::take(&mut self.binding_rules);
        for method in std::mem::take(&mut self.auth_methods) {
            if let Err(why) = check_auth_method(&method) {
                self.problems.push(format!("{}: {why}", record_label(&method)));
                continue;
            }
            let name = text(&method["Name"]);
            for rule in rules.iter().filter(|it| text(&it["AuthMethod"]).eq_ignore_ascii_case(name))
            {
                match check_binding_rule(&method, rule) {
                    Ok(()) => self.binding_rules.push(rule.clone()),
                    Err(why) => self.problems.push(format!("{}: {why}", record_label(rule))),
                }
            }
            self.auth_methods.push(method);
        }
    }

    /// The lists of all kinds. They change whenever a record does.
    pub(crate) fn read_lists(consul: SendRequest<'_>) -> Result<Vec<Value>, String> {
        ConsulAcls::list_paths().iter().map(|path| get_json(consul, path)).collect()
    }

    pub(crate) fn list_paths() -> [String; 5] {
        KINDS.map(|(list, ..)| format!("/v1/acl/{list}"))
    }

    /// What an import will leave out, apart from the records that the agent refuses.
    pub(crate) fn problems(&self) -> &[String] {
        &self.problems
    }

    /// The tokens that contain their own rules, each as messages name it.
    pub(crate) fn legacy_tokens(&self) -> Vec<String> {
        let [_, _, tokens] = &self.records;
        let is_legacy =
            |token: &&Value| token["Legacy"] == true || !text(&token["Rules"]).is_empty();
        tokens.iter().filter(is_legacy).map(record_label).collect()
    }

    pub(crate) fn write(self, agent: SendRequest<'_>) -> Result<AclImportReport, String> {
        let ConsulAcls { datacenter, records, auth_methods, binding_rules, problems } = self;
        let [policies, roles, tokens] = records;
        let records = [policies, roles, auth_methods, binding_rules, tokens];
        let source = format!("{IMPORT_PARAMETER}={}", percent_encode(&datacenter));
        let mut report = AclImportReport { problems, ..AclImportReport::default() };
        let mut earlier_ids = BTreeSet::new();
        // A name may have passed to a new record, so the old ones go first.
        for ((list, word, id), records) in KINDS.into_iter().zip(&records).rev() {
            let current: BTreeSet<&str> = records.iter().map(|record| text(&record[id])).collect();
            let earlier = get_json(agent, &format!("/v1/acl/{list}?{source}"));
            let earlier = earlier.map_err(|error| format!("the agent: {error}"))?;
            earlier_ids.extend(items(&earlier).map(|record| text(&record[id]).to_owned()));
            for record in items(&earlier).filter(|record| !current.contains(text(&record[id]))) {
                let path = record_path(word, text(&record[id]));
                let is_done = report.write(agent, Method::DELETE, &path, record)?;
                report.deleted += usize::from(is_done);
            }
        }
        for (at, ((_, word, id), records)) in KINDS.into_iter().zip(&records).enumerate() {
            let path = format!("/v1/acl/{word}?{source}");
            for record in records {
                let is_done = report.write(agent, Method::PUT, &path, record)?;
                report.imported[at] += usize::from(is_done);
                if !is_done && earlier_ids.contains(text(&record[id])) {
                    report.write(
                        agent,
                        Method::DELETE,
                        &record_path(word, text(&record[id])),
                        record,
                    )?;
                }
            }
        }
        Ok(report)
    }
}

impl AclImportReport {
    /// Returns whether the agent has accepted the write of one record.
    fn write(
        &mut self,
        agent: SendRequest<'_>,
        method: Method,
        path: &str,
        record: &Value,
    ) -> Result<bool, String> {
        let body = if method == Method::PUT { record.to_string() } else { String::new() };
        match agent(method, path, &body)? {
            (200, _) => Ok(true),
            (400 | 413, why) => {
                self.problems.push(format!("{}: {why}", record_label(record)));
                Ok(false)
            }
            (_, why) => Err(format!("the agent: {why}")),
        }
    }
}

fn record_label(record: &Value) -> String {
    match record["AccessorID"].as_str() {
        Some("") => format!("token {:?}", text(&record["Description"])),
        Some(accessor) => format!("token {accessor} ({:?})", text(&record["Description"])),
        None if record["Type"].is_string() => format!("auth method {:?}", text(&record["Name"])),
        None if record["BindType"].is_string() => format!("binding rule {}", text(&record["ID"])),
        None => format!("{:?} ({})", text(&record["Name"]), text(&record["ID"])),
    }
}

fn read_consul(consul: SendRequest<'_>) -> Result<[Vec<Value>; 5], String> {
    let mut all: [Vec<Value>; 5] = Default::default();
    for ((list, word, id), records) in KINDS.into_iter().zip(&mut all) {
        for stub in items(&get_json(consul, &format!("/v1/acl/{list}"))?) {
            let id = text(&stub[id]);
            if id.is_empty() {
                // Only a legacy token can lack an accessor. The agent refuses it with the reason.
                records.push(
                    json!({ "AccessorID": "", "Description": stub["Description"], "Legacy": true }),
                );
                continue;
            }
            if word == "policy" && id.starts_with(RESERVED_ID_PREFIX) {
                continue;
            }
            // If the source is Quorate, this token is in its files and not among its records.
            if id == SERVER_TOKEN_ID {
                continue;
            }
            // The lists omit the rules, and in older versions the secrets.
            let record = match consul(Method::GET, &record_path(word, id), "")? {
                (200, body) => serde_json::from_str::<Value>(&body).map_err(|it| it.to_string())?,
                // It has expired or been deleted since the list. If the import's own token has,
                // the next list fails.
                (403 | 404, why) if why.contains("ACL not found") => continue,
                (_, why) => return Err(why),
            };
            if record["SecretID"] == "<hidden>" {
                return Err("the token cannot read secrets: it needs acl = \"write\"".to_owned());
            }
            records.push(record);
        }
    }
    get_json(consul, "/v1/acl/roles")?;
    Ok(all)
}

fn record_path(word: &str, id: &str) -> String {
    format!("/v1/acl/{word}/{}", percent_encode(id))
}

pub(crate) fn get_json(send: SendRequest<'_>, path: &str) -> Result<Value, String> {
    match send(Method::GET, path, "")? {
        (200, body) => serde_json::from_str(&body).map_err(|error| format!("{path}: {error}")),
        (_, why) => Err(why),
    }
}

pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{ConsulAcls, Method, import_acls};
    use serde_json::json;

    fn respond(_: Method, path: &str, _: &str) -> Result<(u16, String), String> {
        let config = json!({ "JWKSURL": "http://nomad/keys" });
        let rule = |id, method, kind| json!({ "ID": id, "AuthMethod": method, "BindType": kind, "BindName": "shop" });
        let body = match path.trim_start_matches("/v1/acl/") {
            "/v1/catalog/datacenters" => json!(["dc1"]),
            "auth-methods" => json!([{ "Name": "minikube" }, { "Name": "nomad" }]),
            "auth-method/minikube" => json!({ "Name": "minikube", "Type": "kubernetes" }),
            "auth-method/nomad" => json!({ "Name": "nomad", "Type": "jwt", "Config": config }),
            "binding-rules" => json!([{ "ID": "a" }, { "ID": "b" }, { "ID": "c" }]),
            "binding-rule/a" => rule("a", "minikube", "role"),
            "binding-rule/b" => rule("b", "nomad", "role"),
            "binding-rule/c" => rule("c", "nomad", "templated-policy"),
            _ => json!([]),
        };
        Ok((200, body.to_string()))
    }

    #[test]
    fn an_import_names_the_auth_methods_and_rules_that_it_leaves_out() {
        let report = import_acls(&respond, &respond).unwrap();
        let named = report.problems.iter().map(|it| it.split_once(':').unwrap().0);
        assert_eq!(named.collect::<Vec<_>>(), ["auth method \"minikube\"", "binding rule c"]);
        assert_eq!(report.imported, [0, 0, 1, 1, 0]);
    }

    #[test]
    fn an_export_of_release_1_2_is_imported() {
        let export = r#"{"Datacenter":"dc1","Records":[[],[],[{"AccessorID":"a"}]],"Problems":[]}"#;
        let acls: ConsulAcls = serde_json::from_str(export).unwrap();
        assert_eq!(acls.write(&respond).unwrap().imported, [0, 0, 0, 0, 1]);
    }
}
