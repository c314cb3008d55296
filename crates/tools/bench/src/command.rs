//! The command line: the servers, the workloads and the reports.

use crate::load::plan::LoadSettings;
use crate::measure::measure;
use crate::report::comparison::{self, Comparison};
use crate::report::outcome::MeasurementResult;
use crate::report::{plot, text};
use crate::security::ConnectionSecurity;
use crate::suite::{self, NamedWorkload};
use crate::target::BenchmarkTarget;
use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use serde::Serialize;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

/// Benchmark any ZooKeeper server.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one workload against a server
    Run {
        #[command(flatten)]
        server: SingleServerOptions,
        #[command(flatten)]
        load: LoadSettings,
        #[command(flatten)]
        reports: ReportOptions,
    },
    /// Run the standard workloads against one server, or alternately against two
    Suite {
        #[command(flatten)]
        servers: ServerPairOptions,
        #[command(flatten)]
        rows: SuiteOptions,
        #[command(flatten)]
        reports: ReportOptions,
    },
    /// Run one workload alternately against two servers, and print the ratios
    Compare {
        #[command(flatten)]
        servers: ServerPairOptions,
        /// Number of rounds; each round measures A, then B
        #[arg(long, default_value_t = 2)]
        rounds: usize,
        #[command(flatten)]
        load: LoadSettings,
        #[command(flatten)]
        reports: ReportOptions,
    },
    /// List the standard workloads
    List,
}

