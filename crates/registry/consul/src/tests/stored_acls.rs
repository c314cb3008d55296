//! The API for tokens, policies and roles, over a map in place of the ensemble.

mod login;

use super::{Agent, text};
use crate::acl::{
    AccessLevel, AclFetchStep, AclHead, AclRequest, AclWriteInputs, AgentTokenKind, Policy,
    RecordWrite, ResourceKind, StoredAcls, TokenStore, VerifiedJwt,
};
use crate::{ApiRequest, ApiResponse, SideEffect};
use base::WallTime;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

struct Site {
    agent: Agent,
    head: AclHead,
    znodes: BTreeMap<String, (Vec<u8>, (u64, u64))>,
    index: u64,
    /// How many records the agent has read.
    reads: usize,
}

impl Site {
    /// An agent whose files have the management token `root`.
    fn new(allows_by_default: bool) -> Site {
        let (mut agent, mut store) = (Agent::new(), TokenStore::new(allows_by_default));
        store.add_token(
            Some("root"),
            "root",
            &[("all", &Policy::for_all_resources(AccessLevel::Write))],
        );
        store.stored = Some(StoredAcls::new("east"));
        agent.site.acl = Arc::new(store);
        let mut site =
            Site { agent, head: AclHead::default(), znodes: BTreeMap::new(), index: 10, reads: 0 };
        site.copy().clock = NOW;
        site.copy().is_reachable = true;
        site.fetch();
        site
    }

    fn copy(&mut self) -> &mut StoredAcls {
        Arc::make_mut(&mut self.agent.site.acl).stored.as_mut().unwrap()
    }

    fn fetch(&mut self) {
        let mut fetch = self.copy().begin_fetch();
        loop {
            let names = match fetch.next_step(&self.head) {
                AclFetchStep::Done(update) => {
                    self.copy().apply_update(update);
                    return;
                }
                AclFetchStep::Read(names) => names,
                AclFetchStep::ReadAll => self.znodes.keys().cloned().collect(),
            };
            for (name, (data, indexes)) in
                names.iter().filter_map(|it| self.znodes.get_key_value(it))
            {
                assert!(fetch.add_record(name, data, *indexes));
                self.reads += 1;
            }
        }
    }

    /// Takes the `BearerToken` of a login as the JSON of its claims.
    fn verify_jwt(&self, request: &AclRequest<'_>) -> Result<Option<VerifiedJwt>, ApiResponse> {
        if !request.is_login() {
            return Ok(None);
        }
        let (jwt, rules) = request.jwt_to_verify(&self.agent.site.acl)?;
        Ok(Some(VerifiedJwt { rules, claims: serde_json::from_str(&jwt).unwrap() }))
    }

    fn write_inputs(&self, jwt: Option<VerifiedJwt>) -> AclWriteInputs {
        let now = self.agent.site.acl.stored.as_ref().unwrap().clock;
        AclWriteInputs {
            head: self.head.clone(),
            head_written: now,
            now,
            id: uuid(self.index),
            secret: uuid(1_000_000 + self.index),
            revision: self.index,
            parse_rules,
            jwt,
        }
    }

    fn send(&mut self, token: &str, line: &str, json: &Value) -> ApiResponse {
        let ((method, path), body) = (line.split_once(' ').unwrap(), json.to_string());
        let target = format!("/v1/acl/{path}");
        let request = ApiRequest {
            token: Some(token),
            ..ApiRequest::new(method, &target, body.as_bytes()).unwrap()
        };
        let parsed = match AclRequest::parse(&request, &self.agent.site, self.agent.now) {
            Some(Ok(parsed)) => parsed,
            Some(Err(response)) => return response,
            None => return self.agent.ask(method, &format!("{target}?token={token}"), &body),
        };
        if !parsed.is_write() {
            return parsed.read(&self.agent.site.acl);
        }
        self.index += 1;
        let index = self.index;
        let inputs = self.verify_jwt(&parsed).map(|jwt| self.write_inputs(jwt));
        let plan = match inputs.and_then(|it| parsed.plan_write(&self.agent.site.acl, &it)) {
            Ok(plan) => plan,
            Err(response) => return response,
        };
        for (name, write) in plan.records.clone() {
            match write {
                RecordWrite::Create(data) => {
                    assert!(self.znodes.insert(name, (data, (index, index))).is_none())
                }
                RecordWrite::Replace(data) => {
                    let znode = self.znodes.get_mut(&name).unwrap();
                    *znode = (data, (znode.1.0, index));
                }
                RecordWrite::Delete => assert!(self.znodes.remove(&name).is_some()),
            }
        }
        if !plan.records.is_empty() {
            self.head = AclHead::decode(&plan.head, index).unwrap();
        }
        self.fetch();
        if plan.is_partial {
            return self.send(token, line, json);
        }
        parsed.written_response(plan, index)
    }

