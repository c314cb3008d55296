//! A member whose tree differs from the others' stops serving, and recovers at its next start.

use crate::on_each_engine;
use crate::operating::admin::ask;
use anyhow::{Context, Result, ensure};
use base::Zxid;
use e2e::ensemble::{Ensemble, SERVE_TIME_MAX};
use e2e::servers::ServerKind;
use e2e::{faults, raw};
use quorate_client::Client;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::{Compression, SnapshotItem, SnapshotReader, SnapshotWriter, StdDisk};
use test_env::free_port;
use wire::NodeRecord;

/// Adds the znode `/ghost` to the first snapshot of a stopped member. All checksums stay valid.
fn add_ghost(data: &Path) -> Result<()> {
    let (dir, disk) = (data.join("version-2"), StdDisk);
    let mut reader = SnapshotReader::open(&disk, &dir.join("snapshot.0"), Compression::None)?;
    let (mut acls, mut nodes) = (Vec::new(), Vec::new());
    while let Some(item) = reader.next_item()? {
        match item {
            SnapshotItem::Acl(id, list) => acls.push((id, list.to_vec())),
            SnapshotItem::Node(node) => {
                nodes.push((node.path.into_owned(), node.acl_id, node.stat))
            }
            SnapshotItem::Session(..) | SnapshotItem::End(_) => {}
        }
    }
    let (_, acl_id, stat) = *nodes.first().context("there is no root")?;
    nodes.push(("/ghost".to_owned(), acl_id, stat));
    let mut writer = SnapshotWriter::create(disk, &dir, Zxid::ZERO, Compression::None)?;
    writer.sessions(std::iter::empty())?;
    writer.acls(acls.iter().map(|(id, list)| (*id, &list[..])))?;
    for (path, acl_id, stat) in nodes {
        writer.node(&NodeRecord { path: path.into(), data: Some(b""), acl_id, stat })?;
    }
    writer.finish(None, None)?;
    Ok(())
}

/// The directory that holds the member's `version-2`.
fn data_of(ensemble: &Ensemble, n: usize) -> Result<PathBuf> {
    let ServerKind::Ours(engine) = ensemble.kind(n) else { anyhow::bail!("it is ZooKeeper") };
    Ok(ensemble.data_directory(n).join(engine.capabilities().directory))
}

async fn write_until(address: SocketAddr, is_done: impl Fn() -> bool) -> Result<()> {
    let client = Client::connect(&address.to_string()).await?;
    while !is_done() {
        // A write may be lost with a connection when the leader changes.
        let _ = client.set("/", "written", None).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    client.close().await;
    Ok(())
}

fn the_member_that_differs_stops_and_recovers(kind: &ServerKind) -> Result<()> {
    let mut config = faults::long_timeout_config(kind);
    config.lines.retain(|line| !line.starts_with("snapCount="));
    let mut ensemble = Ensemble::new(&vec![kind.clone(); 3], config)?;
    let metrics = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    for line in [
        "className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "httpHost=127.0.0.1",
        &format!("httpPort={}", metrics.port()),
    ] {
        ensemble.add_config_line(1, &format!("metricsProvider.{line}"));
    }
    ensemble.start_all()?;
    ensemble.kill(1)?;
    let data = data_of(&ensemble, 1)?;
    // The test tampers with the first snapshot, so there must be no later snapshot for the member
    // to start from.
    for snapshot in storage::list_snapshots(&StdDisk, &data.join("version-2"))? {
        ensure!(snapshot.zxid == Zxid::ZERO, "there is {}", snapshot.path.display());
    }
    add_ghost(&data)?;
    ensemble.start(1)?;

    let runtime = tokio::runtime::Runtime::new()?;
    let write = write_until(ensemble.address(0), || data.join(storage::DIVERGED).exists());
    runtime.block_on(async { tokio::time::timeout(SERVE_TIME_MAX, write).await? })?;
    ensure!(raw::four_letter_word(ensemble.address(1), "srvr")?.contains("not currently serving"));
    let page = String::from_utf8(ask(metrics, "GET", "/metrics", "", &[])?.body)?;
    ensure!(page.contains("\ndigest_mismatches_count 1"), "{page}");
    [0, 2].into_iter().try_for_each(|n| ensemble.wait_until_serving(n))?;

    ensemble.stop(1)?;
    ensure!(ensemble.log_text(1)?.contains("tree differs from the ensemble's"));
    ensemble.start_all()?;
    ensure!(data.join("version-2.diverged.1").is_dir() && !data.join(storage::DIVERGED).exists());
    runtime.block_on(async {
        let client = Client::connect(&ensemble.address(1).to_string()).await?;
        ensure!(client.exists("/ghost").await?.is_none());
        client.close().await;
        Ok(())
    })
}

on_each_engine!(the_member_that_differs_stops_and_recovers);

#[test]
fn over_zab() -> Result<()> {
    the_member_that_differs_stops_and_recovers(&ServerKind::QUORATE)
}
