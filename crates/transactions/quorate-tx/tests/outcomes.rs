//! Queries for the status of a transaction after it has ended, from any process.

use crate::fixture::{TIME, soon};
use crate::witness::MockResource;
use quorate_client::{Client, Transaction};
use quorate_test::Server;
use quorate_tx::{
    AbortCause, Coordinator, CoordinatorBuilder, Error, GlobalTransactionId, TransactionStatus,
    parse_id,
};
use std::time::Duration;

fn setup(ensemble: &Server) -> CoordinatorBuilder {
    Coordinator::at(ensemble.address()).sweep_every(None).record_every_outcome()
}

async fn ended(coordinator: &Coordinator, commits: bool) -> GlobalTransactionId {
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    *transaction.on(&MockResource::default()).await.unwrap() = if commits { 1 } else { -1 };
    let id = parse_id(&transaction.id()).unwrap();
    assert_eq!(transaction.commit().await.is_ok(), commits);
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_logs_in_protects_old_and_new_outcomes() {
    let ensemble = Server::start().unwrap();
    let builder = Client::builder(ensemble.address()).auth("digest", "tx:secret");
    let with_login = || Coordinator::with(builder.clone()).sweep_every(None).record_every_outcome();
    let program = with_login().start().await.unwrap();
    ended(&program, true).await;
    let (insider, outsider) = (
        builder.clone().connect().await.unwrap(),
        Client::connect(ensemble.address()).await.unwrap(),
    );
    let is_closed = async || {
        let (mut paths, mut is_closed) = (vec!["/quorate/tx".to_owned()], true);
        while let Some(path) = paths.pop() {
            is_closed &= outsider.get(&path).await.is_err();
            let names = insider.children(&path).await.unwrap_or_default();
            paths.extend(names.iter().map(|name| format!("{path}/{name}")));
        }
        is_closed
    };
    assert!(!is_closed().await, "a program does not begin the protection");
    let _server = with_login().protect_znodes(Vec::new()).start().await.unwrap();
    soon("the protection", is_closed).await;
    ended(&program, true).await;
    ended(&with_login().start().await.unwrap(), true).await;
    assert!(is_closed().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn outcomes_outlive_their_process() {
    let ensemble = Server::start().unwrap();
    let (first, second) = (
        setup(&ensemble).label("first").start().await.unwrap(),
        setup(&ensemble).start().await.unwrap(),
    );
    let open = first.begin(TIME).await.unwrap();
    let ids =
        [ended(&first, true).await, ended(&first, false).await, parse_id(&open.id()).unwrap()];
    let never = GlobalTransactionId { number: 7, ..ids[0] };
    let all = async || {
        let mut all = Vec::new();
        for id in ids.into_iter().chain([never]) {
            all.push(second.status(id).await.unwrap());
        }
        all
    };
    first.flush().await;
    let in_progress = TransactionStatus::InProgress("first".to_owned());
    assert_eq!(
        all().await,
        [
            TransactionStatus::Committed,
            TransactionStatus::Aborted,
            in_progress,
            TransactionStatus::NotKnown
        ]
    );
    first.close(Duration::ZERO).await;
    second.sweep().await.unwrap();
    assert_eq!(
        all().await,
        [
            TransactionStatus::Committed,
            TransactionStatus::Aborted,
            TransactionStatus::Aborted,
            TransactionStatus::NotKnown
        ]
    );
    assert!(matches!(open.commit().await, Err(Error::Aborted(_))));
}

/// The ensemble stores the record, but its response never arrives. Another process commits the
/// branch and deletes the record.
#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_outcome_becomes_known() {
    let ensemble = Server::start().unwrap();
    let (coordinator, resource) =
        (setup(&ensemble).start().await.unwrap(), MockResource::default());
    ended(&coordinator, true).await;
    coordinator.flush().await;
    let mut transaction = coordinator.begin(Duration::from_secs(2)).await.unwrap();
    *transaction.on(&resource).await.unwrap() = 5;
    ensemble.network().hold_answers(true);
    let Err(Error::Unknown { id }) = transaction.commit().await else { panic!("it is known") };
    ensemble.network().refuse(true);
    ensemble.network().cut();
    ensemble.network().hold_answers(false);
    ensemble.skip(10 * TIME).unwrap();
    ensemble.network().refuse(false);
    let other = setup(&ensemble).database(&resource).start().await.unwrap();
    let status = async || {
        other.sweep().await.unwrap();
        other.status(parse_id(&id).unwrap()).await.unwrap()
    };
    soon("it is final", async || {
        matches!(status().await, TransactionStatus::Committed | TransactionStatus::Aborted)
    })
    .await;
    coordinator.wait_until_finished(&id).await;
    assert_eq!(
        (status().await, *resource.total.lock().unwrap()),
        (TransactionStatus::Committed, 5)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn outcomes_expire_and_then_read_as_not_known() {
    let ensemble = Server::start().unwrap();
    let brief = || {
        setup(&ensemble)
            .keep_outcomes(Duration::from_millis(200))
            .old_outcomes(0)
            .sweep_every(Some(Duration::from_millis(50)))
    };
    let coordinator = brief().start().await.unwrap();
    let oldest = ended(&coordinator, true).await;
    // These transactions fill the rest of the block.
    for _ in 0..4_096 {
        drop(coordinator.begin(TIME).await.unwrap());
    }
    let newest = ended(&coordinator, true).await;
    let (other, client) =
        (brief().start().await.unwrap(), Client::connect(ensemble.address()).await.unwrap());
    let expires = async |id| {
        let is_gone = async || {
            let status = other.status(id).await.unwrap();
            assert_ne!(status, TransactionStatus::Aborted);
            status == TransactionStatus::NotKnown
        };
        soon("it expires", is_gone).await;
    };
    expires(oldest).await;
    coordinator.flush().await;
    assert_eq!(other.status(newest).await, Ok(TransactionStatus::Committed));
    coordinator.close(TIME).await;
    expires(newest).await;
    soon("its nodes go", async || client.children("/quorate/tx/outcomes").await.unwrap() == ["1"])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outcomes_outlast_their_minimum_while_there_is_room() {
    let ensemble = Server::start().unwrap();
    let brief = || {
        let setup = setup(&ensemble).keep_outcomes(Duration::from_millis(1));
        setup.sweep_every(Some(Duration::from_millis(10)))
    };
    let coordinator = brief().start().await.unwrap();
    let oldest = ended(&coordinator, true).await;
    for _ in 0..4_096 {
        drop(coordinator.begin(TIME).await.unwrap());
    }
    let (other, client) =
        (brief().start().await.unwrap(), Client::connect(ensemble.address()).await.unwrap());
    // Each check for expired outcomes writes this znode.
    let checks = async || client.get("/quorate/tx/fence").await.unwrap().1.version;
    let survives_checks = async || {
        let before = checks().await;
        soon("the processes check", async || checks().await > before + 20).await;
        assert_eq!(other.status(oldest).await, Ok(TransactionStatus::Committed));
    };
    survives_checks().await;
    coordinator.close(TIME).await;
    survives_checks().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_do_not_repeat_after_the_root_is_deleted() {
    let ensemble = Server::start().unwrap();
    let coordinator = setup(&ensemble).start().await.unwrap();
    let (before, domain) = (ended(&coordinator, true).await, coordinator.domain().await.unwrap());
    coordinator.flush().await;
    let client = Client::connect(ensemble.address()).await.unwrap();
    let (mut paths, mut all) = (vec!["/quorate/tx".to_owned()], quorate_client::Transaction::new());
    let mut at = 0;
    while let Some(path) = paths.get(at).cloned() {
        paths.extend(
            client.children(&path).await.unwrap().iter().map(|name| format!("{path}/{name}")),
        );
        at += 1;
    }
    for path in paths.iter().rev() {
        all = all.delete(path, None);
    }
    client.multi(all).await.unwrap();
    soon("it registers again", async || coordinator.domain().await.unwrap() != domain).await;
    let after = ended(&coordinator, true).await;
    assert!(after.epoch == before.epoch && after.number != before.number, "{before:?} {after:?}");
    coordinator.close(TIME).await;
    assert_eq!(
        setup(&ensemble).start().await.unwrap().status(before).await,
        Ok(TransactionStatus::NotKnown)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_whose_registration_was_deleted_cannot_commit() {
    let ensemble = Server::start().unwrap();
    let coordinator = setup(&ensemble).start().await.unwrap();
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    for name in ["first", "second"] {
        *transaction.on(&MockResource { name, ..MockResource::default() }).await.unwrap() = 1;
    }
    let operator = Client::connect(ensemble.address()).await.unwrap();
    let name = operator.children("/quorate/tx/live").await.unwrap().remove(0);
    operator.delete(&format!("/quorate/tx/live/{name}"), None).await.unwrap();
    assert_eq!(transaction.commit().await, Err(Error::Aborted(AbortCause::Fenced)));
}

/// Epochs start over in a new root, so the new registration has the path of the lost one.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_from_before_a_reset_cannot_commit() {
    let ensemble = Server::start().unwrap();
    let coordinator = setup(&ensemble).start().await.unwrap();
    let domain = coordinator.domain().await.unwrap();
    let mut transaction = coordinator.begin(TIME).await.unwrap();
    for name in ["first", "second"] {
        *transaction.on(&MockResource { name, ..MockResource::default() }).await.unwrap() = 1;
    }
    let operator = Client::connect(ensemble.address()).await.unwrap();
    let registrations = operator.children("/quorate/tx/live").await.unwrap();
    let (mut paths, mut listed) = (vec!["/quorate/tx".to_owned()], 0);
    while let Some(parent) = paths.get(listed).cloned() {
        let children = operator.children(&parent).await.unwrap();
        paths.extend(children.iter().map(|name| format!("{parent}/{name}")));
        listed += 1;
    }
    let reset = paths.iter().rfold(Transaction::new(), |reset, path| reset.delete(path, None));
    operator.multi(reset).await.unwrap();
    soon("a new domain", async || coordinator.domain().await.is_ok_and(|new| new != domain)).await;
    assert_eq!(operator.children("/quorate/tx/live").await.unwrap(), registrations);
    assert_eq!(transaction.commit().await, Err(Error::Aborted(AbortCause::Fenced)));
}
