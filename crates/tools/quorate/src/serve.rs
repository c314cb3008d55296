//! `quorate serve`: reads the arguments and configuration files, runs a server, and stops it on a
//! signal.

use crate::admin::{HttpPorts, StaticServerInfo};
use crate::check;
use crate::config_sources;
use crate::logging::{self, Format, LogSettings, RotationSettings};
use crate::notify;
use crate::own_binary;
use crate::signals::ShutdownSignals;
use clap::Args;
use config::{Config, LoadedConfig, properties};
use server::{LOCAL_CONSOLE_WORDS, Options, PeerDialer, RecoveredServer, Server, StartError};
use std::future::poll_fn;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::task::Poll;
use storage::StdDisk;
use trace::{AuditRecord, Operation, Outcome};

/// Run a coordination server, which replaces ZooKeeper.
///
/// Without arguments, runs a standalone server on 127.0.0.1:2181 with its data in ./quorate-data.
/// To serve other hosts, add --set clientPortAddress=0.0.0.0.
/// Given an existing zoo.cfg, runs with that configuration and uses its data directory in place.
#[derive(Clone, Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Arguments {
    /// A zoo.cfg file, or ZooKeeper's positional arguments: `clientPort dataDir`, optionally
    /// followed by `tickTime maxClientCnxns`
    #[arg(value_name = "ZOO_CFG | CLIENT_PORT DATA_DIR", num_args = 0..=4)]
    pub(crate) positional: Vec<String>,
    /// Validate the configuration, print each setting with its source, estimate whether the data
    /// fits in memory, and exit
    #[arg(long)]
    pub(crate) check: bool,
    /// With --check: also check the watches, connections and JVM flags of this running ZooKeeper or
    /// Quorate server, through its client port or its admin server
    #[arg(long, value_name = "HOST:PORT | URL", requires = "check")]
    pub(crate) running: Option<String>,
    /// ZooKeeper client properties file, for TLS to the server in --running
    #[arg(long, value_name = "FILE", requires = "running")]
    pub(crate) client_configuration: Option<PathBuf>,
    /// Directory that contains zookeeper-env.sh and java.env; overrides ZOOCFGDIR
    #[arg(long, value_name = "DIR")]
    pub(crate) config_dir: Option<PathBuf>,
    /// Client port; overrides clientPort
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Data directory; overrides dataDir
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Replication engine of the ensemble: zab, raft, paxos or totem; overrides the engine key
    #[arg(long, value_name = "ENGINE")]
    pub(crate) engine: Option<String>,
    /// A server of the ensemble, in the syntax of zoo.cfg; may be repeated
    #[arg(long = "server", value_name = "N=HOST:PORT:PORT...", value_parser = parse_key_value)]
    pub(crate) servers: Vec<(String, String)>,
    /// ID of this server, if the data directory has no myid file
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=i64::MAX as u64))]
    pub(crate) id: Option<u64>,
    /// Set a zoo.cfg key; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(crate) set: Vec<(String, String)>,
    /// Log level: error, warn, info, debug, trace, or tracing directives [default: info]
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
    /// Log format
    #[arg(long, value_enum, default_value_t)]
    pub(crate) log_format: Format,
    /// Write the log to this file instead of stderr
    #[arg(long, value_name = "PATH")]
    pub(crate) log_file: Option<PathBuf>,
    /// Enable the audit log and write it to this file; overrides quorate.audit.file
    #[arg(long, value_name = "PATH")]
    pub(crate) audit_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) rotation: RotationSettings,
    /// Number of threads that serve connections [default: processors minus one, at least 1]
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub(crate) workers: usize,
    #[arg(skip)]
    pub(crate) dialer: Option<Arc<dyn PeerDialer>>,
}

const AFTER_HELP: &str = "\
Environment:
  QUORATE_LOG      log level, if --log-level is not given
  SERVER_JVMFLAGS  -Dzookeeper.*=... system properties, as for ZooKeeper's scripts
  JVMFLAGS         the same; it overrides SERVER_JVMFLAGS
  JAVA_TOOL_OPTIONS, JDK_JAVA_OPTIONS, _JAVA_OPTIONS
                   the same, in the order in which a JVM reads them
  KAFKA_OPTS       the same, if the configuration file's name ends in .properties

  Assignments in zookeeper-env.sh and java.env, next to zoo.cfg or in ZOOCFGDIR, also apply.

Exit codes: 0 stopped by a signal, or valid for --check, 1 failure (port in use, corrupt data),
2 bad arguments or configuration, 3 data directory unusable";

