//! Tests `quorate serve` as a process: arguments, exit codes, signals, and durability after a kill.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

#[cfg(feature = "registry")]
mod agents;
mod checks;
mod configuration;
#[cfg(feature = "demo")]
mod demo;
mod files;
mod first_steps;
mod groups;
#[cfg(feature = "simulator")]
mod laboratory;
mod large_trees;
mod modes;
mod output;
mod scripts;
mod shell;
mod site;
#[cfg(feature = "transactions")]
mod transactions;
mod web_console;

use jute::{Encode, Reader};
use rustix::process::{Pid, Signal, kill_process};
use std::borrow::Cow;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;
use wire::{
    ConnectRequest, CreateRequest, EncodedAclList, OpCode, PathWatchRequest, RequestHeader,
};

struct ServerProcess {
    child: Child,
    port: u16,
    /// The lines of the log that have been read so far.
    startup: String,
    log: BufReader<std::process::ChildStderr>,
}

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(arguments).env_remove("QUORATE_LOG").env_remove("SERVER_JVMFLAGS");
    command
}

fn run(arguments: &[&str]) -> Output {
    command(arguments).output().unwrap()
}

fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).unwrap();
}

/// The client port, if the server has logged it.
fn port_in(log: &str) -> Option<u16> {
    let (_, rest) = log.split_once("binding to port /")?.1.split_once(':')?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

impl ServerProcess {
    /// Starts a server and waits until it is serving.
    fn start(dir: &Path, more: &[&str]) -> ServerProcess {
        let dir = dir.to_str().unwrap();
        let first = ["serve", "--port", "0", "--data-dir", dir];
        ServerProcess::spawn(&mut command(&[&first, more].concat()))
    }

    fn spawn(command: &mut Command) -> ServerProcess {
        ServerProcess::spawn_until(command, "serving")
    }

    /// Starts a server and reads its log up to the line with `text`.
    fn spawn_until(command: &mut Command, text: &str) -> ServerProcess {
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut log = BufReader::new(child.stderr.take().unwrap());
        let mut startup = String::new();
        while !startup.contains(text) {
            assert_ne!(log.read_line(&mut startup).unwrap(), 0, "it ended: {startup}");
        }
        ServerProcess { child, port: port_in(&startup).unwrap_or(0), startup, log }
    }

    /// Stops the server with a signal. It must exit with 0. Returns the rest of its log.
    fn stop(self, with: Signal) -> String {
        signal(&self.child, with);
        let (code, log) = self.end();
        assert_eq!(code, Some(0), "{log}");
        log
    }

    /// Waits for the server to exit. Returns its exit code and the rest of its log.
    fn end(mut self) -> (Option<i32>, String) {
        let mut log = String::new();
        self.log.read_to_string(&mut log).unwrap();
        (self.child.wait().unwrap().code(), log)
    }
}

/// A session on a raw socket.
struct Client(TcpStream);

impl Client {
    fn open(port: u16) -> Client {
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let mut client = Client(stream);
        let mut frame = Vec::new();
        let connect = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: 20_000,
            session_id: 0,
            password: &[0; 16],
            read_only: None,
        };
        connect.encode(&mut frame);
        client.send(&frame);
        client.frame().expect("a session");
        client
    }

    fn send(&mut self, frame: &[u8]) {
        let length = i32::try_from(frame.len()).unwrap().to_be_bytes();
        self.0.write_all(&[&length, frame].concat()).unwrap();
    }

    fn request(&mut self, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) {
        let mut frame = Vec::new();
        RequestHeader { xid: 1, op: op.number() }.encode(&mut frame);
        body(&mut frame);
        self.send(&frame);
    }

    fn create(&mut self, path: &str) {
        let path = Cow::Borrowed(path);
        let request = CreateRequest {
            path,
            data: None,
            acl: Some(EncodedAclList::OPEN),
            flags: 0,
            ttl_ms: -1,
        };
        self.request(OpCode::Create, |out| request.encode(out));
    }

    fn exists(&mut self, path: &str) -> bool {
        let request = PathWatchRequest { path: Cow::Borrowed(path), watch: false };
        self.request(OpCode::Exists, |out| request.encode(out));
        self.error() == Some(0)
    }

    /// The error code of the next reply; `None` if the connection has closed.
    fn error(&mut self) -> Option<i32> {
        let frame = self.frame()?;
        let mut reader = Reader::new(&frame);
        reader.int().unwrap();
        reader.long().unwrap();
        Some(reader.int().unwrap())
    }

    fn frame(&mut self) -> Option<Vec<u8>> {
        let mut length = [0; 4];
        self.0.read_exact(&mut length).ok()?;
        let mut frame = vec![0; usize::try_from(i32::from_be_bytes(length)).unwrap()];
        self.0.read_exact(&mut frame).ok()?;
        Some(frame)
    }
}

