//! Tests what a new user sees: the first commands, and the usual mistakes.

use crate::site::WebProcess;
use crate::{ServerProcess, command, run};
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use test_env::free_port;

fn stderr_of(line: &str) -> String {
    String::from_utf8(run(&Vec::from_iter(line.split(' '))).stderr).unwrap()
}

/// Checks that a command prints `text` while it is still waiting.
#[track_caller]
fn says_while_waiting(line: &str, text: &str) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = command(&Vec::from_iter(line.split(' ')));
    let mut process = ServerProcess::spawn_until(command.current_dir(&dir), text);
    assert_eq!(process.child.try_wait().unwrap(), None, "{line}: {}", process.startup);
    process.child.kill().unwrap();
    process.end();
}

#[test]
fn every_command_names_the_address_that_it_waits_for() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let (session, request) = (format!("{address} (no response)"), format!("from {address} yet"));
    let lines = [
        (format!("shell --server {address} ls /"), &session),
        (format!("lock --server {address} /a -- true"), &session),
        (format!("backup --server {address} file"), &session),
        (format!("backup --admin http://{address} file"), &request),
        (format!("top --admin {address}"), &request),
        #[cfg(feature = "transactions")]
        (format!("tx list --server {address} --databases /dev/null"), &session),
        #[cfg(feature = "registry")]
        (format!("agent members --http {address}"), &request),
    ];
    std::thread::scope(|scope| {
        for (line, text) in &lines {
            scope.spawn(|| says_while_waiting(line, text));
        }
    });
}

#[test]
fn the_shell_names_the_cause_for_each_server() {
    let dir = tempfile::tempdir().unwrap();
    let [one, two] =
        [1, 2].map(|id| format!("--server={id}=127.0.0.1:{}:{}", free_port(), free_port()));
    let mut serve = command(&["serve", "--port=0", "--id=1", &one, &two, "--data-dir"]);
    let member = ServerProcess::spawn_until(serve.arg(dir.path()), "binding to port");
    let [alone, closed] = [member.port, free_port()].map(|port| format!("127.0.0.1:{port}"));
    let console = WebProcess::start(&["console", "--http=127.0.0.1:0", "--server", &closed]);
    for (address, cause) in [
        (&closed, "connection refused"),
        (&alone, "the server has no quorum"),
        (&console.address, "this is an HTTP port"),
    ] {
        let line = format!("shell --server {closed},{address} ls /");
        says_while_waiting(&line, &format!("{address} ({cause}"));
    }
    let error = stderr_of(&format!("zkCli.sh -server {closed} -timeout 1500 ls /"));
    assert_eq!(error, "KeeperErrorCode = ConnectionLoss for /\n");
    member.stop(Signal::TERM);
}

#[test]
fn the_shell_adds_advice_unless_it_runs_as_zkcli() {
    let server = quorate_test::Server::start().unwrap();
    for (rest, advice) in [
        (" create /zookeeper/a/b/c", "the parent /zookeeper/a does not exist; create it first"),
        ("/app create /a", "the chroot in the server's address does not exist"),
        (" craete /a", "did you mean `create`?"),
        (" getacl /", "did you mean `getAcl`?"),
        (" rmr /a", "did you mean `deleteall`?"),
    ] {
        let [shell, zkcli] = ["shell", "zkCli.sh"]
            .map(|it| stderr_of(&format!("{it} -server {}{rest}", server.address())));
        assert!(!zkcli.contains("quorate:"), "{zkcli}");
        assert!(shell.ends_with(&format!("{zkcli}quorate: {advice}\n")), "{shell}");
    }
    assert!(!stderr_of("shell frobnicate").contains("did you mean"));
}

#[test]
fn a_misplaced_command_points_to_the_right_one() {
    for (line, advice) in [
        ("get /a", "use `quorate shell get "),
        ("status", "use `quorate ensemble status`"),
        ("bakup", "'backup'"),
    ] {
        assert!(stderr_of(line).contains(advice), "{}", stderr_of(line));
    }
}

#[test]
fn only_an_unoptimized_binary_warns_when_it_serves_or_measures() {
    let dir = tempfile::tempdir().unwrap();
    let mut serve = command(&["serve", "--port", "0"]);
    let server = ServerProcess::spawn_until(serve.current_dir(&dir), "console --server");
    let load = format!("bench run 127.0.0.1:{} --connections 1 --seconds 0.1", server.port);
    for output in [&server.startup, &stderr_of(&load)] {
        assert_eq!(output.contains("is not optimized"), crate::IS_UNOPTIMIZED, "{output}");
    }
    server.stop(Signal::TERM);
}

#[test]
fn a_server_without_a_file_works_with_the_commands_that_it_prints() {
    let dir = tempfile::tempdir().unwrap();
    let mut serve = command(&["serve", "--port", "0"]);
    let server = ServerProcess::spawn_until(serve.current_dir(&dir), "console --server");
    assert!(server.startup.contains("binding to port /127.0.0.1:"), "{}", server.startup);
    assert!(server.startup.contains("loopback clients may also use"), "{}", server.startup);
    let lines: Vec<_> = server.startup.lines().filter(|line| line.starts_with("  ")).collect();
    let shell = |line: &str| {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("exec {line}")]);
        shell
    };
    assert!(shell(lines[0]).output().unwrap().status.success());
    assert_eq!(shell(lines[1]).output().unwrap().stdout, b"you\n");
    let console = WebProcess::spawn(shell(&format!("{} --http 127.0.0.1:0", lines[2])));
    let filter = r#"{"text": "", "offset": 0}"#;
    for (name, arguments) in [("sessions", filter), ("locks", filter), ("top", r#"{"by": "work"}"#)]
    {
        let head = format!("POST /api/{name} HTTP/1.1\nhost: localhost");
        let response = console.call(&head, &format!(r#"{{"arguments": {arguments}}}"#));
        assert!(response.contains(r#"{"ok":"#) && !response.contains("whitelist"), "{response}");
    }
    server.stop(Signal::TERM);
}

#[test]
fn another_protocol_on_the_client_port_is_logged_as_that() {
    for (request, name) in
        [("GET / HTTP/1.1\r\n\r\n", "an HTTP request"), ("\x16\x03\x01\x02", "a TLS handshake")]
    {
        let dir = tempfile::tempdir().unwrap();
        let server = ServerProcess::start(dir.path(), &[]);
        let mut stream = TcpStream::connect(("127.0.0.1", server.port)).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap_or(0), 0);
        let log = server.stop(Signal::TERM);
        assert!(log.contains(name) && !log.contains("jute.maxbuffer"), "{log}");
    }
}
