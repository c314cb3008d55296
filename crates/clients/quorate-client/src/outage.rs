//! Finds out why a client has no connection, for [`Builder::on_outage`](crate::Builder::on_outage).
//!
//! The session cannot tell: it tries one server at a time, and a server without a quorum closes the
//! connection without a reason. So a separate task sends `srvr` to all servers at once. No
//! whitelist can disable that word.

use crate::ClientSessionStatus;
use crate::socket::{self, OptionalTlsClient, RecentAddresses};
use client_core::Host;
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

pub(crate) type OutageListener = fn(&str);

pub(crate) struct OutageReporter {
    pub(crate) hosts: Vec<Host>,
    pub(crate) tls: OptionalTlsClient,
    pub(crate) listener: OutageListener,
    /// How long the caller waits for a session. The first report must come before that.
    pub(crate) connect_timeout: Duration,
}

impl OutageReporter {
    /// Reports each outage, until the session ends.
    pub(crate) async fn run(self, mut status: watch::Receiver<ClientSessionStatus>) {
        let is_over = |it: &ClientSessionStatus| it.is_connected() || it.state.is_final();
        while status.wait_for(|it| !is_over(it)).await.is_ok() {
            let mut reported = String::new();
            let is_connected = tokio::select! {
                end = status.wait_for(is_over) => end.is_ok_and(|it| it.is_connected()),
                () = self.report_changes(&mut reported) => false,
            };
            if !is_connected {
                return;
            }
            if !reported.is_empty() {
                self.tell("connected".to_owned()).await;
            }
        }
    }

    async fn report_changes(&self, reported: &mut String) {
        let delay = REPORT_DELAY.min(self.connect_timeout / 3);
        sleep(delay).await;
        loop {
            let report = self.ask_all(delay).await;
            if report != *reported {
                reported.clone_from(&report);
                self.tell(report).await;
            }
            sleep(REPEAT_INTERVAL).await;
        }
    }

    /// A listener may block on a full pipe. On the session's thread, that would stop the pings and
    /// hide the loss of a lock.
    async fn tell(&self, line: String) {
        let listener = self.listener;
        let _ = tokio::task::spawn_blocking(move || listener(&line)).await;
    }

    async fn ask_all(&self, time_max: Duration) -> String {
        let mut tasks = JoinSet::new();
        for host in &self.hosts {
            let (name, response) = (host.to_string(), ask(host.clone(), self.tls.clone()));
            tasks.spawn(async move {
                let cause = match timeout(time_max, response).await {
                    Ok(Ok(response)) => cause_in(&response).to_owned(),
                    Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {
                        "connection refused: no server is running there".to_owned()
                    }
                    Ok(Err(error)) => error.to_string(),
                    Err(_) => "no response".to_owned(),
                };
                format!("{name} ({cause})")
            });
        }
        let mut causes = tasks.join_all().await;
        causes.sort();
        format!("still trying to connect to {}", causes.join(", "))
    }
}

async fn ask(host: Host, tls: OptionalTlsClient) -> io::Result<String> {
    let mut socket = socket::dial(host, RecentAddresses::default(), tls).await?;
    let mut response = Vec::new();
    // An HTTP server responds only to a whole line. A server may reset the connection at any point.
    if socket.write_all(b"srvr\r\n").await.is_ok() {
        let _ = socket.read_to_end(RESPONSE_BYTES_MAX, &mut response).await;
    }
    Ok(String::from_utf8_lossy_owned(response))
}

fn cause_in(response: &str) -> &'static str {
    if response.contains("not currently serving requests") {
        "the server has no quorum, or is still starting"
    } else if response.contains("\nMode: read-only") {
        "the server has no quorum, and accepts only read-only clients"
    } else if response.contains("\nMode: ") {
        "the server is up, but has not granted a session yet"
    } else if response.starts_with("HTTP/") {
        "this is an HTTP port, not a client port"
    } else if response.is_empty() || response.starts_with(TLS_ALERT) {
        "the port closes the connection: it needs TLS, has too many clients, or is no client port"
    } else {
        "another kind of server uses this port"
    }
}

/// The wait before the first question, and for the responses. An ordinary failover is shorter.
const REPORT_DELAY: Duration = Duration::from_millis(800);
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 4096;
const TLS_ALERT: &str = "\x15\x03";
