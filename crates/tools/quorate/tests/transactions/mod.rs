//! Tests what `quorate tx` refuses, and what it says about its files.

use crate::{ServerProcess, command};
use quorate_test::Server;
use rustix::process::Signal;
use std::process::Command;
use std::time::{Duration, Instant};

/// An ensemble, and a directory with an operator's files.
struct Fixture {
    ensemble: Server,
    dir: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("tokens", "s3cret\n"),
            ("secrets", "stock https://stock/ Bearer s3cret\n"),
            ("login", "\u{feff}digest\t\"tx:s3 # cret\" # all servers\r\n"),
            ("address", "ip 127.0.0.1\n"),
            ("typo", "diggest tx:s3cret\n"),
            ("comment", "digest tx:s3cret # all servers\n"),
            ("empty", "# bank postgres://db/bank\n"),
        ] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        Fixture { ensemble: Server::start().unwrap(), dir }
    }

    fn command(&self, line: &str) -> Command {
        let line = line.replace("ENSEMBLE", &format!("--server {}", self.ensemble.address()));
        let mut command = command(&Vec::from_iter(line.split(' ')));
        command.current_dir(&self.dir);
        command
    }

    /// Whether the command has succeeded, and all its output.
    fn run(&self, line: &str) -> (bool, String) {
        let output = self.command(line).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!text.contains("s3cret"), "{text}");
        (output.status.success(), text)
    }

    fn serve(&self, flags: &str) -> ServerProcess {
        let line = format!("tx serve ENSEMBLE --no-databases --http 127.0.0.1:0 {flags}");
        ServerProcess::spawn_until(&mut self.command(&line), "transactions at")
    }
}

#[test]
fn a_server_refuses_settings_that_bypass_its_protection() {
    let fixture = Fixture::new();
    // A server that accepts its settings ends too, because the address is not this host's.
    let serve = "tx serve ENSEMBLE --no-databases --http 192.0.2.1:8700";
    for (flags, expected) in [
        ("--secrets secrets", "require --token-file"),
        ("--token-file tokens", "name it in --auth-file"),
        ("--token-file tokens --auth-file address", "name it in --auth-file"),
        ("--token-file tokens --znode-acl auth::cdrwa", "name it in --auth-file"),
        ("--secrets secrets --token-file tokens --auth-file login", "cannot listen"),
    ] {
        let (has_succeeded, text) = fixture.run(&format!("{serve} {flags}"));
        assert!(!has_succeeded && text.contains(expected), "{flags}: {text}");
    }
}

#[test]
fn a_server_with_a_token_protects_existing_znodes_at_once() {
    let fixture = Fixture::new();
    let is_open = || fixture.run("shell ENSEMBLE ls /quorate/tx/log").0;
    let without_login = fixture.serve("--secrets secrets --url http://old");
    let server = fixture.serve("--token-file tokens --auth-file login");
    let until = Instant::now() + Duration::from_secs(60);
    while !fixture.run("shell ENSEMBLE get /quorate/tx/awaited").1.contains("http://old") {
        assert!(Instant::now() < until, "the server has not seen the other");
    }
    assert!(is_open(), "a running server is not locked out");
    without_login.stop(Signal::TERM);
    while is_open() {
        assert!(Instant::now() < until, "the znodes stay open");
    }
    assert!(fixture.run("tx list ENSEMBLE --no-databases --auth-file login").0);
    let (_, text) = fixture.run("tx list ENSEMBLE --no-databases");
    for part in ["the ACL does not allow", "--auth-file"] {
        assert_eq!(text.matches(part).count(), 1, "{text}");
    }
    let log = server.startup.clone() + &server.stop(Signal::TERM);
    assert!(log.contains("to protect them now, set --znode-acl"), "{log}");
}

#[test]
fn an_empty_list_of_databases_is_no_all_clear() {
    let fixture = Fixture::new();
    fixture.serve("--url http://a").stop(Signal::TERM);
    for (verb, expected) in [
        ("list", "no database was checked"),
        ("list --json", "\"databases_checked\": false"),
        ("recover", "empty lists no database"),
    ] {
        let (is_clean, text) = fixture.run(&format!("tx {verb} ENSEMBLE --databases empty"));
        assert!(!is_clean && text.contains(expected), "{verb}: {text}");
    }
}

#[test]
fn an_unused_root_is_no_all_clear() {
    let fixture = Fixture::new();
    let unused = "not checked: no transaction server has used /typo";
    for (verb, expected, creates_root) in [
        ("list", unused, false),
        ("list --json", "\"clean\": false", false),
        ("show 1-1", unused, false),
        ("recover", unused, true),
        ("list", unused, true),
    ] {
        let (is_clean, text) =
            fixture.run(&format!("tx {verb} ENSEMBLE --no-databases --root /typo"));
        assert!(!is_clean && text.contains(expected), "{verb}: {text}");
        assert!(!text.contains("nothing is in doubt"), "{verb}: {text}");
        assert_eq!(fixture.run("shell ENSEMBLE ls /typo").0, creates_root, "{verb}");
    }
}

#[test]
fn a_list_writes_nothing() {
    let fixture = Fixture::new();
    fixture.serve("--url http://a").stop(Signal::TERM);
    let stats = || {
        ["", "/live", "/log", "/fence"]
            .map(|child| fixture.run(&format!("shell ENSEMBLE stat /quorate/tx{child}")))
    };
    let before = stats();
    assert!(fixture.run("tx list ENSEMBLE --no-databases").0);
    assert_eq!(stats(), before);
}

#[test]
fn a_server_with_a_login_warns_of_an_ensemble_without_acls() {
    for skips in ["yes", "no"] {
        let ensemble = Server::with(&[("skipACL", skips)]).unwrap();
        let fixture = Fixture { ensemble, ..Fixture::new() };
        let server = fixture.serve("--token-file tokens --auth-file login");
        assert_eq!(server.startup.contains("it has skipACL"), skips == "yes", "{}", server.startup);
        server.stop(Signal::TERM);
    }
}

#[test]
fn a_failed_login_is_reported_as_such() {
    let fixture = Fixture::new();
    for line in [
        "tx list ENSEMBLE --no-databases --auth-file FILE",
        "lock ENSEMBLE --auth-file FILE /lock -- true",
        "backup ENSEMBLE --auth-file FILE backup",
    ] {
        for (file, expected) in [("typo", "credentials in --auth-file"), ("comment", "in quotes")] {
            let (has_succeeded, text) = fixture.run(&line.replace("FILE", file));
            assert!(!has_succeeded && text.contains(expected), "{line}: {text}");
            assert!(!text.contains("connection lost"), "{line}: {text}");
        }
    }
}
