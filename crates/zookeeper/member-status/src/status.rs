//! The words `qsts` and `qwch`, which are Quorate extensions. Their responses are JSON.
//!
//! Names such as a role or an engine travel as strings, so that a reader accepts the names of later
//! releases. Code that decides by one of them uses the methods here, which return types.

use crate::ServerMode;
use broadcast::EngineKind;
use serde::{Deserialize, Serialize};
use std::fmt;
use trace::RefusalReason;

/// The response to `qsts`: a server's state, with or without a quorum. Later releases may add
/// fields. Optional fields are missing on a standalone server, and wherever else they do not apply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberStatus {
    /// The server's `myid`.
    pub id: Option<i64>,
    /// A random value that a member draws when it starts. It tells two servers with one id from two
    /// addresses of one server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// The version that `srvr` shows.
    pub version: String,
    /// The value of the `engine` setting.
    pub engine: Option<String>,
    /// The ensemble's identity.
    pub identity: Option<String>,
    /// The mode that `srvr` shows; `None` without a quorum, unless the server is read-only, and
    /// while the server is stopping.
    pub role: Option<String>,
    /// The phase that the metric `peer_state` shows.
    pub phase: Option<String>,
    /// Whether the server's vote is suspended until it has caught up.
    pub is_vote_suspended: bool,
    /// The voters that the current election is waiting for.
    pub missing_voters: Vec<i64>,
    /// If the server is not serving, the reason why it stopped.
    pub cause: Option<String>,
    /// The committed configuration, in the format of `/zookeeper/config`.
    pub membership: Option<String>,
    /// How many voters must accept a write, if that is not a majority.
    pub write_quorum: Option<u16>,
    /// On a leader: the followers and observers that are in sync.
    pub synced: Option<Vec<i64>>,
    /// The settings in which other members differ from this one.
    pub differing_settings: Vec<String>,
    /// The last transaction that was applied, in hexadecimal.
    pub zxid: String,
    /// The number of requests received.
    pub requests: u64,
    /// The number of requests whose latency was measured, and their total latency in milliseconds.
    pub latency: (u64, u64),
    /// The number of client connections.
    pub connections: u64,
    /// The number of requests in flight.
    pub outstanding: u64,
    /// The number of znodes.
    pub znodes: u64,
    /// The number of ephemeral znodes.
    pub ephemerals: Option<u64>,
    /// The number of watches.
    pub watches: Option<u64>,
    /// The size of the snapshots and logs.
    pub disk_used_bytes: Option<u64>,
    /// The free space for snapshots or for logs, whichever is less.
    pub disk_free_bytes: Option<u64>,
    /// The earliest expiry time among the certificates of the client and quorum ports, in seconds
    /// since 1970.
    pub certificate_expiry: Option<i64>,
    /// The last epochs in which this process has served, oldest first.
    pub elections: Vec<ElectionRecord>,
    /// The alarms that are raised.
    pub alarms: Vec<Alarm>,
    /// The last test of the link to each other member; `None` for ZooKeeper, or without `qsts`.
    /// A request starts new tests, and a later request gets their results.
    pub links: Option<Vec<PeerProbeResult>>,
    /// The members that are catching up from this one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub transfers: Vec<StateTransfer>,
    /// How much has arrived of the snapshot that this member is receiving.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received_snapshot_bytes: Option<u64>,
    /// If the server is not serving, its latest recent refusal with each peer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<PeerRefusal>,
    /// The server lines of the member's own file.
    pub server_lines: Option<String>,
    /// The lines before the last reload. A member that only they list may still be the leader.
    pub former_server_lines: Option<String>,
    /// The value of `reconfigEnabled`.
    pub is_reconfig_enabled: bool,
    /// Whether the member has no data.
    pub is_empty: bool,
    /// Whether the member founds no ensemble until an operator has run `quorate init`.
    pub awaits_init: bool,
    /// With Totem over UDP: the members that this one's unicast datagrams do not reach.
    pub udp_unreachable: Vec<i64>,
    /// The same for multicast. Those members get unicast copies.
    pub multicast_unreachable: Vec<i64>,
}

impl MemberStatus {
    /// The mode in `role`; `None` if there is none, or this release does not know it.
    #[must_use]
    pub fn mode(&self) -> Option<ServerMode> {
        ServerMode::from_name(self.role.as_deref()?)
    }

    /// The engine in `engine`; `None` if there is none, or this release does not know it.
    #[must_use]
    pub fn engine_kind(&self) -> Option<EngineKind> {
        EngineKind::from_name(self.engine.as_deref()?)
    }

    /// Whether nothing shows that `other` is the response of another server.
    #[must_use]
    pub fn is_same_server(&self, other: &MemberStatus) -> bool {
        self.id == other.id && self.instance == other.instance
    }

    /// Whether `phase` says that the member has no leader.
    #[must_use]
    pub fn is_looking(&self) -> bool {
        self.phase.as_deref() == Some("looking")
    }

    /// Whether `phase` says that the member has stopped taking part.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.phase.as_deref() == Some("silent")
    }

    /// Whether the alarm is raised. `name` is one of the constants of [`Alarm`].
    #[must_use]
    pub fn has_alarm(&self, name: &str) -> bool {
        self.alarms.iter().any(|alarm| alarm.name == name)
    }

    /// Whether the member and some peer refuse each other for this reason.
    #[must_use]
    pub fn has_refusal(&self, reason: RefusalReason) -> bool {
        self.refusals.iter().any(|refusal| refusal.reason == reason.name())
    }
}

