//! `quorate tx`: the HTTP API for transactions, and commands for those that are in doubt.

mod databases;
mod operate;
mod serve;
mod show;
mod watch;

use crate::connect::Access;
use anyhow::{Context, Result, anyhow};
use clap::{Args, Subcommand, ValueEnum};
use databases::Databases;
use operate::Tool;
use quorate_tx::{Coordinator, Setup};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use tx_service::{Allowed, Calls, Policy, Remedy, Secrets};

/// Commit transactions over several databases, and finish those that are in doubt.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct Tx {
    #[command(subcommand)]
    command: Command,
}

impl Tx {
    /// Whether the command runs a server, and so needs a log.
    #[must_use]
    pub fn is_server(&self) -> bool {
        matches!(self.command, Command::Serve(_))
    }
}

const AFTER_HELP: &str = "\
FILE has one line per database: its name, which must be the same in all programs, and its URL.

  bank  postgres://app:password@db1/bank
  shop  mysql://app:password@db2/shop

Exit codes: 0 everything was checked and nothing is in doubt; 1 something is in doubt, stuck or
reported, could not be checked, or failed; 2 bad arguments";

#[derive(Debug, Subcommand)]
enum Command {
    /// Offer transactions by HTTP to programs in any language
    Serve(Box<serve::Serve>),
    /// List what is in doubt, who has it, and who waits for it
    List {
        #[command(flatten)]
        place: Place,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Say all that is known of one transaction
    Show {
        /// Its name, such as 12-345
        id: String,
        #[command(flatten)]
        place: Place,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// List what is in doubt, again and again
    Watch {
        #[command(flatten)]
        place: Place,
        /// Seconds between two lists
        #[arg(long, value_name = "SECONDS", default_value_t = 2)]
        every: u64,
    },
    /// Finish what lost processes have left behind
    Recover {
        #[command(flatten)]
        place: Place,
        #[command(flatten)]
        services: Services,
    },
    /// Decide a transaction by hand, if nothing has decided it
    Resolve {
        /// Its name, as `list` shows it
        id: String,
        /// What becomes of it
        #[arg(value_enum)]
        how: How,
        #[command(flatten)]
        place: Place,
    },
    /// Have a server call a stuck confirm or cancel again, with all of its retries
    Retry(Stuck),
    /// Stop calling a stuck confirm or cancel, and go on with the next step
    GiveUp(Stuck),
}

#[derive(Debug, Args)]
struct Stuck {
    /// Name of the transaction, such as 12-345
    id: String,
    /// Name of the step
    step: String,
    #[command(flatten)]
    place: Place,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum How {
    /// Commit its prepared branches
    Commit,
    /// Roll back its prepared branches
    Abort,
    /// Roll back a branch that a client prepared a second time, after the commit
    Discard,
    /// Delete its report
    Seen,
    /// Delete its record, because the database server that it names is gone for good
    Forget,
}

/// The services that may be called.
#[derive(Debug, Args)]
struct Services {
    /// Beginning of URLs at which services may take part; may be repeated
    #[arg(long, value_name = "URL")]
    allow: Vec<String>,
    /// File with header values for steps, in lines of a name, a URL and the value
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,
}

impl Services {
    fn policy(&self) -> Result<Policy> {
        let allowed = Allowed::new(&self.allow)
            .map_err(|url| anyhow!("--allow {url}: expected a URL without .. or %"))?;
        let secrets = self.secrets.as_deref().map(Secrets::open).transpose();
        Ok(Policy { allowed, secrets: secrets.map_err(anyhow::Error::msg)?.unwrap_or_default() })
    }
}

/// The ensemble and the databases.
#[derive(Clone, Debug, Args)]
struct Place {
    /// Ensemble that keeps the outcomes: host:port,...
    #[arg(long, value_name = "HOSTS", default_value = "localhost:2181")]
    server: String,
    /// Node below which they are
    #[arg(long, value_name = "PATH", default_value = "/quorate/tx")]
    root: String,
    /// File with the names and URLs of the databases
    #[arg(long, value_name = "FILE")]
    databases: PathBuf,
    #[command(flatten)]
    access: Access,
}

impl Place {
    /// The settings of a coordinator for these databases. Other processes see the label.
    fn setup(&self, label: &str) -> Result<(Setup, Databases)> {
        let databases = Databases::read(&self.databases)?;
        let setup = Coordinator::with(self.access.builder(&self.server)?);
        Ok((databases.add_to(setup.root(&self.root).label(label)), databases))
    }

    async fn tool(&self, label: &str, policy: Policy) -> Result<Tool> {
        let setup = self.setup(label)?.0.sweep_every(None).keep_outcomes(Duration::ZERO);
        let coordinator = setup.start().await.with_context(|| self.server.clone())?;
        let calls = Calls::new(coordinator.session(), policy);
        coordinator.add(&calls);
        Ok(Tool { coordinator, calls })
    }
}

/// Runs a command.
#[must_use]
pub fn run(arguments: &Tx) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let done = runtime.map_err(anyhow::Error::from).and_then(|runtime| {
        let done = runtime.block_on(arguments.command.run());
        runtime.shutdown_background();
        done
    });
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("quorate: {error:#}");
            ExitCode::FAILURE
        }
    }
}

impl Command {
    /// Returns whether nothing is left in doubt.
    async fn run(&self) -> Result<bool> {
        let (place, policy) = match self {
            Command::Serve(serve) => return serve.run().await,
            Command::Watch { place, every } => {
                let every = Duration::from_secs((*every).max(1));
                return watch::run(place, every, &mut std::io::stdout()).await;
            }
            Command::Recover { place, services } => (place, services.policy()?),
            Command::List { place, .. }
            | Command::Show { place, .. }
            | Command::Resolve { place, .. }
            | Command::Retry(Stuck { place, .. })
            | Command::GiveUp(Stuck { place, .. }) => (place, Policy::default()),
        };
        let tool = place.tool("quorate tx", policy).await?;
        let result = match self {
            Command::List { json, .. } => tool.list(*json).await,
            Command::Show { id, json, .. } => tool.show(id, *json).await,
            Command::Recover { .. } => tool.recover().await,
            Command::Resolve { id, how, .. } => tool.resolve(id, *how).await,
            Command::Retry(Stuck { id, step, .. }) => tool.remedy(id, step, Remedy::Retry).await,
            Command::GiveUp(Stuck { id, step, .. }) => tool.remedy(id, step, Remedy::GiveUp).await,
            Command::Serve(_) | Command::Watch { .. } => unreachable!("they have returned"),
        };
        tool.close().await;
        result
    }
}
