//! Tests a server's log files. They are rotated when they are full, and reopened after an operator
//! renames them. The server keeps running if the log directory cannot be created.

use super::{Client, command};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// Waits until the file contains `text`, and returns its whole content.
fn wait_for(path: &Path, text: &str) -> String {
    let until = Instant::now() + Duration::from_mins(1);
    loop {
        let found = fs::read_to_string(path).unwrap_or_default();
        if found.contains(text) {
            return found;
        }
        assert!(Instant::now() < until, "no {text:?} in {}: {found}", path.display());
        std::thread::sleep(Duration::from_millis(10)); // poll: another process writes it
    }
}

fn port_in(log: &str) -> u16 {
    let (_, rest) = log.split_once("binding to port /0.0.0.0:").unwrap();
    rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap()
}

fn start(dir: &Path, more: &[&str]) -> Child {
    let first = ["serve", "--port", "0", "--data-dir", dir.to_str().unwrap()];
    command(&[&first, more].concat()).stderr(Stdio::piped()).spawn().unwrap()
}

fn end(child: Child) -> String {
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn log_file_gets_all_lines_and_is_reopened_on_sighup() {
    let dir = tempfile::tempdir().unwrap();
    let (path, old) = (dir.path().join("logs/q.log"), dir.path().join("logs/q.log.old"));
    let child = start(dir.path(), &["--log-file", path.to_str().unwrap()]);
    wait_for(&path, "serving");
    fs::rename(&path, &old).unwrap();
    kill_process(Pid::from_child(&child), Signal::HUP).unwrap();
    wait_for(&path, "reopened the log files");
    assert_eq!(end(child), "", "nothing is on stderr");
    assert!(fs::read_to_string(&path).unwrap().ends_with("Exiting normally\n"));
    assert!(!fs::read_to_string(&old).unwrap().contains("reopened the log files"));
}

#[test]
fn a_full_log_file_is_renamed_and_few_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("q.log");
    let limits = ["--log-level", "debug", "--log-size", "2K", "--log-keep", "2"];
    let child = start(dir.path(), &[&limits[..], &["--log-file", path.to_str().unwrap()]].concat());
    let port = port_in(&wait_for(&path, "binding to port"));
    (0..50).for_each(|_| drop(Client::open(port)));
    end(child);
    for name in ["q.log", "q.log.1", "q.log.2"] {
        let text = fs::read_to_string(dir.path().join(name)).unwrap();
        assert!(text.len() <= 2048 && text.ends_with('\n'), "{name}: {text}");
    }
    assert!(!dir.path().join("q.log.3").exists());
}

#[test]
fn log_falls_back_to_stderr_without_its_directory() {
    let dir = tempfile::tempdir().unwrap();
    let child = start(dir.path(), &["--log-file", "/dev/null/q.log"]);
    let log = end_when_served(child);
    assert!(log.contains("logging to stderr instead"), "{log}");
    assert!(log.contains("serving") && log.contains("Exiting normally"), "{log}");
}

/// Reads stderr until the server is serving. Then sends the server a request, stops it, and returns
/// all its output.
fn end_when_served(mut child: Child) -> String {
    use std::io::{BufRead, BufReader, Read};
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    let mut log = String::new();
    while !log.contains("serving") {
        assert_ne!(stderr.read_line(&mut log).unwrap(), 0, "it ended: {log}");
    }
    Client::open(port_in(&log)).create("/n");
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    stderr.read_to_string(&mut log).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(0));
    log
}

#[test]
fn the_audit_log_has_a_file_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let (log, audit) = (dir.path().join("q.log"), dir.path().join("audit.log"));
    let files = ["--log-file", log.to_str().unwrap(), "--audit-file", audit.to_str().unwrap()];
    let child = start(dir.path(), &[&files[..], &["--log-level", "error"]].concat());
    wait_for(&audit, "operation=serverStart\tresult=success");
    end(child);
    let lines = fs::read_to_string(&audit).unwrap();
    assert!(lines.ends_with("operation=serverStop\tresult=invoked\n"), "{lines}");
    assert_eq!(fs::read_to_string(&log).unwrap_or_default(), "", "the level counts there");
}
