//! The procedures that restart every member, in each order that the runbook allows. Writes must
//! continue while any one member is down, and none may be lost.

use super::scaling::{dynamic, line, reconfig};
use super::writer::CheckedWriter;
use super::{prepared, wait_for_voters};
use crate::on_each_engine;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::{ServerKind, quorate_command, reference_kind};

on_each_engine!(three_grow_to_five_and_shrink_without_an_outage);

#[test]
fn three_grow_to_five_and_shrink_without_an_outage_over_zab() -> Result<()> {
    three_grow_to_five_and_shrink_without_an_outage(&ServerKind::QUORATE)
}

fn three_grow_to_five_and_shrink_without_an_outage(kind: &ServerKind) -> Result<()> {
    grow_and_shrink(kind, [2, 1, 0], [3, 4])
}

/// Runs a procedure in each order of three members. `index` counts the orders.
fn in_every_order(procedure: impl Fn([usize; 3], usize) -> Result<()>) -> Result<()> {
    let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    orders.into_iter().enumerate().try_for_each(|(index, order)| {
        procedure(order, index).with_context(|| format!("in the order {order:?}"))
    })
}

macro_rules! slow_tests {
    ($($name:ident: $kind:expr),*) => {$(
        mod $name {
            use super::{ServerKind, Result, in_every_order};

            #[test]
            #[ignore = "slow"]
            fn scaling_in_every_order() -> Result<()> {
                let places = (0..5).flat_map(|one| (one + 1..5).map(move |other| [one, other]));
                let places: Vec<_> = places.collect();
                in_every_order(|order, index| {
                    let mut places = places.iter().skip(index).step_by(6);
                    places.try_for_each(|places| super::grow_and_shrink(&$kind, order, *places))
                })
            }

            #[test]
            #[ignore = "slow"]
            fn changing_a_setting_in_every_order() -> Result<()> {
                in_every_order(|order, _| super::change_a_setting(&$kind, order))
            }

            #[test]
            #[ignore = "slow"]
            fn reconfiguring_in_every_order() -> Result<()> {
                in_every_order(|order, _| super::remove_and_add(&$kind, order))
            }

            #[test]
            #[ignore = "slow"]
            fn recovering_in_every_order() -> Result<()> {
                in_every_order(|order, _| super::recover(&$kind, order))
            }

            #[test]
            #[ignore = "slow"]
            fn replacing_disks_in_every_order() -> Result<()> {
                in_every_order(|order, _| super::replace_disks(&$kind, order))
            }

            #[test]
            #[ignore = "slow"]
            fn shrinking_to_one_in_every_order() -> Result<()> {
                in_every_order(|order, _| super::shrink_to_one(&$kind, order))
            }
        }
    )*};
}
slow_tests!(zab: ServerKind::QUORATE, raft: ServerKind::RAFT, paxos: ServerKind::PAXOS, totem: ServerKind::TOTEM);

/// Restarts each member after `edit` has changed its files.
fn roll(
    ensemble: &mut Ensemble,
    writer: &CheckedWriter,
    order: &[usize],
    edit: impl Fn(&mut Ensemble, usize) -> Result<()>,
) -> Result<()> {
    for &n in order {
        ensemble.stop(n)?;
        writer.wait_for_write(&format!("while member {} is down", n + 1))?;
        edit(ensemble, n)?;
        ensemble.start(n)?;
        ensemble.wait_until_serving(n)?;
        writer.wait_for_write(&format!("after member {} is back", n + 1))?;
    }
    Ok(())
}

/// `places` are the places of members 4 and 5 in the restart that makes them observers.
fn grow_and_shrink(kind: &ServerKind, order: [usize; 3], places: [usize; 2]) -> Result<()> {
    let (three, five) = ([0, 1, 2], [0, 1, 2, 3, 4]);
    let mut ensemble = prepared(kind, 5)?;
    for n in three {
        ensemble.set_listed_members(n, &three);
        ensemble.start(n)?;
    }
    ensemble.wait_until_all_serve()?;
    let writer = CheckedWriter::start(&ensemble);
    writer.wait_for_write("at first")?;
    [3, 4].into_iter().try_for_each(|n| ensemble.start(n))?;
    roll(&mut ensemble, &writer, &order, |ensemble, n| {
        ensemble.set_listed_members(n, &five);
        Ok(())
    })?;
    ensemble.wait_until_all_serve()?;
    wait_for_voters(&ensemble, &[1, 2, 3, 4, 5])?;
    writer.check(&ensemble)?;

    let mut all = order.to_vec();
    places.into_iter().zip([3, 4]).for_each(|(place, n)| all.insert(place, n));
    let observers = [3, 4].map(|n| ensemble.server_line(n) + ":observer");
    roll(&mut ensemble, &writer, &all, |ensemble, n| {
        observers.iter().for_each(|line| ensemble.add_config_line(n, line));
        Ok(())
    })?;
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    [3, 4].into_iter().try_for_each(|n| ensemble.stop(n))?;
    roll(&mut ensemble, &writer, &order, |ensemble, n| {
        observers.iter().for_each(|line| ensemble.remove_config_line(n, line));
        ensemble.set_listed_members(n, &three);
        Ok(())
    })?;
    writer.check(&ensemble)
}

fn replace_disks(kind: &ServerKind, order: [usize; 3]) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.start_all()?;
    let writer = CheckedWriter::start(&ensemble);
    roll(&mut ensemble, &writer, &order, |ensemble, n| ensemble.replace_disk(n))?;
    writer.check(&ensemble)
}

