//! Programs that enlist their own connections. Each pool has a single connection, so whatever a
//! program leaves on it would reach the next one.

use crate::fixture::{Fixture, TIME, soon};
use quorate_tx::{Enlisted, Error, MariaDb, MutableConnection, OwnConnection, Postgres};

const TAKE: &str = "UPDATE accounts SET balance = balance - 1 WHERE id = 1";
const GIVE: &str = "UPDATE accounts SET balance = balance + 1 WHERE id = 1";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    Commit,
    RollBack,
    /// The program commits without `prepare_branch`.
    Unprepared,
    Drop,
}

/// Runs every pair of a stray statement and an ending. The programs ignore all errors.
async fn run_programs<B, S>(
    fixture: &Fixture,
    bank: impl AsyncFn() -> B,
    run: impl AsyncFn(&mut Enlisted<B>, &str) -> bool,
    shop: impl AsyncFn() -> S,
) where
    B: OwnConnection<Database = Postgres> + 'static,
    S: MutableConnection<Database = MariaDb> + 'static,
{
    let (coordinator, mut moved) = (fixture.setup().start().await.unwrap(), 0);
    for stray in ["COMMIT", "ROLLBACK", "SELECT nonsense", "BEGIN; SELECT 1; COMMIT", "SELECT 1"] {
        for ending in [Ending::Drop, Ending::Unprepared, Ending::RollBack, Ending::Commit] {
            let mut transaction = coordinator.begin(TIME).await.unwrap();
            let mut bank = transaction.enlist(&fixture.bank, bank().await).await.unwrap();
            let mut shop = transaction.enlist(&fixture.shop, shop().await).await.unwrap();
            assert!(run(&mut bank, TAKE).await);
            shop.run_sql(GIVE).await.unwrap();
            let _ = (run(&mut bank, stray).await, shop.run_sql(stray).await);
            if matches!(ending, Ending::Commit | Ending::RollBack) {
                let has_ended =
                    matches!(bank.prepare_branch().await, Err(Error::BranchEnded { .. }));
                assert_eq!(has_ended, !stray.starts_with("SELECT"), "{stray}");
                assert!(shop.prepare_branch().await.is_ok());
            }
            let commits = (stray, ending) == ("SELECT 1", Ending::Commit);
            match ending {
                Ending::Commit | Ending::Unprepared => {
                    assert_eq!(transaction.commit().await.is_ok(), commits, "{stray} {ending:?}")
                }
                Ending::RollBack => {
                    let is_undone = transaction.roll_back().await.is_ok();
                    assert_eq!(is_undone, stray.starts_with("SELECT"), "{stray}");
                }
                Ending::Drop => drop(transaction),
            }
            moved += i64::from(commits);
            assert_eq!(fixture.balances(1), (100 - moved, 100 + moved), "{stray} {ending:?}");
        }
    }
    soon("no branch is left", async || fixture.prepared() == 0).await;
}

async fn connect_to_shop(fixture: &Fixture) -> mysql_async::Conn {
    mysql_async::Conn::from_url(fixture.mariadb.connection_string("shop")).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn plain_connections() {
    let fixture = Fixture::open();
    let (bank, shop) =
        (async || fixture.connect_to_bank().await, async || connect_to_shop(&fixture).await);
    run_programs(&fixture, bank, async |on, sql| on.batch_execute(sql).await.is_ok(), shop).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_cancelled_prepare_is_rolled_back_without_a_sweep() {
    let (fixture, coordinator) = Fixture::started().await;
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let bank = transaction.enlist(&fixture.bank, fixture.connect_to_bank().await).await.unwrap();
    bank.batch_execute(TAKE).await.unwrap();
    // The PREPARE queues behind this statement, until the transaction has ended.
    let blocker = fixture.connect_to_bank().await;
    blocker.batch_execute("SELECT pg_advisory_lock(1)").await.unwrap();
    let blocked = bank.batch_execute("SELECT pg_advisory_xact_lock(1)");
    assert!(tokio::time::timeout(TIME / 1_000, blocked).await.is_err());
    assert!(tokio::time::timeout(TIME / 1_000, bank.prepare_branch()).await.is_err());
    assert!(matches!(transaction.commit().await, Err(Error::Aborted(_))));
    let sql = format!("SELECT pg_advisory_unlock(1); SET lock_timeout = '20s'; {GIVE}");
    blocker.batch_execute(&sql).await.unwrap();
    assert_eq!(fixture.balances(1).0, 101);
}

#[cfg(feature = "deadpool-postgres")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn deadpool_connections() {
    let fixture = Fixture::open();
    let config = fixture.postgres.connection_string("postgres").parse().unwrap();
    let manager = deadpool_postgres::Manager::new(config, tokio_postgres::NoTls);
    let pool = deadpool_postgres::Pool::builder(manager).max_size(1).build().unwrap();
    let (bank, shop) =
        (async || pool.get().await.unwrap(), async || connect_to_shop(&fixture).await);
    run_programs(&fixture, bank, async |on, sql| on.batch_execute(sql).await.is_ok(), shop).await;
}

#[cfg(feature = "bb8")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn bb8_connections() {
    let fixture = Fixture::open();
    let config = fixture.postgres.connection_string("postgres").parse().unwrap();
    let manager = bb8_postgres::PostgresConnectionManager::new(config, tokio_postgres::NoTls);
    let pool = bb8::Pool::builder().max_size(1).build(manager).await.unwrap();
    let (bank, shop) =
        (async || pool.get_owned().await.unwrap(), async || connect_to_shop(&fixture).await);
    run_programs(&fixture, bank, async |on, sql| on.batch_execute(sql).await.is_ok(), shop).await;
}

#[cfg(all(feature = "sqlx-postgres", feature = "sqlx-mysql"))]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn sqlx_connections() {
    use sqlx::{Acquire, MySql, pool::PoolOptions};
    let fixture = Fixture::open();
    let port = fixture.postgres.run_sql("SHOW port").unwrap();
    let url = format!("postgres://postgres@127.0.0.1:{port}/postgres");
    let bank_pool =
        PoolOptions::<sqlx::Postgres>::new().max_connections(1).connect(&url).await.unwrap();
    let url = fixture.mariadb.connection_string("shop");
    let shop_pool = PoolOptions::<MySql>::new().max_connections(1).connect(&url).await.unwrap();
    let (bank, shop) =
        (async || bank_pool.begin().await.unwrap(), async || shop_pool.acquire().await.unwrap());
    run_programs(&fixture, bank, async |on, sql| on.run_sql(sql).await.is_ok(), shop).await;

    // A function's own transaction is a savepoint, and the future can move to another thread.
    let (coordinator, bank) = (fixture.setup().start().await.unwrap(), fixture.bank.clone());
    crate::manual::sqlx_example(coordinator.clone(), bank.clone(), bank_pool.clone())
        .await
        .unwrap();
    let program = async move {
        let mut transfer = coordinator.begin(TIME).await?;
        let mut debit = transfer.enlist(&bank, bank_pool.begin().await?).await?;
        sqlx::query(TAKE).execute(&mut **debit).await?;
        for commits in [false, true] {
            let mut nested = debit.begin().await?;
            sqlx::query(TAKE).execute(&mut *nested).await?;
            if commits {
                nested.commit().await?;
            }
        }
        debit.prepare_branch().await?;
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>(transfer.commit().await?)
    };
    tokio::spawn(program).await.unwrap().unwrap();
    assert_eq!(fixture.balances(1).0, 87);
}
