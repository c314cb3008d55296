//! Consul's configuration files.

use agent::config::{Format, HostEnvironment, Interface, IpNetwork, load_text};

/// Parses the bytes as a file in HCL or JSON. Every error or warning must name a line of the file.
/// Reloading an unchanged configuration must not require a restart.
pub(crate) fn file(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let addresses = IpNetwork::parse("10.0.0.5/24").into_iter().collect();
    let flags = vec!["up".to_owned()];
    let interface =
        Interface { name: "eth0".to_owned(), addresses, flags, has_default_route: true };
    let host = HostEnvironment { interfaces: vec![interface], has_gossip_key: false };
    let messages = match load_text("file", text, Format::Hcl, &host) {
        Ok(loaded) => {
            assert!(loaded.config.keys_needing_restart(&loaded.config).is_empty());
            loaded.warnings
        }
        Err(error) => error.messages,
    };
    let lines = 1..=text.split('\n').count();
    for message in messages {
        assert!(message.origin.line.is_some_and(|line| lines.contains(&line)), "{message}");
    }
}
