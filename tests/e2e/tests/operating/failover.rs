//! The settings for fast failover, and the readiness probe for rolling restarts.

use crate::on_each_engine;
use crate::operating::admin::ask;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults::long_timeout_config;
use e2e::operator::wait_until;
use e2e::play::Client;
use e2e::program::{ConnectParams, Request, RequestField};
use e2e::raw;
use e2e::servers::{Config, ServerKind};
use std::net::SocketAddr;

/// The lines of the first code block of the page on failover.
fn documented_settings() -> Result<Vec<&'static str>> {
    let page = include_str!("../../../../docs/operating/failover.md");
    Ok(page.split("```\n").nth(1).context("a code block")?.lines().collect())
}

/// Starts an ensemble with the usual timeouts, and changes them in two rolling restarts.
fn with_fast_failover(kind: &ServerKind) -> Result<Ensemble> {
    let usual = ["tickTime=2000", "initLimit=10", "syncLimit=5", "4lw.commands.whitelist=*"];
    let mut ensemble = three(kind, Config::from_lines(&usual))?;
    ensemble.start_all()?;
    ensemble.create_znode(0, "/before")?;
    let last = documented_settings()?;
    for lines in [&[&last[..], &["syncLimit=20"]].concat(), &last] {
        for n in 0..3 {
            lines.iter().for_each(|line| ensemble.add_config_line(n, line));
            ensemble.restart(n)?;
            ensemble.check_all_have_znodes(&["/before"])?;
        }
    }
    Ok(ensemble)
}

fn three(kind: &ServerKind, config: Config) -> Result<Ensemble> {
    Ensemble::new(&[kind.clone(), kind.clone(), kind.clone()], config)
}

fn fast_failover_replaces_a_silent_leader_and_keeps_sessions(kind: &ServerKind) -> Result<()> {
    let mut ensemble = with_fast_failover(kind)?;
    let setting = |name: &str| -> Result<u64> {
        let mut value = 0;
        wait_until("the member shows its settings", || {
            value = raw::four_letter_field(ensemble.address(0), "conf", &format!("{name}="))?
                .parse()?;
            Ok(true)
        })?;
        Ok(value)
    };
    // All but the first are what the usual `zoo.cfg` gives.
    ensure!(setting("tickTime")? * setting("syncLimit")? <= 1_000);
    ensure!(setting("tickTime")? * setting("initLimit")? == 20_000);
    ensure!((setting("minSessionTimeout")?, setting("maxSessionTimeout")?) == (4_000, 40_000));

    let leader = ensemble.wait_for_leader()?;
    let (address, mut client) = (ensemble.address((leader + 1) % 3), Client::default());
    let mut write = || {
        wait_until("the session writes", || {
            let resumes_session = client.session.is_some();
            client.abandon_connection();
            client.connect(
                address,
                &ConnectParams { resumes_session, ..ConnectParams::new_session() },
                &[],
            )?;
            ensure!(client.is_connected(), "the session was not accepted");
            client
                .call_ok(Request::set_data("/before", RequestField::Bytes(vec![1]), -1))
                .map(|_| true)
        })?;
        client.session.as_ref().map(|session| session.id).context("a session")
    };
    let session = write()?;
    ensemble.pause(leader)?;
    ensure!(write()? == session, "the session has changed");
    ensemble.resume(leader)?;
    ensemble.check_all_have_znodes(&["/before"])
}

fn status(admin: SocketAddr, path: &str) -> Result<u16> {
    Ok(ask(admin, "GET", path, "", &[])?.status)
}

fn wait_until_rejoined(admin: SocketAddr) -> Result<()> {
    wait_until("the member has rejoined", || Ok(status(admin, REJOINED)? == 200))
}

fn next_member_can_stop_once_the_last_has_rejoined(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, admins) = three(kind, long_timeout_config(kind))?.with_admin_servers();
    ensemble.start_all()?;
    admins.iter().try_for_each(|admin| wait_until_rejoined(*admin))?;
    ensemble.create_znode(0, "/kept")?;
    let leader = ensemble.wait_for_leader()?;
    let other = (leader + 1) % 3;
    ensemble.stop(other)?;
    ensemble.replace_disk(other)?;
    ensemble.start(other)?;
    wait_until_rejoined(admins[other])?;
    ensemble.kill(leader)?;
    ensemble.check_all_have_znodes(&["/kept"])
}

on_each_engine!(
    fast_failover_replaces_a_silent_leader_and_keeps_sessions,
    next_member_can_stop_once_the_last_has_rejoined,
);

#[test]
fn fast_failover_over_zab() -> Result<()> {
    fast_failover_replaces_a_silent_leader_and_keeps_sessions(&ServerKind::QUORATE)
}

#[test]
fn next_member_can_stop_over_zab() -> Result<()> {
    next_member_can_stop_once_the_last_has_rejoined(&ServerKind::QUORATE)
}

#[test]
fn read_only_member_is_ready_only_if_it_has_rejoined_since_its_start() -> Result<()> {
    let mut config = long_timeout_config(&ServerKind::QUORATE);
    config.lines.push("readonlymode.enabled=true".to_owned());
    let (mut ensemble, admins) = three(&ServerKind::QUORATE, config)?.with_admin_servers();
    let address = ensemble.address(0);
    let wait_until_read_only = || {
        wait_until(
            "the member is read-only",
            || Ok(raw::four_letter_word(address, "isro")? == "ro"),
        )
    };
    ensemble.start_all()?;
    wait_until_rejoined(admins[0])?;
    ensemble.stop(1)?;
    ensemble.stop(2)?;
    wait_until_read_only()?;
    ensure!(status(admins[0], REJOINED)? == 200);
    ensemble.stop(0)?;
    ensemble.start(0)?;
    wait_until_read_only()?;
    ensure!((status(admins[0], "/readyz")?, status(admins[0], REJOINED)?) == (200, 503));
    Ok(())
}

const REJOINED: &str = "/readyz?rejoined";
