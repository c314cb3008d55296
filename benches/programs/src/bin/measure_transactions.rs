//! Measures the cost of the commit record in the ensemble. It runs transfers between PostgreSQL and
//! MariaDB, and compares them with the same work using only the databases' own prepare and commit.
//!
//! ```text
//! cargo run --release -p measurements --bin measure_transactions [-- SERVERS|- [CLIENTS|-
//! [apart]]]
//! ```
//! The program starts both databases with fsync enabled, and an ensemble of three servers if none
//! is given. It alternates between the commit methods, so that load on the machine affects all of
//! them equally. With the argument `apart`, the databases run on half of the cores and everything
//! else on the other half. As in production, clients then take no CPU time from the databases.

use mysql_async::prelude::Queryable;
use quorate_client::{Transaction, ZnodeMode};
use quorate_tx::{CommitCompletion, Coordinator, MariaDb, Postgres, Resource};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use test_env::databases::{DatabaseKind, DatabaseServer};
use tokio::task::JoinSet;
use tokio_postgres::NoTls;

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// How the work is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommitMethod {
    /// Without Quorate, one step after another. The outcome is lost if this process crashes.
    Alone,
    /// Like `Alone`, but each step runs in both databases concurrently.
    AloneAtOnce,
    Quorate,
}

struct Testbed {
    postgres: DatabaseServer,
    mariadb: DatabaseServer,
    coordinator: Coordinator,
    bank: Postgres,
    shop: MariaDb,
}

#[tokio::main]
async fn main() -> Outcome {
    let postgres = DatabaseServer::start(DatabaseKind::Postgres, &["-c", "fsync=on"])?;
    let mariadb = DatabaseServer::start(DatabaseKind::MariaDb, &["--innodb-flush-method=fsync"])?;
    let cores = std::thread::available_parallelism()?.get();
    if std::env::args().nth(3).is_some_and(|text| text == "apart") && cores > 1 {
        let theirs = format!("0-{}", cores / 2 - 1);
        postgres.pin_to_cores(&theirs)?;
        mariadb.pin_to_cores(&theirs)?;
        test_env::databases::pin_to_cores(
            std::process::id(),
            &format!("{}-{}", cores / 2, cores - 1),
        )?;
    }
    let table = "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT NOT NULL)";
    postgres.run_sql(table)?;
    postgres.run_sql("INSERT INTO accounts SELECT n, 0 FROM generate_series(0, 99) n")?;
    let rows: Vec<String> = (0..100).map(|row| format!("({row}, 0)")).collect();
    let rows = format!("INSERT INTO accounts VALUES {}", rows.join(","));
    mariadb.run_sql(&format!("CREATE DATABASE shop; USE shop; {table}; {rows}"))?;
    let bank = Postgres::new("bank", &postgres.connection_string("postgres"))?;
    let shop = MariaDb::new("shop", &mariadb.connection_string("shop"))?;
    let ensemble;
    let servers = match std::env::args().nth(1).filter(|servers| servers != "-") {
        Some(servers) => servers,
        None => {
            ensemble = quorate_test::Ensemble::start()?;
            ensemble.address().to_owned()
        }
    };
    let coordinator = Coordinator::at(&servers).database(&bank).database(&shop);
    let coordinator = coordinator.sweep_every(None).start().await?;
    let fixture = Arc::new(Testbed { postgres, mariadb, coordinator, bank, shop });
    let clients = std::env::args().nth(2).and_then(|text| text.parse().ok());
    for clients in clients.map_or(vec![1, 50], |clients| vec![clients]) {
        for round in 1..=ROUNDS {
            for method in [CommitMethod::Alone, CommitMethod::AloneAtOnce, CommitMethod::Quorate] {
                let (done, median) = measure(&fixture, method, clients).await?;
                println!(
                    "{clients} at once, round {round}: {method:?}: {done:.0}/s, median {median:?}"
                );
            }
        }
    }
    measure_recovery(&fixture, &servers, 100_000).await
}

/// Creates the records of `count` transactions, as if a process had crashed before it deleted any
/// of them. Then measures how long it takes to list and recover the transactions.
async fn measure_recovery(fixture: &Testbed, servers: &str, count: usize) -> Outcome {
    let client = quorate_client::Client::connect(servers).await?;
    let live =
        client.create("/quorate/tx/live/c-", "").mode(ZnodeMode::EphemeralSequential).await?;
    let epoch: u64 = live.path.rsplit('-').next().unwrap_or_default().parse()?;
    let directory = format!("/quorate/tx/log/{epoch}");
    client.create(&directory, "").await?;
    let (bank, shop) = (fixture.bank.identity().await?, fixture.shop.identity().await?);
    let record = format!("commit\n0 bank {bank}\n1 shop {shop}");
    for some in (0..count).collect::<Vec<_>>().chunks(500) {
        let all = some.iter().fold(Transaction::new(), |all, number| {
            all.create(&format!("{directory}/{number}"), record.clone(), ZnodeMode::Persistent)
        });
        client.multi(all).await?;
    }
    client.delete(&live.path, None).await?;
    let begun = Instant::now();
    let listed = fixture.coordinator.survey().await?.records.len();
    println!("{listed} open transactions are listed in {:?}", begun.elapsed());
    let begun = Instant::now();
    // The coordinator's background sweep may delete the records before this sweep does.
    let forgotten = fixture.coordinator.sweep().await?.forgotten;
    println!("{forgotten} are recovered in {:?}", begun.elapsed());
    let begun = Instant::now();
    for _ in 0..100 {
        fixture.coordinator.sweep().await?;
    }
    println!("a sweep that finds nothing takes {:?}", begun.elapsed() / 100);
    Ok(())
}

