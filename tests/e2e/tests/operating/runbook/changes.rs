//! An operator who follows `quorate ensemble change`, beside a checking writer.

use super::operator::{Change, Reloads, member_status, restart_all};
use super::scaling::line;
use super::site::{expect, on_all_engines, running_hosts, running_site, zoo_cfg};
use super::writer::CheckedWriter;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;
use serde_json::Value;

on_all_engines!(
    #[ignore = "slow"]
    a_dead_host_is_replaced
);
on_all_engines!(
    #[ignore = "slow"]
    static_members_move_grow_and_shrink
);
on_all_engines!(
    #[ignore = "slow"]
    dynamic_members_move_grow_and_shrink
);

on_all_engines!(
    #[ignore = "slow"]
    a_running_leader_is_replaced
);
on_all_engines!(
    #[ignore = "slow"]
    three_members_move_in_nine_steps
);
on_all_engines!(
    #[ignore = "slow"]
    a_replaced_host_that_starts_again_is_named
);

/// Takes the command's steps until the members are these hosts. Returns the operator's steps.
fn change(ensemble: &mut Ensemble, writer: &CheckedWriter, hosts: &[usize]) -> Result<Vec<String>> {
    let wanted = Vec::from_iter(hosts.iter().map(|n| line(ensemble, *n)));
    // As an operator does, name only one member if it stays.
    let asked = hosts.iter().copied().find(|n| ensemble.is_up(*n));
    Change { hosts, wanted, asked, reloads: Reloads::OneByOne }.follow(ensemble, writer)
}

fn a_dead_host_is_replaced(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3, 3, 4], &[])?;
    let writer = CheckedWriter::start(&ensemble);
    let elections = |ensemble: &Ensemble| {
        anyhow::Ok(member_status(ensemble, 0)?["elections"].as_array().map_or(0, Vec::len))
    };
    for (dead, new) in [(2, 3), (3, 4)] {
        ensemble.kill(dead)?;
        writer.wait_for_write("without the dead host")?;
        let before = elections(&ensemble)?;
        let mut steps = change(&mut ensemble, &writer, &[0, 1, new])?;
        steps.sort();
        assert_eq!(steps, ["reload 1", "reload 2", &format!("start {}", ensemble.id(new))]);
        // Totem has no elections, and counts each new ring as one.
        ensure!(elections(&ensemble)? <= before + 1 || *kind == ServerKind::TOTEM);
    }
    let hosts = running_hosts(&ensemble);
    expect(
        &["ensemble", "can-stop", "1", "--wait", "--timeout", "60", "--server", &hosts],
        0,
        "can stop",
    )?;
    ensemble.stop(0)?;
    writer.wait_for_write("with the new member's vote")?;
    restart_all(&mut ensemble, &writer)
}

fn a_running_leader_is_replaced(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3, 4], &[])?;
    let (writer, leader) = (CheckedWriter::start(&ensemble), ensemble.wait_for_leader()?);
    change(&mut ensemble, &writer, &[(leader + 1) % 3, (leader + 2) % 3, 3])?;
    restart_all(&mut ensemble, &writer)
}

fn three_members_move_in_nine_steps(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3, 1, 2, 3, 4, 5], &[])?;
    let writer = CheckedWriter::on_all_hosts(&ensemble);
    for (hosts, count) in [(&[3, 4, 5][..], 9), (&[3, 4, 5, 6, 7], 4)] {
        let wanted = Vec::from_iter(hosts.iter().map(|n| line(&ensemble, *n)));
        let change = Change { hosts, wanted, asked: None, reloads: Reloads::AllAtOnce };
        let steps = change.follow(&mut ensemble, &writer)?;
        ensure!(steps.len() == count, "{steps:?}");
    }
    restart_all(&mut ensemble, &writer)
}

fn a_replaced_host_that_starts_again_is_named(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3, 3], &[])?;
    let writer = CheckedWriter::on_all_hosts(&ensemble);
    ensemble.kill(2)?;
    change(&mut ensemble, &writer, &[0, 1, 3])?;
    let other_name =
        format!("{},localhost:{}", running_hosts(&ensemble), ensemble.address(3).port());
    let text = expect(&["ensemble", "status", "--server", &other_name], 0, "Voters: 1, 2, 3")?;
    ensure!(!text.contains("Several servers"), "two addresses of one server: {text}");

    ensemble.start(2)?;
    let hosts = running_hosts(&ensemble);
    let new_line = line(&ensemble, 3);
    let new_address = new_line.split(['=', ':']).skip(1).take(2).collect::<Vec<_>>().join(":");
    // The old host can cause an election, during which no leader lists the member.
    wait_until("status names both servers", || {
        let listed = format!("The leader lists it at {new_address}.");
        let text = expect(&["ensemble", "status", "--json", "--server", &hosts], 0, &listed)?;
        ensure!(text.contains("Several servers run as member 3"), "{text}");
        let status: Value = serde_json::from_str(&text)?;
        let in_sync = [0, 1, 2, 3].map(|row| status["members"][row]["in_sync"] == true);
        Ok(status["health"] == "degraded" && in_sync == [true, true, false, false])
    })?;
    expect(&["ensemble", "can-stop", "1", "--server", &hosts], 1, "Several servers run as")?;
    let wanted = [0, 1, 3].map(|n| line(&ensemble, n)).join(",");
    expect(
        &["ensemble", "change", &wanted, "--server", &hosts],
        4,
        "stop member 3 on its old host",
    )?;

    ensemble.stop(2)?;
    ensure!(change(&mut ensemble, &writer, &[0, 1, 3])?.is_empty());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_replaced_zab_host_does_not_take_the_place_of_its_stopped_successor() -> Result<()> {
    for lines in [&[][..], &["reconfigEnabled=true", "skipACL=yes", "standaloneEnabled=false"]] {
        let mut ensemble = running_site(&ServerKind::QUORATE, &[1, 2, 3, 3], lines)?;
        let writer = CheckedWriter::on_all_hosts(&ensemble);
        ensemble.kill(2)?;
        change(&mut ensemble, &writer, &[0, 1, 3])?;
        ensemble.stop(3)?;
        ensemble.start(2)?;
        wait_until("the old host is refused", || {
            let log = std::fs::read_to_string(ensemble.log_path(ensemble.wait_for_leader()?))?;
            Ok(log.contains("a replaced host runs as member 3"))
        })?;
        writer.wait_for_write("beside the old host")?;
        ensure!(member_status(&ensemble, 2)?["role"].is_null(), "{lines:?}");
        ensemble.stop(2)?;
        ensemble.stop(0)?;
        ensemble.start(3)?;
        writer.wait_for_write("with the successor's vote")?;
    }
    Ok(())
}

