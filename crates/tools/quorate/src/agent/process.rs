//! The process of a running agent: its log, its signals, and reloads.

use super::dev_store::DevStore;
use super::flags::{AgentFlags, LoadError};
use crate::logging::{self, Format, LogSettings, RotationSettings};
use crate::notify;
use crate::serve::{EXIT_FAILURE, fail, raise_file_limit};
use crate::signals::ShutdownSignals;
use agent::config::{AgentConfigSources, Config};
use agent::{Agent, AgentOptions, ControlRequest, MemberFailure};
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;
use tokio::runtime::{Builder, Runtime};

/// The flags for the log.
#[derive(Debug, Args)]
pub(super) struct LogFlags {
    /// Log level: error, warn, info, debug, trace, or tracing directives [default: info]
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
    /// Log format [default: text]
    #[arg(long, value_enum)]
    log_format: Option<Format>,
    /// Write the log to this file instead of stderr
    #[arg(long, value_name = "PATH")]
    log_file: Option<PathBuf>,
    #[command(flatten)]
    rotation: RotationSettings,
}

impl LogFlags {
    fn level(&self, config: &Config) -> Option<String> {
        let configured = config.log_level.map(|level| format!("{level:?}").to_lowercase());
        self.log_level.clone().or(configured)
    }

    fn start_logging(&self, config: &Config) -> Result<(), String> {
        let in_directory =
            |path: &PathBuf| match path.to_string_lossy().ends_with('/') || path.is_dir() {
                true => path.join("quorate.log"),
                false => path.clone(),
            };
        // In Consul, 0 keeps all rotated files and -1 keeps none.
        let keep =
            |files: i64| if files == 0 { LOGS_MAX } else { files.clamp(0, LOGS_MAX.into()) as u32 };
        let is_json = config.log_json == Some(true);
        logging::start(LogSettings {
            level: self.level(config).as_deref(),
            format: self.log_format.unwrap_or(if is_json { Format::Json } else { Format::Text }),
            file: self.log_file.clone().or(config.log_file.as_ref().map(in_directory)),
            audit_file: None,
            rotation: RotationSettings {
                size_max: config.log_rotate_bytes.map_or(self.rotation.size_max, i64::unsigned_abs),
                keep: config.log_rotate_max_files.map_or(self.rotation.keep, keep),
            },
        })
    }
}

/// Runs an agent until a signal or a client stops it.
pub(super) fn serve(flags: &AgentFlags, log: &LogFlags) -> ExitCode {
    if server::has_little_memory() {
        allocator::use_one_arena();
    }
    let loaded = flags.consul_sources().map_err(LoadError::from).and_then(|sources| {
        let (options, warnings) = flags.load_options(&sources)?;
        if let Some(properties) = &options.login.properties {
            properties.prepare_kerberos(); // before the log starts the first thread
        }
        log.start_logging(&options.config)?;
        crate::version::log_build_warning();
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        Ok((sources, options))
    });
    let (sources, options) = match loaded {
        Ok(loaded) => loaded,
        Err(error) => return fail(error.exit_code, &error.text),
    };
    let runner = AgentRunner { flags, log, sources, config: options.config.clone() };
    let end = runner.run_until_stopped(options).map_or_else(
        |text| {
            tracing::error!("{text}");
            ExitCode::from(EXIT_FAILURE)
        },
        |()| ExitCode::SUCCESS,
    );
    logging::flush();
    end
}

struct AgentRunner<'a> {
    flags: &'a AgentFlags,
    log: &'a LogFlags,
    sources: AgentConfigSources,
    /// The configuration at the start.
    config: Config,
}

/// Why an agent ends.
enum AgentEnd {
    Leave,
    /// It stops without leaving.
    Stop,
    NameConflict(std::net::SocketAddr),
    MemberFailed(MemberFailure),
}

