//! The settings of a member.

use crate::group::JoinError;
use base::NodeId;
use datagrams::{BroadcastMode, MESSAGE_MAX};
use keyring::Keyring;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use totem::{Config, RingTimeouts, SizeLimits};

/// The settings of a member. [`Options::new`] has defaults for everything except the members.
///
/// All members need the same `group`, `members`, `reach`, `keys`, `token`, `datagram` and `window`.
#[derive(Clone, Debug)]
pub struct Options {
    /// This member's ID, one of the keys of `members`.
    pub me: NodeId,
    /// All configured members and their listen addresses. Fixed ports should be below 32768, or the
    /// kernel may assign them to another process as ephemeral ports. [`Group::set_members`] changes
    /// the list.
    ///
    /// [`Group::set_members`]: crate::Group::set_members
    pub members: BTreeMap<NodeId, SocketAddr>,
    /// The address to listen on, if it differs from this member's address in `members`, for example
    /// behind NAT.
    pub bind: Option<SocketAddr>,
    /// The group's name. Groups with different names ignore each other's datagrams.
    pub group: String,
    /// Keys shared by all members; [`Keyring::read_file`] loads them. With no keys, any host that
    /// can reach the ports can read and forge messages.
    ///
    /// Generate keys with `quorate agent keygen`, and put one on each line of the file. Members
    /// encrypt with the first key. To rotate a key, append the new key on all members, then make it
    /// the first key, and then remove the old key. After each change, call `reload` on a clone of
    /// the [`Keyring`].
    pub keys: Keyring,
    /// How a message is sent to all members: unicast (the default), multicast or broadcast.
    pub reach: BroadcastMode,
    /// This member's data directory, which must not be shared. The directory stores the ring and
    /// incarnation numbers, so that they are never reused. It also holds the socket that
    /// `quorate ring status` queries. Without a directory, the member derives the numbers from the
    /// wall clock, so the clock must never be set back between two starts.
    pub folder: Option<PathBuf>,
    /// Token timeout: the ring is considered broken after this long without the token. It must
    /// exceed the longest pause of a healthy member. Process crashes are detected immediately. The
    /// default is 400 ms.
    pub token: Duration,
    /// Maximum size of a datagram that carries messages, in bytes. The default, 1344, fits the MTU
    /// of every network. Larger datagrams cost less CPU, but are fragmented.
    pub datagram: usize,
    /// Bytes that all members together may send per token rotation. This must fit in a socket's
    /// receive buffer (`net.core.rmem_max`). The default is 128 KiB.
    pub window: usize,
    /// Size of the send queue, in bytes. [`Group::send`] blocks while the queue is full. The
    /// default is 4 MiB.
    ///
    /// [`Group::send`]: crate::Group::send
    pub unsent: usize,
    /// Limit on the events that the application has not read yet, in bytes. Above the limit, this
    /// member slows the group down. The default is 16 MiB.
    pub unread: usize,
    /// How long the unread events may exceed the `unread` limit before this member is removed from
    /// the group. The default is 10 s.
    pub patience: Duration,
}

impl Options {
    /// Default options for member `me` of the given members.
    #[must_use]
    pub fn new(me: NodeId, members: impl IntoIterator<Item = (NodeId, SocketAddr)>) -> Options {
        let SizeLimits { datagram, window, .. } = SizeLimits::default();
        Options {
            me,
            members: members.into_iter().collect(),
            bind: None,
            group: String::new(),
            keys: Keyring::default(),
            reach: BroadcastMode::default(),
            folder: None,
            token: RingTimeouts::default().token,
            datagram,
            window,
            unsent: 4 << 20,
            unread: 16 << 20,
            patience: Duration::from_secs(10),
        }
    }

    /// The address this member listens on.
    pub(crate) fn listen_address(&self) -> Result<SocketAddr, JoinError> {
        let own = self.bind.or(self.members.get(&self.me).copied());
        own.ok_or(JoinError::NoMember(self.me.0))
    }

    /// Validates the settings and builds the ring's configuration.
    pub(crate) fn ring_config(&self) -> Result<Config, JoinError> {
        let complaint = if self.members.len() > MEMBERS_MAX {
            Some("there are more than 64 members")
        } else if !(DATAGRAM_MIN..=MESSAGE_MAX).contains(&self.datagram) {
            Some("the datagram size must be at least 512 bytes, and fit into a UDP datagram")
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
        config.timing = RingTimeouts::from_token_timeout(self.token);
        config.limits = SizeLimits {
            datagram: self.datagram,
            window: self.window,
            message: crate::MESSAGE_MAX,
            ..SizeLimits::default()
        };
        Ok(config)
    }
}

/// Maximum number of members in a ring.
const MEMBERS_MAX: usize = 64;
/// Smallest allowed datagram size, in bytes. Every network supports it.
const DATAGRAM_MIN: usize = 512;
/// Smallest allowed token timeout. Below it, a process that is waiting for a CPU would be
/// considered failed.
const TOKEN_MIN: Duration = Duration::from_millis(20);
