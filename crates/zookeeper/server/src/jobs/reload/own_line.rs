//! Decides whether a member's edited line still describes the ports on which it listens.
//!
//! A reload opens no port, so a line with another meaning needs a restart. Another spelling does not.

use config::{Config, EnsembleConfig, TlsMode};
use sockets::{is_local_host, is_same_host};
use wire::quorum::{Address, PeerAddress, ServerSpec};

/// An address in `edited` on which the running member does not listen, or one that `edited` drops.
pub(super) fn changed_address(
    config: &Config,
    running: &EnsembleConfig,
    edited: &ServerSpec,
) -> Option<String> {
    let before = running.own_server();
    let is_kept = |old: &PeerAddress, new: &PeerAddress| is_peer_address_kept(running, old, new);
    for new in edited.addresses() {
        if !before.addresses().iter().any(|old| is_kept(old, new)) {
            return Some(format!("{}:{}", new.quorum(), new.election_port));
        }
    }
    for old in before.addresses() {
        if !edited.addresses().iter().any(|new| is_kept(old, new)) {
            return Some(format!("{}:{}", old.quorum(), old.election_port));
        }
    }
    if let Some(client) = edited.client()
        && before.client() != Some(client)
        && !has_listener(config, client, TlsMode::Plain)
    {
        return Some(client.to_string());
    }
    if let Some(client) = edited.secure_client()
        && before.secure_client() != Some(client)
        && !has_listener(config, client, TlsMode::Tls)
    {
        return Some(client.to_string());
    }
    None
}

fn is_peer_address_kept(running: &EnsembleConfig, old: &PeerAddress, new: &PeerAddress) -> bool {
    if old.election_port != new.election_port {
        return false;
    }
    let on_all = Address::new(Address::ANY_HOST, old.quorum_port);
    // With quorumListenOnAllIPs, the host in the line need not belong to this machine.
    covers(&old.quorum(), &new.quorum())
        || (running.listen_on_all_addresses && covers(&on_all, &new.quorum()))
}

/// Whether the member accepts such clients at this address, by its line or by `clientPort`.
fn has_listener(config: &Config, address: &Address, mode: TlsMode) -> bool {
    for listener in config.tls.listen.iter().chain([&config.listen]) {
        let host = listener.address.as_deref().unwrap_or(Address::ANY_HOST);
        let accepts = listener.tls_mode == mode || listener.tls_mode == TlsMode::Both;
        if accepts && covers(&Address::new(host, listener.port), address) {
            return true;
        }
    }
    false
}

/// Whether a socket that is bound to `bound` is the one that a line means by `listed`.
fn covers(bound: &Address, listed: &Address) -> bool {
    if bound.port != listed.port {
        return false;
    }
    // The others reach the member where they did. It listens on more addresses after a restart.
    if listed.is_wildcard() {
        return true;
    }
    if bound.is_wildcard() {
        return is_local_host(&listed.host);
    }
    is_same_host(&bound.host, &listed.host)
}

#[cfg(test)]
mod tests {
    use super::changed_address;
    use config::{Config, ConfigSources};

    /// `file` has the value of `server.1`, and then other settings, separated by spaces.
    fn config(file: &str) -> Config {
        let text = format!("dataDir=/d initLimit=9 syncLimit=9 server.2=b:1:2 server.1={file}")
            .replace(' ', "\n");
        ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(1).config().unwrap().config
    }

    fn changed(running: &str, edited: &str) -> Option<String> {
        let (running, edited) = (config(running), config(edited).ensemble.unwrap());
        changed_address(&running, running.ensemble.as_ref().unwrap(), edited.own_server())
    }

    #[test]
    fn every_spelling_of_a_line_can_replace_every_other() {
        let spellings = [
            "127.0.0.1:1:2 clientPort=3",
            "127.0.0.1:1:2 clientPort=3 clientPortAddress=localhost",
            "127.0.0.1:1:2;3",
            "127.0.0.1:1:2:participant;127.0.0.1:3",
            "LocalHost:1:2;localhost:3",
            "0.0.0.0:1:2;3",
            "[::]:1:2 clientPort=3",
        ];
        for running in spellings {
            for edited in spellings {
                assert_eq!(changed(running, edited), None, "{running} to {edited}");
            }
        }
    }

    #[test]
    fn another_meaning_needs_a_restart() {
        for (running, edited, address) in [
            ("127.0.0.1:1:2;3", "127.0.0.2:1:2;3", "127.0.0.2:1:2"),
            ("127.0.0.1:1:2;3", "127.0.0.1:4:2;3", "127.0.0.1:4:2"),
            ("127.0.0.1:1:2;3", "0.0.0.0:1:4;3", "0.0.0.0:1:4"),
            ("127.0.0.1:1:2 clientPort=3", "127.0.0.1:1:2;4", "0.0.0.0:4"),
            ("127.0.0.1:1:2;127.0.0.1:3", "127.0.0.1:1:2;127.0.0.2:3", "127.0.0.2:3"),
            // The member could not bind this address, at its next start or when it is elected.
            ("0.0.0.0:1:2;3", "203.0.113.1:1:2;3", "203.0.113.1:1:2"),
            ("203.0.113.1:1:2;3 quorumListenOnAllIPs=true", "203.0.113.2:1:2;3", "203.0.113.2:1:2"),
        ] {
            assert_eq!(changed(running, edited).as_deref(), Some(address), "{running} to {edited}");
        }
    }
}
