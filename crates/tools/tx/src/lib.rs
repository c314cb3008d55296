//! `quorate tx`: the HTTP API for transactions, and commands for those that are in doubt.

mod databases;
mod serve;
mod show;
mod watch;

use access::Access;
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand, ValueEnum};
use databases::Databases;
use quorate_tx::{Coordinator, Error, Outcome, parse_id};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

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
FILE has a line for each database: its name, which is the same for all programs, and its URL.

  bank  postgres://app:password@db1/bank
  shop  mysql://app:password@db2/shop

Exit codes: 0 nothing is in doubt any more, 1 failure, or something is, 2 bad arguments";

#[derive(Debug, Subcommand)]
enum Command {
    /// Offer transactions by HTTP to programs in any language
    Serve(serve::Serve),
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
    },
    /// Decide a transaction by hand, if nothing has decided it
    Resolve {
        /// Its name, such as 12-345
        id: String,
        /// What becomes of it; `seen` deletes its report
        #[arg(value_enum)]
        how: How,
        #[command(flatten)]
        place: Place,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum How {
    Commit,
    Abort,
    Seen,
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
    /// A coordinator for these databases. Others see the label.
    async fn open(&self, label: &str, every: Option<Duration>) -> Result<(Coordinator, Databases)> {
        let databases = Databases::read(&self.databases)?;
        let setup = Coordinator::with(self.access.builder(&self.server)?);
        let setup = databases.add_to(setup.root(&self.root).label(label).sweep_every(every));
        let coordinator = setup.start().await.with_context(|| self.server.clone())?;
        Ok((coordinator, databases))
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
        match self {
            Command::Serve(serve) => serve.run().await,
            Command::List { place, json } => {
                let (coordinator, _) = place.open("quorate tx list", None).await?;
                let survey = coordinator.survey().await?;
                print!("{}", if *json { show::json(&survey) } else { show::text(&survey) });
                coordinator.close(Duration::ZERO).await;
                Ok(survey.branches.is_empty())
            }
            Command::Show { id, place, json } => {
                ensure!(parse_id(id).is_some(), "{id:?} is no name of a transaction, as 12-345 is");
                let (coordinator, _) = place.open("quorate tx show", None).await?;
                let survey = show::only(coordinator.survey().await?, id);
                print!("{}", if *json { show::json(&survey) } else { show::text(&survey) });
                coordinator.close(Duration::ZERO).await;
                Ok(survey.branches.is_empty())
            }
            Command::Watch { place, every } => {
                let every = Duration::from_secs((*every).max(1));
                watch::run(place, every, &mut std::io::stdout()).await
            }
            Command::Recover { place } => recover(place).await,
            Command::Resolve { id, how, place } => {
                let number = parse_id(id);
                let number =
                    number.with_context(|| format!("{id:?} is no name of a transaction"))?;
                let (coordinator, _) = place.open("quorate tx resolve", None).await?;
                let wish = match how {
                    How::Commit => Outcome::Commit,
                    How::Abort => Outcome::Abort,
                    How::Seen => {
                        coordinator.forget_report(id).await?;
                        return Ok(true);
                    }
                };
                let outcome = coordinator.resolve(number, wish).await?;
                println!("{id}: {}", show::outcome(outcome));
                ensure!(outcome == wish, "it was decided already, and cannot be changed");
                coordinator.close(Duration::ZERO).await;
                Ok(true)
            }
        }
    }
}

/// Sweeps until nothing is left that any process may finish.
async fn recover(place: &Place) -> Result<bool> {
    let (coordinator, _) = place.open("quorate tx recover", None).await?;
    let (mut committed, mut rolled_back) = (0, 0);
    let last = loop {
        let swept = coordinator.sweep().await?;
        committed += swept.committed;
        rolled_back += swept.rolled_back;
        // A second one finds what the databases had not shown yet, and strangers.
        if swept.committed + swept.rolled_back + swept.forgotten == 0 {
            break coordinator.sweep().await?;
        }
    };
    println!("{committed} branches committed, {rolled_back} rolled back");
    last.failures.iter().for_each(|failure| eprintln!("quorate: {failure}"));
    for branch in &last.unknown {
        eprintln!("quorate: nobody knows the outcome of {branch}: see `quorate tx resolve`");
    }
    let survey: Result<_, Error> = coordinator.survey().await;
    let left = survey?.branches.len();
    if left > 0 {
        println!("{left} are under way, or need a person: see `quorate tx list`");
    }
    coordinator.close(Duration::ZERO).await;
    Ok(left == 0 && last.failures.is_empty())
}
