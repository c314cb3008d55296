//! Tests a server's log files. They are rotated when they are full, and reopened after an operator
//! renames them. The server keeps running if the log directory cannot be created. Also tests the
//! kinds of file in its data directory.

use super::{Client, ServerProcess, command, port_in, run, signal};
use rustix::process::Signal;
use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};
use test_env::free_port;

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

fn start(dir: &Path, more: &[&str]) -> Child {
    let first = ["serve", "--port", "0", "--data-dir", dir.to_str().unwrap()];
    command(&[&first, more].concat()).stderr(Stdio::piped()).spawn().unwrap()
}

fn end(child: Child) -> String {
    signal(&child, Signal::TERM);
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
    signal(&child, Signal::HUP);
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
    let port = port_in(&wait_for(&path, "binding to port")).unwrap();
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
    let process = ServerProcess::start(dir.path(), &["--log-file", "/dev/null/q.log"]);
    Client::open(process.port).create("/n");
    let log = process.startup.clone() + &process.stop(Signal::TERM);
    assert!(log.contains("logging to stderr instead"), "{log}");
    assert!(log.contains("serving") && log.contains("Exiting normally"), "{log}");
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

/// Filebeat's module for ZooKeeper, for one, depends on each of these parts.
#[test]
fn both_logs_can_have_zookeepers_layout() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("q.log");
    let audit = dir.path().join("audit.log");
    let files = ["--log-file", log.to_str().unwrap(), "--audit-file", audit.to_str().unwrap()];
    let member = ["--id", "7", "--server", &format!("7=127.0.0.1:{}:{}", free_port(), free_port())];
    let settings = ["--set", "quorate.zookeeperLogLayout=true", "--set", "standaloneEnabled=false"];
    let child = start(dir.path(), &[files, member, settings].concat());
    let audited = wait_for(&audit, "result=success\n");
    end(child);
    let text = without_local_time(&audited);
    assert!(text.starts_with("INFO audit.Slf4jAuditLogger: user="), "{text}");
    let logged = fs::read_to_string(&log).unwrap();
    assert!(logged.lines().all(|line| without_local_time(line).starts_with("[myid:7] - ")));
    let last = without_local_time(logged.lines().last().unwrap());
    let shape = last.replace(|c: char| c.is_ascii_digit(), "");
    assert_eq!(shape, "[myid:] - INFO  [main:server.server@] - Exiting normally");
}

fn without_local_time(line: &str) -> &str {
    let (time, rest) = line.split_at("2000-01-01 00:00:00,000 ".len());
    jiff::civil::DateTime::strptime("%Y-%m-%d %H:%M:%S,%3f ", time).unwrap();
    rest
}

/// `zip`, Python's `copytree` and Ansible's `copy` fail on any other kind of file.
fn has_only_files_and_directories(dir: &Path) -> bool {
    for entry in fs::read_dir(dir).unwrap() {
        let Ok(kind) = entry.unwrap().file_type() else { continue };
        if !kind.is_file() && !kind.is_dir() {
            return false;
        }
    }
    true
}

#[test]
fn the_data_directory_has_no_socket_and_local_commands_work() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let arguments = ["serve", "--port", "0", "--data-dir", data.to_str().unwrap()];
    let mut server = ServerProcess::spawn_until(&mut command(&arguments), "The server is ready");
    assert!(has_only_files_and_directories(&data));
    let backup = dir.path().join("backup");
    let output = run(&["backup", "--local", data.to_str().unwrap(), backup.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
    let until = Instant::now() + Duration::from_mins(1);
    while !has_only_files_and_directories(&data) {
        assert!(Instant::now() < until, "the socket has outlived the command");
        std::thread::yield_now();
    }
    server.child.kill().unwrap();
    server.end();
    assert!(has_only_files_and_directories(&data));
}
