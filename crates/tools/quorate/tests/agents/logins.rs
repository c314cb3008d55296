//! Workloads that log in with a JWT.

use super::Agent;
use super::access::status;
use super::servers::{KEY, has_voters, join_all, new_server, three_servers};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use serde_json::{Value, json};
use test_env::free_port;

const ACL: &str = r#"acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }
"#;

/// Creates an auth method whose logins may read the keys of their job. Returns a JWT for `shop`.
fn set_up_logins(agent: &Agent) -> String {
    let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
    let config = json!({ "JWTValidationPubKeys": [key.public_key_pem()], "ClaimMappings": { "sub": "job" } });
    let rule = json!({ "AuthMethod": "jobs", "BindType": "policy", "BindName": "${value.job}" });
    for (kind, record) in [
        ("policy", json!({ "Name": "shop", "Rules": r#"key_prefix "shop/" { policy = "read" }"# })),
        ("auth-method", json!({ "Name": "jobs", "Type": "jwt", "Config": config })),
        ("binding-rule", rule),
    ] {
        agent.put(&format!("acl/{kind}?token=root"), &record.to_string());
    }
    let parts = [r#"{"alg":"EdDSA"}"#, r#"{"sub":"shop","iat":1,"exp":9999999999}"#];
    let message = parts.map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes()).unwrap()))
}

fn try_login(agent: &Agent, jwt: &str) -> String {
    let body = json!({ "AuthMethod": "jobs", "BearerToken": jwt });
    agent.send("POST /v1/acl/login", "", &body.to_string())
}

/// Returns the secret of the new token.
fn login(agent: &Agent, jwt: &str) -> String {
    let mut response = try_login(agent, jwt);
    // On a busy machine, a login may wait too long for those before it.
    while response.contains("are queued: try again") {
        response = try_login(agent, jwt);
    }
    assert_eq!(status(&response), "200", "{response}");
    let token: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    token["SecretID"].as_str().unwrap().to_owned()
}

/// Whether a token may read the keys of `shop`, which does not have any.
fn reads_own_keys(agent: &Agent, secret: &str) -> bool {
    status(&agent.get(&format!("kv/shop/a?token={secret}"))) == "404"
}

fn is_known(agent: &Agent, secret: &str) -> bool {
    status(&agent.get(&format!("acl/token/self?token={secret}"))) == "200"
}

#[test]
fn many_workloads_log_in_at_once_and_their_tokens_go_with_the_auth_method() {
    let mut servers = three_servers(&format!("{KEY}{ACL}"));
    servers.iter_mut().for_each(Agent::start);
    let client = Agent::started("c", &format!("{KEY}{ACL}{}", join_all(&servers)));
    has_voters(&client, &["s1", "s2", "s3"]);
    let jwt = set_up_logins(&client);
    let secret = login(&client, &jwt);
    assert!(is_known(&client, &secret) && reads_own_keys(&client, &secret));
    assert_eq!(status(&client.get(&format!("kv/bank/a?token={secret}"))), "403");
    let logout = client.send(&format!("POST /v1/acl/logout?token={secret}"), "", "");
    assert!(status(&logout) == "200" && !is_known(&client, &secret));

    // One server gets more writes at once than each has attempts, and the others compete with it.
    let agents = [vec![&servers[0]; 55], [&servers[1], &servers[2], &client].repeat(3)].concat();
    let secrets: Vec<String> = std::thread::scope(|scope| {
        let (jwt, mut logins) = (&jwt, Vec::new());
        for agent in agents {
            logins.push(scope.spawn(move || login(agent, jwt)));
        }
        logins.into_iter().map(|login| login.join().unwrap()).collect()
    });
    assert!(secrets.iter().all(|secret| is_known(&client, secret)));
    // The deletion of this many tokens takes two writes.
    for _ in secrets.len()..260 {
        login(&client, &jwt);
    }
    let deleted = client.send("DELETE /v1/acl/auth-method/jobs?token=root", "", "");
    assert_eq!(status(&deleted), "200");
    assert!(!is_known(&client, &secrets[0]) && !reads_own_keys(&servers[0], &secrets[0]));
    for list in ["tokens", "binding-rules"] {
        assert!(!client.get(&format!("acl/{list}?token=root")).contains("jobs"));
    }
    assert_eq!(status(&try_login(&client, &jwt)), "403");
}

#[test]
fn an_import_takes_logins_along_even_while_their_issuer_is_down() {
    let [source, target] = ["old", "new"].map(|name| {
        let mut server = new_server(name, 1, &format!("{KEY}{ACL}"));
        server.start();
        has_voters(&server, &[name]);
        server
    });
    let jwt = set_up_logins(&source);
    let secret = login(&source, &jwt);
    let url = format!("http://127.0.0.1:{}/keys", free_port());
    let down = json!({ "Name": "down", "Type": "jwt", "Config": { "JWKSURL": url } }).to_string();
    let refusal = source.send("PUT /v1/acl/auth-method?token=root", "", &down);
    assert!(status(&refusal) == "400" && refusal.contains("error checking JWKSURL"), "{refusal}");
    source.put("acl/auth-method?token=root&imported-from=earlier", &down);

    target.write("token", "root\n");
    let [from, to] = [&source, &target].map(|agent| format!("127.0.0.1:{}", agent.http));
    let command = format!(
        "agent import-acls --consul {from} --http {to} --consul-token-file token --token-file token"
    );
    let import = || target.run(&command.split(' ').collect::<Vec<_>>());
    let (is_done, text) = import();
    assert!(is_done && text.contains("imported: auth methods 2, binding rules 1\n"), "{text}");
    let own = login(&target, &jwt);
    assert!(import().0 && reads_own_keys(&target, &secret) && reads_own_keys(&target, &own));
    source.send("DELETE /v1/acl/auth-method/jobs?token=root", "", "");
    assert!(import().0 && !is_known(&target, &secret) && !is_known(&target, &own));
}