/// A member has refused a peer, or the peer has refused it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerRefusal {
    /// The other member's id.
    pub peer: i64,
    /// A name from the table in `docs/internals/admission.md`. Later releases may add names.
    pub reason: String,
    /// What is wrong, and what to do.
    pub message: String,
}

impl PeerRefusal {
    /// The reason if an ensemble was founded without a voter that has another history.
    pub const TWO_HISTORIES: &str = RefusalReason::TwoHistories.name();
}

/// A snapshot or a long backlog that a member is sending to another one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StateTransfer {
    /// The id of the receiver.
    pub to: i64,
    /// The bytes that were sent so far.
    pub sent_bytes: u64,
    /// About the rest of the snapshot, and the writes that wait behind it.
    pub remaining_bytes: u64,
    /// The rate at which the receiver has taken bytes in the last seconds.
    pub sent_bytes_per_second: u64,
    /// The rate at which writes have added to the rest in that time.
    pub new_bytes_per_second: u64,
}

impl StateTransfer {
    /// The time until the receiver has caught up; `None` if it never will at these rates.
    #[must_use]
    pub fn remaining_seconds(&self) -> Option<u64> {
        let gain = self.sent_bytes_per_second.saturating_sub(self.new_bytes_per_second);
        (gain > 0).then(|| self.remaining_bytes.div_ceil(gain))
    }
}

impl fmt::Display for StateTransfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [sent, rest, link, writes] = [
            self.sent_bytes,
            self.remaining_bytes,
            self.sent_bytes_per_second,
            self.new_bytes_per_second,
        ]
        .map(|bytes| bytes as f64 / 1e6);
        write!(f, "Member {} is ", self.to)?;
        match self.remaining_seconds() {
            Some(time) => {
                write!(f, "catching up: {sent:.0} MB sent, {rest:.0} MB and about {time} s")?
            }
            None => write!(
                f,
                "falling behind, because its link or its disk is slower than the writes: {sent:.0} MB \
                 sent, {rest:.0} MB"
            )?,
        }
        write!(f, " to go ({link:.1} MB/s, against {writes:.1} MB/s of new writes)")
    }
}

/// The result of a test connection to another member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerProbeResult {
    /// The other member's id.
    pub to: i64,
    /// The time since the test began.
    pub age_ms: u64,
    /// Whether the port accepted the connection, and then responded or closed it. ZooKeeper
    /// closes it.
    pub is_open: bool,
    /// Why the test failed; `None` if the member responded.
    pub error: Option<String>,
}

impl PeerProbeResult {
    /// Whether the other member refused this one's credentials. Only the text of the error carries
    /// that, so the text is part of the protocol.
    #[must_use]
    pub fn is_login_rejected(&self) -> bool {
        self.error.as_ref().is_some_and(|error| error.contains(sasl::members::LOGIN_REJECTED))
    }
}

/// A condition that needs an operator's attention.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Alarm {
    /// `memory`, `disk_space`, `disk_failure` or `disk_slow`. Later releases may add names.
    pub name: String,
    /// What is wrong, and what to do.
    pub message: String,
}

impl Alarm {
    /// The name of the alarm of a member whose disk lags behind those of a quorum.
    pub const DISK_SLOW: &str = "disk_slow";
    /// The name of the alarm of a member that cannot write to its disk.
    pub const DISK_FAILURE: &str = "disk_failure";
}

impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "alarm {}: {}", self.name, self.message)
    }
}

/// Records that a member started serving in an epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ElectionRecord {
    /// Milliseconds since 1970.
    pub at: i64,
    /// The epoch, term, ballot or ring.
    pub epoch: i64,
    /// The leader's id.
    pub leader: i64,
    /// Why the member had stopped serving before this epoch; `None` if the process had just
    /// started.
    pub cause: Option<String>,
    /// How long the member could not commit before this epoch, including the time that it took to
    /// detect the failure; `None` if the process had just started.
    pub unavailable_ms: Option<u64>,
}

/// An element of the response to `qwch`, which lists the watches of one session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchListEntry {
    /// The watched path.
    pub path: String,
    /// `data`, `children`, `persistent` or `recursive`.
    pub kind: String,
}

pub(crate) fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings") + "\n"
}

#[cfg(test)]
mod tests {
    use super::{EngineKind, MemberStatus, ServerMode};

    #[test]
    fn a_status_of_release_1_1_has_its_types() {
        let json = r#"{"role": "read-only", "engine": "zab", "links": [{"to": 2, "error":
            "the peer rejected this server's authentication: see its log for the reason"}]}"#;
        let status: MemberStatus = serde_json::from_str(json).unwrap();
        assert_eq!(status.mode(), Some(ServerMode::ReadOnly));
        assert_eq!(status.engine_kind(), Some(EngineKind::Zab));
        assert!(status.links.unwrap()[0].is_login_rejected());
    }

    #[test]
    fn names_of_later_releases_are_accepted() {
        let json = r#"{"role": "witness", "engine": "vsr"}"#;
        let status: MemberStatus = serde_json::from_str(json).unwrap();
        assert_eq!((status.mode(), status.engine_kind()), (None, None));
    }
}
