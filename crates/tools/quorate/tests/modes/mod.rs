//! Tests the permissions of new files, and the umask that the user's programs inherit.

use crate::ServerProcess;
use rustix::process::Signal;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Our binary in `dir`, with this umask.
fn quorate(dir: &Path, umask: &str, line: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("umask {umask}; exec \"$0\" {line}")]);
    command.arg(env!("CARGO_BIN_EXE_quorate")).current_dir(dir).env_remove("QUORATE_LOG");
    command
}

fn mode_of(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

fn assert_closed_to_others(dir: &Path) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        assert_eq!(mode_of(&path) & 0o007, 0, "{}", path.display());
        if path.is_dir() {
            assert_closed_to_others(&path);
        }
    }
}

#[test]
fn new_files_give_others_no_access_and_the_group_what_the_umask_allows() {
    for (umask, mode) in [("022", 0o640), ("002", 0o660), ("077", 0o600)] {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        let serve = "serve --port 0 --data-dir data --audit-file logs/audit --set preAllocSize=64";
        let server = ServerProcess::spawn(&mut quorate(dir, umask, serve));
        let shell = format!("shell --server 127.0.0.1:{}", server.port);
        let succeeds = |line: &str| {
            let output = quorate(dir, umask, line).output().unwrap();
            assert!(output.status.success(), "{line}: {output:?}");
        };
        succeeds(&format!("{shell} create /a secret"));
        succeeds(&format!("{shell} export /a export.json"));
        succeeds("backup --local data backup");
        server.stop(Signal::TERM);
        succeeds("restore backup --data-dir restored");
        for name in ["data/version-2/log.1", "data/version-2/snapshot.0", "export.json"] {
            assert_eq!(mode_of(&dir.join(name)), mode, "{name} with the umask {umask}");
        }
        let log = dir.join("data/version-2/log.1");
        fs::set_permissions(&log, PermissionsExt::from_mode(0o644)).unwrap();
        succeeds("zkTxnLogToolkit.sh -c -z 0x1 data/version-2/log.1");
        fs::remove_file(log).unwrap();
        assert_closed_to_others(dir);
    }
}

#[test]
fn the_command_of_a_lock_inherits_the_users_umask() {
    let (server, dir) = (quorate_test::Server::start().unwrap(), tempfile::tempdir().unwrap());
    let line = format!("lock --server {} /lock -- touch file", server.address());
    assert!(quorate(dir.path(), "022", &line).status().unwrap().success());
    assert_eq!(mode_of(&dir.path().join("file")), 0o644);
}

#[test]
fn any_user_can_read_a_containers_files_unless_they_have_a_secret() {
    for (extra, mode) in [("snapCount=9", 0o644), ("ssl.keyStore.password=x", 0o640)] {
        let dir = tempfile::tempdir().unwrap();
        let mut container = quorate(dir.path(), "022", "container true");
        container.envs([("ZOO_CONF_DIR", "c"), ("ZOO_DATA_DIR", "d"), ("ZOO_CFG_EXTRA", extra)]);
        assert!(container.status().unwrap().success());
        assert_eq!(["c/zoo.cfg", "d/myid"].map(|it| mode_of(&dir.path().join(it))), [mode, 0o644]);
    }
}

#[cfg(feature = "registry")]
#[test]
fn an_agent_closes_its_state_to_others() {
    let dir = tempfile::tempdir().unwrap();
    let line =
        "agent --bind 127.0.0.1 --port 0 --http 127.0.0.1:0 --dns 127.0.0.1:0 --data-dir data";
    ServerProcess::spawn_until(&mut quorate(dir.path(), "022", line), "ready").stop(Signal::TERM);
    assert_closed_to_others(dir.path());
}
