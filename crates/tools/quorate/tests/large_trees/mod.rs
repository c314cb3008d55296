//! Tests the commands on trees that do not fit in their memory, or in one reply.

use super::{ServerProcess, command, run};
use quorate_client::{Client, Transaction, ZnodeMode};
use rustix::process::Signal;
use std::process::Output;

/// Creates `parent` with `count` children, each with `size` bytes.
fn fill(server: &ServerProcess, parent: &str, count: usize, size: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let client = Client::connect(&format!("127.0.0.1:{}", server.port)).await.unwrap();
        client.create_all(parent).await.unwrap();
        for numbers in Vec::from_iter(0..count).chunks(500_000 / (size + 200)) {
            let mut creates = Transaction::new();
            for number in numbers {
                let path = format!("{parent}/child-{number:030}");
                let acl = quorate_client::Acl::open();
                creates = creates.create_with_acl(&path, vec![0; size], ZnodeMode::Persistent, acl);
            }
            client.multi(creates).await.unwrap();
        }
        client.close().await;
    });
}

fn stdout(output: Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy_owned(output.stdout)
}

#[test]
#[cfg(target_os = "linux")]
fn a_local_backup_needs_less_memory_than_the_tree() {
    let (data, backups) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let server = ServerProcess::start(data.path(), &[]);
    fill(&server, "/app", 400, 100_000);
    for arguments in ["plain", "small.snappy", "-", "--keep 1 .", "--path /app part.gz"] {
        let script = format!("ulimit -d 32768; exec \"$0\" backup --local \"$1\" {arguments}");
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_quorate")]).arg(data.path());
        let output = shell.current_dir(backups.path()).output().unwrap();
        if arguments == "-" {
            assert!(output.stdout == std::fs::read(backups.path().join("plain")).unwrap());
        }
        stdout(output);
    }
    server.stop(Signal::TERM);
}

fn list_and_delete(children: usize, settings: &str) {
    let (data, backups) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let config = backups.path().join("zoo.cfg");
    let text = format!("dataDir={}\nadmin.enableServer=false\n{settings}\n", data.path().display());
    std::fs::write(&config, text).unwrap();
    let server =
        ServerProcess::spawn(&mut command(&["serve", config.to_str().unwrap(), "--port", "0"]));
    fill(&server, "/jobs", children, 0);
    fill(&server, &format!("/jobs/child-{:030}", 7), 500, 0);
    let hosts = format!("127.0.0.1:{}", server.port);
    let shell = |words: &[&str]| stdout(run(&[&["shell", "--server", &hosts], words].concat()));
    assert_eq!(shell(&["ls", "/jobs"]).matches("child-").count(), children);
    assert_eq!(shell(&["ls", "-R", "/jobs"]).lines().count(), 1 + children + 500);
    let file = backups.path().join("backup");
    let text = stdout(run(&["backup", "--server", &hosts, file.to_str().unwrap()]));
    assert!(text.contains(&format!(": {} nodes", 5 + children + 500)), "{text}");
    shell(&["deleteall", "/jobs"]);
    assert_eq!(shell(&["ls", "/"]), "[zookeeper]\n");
    server.stop(Signal::TERM);
}

#[test]
fn children_that_exceed_a_reply_are_listed_and_deleted() {
    list_and_delete(30_000, "quorate.maxReplyBytes=1m");
}

#[test]
#[ignore = "slow"]
fn a_million_children_are_listed_and_deleted() {
    list_and_delete(1_000_000, "quorate.maxReplyBytes=30m");
}

#[test]
fn deleteall_stops_at_a_denied_listing_but_not_at_a_denied_delete() {
    let data = tempfile::tempdir().unwrap();
    let server = ServerProcess::start(data.path(), &[]);
    let hosts = format!("127.0.0.1:{}", server.port);
    let shell = |words: &[&str]| run(&[&["shell", "--server", &hosts], words].concat());
    fill(&server, "/app/kept", 600, 0);
    fill(&server, "/app/other", 600, 0);
    for path in ["", "/app/", "/missing"] {
        assert!(!shell(&["deleteall", path]).status.success(), "{path}");
    }
    for (acl, left) in [("world:anyone:a", "1202\n"), ("world:anyone:ra", "601\n")] {
        stdout(shell(&["setAcl", "/app/kept", acl]));
        assert_eq!(shell(&["deleteall", "/app"]).status.code(), Some(1));
        assert_eq!(stdout(shell(&["getAllChildrenNumber", "/app"])), left);
    }
    server.stop(Signal::TERM);
}
