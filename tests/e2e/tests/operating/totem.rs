//! Operating an ensemble over Totem: changed settings, one-way firewalls, refused reconfigurations,
//! slow members and wrong clocks.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::servers::ServerKind;
use quorate_client::{Client, Error, Reconfig, ZnodeMode};
use std::fs;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use wire::ErrorCode;

/// The time limit for a test, allowing for a busy machine.
const TIME_MAX: Duration = Duration::from_secs(150);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

fn three(lines: &[&str]) -> Result<Ensemble> {
    let mut config = faults::single_kind_config(&ServerKind::TOTEM);
    config.lines.extend(lines.iter().map(|line| (*line).to_owned()));
    config.properties = vec!["znode.container.checkIntervalMs=200".to_owned()];
    Ensemble::new(&[ServerKind::TOTEM; 3], config)
}

fn run(test: impl Future<Output = Result<()>>) -> Result<()> {
    tokio::runtime::Runtime::new()?.block_on(async { tokio::time::timeout(TIME_MAX, test).await? })
}

async fn client(ensemble: &Ensemble, n: usize) -> Result<Client> {
    Ok(Client::connect(&ensemble.address(n).to_string()).await?)
}

async fn wait_for_log(ensemble: &Ensemble, n: usize, text: &str) -> Result<()> {
    while !ensemble.log_text(n)?.contains(text) {
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Creates ten nodes below `/q`, whose hard quota is three.
async fn exceed_a_quota(client: &Client) -> Result<()> {
    client.create("/q", "").await?;
    client.create("/zookeeper/quota/q", "").await?;
    let limits = "count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=3";
    client.create("/zookeeper/quota/q/zookeeper_limits", limits).await?;
    client.create("/zookeeper/quota/q/zookeeper_stats", "count=1,bytes=0").await?;
    for number in 0..10 {
        client.create(&format!("/q/{number}"), "").await?;
    }
    Ok(())
}

/// Checks that every member has these nodes below `/q`, and refuses one more.
async fn enforce_the_quota(ensemble: &Ensemble, nodes: usize) -> Result<()> {
    for n in 0..3 {
        let client = client(ensemble, n).await?;
        let created = client.create("/q/more", "").await;
        ensure!(matches!(created, Err(Error::Refused(ErrorCode::QuotaExceeded))), "{created:?}");
        let found = client.children("/q").await?.len();
        ensure!(found == nodes, "member {} has {found} of {nodes} nodes", n + 1);
    }
    Ok(())
}

#[test]
fn a_restart_of_all_with_another_setting_loses_no_write() -> Result<()> {
    let mut ensemble = three(&[])?;
    ensemble.add_config_line(1, "snapCount=4"); // its snapshot is later than the others'
    ensemble.start_all()?;
    run(async {
        exceed_a_quota(&client(&ensemble, 0).await?).await?;
        for n in 0..3 {
            ensemble.kill(n)?;
            ensemble.add_config_line(n, "enforceQuota=true");
        }
        ensemble.start_all()?;
        wait_for_log(&ensemble, 0, "now in effect").await?;
        enforce_the_quota(&ensemble, 10).await
    })
}

#[test]
fn a_rolling_restart_changes_a_setting_while_writes_continue() -> Result<()> {
    let mut ensemble = three(&[])?;
    ensemble.start_all()?;
    run(async {
        exceed_a_quota(&client(&ensemble, 0).await?).await?;
        for n in 0..3 {
            ensemble.stop(n)?;
            client(&ensemble, (n + 1) % 3).await?.create(&format!("/without-{n}"), "").await?;
            ensemble.add_config_line(n, "enforceQuota=true");
            ensemble.start_all()?;
            if n < 2 {
                wait_for_log(&ensemble, n, r#"file=["enforceQuota=true"]"#).await?;
                client(&ensemble, n).await?.create(&format!("/q/with-{n}"), "").await?;
            }
        }
        enforce_the_quota(&ensemble, 12).await
    })
}

#[test]
fn a_member_that_cannot_dial_catches_up_and_keeps_its_sessions() -> Result<()> {
    let mut ensemble = three(&["commitLogCount=500"])?;
    // Wrong ports in member 3's configuration simulate a firewall. The test sets them only after
    // the member's first start, because a member without data could not join through that firewall.
    ensemble.start_all()?;
    ensemble.kill(2)?;
    (0..2).for_each(|n| ensemble.prevent_dialling(2, n));
    ensemble.wait_until_all_serve()?;
    run(async {
        let writer = client(&ensemble, 0).await?;
        for _ in 0..600 {
            writer.set("/", "", None).await?; // more than the others keep in memory
        }
        ensemble.start_all()?;
        let (address, timeout) = (ensemble.address(2).to_string(), Duration::from_secs(4));
        let client = Client::builder(&address).session_timeout(timeout).connect().await?;
        client.create("/alive", "").mode(ZnodeMode::Ephemeral).await?;
        sleep(timeout * 2).await;
        ensure!(client.exists("/alive").await?.is_some());
        ensure!(client.get("/").await?.1.version == 600);
        Ok(())
    })
}

#[test]
fn removing_a_live_member_while_another_is_down_is_refused() -> Result<()> {
    let mut ensemble = three(&["reconfigEnabled=true", "skipACL=yes"])?;
    ensemble.start_all()?;
    run(async {
        ensemble.kill(2)?;
        let client = client(&ensemble, 0).await?;
        client.create("/without-3", "").await?;
        let remove = |id: &str| Reconfig { leaving: Some(id.to_owned()), ..Reconfig::default() };
        let refused = client.reconfig(remove("2")).await;
        ensure!(
            matches!(refused, Err(Error::Refused(ErrorCode::NewConfigNoQuorum))),
            "{refused:?}"
        );
        ensure!(std::str::from_utf8(&client.config().await?.0)?.contains("server.2="));
        client.reconfig(remove("3")).await?;
        Ok(())
    })
}

/// Writes at member 1 until twenty writes together take less time than one stall of the slow
/// member.
async fn write_until_quick(ensemble: &Ensemble) -> Result<()> {
    let client = client(ensemble, 0).await?;
    loop {
        let began = Instant::now();
        let is_quick = || began.elapsed() < Duration::from_millis(800);
        for _ in (0..20).take_while(|_| is_quick()) {
            client.set("/", "", None).await?;
        }
        if is_quick() && ensemble.log_text(2)?.contains("leaves the ring") {
            return Ok(());
        }
    }
}

#[test]
fn a_member_with_slow_syncs_is_excluded_until_its_disk_recovers() -> Result<()> {
    let mut ensemble = three(&[])?;
    let flag = ensemble.log_path(2).with_extension("slow");
    ensemble.preload_fault_library(2)?;
    ensemble.set_env_var(2, "SLOW_WHILE", flag.to_str().context("the path is no text")?);
    ensemble.start_all()?;
    fs::write(&flag, "")?;
    run(write_until_quick(&ensemble))?;
    ensure!(ensemble.log_text(2)?.contains("its disk is slow"));
    fs::remove_file(&flag)?;
    ensemble.wait_until_all_serve()
}

#[test]
fn a_member_that_is_paused_for_most_of_each_second_is_excluded() -> Result<()> {
    let mut ensemble = three(&[])?;
    ensemble.start_all()?;
    run(async {
        while !ensemble.log_text(2)?.contains("leaves the ring") {
            ensemble.pause(2)?;
            sleep(Duration::from_millis(800)).await;
            ensemble.resume(2)?;
            sleep(Duration::from_millis(200)).await;
        }
        write_until_quick(&ensemble).await
    })?;
    ensemble.wait_until_all_serve()
}

#[test]
fn a_late_clock_does_not_shorten_the_life_of_a_node() -> Result<()> {
    let mut ensemble = three(&[])?;
    ensemble.preload_fault_library(2)?;
    ensemble.set_env_var(2, "LATE_SECONDS", "120");
    ensemble.start_all()?;
    run(async {
        let (late, punctual) = (client(&ensemble, 2).await?, client(&ensemble, 0).await?);
        let (began, ttl) = (Instant::now(), Duration::from_secs(3));
        late.create("/ttl", "").mode(ZnodeMode::PersistentWithTtl(ttl)).await?;
        let skew = punctual.set("/", "", None).await?.mtime - late.set("/", "", None).await?.mtime;
        ensure!(skew > 60_000, "the clock is only {skew} ms late");
        while late.exists("/ttl").await?.is_some() {
            sleep(POLL_INTERVAL).await;
        }
        ensure!(began.elapsed() >= ttl, "it expired after {:?}", began.elapsed());
        Ok(())
    })
}