pub(crate) fn parse_key_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// Runs a server until a signal stops it.
pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    if server::has_little_memory() {
        allocator::use_one_arena();
    }
    let loaded = match config_sources::load(arguments) {
        Ok(loaded) => loaded,
        Err(text) => {
            return fail(BAD_CONFIG, &format!("Invalid config, exiting abnormally\n{text}"));
        }
    };
    #[cfg(feature = "kerberos")]
    if let Some(properties) = &loaded.config.logins.krb5 {
        // This must precede the first thread. The server reports the error when it starts.
        let _ = kerberos::prepare_environment(properties);
    }
    if arguments.check {
        return logging::with_stderr_logging(arguments.log_level.as_deref(), || {
            check::run(arguments, &loaded)
        });
    }
    let log = LogSettings {
        level: arguments.log_level.as_deref(),
        format: log_format(arguments, &loaded.config),
        file: arguments.log_file.clone(),
        audit_file: loaded.config.audit.log_file().map(PathBuf::from),
        rotation: arguments.rotation,
    };
    if let Err(text) = logging::start(log) {
        return fail(BAD_CONFIG, &text);
    }
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    server::set_abort_hook(logging::flush);
    let end = serve(arguments, loaded);
    logging::flush();
    end
}

fn log_format(arguments: &Arguments, config: &Config) -> Format {
    if arguments.log_format == Format::Text && config.has_zookeeper_log_layout {
        return Format::ZooKeeper(config.ensemble.as_ref().map(|ensemble| ensemble.me.0));
    }
    arguments.log_format
}

fn serve(arguments: &Arguments, loaded: LoadedConfig) -> ExitCode {
    let LoadedConfig { config, properties, .. } = loaded;
    let version = crate::version::full_version();
    tracing::info!(version, "starting");
    crate::version::log_build_warning();
    let has_log_files = arguments.log_file.is_some() || config.audit.log_file().is_some();
    let mut signals = match ShutdownSignals::install(has_log_files) {
        Ok(signals) => signals,
        Err(error) => return fail(EXIT_FAILURE, &format!("cannot handle signals: {error}")),
    };
    raise_file_limit();
    let is_audited = config.audit.enabled;
    let audit = |operation, outcome| {
        if is_audited {
            server::write_audit(&AuditRecord::of_server(operation, outcome));
        }
    };
    let server_info = StaticServerInfo {
        version: version.clone(),
        initial_configuration: initial_configuration(arguments),
        properties,
    };
    // Open the HTTP ports before recovery, which may take a long time: orchestrators probe them in
    // the meantime.
    let ports = match HttpPorts::open(&config, server_info) {
        Ok(ports) => ports,
        Err(error) if error.is_bad_config() => return fail(BAD_CONFIG, &error.to_string()),
        Err(error) => return fail(EXIT_FAILURE, &error.to_string()),
    };
    let has_local_console = config.has_local_console;
    let options = Options { workers: arguments.workers, version, dialer: arguments.dialer.clone() };
    let started = match signals.wait_or_complete(recover_on_thread(
        config,
        options,
        ports.down_reason_reporter(),
    )) {
        Ok(signal) => exit_during_startup(signal),
        Err(recovered) => recovered.and_then(RecoveredServer::serve),
    };
    let mut server = match started {
        Ok(server) => server,
        Err(error) => {
            audit(Operation::ServerStart, Outcome::Failure);
            return fail_to_start(&error);
        }
    };
    let sources = arguments.clone();
    server.open_control_socket(
        Arc::new(move || Ok(config_sources::load(&sources)?.config)),
        crate::admin::run_local_command,
    );
    ports.attach_server(server.handle());
    audit(Operation::ServerStart, Outcome::Success);
    notify::send_status("READY=1");
    if has_local_console {
        greet_new_user(arguments, server.address());
    }
    let stop_reason = signals.wait_or_complete(wait_for_stop(&server));
    audit(Operation::ServerStop, Outcome::Invoked);
    match stop_reason {
        Ok(signal) => {
            tracing::info!(signal, "received a stop signal");
            stop(server, signals);
            ports.stop();
            ExitCode::SUCCESS
        }
        Err(StopReason::Failed(reason)) => {
            stop(server, signals);
            fail(EXIT_FAILURE, &reason)
        }
        Err(StopReason::Restart(reason)) => restart(server, &ports, signals, &reason),
    }
}

/// Exiting during recovery is safe: the next startup can recover from whatever the interrupted
/// recovery has left on disk.
fn exit_during_startup(signal: &str) -> ! {
    tracing::info!(signal, "received a stop signal during startup");
    logging::flush();
    std::process::exit(0)
}

fn fail_to_start(error: &StartError) -> ExitCode {
    let is_dir = error.exit_code() == BAD_DATA_DIR;
    let what = if is_dir { "Unable to access datadir, exiting abnormally: " } else { "" };
    fail(error.exit_code(), &format!("{what}{error}"))
}

