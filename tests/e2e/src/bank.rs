//! A bank workload. Clients (tellers) transfer money between PostgreSQL and MariaDB, while tellers,
//! databases and ensemble members are killed and paused.
//!
//! Each transfer also inserts its name into both databases. The databases therefore record which
//! transfers committed, and every outcome reported to a teller can be checked against those
//! records.

mod middleware;

use crate::ensemble::Ensemble;
use crate::partitions::config;
use crate::servers::ServerKind;
use crate::signals::{KilledOnDrop, signal};
use anyhow::{Context, Result, bail, ensure};
use base::Rng;
use middleware::PythonTellerServices;
use quorate_client::Client;
use quorate_tx::{Coordinator, Error, MariaDb, Postgres};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};
use test_env::databases::{DatabaseKind as Software, DatabaseServer};
use test_env::free_port;
use tokio::runtime::Runtime;

/// The totals of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Transfers reported to their tellers as committed.
    pub committed: usize,
    /// Transfers that were rolled back.
    pub aborted: usize,
    /// Transfers whose tellers got no response, or an unknown outcome.
    pub unanswered: usize,
    /// The number of times a process was killed or paused.
    pub faults: usize,
    /// How long transactions stayed in doubt after the last fault.
    pub recovery: Duration,
}

/// The client program that performs the transfers.
#[derive(Clone, Copy, Debug)]
pub enum TellerProgram<'a> {
    /// The program at this path, which calls [`run_teller`].
    Rust(&'a Path),
    /// The Python client, which connects through two API servers and PgBouncer. In this mode the
    /// faults also include PostgreSQL failovers, and the transfers include sagas, messages and
    /// DTM's four modes.
    Python,
}

/// The status of a transfer, as printed by a teller.
struct TransferStatus {
    transfer: String,
    outcome: String,
}

/// The processes of a bank.
struct BankCluster {
    tellers: Vec<KilledOnDrop>,
    postgres: DatabaseServer,
    mariadb: DatabaseServer,
    ensemble: Ensemble,
    /// The Rust teller program. Python tellers use `middleware` instead.
    program: std::path::PathBuf,
    middleware: Option<PythonTellerServices>,
    status_sender: Sender<TransferStatus>,
    tellers_spawned: usize,
    /// The number of commits that the tellers have reported so far.
    commits: Arc<AtomicUsize>,
}

/// Runs the bank workload for at least `time`. Faults continue until more than [`COMMITS_MIN`]
/// transfers have committed, so that a slow machine checks as much as a fast one.
///
/// # Errors
/// If money is lost or created, a reported outcome was wrong, or a transaction stays in doubt.
pub fn run(tellers: TellerProgram<'_>, time: Duration, seed: u64) -> Result<Report> {
    let mut rng = Rng::new(seed);
    let (told, answers) = channel();
    let mut bank = BankCluster::start(tellers, told)?;
    let (end, mut faults) = (Instant::now() + time, 0);
    while Instant::now() < end || faults < FAULTS_MIN || bank.commit_count() <= COMMITS_MIN {
        ensure!(Instant::now() < end + OVERTIME_MAX, "only {} commits", bank.commit_count());
        thread::sleep(Duration::from_millis(rng.between(100, 1_500)));
        match &mut bank.middleware {
            Some(services) if faults % 2 == 1 => {
                services.inject_fault(faults / 2, &mut bank.postgres, &mut rng)?
            }
            _ => bank.inject_fault(&mut rng)?,
        }
        faults += 1;
    }
    bank.tellers.iter().try_for_each(|teller| signal(teller, Signal::CONT))?;
    // Let the tellers run without faults for a while. All transfers from that period are required
    // to succeed eventually.
    thread::sleep(Duration::from_secs(1));
    let calm = Instant::now();
    bank.tellers.clear();
    let recovered = bank.middleware.as_ref().map_or_else(
        || bank.resolve_leftover_transfers(),
        |services| services.wait_until_resolved(RECOVERY_MAX),
    );
    let recovery = calm.elapsed();
    if let Err(error) = recovered {
        let waiting = "SELECT count(*), wait_event, left(query, 40) FROM pg_stat_activity \
            WHERE state <> 'idle' GROUP BY 2, 3";
        let waiting = bank.postgres.run_sql(waiting)?;
        let checked = bank.check_outcomes(&answers);
        bail!("{error}\nPostgreSQL's sessions:\n{waiting}\nthe databases: {checked:?}");
    }
    Ok(Report { faults, recovery, ..bank.check_outcomes(&answers)? })
}

