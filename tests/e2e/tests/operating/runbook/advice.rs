//! States without a quorum: `ensemble status` names the next step, and that step heals the ensemble.

use super::scaling::line;
use super::site::{
    expect, on_all_engines, running_hosts, running_site, site, wait_for_advice, zoo_cfg,
};
use super::write;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::network::Network;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;
use std::process::Command;

on_all_engines!(
    #[ignore = "slow"]
    following_the_advice_heals_the_ensemble
);
on_all_engines!(
    #[ignore = "slow"]
    two_histories_need_a_choice
);

fn following_the_advice_heals_the_ensemble(kind: &ServerKind) -> Result<()> {
    let mut ensemble =
        site(kind, &[1, 2, 3], &["quorate.bootstrap=never", "standaloneEnabled=false"])?;
    ensemble.start(0)?;
    wait_for_advice(&ensemble, "Start the members 2, 3.")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    wait_for_advice(&ensemble, "quorate init")?;
    expect(&["init", &zoo_cfg(&ensemble, 1)?], 0, "")?;
    ensemble.wait_until_all_serve()?;
    write(&ensemble, 0, "/a")?;

    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    wait_for_advice(&ensemble, "Start the members 2, 3. If their data is lost")?;
    ensemble.start_all()?;
    write(&ensemble, 0, "/b")?;

    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    [1, 2].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    wait_for_advice(&ensemble, "The members 2, 3 have lost their data")?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    let right = [0, 1, 2].map(|n| line(&ensemble, n));
    ensemble.edit_config(0, &right[..1])?;
    expect(&["recover", "--yes", &zoo_cfg(&ensemble, 0)?], 0, "only voter")?;
    ensemble.edit_config(0, &right)?;
    [1, 2].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])?;
    super::wait_for_voters(&ensemble, &[1, 2, 3])?;

    for has_wrong_hosts in [true, false] {
        (0..3).try_for_each(|n| ensemble.kill(n))?;
        for n in 0..3 {
            let wrong = |other: usize| {
                right[other].replacen(
                    "127.0.0.1",
                    "127.0.0.9",
                    usize::from(has_wrong_hosts && other != n),
                )
            };
            ensemble.edit_config(n, &[0, 1, 2].map(wrong))?;
            ensemble.start(n)?;
        }
        if has_wrong_hosts {
            wait_for_advice(&ensemble, "Repair the links")?;
        }
    }
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

fn two_histories_need_a_choice(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3], &["quorate.bootstrap=quorum"])?;
    write(&ensemble, 2, "/old")?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    for n in [0, 1] {
        ensemble.replace_disk(n)?;
        ensemble.start(n)?;
    }
    write(&ensemble, 0, "/new")?;
    ensemble.start(2)?;
    wait_for_advice(&ensemble, "Choose the history")?;
    ensemble.stop(2)?;
    ensemble.replace_disk(2)?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/new"])
}

/// The namespaces are routed, so no multicast datagram arrives.
#[test]
#[ignore = "needs root"]
fn totem_survives_without_multicast_and_reports_blocked_udp() -> Result<()> {
    let network = Network::new(3)?;
    let mut config = e2e::faults::single_kind_config(&ServerKind::TOTEM);
    config.lines.extend(
        ["transport=udp", "group=239.192.0.1:2889"].map(|it| format!("quorate.totem.{it}")),
    );
    let mut ensemble =
        Ensemble::in_namespaces(&[ServerKind::TOTEM; 3], config, &network.namespaces)?;
    ensemble.start_all()?;
    let status = ["ensemble", "status", "--server", &running_hosts(&ensemble)];
    let shows = |code, part| {
        ensemble
            .run_in_namespace(0, || wait_until(part, || expect(&status, code, part).map(|_| true)))
    };
    let block_udp = |verb: &str| {
        (0..3).try_for_each(|n| {
            ensemble.run_in_namespace(n, || {
                ensure!(
                    Command::new("ip")
                        .args(["rule", verb, "ipproto", "udp", "blackhole"])
                        .status()?
                        .success()
                );
                Ok(())
            })
        })
    };
    shows(0, "Multicast from member 1 does not reach 2, 3")?;
    block_udp("add")?;
    shows(1, "UDP from 1 does not reach 2")?;
    shows(1, "Repair the links")?;
    block_udp("delete")?;
    ensemble.run_in_namespace(0, || write(&ensemble, 0, "/a"))
}
