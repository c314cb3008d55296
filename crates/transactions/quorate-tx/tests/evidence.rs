//! Tests which database responses allow a sweep to delete the record of a commit.

use crate::fixture::{Fixture, TIME, children, soon, transfer};
use quorate_client::{Client, ZnodeMode};
use quorate_tx::{
    BranchName, Coordinator, MariaDb, Outcome, Postgres, Resource, TransactionOwner, parse_id,
};
use test_env::databases::{DatabaseKind, DatabaseServer};
use test_env::free_port;

/// Creates the state of a process that crashed after its decision: a record, and a prepared branch
/// in each database.
async fn decided(fixture: &Fixture, coordinator: &Coordinator) -> String {
    let client = Client::connect(fixture.ensemble.address()).await.unwrap();
    let live = client
        .create("/quorate/tx/live/c-", "")
        .mode(ZnodeMode::EphemeralSequential)
        .await
        .unwrap();
    let epoch: u64 = live.path.rsplit('-').next().unwrap().parse().unwrap();
    let name = format!("quorate/{}/{epoch}-1", coordinator.domain().await.unwrap());
    let work = "UPDATE accounts SET balance = 0 WHERE id = 1";
    fixture.postgres.run_sql(&format!("BEGIN; {work}; PREPARE TRANSACTION '{name}/0'")).unwrap();
    let (xid, detach) =
        (format!("'{name}','1',5338232"), "SET STATEMENT pseudo_slave_mode = 1 FOR");
    fixture
        .mariadb
        .run_sql(&format!(
            "USE shop; XA START {xid}; {work}; XA END {xid}; {detach} XA PREPARE {xid}"
        ))
        .unwrap();
    let receipt = fixture.postgres.run_sql("SELECT transaction FROM pg_prepared_xacts").unwrap();
    let (bank, shop) =
        (fixture.bank.identity().await.unwrap(), fixture.shop.identity().await.unwrap());
    client.create_all(&format!("/quorate/tx/log/{epoch}")).await.unwrap();
    let record = format!("commit\n0 bank {bank} {receipt}\n1 shop {shop}");
    client.create(&format!("/quorate/tx/log/{epoch}/1"), record).await.unwrap();
    client.close().await;
    format!("{epoch}-1")
}