#[derive(Debug, Args)]
struct ServerSetupOptions {
    /// Parent directory for the data of servers that the benchmark starts [default: the system's
    /// temporary directory]
    #[arg(long, value_name = "DIR")]
    data_parent: Option<PathBuf>,
    /// Add a line to the zoo.cfg of servers that the benchmark starts; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    lines: Vec<String>,
    /// ZooKeeper client properties file, for TLS and SASL authentication
    #[arg(long, value_name = "FILE")]
    client_configuration: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct SingleServerOptions {
    /// Comma-separated list of `HOST:PORT` or `HOST:PORT:PID`; with a PID, the resource usage of
    /// that process is reported too
    #[arg(value_name = "SERVER", required_unless_present = "cmd")]
    server: Option<String>,
    /// Shell command that starts the server for the benchmark; {cfg} is replaced by the path of its
    /// zoo.cfg
    #[arg(long, value_name = "COMMAND", conflicts_with = "server")]
    cmd: Option<String>,
    #[command(flatten)]
    start: ServerSetupOptions,
}

#[derive(Debug, Args)]
struct ServerPairOptions {
    /// Server A: comma-separated list of `HOST:PORT` or `HOST:PORT:PID`
    #[arg(long, value_name = "SERVER", required_unless_present = "a_cmd")]
    a: Option<String>,
    /// Server B, in the same form as server A
    #[arg(long, value_name = "SERVER")]
    b: Option<String>,
    /// Shell command that starts server A; {cfg} is replaced by the path of its zoo.cfg
    #[arg(long, value_name = "COMMAND", conflicts_with = "a")]
    a_cmd: Option<String>,
    /// Shell command that starts server B
    #[arg(long, value_name = "COMMAND", conflicts_with = "b")]
    b_cmd: Option<String>,
    #[command(flatten)]
    start: ServerSetupOptions,
}

#[derive(Debug, Args)]
struct SuiteOptions {
    /// Comma-separated workloads to run; each value selects all workloads whose name contains it
    /// [default: all]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    only: Vec<String>,
    /// Number of rounds; each round measures A, then B
    #[arg(long, default_value_t = 2)]
    rounds: usize,
    /// Seconds to measure, per workload and round
    #[arg(long, short = 's', default_value_t = 5.0)]
    seconds: f64,
    /// Seconds of warm-up before the measurement starts
    #[arg(long, default_value_t = 2.0)]
    warm_up: f64,
    /// Number of load generator threads
    #[arg(long, default_value_t = 1)]
    threads: usize,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Reports")]
struct ReportOptions {
    /// Write the full results as JSON to this file; - writes them to stdout instead of the text
    /// report
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Plot throughput and latency over time to this file: SVG, or HTML if the name ends in .html
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
}

impl Arguments {
    /// Whether the command measures a server.
    #[must_use]
    pub fn generates_load(&self) -> bool {
        matches!(
            self.command,
            Command::Run { .. } | Command::Suite { .. } | Command::Compare { .. }
        )
    }
}

/// Runs `quorate bench`. The exit code is 0 on success, and 1 if a measurement failed or no
/// operation succeeded.
pub fn run(arguments: &Arguments) -> ExitCode {
    // If this fails, `check_file_limit` reports a limit that is too low.
    let _ = platform::raise_file_limit();
    match dispatch(&arguments.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn dispatch(command: &Command) -> Result<()> {
    match command {
        Command::Run { server, load, reports } => run_single_load(server, load, reports),
        Command::Suite { servers, rows: options, reports } => {
            let chosen = options.selected_workloads()?;
            run_workloads(servers, &chosen, options.rounds, reports)
        }
        Command::Compare { servers, rounds, load, reports } => {
            ensure!(servers.has_second_server(), "compare needs two servers: give --b or --b-cmd");
            let workload =
                NamedWorkload { name: load.kind.request_type_names()[0], load: load.clone() };
            run_workloads(servers, &[workload], *rounds, reports)
        }
        Command::List => {
            for NamedWorkload { name, load } in suite::standard_workloads() {
                let LoadSettings { kind, connections, window, .. } = load;
                println!("{name:<16} {kind:?}, {connections} connections, window {window}");
            }
            Ok(())
        }
    }
}

fn run_single_load(
    server: &SingleServerOptions,
    load: &LoadSettings,
    reports: &ReportOptions,
) -> Result<()> {
    let target = server.start.target("", server.server.as_deref(), server.cmd.as_deref())?;
    let target = target.context("no server")?;
    let name = format!("{:?}", load.kind).to_lowercase();
    let result = measure(&name, load, &target)?;
    reports.write(&text::summary(&result), &result, std::slice::from_ref(&result))?;
    ensure!(result.operations > 0, "no operation succeeded");
    Ok(())
}

fn run_workloads(
    servers: &ServerPairOptions,
    workloads: &[NamedWorkload],
    rounds: usize,
    reports: &ReportOptions,
) -> Result<()> {
    ensure!(rounds > 0, "--rounds must be at least 1");
    let start = &servers.start;
    let a = start.target("A", servers.a.as_deref(), servers.a_cmd.as_deref())?;
    let a = a.context("no server A")?;
    let b = start.target("B", servers.b.as_deref(), servers.b_cmd.as_deref())?;
    let (mut on_a, mut on_b, mut comparisons) = (Vec::new(), Vec::new(), Vec::new());
    for NamedWorkload { name, load } in workloads {
        let (mut rounds_a, mut rounds_b) = (Vec::new(), Vec::new());
        for _ in 0..rounds {
            rounds_a.push(measure(name, load, &a)?);
            if let Some(b) = &b {
                rounds_b.push(measure(name, load, b)?);
            }
        }
        eprintln!("{}", progress_line(name, &rounds_a, &rounds_b));
        if b.is_some() {
            comparisons.push(Comparison::of(name, rounds_a.clone(), rounds_b.clone()));
            on_b.push(((*name).to_owned(), rounds_b));
        }
        on_a.push(((*name).to_owned(), rounds_a));
    }
    let plotted: Vec<MeasurementResult> =
        on_a.iter().chain(&on_b).flat_map(|(_, rounds)| rounds).cloned().collect();
    let mut words = server_table("A", servers.a.as_ref().or(servers.a_cmd.as_ref()), &on_a);
    if b.is_none() {
        return reports.write(&words, &plotted, &plotted);
    }
    words += &server_table("B", servers.b.as_ref().or(servers.b_cmd.as_ref()), &on_b);
    words += &comparison::ratios_table(&comparisons);
    reports.write(&words, &comparisons, &plotted)
}

/// Formats the results table of one server, headed by its name.
fn server_table(
    label: &str,
    server: Option<&String>,
    rows: &[(String, Vec<MeasurementResult>)],
) -> String {
    let server = server.map_or("", String::as_str);
    format!("{label}: {server}\n{}\n", comparison::results_table(rows))
}

/// Formats the progress line that is printed after each workload.
fn progress_line(name: &str, a: &[MeasurementResult], b: &[MeasurementResult]) -> String {
    let rates = |side: &[MeasurementResult]| {
        let rates: Vec<_> = side.iter().map(|o| text::format_count(o.operations_per_s)).collect();
        rates.join(" ")
    };
    if b.is_empty() {
        return format!("{name}: {}", rates(a));
    }
    format!("{name}: A {}  B {}", rates(a), rates(b))
}

impl ServerSetupOptions {
    fn target(
        &self,
        label: &str,
        server: Option<&str>,
        command: Option<&str>,
    ) -> Result<Option<BenchmarkTarget>> {
        let security =
            self.client_configuration.as_deref().map(ConnectionSecurity::read).transpose()?;
        let security = security.unwrap_or_default();
        if let Some(text) = server {
            let mut target = BenchmarkTarget::parse(label, text)?;
            target.access = security;
            return Ok(Some(target));
        }
        ensure!(
            command.is_none() || security.is_plain(),
            "--client-configuration applies only to servers that are already running"
        );
        let parent = self.data_parent.clone().unwrap_or_else(std::env::temp_dir);
        command
            .map(|command| BenchmarkTarget::start(label, command, &parent, &self.lines))
            .transpose()
    }
}

impl ServerPairOptions {
    fn has_second_server(&self) -> bool {
        self.b.is_some() || self.b_cmd.is_some()
    }
}

impl SuiteOptions {
    fn selected_workloads(&self) -> Result<Vec<NamedWorkload>> {
        let mut workloads = suite::standard_workloads();
        for wanted in &self.only {
            if workloads.iter().all(|workload| !workload.name.contains(wanted.as_str())) {
                bail!("no workload has {wanted:?} in its name; `quorate bench list` prints all");
            }
        }
        let is_wanted = |workload: &NamedWorkload| {
            self.only.is_empty()
                || self.only.iter().any(|part| workload.name.contains(part.as_str()))
        };
        workloads.retain(is_wanted);
        for workload in &mut workloads {
            workload.load.seconds = self.seconds;
            workload.load.warm_up = self.warm_up;
            workload.load.threads = self.threads;
        }
        Ok(workloads)
    }
}

impl ReportOptions {
    fn write(
        &self,
        words: &str,
        json: &impl Serialize,
        plotted: &[MeasurementResult],
    ) -> Result<()> {
        if let Some(path) = &self.plot {
            fs::write(path, plot::render_document(path, plotted))
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        match &self.json {
            Some(path) if path.as_os_str() == "-" => {
                println!("{}", serde_json::to_string_pretty(json)?);
                return Ok(());
            }
            Some(path) => fs::write(path, serde_json::to_string_pretty(json)?)
                .with_context(|| format!("cannot write {}", path.display()))?,
            None => {}
        }
        print!("{words}");
        Ok(())
    }
}
