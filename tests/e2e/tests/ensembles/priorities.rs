//! Tests the setting `quorate.paxos.priority` when some members cannot dial each other.

use anyhow::{Result, ensure};
use e2e::ensemble::{Ensemble, SERVE_TIME_MAX};
use e2e::faults;
use e2e::operator::wait_within;
use e2e::servers::ServerKind;
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

/// Several election timeouts, in each of which the leader could transfer leadership.
const OBSERVATION_TIME: Duration = Duration::from_secs(4);

#[test]
fn a_preferred_member_that_cannot_dial_a_quorum_does_not_disturb_the_leader() -> Result<()> {
    let config = faults::long_timeout_config(&ServerKind::PAXOS);
    let mut ensemble = Ensemble::new(&[const { ServerKind::PAXOS }; 4], config)?;
    ensemble.add_config_line(0, "quorate.paxos.priority=5");
    ensemble.start_all()?;
    ensemble.stop(3)?;
    wait_within(SERVE_TIME_MAX, "member 1 leads", || Ok(ensemble.wait_for_leader()? == 0))?;

    // Member 4 dials members 2 and 3 at ports that never respond.
    let mut silent = Vec::new();
    for id in [2, 3] {
        let ports = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
        let (quorum, election) = (ports[0].local_addr()?, ports[1].local_addr()?.port());
        ensemble.add_config_line(3, &format!("server.{id}={quorum}:{election}"));
        silent.push(ports);
    }
    ensemble.add_config_line(3, "quorate.paxos.priority=10");
    let logged = ensemble.log_text(3)?.len();
    ensemble.start_all()?;
    thread::sleep(OBSERVATION_TIME);
    let log = ensemble.log_text(3)?;
    ensure!(!log[logged..].contains("LOOKING"), "member 4 has tried to lead");
    ensure!(ensemble.leader() == Some(0), "member 1 no longer leads");
    Ok(())
}