/// Tells the user of a server without a configuration file what it allows, and what to try next.
fn greet_new_user(arguments: &Arguments, mut address: SocketAddr) {
    tracing::info!(
        words = LOCAL_CONSOLE_WORDS.map(member_status::Word::name).join(","),
        "4lw.commands.whitelist is not set: loopback clients may also use the console's words"
    );
    // Plain text would break a JSON log. With a log file, scripts expect nothing on stderr.
    if matches!(arguments.log_format, Format::Json) || arguments.log_file.is_some() {
        return;
    }
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let quorate = own_binary::name_for_shell();
    logging::flush();
    let text = format!(
        "\nThe server is ready. Try this in another terminal:\n\n  \
         {quorate} shell --server {address} create /hello you\n  \
         {quorate} shell --server {address} get /hello\n  \
         {quorate} console --server {address}\n\n"
    );
    let _ = std::io::stderr().write_all(text.as_bytes()); // stderr may be closed
}

/// Why a server ends without a signal.
pub(crate) enum StopReason {
    Failed(String),
    /// The cause has passed, so the server can recover from its files.
    Restart(String),
}

pub(crate) async fn wait_for_stop(server: &Server) -> StopReason {
    let failure = server.fatal_error_signal();
    let (mut failed, mut freed) = (pin!(failure.wait()), pin!(server.wait_for_disk_space()));
    poll_fn(|cx| match failed.as_mut().poll(cx) {
        Poll::Ready(reason) if failure.is_transient() => Poll::Ready(StopReason::Restart(reason)),
        Poll::Ready(reason) => Poll::Ready(StopReason::Failed(reason)),
        Poll::Pending => {
            freed.as_mut().poll(cx).map(|()| StopReason::Restart(SPACE_FREED.to_owned()))
        }
    })
    .await
}

fn stop(server: Server, signals: ShutdownSignals) {
    notify::send_status("STOPPING=1");
    signals.exit_on_next_signal();
    server.stop();
}

/// Restarts the server in this process, so that its supervisor sees no exit. Executing the binary
/// again frees the old tree, and ends any thread that could still write to the directories.
fn restart(
    server: Server,
    ports: &HttpPorts,
    mut signals: ShutdownSignals,
    reason: &str,
) -> ExitCode {
    let message = format!("{reason}: restarting to recover from the files");
    tracing::info!("{message}");
    ports.down_reason_reporter()(Some(message));
    server.stop();
    logging::flush();
    // A signal that has arrived in the meantime would be lost in the exec.
    if let Ok(signal) = signals.wait_or_complete(tokio::task::yield_now()) {
        tracing::info!(signal, "received a stop signal");
        return ExitCode::SUCCESS;
    }
    fail(EXIT_FAILURE, &format!("cannot restart: {}", own_binary::exec_again()))
}

/// The text of the configuration file, for `initial_configuration`. The file was just read, so this
/// can only fail if it changed in between.
fn initial_configuration(arguments: &Arguments) -> String {
    let [file] = arguments.positional.as_slice() else { return String::new() };
    properties::without_secrets(&std::fs::read(file).unwrap_or_default())
}

/// Loads the data on a separate thread, so that the main thread can handle a stop signal during a
/// long load. The signal needs a handler, because the kernel does not apply default signal actions
/// to PID 1 of a container.
async fn recover_on_thread(
    config: Config,
    options: Options,
    report: impl Fn(Option<String>) + Send + 'static,
) -> Result<RecoveredServer<StdDisk>, StartError> {
    let (done, server) = tokio::sync::oneshot::channel();
    let thread = std::thread::Builder::new().name("start".to_owned());
    let spawned = thread.spawn(move || {
        // If the receiver has been dropped, the process is about to exit.
        drop(done.send(Server::recover_when_possible(&config, &options, &report)));
    });
    spawned.map_err(StartError::System)?;
    let panicked = |_| Err(StartError::System(std::io::Error::other("startup panicked")));
    server.await.unwrap_or_else(panicked)
}

pub(crate) fn fail(code: u8, text: &str) -> ExitCode {
    logging::print_exit_reason(text);
    ExitCode::from(code)
}

/// The exit code for the outcome of a command. An error is reported, and gives [`EXIT_FAILURE`].
pub(crate) fn to_exit_code(outcome: Result<(), impl ToString>) -> ExitCode {
    outcome.map_or_else(|error| fail(EXIT_FAILURE, &error.to_string()), |()| ExitCode::SUCCESS)
}

/// Raises the open file limit to the hard limit, since each connection needs a file descriptor.
pub(crate) fn raise_file_limit() {
    if let Err(error) = platform::raise_file_limit() {
        tracing::debug!(%error, "cannot raise the open file limit");
    }
}

const SPACE_FREED: &str = "the disk has enough space again";
pub(crate) const EXIT_FAILURE: u8 = 1;
pub(crate) const BAD_CONFIG: u8 = 2;
const BAD_DATA_DIR: u8 = 3;
