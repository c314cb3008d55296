//! `backup --pod`: reaches the control socket of a server in another Kubernetes pod.
//!
//! The API server runs `quorate relay` in the server's container, and carries its standard streams
//! over a WebSocket. A thread copies between that and a socket pair, so the rest of the backup is
//! the same as for a server on this machine.
//!
//! Invariant: the thread records why it has failed before it closes its socket.
//! Source: the subprotocol `v4.channel.k8s.io`. The first byte of each message names a channel.

mod api;
#[cfg(test)]
mod tests;

use anyhow::{Context, Result, bail, ensure};
use api::ApiServer;
use rustix::net::RecvFlags;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};
use tungstenite::{Bytes, Error, Message, WebSocket};

/// Why the connection to a pod has ended early, once it has.
pub(crate) type PodFailure = Arc<OnceLock<String>>;

/// Connects to the server that has `data_dir` in this pod of our own namespace.
pub(crate) fn connect(pod: &str, data_dir: &Path) -> Result<(UnixStream, PodFailure)> {
    let data_dir = data_dir.to_str().context("the path in --local is not UTF-8")?;
    let socket = ApiServer::of_this_pod()?
        .exec(pod, &["quorate", "relay", data_dir])
        .with_context(|| format!("cannot run a command in pod {pod}"))?;
    socket.get_ref().sock.set_read_timeout(Some(POLL_PERIOD))?;
    start_tunnel(socket, pod, SILENCE_MAX)
}

/// Reads from `socket` must time out after about [`POLL_PERIOD`].
fn start_tunnel<S: Read + Write + Send + 'static>(
    socket: WebSocket<S>,
    pod: &str,
    silence_max: Duration,
) -> Result<(UnixStream, PodFailure)> {
    let (stream, local) = UnixStream::pair()?;
    let mut tunnel = Tunnel { socket, local, stderr: Vec::new(), silence_max };
    let failure = PodFailure::default();
    let recorded = Arc::clone(&failure);
    let pod = pod.to_owned();
    thread::spawn(move || {
        if let Err(error) = tunnel.run() {
            recorded.get_or_init(|| format!("pod {pod}: {error:#}"));
        }
    });
    Ok((stream, failure))
}

struct Tunnel<S> {
    socket: WebSocket<S>,
    /// Writes to it block while the backup is busy, which bounds the memory.
    local: UnixStream,
    /// The beginning of the relay's stderr.
    stderr: Vec<u8>,
    silence_max: Duration,
}

impl<S: Read + Write> Tunnel<S> {
    /// Copies in both directions until the relay has exited, or the backup has closed its socket.
    fn run(&mut self) -> Result<()> {
        let mut last_received = Instant::now();
        let mut last_ping = Instant::now();
        while self.forward_request()? {
            // Pings also keep load balancers from closing the connection during a long snapshot.
            if last_ping.elapsed() >= self.silence_max / PINGS_PER_SILENCE {
                self.send(Message::Ping(Bytes::new()));
                last_ping = Instant::now();
            }
            let Some(payload) = self.receive()? else {
                ensure!(
                    last_received.elapsed() < self.silence_max,
                    "the Kubernetes API server has sent nothing for {} s",
                    self.silence_max.as_secs()
                );
                continue;
            };
            match payload.split_first() {
                Some((&STDOUT, bytes)) => self.local.write_all(bytes)?,
                Some((&STDERR, bytes)) => {
                    self.stderr.extend(bytes);
                    self.stderr.truncate(STDERR_BYTES_MAX);
                }
                Some((&STATUS, json)) if !json.is_empty() => return self.check_exit(json),
                Some(_) | None => {}
            }
            last_received = Instant::now();
        }
        Ok(())
    }

    /// Sends what the backup has written. Returns whether its socket is still open.
    fn forward_request(&mut self) -> Result<bool> {
        let mut message = [STDIN; REQUEST_MESSAGE_BYTES];
        let count = match rustix::net::recv(&self.local, &mut message[1..], RecvFlags::DONTWAIT) {
            Ok((count, _)) => count,
            Err(rustix::io::Errno::AGAIN) => return Ok(true),
            Err(error) => return Err(error.into()),
        };
        if count > 0 {
            self.send(Message::binary(message[..=count].to_vec()));
        }
        Ok(count > 0)
    }

    fn send(&mut self, message: Message) {
        // Reading fails too, but first yields the relay's last output, which may have the cause.
        let _ = self.socket.send(message);
    }

    /// The payload of the next message, or `None` if none has arrived yet.
    fn receive(&mut self) -> Result<Option<Bytes>> {
        match self.socket.read() {
            Ok(Message::Close(_)) => bail!(CONNECTION_LOST),
            Ok(message) => Ok(Some(message.into_data())),
            Err(Error::Io(error))
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                Ok(None)
            }
            Err(Error::Io(error)) if error.kind() == ErrorKind::UnexpectedEof => {
                bail!(CONNECTION_LOST)
            }
            Err(error) => bail!("{CONNECTION_LOST}: {error}"),
        }
    }

    /// Interprets the `Status` object that Kubernetes sends when the relay has exited.
    fn check_exit(&self, json: &[u8]) -> Result<()> {
        let status: serde_json::Value = serde_json::from_slice(json).unwrap_or_default();
        if status["status"] == "Success" {
            return Ok(());
        }
        let stderr = String::from_utf8_lossy(&self.stderr);
        let Some(cause) = stderr.lines().next() else { bail!(api::status_message(json)) };
        bail!("{}", cause.trim_start_matches("quorate: "))
    }
}

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;

const CONNECTION_LOST: &str = "the connection through the Kubernetes API server has ended";
/// Only the first line is reported.
const STDERR_BYTES_MAX: usize = 4 << 10;
/// A request is one word.
const REQUEST_MESSAGE_BYTES: usize = 256;
/// How long a request may wait for the thread, which otherwise reads from the WebSocket.
const POLL_PERIOD: Duration = Duration::from_millis(20);
/// The container runtime answers pings, so a slow server does not cause silence.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const PINGS_PER_SILENCE: u32 = 6;
