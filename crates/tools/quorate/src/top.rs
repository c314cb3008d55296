//! `quorate top`: shows which clients and paths use an ensemble most, ends a session, and limits a
//! client's request rate.
//!
//! All members are queried concurrently, and a member that fails does not hide the others. Text
//! from servers and clients is escaped before it is printed.

mod actions;
mod admin_client;
mod table;
mod view;

pub(crate) use table::format_size;

use admin_client::AdminClients;
use base::SessionId;
use clap::{Args, Subcommand, ValueEnum};
use member_status::TopSortColumn;
use server::RateLimitKey;
use std::error::Error;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use web::ClientFlags;

/// Show the clients and paths that use an ensemble most; end a session or limit a client's rate.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, after_help = EXAMPLES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    action: Option<TopCommand>,
    /// Client ports of all members; needs qtop in 4lw.commands.whitelist
    #[arg(long, value_name = "HOSTS", default_value = "127.0.0.1:2181", conflicts_with = "admin")]
    server: String,
    /// Admin servers of all members, to use instead of the client ports
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    admin: Vec<String>,
    /// Ask the server on this machine, which needs no settings; it knows only its own clients
    #[arg(long, value_name = "ZOO_CFG", value_delimiter = ',', conflicts_with_all = ["admin", "server", "client_configuration"])]
    local: Vec<PathBuf>,
    /// The column to sort by
    #[arg(long, value_name = "COLUMN", default_value = "work")]
    sort: SortColumn,
    /// Show only the paths and writers at or below this znode
    #[arg(long, value_name = "PATH", value_parser = parse_path)]
    path: Option<String>,
    /// Rows per table [default: 5, or all with --json]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    rows: Option<u16>,
    /// Seconds between updates, and that a single report measures
    #[arg(long, value_name = "SECONDS", default_value = "2")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=30))]
    interval: u64,
    /// Print once and exit; the default if the output is not a terminal
    #[arg(long)]
    once: bool,
    /// Print once, as JSON
    #[arg(long)]
    json: bool,
    /// ZooKeeper client properties file, for TLS to the client ports
    #[arg(long, value_name = "FILE", conflicts_with = "admin")]
    client_configuration: Option<PathBuf>,
    /// File with the superuser's password, such as `digest super:password`, for the admin servers
    /// of other hosts
    #[arg(long, value_name = "FILE", requires = "admin")]
    auth_file: Option<PathBuf>,
    #[command(flatten)]
    http: ClientFlags,
}

#[derive(Debug, Subcommand)]
enum TopCommand {
    /// End a session and delete its ephemeral znodes; its client sees that it has expired
    EndSession {
        /// The session id, such as 0x100004f2a1c0003
        #[arg(value_parser = parse_session_id)]
        session: SessionId,
        #[command(flatten)]
        admins: AdminServerFlags,
    },
    /// Limit the request rate of an address or identity, until the member restarts
    Limit {
        /// An IP address, digest:USER, sasl:NAME or x509:SUBJECT
        client: RateLimitKey,
        /// Requests per second on each member, for all of the client's connections together
        #[arg(value_parser = parse_rate)]
        rate: NonZeroU32,
        #[command(flatten)]
        admins: AdminServerFlags,
    },
    /// Remove a rate limit
    Unlimit {
        /// The address or identity, as `quorate top limits` shows it
        client: RateLimitKey,
        #[command(flatten)]
        admins: AdminServerFlags,
    },
    /// List the rate limits
    Limits {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admins: AdminServerFlags,
    },
}

