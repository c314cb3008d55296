//! Branches that clients prepare on their own connections, in MariaDB and MySQL.

use crate::fixture::{Fixture, TIME, soon, transfer};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use quorate_tx::{
    BranchStatements, ClientRunDatabase, CommitCompletion, Coordinator, MariaDb, Outcome, Resource,
    TransactionOwner,
};
use quorate_tx::{Transaction, parse_id};
use test_env::databases::DatabaseKind;
use tokio::task::JoinSet;

async fn lend(transaction: &mut Transaction, shop: &MariaDb) -> BranchStatements {
    ClientRunDatabase::<MariaDb>::statements(
        transaction.on(&ClientRunDatabase(shop.clone())).await.unwrap(),
        TIME,
    )
}

async fn run(conn: &mut Conn, statements: &[String]) {
    for statement in statements {
        conn.query_drop(statement).await.unwrap_or_else(|error| panic!("{statement}: {error}"));
    }
}

async fn prepare(conn: &mut Conn, sql: &BranchStatements, work: &str) {
    run(conn, &[&sql.begin[..], &[work.to_owned()], &sql.prepare].concat()).await;
}

/// Each client closes its connection while the coordinator commits.
async fn close_then_commit(count: usize) {
    const CLIENTS: usize = 8;
    let fixture = Fixture::with_shop(DatabaseKind::MariaDb, &["--log-bin", "--server-id=1"]);
    fixture.mariadb.run_sql("CREATE TABLE shop.orders (id INT PRIMARY KEY)").unwrap();
    let (coordinator, mut clients) = (fixture.setup().start().await.unwrap(), JoinSet::new());
    for client in 0..CLIENTS {
        let (coordinator, shop, url) =
            (coordinator.clone(), fixture.shop.clone(), fixture.mariadb.connection_string("shop"));
        clients.spawn(async move {
            for order in (client..count).step_by(CLIENTS) {
                let mut conn = Conn::from_url(&url).await.unwrap();
                let mut transaction = coordinator.begin(TIME).await.unwrap();
                let sql = lend(&mut transaction, &shop).await;
                prepare(&mut conn, &sql, &format!("INSERT INTO orders VALUES ({order})")).await;
                let id = transaction.id();
                let (_, progress) = tokio::join!(conn.disconnect(), transaction.commit());
                progress.unwrap();
                coordinator.wait_until_finished(&id).await;
            }
        });
    }
    clients.join_all().await;
    assert_eq!(
        fixture.mariadb.run_sql("SELECT count(*) FROM shop.orders").unwrap(),
        count.to_string()
    );
    assert_eq!(coordinator.survey().await.unwrap().reports.len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_commit_while_the_connection_closes_is_not_lost() {
    close_then_commit(500).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases; slow"]
async fn none_of_100_000_commits_while_the_connection_closes_is_lost() {
    close_then_commit(100_000).await;
}

const GIVE: &str = "UPDATE accounts SET balance = balance + 1 WHERE id = 1";

async fn a_commit_waits_for_the_primary_and_the_lock(
    fixture: &Fixture,
    coordinator: &Coordinator,
    conn: &mut Conn,
) {
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let sql = lend(&mut transaction, &fixture.shop).await;
    let branch = transaction.on(&ClientRunDatabase(fixture.shop.clone())).await.unwrap().clone();
    prepare(conn, &sql, GIVE).await;
    for (obstacle, removal) in [
        ("SET GLOBAL read_only = 1".to_owned(), "SET GLOBAL read_only = 0"),
        (format!("DO GET_LOCK('{branch}', 0)"), "DO RELEASE_ALL_LOCKS()"),
    ] {
        conn.query_drop(&obstacle).await.unwrap();
        let result = fixture.shop.finish(None, &branch, Outcome::Commit).await;
        assert!(result.is_err(), "{obstacle}");
        assert_eq!(fixture.prepared(), 1, "{obstacle}");
        conn.query_drop(removal).await.unwrap();
    }
    transaction.roll_back().await.unwrap();
}

async fn statements_work(fixture: &Fixture, coordinator: &Coordinator) {
    let mut conn = Conn::from_url(fixture.mariadb.connection_string("shop")).await.unwrap();
    let limit =
        async |conn: &mut Conn| conn.query_first::<u64, _>("SELECT @@wait_timeout").await.unwrap();
    let before = (fixture.balances(1).1, limit(&mut conn).await);

    // The coordinator commits while the connection is open, and `roll_back` cannot prevent it.
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let sql = lend(&mut transaction, &fixture.shop).await;
    prepare(&mut conn, &sql, GIVE).await;
    run(&mut conn, &sql.roll_back).await;
    assert_eq!(transaction.commit().await, Ok(CommitCompletion::Everywhere));

    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let sql = lend(&mut transaction, &fixture.shop).await;
    run(&mut conn, &[&sql.begin[..], &[GIVE.to_owned()], &sql.abandon].concat()).await;
    assert!(transaction.commit().await.is_err());
    assert_eq!((fixture.balances(1).1 - 1, limit(&mut conn).await), before);

    a_commit_waits_for_the_primary_and_the_lock(fixture, coordinator, &mut conn).await;
    crate::programs::roll_back_leaves_no_locks(fixture, coordinator).await;

    // A client is disconnected only if it is still working on its branch.
    for has_left in [true, false] {
        let mut transaction = coordinator.begin(TIME).await.unwrap();
        let branch =
            transaction.on(&ClientRunDatabase(fixture.shop.clone())).await.unwrap().clone();
        let sql = ClientRunDatabase::<MariaDb>::statements(&branch, TIME);
        run(&mut conn, &sql.begin).await;
        if has_left {
            run(&mut conn, &[sql.prepare[0].clone(), sql.prepare[0].replace("END", "ROLLBACK")])
                .await;
        }
        fixture.shop.disconnect(&branch).await.unwrap();
        assert_eq!(conn.query_drop("DO 0").await.is_ok(), has_left);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn mariadb_runs_the_statements_for_clients() {
    let fixture = Fixture::open();
    statements_work(&fixture, &fixture.setup().start().await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases, MySQL; slow"]
async fn transactions_work_with_mysql() {
    let mut fixture = Fixture::with_shop(DatabaseKind::MySql, &[]);
    let coordinator = fixture.setup().start().await.unwrap();
    let moved = transfer(&fixture, &coordinator, 10).await.unwrap();
    assert_eq!(moved.commit().await, Ok(CommitCompletion::Everywhere));
    transfer(&fixture, &coordinator, 10).await.unwrap().roll_back().await.unwrap();
    assert_eq!(fixture.balances(1), (90, 110));
    statements_work(&fixture, &coordinator).await;
    crate::barrier::in_mysql(&fixture).await;

    // A prepared branch survives a crash.
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let mut conn = Conn::from_url(fixture.mariadb.connection_string("shop")).await.unwrap();
    prepare(&mut conn, &lend(&mut transaction, &fixture.shop).await, GIVE).await;
    fixture.mariadb.kill().unwrap();
    fixture.mariadb.start_again().unwrap();
    let report = coordinator.survey().await.unwrap();
    assert_eq!((report.branches.len(), report.failures.len()), (1, 0), "{report:?}");
    assert_eq!(transaction.commit().await, Ok(CommitCompletion::Everywhere));
    assert_eq!(fixture.balances(1), (90, 112));

    fixture
        .mariadb
        .run_sql("CREATE USER app@localhost; GRANT ALL ON shop.* TO app@localhost")
        .unwrap();
    let url = fixture.mariadb.connection_string("shop").replace("root@", "app@");
    let refused = MariaDb::new("shop", &url).unwrap().prepared().await.unwrap_err();
    assert!(refused.to_string().contains("XA_RECOVER_ADMIN"), "{refused}");
}

/// Two workers with one idempotency key get the same statements.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_branch_that_is_prepared_again_after_the_commit_does_not_commit_twice() {
    let (fixture, coordinator) = Fixture::started().await;
    let mut conn = Conn::from_url(fixture.mariadb.connection_string("shop")).await.unwrap();
    for (requests, balance) in [(2, 101), (1, 102)] {
        let mut transaction = coordinator.begin(TIME).await.unwrap();
        let (id, sql) =
            (parse_id(&transaction.id()).unwrap(), lend(&mut transaction, &fixture.shop).await);
        if requests == 2 {
            assert_eq!(lend(&mut transaction, &fixture.shop).await, sql);
        }
        prepare(&mut conn, &sql, GIVE).await;
        transaction.commit().await.unwrap();
        soon("the record goes", async || coordinator.survey().await.unwrap().records.is_empty())
            .await;
        prepare(&mut conn, &sql, GIVE).await;
        coordinator.sweep().await.unwrap();
        if requests == 1 {
            // This branch is indistinguishable from one whose commit the database has lost, so an
            // operator has to decide its outcome.
            let left = coordinator.survey().await.unwrap().branches.remove(0);
            assert_eq!(
                (left.outcome, left.owner),
                (Some(Outcome::Commit), TransactionOwner::Unknown)
            );
            let domain = coordinator.domain().await.unwrap();
            assert_eq!(coordinator.finish_branches(domain, id, Outcome::Abort).await, Ok(1));
        }
        assert_eq!((fixture.prepared(), fixture.balances(1).1), (0, balance));
    }
}