impl AgentRunner<'_> {
    fn run_until_stopped(&self, mut options: AgentOptions) -> Result<(), String> {
        let mut signals = ShutdownSignals::install(true)
            .map_err(|error| format!("cannot handle signals: {error}"))?;
        signals.reports_hangup = true;
        let _lock = options.lock_data_dir().map_err(|error| error.to_string())?;
        raise_file_limit();
        server::set_abort_hook(logging::flush);
        // The HTTP port has its own thread, so that API requests do not delay gossip.
        let runtime =
            Builder::new_multi_thread().worker_threads(WORKER_THREADS).enable_all().build();
        let runtime = runtime.map_err(|error| format!("cannot start threads: {error}"))?;
        let store = DevStore::start_for(&mut options).map_err(|error| format!("-dev: {error}"))?;
        let (name, is_server) = (options.name.clone(), options.is_server());
        let scheme = options.protection.scheme();
        let mut agent =
            runtime.block_on(Agent::start(options)).map_err(|error| error.to_string())?;
        if let Some(path) = &self.config.pid_file {
            let written = std::fs::write(path, std::process::id().to_string());
            written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
        tracing::info!(http = ?agent.http, dns = ?agent.dns, "ready");
        if let Some(address) = agent.http.first().filter(|_| self.config.dev && self.config.ui) {
            tracing::info!(
                "open {scheme}://{address}/ in a browser, or store a key: \
                 curl -X PUT -d you {scheme}://{address}/v1/kv/hello"
            );
        }
        notify::send_status("READY=1");
        let end = self.wait_for_end(&mut signals, &runtime, &mut agent, is_server);
        signals.exit_on_next_signal();
        if matches!(end, AgentEnd::Leave) {
            tracing::info!("leaving");
            runtime.block_on(agent.leave());
        } else {
            tracing::info!("stopping without leaving");
            runtime.block_on(agent.stop());
        }
        // The handler of a watch may still be running.
        runtime.shutdown_background();
        if let Some(store) = store {
            store.stop();
        }
        drop(self.config.pid_file.as_ref().map(std::fs::remove_file));
        match end {
            AgentEnd::Leave | AgentEnd::Stop => Ok(()),
            AgentEnd::NameConflict(holder) => Err(format!(
                "the agent at {holder} already has the node name {name:?}: give this agent another name, or stop that agent first"
            )),
            AgentEnd::MemberFailed(MemberFailure::Fatal(why)) => Err(why),
            AgentEnd::MemberFailed(MemberFailure::NeedsRestart(why)) => {
                tracing::info!("{why}: restarting to recover from the files");
                logging::flush();
                Err(format!("cannot restart: {}", crate::own_binary::exec_again()))
            }
        }
    }

    fn wait_for_end(
        &self,
        signals: &mut ShutdownSignals,
        runtime: &Runtime,
        agent: &mut Agent,
        is_server: bool,
    ) -> AgentEnd {
        // As in Consul, a server keeps its vote and its sessions when it is restarted.
        let leaves = loop {
            match signals.wait_or_complete(agent.next_control_request()) {
                Ok("SIGHUP") => drop(self.reload(runtime, agent)),
                Err(ControlRequest::Reload(result)) => {
                    drop(result.send(self.reload(runtime, agent)))
                }
                Ok("SIGINT") => break !self.config.skip_leave_on_interrupt.unwrap_or(is_server),
                Ok(_) => break self.config.leave_on_terminate.unwrap_or(!is_server),
                Err(ControlRequest::Leave) => break true,
                Err(ControlRequest::NameConflict(holder)) => return AgentEnd::NameConflict(holder),
                Err(ControlRequest::MemberFailed(failure)) => {
                    return AgentEnd::MemberFailed(failure);
                }
            }
        };
        if leaves { AgentEnd::Leave } else { AgentEnd::Stop }
    }

    fn reload(&self, runtime: &Runtime, agent: &mut Agent) -> Result<(), String> {
        let loaded = self.flags.load_options(&self.sources).map_err(String::from);
        let reloaded = loaded.and_then(|(options, warnings)| {
            let (level, later) = (
                self.log.level(&options.config),
                options.config.keys_needing_restart(&self.config),
            );
            runtime.block_on(agent.reload(options)).map_err(|error| error.to_string())?;
            warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
            later.iter().for_each(|key| tracing::warn!("{key}: the new value needs a restart"));
            logging::set_level(level.as_deref())
        });
        match &reloaded {
            Ok(()) => tracing::info!("reloaded the configuration"),
            Err(error) => tracing::error!("cannot reload, so the old configuration stays: {error}"),
        }
        reloaded
    }
}

/// One worker for gossip, and one for longer-running work.
const WORKER_THREADS: usize = 2;
/// The number of rotated log files to keep if the configuration says to keep all.
const LOGS_MAX: u32 = 10_000;
