//! `quorate lock` and `quorate elect` against the locks and elections of Curator and kazoo.

use super::lock_commands::{held, shell};
use anyhow::{Context, Result, ensure};
use e2e::interop_client::InteropClient;
use e2e::operator::wait_until;
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use e2e::signals::signal;
use quorate_client::Client;
use rustix::process::Signal;
use tokio::runtime::Runtime;

const KAZOO: &str = include_str!("lock_libraries/locks.py");
const CURATOR: &str = include_str!("lock_libraries/Locks.java");

/// One of our commands, and the locks of kazoo and of Curator that it must exclude.
const CONFLICTS: [(&[&str], &[&str], &[&str]); 5] = [
    (&["lock"], &["lock", "read", "write"], &["lock", "read", "write"]),
    // The plain lock of kazoo waits for no reader, not even for those of kazoo.
    (&["lock", "--shared"], &["write"], &["lock", "write"]),
    (&["elect"], &["lock"], &["latch", "lock"]),
    (&["lock", "--layout", "kazoo"], &["lock"], &[]),
    (&["lock", "--layout", "curator"], &[], &["lock"]),
];

/// Starts a command that prints `held`, and holds until a signal ends it.
fn start_ours(server: &Server, words: &[&str]) -> Result<InteropClient> {
    InteropClient::start(held(words[0], server, &words[1..], "echo held; exec sleep 1000")?)
}

fn stop_ours(mut ours: InteropClient) -> Result<()> {
    signal(&ours.process, Signal::TERM)?;
    ours.process.wait()?;
    Ok(())
}

/// Waits until a second contender has entered the queue, and checks that it does not get the lock.
fn check_waits(waiter: &mut InteropClient, server: &Server) -> Result<()> {
    wait_until("there are two contenders", || {
        Ok(shell(server, &["locks", "/locks/a"])?.lines().count() == 2)
    })?;
    ensure!(waiter.is_silent()?, "the lock is held twice");
    Ok(())
}

/// Passes the lock from their `kind` to our command, and back.
fn check_turns(
    server: &Server,
    words: &[&str],
    theirs: &mut InteropClient,
    kind: &str,
) -> Result<()> {
    ensure!(theirs.send_and_read_line(kind)? == "held");
    let mut ours = start_ours(server, words)?;
    check_waits(&mut ours, server).context("ours is second")?;
    ensure!(theirs.send_and_read_line("release")? == "released");
    ensure!(ours.read_line()? == "held");
    theirs.send_line(kind)?;
    check_waits(theirs, server).context("theirs is second")?;
    stop_ours(ours)?;
    ensure!(theirs.read_line()? == "held");
    ensure!(theirs.send_and_read_line("release")? == "released");
    Ok(())
}

fn check_libraries(kind: ServerKind) -> Result<()> {
    let server = Server::start(kind, Config::default())?;
    let mut kazoo = InteropClient::kazoo(&server, KAZOO)?;
    let mut curator = InteropClient::curator(&server, CURATOR)?;
    ensure!(kazoo.read_line()? == "ready" && curator.read_line()? == "ready");
    for (words, of_kazoo, of_curator) in CONFLICTS {
        for (name, theirs, kinds) in
            [("kazoo", &mut kazoo, of_kazoo), ("Curator", &mut curator, of_curator)]
        {
            for kind in kinds {
                let turns = check_turns(&server, words, theirs, kind);
                turns.with_context(|| format!("{words:?} and {name}'s {kind}"))?;
            }
        }
    }

    let mut reader = start_ours(&server, &["lock", "--shared"])?;
    ensure!(reader.read_line()? == "held");
    for theirs in [&mut kazoo, &mut curator] {
        ensure!(theirs.send_and_read_line("read")? == "held");
        ensure!(theirs.send_and_read_line("release")? == "released");
    }
    stop_ours(reader)?;

    // No command takes the write lock of the Rust client.
    let runtime = Runtime::new()?;
    let client = runtime.block_on(Client::connect(&server.address().to_string()))?;
    for mut theirs in [kazoo, curator] {
        for kind in ["lock", "read"] {
            let guard = runtime.block_on(client.write_lock("/locks/a").take())?;
            theirs.send_line(kind)?;
            check_waits(&mut theirs, &server).context(kind)?;
            runtime.block_on(guard.release())?;
            ensure!(theirs.read_line()? == "held");
            ensure!(theirs.send_and_read_line("release")? == "released");
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs Curator, kazoo"]
fn programs_in_java_and_python_exclude_ours_and_are_excluded() -> Result<()> {
    check_libraries(ServerKind::QUORATE)
}

#[test]
#[ignore = "needs ZooKeeper, Curator, kazoo"]
fn programs_in_java_and_python_exclude_ours_and_are_excluded_at_zookeeper() -> Result<()> {
    check_libraries(reference_kind())
}
