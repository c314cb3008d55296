//! A group's status for operators: as a value, as text, and on a Unix socket in the member's data
//! directory.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A group as seen by one of its members. Counters start when the member joins.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// The group's name.
    pub group: String,
    /// The ID of the reporting member.
    pub me: u64,
    /// The ID of the current ring, or of the most recent one.
    pub ring: String,
    /// Whether the ring is operational. If not, the members are forming a new one.
    pub is_operational: bool,
    /// All configured members.
    pub members: Vec<MemberStatus>,
    /// Recent average duration of a token rotation. The token pauses while the group is idle.
    pub rotation: Duration,
    /// Number of token rotations.
    pub rotations: u64,
    /// Number of rings this member has been in.
    pub rings: u64,
    /// How often the token was lost.
    pub tokens_lost: u64,
    /// Tokens that this member has retransmitted.
    pub tokens_resent: u64,
    /// Datagrams that this member has retransmitted for other members.
    pub resent: u64,
    /// Datagrams that this member has sent, each copy counted.
    pub sent: u64,
    /// Datagrams that the kernel did not accept.
    pub unsent: u64,
    /// Datagrams received from other members.
    pub received: u64,
    /// Datagrams dropped because they were foreign, corrupt or duplicates.
    pub refused: u64,
    /// Messages delivered to the application.
    pub messages: u64,
    /// Bytes waiting to be sent.
    pub waiting: u64,
    /// Messages held back until all members have them.
    pub unsafe_messages: usize,
    /// Bytes of events that the application has not read.
    pub unread: usize,
    /// Advice for the operator if a kernel setting should be changed.
    pub warning: Option<String>,
    /// Recent events, oldest first.
    pub lately: Vec<String>,
}

/// The status of a configured member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// Its ID.
    pub id: u64,
    /// Its listen address.
    pub address: String,
    /// Whether it is in the ring.
    pub is_there: bool,
    /// Why it is unreachable, if known.
    pub trouble: Option<String>,
}

impl Status {
    /// Queries the member that uses this data directory.
    ///
    /// # Errors
    /// If no running member uses the directory, or this process may not connect to its socket.
    pub fn query(directory: &Path) -> io::Result<Status> {
        let mut stream = UnixStream::connect(directory.join(SOCKET_FILE_NAME))?;
        stream.set_read_timeout(Some(ANSWER_MAX))?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer)?;
        serde_json::from_slice(&answer).map_err(io::Error::other)
    }

    /// Whether the ring contains more than half of the configured members. At most one ring can
    /// have such a majority.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        let there = self.members.iter().filter(|member| member.is_there).count();
        self.is_operational && 2 * there > self.members.len()
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let there = self.members.iter().filter(|member| member.is_there).count();
        let state = match (self.is_operational, self.has_majority()) {
            (false, _) => "forming",
            (true, true) => "operational, with a majority",
            (true, false) => "operational, without a majority",
        };
        if !self.group.is_empty() {
            writeln!(f, "group            {}", self.group)?;
        }
        writeln!(f, "ring             {}, {state}", self.ring)?;
        writeln!(f, "members          {there} of {}", self.members.len())?;
        for MemberStatus { id, address, is_there, trouble: problem } in &self.members {
            let state = if *is_there { "in the ring" } else { "absent" };
            let own = if *id == self.me { ", this member" } else { "" };
            let problem = problem.as_ref().map_or_default(|why| format!(": {why}"));
            writeln!(f, "  {id:<14} {address}, {state}{own}{problem}")?;
        }
        writeln!(f, "rotation         {:?}, {} so far", self.rotation, self.rotations)?;
        writeln!(f, "rings            {}, tokens lost {}", self.rings, self.tokens_lost)?;
        let Status { resent, tokens_resent, .. } = self;
        writeln!(f, "retransmitted    {resent} datagrams, {tokens_resent} tokens")?;
        let Status { sent, unsent, received, refused, .. } = self;
        writeln!(f, "datagrams        {sent} sent, {unsent} failed to send")?;
        writeln!(f, "                 {received} received, {refused} refused")?;
        writeln!(f, "messages         {} delivered", self.messages)?;
        let Status { waiting, unsafe_messages, unread, .. } = self;
        write!(f, "waiting          {waiting} bytes to be sent, ")?;
        writeln!(f, "{unsafe_messages} messages to become safe, {unread} bytes to be read")?;
        if let Some(warning) = &self.warning {
            writeln!(f, "warning          {warning}")?;
        }
        self.lately.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}

/// Serves the status on a Unix socket. It never reads from clients, so there is no input to
/// validate.
#[derive(Debug)]
pub(crate) struct StatusSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl StatusSocket {
    pub(crate) fn open(directory: &Path) -> io::Result<StatusSocket> {
        let path = directory.join(SOCKET_FILE_NAME);
        // Remove a stale socket from an earlier start. No running process can be using the socket:
        // a process with the same directory would need the same port, and this member has already
        // bound that port.
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let listener = UnixListener::bind(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        listener.set_nonblocking(true)?;
        Ok(StatusSocket { listener, path })
    }

    /// Responds to all pending connections without blocking.
    pub(crate) fn serve_pending(&self, status: &Status) {
        while let Ok((mut stream, _)) = self.listener.accept() {
            let text = serde_json::to_vec(status).expect("it has texts and numbers only");
            // The response fits in the socket's buffer. If the write fails, the client can retry.
            let _ = stream.set_nonblocking(true).and_then(|()| stream.write_all(&text));
        }
    }
}

impl Drop for StatusSocket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// The name of the socket in a member's data directory.
const SOCKET_FILE_NAME: &str = "status";
/// Timeout for a status query. A healthy member responds far sooner.
const ANSWER_MAX: Duration = Duration::from_secs(5);
