//! `zkServer.sh`: starts a server in the background, stops it, and queries its status.
//!
//! Its messages and exit codes match those of ZooKeeper's script, because other scripts depend on
//! them.
//! Deviations: `start` waits up to one second until the server is listening or has exited. `stop`
//! waits until the server has exited, and never signals a process that is not a server with this
//! configuration.

use super::ScriptOutcome;
use super::environment::{ScriptEnvironment, split_config_dir};
use super::pid_file::PidFile;
use super::status_query;
use crate::config_sources;
use crate::container;
use crate::notify;
use crate::own_binary;
use config::{LoadedConfig, TlsMode};
use std::fs::{File, create_dir_all};
use std::io;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub(super) fn run(called: &Path, words: &[String]) -> ScriptOutcome {
    let (directory, words) = split_config_dir(words);
    let Some(verb) = words.first() else { return usage(called) };
    let server = ServerControl::new(ScriptEnvironment::find(
        called,
        directory,
        words.get(1).map(String::as_str),
    ));
    // Many manifests bypass the image's entrypoint, and call this script.
    let is_in_image = config_sources::env_variable("ZOO_CONF_DIR").is_some();
    if is_in_image && matches!(verb.as_str(), "start" | "start-foreground" | "restart") {
        container::warn_about_ignored_settings(&server.config, &server.environment.config_dir);
    }
    match verb.as_str() {
        "start" => server.start(),
        "start-foreground" => ScriptOutcome::run_subcommand(&["serve"], &server.serve_arguments()),
        "stop" => server.stop(),
        "restart" => match server.stop() {
            ScriptOutcome::Done(0) => server.start(),
            failed @ (ScriptOutcome::Done(_) | ScriptOutcome::RunAs(_)) => failed,
        },
        "status" => server.status(),
        "version" => {
            let version = crate::version::full_version();
            print_and_succeed(&format!(
                "Apache ZooKeeper, version {}",
                version.replace(", built on", "")
            ))
        }
        "print-cmd" => print_and_succeed(&server.command_line()),
        "upgrade" => print_and_succeed(
            "There is nothing to upgrade: a server reads the data of all releases since 3.4.",
        ),
        _ => usage(called),
    }
}

fn usage(called: &Path) -> ScriptOutcome {
    const VERBS: &str = "start|start-foreground|stop|version|restart|status|print-cmd|upgrade";
    ScriptOutcome::failed(
        2,
        &format!("Usage: {} [--config <conf-dir>] {{{VERBS}}} [zoo.cfg]", called.display()),
    )
}

fn print_and_succeed(text: &str) -> ScriptOutcome {
    println!("{text}");
    ScriptOutcome::Done(0)
}

/// A server, as described by its configuration files.
struct ServerControl {
    config: PathBuf,
    environment: ScriptEnvironment,
}

impl ServerControl {
    fn new(environment: ScriptEnvironment) -> ServerControl {
        let config = &environment.config;
        let config = std::path::absolute(config).unwrap_or_else(|_| config.clone());
        eprintln!("Using config: {}", config.display());
        ServerControl { config, environment }
    }

    fn load_config(&self) -> Result<LoadedConfig, String> {
        config_sources::resolve_without_secrets(config_sources::load_with_script_flags(
            &self.config,
            Some(&self.environment.config_dir),
        )?)
    }

    fn pid_file(&self) -> Result<PidFile, String> {
        if let Some(path) = self.environment.variable("ZOOPIDFILE") {
            return Ok(PidFile(path.into()));
        }
        Ok(PidFile(self.load_config()?.config.storage.data_dir.join("zookeeper_server.pid")))
    }

    /// The log file, which is rotated.
    fn log_file(&self) -> PathBuf {
        let name = self.environment.variable("ZOO_LOG_FILE");
        let name = name.unwrap_or_else(|| format!("{}.log", self.environment.log_name()));
        self.environment.log_dir().join(name)
    }

    /// The file for server output that does not go to the log, such as the reason why the server
    /// did not start.
    fn out_file(&self) -> PathBuf {
        self.environment.log_dir().join(format!("{}.out", self.environment.log_name()))
    }

    /// The arguments that `quorate serve` needs to find the same files.
    fn serve_arguments(&self) -> [&Path; 3] {
        [&self.config, Path::new("--config-dir"), &self.environment.config_dir]
    }

    fn serve_command(&self) -> Command {
        let mut command = own_binary::command();
        command.arg("serve").args(self.serve_arguments());
        command.arg("--log-file").arg(self.log_file());
        command
    }

