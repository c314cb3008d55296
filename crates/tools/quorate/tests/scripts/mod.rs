//! Tests the binary under the names of ZooKeeper's scripts, and as a container entrypoint: the
//! messages and exit codes that other scripts depend on.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// A directory laid out like an unpacked ZooKeeper: `bin`, `conf`, `logs`.
struct InstallDir {
    dir: tempfile::TempDir,
    port: u16,
}

impl InstallDir {
    fn new() -> InstallDir {
        let dir = tempfile::tempdir().unwrap();
        let port = test_env::free_port();
        let install_dir = InstallDir { dir, port };
        for name in ["bin", "conf", "logs"] {
            fs::create_dir(install_dir.path(name)).unwrap();
        }
        let data = install_dir.path("data");
        let text =
            format!("dataDir={}\nclientPort={port}\nadmin.enableServer=false\n", data.display());
        fs::write(install_dir.path("conf/zoo.cfg"), text).unwrap();
        install_dir
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().canonicalize().unwrap().join(name)
    }

    /// Runs a script, and returns its exit code and output.
    fn call(&self, script: &str, words: &[&str]) -> (i32, String) {
        let link = self.path("bin").join(script);
        if !link.exists() {
            symlink(env!("CARGO_BIN_EXE_quorate"), &link).unwrap();
        }
        let mut command = Command::new(link);
        for name in ["ZOOCFGDIR", "ZOOCFG", "ZOOPIDFILE", "ZOO_LOG_DIR", "JVMFLAGS"] {
            command.env_remove(name);
        }
        let output = command.args(words).output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.code().unwrap(), String::from_utf8(text).unwrap())
    }

    fn check(&self, words: &[&str], code: i32, text: &str) {
        let (found, output) = self.call("zkServer.sh", words);
        assert!(found == code && output.contains(text), "{words:?}: {found}, {output}");
    }
}

/// Stops any server that a failed test has left running.
impl Drop for InstallDir {
    fn drop(&mut self) {
        if self.path("data/zookeeper_server.pid").exists() {
            self.call("zkServer.sh", &["stop"]);
        }
    }
}

#[test]
fn the_packaged_scripts_can_be_given_to_a_shell() {
    let dir = InstallDir::new();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../packaging/zookeeper-script");
    fs::copy(script, dir.path("bin/zkServer.sh")).unwrap();
    symlink(env!("CARGO_BIN_EXE_quorate"), dir.path("bin/quorate")).unwrap();
    for (verb, expected) in [("start", "STARTED"), ("status", "standalone"), ("stop", "STOPPED")] {
        let mut shell = Command::new("sh");
        shell.args(["zkServer.sh", verb]).current_dir(dir.path("bin")).env_remove("ZOOCFGDIR");
        let output = shell.output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
    }
}

#[test]
fn start_status_and_stop_match_zkserver() {
    let dir = InstallDir::new();
    dir.check(&["status"], 1, "It is probably not running.");
    dir.check(&["stop"], 0, "no zookeeper to stop (could not find file");
    dir.check(&["start"], 0, "Starting zookeeper ... STARTED");
    let pid = fs::read_to_string(dir.path("data/zookeeper_server.pid")).unwrap();
    dir.check(&["start"], 1, &format!("already running as process {pid}."));
    dir.check(&["status"], 0, "\nMode: standalone\n");
    dir.check(&["restart"], 0, "STOPPED\nStarting zookeeper ... STARTED");
    let (code, output) =
        dir.call("zkCli.sh", &["-server", &format!("localhost:{}", dir.port), "ls", "/"]);
    assert!(code == 0 && output.contains("[zookeeper]"), "{output}");
    dir.check(&["stop"], 0, "Stopping zookeeper ... STOPPED");
    dir.check(&["status"], 1, "Error contacting service.");
    let logs = fs::read_dir(dir.path("logs")).unwrap().map(|entry| entry.unwrap().path());
    let logs: Vec<PathBuf> = logs.filter(|path| path.extension().unwrap() == "log").collect();
    assert!(fs::read_to_string(&logs[0]).unwrap().contains("Exiting normally"));
}

