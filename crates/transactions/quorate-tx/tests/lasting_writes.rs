//! Work that no rollback undoes is reported, on the coordinator's connections and the program's.

use crate::fixture::{Fixture, TIME, soon, transfer};
use crate::programs::deadlock;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use quorate_tx::{AbortCause, Coordinator, Error, Postgres, Transaction};
use test_env::databases::{DatabaseKind, PgBouncer};
use test_env::free_port;

const TAKE: &str = "UPDATE accounts SET balance = balance - 1 WHERE id = 1";
const LOG: &str = "INSERT INTO log VALUES (1)";
const CREATE_LOG: &str = "CREATE TABLE shop.log (id INT) ENGINE = MyISAM";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    Commit,
    RollBack,
    /// The shop's branch is prepared, and the bank's cannot be.
    FailedCommit,
}

/// Runs `sql` in the shop. Returns `Ok` if the transaction has ended as planned, and in full.
async fn run_in_shop(
    (fixture, coordinator): (&Fixture, &Coordinator),
    (sql, ending): (&str, Ending),
    own: Option<Conn>,
) -> Result<(), Error> {
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let bank = transaction.on(&fixture.bank).await.unwrap();
    bank.batch_execute(TAKE).await.unwrap();
    if ending == Ending::FailedCommit {
        bank.batch_execute("CREATE TEMPORARY TABLE cannot_be_prepared ()").await.unwrap();
    }
    if let Some(connection) = own {
        let mut shop = transaction.enlist(&fixture.shop, connection).await.unwrap();
        let _ = shop.query_drop(sql).await;
        if ending != Ending::RollBack {
            shop.prepare_branch().await.unwrap();
        }
    } else {
        let _ = transaction.on(&fixture.shop).await.unwrap().query_drop(sql).await;
    }
    match ending {
        Ending::Commit => transaction.commit().await.map(drop),
        Ending::RollBack => transaction.roll_back().await,
        Ending::FailedCommit => {
            let error = transaction.commit().await.unwrap_err();
            let is_rolled_back = matches!(error, Error::Aborted(AbortCause::Database { .. }));
            if is_rolled_back { Ok(()) } else { Err(error) }
        }
    }
}

async fn writes_to_myisam_are_reported(kind: DatabaseKind) {
    let fixture = Fixture::with_shop(kind, &[]);
    let coordinator = fixture.setup().start().await.unwrap();
    let check = async |sql: &str, ending: Ending, is_reported: bool| {
        let own = Conn::from_url(fixture.mariadb.connection_string("shop")).await.unwrap();
        for own in [None, Some(own)] {
            let case = format!("{sql}, {ending:?}, enlisted: {}", own.is_some());
            let found = run_in_shop((&fixture, &coordinator), (sql, ending), own).await;
            let expected = Error::PartlyCommitted { database: "shop".to_owned() };
            assert_eq!(found.err(), is_reported.then_some(expected), "{case}");
        }
    };
    check("KILL CONNECTION_ID()", Ending::RollBack, false).await;
    // A rollback reports even a table that no sweep has seen yet.
    fixture.mariadb.run_sql(CREATE_LOG).unwrap();
    check(LOG, Ending::RollBack, true).await;
    check("DO 0", Ending::RollBack, false).await;
    coordinator.sweep().await.unwrap();
    for ending in [Ending::RollBack, Ending::FailedCommit, Ending::Commit] {
        check(LOG, ending, ending != Ending::Commit).await;
        check(TAKE, ending, false).await;
    }
    check(&format!("{LOG}; KILL CONNECTION_ID()"), Ending::RollBack, true).await;
    assert_eq!(fixture.mariadb.run_sql("SELECT count(*) FROM shop.log").unwrap(), "10");
    assert_eq!(fixture.balances(1), (96, 98));

    // The victim of a deadlock can be retried.
    let mut victim = coordinator.begin(TIME).await.unwrap();
    deadlock(&fixture, &mut **victim.on(&fixture.shop).await.unwrap()).await;
    assert_eq!(victim.roll_back().await, Ok(()));
    soon("no branch is left", async || fixture.prepared() == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn mariadb_reports_writes_to_myisam() {
    writes_to_myisam_are_reported(DatabaseKind::MariaDb).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases, MySQL; slow"]
async fn mysql_reports_writes_to_myisam() {
    writes_to_myisam_are_reported(DatabaseKind::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn writes_after_the_programs_rollback_are_reported() {
    let (mut fixture, port) = (Fixture::open(), free_port());
    let _bouncer = PgBouncer::start(&fixture.postgres, port).unwrap();
    let parameters = format!("host=127.0.0.1 port={port} user=postgres dbname=postgres");
    fixture.bank = Postgres::new("bank", &parameters).unwrap();
    let coordinator = fixture.setup().start().await.unwrap();
    let ended = |name: &str| Some(Error::BranchEnded { database: name.to_owned() });
    let escape = format!("ROLLBACK; {TAKE}");
    for commits in [false, true] {
        let end = async |transaction: Transaction| match commits {
            true => transaction.commit().await.err(),
            false => transaction.roll_back().await.err(),
        };
        let mut pooled = transfer(&fixture, &coordinator, 10).await.unwrap();
        pooled.on(&fixture.bank).await.unwrap().batch_execute(&escape).await.unwrap();
        assert_eq!(end(pooled).await, ended("bank"));

        let mut enlisted = coordinator.begin(TIME).await.unwrap();
        let bank = enlisted.enlist(&fixture.bank, fixture.connect_to_bank().await).await.unwrap();
        bank.batch_execute(&escape).await.unwrap();
        drop(bank);
        assert_eq!(end(enlisted).await, ended("bank"));

        let mut reading = coordinator.begin(TIME).await.unwrap();
        reading.on(&fixture.shop.reading()).await.unwrap().query_drop(&escape).await.unwrap();
        assert_eq!(end(reading).await, ended("shop"));
    }
    assert_eq!(fixture.balances(1), (96, 98));
    let mut failed = transfer(&fixture, &coordinator, 10).await.unwrap();
    failed.on(&fixture.bank).await.unwrap().batch_execute("SELECT nonsense").await.unwrap_err();
    assert_eq!(failed.roll_back().await, Ok(()));
}
