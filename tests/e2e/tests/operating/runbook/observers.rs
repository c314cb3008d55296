//! Observers take over after the datacenter with all voters is lost.

use super::scaling::line;
use super::site::{expect, on_all_engines, run, running_hosts, zoo_cfg};
use super::write;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;
use std::fs;
use wire::quorum::PeerType;

on_all_engines!(observers_take_over_from_a_lost_datacenter);

/// The voters 1 to 3 and the observers 4 and 5, which do not run yet.
pub(super) fn site_with_observers(kind: &ServerKind) -> Result<Ensemble> {
    let ServerKind::Ours(engine) = kind else { anyhow::bail!("{kind} is not Quorate") };
    let mut config = faults::single_kind_config(kind);
    config.lines.extend([format!("engine={engine}"), "standaloneEnabled=false".to_owned()]);
    let mut members = vec![(kind.clone(), PeerType::Participant); 3];
    members.resize(5, (kind.clone(), PeerType::Observer));
    Ensemble::with_roles(&members, config)
}

/// Gives an observer these server lines, as a voter.
fn promote(ensemble: &mut Ensemble, n: usize, lines: &[String]) -> Result<()> {
    ensemble.edit_config(n, lines)?;
    let config = zoo_cfg(ensemble, n)?;
    Ok(fs::write(&config, fs::read_to_string(&config)?.replace("peerType=observer\n", ""))?)
}

fn observers_take_over_from_a_lost_datacenter(kind: &ServerKind) -> Result<()> {
    let mut ensemble = site_with_observers(kind)?;
    ensemble.start_all()?;
    let hosts = running_hosts(&ensemble);
    write(&ensemble, 3, "/a")?;
    ensemble.check_all_have_znodes(&["/a"])?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    wait_until("the status names the observers", || {
        let (_, text) = run(&["ensemble", "status", "--server", &hosts])?;
        ensure!(text.contains("`quorate recover --check ZOO_CFG` on 4, 5;"), "{text}");
        Ok(text.contains("An observer can take over"))
    })?;

    [3, 4].into_iter().try_for_each(|n| ensemble.stop(n))?;
    let mut ranks = Vec::new();
    for n in [3, 4] {
        let text = expect(&["recover", "--check", &zoo_cfg(&ensemble, n)?], 0, "")?;
        let rank = text.lines().find_map(|line| line.strip_prefix("rank="));
        ranks.push(rank.context(text.clone())?.to_owned());
    }
    let (code, _) = run(&["recover", "--check", &zoo_cfg(&ensemble, 3)?, "--survivor", &ranks[1]])?;
    let [best, other] = if code == 0 { [3, 4] } else { [4, 3] };
    let lines = [best, other].map(|n| line(&ensemble, n).replace(":observer", ""));
    promote(&mut ensemble, best, &lines[..1])?;
    let (config, ranks) = (zoo_cfg(&ensemble, best)?, ranks.join(","));
    expect(&["recover", "--yes", "--no-wait", &config, "--survivor", &ranks], 0, "only voter")?;
    ensemble.start(best)?;
    write(&ensemble, best, "/b")?;

    ensemble.replace_disk(other)?;
    promote(&mut ensemble, other, &lines)?;
    ensemble.start(other)?;
    ensemble.edit_config(best, &lines)?;
    expect(&["ensemble", "reload", &config], 0, "")?;
    super::wait_for_voters(&ensemble, &[4, 5])?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}