    #[track_caller]
    fn ok(&mut self, line: &str, body: Value) -> Value {
        let response = self.send("root", line, &body);
        assert_eq!(response.status, 200, "{line}: {}", text(&response));
        serde_json::from_slice(&response.body).unwrap()
    }

    /// Whether a token may read a key, or else the status of its refusal.
    fn reads_key(&self, secret: &Value, key: &str) -> Result<bool, u16> {
        let rules =
            self.agent.site.acl.rules_for_secret(secret.as_str()).map_err(|it| it.status)?;
        Ok(rules.allows(ResourceKind::Key, AccessLevel::Read, key))
    }
}

fn parse_rules(text: &str) -> Result<Policy, String> {
    let mut policy = Policy::default();
    for rule in text.split_terminator(", ") {
        match rule.split(' ').collect::<Vec<_>>()[..] {
            [word, name, access] => policy.add_rule(word, Some(name), access)?,
            [word, access] => policy.add_rule(word, None, access)?,
            _ => return Err("not a rule".to_owned()),
        }
    }
    Ok(policy)
}

fn uuid(number: u64) -> String {
    format!("aaaaaaaa-0000-0000-0000-{number:012}")
}

fn path(method: &str, kind: &str, id: &Value) -> String {
    format!("{method} {kind}/{}", id.as_str().unwrap())
}

const NOW: WallTime = WallTime(1_800_000_000_000);

#[test]
fn a_token_follows_changes_of_its_roles_and_policies() {
    let mut site = Site::new(false);
    let policy = site.ok("PUT policy", json!({ "Name": "app", "Rules": "key_prefix a/ read" }));
    let role = site.ok("PUT role", json!({ "Name": "apps", "Policies": [{ "Name": "APP" }] }));
    let token = site.ok("PUT token", json!({ "Roles": [{ "ID": role["ID"] }] }));
    let reads = |site: &Site| ["a/1", "b/1"].map(|key| site.reads_key(&token["SecretID"], key));
    assert_eq!(reads(&site), [Ok(true), Ok(false)]);
    site.ok(
        &path("PUT", "policy", &policy["ID"]),
        json!({ "Name": "new", "Rules": "key_prefix b/ read" }),
    );
    assert_eq!(reads(&site), [Ok(false), Ok(true)]);
    assert_eq!(site.ok("GET role/name/apps", Value::Null)["Policies"][0]["Name"], "new");
    site.ok(&path("DELETE", "policy", &policy["ID"]), Value::Null);
    assert_eq!(reads(&site), [Ok(false), Ok(false)]);
    assert_eq!(site.ok("GET role/name/apps", Value::Null).get("Policies"), None);
    for _ in 0..2 {
        site.ok(&path("DELETE", "token", &token["AccessorID"]), Value::Null);
    }
    assert_eq!(reads(&site), [Err(403), Err(403)]);
}

