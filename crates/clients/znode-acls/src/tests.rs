//! Tests against a real server.

use crate::enforcer::rewrite_acls;
use crate::{ProtectedSubtree, parse_entry};
use quorate_client::{Acl, Client, Error, ZnodeMode};
use quorate_test::Server;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

fn subtree(acl: &[&str]) -> ProtectedSubtree {
    ProtectedSubtree {
        root: "/app".to_owned(),
        members: "/app/members".to_owned(),
        process_name: |_, name| String::from_utf8_lossy(name).into_owned(),
        children: &["members", "data"],
        may_protect: true,
        is_required: false,
        acl: acl.iter().map(|entry| parse_entry(entry).unwrap()).collect(),
        acl_setting: "--acl",
    }
}

/// Connects a process with these digest logins. With `acl` set, it runs this release.
async fn process(server: &Server, name: &str, logins: &[&str], acl: Option<&[&str]>) -> Client {
    let builder = Client::builder(server.address());
    let builder = logins.iter().fold(builder, |all, it| all.auth("digest", (*it).to_owned()));
    let client = builder.connect().await.unwrap();
    client.create_all("/app/members").await.unwrap();
    if let Some(acl) = acl {
        let subtree = subtree(acl);
        subtree.prepare_session(&client).await.unwrap();
        let client = client.clone();
        tokio::spawn(async move { subtree.maintain_acl(&client).await });
    }
    client
        .create("/app/members/m", name.to_owned())
        .mode(ZnodeMode::EphemeralSequential)
        .await
        .unwrap();
    client
}

async fn soon(what: &str, holds: impl AsyncFn() -> bool) {
    let poll = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(50), poll).await.expect(what);
}

async fn is_closed(client: &Client, path: &str) -> bool {
    client.get(path).await == Err(Error::NoAuth)
}

async fn is_elected(client: &Client) -> bool {
    client.children("/app/protector").await.is_ok_and(|names| !names.is_empty())
}