/// Runs transfers for [`TIME`], each client on its own account. Returns the transfers per second
/// and the median latency.
async fn measure(
    fixture: &Arc<Testbed>,
    method: CommitMethod,
    clients: u64,
) -> Result<(f64, Duration), Box<dyn std::error::Error + Send + Sync>> {
    let (mut tasks, is_over) = (JoinSet::new(), Arc::new(AtomicBool::new(false)));
    let number = Arc::new(AtomicU64::new(0));
    for client in 0..clients {
        let (fixture, is_over, number) =
            (Arc::clone(fixture), Arc::clone(&is_over), Arc::clone(&number));
        tasks.spawn(async move {
            let mut client = Client::open(&fixture, method, client).await?;
            let mut times = Vec::new();
            while !is_over.load(Ordering::Relaxed) {
                let begun = Instant::now();
                client.transfer(&fixture, number.fetch_add(1, Ordering::Relaxed)).await?;
                times.push(begun.elapsed());
            }
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(times)
        });
    }
    tokio::time::sleep(WARM_UP).await;
    let (begun, before) = (Instant::now(), number.load(Ordering::Relaxed));
    tokio::time::sleep(TIME).await;
    let done = (number.load(Ordering::Relaxed) - before) as f64 / begun.elapsed().as_secs_f64();
    is_over.store(true, Ordering::Relaxed);
    let mut times = Vec::new();
    while let Some(some) = tasks.join_next().await {
        times.extend(some??);
    }
    times.sort();
    Ok((done, times[times.len() / 2]))
}

struct Client {
    row: u64,
    way: CommitMethod,
    /// Direct database connections, for the methods without Quorate.
    own: Option<(tokio_postgres::Client, mysql_async::Conn)>,
}

impl Client {
    async fn open(
        fixture: &Testbed,
        method: CommitMethod,
        row: u64,
    ) -> Result<Client, Box<dyn std::error::Error + Send + Sync>> {
        let own = if method == CommitMethod::Quorate {
            None
        } else {
            let parameters = fixture.postgres.connection_string("postgres");
            let (client, connection) = tokio_postgres::connect(&parameters, NoTls).await?;
            tokio::spawn(connection);
            Some((
                client,
                mysql_async::Conn::from_url(fixture.mariadb.connection_string("shop")).await?,
            ))
        };
        Ok(Client { row, way: method, own })
    }

    async fn transfer(&mut self, fixture: &Testbed, number: u64) -> Outcome {
        let row = self.row;
        let take = format!("UPDATE accounts SET balance = balance - 1 WHERE id = {row}");
        let give = format!("UPDATE accounts SET balance = balance + 1 WHERE id = {row}");
        let Some((bank, shop)) = &mut self.own else {
            let mut transfer = fixture.coordinator.begin(Duration::from_secs(30)).await?;
            transfer.on(&fixture.bank).await?.batch_execute(&take).await?;
            transfer.on(&fixture.shop).await?.query_drop(give).await?;
            return match transfer.commit().await? {
                CommitCompletion::Everywhere => Ok(()),
                CommitCompletion::BeingFinished => Err("a database is away".into()),
            };
        };
        let name = format!("'{:?}-{number}'", self.way);
        bank.batch_execute("BEGIN").await?;
        bank.batch_execute(&take).await?;
        shop.query_drop(format!("XA START {name}")).await?;
        shop.query_drop(give).await?;
        shop.query_drop(format!("XA END {name}")).await?;
        let prepare = format!("PREPARE TRANSACTION {name}");
        let commit = format!("COMMIT PREPARED {name}");
        let prepare = bank.batch_execute(&prepare);
        let xa_prepare = shop.query_drop(format!("XA PREPARE {name}"));
        if self.way == CommitMethod::Alone {
            prepare.await?;
            xa_prepare.await?;
            bank.batch_execute(&commit).await?;
            shop.query_drop(format!("XA COMMIT {name}")).await?;
        } else {
            let (one, other) = tokio::join!(prepare, xa_prepare);
            one?;
            other?;
            let commit = bank.batch_execute(&commit);
            let xa_commit = shop.query_drop(format!("XA COMMIT {name}"));
            let (one, other) = tokio::join!(commit, xa_commit);
            one?;
            other?;
        }
        Ok(())
    }
}

const ROUNDS: u32 = 5;
const WARM_UP: Duration = Duration::from_millis(300);
const TIME: Duration = Duration::from_secs(2);
