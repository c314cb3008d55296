//! Waits until the operator has stopped so many of Consul's servers that it cannot commit.
//!
//! Only a refused connection shows that a server has stopped. One that is silent may still form a
//! quorum with others, so it counts as running unless the operator vouches for it.

use super::export::{ExportOptions, read};
use crate::from_consul::acl_import::SendRequest;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::thread::sleep;
use std::time::Duration;

pub(super) struct QuorumWait<'a> {
    /// Sends a request to the leader.
    pub(super) consul: SendRequest<'a>,
    pub(super) probe: &'a dyn Fn(&str) -> ServerState,
    pub(super) say: &'a dyn Fn(&str),
    pub(super) leader: &'a str,
    /// The addresses of all servers, including the leader.
    pub(super) peers: &'a [String],
    pub(super) options: ExportOptions,
}

/// What a connection to a server's Raft port shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerState {
    Running,
    Stopped,
    Silent,
}

/// The servers besides the leader that do not count as stopped.
#[derive(Default, PartialEq)]
struct RemainingServers<'a> {
    running: Vec<&'a str>,
    silent: Vec<&'a str>,
}

impl QuorumWait<'_> {
    pub(super) fn run(&self) -> Result<(), String> {
        self.require_evidence_is_possible()?;
        (self.say)(&format!(
            "Stop Consul on the other servers now, without `consul leave`: {}. Keep this one running.",
            self.others().collect::<Vec<_>>().join(", ")
        ));
        let mut reported = RemainingServers::default();
        loop {
            if self.has_stepped_down()? {
                let remaining = self.probe_others();
                if !self.can_form_quorum(remaining.running.len() + remaining.silent.len()) {
                    return Ok(());
                }
                if remaining != reported {
                    self.report(&remaining);
                    reported = remaining;
                }
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Fails before the outage begins if the wait could never end.
    fn require_evidence_is_possible(&self) -> Result<(), String> {
        let silent = self.probe_others().silent;
        if !self.can_form_quorum(silent.len()) {
            return Ok(());
        }
        Err(format!(
            "no response from {}, so the command could not tell when Consul has stopped there. \
             Run it on the leader's host, remove a dead server with `consul operator raft \
             remove-peer`, or add --assume-stopped",
            silent.join(", ")
        ))
    }

    fn has_stepped_down(&self) -> Result<bool, String> {
        let current: String = read(self.consul, "/v1/status/leader?stale")?;
        if !current.is_empty() && current != self.leader {
            return Err(format!("Consul has a new leader: run the command again on {current}"));
        }
        if read::<Vec<String>>(self.consul, "/v1/status/peers?stale")?.len() != self.peers.len() {
            return Err("a server has left or joined: run the command again".to_owned());
        }
        Ok(current.is_empty())
    }

    fn others(&self) -> impl Iterator<Item = &str> {
        self.peers.iter().map(String::as_str).filter(|address| *address != self.leader)
    }

    fn probe_others(&self) -> RemainingServers<'_> {
        let mut remaining = RemainingServers::default();
        for address in self.others() {
            match (self.probe)(address) {
                ServerState::Running => remaining.running.push(address),
                ServerState::Silent if !self.options.assumes_stopped => {
                    remaining.silent.push(address)
                }
                ServerState::Silent | ServerState::Stopped => {}
            }
        }
        remaining
    }

    /// Whether the leader and this many others are a majority.
    fn can_form_quorum(&self, others: usize) -> bool {
        1 + others > self.peers.len() / 2
    }

    fn report(&self, remaining: &RemainingServers<'_>) {
        if !remaining.running.is_empty() {
            (self.say)(&format!("Waiting: Consul still runs on {}.", remaining.running.join(", ")));
        }
        if !remaining.silent.is_empty() {
            (self.say)(&format!(
                "Waiting: no response from {}, so Consul may still run there. Bring the address \
                 back without Consul. Or interrupt this command, start the servers again, and run \
                 it with --assume-stopped.",
                remaining.silent.join(", ")
            ));
        }
    }
}

pub(super) fn probe_server(address: &str) -> ServerState {
    let Ok(address) = address.parse::<SocketAddr>() else { return ServerState::Silent };
    match TcpStream::connect_timeout(&address, PROBE_TIMEOUT) {
        Ok(_) => ServerState::Running,
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => ServerState::Stopped,
        Err(_) => ServerState::Silent,
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Long enough for TCP to repeat a lost request, which it does after a second.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::ServerState::{Running, Silent, Stopped};
    use super::{ExportOptions, QuorumWait, ServerState};
    use serde_json::json;
    use std::cell::RefCell;

    const ASSUME: ExportOptions = ExportOptions { assumes_stopped: true, skips_refused: false };

    /// Runs a wait in which the other servers have these states, one row for each round of probes.
    /// The wait must use all rows. Returns its result, and what it has printed.
    fn wait<const N: usize>(
        rounds: &[[ServerState; N]],
        options: ExportOptions,
    ) -> (Result<(), String>, Vec<String>) {
        let peers: Vec<String> = (0..=N).map(|number| format!("s{number}")).collect();
        let consul = |_, path: &str, _: &str| {
            let body = if path.contains("peers") { json!(peers) } else { json!("") };
            Ok((200, body.to_string()))
        };
        let states = RefCell::new(rounds.as_flattened().iter());
        let probe = |_: &str| *states.borrow_mut().next().expect("the wait has ended");
        let said = RefCell::new(Vec::new());
        let say = |line: &str| said.borrow_mut().push(line.to_owned());
        let wait = QuorumWait {
            consul: &consul,
            probe: &probe,
            say: &say,
            leader: "s0",
            peers: &peers,
            options,
        };
        let result = wait.run();
        assert_eq!(states.borrow().len(), 0, "the wait has ended early");
        (result, said.into_inner())
    }

    #[test]
    fn no_server_is_stopped_if_a_silent_one_would_block_the_export() {
        let (result, said) = wait(&[[Running, Silent]], ExportOptions::default());
        assert!(result.unwrap_err().starts_with("no response from s2,") && said.is_empty());
    }

    #[test]
    fn a_silent_server_that_cannot_complete_a_quorum_does_not_matter() {
        let rounds = [[Running, Running, Running, Silent], [Stopped, Stopped, Stopped, Silent]];
        assert_eq!(wait(&rounds, ExportOptions::default()).0, Ok(()));
    }

    #[test]
    fn a_server_that_falls_silent_is_named_once_and_awaited() {
        let rounds = [[Running; 2], [Stopped, Silent], [Stopped, Silent], [Stopped; 2]];
        let (result, said) = wait(&rounds, ExportOptions::default());
        assert_eq!((result, said.len()), (Ok(()), 2), "{said:?}");
        assert!(said[1].contains("no response from s2,"), "{said:?}");
    }

    #[test]
    fn the_operator_can_vouch_for_a_silent_server_but_not_for_a_running_one() {
        let (result, said) = wait(&[[Running, Silent], [Running, Silent], [Silent; 2]], ASSUME);
        assert_eq!((result, &*said[1]), (Ok(()), "Waiting: Consul still runs on s1."));
    }
}
