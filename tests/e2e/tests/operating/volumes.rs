//! Tests how much disk space a server uses, and that it works on a small volume.

use anyhow::{Context, Result, ensure};
use e2e::load::{create_open_znode, read_tree};
use e2e::play::{Client, SUPER_DIGEST};
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use e2e::volume::TmpfsVolume;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

fn open(server: &Server) -> Result<Client> {
    Client::open(server.address()).with_context(|| server.log_tail())
}

fn config(lines: &[&str]) -> Config {
    Config::from_lines(&[&[SUPER_DIGEST, "4lw.commands.whitelist=*"], lines].concat())
}

/// The disk space that a server's files occupy, in bytes. The file lengths may be larger.
fn taken(server: &Server) -> Result<u64> {
    let files = fs::read_dir(server.data_directory().join("version-2"))?;
    files.map(|file| Ok(file?.metadata()?.blocks() * 512)).sum()
}

#[test]
#[ignore = "needs ZooKeeper"]
fn restarts_leave_only_records_on_disk_and_zookeeper_reads_them() -> Result<()> {
    let mut server = Server::start(ServerKind::QUORATE, config(&[]))?;
    for round in 0..6 {
        create_open_znode(&mut open(&server)?, &format!("/{round}"), "x")?;
        if round % 2 == 0 {
            server.kill()?
        } else {
            server.stop()?
        }
        server.start_again()?;
    }
    server.stop()?;
    let taken = taken(&server)?;
    ensure!(taken < 1 << 20, "{taken} bytes");
    for kind in [reference_kind(), ServerKind::QUORATE] {
        server.start_again_as(kind.clone())?;
        let tree = read_tree(server.address())?;
        ensure!((0..6).all(|round| tree.contains_key(&format!("/{round}"))), "{kind}: {tree:?}");
        create_open_znode(&mut open(&server)?, &format!("/by-{kind}"), "x")?;
        server.stop()?;
    }
    Ok(())
}

fn serves_on(volume: &Path) -> Result<()> {
    let mut server = Server::start_in(volume, ServerKind::QUORATE, config(&["snapCount=50"]))?;
    let data = "x".repeat(1000);
    for round in 0..4 {
        let mut client = open(&server)?;
        for node in 0..200 {
            create_open_znode(&mut client, &format!("/{round}-{node}"), &data)?;
        }
        if round % 2 == 0 {
            server.kill()?
        } else {
            server.stop()?
        }
        server.start_again()?;
    }
    let tree = read_tree(server.address())?;
    ensure!(tree.len() >= 800, "{} nodes", tree.len());
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn a_small_volume_is_enough() -> Result<()> {
    for mebibytes in [100, 20] {
        let volume = TmpfsVolume::new(mebibytes)?;
        serves_on(volume.path()).with_context(|| format!("{mebibytes} MiB"))?;
    }
    Ok(())
}