#[test]
fn sigterm_and_sigint_stop_the_server_gracefully() {
    for with in [Signal::TERM, Signal::INT] {
        let dir = tempfile::tempdir().unwrap();
        let process = ServerProcess::start(dir.path(), &[]);
        let mut client = Client::open(process.port);
        for node in 0..100 {
            client.create(&format!("/n{node}"));
        }
        signal(&process.child, with);
        let mut answered = 0;
        while let Some(error) = client.error() {
            assert_eq!(error, 0);
            answered += 1;
        }
        let (code, log) = process.end();
        assert_eq!(code, Some(0), "{log}");
        assert!(log.contains("Exiting normally"), "{log}");
        let again = ServerProcess::start(dir.path(), &[]);
        let mut client = Client::open(again.port);
        assert!((0..answered).all(|node| client.exists(&format!("/n{node}"))));
        again.stop(with);
    }
}

#[test]
fn a_kill_loses_nothing_that_was_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let mut acknowledged = 0;
    for round in 1..=5 {
        let process = ServerProcess::start(
            dir.path(),
            &["--set", "snapCount=20", "--set", "preAllocSize=64"],
        );
        let mut client = Client::open(process.port);
        for node in 0..acknowledged {
            assert!(client.exists(&format!("/n{node}")), "{node} in round {round}");
        }
        // Some nodes from an earlier round may exist although they were never acknowledged; their
        // errors are ignored.
        for node in acknowledged..acknowledged + 200 {
            client.create(&format!("/n{node}"));
        }
        for _ in 0..round * 10 {
            client.error().unwrap();
            acknowledged += 1;
        }
        signal(&process.child, Signal::KILL);
        let _ = process.end();
    }
    assert_eq!(acknowledged, 150);
}

#[test]
fn top_needs_no_settings_on_the_servers_machine() {
    let dir = tempfile::tempdir().unwrap();
    let server = ServerProcess::start(dir.path(), &["--set", "4lw.commands.whitelist=srvr"]);
    let mut client = Client::open(server.port);
    client.create("/heavy");
    let top = |arguments: &[&str]| {
        let local = ["--local", dir.path().to_str().unwrap()];
        let output = run(&[&["top"], arguments, &local].concat());
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    top(&["limit", "x509:CN=a b", "5"]);
    assert!(top(&["limits"]).contains("x509:CN=a b"));
    let report: serde_json::Value = serde_json::from_str(&top(&["--json"])).unwrap();
    assert!(report["paths"].to_string().contains("/heavy"), "{report}");
    server.stop(Signal::TERM);
}

#[test]
fn a_flood_of_connections_leaves_files_for_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let quorate = env!("CARGO_BIN_EXE_quorate");
    let mut limited = Command::new("sh");
    limited.args(["-c", "ulimit -n 100; exec \"$0\" \"$@\"", quorate]);
    limited.args(["serve", "--port", "0", "--set", "maxClientCnxns=0", "--set", "snapCount=10"]);
    let process = ServerProcess::spawn(limited.arg("--data-dir").arg(dir.path()));
    let mut client = Client::open(process.port);
    let flood: Vec<TcpStream> =
        (0..300).map(|_| TcpStream::connect(("127.0.0.1", process.port)).unwrap()).collect();
    for node in 0..100 {
        client.create(&format!("/n{node}"));
        assert_eq!(client.error(), Some(0), "{node}");
    }
    drop(flood);
    let log = process.stop(Signal::TERM);
    assert!(log.contains("Too many connections max allowed is"), "{log}");
    assert!(!log.contains("ERROR"), "{log}");
}

