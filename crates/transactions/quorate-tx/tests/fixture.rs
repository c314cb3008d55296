//! The test fixture: a bank in PostgreSQL, a shop in MariaDB, and an ensemble.

use mysql_async::prelude::Queryable;
use quorate_client::Client;
use quorate_tx::{Coordinator, CoordinatorBuilder, Error, MariaDb, Postgres, Transaction};
use std::time::{Duration, Instant};
use test_env::databases::{DatabaseKind, DatabaseServer};
use test_env::free_port;
use tokio_postgres::NoTls;

pub(crate) struct Fixture {
    pub(crate) ensemble: quorate_test::Server,
    pub(crate) postgres: DatabaseServer,
    pub(crate) mariadb: DatabaseServer,
    pub(crate) bank: Postgres,
    pub(crate) shop: MariaDb,
}

pub(crate) const TIME: Duration = Duration::from_secs(20);

impl Fixture {
    pub(crate) fn open() -> Fixture {
        Fixture::with_shop(DatabaseKind::MariaDb, &[])
    }

    /// The fixture, and a process that uses it.
    pub(crate) async fn started() -> (Fixture, Coordinator) {
        let fixture = Fixture::open();
        let coordinator = fixture.setup().start().await.unwrap();
        (fixture, coordinator)
    }

    pub(crate) fn with_shop(kind: DatabaseKind, settings: &[&str]) -> Fixture {
        let mut postgres = DatabaseServer::new(DatabaseKind::Postgres, &[]).unwrap();
        postgres.listen_at(free_port());
        postgres.start_again().unwrap();
        let mariadb = DatabaseServer::start(kind, settings).unwrap();
        let table = "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT NOT NULL)";
        let rows = "INSERT INTO accounts VALUES (1, 100), (2, 100)";
        postgres.run_sql(table).unwrap();
        postgres.run_sql(rows).unwrap();
        mariadb.run_sql(&format!("CREATE DATABASE shop; USE shop; {table}; {rows}")).unwrap();
        Fixture {
            ensemble: quorate_test::Server::start().unwrap(),
            bank: Postgres::new("bank", &postgres.connection_string("postgres")).unwrap(),
            shop: MariaDb::new("shop", &mariadb.connection_string("shop")).unwrap(),
            postgres,
            mariadb,
        }
    }

    /// The setup of a process that uses both databases. It sweeps only when the test calls for it.
    pub(crate) fn setup(&self) -> CoordinatorBuilder {
        let client = Client::builder(self.ensemble.address()).session_timeout(TIME);
        Coordinator::with(client).database(&self.bank).database(&self.shop).sweep_every(None)
    }

    /// A connection to the bank, outside of the coordinator's pool.
    pub(crate) async fn connect_to_bank(&self) -> tokio_postgres::Client {
        let parameters = self.postgres.connection_string("postgres");
        let (client, connection) = tokio_postgres::connect(&parameters, NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    }

    /// The balances of the account with this id, at the bank and at the shop.
    pub(crate) fn balances(&self, id: u32) -> (i64, i64) {
        let sql = format!("SELECT balance FROM accounts WHERE id = {id}");
        let bank = self.postgres.run_sql(&sql).unwrap();
        let shop = self.mariadb.run_sql(&format!("USE shop; {sql}")).unwrap();
        (bank.parse().unwrap(), shop.parse().unwrap())
    }

    /// The total number of prepared transactions in both databases.
    pub(crate) fn prepared(&self) -> usize {
        let bank = self.postgres.run_sql("SELECT gid FROM pg_prepared_xacts").unwrap();
        let shop = self.mariadb.run_sql("XA RECOVER").unwrap();
        bank.lines().count() + shop.lines().count()
    }
}

/// Moves money from the bank to the shop, and does not commit it.
pub(crate) async fn transfer(
    fixture: &Fixture,
    coordinator: &Coordinator,
    amount: i32,
) -> Result<Transaction, Error> {
    let mut transfer = coordinator.begin(TIME).await?;
    let sql = format!("UPDATE accounts SET balance = balance - {amount} WHERE id = 1");
    transfer.on(&fixture.bank).await?.execute(&sql, &[]).await.unwrap();
    let sql = format!("UPDATE accounts SET balance = balance + {amount} WHERE id = 1");
    transfer.on(&fixture.shop).await?.query_drop(sql).await.unwrap();
    Ok(transfer)
}

/// Waits until `holds` returns true.
pub(crate) async fn soon(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < TIME, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// The children of a node, or none if it is missing.
pub(crate) async fn children(fixture: &Fixture, path: &str) -> Vec<String> {
    let client = Client::connect(fixture.ensemble.address()).await.unwrap();
    let children = client.children(path).await.unwrap_or_default();
    client.close().await;
    children
}
