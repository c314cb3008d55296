//! Server processes, each in its own directory and on free loopback ports.
//!
//! A server is a command that runs in the foreground and takes the path of a `zoo.cfg`. It counts
//! as serving once it responds to a four-letter word. Every function that starts a server waits
//! until the server is serving. If the start fails, the error includes the tail of the server's
//! log.
//!
//! Invariant: dropping a [`Server`] kills its process and removes its directory.

use crate::headerless_logs;
use crate::operator::copy_directory;
use crate::raw::{self, Connection};
use crate::signals::{KilledOnDrop, terminate};
use anyhow::{Context, Result, bail};
use broadcast::EngineKind;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fmt, thread};
use test_env::free_port;

pub use test_env::{repository_root, tool_cache_dir};

/// A kind of server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// Debian's ZooKeeper 3.8.
    Reference38,
    /// ZooKeeper 3.9, the version whose behaviour Quorate follows.
    Reference39,
    /// Quorate with this engine. The binary is the one that `QUORATE_BIN` names or, by default, the
    /// one built with the same profile as this program.
    Ours(EngineKind),
}

impl ServerKind {
    /// Quorate over ZAB, with ZooKeeper's file formats and quorum protocol.
    pub const QUORATE: ServerKind = ServerKind::Ours(EngineKind::Zab);
    /// Quorate over Raft.
    pub const RAFT: ServerKind = ServerKind::Ours(EngineKind::Raft);
    /// Quorate over Paxos.
    pub const PAXOS: ServerKind = ServerKind::Ours(EngineKind::Paxos);
    /// Quorate over Totem.
    pub const TOTEM: ServerKind = ServerKind::Ours(EngineKind::Totem);

    /// Whether members speak ZooKeeper's protocol to each other.
    #[must_use]
    pub fn uses_zookeeper_protocol(&self) -> bool {
        match self {
            ServerKind::Reference38 | ServerKind::Reference39 => true,
            ServerKind::Ours(engine) => engine.capabilities().is_zookeepers,
        }
    }

    /// The kind with this name on the command line.
    ///
    /// # Errors
    /// If no kind has this name.
    pub fn parse(name: &str) -> Result<ServerKind> {
        Ok(match name {
            "3.8" | "java38" => ServerKind::Reference38,
            "3.9" | "java39" => ServerKind::Reference39,
            "quorate" => ServerKind::QUORATE,
            other => match EngineKind::from_name(other) {
                Some(engine) => ServerKind::Ours(engine),
                None => bail!("{other} is none of java38, java39, quorate, raft, paxos, totem"),
            },
        })
    }

    /// Whether the server is Quorate, with any engine.
    #[must_use]
    pub fn is_ours(&self) -> bool {
        match self {
            ServerKind::Reference38 | ServerKind::Reference39 => false,
            ServerKind::Ours(_) => true,
        }
    }

    /// The command that runs the server. The caller adds the path of the configuration.
    pub(crate) fn command(&self) -> Result<Command> {
        Ok(match self {
            ServerKind::Reference38 => test_env::zookeeper_command("3.8"),
            ServerKind::Reference39 => test_env::zookeeper_command("3.9"),
            // Use two workers. On a machine with two processors the default is one worker, which
            // would hide races between workers.
            ServerKind::Ours(engine) => {
                let mut serve = quorate_command("serve")?;
                serve.args(["--engine", engine.name(), "--workers", "2"]);
                serve
            }
        })
    }
}

impl fmt::Display for ServerKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ServerKind::Reference38 => "java38",
            ServerKind::Reference39 => "java39",
            ServerKind::Ours(EngineKind::Zab) => "quorate",
            ServerKind::Ours(engine) => engine.name(),
        })
    }
}

/// Reads a number from an environment variable, which lets a developer lengthen or vary a test.
///
/// # Panics
/// If the variable is set but is not a number.
#[must_use]
pub fn number_from_env(variable: &str, default: u64) -> u64 {
    let text = env::var(variable).ok();
    text.map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{variable}: {text}")))
}

/// The ZooKeeper that tests compare with and mix into ensembles: Debian's 3.8, unless
/// `E2E_REFERENCE` is `3.9`.
///
/// # Panics
/// If the variable does not name a ZooKeeper version.
#[must_use]
pub fn reference_kind() -> ServerKind {
    let name = env::var("E2E_REFERENCE").unwrap_or_else(|_| "3.8".to_owned());
    match ServerKind::parse(&name) {
        Ok(kind @ (ServerKind::Reference38 | ServerKind::Reference39)) => kind,
        Ok(ServerKind::Ours(_)) | Err(_) => panic!("E2E_REFERENCE: {name}"),
    }
}

/// A subcommand of the `quorate` binary.
///
/// # Errors
/// If there is no binary.
pub fn quorate_command(name: &str) -> Result<Command> {
    let mut command = Command::new(test_env::quorate_binary()?);
    command.arg(name);
    Ok(command)
}

/// The settings in which servers under test differ: lines of `zoo.cfg`, and flags for a JVM.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// Lines `key=value`, in addition to the port and the directories.
    pub lines: Vec<String>,
    /// System properties that Java reads only from its command line, as `name=value`. Quorate gets
    /// them as lines of `zoo.cfg`.
    pub properties: Vec<String>,
}

impl Config {
    /// These lines, and no properties.
    #[must_use]
    pub fn from_lines(lines: &[&str]) -> Config {
        Config { lines: lines.iter().map(ToString::to_string).collect(), properties: Vec::new() }
    }

