//! `quorate tx`: the HTTP API for distributed transactions, and the commands for in-doubt
//! transactions.
//!
//! # Invariants
//! - A database password is never printed.

mod bulk;
mod databases;
mod operate;
mod serve;
mod show;
mod watch;

use crate::connect::{ConnectOptions, Credentials};
use anyhow::{Context, Result, anyhow, ensure};
use bulk::{RestoredArguments, SelectionFlags};
use clap::{Args, Subcommand};
use databases::ConfiguredDatabases;
use operate::{ToolAccess, TxOperatorCommands};
use quorate_tx::{Coordinator, CoordinatorBuilder};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use tx_server::{
    BulkAction, ManualResolution, RESPONSE_SIZE_MAX, RestoredDecision, SagaRunner, SecretsFile,
    ServiceCallPolicy, ServiceCaller, ServiceLimits, StuckStepAction, TccResource, UrlAllowlist,
};

/// Commit transactions across several databases, and resolve in-doubt transactions.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct TxArguments {
    #[command(subcommand)]
    command: Command,
}

impl TxArguments {
    /// Whether the command runs a server, and therefore needs logging.
    #[must_use]
    pub fn is_server(&self) -> bool {
        matches!(self.command, Command::Serve(_))
    }

    /// See [`crate::prepare_kerberos`].
    pub fn prepare_kerberos(&self) {
        self.command.place().access.prepare_kerberos();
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
    /// Serve the HTTP API for transactions, for programs in any language
    Serve(Box<serve::ServeArguments>),
    /// List in-doubt transactions with their owners and waiters, and unfinished sagas
    List {
        #[command(flatten)]
        selection: SelectionFlags,
        #[command(flatten)]
        place: TxConnectOptions,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show everything that is known about one transaction
    Show {
        /// Transaction ID, such as 12-345, or a DTM gid
        id: String,
        #[command(flatten)]
        place: TxConnectOptions,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// List in-doubt transactions periodically
    Watch {
        #[command(flatten)]
        place: TxConnectOptions,
        /// Seconds between listings
        #[arg(long, value_name = "SECONDS", default_value_t = 2)]
        every: u64,
    },
    /// Finish the transactions that failed processes have left behind
    Recover {
        #[command(flatten)]
        place: TxConnectOptions,
        #[command(flatten)]
        services: ServicePolicyFlags,
    },
    /// Manually resolve a transaction or message that has not been decided
    Resolve {
        /// Transaction ID, as shown by `list`
        id: String,
        /// The resolution to apply
        #[arg(value_enum)]
        how: ManualResolution,
        #[command(flatten)]
        place: TxConnectOptions,
        #[command(flatten)]
        services: ServicePolicyFlags,
    },
    /// Abort an open transaction or running sagas, which undoes their work
    Abort {
        /// Saga or transaction ID, or a DTM gid
        #[arg(required_unless_present = "selection", conflicts_with = "selection")]
        id: Option<String>,
        #[command(flatten)]
        selection: SelectionFlags,
        /// Change the selected sagas without asking
        #[arg(long, requires = "selection")]
        yes: bool,
        #[command(flatten)]
        place: TxConnectOptions,
    },
    /// Make a server retry a stuck call, with its retry count reset
    Retry(StuckStepArguments),
    /// Stop retrying a stuck confirm, cancel or message, and continue with the next step
    GiveUp(StuckStepArguments),
    /// Let a saga commit without a step whose try is stuck, after you have done its work manually
    Skip(StuckStepArguments),
    /// Repeat the completed tries of sagas that a restore has suspended, and continue them
    Resume(RestoredArguments),
    /// Cancel all steps of sagas that a restore has suspended
    Compensate(RestoredArguments),
    /// Delete sagas that a restore has suspended, without calling any service
    Discard(RestoredArguments),
}

#[derive(Debug, Args)]
struct StuckStepArguments {
    /// Transaction ID, such as 12-345, or a DTM gid
    #[arg(required_unless_present = "selection", conflicts_with = "selection", requires = "step")]
    id: Option<String>,
    /// Name of the step
    step: Option<String>,
    #[command(flatten)]
    selection: SelectionFlags,
    /// Change the selected steps without asking
    #[arg(long, requires = "selection")]
    yes: bool,
    #[command(flatten)]
    place: TxConnectOptions,
}

/// The services that may be called.
#[derive(Debug, Args)]
struct ServicePolicyFlags {
    /// URL prefix of a service that may participate in transactions; may be repeated. Each prefix
    /// has its own limits
    #[arg(long, value_name = "URL")]
    allow: Vec<String>,
    /// File with secret header values for steps; each line has a name, a URL and the value
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,
}

impl ServicePolicyFlags {
    fn policy(&self) -> Result<ServiceCallPolicy> {
        let allowlist = UrlAllowlist::new(&self.allow)
            .map_err(|url| anyhow!("--allow {url}: expected a URL without .. or %"))?;
        let secrets = self.secrets.as_deref().map(SecretsFile::open).transpose();
        Ok(ServiceCallPolicy {
            allowed: allowlist,
            secrets: secrets.map_err(anyhow::Error::msg)?.unwrap_or_default(),
        })
    }
}

/// The ensemble and the databases to connect to.
#[derive(Clone, Debug, Args)]
struct TxConnectOptions {
    /// The ensemble that stores transaction outcomes, as host:port,...
    #[arg(long, value_name = "HOSTS", default_value = "localhost:2181")]
    server: String,
    /// The znode under which the outcomes are stored
    #[arg(long, value_name = "PATH", default_value = "/quorate/tx")]
    root: String,
    /// File with the names and URLs of the databases
    #[arg(long, value_name = "FILE", required_unless_present = "no_databases")]
    databases: Option<PathBuf>,
    /// Use no databases, because all transactions consist of calls to services
    #[arg(long, conflicts_with = "databases")]
    no_databases: bool,
    #[command(flatten)]
    access: ConnectOptions,
}

impl TxConnectOptions {
    /// Builds the coordinator settings for these databases. `label` is visible to other processes.
    fn coordinator_builder(
        &self,
        label: &str,
        credentials: &Credentials,
    ) -> Result<(CoordinatorBuilder, ConfiguredDatabases)> {
        let databases = self.databases.as_deref().map(ConfiguredDatabases::read).transpose()?;
        let databases = databases.unwrap_or_default();
        let client = self.access.client_builder_with(&self.server, credentials);
        let builder = Coordinator::with(client.response_size_max(RESPONSE_SIZE_MAX));
        Ok((databases.add_to(builder.root(&self.root).label(label)), databases))
    }

    async fn operator_tool(
        &self,
        label: &str,
        policy: ServiceCallPolicy,
        access: ToolAccess,
    ) -> Result<TxOperatorCommands> {
        let (builder, databases) = self.coordinator_builder(label, &self.access.credentials()?)?;
        let builder = match access {
            ToolAccess::Read => builder.read_only(),
            ToolAccess::Write => builder.sweep_every(None).keep_outcomes(Duration::ZERO),
        };
        let coordinator = builder.start().await.with_context(|| self.server.clone())?;
        let caller = ServiceCaller::new(policy, ServiceCaller::CALLS_MAX);
        let calls = TccResource::new(coordinator.session(), caller.clone());
        coordinator.add(&calls);
        let sagas = SagaRunner::new(coordinator.clone(), caller, ServiceLimits::default());
        let has_databases = !databases.0.is_empty();
        Ok(TxOperatorCommands { coordinator, calls, sagas, has_databases, access })
    }
}

/// Runs a command.
pub fn run(arguments: &TxArguments) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let done = runtime.map_err(anyhow::Error::from).and_then(|runtime| {
        let done = runtime.block_on(arguments.command.run());
        runtime.shutdown_background();
        done
    });
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) if crate::is_caused_by(&error, &quorate_client::Error::NoAuth) => {
            crate::report_failure(anyhow!("{}: {ACL_ADVICE}", crate::describe_error(&error)))
        }
        Err(error) => crate::report_failure(error),
    }
}

