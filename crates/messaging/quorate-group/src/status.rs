//! How a group is, for operators: as a value, as text, and at a socket in the member's folder.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A group as one of its members sees it. What is counted is counted since the program has joined.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// The group's name.
    pub group: String,
    /// The member that answers.
    pub me: u64,
    /// The name of the ring, or of the last one.
    pub ring: String,
    /// Whether the ring works. Else its members look for each other.
    pub is_operational: bool,
    /// All that may be members.
    pub members: Vec<Member>,
    /// How long the token took to go round, on average of late. While nobody sends, it rests.
    pub rotation: Duration,
    /// How often it has gone round.
    pub rotations: u64,
    /// Rings that this member was in.
    pub rings: u64,
    /// How often the token was lost.
    pub tokens_lost: u64,
    /// Tokens that this member has sent again.
    pub tokens_resent: u64,
    /// Datagrams that this member has sent again for others.
    pub resent: u64,
    /// Datagrams that this member has sent, each copy counted.
    pub sent: u64,
    /// Datagrams that the system did not take.
    pub unsent: u64,
    /// Datagrams that came from other members.
    pub received: u64,
    /// Datagrams that were dropped: from strangers, damaged, or double.
    pub refused: u64,
    /// Messages that the program was given.
    pub messages: u64,
    /// What waits to be sent, in bytes.
    pub waiting: u64,
    /// Messages that wait until all members have them.
    pub unsafe_messages: usize,
    /// What the program has not read, in bytes.
    pub unread: usize,
    /// What an operator should change about the system.
    pub warning: Option<String>,
    /// What has happened last, the newest at the end.
    pub lately: Vec<String>,
}

/// One that may be a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its number.
    pub id: u64,
    /// Where it hears.
    pub address: String,
    /// Whether it is in the ring.
    pub is_there: bool,
    /// Why it cannot be reached, if that is known.
    pub trouble: Option<String>,
}

impl Status {
    /// Asks the member that has this folder.
    ///
    /// # Errors
    /// If no member has it now, or this process may not ask it.
    pub fn ask(folder: &Path) -> io::Result<Status> {
        let mut stream = UnixStream::connect(folder.join(SOCKET))?;
        stream.set_read_timeout(Some(ANSWER_MAX))?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer)?;
        serde_json::from_slice(&answer).map_err(io::Error::other)
    }

    /// Whether more than half of all that may be members are in the ring. Only one ring can say so.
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
        for Member { id, address, is_there, trouble } in &self.members {
            let state = if *is_there { "in the ring" } else { "absent" };
            let own = if *id == self.me { ", this member" } else { "" };
            let trouble = trouble.as_ref().map_or(String::new(), |why| format!(": {why}"));
            writeln!(f, "  {id:<14} {address}, {state}{own}{trouble}")?;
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

/// Answers those who ask for the status. Nothing is read from them, so nothing can go wrong by it.
#[derive(Debug)]
pub(crate) struct Desk {
    listener: UnixListener,
    path: PathBuf,
}

impl Desk {
    pub(crate) fn open(folder: &Path) -> io::Result<Desk> {
        let path = folder.join(SOCKET);
        // That of an earlier start. Two programs cannot have one folder: they would share a port.
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let listener = UnixListener::bind(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        listener.set_nonblocking(true)?;
        Ok(Desk { listener, path })
    }

    /// Answers all that have asked, without waiting for any.
    pub(crate) fn answer(&self, status: &Status) {
        while let Ok((mut stream, _)) = self.listener.accept() {
            let text = serde_json::to_vec(status).expect("it has texts and numbers only");
            // The answer fits into the buffer of the socket. Who does not get it asks again.
            let _ = stream.set_nonblocking(true).and_then(|()| stream.write_all(&text));
        }
    }
}

impl Drop for Desk {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// The name of the socket in a member's folder.
const SOCKET: &str = "status";
/// A member that works answers many times sooner.
const ANSWER_MAX: Duration = Duration::from_secs(5);