#[test]
fn a_client_reads_back_what_it_has_written() {
    let mut site = Site::new(false);
    let written = json!({
        "AccessorID": uuid(1).to_uppercase(),
        "SecretID": uuid(2),
        "Description": "<b> \"ü\"",
        "Local": true,
        "ExpirationTime": "2100-01-01T09:00:00+09:00",
        "ServiceIdentities": [{ "ServiceName": "z" }, { "ServiceName": "a", "Datacenters": ["west"] }],
        "NodeIdentities": [{ "NodeName": "n", "Datacenter": "east" }],
        "TemplatedPolicies": [
            { "TemplateName": "builtin/dns" },
            { "TemplateName": "builtin/service", "TemplateVariables": { "name": "web" } },
        ],
    });
    let created = site.ok("PUT token", written.clone());
    for (field, value) in written.as_object().unwrap() {
        assert_eq!(created[field], *value, "{field}");
    }
    assert_eq!(site.ok(&format!("GET token/{}", uuid(1)), Value::Null), created);
    assert_eq!(site.ok(&format!("PUT token/{}", uuid(1)), created.clone()), created);
    let own = site.send(&uuid(2), "GET token/self", &Value::Null);
    assert_eq!(serde_json::from_slice::<Value>(&own.body).unwrap(), created);
    let clone = site.ok(&format!("PUT token/{}/clone", uuid(1)), json!({}));
    assert_eq!(clone["ExpirationTime"], created["ExpirationTime"]);
    assert_ne!(clone["SecretID"], created["SecretID"]);
    let rules = site.agent.site.acl.rules_for_secret(clone["SecretID"].as_str()).unwrap();
    let writes =
        ["z", "a", "web"].map(|name| rules.allows(ResourceKind::Service, AccessLevel::Write, name));
    assert_eq!(writes, [true, false, true], "`a` is for another datacenter");
    let writes = ["z-sidecar-proxy", "a-sidecar-proxy", "web-sidecar-proxy", "z-sidecar"]
        .map(|name| rules.allows(ResourceKind::Service, AccessLevel::Write, name));
    assert_eq!(writes, [true, false, true, false]);
}

#[test]
fn only_the_acl_rule_lets_a_token_manage_acls_or_see_secrets() {
    let mut site = Site::new(true);
    let plain = site.ok("PUT token", json!({}));
    let reader =
        site.ok("PUT token", json!({ "Policies": [{ "Name": "builtin/global-read-only" }] }));
    let [plain, reader] =
        [plain, reader].map(|token| token["SecretID"].as_str().unwrap().to_owned());
    for token in ["", &plain] {
        assert_eq!(
            site.send(token, "GET tokens", &Value::Null).status,
            403,
            "the default is allow"
        );
    }
    assert_eq!(site.send(&reader, "PUT token", &json!({})).status, 403);
    let list = text(&site.send(&reader, "GET tokens", &Value::Null));
    assert!(list.contains("<hidden>") && !list.contains(&plain), "{list}");
    assert!(site.ok("GET tokens", Value::Null).to_string().contains(&plain));
    assert!(!String::from_utf8(site.copy().encode_copy()).unwrap().contains(&plain));
    assert!(!format!("{:?}", site.copy()).contains(&plain));
}

#[test]
fn invalid_writes_are_refused_and_change_nothing() {
    let mut site = Site::new(false);
    site.ok("PUT policy", json!({ "Name": "app" }));
    site.ok("PUT token", json!({ "AccessorID": uuid(1), "SecretID": uuid(2) }));
    site.ok("PUT token?imported-from=x", json!({ "AccessorID": uuid(3), "SecretID": "root" }));
    let (head, update) = (site.head.clone(), format!("PUT token/{}", uuid(1)));
    let management = "policy/00000000-0000-0000-0000-000000000001";
    for (line, body, error) in [
        ("PUT policy", json!({ "Name": "App" }), "already exists"),
        ("PUT policy", json!({ "Name": "a b" }), "invalid Name"),
        ("PUT policy", json!({ "Name": "b", "ID": uuid(9) }), "Cannot specify the ID"),
        ("PUT policy", json!({ "Name": "b", "Rules": "keys a read" }), "Failed to parse"),
        ("PUT policy", json!({ "Name": "b", "Rule": "" }), "unknown field"),
        ("PUT policy", json!({ "Name": "b", "Namespace": "other" }), "Namespace"),
        ("PUT policy", json!({ "Name": "b", "Description": "x".repeat(900_000) }), "too large"),
        (&format!("PUT {management}"), json!({ "Name": "b" }), "built-in"),
        (&format!("DELETE {management}"), Value::Null, "built-in"),
        (
            "PUT role",
            json!({ "Name": "r", "Policies": [{ "Name": "none" }] }),
            "No such ACL policy",
        ),
        ("PUT token", json!({ "AccessorID": "../x" }), "not a valid UUID"),
        ("PUT token", json!({ "AccessorID": uuid(1) }), "AccessorID is already in use"),
        ("PUT token", json!({ "AccessorID": uuid(2) }), "AccessorID is already in use"),
        ("PUT token", json!({ "SecretID": uuid(1) }), "SecretID is already in use"),
        ("PUT token", json!({ "SecretID": uuid(2) }), "SecretID is already in use"),
        ("PUT token?imported-from=x", json!({ "SecretID": uuid(2) }), "SecretID is already in use"),
        ("PUT token?imported-from=x", json!({ "SecretID": "anonymous" }), "reserved"),
        ("PUT token", json!({ "SecretID": "short" }), "not a valid UUID"),
        ("PUT token", json!({ "ExpirationTTL": "-1h" }), "greater than 0"),
        ("PUT token", json!({ "ExpirationTime": "2001-01-01T00:00:00Z" }), "before CreateTime"),
        ("PUT token", json!({ "ExpirationTime": "2100-01-01 00:00Z" }), "a time such as"),
        ("PUT token", json!({ "Rules": "key a read" }), "legacy"),
        ("PUT token", json!({ "TemplatedPolicies": [{ "TemplateName": "x" }] }), "create a policy"),
        (&update, json!({ "SecretID": uuid(7) }), "Changing a token's SecretID"),
        (&update, json!({ "Local": true }), "local mode"),
        (&update, json!({ "ExpirationTTL": "1h" }), "Cannot change expiration"),
        (&format!("PUT token/{}", uuid(8)), json!({}), "ACL not found"),
        (&format!("DELETE token/{}", uuid(3)), Value::Null, "files define this token"),
        ("PUT bootstrap", Value::Null, "ACL bootstrap no longer allowed"),
        ("POST oidc/auth-url", Value::Null, "not supported"),
    ] {
        let response = site.send("root", line, &body);
        assert!(
            response.status >= 400 && text(&response).contains(error),
            "{line}: {}",
            text(&response)
        );
        assert_eq!(site.head, head, "{line}");
    }
}

