//! The settings of a member.

use crate::group::JoinError;
use base::NodeId;
use datagrams::{MESSAGE_MAX, Reach};
use keyring::Keyring;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use totem::{Config, Limits, Timing};

/// The settings of a member. [`Options::new`] has good ones for all but the members.
///
/// All members need the same `group`, `members`, `reach`, `keys`, `token`, `datagram` and `window`.
#[derive(Clone, Debug)]
pub struct Options {
    /// This member: its number is one of `members`.
    pub me: NodeId,
    /// All that may be members, and the addresses at which they hear. Fixed ports should lie below
    /// 32768, or the system may give them to somebody else. [`Group::set_members`] changes the list.
    ///
    /// [`Group::set_members`]: crate::Group::set_members
    pub members: BTreeMap<NodeId, SocketAddr>,
    /// Where this member hears, if that is not its address in `members`: behind a translation of
    /// addresses, for example.
    pub bind: Option<SocketAddr>,
    /// The group's name. Groups with different names do not hear each other.
    pub group: String,
    /// Keys that all members share: [`Keyring::read_file`] reads them. Without any, everybody who
    /// reaches the ports can read the messages and send some.
    pub keys: Keyring,
    /// How one message gets to all members.
    pub reach: Reach,
    /// A folder of this member alone. It keeps the numbers that must not come twice, and has the
    /// socket at which `quorate ring status` asks. Without it they are made of the wall clock, which
    /// then must not be set back between two starts.
    pub folder: Option<PathBuf>,
    /// After so long without its token a ring is broken. It must be longer than any pause of a
    /// healthy member. Crashes of processes are noticed at once.
    pub token: Duration,
    /// The largest datagram with messages, in bytes. The default fits into the frames of every
    /// network.
    pub datagram: usize,
    /// What all members together send while the token goes round once, in bytes. It must fit into
    /// the buffer of a socket (`net.core.rmem_max`).
    pub window: usize,
    /// While so many bytes wait to be sent, [`Group::send`] waits, too.
    ///
    /// [`Group::send`]: crate::Group::send
    pub unsent: usize,
    /// While the program has not read so many bytes, the group goes on slowly.
    pub unread: usize,
    /// After this time it goes on without the program.
    pub patience: Duration,
}

impl Options {
    /// The defaults for one of these members.
    #[must_use]
    pub fn new(me: NodeId, members: impl IntoIterator<Item = (NodeId, SocketAddr)>) -> Options {
        let Limits { datagram, window, .. } = Limits::default();
        Options {
            me,
            members: members.into_iter().collect(),
            bind: None,
            group: String::new(),
            keys: Keyring::default(),
            reach: Reach::default(),
            folder: None,
            token: Timing::default().token,
            datagram,
            window,
            unsent: 4 << 20,
            unread: 16 << 20,
            patience: Duration::from_secs(10),
        }
    }

    /// Where this member hears.
    pub(crate) fn address(&self) -> Result<SocketAddr, JoinError> {
        let own = self.bind.or(self.members.get(&self.me).copied());
        own.ok_or(JoinError::NoMember(self.me.0))
    }

    /// The settings of its ring, if they are possible.
    pub(crate) fn config(&self) -> Result<Config, JoinError> {
        let complaint = if self.members.len() > MEMBERS_MAX {
            Some("there are more than 64 members")
        } else if !(DATAGRAM_MIN..=MESSAGE_MAX).contains(&self.datagram) {
            Some("the datagram size must be between 512 and 65000 bytes")
        } else if self.window < self.datagram {
            Some("the window must hold at least one datagram")
        } else if self.token < TOKEN_MIN {
            Some("the token timeout must be at least 20 ms")
        } else {
            None
        };
        if let Some(complaint) = complaint {
            return Err(JoinError::Setting(complaint));
        }
        let mut config = Config::new(self.me, self.members.keys().copied());
        config.timing = Timing::of(self.token);
        config.limits = Limits {
            datagram: self.datagram,
            window: self.window,
            message: crate::MESSAGE_MAX,
            ..Limits::default()
        };
        Ok(config)
    }
}

/// What a ring can have.
const MEMBERS_MAX: usize = 64;
/// In bytes. Every network takes so much.
const DATAGRAM_MIN: usize = 512;
/// With less, a process that waits for a processor counts as lost.
const TOKEN_MIN: Duration = Duration::from_millis(20);
