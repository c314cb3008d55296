//! Tests of connection pools, of external poolers, and of which server a connection reaches.

use crate::fixture::{Fixture, TIME, transfer};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use quorate_tx::{
    BranchName, CommitCompletion, Coordinator, FinishBranchResult, MariaDb, Outcome, Postgres,
    Resource,
};
use std::time::Duration;
use test_env::databases::{DatabaseKind, DatabaseServer, PgBouncer};
use test_env::free_port;
use tokio::task::JoinSet;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn many_commits_at_once_share_few_connections() {
    let fixture = Fixture::open();
    fixture.postgres.run_sql("CREATE ROLE app LOGIN SUPERUSER").unwrap();
    let parameters =
        fixture.postgres.connection_string("postgres").replace("user=postgres", "user=app");
    let (bank, mut tasks) = (Postgres::new("bank", &parameters).unwrap(), JoinSet::new());
    for _ in 0..120 {
        let bank = bank.clone();
        tasks.spawn(async move { bank.prepared().await.unwrap() });
    }
    tasks.join_all().await;
    let open =
        fixture.postgres.run_sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'");
    assert!((1..=10).contains(&open.unwrap().parse::<u32>().unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn dead_connections_abort_no_transaction() {
    let (fixture, coordinator) = Fixture::started().await;
    let mut killer = Conn::from_url(fixture.mariadb.connection_string("mysql")).await.unwrap();
    for _ in 0..3 {
        let moved = transfer(&fixture, &coordinator, 10).await.unwrap();
        assert_eq!(moved.commit().await, Ok(CommitCompletion::Everywhere));
        let sql = "SELECT id FROM information_schema.processlist WHERE db = 'shop'";
        for id in killer.query::<u64, _>(sql).await.unwrap() {
            killer.query_drop(format!("KILL {id}")).await.unwrap();
        }
        let others = "FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
        fixture.postgres.run_sql(&format!("SELECT pg_terminate_backend(pid) {others}")).unwrap();
    }
    assert_eq!(fixture.balances(1), (70, 130));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn pgbouncer_in_transaction_mode_works() {
    let (mut fixture, port) = (Fixture::open(), free_port());
    let _bouncer = PgBouncer::start(&fixture.postgres, port).unwrap();
    let parameters = format!("host=127.0.0.1 port={port} user=postgres dbname=postgres");
    let pooled = || Postgres::new("bank", &parameters).unwrap();
    fixture.bank = pooled();
    let coordinator = fixture.setup().start().await.unwrap();
    // This gives the pooler two connections, which it then uses in turn.
    let mut both = coordinator.begin(TIME).await.unwrap();
    both.on(&fixture.bank).await.unwrap();
    both.branch(&fixture.bank, "other").await.unwrap();
    both.roll_back().await.unwrap();
    for round in 0..6 {
        if round == 3 {
            fixture.bank = pooled();
        }
        let moved = transfer(&fixture, &coordinator, 10).await.unwrap();
        assert_eq!(moved.commit().await, Ok(CommitCompletion::Everywhere));
    }
    assert_eq!(fixture.balances(1), (40, 160));
    // The pooler's other clients must not get a read-only session.
    let (other, connection) =
        tokio_postgres::connect(&parameters, tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(connection);
    for _ in 0..4 {
        other.batch_execute("UPDATE accounts SET balance = 0").await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn the_idle_limit_holds_after_a_rollback() {
    let (fixture, coordinator) = Fixture::started().await;
    for _ in 0..2 {
        let mut transaction = coordinator.begin(Duration::from_millis(20_900)).await.unwrap();
        let bank = transaction.on(&fixture.bank).await.unwrap();
        let limit = bank.query_one("SHOW idle_in_transaction_session_timeout", &[]).await.unwrap();
        assert_ne!(limit.get::<_, &str>(0), "0");
        transaction.roll_back().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn one_database_has_two_branches() {
    let (fixture, coordinator) = Fixture::started().await;
    let mut transaction = transfer(&fixture, &coordinator, 10).await.unwrap();
    let sql = "UPDATE accounts SET balance = 7 WHERE id = 2";
    transaction.branch(&fixture.bank, "audit").await.unwrap().batch_execute(sql).await.unwrap();
    let shop = transaction.branch(&fixture.shop, "audit").await.unwrap();
    let seen = shop.query_first("SELECT balance FROM accounts WHERE id = 1").await.unwrap();
    assert_eq!(seen, Some(100), "it does not see the first branch's work");
    shop.query_drop(sql).await.unwrap();
    assert_eq!(transaction.commit().await, Ok(CommitCompletion::Everywhere));
    assert_eq!([fixture.balances(1), fixture.balances(2)], [(90, 110), (7, 7)]);
}

/// Simulates a database server in a container. On this host, the socket path that it reports
/// belongs to another server.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_connection_by_tcp_does_not_move_to_a_socket() {
    let other = DatabaseServer::start(DatabaseKind::MariaDb, &[]).unwrap();
    let (mut wanted, port) =
        (DatabaseServer::new(DatabaseKind::MariaDb, &[]).unwrap(), free_port());
    wanted.listen_at(port);
    wanted.start_again().unwrap();
    std::fs::remove_file(wanted.socket()).unwrap();
    std::os::unix::fs::symlink(other.socket(), wanted.socket()).unwrap();
    let shop = MariaDb::new("shop", &format!("mysql://root@127.0.0.1:{port}/mysql")).unwrap();
    let ensemble = quorate_test::Server::start().unwrap();
    let coordinator = Coordinator::at(ensemble.address()).start().await.unwrap();
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    let conn = transaction.on(&shop).await.unwrap();
    assert_eq!(conn.query_first("SELECT @@port").await.unwrap(), Some(port));
}

/// A branch that release 0.1 has left prepared has a connection id in its name. By now, that id
/// may belong to another connection.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn the_connection_in_an_old_name_is_not_killed() {
    let fixture = Fixture::open();
    let mut unrelated = Conn::from_url(fixture.mariadb.connection_string("shop")).await.unwrap();
    let xid = format!("'quorate/aaaaaaaa/1-1','0.{}',5338232", unrelated.id());
    let work = "UPDATE shop.accounts SET balance = 0";
    let detach = "SET STATEMENT pseudo_slave_mode = 1 FOR";
    fixture
        .mariadb
        .run_sql(&format!("XA START {xid}; {work}; XA END {xid}; {detach} XA PREPARE {xid}"))
        .unwrap();
    let name = BranchName::parse("quorate/aaaaaaaa/1-1/0").unwrap();
    assert_eq!(
        fixture.shop.finish(None, &name, Outcome::Commit).await,
        Ok(FinishBranchResult::Branch)
    );
    unrelated.ping().await.unwrap();
    assert_eq!(fixture.balances(1), (100, 0));
}