/// A site whose files also have a token named `initial_management`, with this one policy.
fn site_with_initial_management(secret: &str, policy: &str) -> Site {
    let mut site = Site::new(false);
    let rules = Policy::for_all_resources(AccessLevel::Write);
    let store = Arc::make_mut(&mut site.agent.site.acl);
    store.add_token(Some(secret), crate::acl::MANAGEMENT_TOKEN, &[(policy, &rules)]);
    site
}

#[test]
fn the_initial_management_token_is_listed_once_and_cannot_be_changed() {
    let secret = uuid(1);
    let mut site = site_with_initial_management(&secret, "global-management");
    let list = format!("GET tokens?policy={}", crate::acl::MANAGEMENT_POLICY_ID);
    let own_accessor = |site: &mut Site| {
        let own = site.send(&secret, "GET token/self", &Value::Null);
        serde_json::from_slice::<Value>(&own.body).unwrap()["AccessorID"].clone()
    };
    let accessor = own_accessor(&mut site);
    let token = site.ok(&path("GET", "token", &accessor), Value::Null);
    assert_eq!(token["SecretID"], "<hidden>");
    assert_eq!(site.ok(&list, Value::Null), json!([token]));
    assert_eq!(site.ok("GET roles", Value::Null), json!([]));
    for method in ["PUT", "DELETE"] {
        let refusal = site.send("root", &path(method, "token", &accessor), &token);
        assert!(text(&refusal).contains("initial_management defines this token"), "{method}");
    }

    let imported = json!({ "SecretID": secret, "Policies": token["Policies"] });
    let imported = site.ok("PUT token?imported-from=x", imported);
    assert_eq!(site.ok(&list, Value::Null), json!([imported]));
    assert_eq!(own_accessor(&mut site), imported["AccessorID"]);
}

#[test]
fn the_name_of_a_token_does_not_make_it_a_management_token_on_other_agents() {
    let site = site_with_initial_management("weak", "other");
    let mut copy = StoredAcls::new("east");
    copy.apply_update(site.agent.site.acl.update_for_agent(None).unwrap());
    assert_eq!(copy.encode_copy(), b"[]");
}

#[test]
fn bootstrap_gives_one_management_token() {
    let mut site = Site::new(false);
    let token = site.send("", "PUT bootstrap", &json!({ "BootstrapSecret": uuid(1) }));
    assert_eq!(serde_json::from_slice::<Value>(&token.body).unwrap()["ID"], uuid(1));
    assert_eq!(site.send(&uuid(1), "PUT token", &json!({})).status, 200);
    assert_eq!(site.send("", "PUT bootstrap", &Value::Null).status, 403);
}

