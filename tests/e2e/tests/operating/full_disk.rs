//! Fills the volume of a real server, frees it again, and expects the server to resume by itself.

use super::admin::ask;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::load::{create_open_znode, read_tree};
use e2e::operator::{self, wait_until};
use e2e::play::Client;
use e2e::raw::four_letter_word;
use e2e::servers::{Config, Server, ServerKind};
use e2e::volume::TmpfsVolume;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use test_env::free_port;

const WORDS: &str = "4lw.commands.whitelist=*";
const MEBIBYTES: u32 = 16;

/// Takes all free space with another program's file, and returns that file.
fn fill(volume: &TmpfsVolume) -> Result<PathBuf> {
    let path = volume.path().join("ballast");
    ensure!(fs::write(&path, vec![1; (MEBIBYTES as usize) << 20]).is_err(), "it is not full");
    Ok(path)
}

/// Creates large znodes until that fails. Returns the acknowledged paths.
fn write_until_refused(client: &mut Client) -> Vec<String> {
    let (paths, data) = ((0..1000).map(|node| format!("/n{node}")), "x".repeat(100_000));
    paths.take_while(|path| create_open_znode(client, path, &data).is_ok()).collect()
}

pub(super) fn wait_for_probe(admin: SocketAddr, path: &str, status: u16, text: &str) -> Result<()> {
    wait_until(path, || {
        let answer = ask(admin, "GET", path, "", &[])?;
        let body = String::from_utf8(answer.body)?;
        ensure!(answer.status == status && body.contains(text), "{} {body}", answer.status);
        Ok(true)
    })
}

/// Fills the volume under a running server, and frees it again.
fn resumes(volume: &TmpfsVolume, address: SocketAddr, admin: SocketAddr) -> Result<()> {
    let mut client = Client::open(address)?;
    let ballast = fill(volume)?;
    wait_for_probe(admin, "/readyz", 200, "purging is off")?;
    let written = write_until_refused(&mut client);
    wait_for_probe(admin, "/readyz", 503, "No space left")?;
    wait_for_probe(admin, "/livez", 200, "")?;
    ensure!(four_letter_word(address, "isro")? != "rw");
    fs::remove_file(ballast)?;
    wait_for_probe(admin, "/readyz", 200, "serving")?;
    wait_until("it writes", || operator::create_znode(address, "/after").map(|()| true))?;
    let tree = read_tree(address)?;
    ensure!(written.iter().all(|path| tree.contains_key(path)), "{written:?}");
    ensure!(four_letter_word(address, "isro")? == "rw");
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn a_standalone_server_resumes() -> Result<()> {
    let (volume, port) = (TmpfsVolume::new(MEBIBYTES)?, free_port());
    let admin = format!("admin.serverPort={port}");
    let lines = [WORDS, "admin.enableServer=true", "admin.serverAddress=127.0.0.1", &admin];
    let server = Server::start_in(volume.path(), ServerKind::QUORATE, Config::from_lines(&lines))?;
    resumes(&volume, server.address(), SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        .with_context(|| server.log_tail())
}

#[test]
#[ignore = "needs root"]
fn a_member_starts_on_a_full_disk_and_resumes_on_every_engine() -> Result<()> {
    for kind in [ServerKind::QUORATE, ServerKind::RAFT, ServerKind::PAXOS, ServerKind::TOTEM] {
        let volume = TmpfsVolume::new(MEBIBYTES)?;
        let ensemble = Ensemble::new(
            &vec![kind.clone(); 3],
            Config::from_lines(&[WORDS, "tickTime=500", "initLimit=20", "syncLimit=10"]),
        )?;
        let (mut ensemble, admins) = ensemble.with_admin_servers();
        ensemble.add_config_line(0, &format!("dataDir={}", volume.path().display()));
        fs::write(volume.path().join("myid"), "1\n")?;
        let ballast = fill(&volume)?;
        (0..3).try_for_each(|n| ensemble.start(n))?;
        let run = || {
            wait_for_probe(admins[0], "/startupz", 503, "No space left")?;
            wait_for_probe(admins[0], "/livez", 200, "")?;
            fs::remove_file(ballast)?;
            ensemble.wait_until_all_serve()?;
            // The member must have stored the identity before the disk is full again.
            wait_until("an identity", || ensemble.metric(0, "ensemble_identity").map(|_| true))?;
            wait_until("it writes", || ensemble.create_znode(0, "/before").map(|()| true))?;
            resumes(&volume, ensemble.address(0), admins[0])?;
            ensemble.check_trees(0, 1..3)
        };
        run().with_context(|| format!("{kind}: {:?}", ensemble.log_text(0)))?;
    }
    Ok(())
}