#[test]
fn the_scripts_of_the_configuration_directory_count_for_a_file_elsewhere() {
    let install_dir = InstallDir::new();
    let (file, dir) = (install_dir.path("zoo.cfg"), install_dir.path("other"));
    fs::rename(install_dir.path("conf/zoo.cfg"), &file).unwrap();
    fs::create_dir(&dir).unwrap();
    let flags = |name: &str| format!("{name}=-Djava.security.auth.login.config=/missing-{name}\n");
    fs::write(install_dir.path("conf/java.env"), flags("SERVER_JVMFLAGS")).unwrap();
    fs::write(dir.join("java.env"), flags("JVMFLAGS")).unwrap();
    let (file, dir) = (file.to_str().unwrap(), dir.to_str().unwrap());
    install_dir.check(&["start", file], 1, "/missing-SERVER_JVMFLAGS");
    install_dir.check(&["--config", dir, "start", file], 1, "/missing-JVMFLAGS");
    install_dir.check(&["--config", dir, "start-foreground", file], 2, "/missing-JVMFLAGS");
    let (code, output) = install_dir.call("zkCli.sh", &["--config", dir, "ls", "/"]);
    assert!(code != 0 && output.contains("/missing-JVMFLAGS"), "{output}");
}

#[test]
fn the_version_has_the_format_of_zookeepers() {
    InstallDir::new().check(&["version"], 0, "Apache ZooKeeper, version 3.9.5-quorate-");
}

#[test]
fn a_server_that_cannot_start_says_why() {
    let dir = InstallDir::new();
    let taken = TcpListener::bind(("0.0.0.0", dir.port)).unwrap();
    dir.check(&["start"], 1, "FAILED TO START\nquorate: cannot listen on");
    drop(taken);
    assert!(!dir.path("data/zookeeper_server.pid").exists());
    dir.check(&["--config", "/nowhere", "start"], 1, "/nowhere/zoo.cfg");
    dir.check(&["nonsense"], 2, "Usage: ");
}

#[test]
fn stop_leaves_other_processes_alone() {
    let dir = InstallDir::new();
    let file = dir.path("data/zookeeper_server.pid");
    fs::create_dir(dir.path("data")).unwrap();
    let mut other = Command::new("sleep").arg("60").stdout(Stdio::null()).spawn().unwrap();
    fs::write(&file, other.id().to_string()).unwrap();
    dir.check(&["stop"], 1, "is not a Quorate server with");
    assert!(other.try_wait().unwrap().is_none(), "it lives");
    other.kill().unwrap();
    other.wait().unwrap();
    dir.check(&["stop"], 0, "not running");
    assert!(!file.exists());
}

#[test]
fn logs_and_snapshots_are_printed_and_old_ones_removed() {
    let dir = InstallDir::new();
    dir.check(&["start"], 0, "STARTED");
    dir.call("zkCli.sh", &["-server", &format!("localhost:{}", dir.port), "create", "/n", "x"]);
    dir.check(&["stop"], 0, "STOPPED");
    let version = dir.path("data/version-2");
    let mut log = fs::read_dir(&version).unwrap().map(|entry| entry.unwrap().path());
    let log = log.find(|path| path.to_str().unwrap().contains("/log.")).unwrap();
    let (code, output) = dir.call("zkTxnLogToolkit.sh", &["-d", log.to_str().unwrap()]);
    assert!(code == 0 && output.contains("create2 /n"), "{output}");
    let chop = ["-c", "-z", "0x1", log.to_str().unwrap()];
    assert_eq!(dir.call("zkTxnLogToolkit.sh", &chop).0, 0);
    let (_, chopped) = dir.call("zkTxnLogToolkit.sh", &[&format!("{}.chopped", log.display())]);
    assert!(chopped.contains("EOF reached after 1 txns."), "{chopped}");
    for zxid in 0x11..0x15 {
        let good = fs::read(version.join("snapshot.0")).unwrap();
        fs::write(version.join(format!("snapshot.{zxid:x}")), good).unwrap();
    }
    let (code, output) = dir.call("zkCleanup.sh", &["-n", "3"]);
    assert!(code == 0 && output.contains("Removing file: "), "{output}");
    assert!(!version.join("snapshot.0").exists() && version.join("snapshot.12").exists());
    assert_eq!(dir.call("zkCleanup.sh", &["-n", "2"]).0, 2);
}

#[test]
fn container_writes_its_files_once_and_runs_the_command() {
    let dir = InstallDir::new();
    let run = |tick: &str, words: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(["container", "--user", "root"]).args(words).env("ZOO_TICK_TIME", tick);
        for (name, place) in [
            ("ZOO_CONF_DIR", "c"),
            ("ZOO_DATA_DIR", "d"),
            ("ZOO_DATA_LOG_DIR", "l"),
            ("ZOO_LOG_DIR", "o"),
        ] {
            command.env(name, dir.path(place));
        }
        String::from_utf8(command.env("ZOO_MY_ID", "7").output().unwrap().stdout).unwrap()
    };
    assert_eq!(run("500", &["echo", "-n", "done"]), "done");
    assert_eq!(run("600", &["cat", dir.path("d/myid").to_str().unwrap()]), "7\n");
    assert!(fs::read_to_string(dir.path("c/zoo.cfg")).unwrap().contains("\ntickTime=500\n"));
}