#[test]
fn bad_configuration_reports_all_errors_and_exits_with_2() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("zoo.cfg");
    std::fs::write(&file, "dataDir=/nonexistent\nclientPort=no\ntickTime=-5\n").unwrap();
    let output = run(&["serve", file.to_str().unwrap()]);
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(text.contains("zoo.cfg line 2") && text.contains("zoo.cfg line 3"), "{text}");
    assert_eq!(run(&["serve", "/nonexistent/zoo.cfg"]).status.code(), Some(2));
    assert_eq!(run(&["serve", "--log-level", "nonsense=loud"]).status.code(), Some(2));
    assert_eq!(run(&["serve", "--no-such-flag"]).status.code(), Some(2));
}

#[test]
fn a_port_in_use_ends_with_1_and_an_unusable_directory_with_3() {
    let dir = tempfile::tempdir().unwrap();
    let process = ServerProcess::start(dir.path(), &[]);
    let port = process.port.to_string();
    let other = tempfile::tempdir().unwrap();
    let other = other.path().to_str().unwrap();
    let output = run(&["serve", "--port", &port, "--data-dir", other]);
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8(output.stderr).unwrap();
    assert!(text.contains("cannot listen on") && text.contains("clientPort"), "{text}");
    let output = run(&["serve", "--port", "0", "--data-dir", "/dev/null/x"]);
    assert_eq!(output.status.code(), Some(3));
    let output = run(&["serve", "--port", "0", "--data-dir", dir.path().to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(3));
    assert!(String::from_utf8(output.stderr).unwrap().contains("in use by another"));
    process.stop(Signal::TERM);
}

#[test]
fn corrupt_data_is_named_and_ends_with_1() {
    let dir = tempfile::tempdir().unwrap();
    let version = dir.path().join("version-2");
    std::fs::create_dir_all(&version).unwrap();
    std::fs::write(version.join("snapshot.5"), b"this is no snapshot").unwrap();
    let arguments = ["serve", "--port", "0", "--set", "zookeeper.db.autocreate=false"];
    std::fs::write(
        version.join("log.1"),
        [b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0".as_slice(), &[7; 64]].concat(),
    )
    .unwrap();
    let output = run(&[&arguments[..], &["--data-dir", dir.path().to_str().unwrap()]].concat());
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("version-2"), "{text}");
}

#[test]
fn logs_come_as_text_or_as_json_at_the_level_asked_for() {
    let dir = tempfile::tempdir().unwrap();
    let process =
        ServerProcess::start(dir.path(), &["--log-format", "json", "--log-level", "debug"]);
    let mut client = Client::open(process.port);
    client.create("/a");
    assert_eq!(client.error(), Some(0));
    let log = process.stop(Signal::TERM);
    assert!(log.lines().all(|line| line.starts_with('{') && line.ends_with('}')), "{log}");
    assert!(log.contains("\"level\":\"DEBUG\"") && log.contains("session opened"), "{log}");
}

#[test]
fn version_and_help_are_printed() {
    let output = run(&["--version"]);
    let text = String::from_utf8(output.stdout).unwrap();
    let (release, commit) = (env!("CARGO_PKG_VERSION"), env!("QUORATE_SHORT_COMMIT"));
    assert_eq!(text, format!("quorate {release} ({commit})\n"));
    let output = run(&["serve", "--help"]);
    let text = String::from_utf8(output.stdout).unwrap();
    for word in ["--port", "--data-dir", "--set", "--log-level", "QUORATE_LOG", "Exit codes"] {
        assert!(text.contains(word), "{word} in {text}");
    }
}

/// Whether the binary under test was built without optimization.
const IS_UNOPTIMIZED: bool = matches!(env!("QUORATE_OPT_LEVEL").as_bytes(), b"0");
