//! Sets up logging: to stderr or to a file, as text or JSON, at a level set by a flag or the
//! environment. The audit log can go to a separate file.
//!
//! Log lines pass through a bounded queue to a dedicated thread. Logging therefore never blocks on
//! stderr or a disk, and code may log while it holds a lock.

mod file;
mod queue;
mod zookeeper_layout;

pub(crate) use file::RotationSettings;

use crate::serve::{BAD_CONFIG, fail};
use clap::ValueEnum;
use file::LogFile;
use queue::LogQueue;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::panic::PanicHookInfo;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use tracing::Subscriber;
use tracing_subscriber::filter::{LevelFilter, ParseError, Targets, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, reload};
use zookeeper_layout::ZooKeeperLayout;

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
    /// Text in the layout of a ZooKeeper server with this id. A key of `zoo.cfg` selects it, because
    /// ZooKeeper's scripts pass no flags.
    #[value(skip)]
    ZooKeeper(Option<u64>),
}

/// The level, destination and format of the log.
#[derive(Debug)]
pub(crate) struct LogSettings<'a> {
    /// The level from the command line. It overrides the environment variable, which overrides the
    /// default.
    pub(crate) level: Option<&'a str>,
    pub(crate) format: Format,
    /// The file for the log; `None` for stderr.
    pub(crate) file: Option<PathBuf>,
    /// The file for the audit log; `None` if audit lines go to the main log.
    pub(crate) audit_file: Option<PathBuf>,
    pub(crate) rotation: RotationSettings,
}

/// Starts logging.
///
/// # Errors
/// If the level is invalid, or a thread or file descriptor cannot be created. An unwritable file is
/// not an error: its lines go to stderr.
pub(crate) fn start(settings: LogSettings<'_>) -> Result<(), String> {
    let LogSettings { level, format, file, audit_file, rotation } = settings;
    let (filter, handle) = reload::Layer::new(level_filter(level)?);
    FILTER_HANDLE.get_or_init(|| handle);
    let queues = LogQueues::start(file, audit_file, rotation);
    let queues = queues.map_err(|error| format!("cannot log: {error}"))?;
    let LogQueues { log, audit, .. } = LOG_QUEUES.get_or_init(|| queues);
    let is_audited = audit.is_some();
    let is_here = filter_fn(move |about| !is_audited || about.target() != AUDIT_TARGET);
    let audit = audit.as_ref().map(|audit| {
        let is_there = filter_fn(|about| about.target() == AUDIT_TARGET);
        format_layer(format, audit, ShowThreadAndModule::Hidden).with_filter(is_there)
    });
    tracing_subscriber::registry()
        .with(filter)
        .with(format_layer(format, log, ShowThreadAndModule::Shown).with_filter(is_here))
        .with(audit)
        .init();
    std::panic::set_hook(Box::new(log_panic));
    Ok(())
}

/// Whether a line names the thread and the module that logged it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShowThreadAndModule {
    Shown,
    Hidden,
}

fn format_layer<S>(
    format: Format,
    to: &LogQueue,
    origin: ShowThreadAndModule,
) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let is_shown = origin == ShowThreadAndModule::Shown;
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(to.clone())
        .with_thread_names(is_shown)
        .with_target(is_shown);
    match format {
        Format::Text => lines.boxed(),
        Format::Json => lines.json().flatten_event(true).boxed(),
        Format::ZooKeeper(id) if is_shown => {
            lines.event_format(ZooKeeperLayout::Server { id }).boxed()
        }
        Format::ZooKeeper(_) => lines.event_format(ZooKeeperLayout::Audit).boxed(),
    }
}

/// Changes the level of a log that has been started.
///
/// # Errors
/// If the level is invalid.
#[cfg(feature = "registry")]
pub(crate) fn set_level(level: Option<&str>) -> Result<(), String> {
    let filter = level_filter(level)?;
    FILTER_HANDLE
        .get()
        .map_or(Ok(()), |handle| handle.reload(filter))
        .map_err(|error| error.to_string())
}

static FILTER_HANDLE: OnceLock<reload::Handle<Targets, Registry>> = OnceLock::new();

/// Reopens the log files, after they have been renamed.
pub(crate) fn reopen_files() {
    if LOG_QUEUES.get().is_some_and(|queues| queues.stderr.is_some() || queues.audit.is_some()) {
        file::reopen_all();
        tracing::info!("reopened the log files");
    }
}

/// The queues for all log lines of this process.
struct LogQueues {
    log: LogQueue,
    audit: Option<LogQueue>,
    /// Standard error, if the main log goes to a file.
    stderr: Option<LogQueue>,
}

impl LogQueues {
    fn start(
        file: Option<PathBuf>,
        audit: Option<PathBuf>,
        rotation: RotationSettings,
    ) -> io::Result<LogQueues> {
        let stderr = LogQueue::start(BlockingStderr::new()?, report_lost_lines)?;
        let open = |path: &Path| {
            LogQueue::start(
                LogFile::new(path.to_owned(), rotation, stderr.clone()),
                report_lost_lines,
            )
        };
        let audit = audit.as_deref().map(open).transpose()?;
        Ok(match file.as_deref().map(open).transpose()? {
            Some(log) => LogQueues { log, audit, stderr: Some(stderr) },
            None => LogQueues { log: stderr, audit, stderr: None },
        })
    }

    fn all(&self) -> impl Iterator<Item = &LogQueue> {
        [Some(&self.log), self.audit.as_ref(), self.stderr.as_ref()].into_iter().flatten()
    }
}

