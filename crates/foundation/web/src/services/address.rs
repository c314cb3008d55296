//! Parses `host:port` addresses: `web-1:80`, `[::1]:80`, or `:80` for localhost.

/// A host and port to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The TCP or UDP port.
    pub port: u16,
}

impl HostPort {
    /// Parses an address.
    ///
    /// # Errors
    /// If the text is not `HOST:PORT`.
    pub fn parse(text: &str) -> Result<HostPort, String> {
        let wrong = || "the address must be HOST:PORT".to_owned();
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let port = port.parse().map_err(|_| wrong())?;
        let host = match host.strip_circumfix('[', ']') {
            Some(host) => host,
            None if host.contains(':') => return Err(wrong()),
            None if host.is_empty() => "localhost",
            None => host,
        };
        Ok(HostPort { host: host.to_owned(), port })
    }
}

#[cfg(test)]
mod tests {
    use super::HostPort;

    #[test]
    fn addresses_have_a_host_and_a_port() {
        let parse = |text| HostPort::parse(text).ok().map(|a| (a.host, a.port));
        assert_eq!(parse("web-1:80"), Some(("web-1".into(), 80)));
        assert_eq!(parse("[::1]:80"), Some(("::1".into(), 80)));
        assert_eq!(parse(":80"), Some(("localhost".into(), 80)));
        for wrong in ["", "web-1", "::1", "::1:80", "web-1:http", "web-1:70000"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
