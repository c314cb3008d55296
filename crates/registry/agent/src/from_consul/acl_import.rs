//! Copies the tokens, policies and roles of a Consul datacenter, with their ids and secrets.
//!
//! It can run again at any time. It then also deletes what it has imported earlier and Consul no
//! longer has, or has changed in a way that the agent refuses. So a permission that was revoked in
//! Consul does not stay valid here.
//!
//! Invariant: nothing is written until Consul has returned all records, with their secrets.

use consul::acl::{IMPORT_PARAMETER, RESERVED_ID_PREFIX, SERVER_TOKEN_ID};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use web::http::Method;
use web::percent_encode;

/// The result of an import.
#[derive(Debug, Default)]
pub struct AclImportReport {
    /// How many policies, roles and tokens the agent now has from Consul.
    pub imported: [usize; 3],
    /// How many earlier imports were deleted.
    pub deleted: usize,
    /// The records that were left out, each with the reason.
    pub problems: Vec<String>,
}

/// Sends a request with this method, path and body. Returns the response's status and body.
pub(crate) type SendRequest<'a> =
    &'a (dyn Fn(Method, &str, &str) -> Result<(u16, String), String> + Sync);

/// All policies, roles and tokens of a Consul datacenter.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ConsulAcls {
    datacenter: String,
    /// In the order of [`KINDS`].
    records: [Vec<Value>; 3],
    /// What cannot be imported.
    problems: Vec<String>,
}

/// The endpoints of one kind of record: for the list, and for one record. Then its id's field.
const KINDS: [(&str, &str, &str); 3] =
    [("policies", "policy", "ID"), ("roles", "role", "ID"), ("tokens", "token", "AccessorID")];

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
        let records = read_consul(consul)?;
        Ok(ConsulAcls { datacenter, records, problems: auth_method_problems(consul)? })
    }

    /// The lists of all kinds. They change whenever a record does.
    pub(crate) fn read_lists(consul: SendRequest<'_>) -> Result<Vec<Value>, String> {
        ConsulAcls::list_paths().iter().map(|path| get_json(consul, path)).collect()
    }

    pub(crate) fn list_paths() -> [String; 3] {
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
        let ConsulAcls { datacenter, records, problems } = self;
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
        None => format!("{:?} ({})", text(&record["Name"]), text(&record["ID"])),
    }
}

fn read_consul(consul: SendRequest<'_>) -> Result<[Vec<Value>; 3], String> {
    let mut all: [Vec<Value>; 3] = Default::default();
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

/// Names each auth method. Workloads that log in with one would get no token after the move.
fn auth_method_problems(consul: SendRequest<'_>) -> Result<Vec<String>, String> {
    let methods = match consul(Method::GET, "/v1/acl/auth-methods", "")? {
        (200, body) => serde_json::from_str(&body).map_err(|error| error.to_string())?,
        // Consul before 1.5, and Quorate, have no auth methods.
        (404 | 501, _) => Value::Null,
        (_, why) => return Err(why),
    };
    let advice = "auth methods are not supported; give its workloads tokens";
    Ok(items(&methods).map(|it| format!("auth method {:?}: {advice}", text(&it["Name"]))).collect())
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
    use super::import_acls;

    #[test]
    fn an_import_names_the_auth_methods_that_it_leaves_out() {
        let respond = |_, path: &str, _: &str| {
            let body = match path {
                "/v1/catalog/datacenters" => r#"["dc1"]"#,
                "/v1/acl/auth-methods" => r#"[{"Name":"minikube","Type":"kubernetes"}]"#,
                _ => "[]",
            };
            Ok((200, body.to_owned()))
        };
        let problems = import_acls(&respond, &respond).unwrap().problems;
        assert!(matches!(&problems[..], [it] if it.starts_with("auth method \"minikube\": ")));
    }
}