fn level_filter(level: Option<&str>) -> Result<Targets, String> {
    let from_environment = std::env::var(LEVEL_VARIABLE).ok().filter(|value| !value.is_empty());
    let (source, level) = match (level, &from_environment) {
        (Some(level), _) => ("--log-level", level),
        (None, Some(level)) => (LEVEL_VARIABLE, level.as_str()),
        (None, None) => ("default", "info"),
    };
    for word in targets_without_level(level) {
        // Without this warning, a misspelled level such as `warning` would silently hide the whole
        // log.
        eprintln!(
            "warning: {source}: {word:?} is not a log level, so it selects a log target; the \
             levels are error, warn, info, debug and trace"
        );
    }
    parse_filter(level).map_err(|error| {
        format!(
            "{source}: {level:?} is not a log level: {error}; use error, warn, info, debug, trace"
        )
    })
}

/// Parses a list such as `warn,server=debug`. A target without a level logs everything.
fn parse_filter(list: &str) -> Result<Targets, ParseError> {
    let directives = list.split(',').map(|it| it.trim().trim_end_matches('='));
    // Always log the message about lost lines, regardless of the filter. The same applies to the
    // audit log, which has its own setting.
    let all = directives.filter(|it| !it.is_empty()).chain([OWN_LINES, AUDIT_LINES]);
    all.collect::<Vec<_>>().join(",").parse()
}

fn targets_without_level(list: &str) -> impl Iterator<Item = &str> {
    let words = list.split(',').map(str::trim).filter(|it| !it.is_empty() && !it.contains('='));
    words.filter(|it| it.parse::<LevelFilter>().is_err())
}

fn report_lost_lines(lost: u64, cause: &str) {
    tracing::error!(lost, cause, "log lines are missing before this one");
}

/// Waits until all queued log lines are written. Call it before the process exits.
pub(crate) fn flush() {
    let until = Instant::now() + FLUSH_MAX;
    for output in LOG_QUEUES.get().iter().flat_map(|queues| queues.all()) {
        output.flush(until.saturating_duration_since(Instant::now()));
    }
}

/// Runs a command with logging to stderr.
pub(crate) fn with_stderr_logging(
    level: Option<&str>,
    command: impl FnOnce() -> ExitCode,
) -> ExitCode {
    let rotation = RotationSettings { size_max: 0, keep: 0 };
    let log =
        LogSettings { level, format: Format::default(), file: None, audit_file: None, rotation };
    let end = start(log).map_or_else(|text| fail(BAD_CONFIG, &text), |()| command());
    flush();
    end
}

/// Writes the reason for exiting to stderr, after all queued log lines. If there is a log file,
/// writes the reason there too.
pub(crate) fn print_exit_reason(text: &str) {
    let text = format!("quorate: {text}\n");
    match LOG_QUEUES.get() {
        Some(queues) => {
            queues.log.enqueue(text.as_bytes());
            queues.stderr.iter().for_each(|stderr| stderr.enqueue(text.as_bytes()));
            flush();
        }
        // If this fails too, the exit code still informs the caller.
        None => drop(io::stderr().write_all(text.as_bytes())),
    }
}

/// Logs a panic. The default hook would write directly to stderr, and could block there.
fn log_panic(info: &PanicHookInfo<'_>) {
    let backtrace = std::backtrace::Backtrace::capture();
    if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
        tracing::error!(%backtrace, "{info}");
    } else {
        tracing::error!("{info}");
    }
    flush();
}

/// A writer for standard error that works even if another process has made it non-blocking.
struct BlockingStderr(File);

impl BlockingStderr {
    /// Duplicates the descriptor, so that a thread blocked in a write does not hold the standard
    /// library's stderr lock.
    fn new() -> io::Result<BlockingStderr> {
        Ok(BlockingStderr(File::from(io::stderr().as_fd().try_clone_to_owned()?)))
    }
}

impl Write for BlockingStderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        use rustix::event::{PollFd, PollFlags, poll};
        loop {
            match self.0.write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    poll(&mut [PollFd::new(&self.0, PollFlags::OUT)], None)?;
                }
                result => return result,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

static LOG_QUEUES: OnceLock<LogQueues> = OnceLock::new();
/// The environment variable that sets the log level.
const LEVEL_VARIABLE: &str = "QUORATE_LOG";
const OWN_LINES: &str = "quorate::logging=info";
const AUDIT_LINES: &str = "audit=info";
/// The tracing target of audit log lines.
const AUDIT_TARGET: &str = "audit";
/// How long an exiting process waits for stderr and the log files to be flushed.
const FLUSH_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{parse_filter, targets_without_level};
    use tracing::Level;

    #[test]
    fn a_filter_sets_levels_by_target_and_keeps_the_audit_log() {
        let filter =
            parse_filter("WARN, server=debug,server::peers=off,zab,raft=,audit=off,").unwrap();
        for (target, most_verbose, hidden) in [
            ("keeper", Some(Level::WARN), Some(Level::INFO)),
            ("server::driver", Some(Level::DEBUG), Some(Level::TRACE)),
            ("server::peers::dial", None, Some(Level::ERROR)),
            ("zab", Some(Level::TRACE), None),
            ("raft", Some(Level::TRACE), None),
            ("audit", Some(Level::INFO), Some(Level::DEBUG)),
        ] {
            assert!(most_verbose.is_none_or(|it| filter.would_enable(target, &it)), "{target}");
            assert!(hidden.is_none_or(|it| !filter.would_enable(target, &it)), "{target}");
        }
        assert!(parse_filter("server=loud").is_err());
    }

    #[test]
    fn a_misspelled_level_is_reported() {
        let words: Vec<_> = targets_without_level("WARN, warning,server=debug,off,").collect();
        assert_eq!(words, ["warning"]);
    }
}