    pub(crate) fn jvm_flags(&self) -> String {
        self.properties.iter().map(|p| format!("-D{p} ")).collect()
    }
}

/// One server process and its directory.
#[derive(Debug)]
pub struct Server {
    kind: ServerKind,
    config: Config,
    // Declared before the directory, so that the process has exited before its files are removed.
    child: Option<KilledOnDrop>,
    directory: tempfile::TempDir,
    port: u16,
}

/// How long a server may take to start. A JVM on a busy machine needs some seconds.
const START_TIME_MAX: Duration = Duration::from_secs(60);
/// How often to check whether a server is serving.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How much of a failed server's log is shown, in bytes.
const LOG_TAIL: usize = 2000;

impl Server {
    /// Starts a server on an empty directory, and waits until it serves.
    ///
    /// # Errors
    /// If it cannot be started or does not serve in time; the end of its log is in the message.
    pub fn start(kind: ServerKind, config: Config) -> Result<Server> {
        Server::start_in(&env::temp_dir(), kind, config)
    }

    /// Like [`Server::start`], with the server's directory below `parent`.
    ///
    /// # Errors
    /// As for [`Server::start`].
    pub fn start_in(parent: &Path, kind: ServerKind, config: Config) -> Result<Server> {
        let directory = tempfile::Builder::new().prefix("quorate-e2e-").tempdir_in(parent)?;
        let mut server = Server { kind, config, directory, port: free_port(), child: None };
        server.spawn()?;
        Ok(server)
    }

    /// Starts a server on a copy of the files of `original`, which must be stopped.
    ///
    /// # Errors
    /// As for [`Server::start`], and if the files cannot be copied.
    pub fn start_on_copy(kind: ServerKind, original: &Server) -> Result<Server> {
        let directory = tempfile::Builder::new().prefix("quorate-e2e-").tempdir()?;
        let config = original.config.clone();
        let mut server = Server { kind, config, directory, port: free_port(), child: None };
        let (from, to) = (original.data_directory(), server.data_directory());
        copy_directory(&from.join("version-2"), &to.join("version-2"))?;
        server.spawn()?;
        Ok(server)
    }

    /// The address at which the server serves clients.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// The server's `dataDir`, which holds `version-2` with its logs and snapshots.
    #[must_use]
    pub fn data_directory(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// The server that runs: ours, or a version of ZooKeeper.
    #[must_use]
    pub fn kind(&self) -> &ServerKind {
        &self.kind
    }

    /// Stops the process with SIGTERM.
    ///
    /// # Errors
    /// If it cannot be signalled.
    pub fn stop(&mut self) -> Result<()> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        terminate(&mut child).with_context(|| self.kind.to_string()).map(drop)
    }

    /// Kills the process with SIGKILL and waits for it to exit.
    ///
    /// # Errors
    /// If it cannot be signalled.
    pub fn kill(&mut self) -> Result<()> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Restarts a stopped server as `kind`, on the same port and directory.
    ///
    /// # Errors
    /// As for [`Server::start`].
    pub fn start_again_as(&mut self, kind: ServerKind) -> Result<()> {
        self.kind = kind;
        self.spawn()
    }

    /// Restarts a stopped server.
    ///
    /// # Errors
    /// As for [`Server::start`].
    pub fn start_again(&mut self) -> Result<()> {
        self.spawn()
    }

    fn spawn(&mut self) -> Result<()> {
        let data = self.data_directory();
        fs::create_dir_all(&data)?;
        headerless_logs::remove_before_start(&self.kind, &data)?;
        let path = self.directory.path().join("zoo.cfg");
        fs::write(&path, self.config_text(&data))?;
        let log = File::options().create(true).append(true).open(self.log_path())?;
        let child = self
            .kind
            .command()?
            .arg(&path)
            .env("SERVER_JVMFLAGS", self.config.jvm_flags())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("cannot start {}", self.kind))?;
        self.child = Some(KilledOnDrop(child));
        self.wait_until_serving()
    }

    fn config_text(&self, data: &Path) -> String {
        let mut text = format!(
            "dataDir={}\nclientPort={}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n",
            data.display(),
            self.port
        );
        let properties = if self.kind.is_ours() { &self.config.properties[..] } else { &[] };
        for line in self.config.lines.iter().chain(properties) {
            text.push_str(line);
            text.push('\n');
        }
        text
    }

    /// Waits until the server responds to a four-letter word. Unlike a client, a four-letter word
    /// opens no session, so no transaction is logged before the test begins.
    fn wait_until_serving(&mut self) -> Result<()> {
        let deadline = Instant::now() + START_TIME_MAX;
        loop {
            if let Some(child) = &mut self.child
                && let Some(status) = child.try_wait()?
            {
                self.child = None;
                bail!("{} ended at its start ({status}): {}", self.kind, self.log_tail());
            }
            if raw::four_letter_word(self.address(), "srvr")
                .is_ok_and(|reply| reply.contains("Mode: "))
            {
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!("{} does not serve after {START_TIME_MAX:?}: {}", self.kind, self.log_tail());
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn log_path(&self) -> PathBuf {
        self.directory.path().join("log")
    }

    /// The tail of the server's stdout and stderr.
    #[must_use]
    pub fn log_tail(&self) -> String {
        let bytes = fs::read(self.log_path()).unwrap_or_default();
        String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(LOG_TAIL)..]).into_owned()
    }

    /// A connection without a session.
    ///
    /// # Errors
    /// If the server does not accept.
    pub fn connect(&self) -> Result<Connection> {
        Connection::open(self.address())
    }
}