fn static_members_move_grow_and_shrink(kind: &ServerKind) -> Result<()> {
    move_grow_and_shrink(kind, &[])
}

fn dynamic_members_move_grow_and_shrink(kind: &ServerKind) -> Result<()> {
    move_grow_and_shrink(kind, &["reconfigEnabled=true", "skipACL=yes", "standaloneEnabled=false"])
}

fn move_grow_and_shrink(kind: &ServerKind, settings: &[&str]) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3, 1, 4, 5, 6, 7, 8, 9], settings)?;
    let writer = CheckedWriter::on_all_hosts(&ensemble);
    let (only, hosts) = (line(&ensemble, 0), running_hosts(&ensemble));
    let shrink = ["ensemble", "change", &only, "--server", &hosts];
    expect(&[&shrink[..], &["--dry-run"]].concat(), 4, "remove 2, 3")?;
    expect(&shrink, 1, "pass --yes")?;
    change(&mut ensemble, &writer, &[3, 1, 2])?;
    ensemble.kill(2)?;
    for hosts in [&[3, 1, 4][..], &[3, 1, 4, 5, 6], &[4, 5, 6], &[5], &[7, 8, 9]] {
        change(&mut ensemble, &writer, hosts)?;
        restart_all(&mut ensemble, &writer).with_context(|| format!("{hosts:?}"))?;
    }
    Ok(())
}

#[test]
fn a_member_reloads_only_lines_with_which_it_can_run_and_start() -> Result<()> {
    let mut ensemble = running_site(&ServerKind::QUORATE, &[1, 2, 3, 1], &[])?;
    let file = zoo_cfg(&ensemble, 0)?;
    let copy = format!("{file}.new");
    std::fs::write(&copy, std::fs::read_to_string(file)? + "\nserver.9=127.0.0.1:1:2\n")?;
    expect(&["ensemble", "reload", &copy], 1, "has other lines")?;
    for (hosts, refusal) in [(&[0][..], "standaloneEnabled=false"), (&[3, 1, 2], "restart it")] {
        ensemble.edit_config(0, &Vec::from_iter(hosts.iter().map(|n| ensemble.server_line(*n))))?;
        expect(&["ensemble", "reload", &zoo_cfg(&ensemble, 0)?], 1, refusal)?;
    }
    assert_eq!(ensemble.voters(0)?, [1, 2, 3]);
    Ok(())
}

#[test]
fn no_member_is_stopped_for_a_host_that_does_not_resolve() -> Result<()> {
    let ensemble = running_site(&ServerKind::QUORATE, &[1, 2, 3], &[])?;
    // The resolver refuses an empty label without asking a name server.
    let wanted = [0, 1, 2].map(|n| line(&ensemble, n)).join(",").replacen("127.0.0.1", "a..b", 1);
    let change = ["ensemble", "change", &wanted, "--server", &running_hosts(&ensemble)];
    expect(&change, 1, "a..b does not resolve").map(drop)
}

#[test]
#[ignore = "long"]
fn can_stop_says_yes_while_zabs_files_differ() -> Result<()> {
    let mut ensemble = running_site(&ServerKind::QUORATE, &[1, 2, 3, 4, 5], &[])?;
    let writer = CheckedWriter::start(&ensemble);
    let (lines, leader) =
        ([0, 1, 2, 3, 4].map(|n| line(&ensemble, n)), ensemble.wait_for_leader()?);
    for n in [3, 4, (leader + 1) % 3, (leader + 2) % 3, leader] {
        if ensemble.is_up(n) {
            let (id, hosts) = ((n + 1).to_string(), running_hosts(&ensemble));
            expect(
                &["ensemble", "can-stop", &id, "--wait", "--timeout", "60", "--server", &hosts],
                0,
                "can stop",
            )?;
            ensemble.stop(n)?;
            writer.wait_for_write("after a yes")?;
        }
        ensemble.edit_config(n, &lines)?;
        ensemble.start(n)?;
    }
    super::wait_for_voters(&ensemble, &[1, 2, 3, 4, 5])?;
    writer.check(&ensemble)
}