#[derive(Debug, Args)]
struct AdminServerFlags {
    /// Admin servers of all members, such as zk1:8080,zk2:8080,zk3:8080
    #[arg(long, value_name = "URLS", value_delimiter = ',', required_unless_present = "local")]
    admin: Vec<String>,
    /// Use the server on this machine instead, as its user or as root
    #[arg(long, value_name = "ZOO_CFG", value_delimiter = ',', conflicts_with_all = ["admin", "auth_file"])]
    local: Vec<PathBuf>,
    /// File with an administrator of /, such as `digest admin:password`. From another host, it must
    /// be the superuser, unless a token or a client certificate is given
    #[arg(long, value_name = "FILE")]
    auth_file: Option<PathBuf>,
    #[command(flatten)]
    http: ClientFlags,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum SortColumn {
    Work,
    Growth,
    Requests,
    Bytes,
    Watches,
    Ephemerals,
    Stored,
}

type CliResult<T = ()> = Result<T, Box<dyn Error>>;

pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    crate::serve::to_exit_code(match &arguments.action {
        None => view::run(arguments),
        Some(TopCommand::EndSession { session, admins }) => actions::end_session(admins, *session),
        Some(TopCommand::Limit { client: key, rate, admins }) => {
            actions::set_rate_limit(admins, key, Some(*rate))
        }
        Some(TopCommand::Unlimit { client: key, admins }) => {
            actions::set_rate_limit(admins, key, None)
        }
        Some(TopCommand::Limits { json: true, admins }) => {
            actions::list_rate_limits(admins, actions::print_limits_json)
        }
        Some(TopCommand::Limits { json: false, admins }) => {
            actions::list_rate_limits(admins, actions::print_limits_table)
        }
    })
}

/// Parses a session id as the server prints it.
pub(crate) fn parse_session_id(text: &str) -> Result<SessionId, &'static str> {
    let number = text.strip_prefix("0x").and_then(|digits| u64::from_str_radix(digits, 16).ok());
    number.map(|id| SessionId(id.cast_signed())).ok_or("expected an id such as 0x100004f2a1c0003")
}

impl AdminServerFlags {
    fn members(&self) -> CliResult<AdminClients> {
        if !self.local.is_empty() {
            return AdminClients::local(&self.local);
        }
        admin_clients(&self.admin, &self.http, self.auth_file.as_deref())
    }
}

fn admin_clients(
    urls: &[String],
    http: &ClientFlags,
    auth_file: Option<&Path>,
) -> CliResult<AdminClients> {
    let identities = auth_file.map(commands::read_identities).transpose()?;
    let identity = identities.and_then(|all| all.into_iter().next());
    let header = identity.map(|(scheme, credentials)| format!("{scheme} {credentials}"));
    AdminClients::new(urls, http, header)
}

impl From<SortColumn> for TopSortColumn {
    fn from(column: SortColumn) -> TopSortColumn {
        match column {
            SortColumn::Work => TopSortColumn::Work,
            SortColumn::Growth => TopSortColumn::Growth,
            SortColumn::Requests => TopSortColumn::Requests,
            SortColumn::Bytes => TopSortColumn::Bytes,
            SortColumn::Watches => TopSortColumn::Watches,
            SortColumn::Ephemerals => TopSortColumn::Ephemerals,
            SortColumn::Stored => TopSortColumn::Stored,
        }
    }
}

const EXAMPLES: &str = "\
Examples:
  quorate top --local /etc/quorate/zoo.cfg --sort stored
  quorate top --server zk1:2181,zk2:2181,zk3:2181 --sort watches
  quorate top --server zk1:2181,zk2:2181,zk3:2181 --sort growth --path /jobs
  quorate top end-session 0x100004f2a1c0003 --local /etc/quorate/zoo.cfg
  quorate top limit 10.0.0.7 100 --admin zk1:8080,zk2:8080,zk3:8080 --token-file tokens";

fn parse_rate(text: &str) -> Result<NonZeroU32, &'static str> {
    text.parse()
        .map_err(|_| "give a whole number, at least 1; `quorate top unlimit` removes a limit")
}

fn parse_path(text: &str) -> Result<String, &'static str> {
    wire::validate_path(text).map(|()| text.to_owned()).map_err(|_| "expected a path such as /jobs")
}
