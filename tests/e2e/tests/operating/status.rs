//! `quorate ensemble status` and `can-stop`, and the outage that members report.

use crate::on_each_engine;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::network::Network;
use e2e::operator::wait_until;
use e2e::servers::{ServerKind, quorate_command, reference_kind};
use e2e::{faults, raw};
use serde_json::Value;
use std::collections::BTreeSet;

on_each_engine!(the_answer_follows_the_members, an_outage_includes_its_detection);

/// Runs `quorate ensemble` with the client ports of all members. Returns its exit code and output.
fn ask(ensemble: &Ensemble, words: &[&str]) -> Result<(i32, String)> {
    let hosts = Vec::from_iter((0..ensemble.size()).map(|n| ensemble.address(n).to_string()));
    run(&[words, &["--server", &hosts.join(",")]].concat())
}

fn run(words: &[&str]) -> Result<(i32, String)> {
    let output = quorate_command("ensemble")?.args(words).output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    Ok((output.status.code().context("it was killed")?, text))
}

/// Waits for this exit code and text, because a busy machine can make a member seem unreachable.
fn expect(ensemble: &Ensemble, n: usize, code: i32, text: &str) -> Result<()> {
    wait_until(&format!("can-stop says {text:?}"), || {
        let answer = ask(ensemble, &["can-stop", &(n + 1).to_string()])?;
        ensure!(answer.0 == code && answer.1.contains(text), "{answer:?}");
        Ok(true)
    })
}

fn started(kind: &ServerKind) -> Result<Ensemble> {
    let config = faults::long_timeout_config(kind);
    let mut ensemble = Ensemble::new(&vec![kind.clone(); 3], config)?;
    ensemble.start_all()?;
    Ok(ensemble)
}

#[test]
fn the_answer_follows_the_members_over_zab() -> Result<()> {
    the_answer_follows_the_members(&ServerKind::QUORATE)
}

fn the_answer_follows_the_members(kind: &ServerKind) -> Result<()> {
    let mut ensemble = started(kind)?;
    (0..3).try_for_each(|n| expect(&ensemble, n, 0, "can stop. 2 of 3 voters would remain"))?;
    expect(&ensemble, 8, 2, "no member 9")?;
    wait_until("the status is complete", || {
        let status: Value = serde_json::from_str(&ask(&ensemble, &["status", "--json"])?.1)?;
        ensure!(status["voters"] == serde_json::json!([1, 2, 3]), "{status}");
        let is_fine = |n: usize| {
            status["links"][n]["state"] == "up" && status["members"][n]["version"].is_string()
        };
        Ok((0..3).all(is_fine))
    })?;

    ensemble.stop(2)?;
    expect(&ensemble, 0, 1, "not a quorum")?;
    expect(&ensemble, 2, 0, "can stop")?;
    let waited = ask(&ensemble, &["can-stop", "1", "--wait", "--timeout", "1"])?;
    ensure!(waited.0 != 0, "{waited:?}");
    ensemble.start(2)?;
    let waited = ask(&ensemble, &["can-stop", "1", "--wait", "--timeout", "120"])?;
    ensure!(waited.0 == 0, "{waited:?}");
    ensemble.kill(0)?;
    wait_until("the others commit", || Ok(ensemble.znode_paths(1).is_ok()))?;

    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    expect(&ensemble, 0, 3, "no member responds")
}

/// A ZAB follower could not rejoin in this way, because it needs the votes of a quorum.
#[test]
fn the_leader_must_not_stop_while_its_followers_cannot_connect() -> Result<()> {
    for kind in [ServerKind::RAFT, ServerKind::PAXOS] {
        let mut ensemble = started(&kind)?;
        let leader = ensemble.wait_for_leader()?;
        let (a, b) = ((leader + 1) % 3, (leader + 2) % 3);
        for (n, other) in [(a, b), (b, a)] {
            expect(&ensemble, n, 0, "can stop")?;
            ensemble.prevent_dialling(n, other);
            ensemble.restart(n)?;
        }
        expect(&ensemble, leader, 1, "their links would not sustain a quorum")?;
        expect(&ensemble, a, 0, "can stop")?;
    }
    Ok(())
}

