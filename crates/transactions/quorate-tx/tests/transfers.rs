//! Transactions without crashes.

use crate::fixture::{Fixture, TIME, children, soon, transfer};
use crate::witness::MockResource;
use mysql_async::prelude::Queryable;
use quorate_tx::{AbortCause, CommitCompletion, Error, MariaDb, Postgres, ResourceFailure};
use test_env::databases::{DatabaseKind, DatabaseServer};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn transfer_is_atomic() {
    let (fixture, coordinator) = Fixture::started().await;
    let moved = transfer(&fixture, &coordinator, 10).await.unwrap();
    assert_eq!(moved.commit().await, Ok(CommitCompletion::Everywhere));
    assert_eq!(fixture.balances(1), (90, 110));

    // One transaction is dropped, one is rolled back, and one misses its deadline.
    drop(transfer(&fixture, &coordinator, 10).await.unwrap());
    transfer(&fixture, &coordinator, 10).await.unwrap().roll_back().await.unwrap();
    let mut late = coordinator.begin(std::time::Duration::from_millis(300)).await.unwrap();
    late.on(&fixture.bank).await.unwrap().execute("DELETE FROM accounts", &[]).await.unwrap();
    late.on(&fixture.shop).await.unwrap().query_drop("DELETE FROM accounts").await.unwrap();
    tokio::time::sleep(std::time::Duration::from_millis(320)).await;
    let result = late.commit().await;
    assert!(matches!(result, Err(Error::Aborted(_))), "{result:?}");
    assert_eq!(fixture.balances(1), (90, 110));
    assert_eq!(fixture.prepared(), 0);

    // The ensemble keeps no record of a finished transaction.
    let log = children(&fixture, "/quorate/tx/log").await;
    let directory = format!("/quorate/tx/log/{}", log[0]);
    soon("the record goes", async || children(&fixture, &directory).await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn one_failed_branch_rolls_back_all() {
    let (fixture, coordinator) = Fixture::started().await;
    // A statement fails, and the client ignores the error.
    let mut careless = transfer(&fixture, &coordinator, 10).await.unwrap();
    let bank = careless.on(&fixture.bank).await.unwrap();
    assert!(bank.execute("SELECT 1/0", &[]).await.is_err());
    let Err(Error::Aborted(AbortCause::Database { database, failure })) = careless.commit().await
    else {
        panic!("it must not commit")
    };
    assert_eq!(database, "bank");
    assert!(failure.to_string().contains("current transaction is aborted"), "{failure}");
    assert_eq!(fixture.balances(1), (100, 100));

    // PostgreSQL cannot prepare a transaction that uses a temporary table.
    let mut odd = transfer(&fixture, &coordinator, 10).await.unwrap();
    let bank = odd.on(&fixture.bank).await.unwrap();
    bank.execute("CREATE TEMP TABLE t (n INT)", &[]).await.unwrap();
    let refused = odd.commit().await.unwrap_err();
    assert!(refused.to_string().contains("temporary"), "{refused}");

    // A custom resource type.
    let resource = MockResource::default();
    let mut more = transfer(&fixture, &coordinator, 10).await.unwrap();
    *more.on(&resource).await.unwrap() -= 1;
    let failure = ResourceFailure::Refused("it only grows".to_owned());
    let why = AbortCause::Database { database: "witness".to_owned(), failure };
    assert_eq!(more.commit().await, Err(Error::Aborted(why)));
    let mut more = transfer(&fixture, &coordinator, 10).await.unwrap();
    *more.on(&resource).await.unwrap() += 5;
    assert_eq!(more.commit().await, Ok(CommitCompletion::Everywhere));
    assert_eq!((fixture.balances(1), *resource.total.lock().unwrap()), ((90, 110), 5));
    assert_eq!(fixture.prepared(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn reading_and_one_database_need_no_record() {
    let (fixture, coordinator) = Fixture::started().await;
    // The ensemble is unreachable from here on, so nothing can be recorded.
    fixture.ensemble.network().refuse(true);
    fixture.ensemble.network().cut();
    let read = async || {
        let mut read = coordinator.begin(TIME).await.unwrap();
        let bank = read.on(&fixture.bank).await.unwrap();
        let sql = "SELECT sum(balance)::int FROM accounts";
        let bank: i32 = bank.query_one(sql, &[]).await.unwrap().get(0);
        let shop = read.on(&fixture.shop.reading()).await.unwrap();
        let sql = "SELECT CAST(sum(balance) AS SIGNED) FROM accounts";
        let shop: i32 = shop.query_first(sql).await.unwrap().unwrap();
        (read, bank + shop)
    };
    let (reading, sum) = read().await;
    assert_eq!((reading.commit().await, sum), (Ok(CommitCompletion::Everywhere), 400));
    let (mut writing, _) = read().await;
    let bank = writing.on(&fixture.bank).await.unwrap();
    bank.execute("UPDATE accounts SET balance = 0 WHERE id = 2", &[]).await.unwrap();
    assert_eq!(writing.commit().await, Ok(CommitCompletion::Everywhere));
    assert_eq!(fixture.balances(2), (0, 100));
}

#[test]
fn invalid_url_error_names_the_database_and_hides_the_password() {
    let url = "postgres://app:s3cret@db/bank?sslrootcert=/nowhere.pem";
    for url in [url, "host=db port=x password=s3cret"] {
        let error = Postgres::new("bank", url).unwrap_err().to_string();
        assert!(error.starts_with("bank: ") && !error.contains("s3cret"), "{error}");
    }
    let error = MariaDb::new("shop", "mysql://app:s3cret@db:x/shop").unwrap_err().to_string();
    assert!(error.starts_with("shop: ") && !error.contains("s3cret"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn database_errors_name_the_database() {
    let (fixture, coordinator) = Fixture::started().await;
    let parameters = fixture.postgres.connection_string("nowhere");
    let nowhere = Postgres::new("nowhere", &format!("{parameters} password=s3cret")).unwrap();
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let error = transaction.on(&nowhere).await.unwrap_err().to_string();
    assert!(error.contains("nowhere: ") && error.contains("does not exist"), "{error}");
    assert!(!error.contains("s3cret"), "{error}");

    // PostgreSQL's default setting.
    let plain =
        DatabaseServer::start(DatabaseKind::Postgres, &["-c", "max_prepared_transactions=0"])
            .unwrap();
    plain.run_sql("CREATE TABLE notes (n INT)").unwrap();
    let plain =
        Postgres::new("plain", &plain.connection_string("postgres")).map(|one| (one, plain));
    let (plain, _server) = plain.unwrap();
    let mut transfer = transfer(&fixture, &coordinator, 10).await.unwrap();
    let notes = transfer.on(&plain).await.unwrap();
    notes.execute("INSERT INTO notes VALUES (1)", &[]).await.unwrap();
    let error = transfer.commit().await.unwrap_err().to_string();
    assert!(error.contains("plain: prepared transactions are disabled"), "{error}");
    assert_eq!((fixture.prepared(), fixture.balances(1)), (0, (100, 100)));
    let warnings = coordinator.survey().await.unwrap().warnings;
    assert!(warnings.iter().any(|line| line.contains("max_prepared_transactions")), "{warnings:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn an_asynchronous_standby_is_reported() {
    let (_fixture, coordinator) = Fixture::started().await;
    let server = DatabaseServer::start(DatabaseKind::Postgres, &[]).unwrap();
    coordinator.add(&Postgres::new("copied", &server.connection_string("postgres")).unwrap());
    let is_reported = async || {
        let warnings = coordinator.survey().await.unwrap().warnings;
        warnings.iter().any(|line| line.starts_with("copied: replication is asynchronous"))
    };
    assert!(!is_reported().await);
    let _standby = server.start_standby(test_env::free_port(), &[]).unwrap();
    soon("the standby is reported", is_reported).await;
    server.run_sql("ALTER SYSTEM SET synchronous_standby_names = '*'").unwrap();
    server.run_sql("SELECT pg_reload_conf()").unwrap();
    soon("the warning ends", async || !is_reported().await).await;
}
