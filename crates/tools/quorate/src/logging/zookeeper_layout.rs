//! Log lines in the layouts of ZooKeeper's `logback.xml`, which log shippers parse.

use jiff::ZonedDateTime;
use std::fmt;
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// What precedes the message. Each line begins with the local time.
#[derive(Clone, Copy, Debug)]
pub(super) enum ZooKeeperLayout {
    /// `[myid:1] - INFO  [thread:module@line] - `; a standalone server has no id.
    Server { id: Option<u64> },
    /// `INFO audit.Slf4jAuditLogger: `
    Audit,
}

impl<S, N> FormatEvent<S, N> for ZooKeeperLayout
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let about = event.metadata();
        let level = about.level().as_str();
        write!(writer, "{} ", ZonedDateTime::now().strftime("%Y-%m-%d %H:%M:%S,%3f"))?;
        match self {
            ZooKeeperLayout::Server { id } => {
                let id = id.map_or_default(|id| id.to_string());
                let thread = std::thread::current();
                let thread = thread.name().unwrap_or("unnamed");
                // Parsers take the last colon as the end of the thread's name.
                let module = about.target().replace("::", ".");
                let line = about.line().unwrap_or(1);
                write!(writer, "[myid:{id}] - {level:<5} [{thread}:{module}@{line}] - ")?;
            }
            ZooKeeperLayout::Audit => write!(writer, "{level} audit.Slf4jAuditLogger: ")?,
        }
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}