/// The last voter cannot restart without an outage, so this only checks that no write is lost.
fn shrink_to_one(kind: &ServerKind, order: [usize; 3]) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.start_all()?;
    let writer = CheckedWriter::start(&ensemble);
    let observers = [1, 2].map(|n| ensemble.server_line(n) + ":observer");
    for n in order {
        writer.wait_for_write("before a restart")?;
        observers.iter().for_each(|line| ensemble.add_config_line(n, line));
        ensemble.restart(n)?;
    }
    wait_for_voters(&ensemble, &[1])?;
    writer.check(&ensemble)?;
    [1, 2].into_iter().try_for_each(|n| ensemble.stop(n))?;
    writer.wait_for_write("by the last voter")?;
    writer.check(&ensemble)
}

/// A rolling restart in which `can-stop` alone decides when the next member stops.
fn change_a_setting(kind: &ServerKind, order: [usize; 3]) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.start_all()?;
    let writer = CheckedWriter::start(&ensemble);
    let servers = Vec::from_iter(ensemble.addresses().iter().map(ToString::to_string)).join(",");
    for n in order {
        let mut can_stop = quorate_command("ensemble")?;
        can_stop.args(["can-stop", &(n + 1).to_string(), "--wait", "--timeout", "60"]);
        let answer = can_stop.args(["--server", &servers]).output()?;
        ensure!(answer.status.success(), "{answer:?}");
        ensemble.stop(n)?;
        writer.wait_for_write(&format!("while member {} is down", n + 1))?;
        ensemble.add_config_line(n, "enforceQuota=true");
        ensemble.start(n)?;
    }
    ensemble.wait_until_all_serve()?;
    wait_until("none differs", || Ok(ensemble.metric(0, "differing_settings_count")? == "0"))?;
    writer.check(&ensemble)
}

/// Removes each member with `reconfig`, and adds it again with a new disk.
fn remove_and_add(kind: &ServerKind, order: [usize; 3]) -> Result<()> {
    let mut ensemble = dynamic(kind, 3)?;
    ensemble.start_all()?;
    let writer = CheckedWriter::start(&ensemble);
    for n in order {
        reconfig(&ensemble, ["-remove", &(n + 1).to_string()])?;
        ensemble.stop(n)?;
        writer.wait_for_write(&format!("without member {}", n + 1))?;
        ensemble.replace_disk(n)?;
        ensemble.add_config_line(n, "quorate.bootstrap=never");
        ensemble.start(n)?;
        if *kind != ServerKind::QUORATE {
            reconfig(&ensemble, ["-add", &line(&ensemble, n).replace(';', ":observer;")])?;
        }
        ensemble.wait_until_all_serve()?;
        reconfig(&ensemble, ["-add", &line(&ensemble, n)])?;
        ensemble.wait_until_all_serve()?;
        wait_for_voters(&ensemble, &[1, 2, 3])?;
    }
    writer.check(&ensemble)
}

/// Recovers from the first member, and then starts the others in their order.
fn recover(kind: &ServerKind, [survivor, second, third]: [usize; 3]) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.start_all()?;
    let writer = CheckedWriter::start(&ensemble);
    // The survivor is part of every quorum from now on, so the recovery may lose nothing.
    ensemble.kill(third)?;
    writer.wait_for_write("without the third member")?;
    [second, survivor].into_iter().try_for_each(|n| ensemble.kill(n))?;
    (0..3).for_each(|n| ensemble.add_config_line(n, "quorate.bootstrap=never"));
    let is_zab = kind.uses_zookeeper_protocol();
    if is_zab {
        ensemble.set_listed_members(survivor, &[survivor]);
    } else {
        ensemble.add_config_line(survivor, &format!("engine={kind}"));
    }
    let done = quorate_command("recover")?
        .arg(ensemble.write_config(survivor)?)
        .args(["--yes", "--no-wait"])
        .output()?;
    ensure!(done.status.success(), "{done:?}");
    ensemble.start(survivor)?;
    for n in [second, third] {
        writer.wait_for_write("after the recovery")?;
        ensemble.replace_disk(n)?;
        ensemble.start(n)?;
    }
    if is_zab {
        ensemble.set_listed_members(survivor, &[0, 1, 2]);
        ensemble.restart(survivor)?;
    }
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    ensemble.wait_until_all_serve()?;
    ensemble.stop(survivor)?;
    writer.wait_for_write("without the survivor")?;
    writer.check(&ensemble)
}

/// Replaces ZooKeeper, rolls back, replaces a disk under ZooKeeper, and replaces ZooKeeper again.
#[test]
#[ignore = "needs ZooKeeper; slow"]
fn replacing_zookeeper_in_every_order() -> Result<()> {
    in_every_order(|order, _| {
        let mut ensemble = prepared(&reference_kind(), 3)?;
        ensemble.start_all()?;
        let writer = CheckedWriter::start(&ensemble);
        let replace = |ensemble: &mut Ensemble, kind: ServerKind| {
            for n in order {
                ensemble.stop(n)?;
                ensemble.start_as(n, kind.clone())?;
                ensemble.wait_until_all_serve()?;
                writer.wait_for_write(&format!("after member {} is {kind}", n + 1))?;
            }
            writer.check(ensemble)
        };
        replace(&mut ensemble, ServerKind::QUORATE)?;
        replace(&mut ensemble, reference_kind())?;
        roll(&mut ensemble, &writer, &order[1..2], |ensemble, n| ensemble.replace_disk(n))?;
        replace(&mut ensemble, ServerKind::QUORATE)
    })
}