impl BankCluster {
    fn start(
        kind: TellerProgram<'_>,
        status_sender: Sender<TransferStatus>,
    ) -> Result<BankCluster> {
        let mut postgres = DatabaseServer::new(Software::Postgres, &[])?;
        postgres.listen_at(free_port());
        postgres.start_again()?;
        let mariadb = DatabaseServer::start(Software::MariaDb, &[])?;
        let accounts = "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT NOT NULL)";
        let transfers = "CREATE TABLE transfers (name VARCHAR(60) PRIMARY KEY)";
        let rows: Vec<String> = (0..ACCOUNTS).map(|id| format!("({id}, 1000)")).collect();
        let rows = format!("INSERT INTO accounts VALUES {}", rows.join(","));
        for sql in [accounts, transfers, &rows] {
            postgres.run_sql(sql)?;
        }
        let all = [accounts, transfers, &rows].join("; ");
        mariadb.run_sql(&format!("CREATE DATABASE bank; USE bank; {all}"))?;
        let mut ensemble = Ensemble::new(
            &[ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE],
            config(),
        )?;
        ensemble.start_all()?;
        ensemble.wait_until_all_serve()?;
        let (tellers, program, services) = (Vec::new(), std::path::PathBuf::new(), None);
        let commits = Arc::default();
        let mut bank = BankCluster {
            postgres,
            mariadb,
            ensemble,
            tellers,
            program,
            middleware: services,
            status_sender,
            tellers_spawned: 0,
            commits,
        };
        match kind {
            TellerProgram::Rust(program) => program.clone_into(&mut bank.program),
            TellerProgram::Python => {
                bank.middleware = Some(PythonTellerServices::start(
                    &bank.connect_string(),
                    &bank.postgres,
                    &bank.mariadb,
                )?)
            }
        }
        for _ in 0..TELLERS {
            let teller = bank.spawn_teller()?;
            bank.tellers.push(teller);
        }
        Ok(bank)
    }

    fn commit_count(&self) -> usize {
        self.commits.load(Ordering::Relaxed)
    }

