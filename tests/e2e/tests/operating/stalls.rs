//! Faults after which a ZAB member could wait too long. `initLimit` is an hour here, so a member
//! that waits it out fails the test on a machine of any speed.

use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults::long_timeout_config;
use e2e::load::create_open_znode;
use e2e::operator::wait_until;
use e2e::play::Client;
use e2e::servers::ServerKind;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::{fs, io, thread};

fn prepared(kinds: &[ServerKind], lines: &[&str]) -> Result<Ensemble> {
    let mut config = long_timeout_config(&ServerKind::QUORATE);
    config.lines.push("initLimit=7200".to_owned());
    config.lines.extend(lines.iter().map(|line| (*line).to_owned()));
    Ensemble::new(kinds, config)
}

fn wait_for_write(ensemble: &Ensemble, n: usize, path: &str) -> Result<()> {
    wait_until("a write is acknowledged", || {
        Ok(ensemble.create_znode(n, path).is_ok()
            || ensemble.znode_paths(n)?.iter().any(|found| found == path))
    })
}

/// Three members grow to five. One has reloaded its file when the leader is killed and restarted.
fn restart_the_leader_while_growing(reloaded: usize) -> Result<()> {
    let mut ensemble = prepared(&vec![ServerKind::QUORATE; 5], &[])?;
    for n in 0..3 {
        ensemble.set_listed_members(n, &[0, 1, 2]);
        ensemble.start(n)?;
    }
    ensemble.wait_until_all_serve()?;
    wait_for_write(&ensemble, 0, "/before")?;
    for n in 3..5 {
        ensemble.add_config_line(n, "quorate.bootstrap=never");
        ensemble.start(n)?;
    }
    let leader = ensemble.wait_for_leader()?;
    let follower = (leader + reloaded) % 3;
    let lines: Vec<String> = (0..5).map(|n| ensemble.server_line(n)).collect();
    ensemble.edit_config(follower, &lines)?;
    let mut reload = Command::new(test_env::quorate_binary()?);
    let reload =
        reload.args(["ensemble", "reload"]).arg(ensemble.write_config(follower)?).output()?;
    ensure!(reload.status.success(), "{reload:?}");

    ensemble.kill(leader)?;
    ensemble.start(leader)?;
    wait_for_write(&ensemble, follower, "/after")
}

#[test]
fn writes_resume_if_the_leader_restarts_while_the_ensemble_grows() -> Result<()> {
    [1, 2, 1, 2].into_iter().try_for_each(restart_the_leader_while_growing)
}

/// Forwards connections to a port. Like the proxy of a service mesh, it accepts a connection first,
/// and closes it if the port refuses. Returns its own port.
fn start_proxy(upstream: u16) -> Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // An error closes the client's connection.
            let _ = relay(client, upstream);
        }
    });
    Ok(port)
}

fn relay(client: TcpStream, upstream: u16) -> io::Result<()> {
    let server = TcpStream::connect(("127.0.0.1", upstream))?;
    for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
        to.set_nodelay(true)?;
        thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            to.shutdown(Shutdown::Write)
        });
    }
    Ok(())
}

fn fail_over_through_proxies(kinds: &[ServerKind]) -> Result<()> {
    let mut ensemble = prepared(kinds, &[])?;
    for n in 0..3 {
        let (quorum_port, election_port) = ensemble.peer_ports(n);
        let (quorum, election) = (start_proxy(quorum_port)?, start_proxy(election_port)?);
        let line = format!("server.{}=127.0.0.1:{quorum}:{election}", ensemble.id(n));
        for other in [(n + 1) % 3, (n + 2) % 3] {
            ensemble.add_config_line(other, &line);
        }
    }
    for round in 0..8 {
        ensemble.start_all()?;
        let leader = ensemble.wait_for_leader()?;
        ensemble.kill(leader)?;
        wait_for_write(&ensemble, (leader + 1) % 3, &format!("/round{round}"))?;
    }
    Ok(())
}

#[test]
fn members_fail_over_through_proxies_that_accept_and_then_close() -> Result<()> {
    fail_over_through_proxies(&vec![ServerKind::QUORATE; 3])
}

/// A new log file takes several syncs. With one file for each `snapCount` entries, this follower
/// would need minutes.
#[test]
fn a_follower_with_a_slow_disk_logs_its_backlog_in_few_files() -> Result<()> {
    let mut ensemble = prepared(&vec![ServerKind::QUORATE; 3], &["snapCount=20"])?;
    ensemble.start_led_by_last_voter()?;
    wait_for_write(&ensemble, 0, "/before")?;
    ensemble.kill(0)?;
    let mut client = Client::open(ensemble.address(2))?;
    for number in 0..1500 {
        create_open_znode(&mut client, &format!("/n{number}"), "")?;
    }

    let flag = ensemble.log_path(0).with_extension("slow");
    fs::write(&flag, "")?;
    ensemble.preload_fault_library(0)?;
    ensemble.set_env_var(0, "SLOW_WHILE", &flag.to_string_lossy());
    ensemble.start(0)?;
    ensemble.wait_until_serving(0)?;
    ensemble.wait_for_log(0, "method=DIFF")?;
    let mut logs = 0;
    for entry in fs::read_dir(ensemble.data_directory(0).join("version-2"))? {
        logs += usize::from(entry?.file_name().to_string_lossy().starts_with("log."));
    }
    ensure!(logs < 10, "{logs} log files");
    Ok(())
}