/// The router drops packets silently, so the followers' idle connections stay open.
#[test]
#[ignore = "needs root"]
fn a_silent_partition_between_followers_is_found() -> Result<()> {
    for kind in [ServerKind::QUORATE, ServerKind::RAFT, ServerKind::PAXOS] {
        let mut network = Network::new(3)?;
        let config = faults::long_timeout_config(&kind);
        let mut ensemble = Ensemble::in_namespaces(&vec![kind; 3], config, &network.namespaces)?;
        ensemble.start_all()?;
        let leader = ensemble.wait_for_leader()?;
        let (a, b) = ((leader + 1) % 3, (leader + 2) % 3);
        let expect =
            |n, code, text| ensemble.run_in_namespace(leader, || expect(&ensemble, n, code, text));
        expect(leader, 0, "can stop")?;
        network.set_blocked_pairs(&BTreeSet::from([(a, b), (b, a)]))?;
        let id = (leader + 1).to_string();
        let first = ensemble.run_in_namespace(leader, || ask(&ensemble, &["can-stop", &id]))?;
        ensure!(first.0 != 0, "an earlier test was used: {first:?}");
        expect(leader, 1, "no response from")?;
        expect(a, 0, "can stop")?;
        network.heal()?;
        expect(leader, 0, "can stop")?;
    }
    Ok(())
}

#[test]
fn the_members_are_found_through_a_configuration_file() -> Result<()> {
    let mut ensemble =
        Ensemble::new(&vec![ServerKind::RAFT; 3], faults::long_timeout_config(&ServerKind::RAFT))?;
    for (n, other) in (0..3).flat_map(|n| (0..3).map(move |other| (n, other))) {
        let line = format!("{};{}", ensemble.server_line(other), ensemble.address(other));
        ensemble.add_config_line(n, &line);
    }
    let (mut ensemble, admins) = ensemble.with_admin_servers();
    ensemble.start_all()?;
    let file = ensemble.write_config(1)?.display().to_string();
    let admins = Vec::from_iter(admins.iter().map(ToString::to_string)).join(",");
    for flags in [&["--config", &file][..], &["2", "--admin", &admins]] {
        let (code, text) = run(&[&["can-stop", "--wait", "--timeout", "60"], flags].concat())?;
        ensure!(code == 0 && text.contains("Member 2 can stop"), "{text}");
    }
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn the_link_between_two_zookeepers_is_unknown() -> Result<()> {
    let kinds = [reference_kind(), reference_kind(), ServerKind::QUORATE];
    let mut ensemble = Ensemble::new(&kinds, faults::long_timeout_config(&ServerKind::QUORATE))?;
    ensemble.start_led_by_last_voter()?;
    expect(&ensemble, 2, 3, "member 1 runs ZooKeeper, and member 2 runs ZooKeeper")?;
    expect(&ensemble, 0, 0, "can stop")?;
    let (_, text) = ask(&ensemble, &["status"])?;
    ensure!(text.contains("tested in one direction only"), "{text}");
    Ok(())
}

#[test]
fn an_outage_includes_its_detection_over_zab() -> Result<()> {
    an_outage_includes_its_detection(&ServerKind::QUORATE)
}

/// No engine detects a silent member within half a tick, so that is a lower bound on any machine.
fn an_outage_includes_its_detection(kind: &ServerKind) -> Result<()> {
    let mut config = faults::config();
    config.lines.retain(|line| !line.starts_with("tickTime="));
    config.lines.push("tickTime=2000".to_owned());
    let mut ensemble = Ensemble::new(&vec![kind.clone(); 3], config)?;
    ensemble.start_all()?;
    let leader = ensemble.wait_for_leader()?;
    let address = ensemble.address((leader + 1) % 3);
    let elections = || -> Result<Vec<Value>> {
        let mut status: Value = serde_json::from_str(&raw::four_letter_word(address, "qsts")?)?;
        Ok(serde_json::from_value(status["elections"].take())?)
    };
    ensemble.pause(leader)?;
    wait_until("a member reports the whole outage", || {
        let elections = elections()?;
        let is_long = |it: &Value| it["unavailable_ms"].as_u64() >= Some(900);
        ensure!(elections.iter().any(is_long), "{elections:?}");
        Ok(true)
    })
}
