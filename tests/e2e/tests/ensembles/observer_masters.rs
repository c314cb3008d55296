//! Observers that connect to a follower (an observer master) instead of the leader. Each member may
//! run ZooKeeper or Quorate. The observers read, write and keep sessions alive through the
//! follower, and reconnect to it after it restarts.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::load::{create_open_znode, superuser_session};
use e2e::play::{Client, ReceivedItem};
use e2e::program::{ConnectParams, Request};
use e2e::servers::{ServerKind, reference_kind};
use std::thread;
use std::time::{Duration, Instant};
use wire::quorum::PeerType::{Observer, Participant};

const OURS: ServerKind = ServerKind::QUORATE;
/// The index of the follower that serves the observers.
const MASTER: usize = 0;
const LEADER: usize = 2;
const OBSERVERS: [usize; 2] = [3, 4];
/// A session timeout in ms. It is so short that the session expires unless the leader learns that
/// the client is alive.
const SHORT_TIMEOUT_MS: i32 = 1_500;
/// How long such a client sends pings.
const PING_TIME: Duration = Duration::from_secs(4);
/// The time between two pings, or between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum time for an observer to reconnect to the follower.
const RETURN_TIME_MAX: Duration = Duration::from_secs(30);

/// Waits until both observers are served by the master, and not by the leader.
fn wait_until_served(ensemble: &Ensemble) -> Result<()> {
    let start = Instant::now();
    let metric = |n, name| anyhow::Ok(ensemble.metric(n, name)?.parse::<f64>()? as i64);
    let served = || -> Result<bool> {
        // All voters share one address and one observer port here, so an observer may report any of
        // them as its master.
        for n in OBSERVERS {
            ensure!(metric(n, "observer_master_id")? > 0, "no master");
        }
        Ok(metric(MASTER, "synced_observers")? == 2 && metric(LEADER, "synced_observers")? == 0)
    };
    while !served().unwrap_or(false) {
        let state = served();
        ensure!(start.elapsed() < RETURN_TIME_MAX, "the master does not serve them: {state:?}");
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Writes at each observer, and compares the trees of all members.
fn write_everywhere(ensemble: &Ensemble, name: &str) -> Result<()> {
    for n in OBSERVERS {
        let mut client = superuser_session(ensemble.address(n))?;
        for i in 0..20 {
            create_open_znode(&mut client, &format!("/{name}-{n}-{i}"), "data")?;
        }
        client.drop_connection()?;
    }
    ensemble.check_trees(LEADER, ensemble.running_members())
}

/// Checks that sessions at observers live as long as their clients send pings, and can move to
/// other members and back.
fn keep_sessions(ensemble: &Ensemble) -> Result<()> {
    for n in OBSERVERS {
        let address = ensemble.address(n);
        let mut client = Client::open_with_timeout(address, SHORT_TIMEOUT_MS)?;
        let start = Instant::now();
        while start.elapsed() < PING_TIME {
            client.exchange(&[])?;
            ensure!(client.is_connected(), "member {}: a session is lost that pings", n + 1);
            thread::sleep(POLL_INTERVAL);
        }
        let session = client.session.clone();
        for to in [LEADER, n, MASTER, n, OBSERVERS[0], OBSERVERS[1], n] {
            client.drop_connection()?;
            client.resume_session(ensemble.address(to), &ConnectParams::resume_session())?;
            client.call_ok(Request::sync("/"))?;
        }
        let items = client.close()?;
        ensure!(items.iter().any(|item| matches!(item, ReceivedItem::Reply { .. })), "{items:?}");
        let mut ended = Client::from_session(session.context("no session")?);
        ended.connect(address, &ConnectParams::resume_session(), &[])?;
        ensure!(!ended.is_connected(), "the session is back");
    }
    Ok(())
}

/// Takes the follower down for a while, during which clients write at other members.
fn lose_the_master(ensemble: &mut Ensemble) -> Result<()> {
    ensemble.kill(MASTER)?;
    let mut client = superuser_session(ensemble.address(LEADER))?;
    for i in 0..5 {
        create_open_znode(&mut client, &format!("/meanwhile-{i}"), "data")?;
    }
    client.drop_connection()?;
    // As at the first start, our observer must not spend its attempts while a JVM starts.
    ensemble.pause(OBSERVERS[1])?;
    ensemble.start(MASTER)?;
    ensemble.wait_until_serving(MASTER)?;
    ensemble.resume(OBSERVERS[1])?;
    wait_until_served(ensemble)?;
    ensemble.wait_until_all_serve()
}

fn behind(master: ServerKind, leader: ServerKind) -> Result<()> {
    let other = reference_kind();
    let members = [
        (master, Participant),
        (leader.clone(), Participant),
        (leader, Participant),
        (other, Observer),
        (OURS, Observer),
    ];
    let config = faults::long_timeout_config(&OURS);
    let ensemble = Ensemble::with_roles(&members, config)?;
    let mut ensemble = ensemble.with_observer_master_port(&[MASTER, OBSERVERS[0], OBSERVERS[1]]);
    ensemble.found_with_quorum();
    // Our observer turns to the leader after ten failed attempts, and a JVM can take longer than
    // that to start. So the observers start last.
    for group in [&[LEADER - 1, LEADER][..], &[MASTER], &OBSERVERS] {
        group.iter().try_for_each(|n| ensemble.start(*n))?;
        ensemble.wait_until_all_serve()?;
    }
    ensure!(ensemble.leader() == Some(LEADER), "another member leads");
    wait_until_served(&ensemble)?;
    write_everywhere(&ensemble, "first")?;
    keep_sessions(&ensemble)?;
    lose_the_master(&mut ensemble)?;
    write_everywhere(&ensemble, "second")
}

#[test]
#[ignore = "needs ZooKeeper"]
fn quorate_observer_master_under_a_zookeeper_leader() {
    behind(OURS, reference_kind()).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_observer_master_under_a_quorate_leader() {
    behind(reference_kind(), OURS).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn quorate_observer_master_under_a_quorate_leader() {
    behind(OURS, OURS).unwrap();
}
