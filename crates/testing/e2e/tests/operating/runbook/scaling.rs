//! Scaling by editing the server lines, and adding a removed member again.

use super::{prepared, write};
use crate::on_each_engine;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::{Kind, ours};

on_each_engine!(
    one_grows_to_three,
    three_grow_to_five_and_shrink_again,
    a_removed_member_is_added_again
);

#[test]
fn a_removed_member_is_added_again_over_zab() -> Result<()> {
    a_removed_member_is_added_again(&Kind::QUORATE)
}

fn wait_for_voters(ensemble: &Ensemble, ids: &[u64]) -> Result<()> {
    let shows = |n| wait_until("conf shows the voters", || Ok(ensemble.voters(n)? == ids));
    ensemble.running().into_iter().try_for_each(shows)
}

fn one_grows_to_three(kind: &Kind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.list(0, &[0]);
    ensemble.start(0)?;
    write(&ensemble, 0, "/a")?;
    for n in [1, 2] {
        ensemble.start(n)?;
        ensemble.wait_for_log(n, "this member does not vote until")?;
    }
    write(&ensemble, 0, "/b")?;
    ensemble.list(0, &[0, 1, 2]);
    ensemble.restart(0)?;
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    ensemble.kill(0)?;
    write(&ensemble, 1, "/c")?;
    ensemble.all_have(&["/a", "/b", "/c"])
}

fn three_grow_to_five_and_shrink_again(kind: &Kind) -> Result<()> {
    let (three, five) = ([0, 1, 2], [0, 1, 2, 3, 4]);
    let mut ensemble = prepared(kind, 5)?;
    for n in three {
        ensemble.list(n, &three);
        ensemble.start(n)?;
    }
    write(&ensemble, 0, "/a")?;
    ensemble.wait_for_all()?;
    ensemble.list(2, &five);
    ensemble.restart(2)?;
    ensemble.wait_for_log(2, "the server lines are not in effect yet")?;
    ensure!(ensemble.voters(2)? == [1, 2, 3], "conf shows the file");
    [3, 4].into_iter().try_for_each(|n| ensemble.start(n))?;
    for n in [1, 0] {
        ensemble.list(n, &five);
        ensemble.stop(n)?;
        ensemble.start(n)?;
        ensemble.wait_for(n)?;
    }
    wait_for_voters(&ensemble, &[1, 2, 3, 4, 5])?;
    [0, 1].into_iter().try_for_each(|n| ensemble.kill(n))?;
    write(&ensemble, 3, "/b")?;
    ensemble.start_all()?;

    // Stop the members with the highest ids first, as a `StatefulSet` does.
    [4, 3].into_iter().try_for_each(|n| ensemble.stop(n))?;
    for n in [2, 1, 0] {
        ensemble.list(n, &three);
        ensemble.restart(n)?;
    }
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    ensemble.kill(0)?;
    write(&ensemble, 1, "/c")?;
    ensemble.all_have(&["/a", "/b", "/c"])
}

fn a_removed_member_is_added_again(kind: &Kind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    for n in 0..3 {
        ["reconfigEnabled=true", "skipACL=yes"].iter().for_each(|line| ensemble.configure(n, line));
    }
    ensemble.start_all()?;
    let line = format!("{};{}", ensemble.server_line(2), ensemble.address(2));
    let reconfig = |ensemble: &Ensemble, words: [&str; 2]| {
        let server = ensemble.address(0).to_string();
        let run =
            || Ok(ours("shell")?.args(["-server", &server, "reconfig"]).args(words).output()?);
        wait_until("reconfig succeeds", || {
            run().map(|output: std::process::Output| output.status.success())
        })
    };
    for (is_wiped, path) in [(false, "/a"), (true, "/b")] {
        reconfig(&ensemble, ["-remove", "3"])?;
        ensemble.kill(2)?;
        write(&ensemble, 0, path)?;
        if is_wiped {
            ensemble.replace_disk(2)?;
        }
        ensemble.start(2)?;
        reconfig(&ensemble, ["-add", &line])?;
        ensemble.wait_for_all()?;
        wait_for_voters(&ensemble, &[1, 2, 3])?;
    }
    ensemble.kill(0)?;
    write(&ensemble, 2, "/c")?;
    ensemble.all_have(&["/a", "/b", "/c"])
}