impl Command {
    fn place(&self) -> &TxConnectOptions {
        match self {
            Command::Serve(serve) => &serve.place,
            Command::List { place, .. }
            | Command::Show { place, .. }
            | Command::Watch { place, .. }
            | Command::Recover { place, .. }
            | Command::Resolve { place, .. }
            | Command::Abort { place, .. } => place,
            Command::Retry(step) | Command::GiveUp(step) | Command::Skip(step) => &step.place,
            Command::Resume(sagas) | Command::Compensate(sagas) | Command::Discard(sagas) => {
                &sagas.place
            }
        }
    }

    /// Returns true if nothing is left in doubt.
    async fn run(&self) -> Result<bool> {
        if let Command::Serve(serve) = self {
            return serve.run().await;
        }
        if let Command::Watch { place, every } = self {
            let every = Duration::from_secs((*every).max(1));
            return watch::run(place, every, &mut std::io::stdout()).await;
        }
        let mut policy = ServiceCallPolicy::default();
        if let Command::Recover { services, .. } | Command::Resolve { services, .. } = self {
            policy = services.policy()?;
        }
        let only_reads = matches!(self, Command::List { .. } | Command::Show { .. });
        let access = if only_reads { ToolAccess::Read } else { ToolAccess::Write };
        let tool = self.place().operator_tool("quorate tx", policy, access).await?;
        let result = self.operate(&tool).await;
        let has_databases = tool.has_databases;
        tool.close().await;
        let is_clean = result?;
        if let Command::List { place, .. } | Command::Recover { place, .. } = self
            && let Some(file) = &place.databases
        {
            ensure!(
                has_databases,
                "{} lists no database, so none was checked: add them, or use --no-databases",
                file.display()
            );
        }
        Ok(is_clean)
    }

