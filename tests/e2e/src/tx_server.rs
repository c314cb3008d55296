//! A `quorate tx serve` process and the related commands.

use crate::operator::wait_within;
use crate::servers::{quorate_command, repository_root, tool_cache_dir};
use crate::signals::KilledOnDrop;
use anyhow::{Context, Result, ensure};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;
use tempfile::NamedTempFile;
use test_env::free_port;

/// A server that is killed on drop.
#[derive(Debug)]
pub struct TxServer {
    /// The server's process.
    pub process: KilledOnDrop,
    /// The address of the HTTP API: `127.0.0.1:PORT`.
    pub address: String,
    command: Command,
    servers: String,
    databases: NamedTempFile,
}

impl TxServer {
    /// Starts a server. `tx` is the `quorate tx` command of any release, and `databases` is the
    /// contents of the databases file. The server's session expires 4 s after the process exits.
    ///
    /// # Errors
    /// If the server does not listen in time.
    pub fn start(
        mut tx: Command,
        servers: &str,
        databases: &str,
        flags: &[&str],
    ) -> Result<TxServer> {
        let (file, address) = (NamedTempFile::new()?, format!("127.0.0.1:{}", free_port()));
        std::fs::write(&file, databases)?;
        tx.args(["serve", "--timeout", "4", "--server", servers, "--http", &address]);
        tx.arg("--databases").arg(file.path()).args(flags);
        tx.stdout(Stdio::null()).stderr(Stdio::null());
        let (process, servers) = (KilledOnDrop(tx.spawn()?), servers.to_owned());
        let mut server = TxServer { process, address, command: tx, servers, databases: file };
        server.wait_until_listening()?;
        Ok(server)
    }

    /// The URL of its API.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Kills the server and restarts it at the same address.
    ///
    /// # Errors
    /// If it does not listen in time.
    pub fn restart(&mut self) -> Result<()> {
        self.process.kill()?;
        self.process.wait()?;
        self.process = KilledOnDrop(self.command.spawn()?);
        self.wait_until_listening()
    }

    fn wait_until_listening(&mut self) -> Result<()> {
        wait_within(Duration::from_secs(60), "the server listens", || {
            ensure!(self.process.try_wait()?.is_none(), "it has ended: {:?}", self.command);
            Ok(TcpStream::connect(&self.address).is_ok())
        })
    }

    /// Runs `quorate tx` with this server's ensemble and databases. Returns whether it succeeded,
    /// and its output.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn run_tx_command(&self, words: &[&str]) -> Result<(bool, String)> {
        let mut command = quorate_command("tx")?;
        command.args(words).args(["--server", &self.servers]);
        if self.databases.as_file().metadata()?.len() == 0 {
            command.arg("--no-databases");
        } else {
            command.arg("--databases").arg(self.databases.path());
        }
        let output = command.output()?;
        Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
    }
}

/// A command that runs a Python program from `tests/interop/transactions`, with the database
/// drivers and the `quorate` package available.
///
/// # Errors
/// If the drivers are not installed.
pub fn python_command(program: &str) -> Result<Command> {
    let python = tool_cache_dir()?.join("drivers/bin/python");
    python.metadata().with_context(|| format!("{}: run .ci/install", python.display()))?;
    let mut command = Command::new(python);
    let paths = ["python", "tests/interop", "tests/interop/support"]
        .map(|path| repository_root().join(path));
    command.env("PYTHONPATH", std::env::join_paths(paths)?).env("PYTHONDONTWRITEBYTECODE", "1");
    command.arg(repository_root().join("tests/interop/transactions").join(program));
    Ok(command)
}