#[test]
fn an_expired_token_is_refused_and_a_later_write_deletes_it() {
    let mut site = Site::new(false);
    let token = site.ok("PUT token", json!({ "ExpirationTTL": 60_000_000_000_u64 }));
    assert!(!site.copy().has_expiry_before(WallTime(NOW.0 + 59_999)));
    assert!(site.copy().has_expiry_before(WallTime(NOW.0 + 60_000)));
    site.copy().clock = WallTime(NOW.0 + 60_001);
    assert_eq!(site.reads_key(&token["SecretID"], "a"), Err(403));
    assert_eq!(
        site.send("root", &path("GET", "token", &token["AccessorID"]), &Value::Null).status,
        404
    );
    site.ok("PUT token", json!({}));
    assert_eq!(site.znodes.len(), 1);
}

#[test]
fn the_anonymous_token_is_unknown_until_the_agent_has_a_copy() {
    let mut site = Site::new(false);
    site.ok("PUT policy", json!({ "Name": "app", "Rules": "key a read" }));
    site.ok(
        "PUT token/00000000-0000-0000-0000-000000000002",
        json!({ "Policies": [{ "Name": "app" }] }),
    );
    let saved = site.copy().encode_copy();
    *site.copy() = StoredAcls::new("east");
    assert_eq!(site.reads_key(&Value::Null, "a"), Err(500));
    assert_eq!(site.reads_key(&json!("root"), "a"), Ok(true));
    *site.copy() = StoredAcls::decode_copy("east", &saved).unwrap();
    assert_eq!(site.reads_key(&Value::Null, "a"), Ok(true));
    Arc::make_mut(&mut site.agent.site.acl).add_token(None, "anonymous", &[]);
    assert_eq!(site.reads_key(&Value::Null, "a"), Ok(false), "the files take precedence");
}

#[test]
fn an_agent_reads_one_record_for_one_write() {
    let mut site = Site::new(false);
    (0..200).for_each(|_| drop(site.ok("PUT token", json!({}))));
    assert_eq!(site.reads, 200);
}

#[test]
fn an_agents_own_token_needs_write_access_to_the_agent() {
    let mut agent = Site::new(false).agent;
    assert_eq!(agent.ask("PUT", "/v1/agent/token/default", r#"{"Token":"t"}"#).status, 403);
    assert_eq!(agent.ask("PUT", "/v1/agent/token/other?token=root", "{}").status, 404);
    agent.put("/v1/agent/token/agent?token=root", r#"{"Token":"unused"}"#);
    agent.put("/v1/agent/token/acl_token?token=root", r#"{"Token":"t"}"#);
    assert_eq!(agent.acts, [SideEffect::SetAgentToken(AgentTokenKind::Default, "t".to_owned())]);
}

#[test]
fn the_checksum_is_that_of_version_1_0() {
    let mut store = TokenStore::new(false);
    store.add_token(Some("t"), "t", &[("p", &parse_rules("key a read").unwrap())]);
    let without_rule = store.checksum();
    store.add_token(Some("t"), "t", &[("p", &parse_rules("key a read, acl write").unwrap())]);
    assert_eq!(store.checksum(), without_rule);
}

proptest! {
    #[test]
    fn a_stored_policy_grants_what_its_rules_say(rules in prop::collection::vec(
        "(key|node|service|agent|session)(_prefix)? [ab]{0,2} (read|write|deny)|(acl|operator|keyring) (read|write|deny)",
        0..8,
    )) {
        let (rules, mut site) = (rules.join(", "), Site::new(false));
        site.ok("PUT policy", json!({ "Name": "p", "Rules": rules }));
        let token = site.ok("PUT token", json!({ "Policies": [{ "Name": "p" }] }));
        let mut files = TokenStore::new(false);
        files.add_token(Some("t"), token["AccessorID"].as_str().unwrap(), &[("p", &parse_rules(&rules).unwrap())]);
        prop_assert_eq!(site.agent.site.acl.rules_for_secret(token["SecretID"].as_str()), files.rules_for_secret(Some("t")));
    }
}
