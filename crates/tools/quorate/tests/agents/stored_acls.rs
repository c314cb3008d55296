//! Tokens that clients manage through the API, and that agents keep in an ensemble.

use super::access::{ACL, TOKENS, status};
use super::{Agent, eventually};
use crate::command;
use quorate_test::Server;
use rustix::process::Signal;
use serde_json::Value;
use std::fs::File;

const DENY: &str = "acl { enabled = true, default_policy = \"deny\" }\n";
const ROOT: &str = "aaaaaaaa-0000-0000-0000-000000000001";
const READ_WEB: &str = r#"{"Name":"web","Rules":"service \"web\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"read\" }"}"#;

/// An agent that logs in to the ensemble.
fn member(name: &str, ensemble: &str, more: &str) -> Agent {
    let login = format!("quorate {{ ensemble = \"{ensemble}\", ensemble_auth_file = \"auth\" }}\n");
    let mut agent = Agent::new(name, &format!("{login}{more}"));
    agent.write("auth", "digest agent:secret\n");
    agent.write("acl.hcl", TOKENS);
    agent.start();
    agent
}

fn bootstrap(agent: &Agent) -> String {
    agent.send("PUT /v1/acl/bootstrap", "", &format!(r#"{{"BootstrapSecret":"{ROOT}"}}"#))
}

/// Waits until this agent has recorded that its files have tokens, and the znodes are protected.
fn wait_until_secured(agent: &Agent, ensemble: &str) {
    let reads = "ls /consul/policy\ngetAcl /consul\ngetAcl /consul/policy\n";
    agent.write("commands", &format!("addauth digest agent:secret\n{reads}"));
    eventually("the ensemble is secured", || {
        let commands = File::open(agent.path("commands")).unwrap();
        let output = command(&["shell", "-server", ensemble]).stdin(commands).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let is_secured = text.contains("+files") && text.matches("'digest").count() == 2;
        (!is_secured).then_some(text)
    });
}

/// Creates a token that may read the service `web`. Returns its accessor and its secret.
fn create_token(agent: &Agent, root: &str, more: &str) -> [String; 2] {
    let body = format!(r#"{{"Policies":[{{"Name":"web"}}]{more}}}"#);
    let token: Value =
        serde_json::from_str(&agent.put(&format!("acl/token?token={root}"), &body)).unwrap();
    ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap().to_owned())
}

fn services(agent: &Agent, secret: &str) -> String {
    agent.get(&format!("catalog/services?token={secret}"))
}

#[test]
fn tokens_spread_are_revoked_and_work_without_a_quorum() {
    let mut ensemble = Server::start().unwrap();
    let address = ensemble.address().to_owned();
    let first = member("a", &address, &format!("{DENY}services = [{{ name = \"web\" }}]"));
    assert_eq!(status(&bootstrap(&first)), "200");
    assert!(bootstrap(&first).contains("ACL bootstrap no longer allowed"));
    let mut second = member("b", &address, &first.join());
    let strict = "acl { down_policy = \"deny\", token_ttl = \"3s\" }\n";
    let strict = member("c", &address, &format!("{DENY}{strict}{}", first.join()));
    first.put(&format!("acl/policy?token={ROOT}"), READ_WEB);
    let [(accessor, revoked), (_, kept)] = [(); 2].map(|()| create_token(&first, ROOT, "").into());
    second.logs("the cluster denies requests by default");
    for agent in [&first, &second, &strict] {
        assert!(services(agent, &revoked).contains(r#""web""#), "a new token works at once");
    }
    let deleted = second.send(&format!("DELETE /v1/acl/token/{accessor}?token={ROOT}"), "", "");
    assert_eq!([status(&deleted), status(&services(&second, &revoked))], ["200", "403"]);
    first.shows(&format!("catalog/services?token={revoked}"), "ACL not found", true);
    let stranger = command(&["shell", "-server", &address, "ls", "/consul/policy/+acls"]).output();
    assert!(!stranger.unwrap().status.success());
    let [_, expiring] = create_token(&second, ROOT, r#","ExpirationTTL":"5s""#);

    second.stop(Signal::TERM);
    ensemble.stop();
    second.start();
    let copy = second.read("data/quorate/acls");
    assert!(copy.contains("web") && !copy.contains(&kept));
    assert!(services(&second, &kept).contains(r#""web""#));
    assert_eq!(status(&services(&second, &revoked)), "500");
    second.shows(&format!("catalog/services?token={expiring}"), "ACL not found", true);
    strict.shows(&format!("catalog/services?token={kept}"), "acl.down_policy is deny", true);
    let new = member("d", &address, &format!("{DENY}{}", first.join()));
    assert_eq!(status(&new.get("catalog/services")), "500", "it does not know the anonymous token");
    assert_eq!(new.resolve("web.service.consul"), "ServerFailure");
}

#[test]
fn bootstrap_does_not_open_a_cluster_that_files_secure() {
    let ensemble = Server::start().unwrap();
    let mut server = member("server", ensemble.address(), ACL);
    let client = member("client", ensemble.address(), &format!("{DENY}{}", server.join()));
    let refusal = bootstrap(&client);
    assert!(refusal.contains(r#"no longer allowed: the files of "server""#), "{refusal}");
    wait_until_secured(&server, ensemble.address());
    server.stop(Signal::KILL);
    drop(client);
    let stranger = member("stranger", ensemble.address(), DENY);
    let refusal = bootstrap(&stranger);
    assert!(refusal.contains("no longer allowed: an agent has had tokens"), "{refusal}");

    let other_path = format!("{}/other", ensemble.address());
    let files = format!("{DENY}quorate {{ acl_files = [\"acl.hcl\"] }}");
    assert_eq!(status(&bootstrap(&member("no-management-token", &other_path, &files))), "403");
}

#[test]
fn acls_are_neither_written_nor_trusted_while_their_znodes_are_open() {
    let ensemble = Server::start().unwrap();
    let shared = format!("quorate {{ ensemble = \"{}\" }}\n", ensemble.address());
    let without_login = Agent::started("a", &(ACL.replace("deny", "allow") + &shared));
    let refusal = without_login.send("PUT /v1/acl/token?token=root", "", "{}");
    assert!(status(&refusal) == "501" && refusal.contains("ensemble_auth_file"), "{refusal}");
    without_login.put("kv/a?token=root", "");
    let waiting = member("b", ensemble.address(), ACL);
    assert!(waiting.send("PUT /v1/acl/token?token=root", "", "{}").contains("are open to other"));

    let path = format!("{}/other", ensemble.address());
    let mut agent = member("c", &path, ACL);
    agent.put("acl/policy?token=root", READ_WEB);
    let [_, secret] = create_token(&agent, "root", "");
    agent.stop(Signal::TERM);
    let agent =
        member("c", &path, &format!("{ACL}quorate {{ ensemble_acl = [\"world:anyone:cdrwa\"] }}"));
    agent.logs(r#"admits=["world:anyone"]"#);
    let new = member("d", &path, ACL);
    assert_eq!(status(&services(&new, &secret)), "500");
    new.logs("are open to other clients");
}

#[test]
fn an_agents_own_tokens_can_be_stored_ones_and_can_be_set_by_clients() {
    let ensemble = Server::start().unwrap();
    let tokens =
        format!("acl {{ enable_token_persistence = true, tokens {{ dns = \"{ROOT}\" }} }}");
    let mut agent = member("a", ensemble.address(), &format!("{ACL}{tokens}"));
    assert_eq!(agent.resolve("web.service.consul"), "ServerFailure");
    agent.put("acl/policy?token=root", READ_WEB);
    create_token(&agent, "root", &format!(r#","SecretID":"{ROOT}""#));
    assert_eq!(agent.resolve("web.service.consul"), "NoError A:0");
    assert!(!agent.get("catalog/services").contains("web"));
    agent.put("agent/token/default?token=root", &format!(r#"{{"Token":"{ROOT}"}}"#));
    agent.stop(Signal::KILL);
    agent.start();
    assert!(agent.get("catalog/services").contains("web"));
    assert!(!agent.read("log").contains(ROOT));
}

#[test]
fn concurrent_writes_through_two_agents_keep_names_unique() {
    let ensemble = Server::start().unwrap();
    let agents = ["a", "b"].map(|name| member(name, ensemble.address(), ACL));
    let create_all = |agent: &Agent| {
        let create =
            |n| agent.send("PUT /v1/acl/role?token=root", "", &format!(r#"{{"Name":"r{n}"}}"#));
        let responses: Vec<String> = (0..20).map(create).collect();
        assert!(
            responses.iter().all(|it| status(it) == "200" || it.contains("already exists")),
            "{responses:?}"
        );
        responses.iter().filter(|response| status(response) == "200").count()
    };
    let created: usize = std::thread::scope(|scope| {
        let writers = [0, 1, 0, 1].map(|at| {
            scope.spawn({
                let agent = &agents[at];
                move || create_all(agent)
            })
        });
        writers.into_iter().map(|writer| writer.join().unwrap()).sum()
    });
    assert_eq!(created, 20);
    assert_eq!(agents[1].get("acl/roles?token=root").matches("\"Name\"").count(), 20);
}

#[test]
fn an_import_copies_secrets_and_later_revocations() {
    let ensemble = Server::start().unwrap();
    let [source, target] =
        ["old", "new"].map(|it| member(it, &format!("{}/{it}", ensemble.address()), ACL));
    source.put("acl/policy?token=root", READ_WEB);
    let [accessor, secret] = create_token(&source, "root", "");
    target.write("token", "root\n");
    let import = || {
        let [from, to] = [&source, &target].map(|agent| format!("127.0.0.1:{}", agent.http));
        let mut command = command(&["agent", "import-acls", "--consul", &from, "--http", &to]);
        command.args(["--consul-token-file", "token", "--token-file", "token"]);
        let output = command.current_dir(target.dir.path()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(import().starts_with("imported: policies 1, roles 0, tokens 2\n"));
    assert!(services(&target, &secret).contains(r#""web""#));
    let [_, own] = create_token(&target, "root", "");
    source.send(&format!("DELETE /v1/acl/token/{accessor}?token=root"), "", "");
    assert!(import().ends_with("no longer has them: 1\n"));
    assert_eq!([&secret, &own].map(|it| status(&services(&target, it)).to_owned()), ["403", "200"]);
}

#[test]
fn a_development_agent_can_be_bootstrapped() {
    let mut agent = Agent::new("a", DENY);
    agent.start_with(&["-dev"]);
    assert_eq!(status(&bootstrap(&agent)), "200");
    let index = agent.get(&format!("acl/policies?token={ROOT}")).to_lowercase();
    let index = index.split("x-consul-index: ").nth(1).unwrap().lines().next().unwrap();
    std::thread::scope(|scope| {
        let watcher =
            scope.spawn(|| agent.get(&format!("acl/policies?token={ROOT}&index={index}")));
        agent.put(&format!("acl/policy?token={ROOT}"), READ_WEB);
        eventually("the query returns", || (!watcher.is_finished()).then(String::new));
        assert!(watcher.join().unwrap().contains(r#""web""#));
    });
}

#[test]
fn agents_need_no_permission_above_their_path() {
    let ensemble = Server::start().unwrap();
    let mut earlier = member("a", ensemble.address(), "");
    earlier.put("kv/a", "");
    // A killed agent would keep the task of protecting the znodes until its session expires.
    earlier.stop(Signal::TERM);
    let lock = command(&["shell", "-server", ensemble.address(), "setAcl", "/", "world:anyone:r"])
        .output();
    assert!(lock.unwrap().status.success());
    let agent = member("a", ensemble.address(), ACL);
    agent.put("acl/policy?token=root", READ_WEB);
    agent.put("kv/a?token=root", "");
}

#[test]
fn a_record_that_was_planted_in_open_znodes_is_set_aside() {
    let ensemble = Server::start().unwrap();
    // A stranger can run an agent of its own, and open its znodes.
    let mut stranger = member("stranger", ensemble.address(), DENY);
    assert_eq!(status(&bootstrap(&stranger)), "200");
    stranger.stop(Signal::TERM);
    let open = "quorate { ensemble_acl = [\"world:anyone:cdrwa\"] }";
    let mut opener = member("stranger", ensemble.address(), open);
    opener.logs(r#"admits=["world:anyone"]"#);
    opener.stop(Signal::TERM);

    let agent = member(
        "a",
        ensemble.address(),
        &format!("{ACL}quorate {{ ensemble_acl = [\"auth::cdrwa\"] }}"),
    );
    eventually("the planted token is unknown", || {
        let response = services(&agent, ROOT);
        assert_ne!(status(&response), "200");
        (status(&response) != "403").then_some(response)
    });
    agent.logs("set aside the znodes");
    agent.put("acl/policy?token=root", READ_WEB);
}

#[test]
fn a_plain_link_and_an_ensemble_without_acls_give_warnings() {
    let tls = "encrypt = \"AAECAwQFBgcICQoLDA0ODw==\"\nverify_outgoing = true\n";
    for (skips, more) in [("yes", tls), ("no", "")] {
        let ensemble = Server::with(&[("skipACL", skips)]).unwrap();
        let agent = member("a", ensemble.address(), more);
        let (is_valid, text) = agent.run(&["agent", "validate", "conf"]);
        assert!(is_valid, "{text}");
        for warning in ["it has skipACL", "in plain text"] {
            assert_eq!(text.contains(warning), skips == "yes", "{text}");
            if skips == "yes" {
                agent.logs(warning);
            }
        }
    }
}