    fn connect_string(&self) -> String {
        let addresses = self.ensemble.addresses().into_iter().map(|address| address.to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    fn spawn_teller(&mut self) -> Result<KilledOnDrop> {
        self.tellers_spawned += 1;
        let mut teller = Command::new(&self.program);
        teller.args(["--teller", &self.tellers_spawned.to_string(), &self.connect_string()]);
        teller.args([
            self.postgres.connection_string("postgres"),
            self.mariadb.connection_string("bank"),
        ]);
        if let Some(services) = &self.middleware {
            teller = services.teller_command(self.tellers_spawned, &self.mariadb)?;
        }
        let mut teller = teller.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let lines = BufReader::new(teller.stdout.take().context("no output")?).lines();
        let (told, commits) = (self.status_sender.clone(), Arc::clone(&self.commits));
        thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                if let Some((transfer, outcome)) = line.split_once(' ') {
                    commits.fetch_add(usize::from(outcome == "committed"), Ordering::Relaxed);
                    let (transfer, outcome) = (transfer.to_owned(), outcome.to_owned());
                    let _ = told.send(TransferStatus { transfer, outcome });
                }
            }
        });
        Ok(KilledOnDrop(teller))
    }

    /// Kills or briefly pauses one process. The process is running again when this function
    /// returns. The exception is a paused teller: it stays paused until a later fault resumes or
    /// replaces it.
    fn inject_fault(&mut self, rng: &mut Rng) -> Result<()> {
        let teller = rng.below(TELLERS as u64) as usize;
        let member = rng.below(3) as usize;
        let a_while = Duration::from_millis(rng.between(10, 2_500));
        match rng.below(10) {
            0..=2 => {
                self.tellers[teller].kill()?;
                self.tellers[teller].wait()?;
                self.tellers[teller] = self.spawn_teller()?;
            }
            3 => signal(&self.tellers[teller], Signal::STOP)?,
            4 => signal(&self.tellers[teller], Signal::CONT)?,
            5 | 6 => {
                let is_postgres = rng.one_in(2);
                let server = if is_postgres { &mut self.postgres } else { &mut self.mariadb };
                server.kill()?;
                thread::sleep(a_while / 4);
                server.start_again()?;
            }
            7 => {
                let server = if rng.one_in(2) { &self.postgres } else { &self.mariadb };
                server.set_paused(true)?;
                thread::sleep(a_while);
                server.set_paused(false)?;
            }
            8 => {
                self.ensemble.kill(member)?;
                thread::sleep(a_while);
                self.ensemble.start(member)?;
            }
            _ => {
                self.ensemble.pause(member)?;
                thread::sleep(a_while);
                self.ensemble.resume(member)?;
            }
        }
        Ok(())
    }

    /// Starts one more coordinator to resolve the transactions that the tellers left behind.
    fn resolve_leftover_transfers(&self) -> Result<()> {
        let begun = Instant::now();
        Runtime::new()?.block_on(async {
            let bank = Postgres::new("bank", &self.postgres.connection_string("postgres"))?;
            let branch = MariaDb::new("branch", &self.mariadb.connection_string("bank"))?;
            let client = Client::builder(&self.connect_string()).session_timeout(SESSION_TIMEOUT);
            let setup = Coordinator::with(client).database(&bank).database(&branch);
            let coordinator = setup.sweep_every(None).start().await?;
            loop {
                let swept = coordinator.sweep().await;
                let survey = coordinator.survey().await;
                if survey
                    .as_ref()
                    .is_ok_and(|survey| survey.branches.is_empty() && survey.records.is_empty())
                {
                    let reports = survey.map_or_default(|survey| survey.reports);
                    ensure!(reports.is_empty(), "unexpected heuristic reports: {reports:?}");
                    return Ok(());
                }
                ensure!(begun.elapsed() < RECOVERY_MAX, "in doubt: {swept:?} {survey:?}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
    }

    /// Checks the reported outcomes against the databases.
    fn check_outcomes(self, answers: &Receiver<TransferStatus>) -> Result<Report> {
        let list = |text: String| text.lines().map(str::to_owned).collect::<BTreeSet<_>>();
        let here = list(self.postgres.run_sql("SELECT name FROM transfers")?);
        let there = list(self.mariadb.run_sql("USE bank; SELECT name FROM transfers")?);
        let kinds: BTreeSet<_> =
            here.iter().filter_map(|name| Some(name.split_once(':')?.1)).collect();
        ensure!(
            self.middleware.is_none() || kinds.len() == PYTHON_KINDS,
            "only {kinds:?} committed"
        );
        let prepared = [
            self.postgres.run_sql("SELECT gid FROM pg_prepared_xacts")?,
            self.mariadb.run_sql("XA RECOVER")?,
        ];
        ensure!(prepared.concat().is_empty(), "still prepared: {prepared:?}");
        let odd: Vec<&String> = here.symmetric_difference(&there).take(5).collect();
        ensure!(odd.is_empty(), "only one database has {odd:?}");
        let sum = "SELECT sum(balance) FROM accounts";
        let here_sum: i64 = self.postgres.run_sql(sum)?.parse()?;
        let there_sum: i64 = self.mariadb.run_sql(&format!("USE bank; {sum}"))?.parse()?;
        ensure!(here_sum + there_sum == 2 * 1_000 * ACCOUNTS, "{here_sum} + {there_sum}");
        drop(self); // also drops the last sender
        let mut report = Report::default();
        let mut begun = 0;
        for TransferStatus { transfer, outcome } in answers {
            let has_happened = here.contains(&transfer);
            match outcome.as_str() {
                "begins" => begun += 1,
                "committed" => {
                    ensure!(has_happened, "{transfer} was told to have committed, and has not");
                    report.committed += 1;
                }
                "aborted" => {
                    ensure!(
                        !has_happened,
                        "{transfer} was told to be rolled back, and has committed"
                    );
                    report.aborted += 1;
                }
                "unknown" => {}
                other => bail!("{transfer}: {other}"),
            }
        }
        report.unanswered = begun - report.committed - report.aborted;
        Ok(report)
    }
}

/// Transfers money in an endless loop and prints the outcome of each transfer.
///
/// # Errors
/// If the databases cannot be set up.
pub async fn run_teller(number: u64, servers: &str, postgres: &str, mariadb: &str) -> Result<()> {
    use mysql_async::prelude::Queryable;
    let bank = Postgres::new("bank", postgres)?;
    let branch = MariaDb::new("branch", mariadb)?;
    let client = Client::builder(servers).session_timeout(SESSION_TIMEOUT);
    let setup = Coordinator::with(client).database(&bank).database(&branch);
    let coordinator = setup.sweep_every(Some(Duration::from_secs(1))).start().await?;
    let mut rng = Rng::new(number);
    for count in 0..u64::MAX {
        let name = format!("{number}-{count}");
        println!("{name} begins");
        let (from, to) = (rng.below(ACCOUNTS as u64), rng.below(ACCOUNTS as u64));
        let amount = rng.between(1, 20);
        let work = async {
            let mut transfer = coordinator.begin(Duration::from_secs(3)).await?;
            let note = format!("INSERT INTO transfers VALUES ('{name}')");
            let here = transfer.on(&bank).await?;
            let take =
                format!("UPDATE accounts SET balance = balance - {amount} WHERE id = {from}");
            here.batch_execute(&format!("{take}; {note}")).await?;
            let there = transfer.on(&branch).await?;
            let give = format!("UPDATE accounts SET balance = balance + {amount} WHERE id = {to}");
            there.query_drop(give).await?;
            there.query_drop(note).await?;
            Ok::<_, anyhow::Error>(transfer.commit().await)
        };
        // The timeout is needed because a paused database blocks its clients.
        let outcome = match tokio::time::timeout(Duration::from_secs(20), work).await {
            Ok(Ok(Ok(_))) => "committed",
            Ok(Ok(Err(Error::Aborted(_)))) | Ok(Err(_)) => "aborted",
            Ok(Ok(Err(_))) | Err(_) => "unknown",
        };
        println!("{name} {outcome}");
        if outcome != "committed" {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    Ok(())
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { committed, aborted, unanswered, faults, recovery } = self;
        write!(
            f,
            "{committed} transfers, {aborted} rolled back, {unanswered} without an answer; "
        )?;
        write!(f, "{faults} faults; nothing in doubt {recovery:?} after the last one")
    }
}

const ACCOUNTS: i64 = 20;
/// The number of ways in which `teller.py` makes a transfer.
const PYTHON_KINDS: usize = 12;
const TELLERS: usize = 4;
/// The minimum number of faults, so that even a short run includes each kind of server fault.
const FAULTS_MIN: usize = 8;
/// A run is required to have more commits than this. A run with fewer would not test the commit
/// protocol enough.
pub const COMMITS_MIN: usize = 100;
/// How long a run may continue past its planned duration to reach the minimum numbers of faults and
/// commits.
const OVERTIME_MAX: Duration = Duration::from_secs(60);
/// The session timeout, after which other tellers finish a dead teller's transfers.
const SESSION_TIMEOUT: Duration = Duration::from_secs(4);
/// The time limit for recovery. Once a session has expired, no transaction may stay in doubt for
/// longer than a coordinator's recovery sweep takes.
const RECOVERY_MAX: Duration = Duration::from_secs(60);