async fn sweep_twice(coordinator: &Coordinator) -> usize {
    coordinator.sweep().await.unwrap().forgotten + coordinator.sweep().await.unwrap().forgotten
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_standby_is_no_evidence_until_it_is_promoted() {
    let mut fixture = Fixture::open();
    let standby = fixture.postgres.start_standby(free_port(), &[]).unwrap();
    let id = decided(&fixture, &fixture.setup().start().await.unwrap()).await;
    let end = fixture.postgres.run_sql("SELECT pg_current_wal_flush_lsn()").unwrap();
    let has_it = format!("SELECT pg_last_wal_replay_lsn() >= '{end}'");
    soon("the standby has it", async || standby.run_sql(&has_it).unwrap() == "t").await;
    fixture.postgres.kill().unwrap();
    let (first, second) = (fixture.postgres.port(), standby.port());
    // A DNS name or a proxy can also lead to the standby.
    for hosts in [format!("127.0.0.1:{second}"), format!("127.0.0.1:{first},127.0.0.1:{second}")] {
        fixture.bank =
            Postgres::new("bank", &format!("postgres://postgres@{hosts}/postgres")).unwrap();
        let coordinator = fixture.setup().start().await.unwrap();
        assert_eq!(sweep_twice(&coordinator).await, 0);
        let failures = coordinator.survey().await.unwrap().failures;
        assert!(failures.iter().any(|text| text.starts_with(&id)), "{failures:?}");
    }
    standby.promote().unwrap();
    fixture.postgres = standby;
    assert_eq!(sweep_twice(&fixture.setup().start().await.unwrap()).await, 1);
    assert_eq!(fixture.balances(1), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_read_only_mariadb_is_no_evidence() {
    let (fixture, coordinator) = Fixture::started().await;
    decided(&fixture, &coordinator).await;
    fixture.mariadb.run_sql("SET GLOBAL read_only = 1").unwrap();
    assert_eq!((sweep_twice(&coordinator).await, fixture.balances(1)), (0, (0, 100)));
    // The connections must close. Otherwise they would keep reaching this server after its host
    // name has moved to the new primary.
    let open = "SELECT count(*) FROM information_schema.processlist WHERE db = 'shop'";
    soon("its connections close", async || fixture.mariadb.run_sql(open).unwrap() == "0").await;
    fixture.mariadb.run_sql("SET GLOBAL read_only = 0").unwrap();
    assert_eq!((sweep_twice(&coordinator).await, fixture.balances(1)), (1, (0, 0)));
}

/// Like Aurora's replicas, this one has `read_only = OFF`, and lists no prepared branch.
async fn an_innodb_read_only_replica_counts_as_down(kind: DatabaseKind) {
    let (mut fixture, primary) = Fixture::started().await;
    let id = decided(&fixture, &primary).await;
    let replica = DatabaseServer::start(kind, &["--innodb-read-only"]).unwrap();
    fixture.shop = MariaDb::new("shop", &replica.connection_string("mysql")).unwrap();
    let name = format!("quorate/{}/{id}/1", primary.domain().await.unwrap());
    let name = BranchName::parse(&name).unwrap();
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let failure = fixture.shop.finish(None, &name, outcome).await.unwrap_err();
        assert!(failure.to_string().contains("read-only"), "{failure}");
    }
    let coordinator = fixture.setup().start().await.unwrap();
    assert_eq!((sweep_twice(&coordinator).await, fixture.balances(1)), (0, (0, 100)));
    let failures = coordinator.survey().await.unwrap().failures;
    assert!(failures.iter().any(|text| text.contains("read-only")), "{failures:?}");
    assert_eq!((sweep_twice(&primary).await, fixture.balances(1)), (1, (0, 0)));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_replica_of_mariadb_counts_as_down() {
    an_innodb_read_only_replica_counts_as_down(DatabaseKind::MariaDb).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases, MySQL; slow"]
async fn a_replica_of_mysql_counts_as_down() {
    an_innodb_read_only_replica_counts_as_down(DatabaseKind::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn sweep_reports_a_manual_rollback() {
    let (fixture, coordinator) = Fixture::started().await;
    let id = decided(&fixture, &coordinator).await;
    let name = fixture.postgres.run_sql("SELECT gid FROM pg_prepared_xacts").unwrap();
    fixture.postgres.run_sql(&format!("ROLLBACK PREPARED '{name}'")).unwrap();
    assert_eq!(sweep_twice(&coordinator).await, 1);
    assert!(coordinator.survey().await.unwrap().reports[&id].contains("the opposite outcome"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_branch_whose_commit_the_database_has_lost_is_committed_again() {
    let (fixture, coordinator) = Fixture::started().await;
    let moved = transfer(&fixture, &coordinator, 10).await.unwrap();
    let name = format!("quorate/{}/{}/0", coordinator.domain().await.unwrap(), moved.id());
    moved.commit().await.unwrap();
    soon("the record goes", async || children(&fixture, "/quorate/tx/log/0").await.is_empty())
        .await;
    let work = "UPDATE accounts SET balance = 0 WHERE id = 2";
    fixture.postgres.run_sql(&format!("BEGIN; {work}; PREPARE TRANSACTION '{name}'")).unwrap();
    assert_eq!(coordinator.sweep().await.unwrap().committed, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn branches_from_before_a_reset_are_listed_and_can_be_resolved() {
    let (fixture, before) = Fixture::started().await;
    let (id, domain) = (decided(&fixture, &before).await, before.domain().await.unwrap());
    before.close(TIME).await;
    let after = fixture.setup().root("/fresh").start().await.unwrap();
    after.sweep().await.unwrap();
    let branches = after.survey().await.unwrap().branches;
    let shown: Vec<_> = branches.into_iter().map(|one| (one.transaction, one.owner)).collect();
    assert_eq!(shown, vec![(format!("{domain}/{id}"), TransactionOwner::Unknown); 2]);
    assert_eq!(after.finish_branches(domain, parse_id(&id).unwrap(), Outcome::Commit).await, Ok(2));
    assert_eq!(fixture.balances(1), (0, 0));
}

/// MariaDB derives `server_uid` from its port and MAC address, which differ in a new container.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn mariadb_is_identified_by_its_data_and_its_server_id() {
    let mut fixture = Fixture::open();
    let coordinator = fixture.setup().start().await.unwrap();
    decided(&fixture, &coordinator).await;
    let before = fixture.shop.identity().await.unwrap();
    fixture.mariadb.run_sql("FLUSH ENGINE LOGS").unwrap();
    fixture.mariadb.kill().unwrap();
    fixture.mariadb.listen_at(free_port());
    fixture.mariadb.start_again().unwrap();
    soon("the record is deleted", async || sweep_twice(&coordinator).await == 1).await;
    let after = fixture.shop.identity().await.unwrap();
    let [before, after] = [&before, &after].map(|identity| identity.split_once('@').unwrap());
    assert!(
        before.0 == after.0 && before.1 != after.1 && after.0.ends_with(".1"),
        "{before:?} {after:?}"
    );
    assert_eq!(fixture.balances(1), (0, 0));
}