async fn awaited(client: &Client) -> String {
    let (names, _) = client.get("/app/awaited").await.unwrap_or_default();
    String::from_utf8_lossy(&names).replace('\n', " ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_with_another_login_is_not_locked_out_while_it_is_down() {
    let server = Server::start().unwrap();
    let outsider = Client::connect(server.address()).await.unwrap();
    let old = process(&server, "b", &["b:2"], None).await;
    let first = process(&server, "a", &["a:1"], Some(&[])).await;
    soon("the list", async || awaited(&outsider).await == "a b").await;
    first.close().await;
    old.close().await;
    // The next protector has never seen the other process. It adds itself when it has decided.
    let _alone = process(&server, "c", &["b:2"], Some(&[])).await;
    soon("the decision", async || awaited(&outsider).await == "a b c").await;
    let _upgraded = process(&server, "b", &["b:2"], Some(&[])).await;
    soon("the next decision", async || awaited(&outsider).await == "a c").await;
    assert_eq!(outsider.exists("/app/acl").await, Ok(None));
}

#[tokio::test(flavor = "multi_thread")]
async fn protection_waits_for_old_processes_and_other_logins() {
    let server = Server::start().unwrap();
    let outsider = Client::connect(server.address()).await.unwrap();
    let (old, other) = (
        process(&server, "x", &["a:1"], None).await,
        process(&server, "y", &["a:typo"], None).await,
    );
    old.create_all("/app/data/old/deep").await.unwrap();
    old.create("/app/data/custom", "").acl(Acl::read_only()).await.unwrap();
    let first = process(&server, "first", &["a:1"], Some(&[])).await;
    soon("the election", async || is_elected(&outsider).await).await;
    let second = process(&server, "second", &["a:1"], Some(&[])).await;
    let typo = process(&server, "z", &["a:typo"], Some(&[])).await;
    let mut restarted = Vec::new();
    for (name, running, rest) in
        [("x", old, "first x y z"), ("y", other, "first y z"), ("z", typo, "first z")]
    {
        soon(rest, async || awaited(&outsider).await == rest).await;
        running.get("/app/data/old/deep").await.unwrap();
        running.close().await;
        restarted.push(process(&server, name, &["a:1"], Some(&[])).await);
    }
    soon("the rewrite", async || is_closed(&outsider, "/app/data/old/deep").await).await;
    soon("the root", async || is_closed(&outsider, "/app").await).await;
    outsider.get("/app/data/custom").await.unwrap();
    let is_done = async || !first.get("/app/acl").await.unwrap().0.ends_with(b"anyone:cdrwa");
    soon("the end of the change", is_done).await;
    second.create("/app/data/new", "").await.unwrap();
    assert!(is_closed(&outsider, "/app/data/new").await);

    let rolled_back = process(&server, "p", &["a:1"], None).await;
    rolled_back.create("/app/data/open", "").await.unwrap();
    soon("the notice", async || !is_done().await).await;
    rolled_back.close().await;
    soon("another rewrite", async || is_closed(&outsider, "/app/data/open").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_is_rotated_by_two_rolling_restarts() {
    let server = Server::start().unwrap();
    let probe = async |login: &'static str| {
        Client::builder(server.address()).auth("digest", login).connect().await.unwrap()
    };
    let (with_old, with_new) = (probe("a:old").await, probe("a:new").await);
    with_old.create_all("/app/data/key").await.unwrap();
    with_old.create_all("/app/foreign").await.unwrap();
    for (logins, closed) in [
        (&["a:old"][..], [false, true]),
        (&["a:old", "a:new"], [false, false]),
        (&["a:new"], [true, false]),
    ] {
        let running = process(&server, "p", logins, Some(&[])).await;
        let state = async || {
            let is_done = running
                .get("/app/acl")
                .await
                .is_ok_and(|(data, _)| data.split(|byte| *byte == b'\n').count() == logins.len());
            let key = "/app/data/key";
            is_done && [is_closed(&with_old, key).await, is_closed(&with_new, key).await] == closed
        };
        soon("the next ACL", state).await;
        running.close().await;
    }
    with_old.create("/app/foreign/more", "").await.unwrap();
    with_old.create("/app/another", "").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_explicit_acl_applies_at_once_unless_it_locks_its_process_out() {
    let server = Server::start().unwrap();
    let old = process(&server, "p", &[], None).await;
    let _wrong = process(&server, "p", &["a:1"], Some(&["ip:192.0.2.1:cdrwa"])).await;
    let _right = process(&server, "p", &["a:1"], Some(&["auth::cdrwa", "world:anyone:r"])).await;
    soon("the rewrite", async || old.set("/app/members", "", None).await == Err(Error::NoAuth))
        .await;
    old.get("/app/members").await.unwrap();
    assert!(is_closed(&old, "/app/acl").await);
}

/// The runtime has one thread, so each poll takes the rewrite exactly one round trip further.
#[tokio::test]
async fn an_acl_that_the_operator_sets_during_a_rewrite_stays() {
    let server = Server::start().unwrap();
    let client = Client::connect(server.address()).await.unwrap();
    client.create_all("/app/data").await.unwrap();
    let (subtree, open) = (subtree(&[]), Acl::open());
    let ours = vec![parse_entry("world:anyone:cdra").unwrap()];
    let operators = vec![parse_entry("world:anyone:ra").unwrap()];
    for round_trips in 0.. {
        client.set_acl("/app/data", open.clone(), None).await.unwrap();
        let mut rewrite = pin!(rewrite_acls(&subtree, &client, &ours, &open));
        for _ in 0..round_trips {
            if rewrite.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
                assert_eq!(client.acl("/app/data").await.unwrap().0, ours);
                return;
            }
            client.sync("/").await.unwrap();
        }
        client.set_acl("/app/data", operators.clone(), None).await.unwrap();
        rewrite.await.unwrap();
        assert_eq!(client.acl("/app/data").await.unwrap().0, operators, "after {round_trips}");
    }
}