    fn command_line(&self) -> String {
        let command = self.serve_command();
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        let words: Vec<String> = words.map(|word| format!("{word:?}")).collect();
        format!("{} &>{:?} </dev/null", words.join(" "), self.out_file())
    }

    fn start(&self) -> ScriptOutcome {
        print!("Starting zookeeper ... ");
        let begun = self.pid_file().and_then(|file| {
            if let Some(running) = file.running_server(&self.config)? {
                return Err(format!("already running as process {}.", running.pid));
            }
            self.spawn(&file).map_err(|error| format!("FAILED TO START\n{error}"))
        });
        match begun {
            Ok(()) => print_and_succeed("STARTED"),
            Err(text) => {
                println!("{text}");
                ScriptOutcome::Done(1)
            }
        }
    }

    /// Starts the server, writes its pid file, and waits until it reports its status or exits.
    fn spawn(&self, file: &PidFile) -> io::Result<()> {
        let status = notify::StatusReceiver::bind()?;
        let out = self.out_file();
        [out.parent(), file.0.parent()].into_iter().flatten().try_for_each(create_dir_all)?;
        let output = File::create(&out)?;
        let mut command = self.serve_command();
        // Give the server its own process group, so that it outlives the terminal and gets no
        // signals from it.
        command.process_group(0).env(notify::SOCKET_VARIABLE, &status.name);
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        let mut child = command.spawn()?;
        std::fs::write(&file.0, child.id().to_string())?;
        if wait_until_listening(&mut child, &status.socket)? {
            return Ok(());
        }
        std::fs::remove_file(&file.0)?;
        Err(io::Error::other(std::fs::read_to_string(&out)?))
    }

    fn stop(&self) -> ScriptOutcome {
        print!("Stopping zookeeper ... ");
        let outcome = self.pid_file().and_then(|file| {
            let path = file.0.display();
            if !file.0.exists() {
                return Ok(format!("no zookeeper to stop (could not find file {path})"));
            }
            let text = match file.running_server(&self.config)? {
                Some(running) => match running.stop(STOP_MAX) {
                    Ok(true) => "STOPPED".to_owned(),
                    Ok(false) => return Err(format!("process {} is still running", running.pid)),
                    Err(error) => return Err(format!("process {}: {error}", running.pid)),
                },
                None => "not running".to_owned(),
            };
            std::fs::remove_file(&file.0).map_err(|error| format!("{path}: {error}"))?;
            Ok(text)
        });
        match outcome {
            Ok(text) => print_and_succeed(&text),
            Err(text) => {
                println!("FAILED TO STOP\n{text}");
                ScriptOutcome::Done(1)
            }
        }
    }

    fn status(&self) -> ScriptOutcome {
        let listen = match self.load_config() {
            Ok(loaded) => loaded.config.listen,
            Err(text) => return ScriptOutcome::failed(1, &text),
        };
        let host = listen.address.unwrap_or_else(|| "localhost".to_owned());
        let (port, by_tls) = (listen.port, listen.tls_mode == TlsMode::Tls);
        println!("Client port found: {port}. Client address: {host}. Client SSL: {by_tls}.");
        let tls_flags = by_tls.then(|| self.environment.client_flags());
        let answer = status_query::query_srvr(&host, port, tls_flags.as_ref());
        let is_mode = |line: &&str| line.starts_with("Mode: ");
        match answer.as_deref().unwrap_or_default().lines().find(is_mode) {
            Some(mode) => print_and_succeed(mode),
            None => {
                let cause = answer.err().map_or_default(|cause| format!("\n{cause}"));
                println!("Error contacting service. It is probably not running.{cause}");
                ScriptOutcome::Done(1)
            }
        }
    }
}

/// Waits until the server is listening, but no longer than ZooKeeper's script waits. Returns
/// `false` if the server has exited.
fn wait_until_listening(child: &mut Child, signs: &UnixDatagram) -> io::Result<bool> {
    let until = Instant::now() + START_MAX;
    signs.set_read_timeout(Some(LOOK_EVERY))?;
    let mut sign = [0; 64];
    while Instant::now() < until {
        if child.try_wait()?.is_some() {
            return Ok(false);
        }
        if signs.recv(&mut sign).is_ok() {
            return Ok(true);
        }
    }
    Ok(child.try_wait()?.is_none())
}

/// How long `start` waits for a notification from the server. A server with a lot of data takes
/// longer to start, and `start` then returns before the server is listening.
const START_MAX: Duration = Duration::from_secs(1);
/// How often `start` checks whether the server has exited.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How long `stop` waits for the server to exit. A snapshot may be in progress.
const STOP_MAX: Duration = Duration::from_mins(1);
