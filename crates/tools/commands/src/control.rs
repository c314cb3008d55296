//! The client of a running server's control socket. The crate `server` describes the protocol.

mod relay;

pub use relay::relay;

use anyhow::{Result, anyhow, bail, ensure};
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// A connection to the server on this machine.
#[derive(Debug)]
pub struct ControlConnection(pub(crate) BufReader<UnixStream>);

impl ControlConnection {
    /// Connects to the server that has this data directory. `otherwise` is the advice if none runs.
    ///
    /// # Errors
    /// If no server runs there, or this user may not use it.
    pub fn open(data_dir: &Path, otherwise: &str) -> Result<ControlConnection> {
        let stream = sockets::connect_to_control_socket(data_dir).map_err(|error| {
            let path = data_dir.join(sockets::CONTROL_SOCKET);
            if error.kind() == ErrorKind::PermissionDenied {
                return anyhow!("{}: {error}: {WRONG_USER}", path.display());
            }
            let cause = "the server is not running, or is ZooKeeper or a release before 1.2";
            anyhow!("{}: {error}: {cause}; {otherwise}", path.display())
        })?;
        Ok(ControlConnection(BufReader::new(stream)))
    }

    /// Sends a request, and returns what follows `ok` in the response.
    ///
    /// # Errors
    /// The server's refusal, or if it does not respond within `time_max`.
    pub fn request(&mut self, request: &str, time_max: Duration) -> Result<String> {
        self.0.get_ref().set_read_timeout(Some(time_max))?;
        let mut text = String::new();
        let sent = writeln!(self.0.get_ref(), "{request}");
        if let Err(error) = sent.and_then(|()| self.0.read_line(&mut text)) {
            let is_late = matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut);
            ensure!(!is_late, "the server has not responded within {} s", time_max.as_secs());
        }
        ensure!(
            text.ends_with('\n'),
            "the server has closed the connection; if it runs, {WRONG_USER}"
        );
        if let Some(rest) = text.strip_prefix("ok") {
            return Ok(rest.trim().to_owned());
        }
        self.0.read_to_string(&mut text)?;
        bail!("{}", text.trim_start_matches("error").trim())
    }
}

const WRONG_USER: &str = "run this as the server's user, or as root";
