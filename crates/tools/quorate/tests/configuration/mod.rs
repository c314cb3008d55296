//! Tests how a server reads real-world configuration: non-ASCII directory names, symbolic links,
//! and the flags of ZooKeeper's start script.

use crate::ServerProcess;
use rustix::process::Signal;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Output};

/// A temporary directory with a `zoo.cfg`.
struct ConfigDir(tempfile::TempDir);

impl ConfigDir {
    fn new() -> ConfigDir {
        ConfigDir(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes `zoo.cfg`, replacing `~` with the path of this directory.
    fn write(&self, lines: &str) {
        let text = format!("clientPort=0\nclientPortAddress=127.0.0.1\n{lines}\n");
        let text = text.replace('~', self.0.path().to_str().unwrap());
        fs::write(self.path("zoo.cfg"), text).unwrap();
    }

    fn command(&self, name: &str, more: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.arg(name).arg(self.path("zoo.cfg")).args(more);
        for variable in ["QUORATE_LOG", "SERVER_JVMFLAGS", "JVMFLAGS"] {
            command.env_remove(variable);
        }
        command
    }

    /// Starts the server, stops it once it is serving, and returns its output up to that point.
    fn serve(&self, command: &mut Command) -> String {
        let process = ServerProcess::spawn(command);
        let text = process.startup.clone();
        process.stop(Signal::TERM);
        text
    }

    fn start(&self) -> String {
        self.serve(&mut self.command("serve", &[]))
    }

    /// The warnings and errors of `serve --check`.
    fn check(&self) -> String {
        String::from_utf8(self.command("serve", &["--check"]).output().unwrap().stderr).unwrap()
    }

    fn refusal(&self) -> String {
        let Output { status, stderr, .. } = self.command("serve", &[]).output().unwrap();
        let text = String::from_utf8(stderr).unwrap();
        assert_eq!(status.code(), Some(2), "{text}");
        text
    }

    fn has_database(&self, name: &str) -> bool {
        fs::read_dir(self.path(name).join("version-2"))
            .is_ok_and(|mut entries| entries.next().is_some())
    }
}

/// The name as written in the file, and the directory name that ZooKeeper decodes from it.
const WRITTEN: &str = "d\u{e4}ten";
const OF_ZOOKEEPER: &str = "d\u{c3}\u{a4}ten";

#[test]
fn database_is_found_under_either_encoding_of_its_directory() {
    let dir = ConfigDir::new();
    dir.write(&format!("dataDir=~/{WRITTEN}"));
    assert!(dir.start().contains("ISO-8859-1"));
    assert!(dir.has_database(OF_ZOOKEEPER) && !dir.path(WRITTEN).exists());
    dir.start();
    assert!(!dir.path(WRITTEN).exists());

    fs::rename(dir.path(OF_ZOOKEEPER), dir.path(WRITTEN)).unwrap();
    dir.start();
    assert!(dir.has_database(WRITTEN) && !dir.path(OF_ZOOKEEPER).exists());

    fs::create_dir_all(dir.path(OF_ZOOKEEPER).join("version-2")).unwrap();
    dir.start();
    assert!(!dir.has_database(OF_ZOOKEEPER), "an empty directory is not a database");

    fs::write(dir.path(OF_ZOOKEEPER).join("version-2/snapshot.0"), b"").unwrap();
    let text = dir.refusal();
    assert!(text.contains("zoo.cfg line 3: dataDir=") && text.contains("both hold"), "{text}");
    fs::rename(dir.path(OF_ZOOKEEPER), dir.path("old")).unwrap();
    assert!(dir.start().contains(r"write dataDir=") && dir.has_database(WRITTEN));
}

#[test]
fn two_paths_to_one_directory_are_treated_as_equal() {
    let dir = ConfigDir::new();
    fs::create_dir(dir.path("data")).unwrap();
    std::os::unix::fs::symlink(dir.path("data"), dir.path("logs")).unwrap();
    for logs in ["~/logs", "~/data/../data", "~/data/"] {
        dir.write(&format!("dataDir=~/data\ndataLogDir={logs}"));
        dir.start();
    }
    dir.write("dataDir=~/new/data\ndataLogDir=~/new/../new/data");
    dir.start();
    assert!(dir.has_database("new/data"));
}

#[test]
fn flags_come_from_the_environment_and_from_java_env() {
    let dir = ConfigDir::new();
    dir.write("dataDir=~/data");
    let serve = |name: &str, flags: &str| dir.serve(dir.command("serve", &[]).env(name, flags));
    let wrong = "-Dzookeeper.snapCount=x";
    assert!(serve("JVMFLAGS", wrong).contains("JVMFLAGS: zookeeper.snapCount=x"));
    assert!(serve("SERVER_JVMFLAGS", wrong).contains("SERVER_JVMFLAGS: zookeeper.snapCount=x"));
    let script = "# ours\nexport JVMFLAGS=\"-Xmx2g -XX:+UseG1GC $JVMFLAGS\"\nJVMFLAGS+=\" -Dzookeeper.snapCount=y\"\n";
    fs::write(dir.path("java.env"), script).unwrap();
    let text = dir.start();
    assert!(
        text.contains("java.env line 3: zookeeper.snapCount=y") && !text.contains("-X"),
        "{text}"
    );
    fs::write(dir.path("java.env"), "JVMFLAGS=-Dzookeeper.cnxTimeout=0").unwrap();
    assert!(dir.start().contains("this server is standalone"));
}

#[test]
fn a_file_without_admin_keys_causes_a_warning_about_port_8080() {
    let dir = ConfigDir::new();
    let warning = "admin.enableServer is not set, so port 8080 stays closed";
    dir.write("dataDir=~/data");
    assert!(dir.check().contains(warning) && dir.start().contains(warning));
    for decision in ["admin.enableServer=false", "admin.serverPort=0"] {
        dir.write(&format!("dataDir=~/data\n{decision}"));
        assert!(!dir.check().contains(warning), "{decision}");
    }
}

#[test]
fn a_command_that_would_write_myid_is_named() {
    let dir = ConfigDir::new();
    fs::write(dir.path("zookeeper-env.sh"), "echo 1 > /data/myid\n").unwrap();
    let warning = "zookeeper-env.sh line 1: echo is not run, so /data/myid is not written";
    dir.write("dataDir=~/data");
    assert!(dir.check().contains(warning) && dir.start().contains(warning));
    dir.write("dataDir=~/data\ninitLimit=5\nsyncLimit=2\nserver.1=a:1:2\nserver.2=b:1:2");
    assert!(dir.refusal().contains(warning) && dir.check().contains(warning));
}

#[test]
fn one_setting_serves_the_jmx_exporters_names() {
    let dir = ConfigDir::new();
    let port = test_env::free_port();
    dir.write(&format!(
        "dataDir=~/data\nquorate.jmxExporterNames=true\n\
         metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={port}"
    ));
    let server = ServerProcess::spawn(&mut dir.command("serve", &[]));
    assert!(!server.startup.contains("has no effect"), "{}", server.startup);
    let mut page = String::new();
    // The port gets the server's metrics just after the server has begun to serve.
    while !page.contains("\nznode_count ") {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        stream.read_to_string(&mut page).unwrap();
    }
    server.stop(Signal::TERM);
    for line in [
        "zookeeper_NodeCount 5",
        "zookeeper_inmemorydatatree_nodecount 5",
        "zookeeper_NumAliveConnections 0",
        "zookeeper_maxclientcnxnsperhost 60",
        "# TYPE zookeeper_packetssent_total counter",
    ] {
        assert!(page.lines().any(|found| found == line), "{line}");
    }
    assert!(!page.contains("zookeeper_QuorumSize"));
}

#[test]
fn migration_reads_what_the_server_reads() {
    let dir = ConfigDir::new();
    dir.write(
        "dataDir=~/data\ninitLimit=5\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2",
    );
    fs::create_dir(dir.path("data")).unwrap();
    fs::write(dir.path("data/myid"), b"\xff\xfe1\0\r\0\n\0").unwrap();
    fs::write(dir.path("java.env"), "export SERVER_JVMFLAGS=-Dzookeeper.cnxTimeout=no").unwrap();
    let check = dir.command("migrate", &["--check"]).output().unwrap();
    let text = String::from_utf8(check.stderr).unwrap();
    assert_eq!(check.status.code(), Some(2), "{text}");
    assert!(text.contains("java.env line 1: zookeeper.cnxTimeout=no"), "{text}");
    assert_eq!(text.lines().count(), 1, "{text}");
}
