//! "Undo a delete" in `docs/operating/backup.md`.

use super::restores::{back_up, beside};
use super::site::{expect, on_all_engines, running_site, site, zoo_cfg};
use super::write;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::servers::ServerKind;
use quorate_client::{Acl, Client, Transaction, ZnodeMode};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::runtime::Runtime;

on_all_engines!(a_delete_is_found_and_undone);
on_all_engines!(
    #[ignore = "slow"]
    changes_that_a_member_has_skipped_are_reported_as_a_gap
);

/// Three members, of which the first has a `dataLogDir`.
fn site_with_log_dir(kind: &ServerKind, settings: &[&str]) -> Result<Ensemble> {
    let mut ensemble = site(kind, &[1, 2, 3], settings)?;
    let config = zoo_cfg(&ensemble, 0)?;
    let line = format!("dataLogDir={}\n", beside(&ensemble, "logs"));
    fs::write(&config, fs::read_to_string(&config)? + &line)?;
    ensemble.start_all()?;
    Ok(ensemble)
}

/// The zxid after `before=` in the first line that ends with `change`.
fn zxid_before<'a>(lines: &'a str, change: &str) -> Result<&'a str> {
    let line = lines.lines().find(|line| line.ends_with(change)).context(lines.to_owned())?;
    line.split(' ').find_map(|word| word.strip_prefix("before=")).context(line.to_owned())
}

async fn change_and_delete_app(address: &str) -> Result<()> {
    let client = Client::connect(address).await?;
    client.create("/app", "").await?;
    client.create("/apple", "").await?;
    client.create("/app/item-", "one").mode(ZnodeMode::PersistentSequential).await?;
    let owner = Client::connect(address).await?;
    owner.create("/app/lock", "").mode(ZnodeMode::Ephemeral).await?;
    owner.close().await;
    let item = "/app/item-0000000000";
    ensure!(client.delete("/app", None).await.is_err());
    ensure!(client.multi(Transaction::new().delete(item, None).delete("/no", None)).await.is_err());
    client.set_acl("/app", Acl::open(), None).await?;
    client.set(item, "two", None).await?;
    client.multi(Transaction::new().delete(item, None).delete("/app", None)).await?;
    for _ in 0..100 {
        client.set("/apple", "", None).await?;
    }
    Ok(())
}

fn a_delete_is_found_and_undone(kind: &ServerKind) -> Result<()> {
    let ensemble = site_with_log_dir(kind, &["snapCount=40"])?;
    let (config, server) = (zoo_cfg(&ensemble, 0)?, ensemble.address(0).to_string());
    Runtime::new()?.block_on(change_and_delete_app(&server))?;

    let lines = expect(&["inspect", "changes", &config, "/app"], 0, "")?;
    let (list, _) =
        lines.split_once("quorate: this member's files cover").context(lines.clone())?;
    let changes = Vec::from_iter(list.lines().filter_map(|line| line.splitn(5, ' ').last()));
    let expected = [
        "create /app",
        "create /app/item-0000000000",
        "create /app/lock",
        "expire /app/lock",
        "setAcl /app",
        "set /app/item-0000000000",
        "delete /app/item-0000000000",
        "delete /app",
    ];
    assert_eq!(changes, expected);
    expect(&["inspect", "changes", &config, "/never"], 1, "no change found")?;
    let data_dir = ensemble.data_directory(0).display().to_string();
    expect(&["inspect", "changes", &data_dir, "/app"], 1, "dataLogDir")?;

    let (before, file) = (zxid_before(&lines, "delete /app")?, beside(&ensemble, "before"));
    expect(&["backup", "--from-data", &config, "--at", before, &file], 0, "")?;
    expect(&["restore", &file, "--server", &server, "--path", "/app", "--yes"], 0, "matches")?;
    expect(&["shell", "--server", &server, "get", "/app/item-0000000000"], 0, "two").map(drop)
}

fn read_snapshots_and_logs(dir: &Path) -> Result<Vec<(PathBuf, Vec<u8>)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.file_stem().is_some_and(|stem| stem == "snapshot" || stem == "log") {
            files.push((path.clone(), fs::read(path)?));
        }
    }
    Ok(files)
}

fn changes_that_a_member_has_skipped_are_reported_as_a_gap(kind: &ServerKind) -> Result<()> {
    let settings = ["snapCount=100", "commitLogCount=500", "snapshotSizeFactor=-1"];
    let mut ensemble = site_with_log_dir(kind, &settings)?;
    write(&ensemble, 0, "/early")?;
    ensemble.stop(0)?;
    let dirs = [ensemble.data_directory(0), beside(&ensemble, "logs").into()];
    let mut old_files = Vec::new();
    if kind.uses_zookeeper_protocol() {
        for dir in dirs {
            old_files.extend(read_snapshots_and_logs(&dir.join("version-2"))?);
        }
    }
    write(&ensemble, 1, "/skipped")?;
    Runtime::new()?.block_on(async {
        let client = Client::connect(&ensemble.address(1).to_string()).await?;
        // Far more than the others keep for a member that is down.
        for _ in 0..3000 {
            client.set("/early", "", None).await?;
        }
        anyhow::Ok(())
    })?;
    ensemble.start_all()?;
    write(&ensemble, 0, "/late")?;
    // With ZAB, Quorate removes the files from before a state transfer, but ZooKeeper keeps them.
    old_files.into_iter().try_for_each(|(path, bytes)| fs::write(path, bytes))?;

    let config = zoo_cfg(&ensemble, 0)?;
    let lines = expect(&["inspect", "changes", &config, "/"], 0, "on another member")?;
    ensure!(!lines.contains("/skipped"), "{lines}");
    // A state transfer replaces the whole journal of the other engines.
    ensure!(lines.contains("create /early") == kind.uses_zookeeper_protocol(), "{lines}");
    let (before, file) = (zxid_before(&lines, "create /late")?, beside(&ensemble, "before"));
    expect(&["backup", "--from-data", &config, "--at", before, &file], 0, "6 nodes").map(drop)
}

#[test]
fn a_single_sequential_znode_is_restored_with_its_parents_counter() -> Result<()> {
    let ensemble = running_site(&ServerKind::QUORATE, &[1, 2, 3], &[])?;
    let hosts = ensemble.address(0).to_string();
    let shell =
        |words: &[&str], part| expect(&[&["shell", "--server", &hosts], words].concat(), 0, part);
    shell(&["create", "/queue"], "Created")?;
    for _ in 0..3 {
        shell(&["create", "-s", "/queue/item-"], "Created")?;
    }
    shell(&["create", "/queue/item-0000000002/part"], "Created")?;
    let file = back_up(&ensemble, "backup")?;
    for path in ["/queue/item-0000000002", "/queue/item-0000000002/part"] {
        shell(&["deleteall", "/queue"], "")?;
        expect(&["restore", &file, "--server", &hosts, "--path", path, "--yes"], 0, "matches")?;
        shell(&["create", "-s", "/queue/item-"], "item-0000000003")?;
    }
    Ok(())
}
