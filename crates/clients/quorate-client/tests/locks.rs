//! Locks: the order of acquisition, the detection of loss, and cleanup.

use crate::Fixture;
use quorate_client::{
    Acl, AuthId, Client, Error, MultiLock, NamingScheme, Transaction, ZnodeMode, perms,
};
use std::time::Duration;
use tokio::task::JoinSet;

pub async fn locks_are_held_in_turn(place: Fixture) {
    let (one, two) = (place.client().await, place.client().await);
    let first = one.lock("/a/b").owner("one").take().await.unwrap();
    assert!(first.is_held());
    assert!(two.lock("/a/b").try_take().await.unwrap().is_none());
    let lock = two.lock("/a/b").owner("two");
    let (second, ()) = tokio::join!(lock.take(), async {
        let waited = one.lock("/a/b").take_within(Duration::from_millis(50)).await;
        assert!(waited.unwrap().is_none());
        let mut owners = Vec::new();
        while owners != ["one", "two"] {
            let contenders = one.lock("/a/b").contenders().await.unwrap();
            owners = contenders.into_iter().map(|contender| contender.owner).collect();
        }
        let again = first.clone();
        again.release().await.unwrap();
        assert!(first.is_held(), "another clone has it");
        first.release().await.unwrap();
    });
    let second = second.unwrap();
    assert_eq!(one.children("/a/b").await.unwrap().len(), 3);
    assert!(second.path().starts_with("/a/b/_c_"));
    let token = second.token();
    drop(second);
    let third = one.lock("/a/b").layout(NamingScheme::Kazoo).take().await.unwrap();
    assert!(third.token() > token);
    assert!(third.path().contains("__lock__"));
    third.release().await.unwrap();
    assert_eq!(one.children("/a/b").await.unwrap(), Vec::<String>::new());
}

pub async fn readers_share_and_writers_do_not(place: Fixture) {
    let client = place.client().await;
    let (reads, writes) = (client.read_lock("/rw"), client.write_lock("/rw"));
    let readers = (reads.take().await.unwrap(), reads.take().await.unwrap());
    assert!(writes.try_take().await.unwrap().is_none());
    let (writer, ()) = tokio::join!(writes.take(), async {
        while writes.contenders().await.unwrap().len() < 3 {}
        assert!(reads.try_take().await.unwrap().is_none(), "it passes a writer that waits");
        drop(readers);
    });
    assert!(reads.try_take().await.unwrap().is_none());
    drop(writer.unwrap());
    assert!(reads.try_take().await.unwrap().is_some());
}

pub async fn guarded_writes_need_the_lock(place: Fixture) {
    let (client, other) = (place.client().await, place.client().await);
    client.create("/data", "0").await.unwrap();
    let guard = client.lock("/l").take().await.unwrap();
    let write = |data: &'static str| Transaction::new().set("/data", data, None);
    assert_eq!(guard.write(write("1")).await.unwrap().len(), 1);
    let refused = guard.write(Transaction::new().delete("/none", None)).await.unwrap_err();
    assert_eq!(refused, Error::Transaction { index: 0, error: Box::new(Error::NoNode) });
    other.delete(guard.path(), None).await.unwrap();
    assert_eq!(guard.lost().await, Error::LockDeleted);
    assert!(!guard.is_held());
    assert_eq!(guard.write(write("2")).await.unwrap_err(), Error::LockDeleted);
    assert_eq!(client.get("/data").await.unwrap().0, "1");
    guard.release().await.unwrap();

    // An operator who looks at the lock with kazoo deletes the znode that kazoo shows.
    let guard = client.lock("/l").take().await.unwrap();
    let names = other.children("/l").await.unwrap();
    let seen_by_kazoo = names.iter().find(|name| name.contains("__lock__")).unwrap();
    other.delete(&format!("/l/{seen_by_kazoo}"), None).await.unwrap();
    assert_eq!(guard.lost().await, Error::LockDeleted);
    guard.release().await.unwrap();
    assert_eq!(other.children("/l").await.unwrap(), Vec::<String>::new());

    let leadership = client.leadership("/lead");
    assert_eq!(leadership.hold(async |guard| guard.token() > 0).await, Ok(true));
    let ended = leadership.hold(async |guard| {
        other.delete(guard.path(), None).await.unwrap();
        std::future::pending::<()>().await;
    });
    assert_eq!(ended.await, Err(Error::LockDeleted));
}

