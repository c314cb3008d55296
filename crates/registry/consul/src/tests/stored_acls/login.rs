//! Auth methods, binding rules and logins. A JWT here is just the JSON of its claims.

use super::{NOW, Site, path, uuid};
use crate::acl::{AccessLevel, AclRequest, ResourceKind, StoredAcls};
use crate::tests::text;
use crate::{ApiRequest, ApiResponse};
use base::WallTime;
use serde_json::{Value, json};

const NOW_S: i64 = NOW.0 / 1000;

fn merged(mut object: Value, more: Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

fn method(more_config: Value) -> Value {
    let config = json!({
        "JWKSURL": "http://nomad/keys",
        "BoundAudiences": ["consul.io"],
        "ClaimMappings": { "job": "job", "service": "service", "/node/name": "node" },
        "ListClaimMappings": { "groups": "groups" },
    });
    json!({ "Name": "nomad", "Type": "jwt", "Config": merged(config, more_config) })
}

fn rule(selector: &str, kind: &str, name: &str) -> Value {
    json!({ "AuthMethod": "nomad", "Selector": selector, "BindType": kind, "BindName": name })
}

fn login_body(claims: Value) -> Value {
    let claims = merged(json!({ "aud": "consul.io", "iat": NOW_S }), claims);
    json!({ "AuthMethod": "nomad", "BearerToken": claims.to_string() })
}

impl Site {
    /// Services get their identity, and the tasks of the job `shop` may read its keys.
    fn with_nomad() -> Site {
        let mut site = Site::new(false);
        site.ok("PUT policy", json!({ "Name": "shop", "Rules": "key_prefix shop/ read" }));
        site.ok("PUT role", json!({ "Name": "job-shop", "Policies": [{ "Name": "shop" }] }));
        site.ok("PUT auth-method", method(json!({})));
        site.ok("PUT binding-rule", rule(r#""service" in value"#, "service", "${value.service}"));
        site.ok("PUT binding-rule", rule(r#""service" not in value"#, "role", "job-${value.job}"));
        site
    }

    fn try_login(&mut self, claims: Value) -> ApiResponse {
        self.send("not a token", "POST login", &login_body(claims))
    }

    #[track_caller]
    fn login(&mut self, claims: Value) -> Value {
        self.ok("POST login", login_body(claims))
    }

    fn logout(&mut self, secret: &Value) -> u16 {
        self.send(secret.as_str().unwrap(), "POST logout", &Value::Null).status
    }
}

#[test]
fn a_login_gets_only_what_its_rules_bind_until_it_logs_out() {
    let mut site = Site::with_nomad();
    let meta = json!({ "Meta": { "task": "web" } });
    let task = site.ok("POST login", merged(login_body(json!({ "job": "Shop" })), meta));
    assert_eq!(task["Description"], r#"token created via login: {"task":"web"}"#);
    assert_eq!([&task["AuthMethod"], &task["Local"]], [&json!("nomad"), &json!(true)]);
    let reads = |site: &Site| ["shop/a", "bank/a"].map(|it| site.reads_key(&task["SecretID"], it));
    assert_eq!(reads(&site), [Ok(true), Ok(false)]);

    let service = site.login(json!({ "job": "shop", "service": "web" }));
    let rules = site.agent.site.acl.rules_for_secret(service["SecretID"].as_str()).unwrap();
    let writes =
        ["web", "db"].map(|it| rules.allows(ResourceKind::Service, AccessLevel::Write, it));
    assert_eq!(writes, [true, false]);
    assert_eq!(site.reads_key(&service["SecretID"], "shop/a"), Ok(false));
    assert!(text(&site.try_login(json!({ "job": "bank" }))).contains("no binding rule"));

    let plain = site.ok("PUT token", json!({}))["SecretID"].clone();
    assert_eq!(site.ok("GET tokens?authmethod=nomad", Value::Null), json!([task, service]));
    let secrets = [&task["SecretID"], &task["SecretID"], &plain, &json!("root"), &json!("")];
    assert_eq!(secrets.map(|secret| site.logout(secret)), [200, 403, 403, 403, 401]);
    assert_eq!(reads(&site), [Err(403), Err(403)]);
}

#[test]
fn every_bind_type_and_list_selector_works() {
    let mut site = Site::with_nomad();
    let template = rule("list.groups is not empty", "templated-policy", "builtin/service");
    for rule in [
        rule("ops in list.groups", "node", "${ value.node }"),
        rule("value.job matches `^sh` and ops in list.groups", "policy", "${value.job}"),
        rule("dev in list.groups or op in list.groups", "policy", "global-management"),
        rule("", "role", "job-shop"),
        merged(template, json!({ "BindVars": { "name": "${value.job}-api" } })),
    ] {
        site.ok("PUT binding-rule", rule);
    }
    for groups in [json!(["ops", 7]), json!("ops")] {
        let token = site.login(json!({ "job": "shop", "node": { "name": 12 }, "groups": groups }));
        assert_eq!(token["NodeIdentities"], json!([{ "NodeName": "12", "Datacenter": "east" }]));
        assert_eq!(token["TemplatedPolicies"][0]["TemplateVariables"]["name"], "shop-api");
        for (field, name) in [("Policies", "shop"), ("Roles", "job-shop")] {
            assert_eq!(token[field], json!([{ "ID": token[field][0]["ID"], "Name": name }]));
        }
    }
    let token = site.login(json!({ "job": "shop" }));
    assert_eq!([&token["Policies"], &token["TemplatedPolicies"]], [&Value::Null; 2]);
}

#[test]
fn a_claim_that_makes_an_invalid_name_gives_no_token() {
    let mut site = Site::with_nomad();
    let head = site.head.clone();
    for name in [
        "a\" { policy = \"write\" } service_prefix \"",
        "${value.job}",
        "a/b",
        "*",
        "",
        "web-",
        "\u{212a}afka",
        &"a".repeat(257),
    ] {
        let response = site.try_login(json!({ "job": "shop", "service": name }));
        assert!(response.status == 403 && text(&response).contains("invalid bind name"), "{name}");
    }
    assert_eq!(site.try_login(json!({ "job": "shop/" })).status, 403);
    assert!(text(&site.try_login(json!({ "service": ["web"] }))).contains("not a string"));
    assert_eq!(site.head, head);
}

#[test]
fn times_audiences_and_issuers_are_checked_as_in_consul() {
    let mut site = Site::with_nomad();
    let at = |seconds: i64| NOW_S + seconds;
    for (config, claims, error) in [
        (json!({}), json!({ "iat": at(-9000), "exp": at(-60) }), ""),
        (json!({}), json!({ "iat": at(-9000), "exp": at(-61) }), "expired"),
        (json!({}), json!({ "iat": at(-210) }), ""),
        (json!({}), json!({ "iat": at(-211) }), "expired"),
        (json!({}), json!({ "nbf": at(60) }), ""),
        (json!({}), json!({ "nbf": at(61) }), "not valid yet"),
        (json!({}), json!({ "iat": at(61), "nbf": at(-5) }), "not valid yet"),
        (json!({}), json!({ "iat": null, "exp": at(210) }), ""),
        (json!({}), json!({ "iat": null, "exp": at(211) }), "not valid yet"),
        (json!({}), json!({ "iat": null }), "none of"),
        (json!({}), json!({ "exp": "tomorrow" }), "not a number"),
        (json!({}), json!({ "exp": 1e300 }), ""),
        (json!({ "ClockSkewLeeway": -1 }), json!({ "exp": at(-1) }), "expired"),
        (json!({ "ExpirationLeeway": "1h" }), json!({ "iat": at(-3600) }), ""),
        (json!({}), json!({ "aud": ["vault.io", "consul.io"] }), ""),
        (json!({}), json!({ "aud": "vault.io" }), "audience"),
        (json!({}), json!({ "aud": null }), "audience"),
        (json!({ "BoundAudiences": "consul.io" }), json!({}), ""),
        (json!({ "BoundAudiences": [] }), json!({}), "audience"),
        (json!({ "BoundAudiences": [] }), json!({ "aud": null }), ""),
        (json!({ "BoundIssuer": "a" }), json!({ "iss": "a" }), ""),
        (json!({ "BoundIssuer": "a" }), json!({ "iss": "b" }), "issuer"),
        (json!({ "BoundIssuer": "a" }), json!({}), "issuer"),
    ] {
        site.ok("PUT auth-method/nomad", method(config));
        let response = site.try_login(merged(json!({ "job": "shop" }), claims.clone()));
        let status = if error.is_empty() { 200 } else { 403 };
        let text = text(&response);
        assert!(response.status == status && text.contains(error), "{claims}: {text}");
    }
}

#[test]
fn a_token_has_the_lifetime_locality_and_name_of_its_method() {
    let mut site = Site::with_nomad();
    let settings = json!({
        "MaxTokenTTL": "10m0s",
        "TokenLocality": "global",
        "TokenNameFormat": "${auth_method_name}-${value.job}",
    });
    site.ok("PUT auth-method", merged(method(json!({})), settings));
    let token = site.login(json!({ "job": "Shop" }));
    assert!(token["Local"] == false && token["Name"].as_str().unwrap().starts_with("nomad-Shop-"));
    site.copy().clock = WallTime(NOW.0 + 599_999);
    assert_eq!(site.reads_key(&token["SecretID"], "shop/a"), Ok(true));
    site.copy().clock = WallTime(NOW.0 + 600_000);
    assert_eq!(site.reads_key(&token["SecretID"], "shop/a"), Err(403));
}

#[test]
fn methods_rules_and_their_tokens_read_back_as_written() {
    let mut site = Site::with_nomad();
    let more = json!({ "DisplayName": "N", "MaxTokenTTL": "1h0m0s", "TokenLocality": "local" });
    let template = rule("value.job == shop", "templated-policy", "builtin/node");
    for (kind, id, written) in [
        ("auth-method", "Name", merged(method(json!({ "JWTSupportedAlgs": "RS256" })), more)),
        ("binding-rule", "ID", merged(template, json!({ "BindVars": { "name": "n" } }))),
    ] {
        let created = site.ok(&format!("PUT {kind}"), written.clone());
        assert_eq!(merged(created.clone(), written), created);
        assert_eq!(site.ok(&path("GET", kind, &created[id]), Value::Null), created);
        assert_eq!(site.ok(&path("PUT", kind, &created[id]), created.clone()), created);
        assert_eq!(site.send("", &path("GET", kind, &created[id]), &Value::Null).status, 403);
        assert_eq!(site.send("", &format!("PUT {kind}"), &created).status, 403);
    }
    assert_eq!(site.ok("GET binding-rules?authmethod=other", Value::Null), json!([]));
    let token = site.login(json!({ "job": "shop" }));
    let update = path("PUT", "token", &token["AccessorID"]);
    assert_eq!(site.ok(&update, token.clone()), token);
    assert_eq!(site.ok(&update, json!({ "Local": true }))["AuthMethod"], "nomad");
}

#[test]
fn invalid_methods_rules_and_logins_are_refused() {
    let mut site = Site::with_nomad();
    let with = |fields| merged(method(json!({})), fields);
    site.ok("PUT auth-method", with(json!({ "Name": "other" })));
    let token = path("PUT", "token", &site.login(json!({ "job": "shop" }))["AccessorID"]);
    let old_rule = site.ok("GET binding-rules", Value::Null)[0].clone();
    let (head, put_method, put_rule) = (site.head.clone(), "PUT auth-method", "PUT binding-rule");
    let link = |name: &str| json!({ "AuthMethod": name });
    let login = |fields| merged(login_body(json!({ "job": "shop" })), fields);
    for (line, body, error) in [
        (put_method, with(json!({ "Type": "kubernetes" })), "\"kubernetes\" is not supported"),
        (put_method, with(json!({ "Name": "a/b" })), "invalid Name"),
        ("PUT auth-method/other", with(json!({})), "do not match"),
        (put_method, with(json!({ "TokenLocality": "near" })), "TokenLocality"),
        (put_method, with(json!({ "TokenNameFormat": "${value.x}" })), "unknown variable"),
        (put_method, with(json!({ "MaxTokenTTL": "-1h" })), "greater than 0"),
        (put_method, with(json!({ "NamespaceRules": [{}] })), "one namespace"),
        (put_method, method(json!({ "JWKSURL": "" })), "exactly one"),
        (put_method, method(json!({ "JWTValidationPubKeys": ["k"] })), "exactly one"),
        (put_method, method(json!({ "OIDCDiscoveryURL": "https://a" })), "jwks_uri"),
        (put_method, method(json!({ "BoundAudience": "a" })), "unknown field"),
        (put_method, method(json!({ "JWTSupportedAlgs": ["HS256"] })), "not one of"),
        (put_method, method(json!({ "JWTSupportedAlgs": ["ES512"] })), "not one of"),
        (put_method, method(json!({ "ClaimMappings": { "a": "x", "b": "x" } })), "several claims"),
        (put_rule, rule("job == a", "role", "a"), "Selector is invalid"),
        (put_rule, rule("", "group", "a"), "BindType"),
        (put_rule, rule("", "role", ""), "invalid bind name"),
        (put_rule, rule("", "role", "${list.groups}"), "unknown variable"),
        (put_rule, rule("", "role", "${value.job"), "closing"),
        (put_rule, rule("", "templated-policy", "builtin/service"), "invalid bind name"),
        (put_rule, rule("", "templated-policy", "builtin/api-gateway"), "create a policy"),
        (
            put_rule,
            merged(rule("", "role", "a"), json!({ "BindVars": { "Name": "a" } })),
            "BindVars",
        ),
        (put_rule, merged(rule("", "role", "a"), link("none")), "No such ACL auth method"),
        (put_rule, merged(rule("", "role", "a"), link("")), "no AuthMethod"),
        (&path("PUT", "binding-rule", &old_rule["ID"]), link("other"), "Cannot change AuthMethod"),
        ("PUT token", link("nomad"), "outside of login"),
        ("PUT token?imported-from=x", link("none"), "No such ACL auth method"),
        (&token, link("other"), "Cannot change AuthMethod"),
        (&format!("{token}/clone"), json!({}), "Cannot clone"),
        ("POST login", login(link("none")), "auth method \"none\" not found"),
        ("POST login", login(link("other")), "no binding rule"),
        ("POST login", login(json!({ "Meta": { "a": "b".repeat(4096) } })), "Meta"),
        ("POST login", login(json!({ "BearerToken": "a".repeat(70_000) })), "longer than"),
    ] {
        let response = site.send("root", line, &body);
        let text = text(&response);
        assert!(response.status >= 400 && text.contains(error), "{line} {error}: {text}");
        assert_eq!(site.head, head, "{line}");
    }
}

#[test]
fn a_jwt_that_was_verified_by_the_keys_of_an_earlier_method_is_refused() {
    let mut site = Site::with_nomad();
    let body = login_body(json!({ "job": "shop" })).to_string();
    let request = ApiRequest::new("POST", "/v1/acl/login", body.as_bytes()).unwrap();
    let login = AclRequest::parse(&request, &site.agent.site, site.agent.now).unwrap().unwrap();
    let jwt = site.verify_jwt(&login).unwrap();
    site.ok("PUT auth-method", method(json!({ "JWKSURL": "http://other/keys" })));
    let refusal = login.plan_write(&site.agent.site.acl, &site.write_inputs(jwt)).unwrap_err();
    assert!(text(&refusal).contains("has changed"));
}

#[test]
fn deleting_a_method_deletes_its_rules_and_thousands_of_tokens() {
    let mut site = Site::with_nomad();
    site.ok("PUT auth-method", merged(method(json!({})), json!({ "Name": "other" })));
    let link = json!({ "AuthMethod": "other" });
    site.ok("PUT binding-rule", merged(rule("", "role", "job-shop"), link.clone()));
    site.ok("POST login", merged(login_body(json!({})), link));
    let mut kept: Vec<String> = site.znodes.keys().cloned().collect();
    let own_rules = site.ok("GET binding-rules?authmethod=nomad", Value::Null).to_string();
    kept.retain(|it| it != "auth-method-nomad" && !own_rules.contains(&it[it.len() - 12..]));

    site.ok("PUT binding-rule", rule("value.job == admin", "policy", "global-management"));
    let admin = site.login(json!({ "job": "admin" }));
    let expired = json!({ "AccessorID": uuid(1), "AuthMethod": "Nomad", "ExpirationTTL": "1s" });
    site.ok("PUT token?imported-from=x", expired);
    for _ in 0..2000 {
        site.login(json!({ "job": "shop" }));
    }
    site.copy().clock = WallTime(NOW.0 + 2000);
    let (secret, before) = (admin["SecretID"].as_str().unwrap(), site.index);
    assert_eq!(site.send(secret, "DELETE auth-method/NOMAD", &Value::Null).status, 200);
    assert_eq!(site.znodes.keys().cloned().collect::<Vec<_>>(), kept);
    assert_eq!(site.index - before, 9, "the number of writes");
    assert!(serde_json::to_vec(&site.head).unwrap().len() < 80_000);
    assert_eq!(site.reads_key(&admin["SecretID"], "a"), Err(403));
}

#[test]
fn copies_have_the_tokens_of_logins_but_no_record_that_release_1_2_cannot_parse() {
    let mut site = Site::new(false);
    let first_revision = site.copy().revision();
    site.ok("PUT auth-method", method(json!({})));
    site.ok("PUT binding-rule", rule("", "policy", "global-management"));
    let token = site.login(json!({}));
    let saved = site.copy().encode_copy();
    assert_eq!(serde_json::from_slice::<Vec<Value>>(&saved).unwrap().len(), 1);
    let updates =
        [None, first_revision].map(|it| site.agent.site.acl.update_for_agent(it).unwrap());
    for update in updates {
        *site.copy() = StoredAcls::new("east");
        site.copy().apply_update(update);
        assert_eq!(site.reads_key(&token["SecretID"], "a"), Ok(true));
        for list in ["GET auth-methods", "GET binding-rules"] {
            assert_eq!(site.ok(list, Value::Null), json!([]));
        }
    }
}
