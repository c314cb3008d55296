//! Sets up logging: to stderr or to a file, as text or JSON, at a level from a flag or the
//! environment. The lines of the audit log can have a file of their own.
//!
//! Log lines go through a bounded queue to a thread of their own. So code may log while it holds a
//! lock: it never waits for stderr or for a disk.

mod file;
mod output;

pub(crate) use file::Rotation;

use crate::serve::{BAD_CONFIG, fail};
use clap::ValueEnum;
use file::LogFile;
use output::Output;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::panic::PanicHookInfo;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use tracing::Subscriber;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// Which lines are logged, where, and how.
#[derive(Debug)]
pub(crate) struct Logging<'a> {
    /// The level from the command line. It counts before the environment variable, and that before
    /// the default.
    pub(crate) level: Option<&'a str>,
    pub(crate) format: Format,
    /// The file for the log; `None` for stderr.
    pub(crate) file: Option<PathBuf>,
    /// The file for the audit log; `None` if its lines are among the others.
    pub(crate) audit_file: Option<PathBuf>,
    pub(crate) rotation: Rotation,
}

/// Begins logging.
///
/// # Errors
/// If there is no such level, or the system refuses a thread or a handle. A file that cannot be
/// written is no error: its lines go to stderr.
pub(crate) fn start(logging: Logging<'_>) -> Result<(), String> {
    let Logging { level, format, file, audit_file, rotation } = logging;
    let filter = filter(level)?;
    let outputs = Outputs::start(file, audit_file, rotation);
    let outputs = outputs.map_err(|error| format!("cannot log: {error}"))?;
    let Outputs { log, audit, .. } = OUTPUTS.get_or_init(|| outputs);
    let is_audited = audit.is_some();
    let is_here = filter_fn(move |about| !is_audited || about.target() != AUDIT_TARGET);
    let audit = audit.as_ref().map(|audit| {
        let is_there = filter_fn(|about| about.target() == AUDIT_TARGET);
        lines(format, audit, Origin::Hidden).with_filter(is_there)
    });
    tracing_subscriber::registry()
        .with(filter)
        .with(lines(format, log, Origin::Shown).with_filter(is_here))
        .with(audit)
        .init();
    std::panic::set_hook(Box::new(log_panic));
    Ok(())
}

/// Whether a line names the thread and the module that logged it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Shown,
    Hidden,
}

fn lines<S>(format: Format, to: &Output, origin: Origin) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let is_shown = origin == Origin::Shown;
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(to.clone())
        .with_thread_names(is_shown)
        .with_target(is_shown);
    match format {
        Format::Text => lines.with_ansi(false).boxed(),
        Format::Json => lines.json().flatten_event(true).boxed(),
    }
}

/// Has the log files opened anew, because they were renamed.
pub(crate) fn reopen_files() {
    file::reopen_all();
    tracing::info!("reopened the log files");
}

/// The queues for all lines of this process.
struct Outputs {
    log: Output,
    audit: Option<Output>,
    /// Standard error, if the log has a file.
    stderr: Option<Output>,
}

impl Outputs {
    fn start(
        file: Option<PathBuf>,
        audit: Option<PathBuf>,
        rotation: Rotation,
    ) -> io::Result<Outputs> {
        let stderr = Output::start(Stderr::new()?, report)?;
        let open = |path: &Path| {
            Output::start(LogFile::new(path.to_owned(), rotation, stderr.clone()), report)
        };
        let audit = audit.as_deref().map(open).transpose()?;
        Ok(match file.as_deref().map(open).transpose()? {
            Some(log) => Outputs { log, audit, stderr: Some(stderr) },
            None => Outputs { log: stderr, audit, stderr: None },
        })
    }

    fn all(&self) -> impl Iterator<Item = &Output> {
        [Some(&self.log), self.audit.as_ref(), self.stderr.as_ref()].into_iter().flatten()
    }
}

fn filter(level: Option<&str>) -> Result<EnvFilter, String> {
    let from_environment = std::env::var(VARIABLE).ok().filter(|value| !value.is_empty());
    let (source, level) = match (level, &from_environment) {
        (Some(level), _) => ("--log-level", level),
        (None, Some(level)) => (VARIABLE, level.as_str()),
        (None, None) => ("default", "info"),
    };
    let filter = EnvFilter::try_new(level).map_err(|error| {
        format!(
            "{source}: {level:?} is not a log level: {error}; use error, warn, info, debug, trace"
        )
    })?;
    let directive = |text: &str| text.parse().expect("it is a directive");
    // The message that lines were lost is logged whatever the filter lets through, and so is the
    // audit log, which has a switch of its own.
    Ok(filter.add_directive(directive(OWN_LINES)).add_directive(directive(AUDIT_LINES)))
}

fn report(lost: u64, cause: &str) {
    tracing::error!(lost, cause, "log lines are missing before this one");
}

/// Waits until everything that was logged is written, for a process that is about to end.
pub(crate) fn flush() {
    let until = Instant::now() + FLUSH_MAX;
    for output in OUTPUTS.get().iter().flat_map(|outputs| outputs.all()) {
        output.flush(until.saturating_duration_since(Instant::now()));
    }
}

/// Runs a command with a log on stderr.
pub(crate) fn to_stderr(level: Option<&str>, command: impl FnOnce() -> ExitCode) -> ExitCode {
    let rotation = Rotation { size_max: 0, keep: 0 };
    let log = Logging { level, format: Format::default(), file: None, audit_file: None, rotation };
    let end = start(log).map_or_else(|text| fail(BAD_CONFIG, &text), |()| command());
    flush();
    end
}

/// Writes to stderr why the process ends, after everything that was logged, and to the log file if
/// there is one.
pub(crate) fn say(text: &str) {
    let text = format!("quorate: {text}\n");
    match OUTPUTS.get() {
        Some(outputs) => {
            outputs.log.leave(text.as_bytes());
            outputs.stderr.iter().for_each(|stderr| stderr.leave(text.as_bytes()));
            flush();
        }
        // If that fails as well, the exit code still tells the caller.
        None => drop(io::stderr().write_all(text.as_bytes())),
    }
}

/// Logs a panic. The standard library would write it to stderr directly, and wait there.
fn log_panic(info: &PanicHookInfo<'_>) {
    let backtrace = std::backtrace::Backtrace::capture();
    if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
        tracing::error!(%backtrace, "{info}");
    } else {
        tracing::error!("{info}");
    }
    flush();
}

/// Standard error, written to even if another process has made it non-blocking.
struct Stderr(File);

impl Stderr {
    /// Takes a handle of its own, so that a thread that waits in it holds no lock of the standard
    /// library.
    fn new() -> io::Result<Stderr> {
        Ok(Stderr(File::from(io::stderr().as_fd().try_clone_to_owned()?)))
    }
}

impl Write for Stderr {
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

static OUTPUTS: OnceLock<Outputs> = OnceLock::new();
/// The environment variable with the level.
const VARIABLE: &str = "QUORATE_LOG";
const OWN_LINES: &str = "quorate::logging=info";
const AUDIT_LINES: &str = "audit=info";
/// The name under which lines of the audit log are logged.
const AUDIT_TARGET: &str = "audit";
/// How long a process that ends waits for stderr and for log files.
const FLUSH_MAX: Duration = Duration::from_secs(1);