/// A disconnected client learns that its lock is lost before any other client can acquire it.
pub async fn a_lock_is_doubtful_before_it_is_lost(place: Fixture) {
    let (proxy, client, other) = place.behind_proxy_with(Duration::from_secs(2)).await;
    let first = client.lock("/l").take().await.unwrap();
    proxy.isolate();
    let lock = other.lock("/l");
    let (loss, second) = tokio::join!(first.lost(), async {
        let second = lock.take().await.unwrap();
        assert!(!first.is_held(), "two hold it");
        second
    });
    assert_eq!(loss, Error::LockDoubtful);
    assert!(second.token() > first.token());
    proxy.set_open(true);
    assert_eq!(first.write(Transaction::new()).await.unwrap_err(), Error::SessionExpired);
    first.release().await.unwrap();
}

/// The lock znode is created, but the response is lost. The caller then either keeps waiting or
/// cancels. The test cancels only once the znode exists, because on a busy machine the create can
/// take longer than any fixed delay.
pub async fn a_lost_reply_leaves_no_second_lock_znode(place: Fixture) {
    let (proxy, client, other) = place.behind_proxy().await;
    other.create("/l", "").await.unwrap();
    for goes_on in [true, false] {
        proxy.set_answers(false);
        let lock = client.lock("/l");
        let mut taking = Box::pin(lock.take());
        tokio::select! {
            taken = &mut taking => panic!("taken without an answer: {taken:?}"),
            () = async { while other.children("/l").await.unwrap().is_empty() {} } => {}
        }
        let taking = goes_on.then_some(taking);
        proxy.cut();
        proxy.set_answers(true);
        if let Some(taking) = taking {
            let taken = taking.await.unwrap();
            assert_eq!(other.children("/l").await.unwrap().len(), 3);
            drop(taken);
        }
        while !other.children("/l").await.unwrap().is_empty() {}
    }
    client.close().await;
}

pub async fn deleted_lock_znodes_are_reported_and_foreign_znodes_ignored(place: Fixture) {
    let (client, other) = (place.client().await, place.client().await);
    client.create("/l", "").await.unwrap();
    for foreign in ["config", "lock-12", "x-lock-000000000x", "é-lock-", "0000000000"] {
        client.create(&format!("/l/{foreign}"), "").await.unwrap();
    }
    let first = client.lock("/l").take().await.unwrap();
    let lock = other.lock("/l");
    let (waited, loss) = tokio::join!(lock.take(), async {
        let mut nodes = Vec::new();
        while nodes.len() < 2 {
            nodes = lock.contenders().await.unwrap();
        }
        // Delete the waiter's znode first, or the waiter would acquire the lock.
        for node in nodes.iter().rev() {
            client.delete(&node.path, None).await.unwrap();
        }
        first.lost().await
    });
    assert_eq!((waited.unwrap_err(), loss), (Error::LockDeleted, Error::LockDeleted));
    assert!(lock.try_take().await.unwrap().is_some());
}