    async fn operate(&self, tool: &TxOperatorCommands) -> Result<bool> {
        match self {
            Command::List { json, selection, .. } => tool.list(&selection.parse()?, *json).await,
            Command::Show { id, json, .. } => {
                tool.show_transaction(&tool.id_of(id).await?, *json).await
            }
            Command::Recover { .. } => tool.recover().await,
            Command::Resolve { id, how, .. } => tool.resolve(&tool.id_of(id).await?, *how).await,
            Command::Abort { id: Some(id), .. } => tool.abort(&tool.id_of(id).await?).await,
            Command::Abort { id: None, selection, yes, .. } => {
                selection.apply(tool, BulkAction::Abort, *yes).await
            }
            Command::Retry(steps) => steps.apply(tool, StuckStepAction::Retry).await,
            Command::GiveUp(steps) => steps.apply(tool, StuckStepAction::GiveUp).await,
            Command::Skip(steps) => steps.apply(tool, StuckStepAction::Skip).await,
            Command::Resume(sagas) => sagas.decide(tool, RestoredDecision::Resume).await,
            Command::Compensate(sagas) => sagas.decide(tool, RestoredDecision::Compensate).await,
            Command::Discard(sagas) => sagas.decide(tool, RestoredDecision::Discard).await,
            Command::Serve(_) | Command::Watch { .. } => unreachable!("they need no tool"),
        }
    }
}

impl StuckStepArguments {
    async fn apply(&self, tool: &TxOperatorCommands, action: StuckStepAction) -> Result<bool> {
        if let (Some(id), Some(step)) = (&self.id, &self.step) {
            return tool.apply_step_action(&tool.id_of(id).await?, step, action).await;
        }
        self.selection.apply(tool, BulkAction::Step(action), self.yes).await
    }
}

const ACL_ADVICE: &str =
    "give the login of the transaction servers in --auth-file or --client-configuration";