pub async fn missing_permissions_are_reported(place: Fixture) {
    let owner = place.builder().auth("digest", "anna:secret").connect().await.unwrap();
    let stranger = place.client().await;
    for (path, missing) in [("/c", perms::CREATE), ("/r", perms::READ), ("/d", perms::DELETE)] {
        let acl = vec![
            Acl { perms: perms::ALL, id: AuthId::new("auth", "") },
            Acl { perms: perms::ALL & !missing, id: AuthId::new("world", "anyone") },
        ];
        owner.create(path, "").acl(acl).await.unwrap();
        let taken = stranger.lock(path).take().await;
        if missing == perms::DELETE {
            assert_eq!(taken.unwrap().release().await, Err(Error::NoAuth));
        } else {
            assert_eq!(taken.unwrap_err(), Error::NoAuth);
            assert_eq!(owner.children(path).await.unwrap(), Vec::<String>::new());
        }
    }
    stranger.close().await;
    assert_eq!(owner.children("/d").await.unwrap(), Vec::<String>::new());
    owner.close().await;
}

/// Each client increments a counter, with a separate read and write.
pub async fn a_contended_lock_prevents_lost_updates(place: Fixture) {
    const EACH: usize = 20;
    let base = place.client().await;
    base.create("/counter", "0").await.unwrap();
    let mut tasks = JoinSet::new();
    for _ in 0..5 {
        let client = place.client().await;
        tasks.spawn(async move {
            for _ in 0..EACH {
                add_one(&client).await.unwrap();
            }
            client.close().await;
        });
    }
    tasks.join_all().await;
    assert_eq!(base.get("/counter").await.unwrap().0, (5 * EACH).to_string());
    assert_eq!(base.children("/crowd").await.unwrap(), Vec::<String>::new());
}

async fn add_one(client: &Client) -> Result<(), Error> {
    let guard = client.lock("/crowd").take().await?;
    let (count, _) = client.get("/counter").await?;
    let count: usize = std::str::from_utf8(&count).unwrap().parse().unwrap();
    let step = Transaction::new().set("/counter", (count + 1).to_string(), None).create(
        "/step-",
        "",
        ZnodeMode::EphemeralSequential,
    );
    guard.write(step).await?;
    guard.release().await
}

/// Each client lists the locks in a different order, and all write to the same znode.
pub async fn several_locks_are_taken_without_deadlock(place: Fixture) {
    const EACH: usize = 10;
    let base = place.client().await;
    base.create("/turns", "").await.unwrap();
    let mut tasks = JoinSet::new();
    for first in 0..3 {
        let client = place.client().await;
        tasks.spawn(async move {
            let path = |n: usize| format!("/locks/{}", (first + n) % 3);
            let locks = MultiLock::new([client.lock(&path(0)), client.lock(&path(1))]).unwrap();
            for _ in 0..EACH {
                let guards = locks.take().await.unwrap();
                assert!(guards.each()[0].path().starts_with(&path(0)));
                guards.write(Transaction::new().set("/turns", "", None)).await.unwrap();
                guards.release().await.unwrap();
            }
            client.close().await;
        });
    }
    tasks.join_all().await;
    assert_eq!(base.get("/turns").await.unwrap().1.version, 3 * EACH as i32);

    let locks = MultiLock::new(["/locks/1", "/locks/0"].map(|path| base.lock(path))).unwrap();
    let other = base.lock("/locks/1").take().await.unwrap();
    assert!(locks.try_take().await.unwrap().is_none());
    assert!(locks.take_within(Duration::from_millis(50)).await.unwrap().is_none());
    other.release().await.unwrap();
    let guards = locks.take().await.unwrap();
    base.delete(guards.each()[0].path(), None).await.unwrap();
    assert_eq!(guards.lost().await, Error::LockDeleted);
    assert!(!guards.is_held() && guards.each()[1].is_held());
    assert_eq!(guards.write(Transaction::new()).await, Err(Error::LockDeleted));
    guards.release().await.unwrap();
    assert_eq!(base.children("/locks/0").await.unwrap(), Vec::<String>::new());
    let twice = MultiLock::new([base.lock("/a"), base.read_lock("/a")]);
    assert!(matches!(twice, Err(Error::InvalidArgument(_))));
}
