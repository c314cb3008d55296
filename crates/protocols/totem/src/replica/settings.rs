//! The settings that affect how the service executes requests, and on which all members must
//! therefore agree.
//!
//! The service records these settings in the log and in its snapshots. The first releases did not
//! record them, so their entries come before the first record of settings. The settings that apply
//! to those entries are called the *origin*. A member that starts on such data can take the origin
//! only from its configuration file, but an operator may have edited the file after the entries
//! were written. Members therefore compare origins when they connect, and the member with the
//! weaker evidence adopts the other member's origin.
//!
//! Invariants: connected members have the same origin. A member adopts a different origin only if
//! it has not delivered anything yet.

use super::Replica;
use base::{NodeId, Time};
use broadcast::Output;
use std::collections::BTreeMap;

/// The source of a member's origin settings, from the weakest evidence to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum SettingsSource {
    /// The member assumes that its configuration file has not changed.
    #[default]
    File,
    /// The origin is from a possibly uncommitted log entry.
    Log,
    /// The origin is from the service's state.
    State,
}

impl SettingsSource {
    pub(super) fn name(self) -> &'static str {
        match self {
            SettingsSource::File => "file",
            SettingsSource::Log => "log",
            SettingsSource::State => "state",
        }
    }

    pub(super) fn from_name(name: &str) -> SettingsSource {
        let known = [SettingsSource::Log, SettingsSource::State]
            .into_iter()
            .find(|known| known.name() == name);
        known.unwrap_or_default()
    }
}

/// The settings that a member announces, each as `name=value`.
#[derive(Clone, Debug, Default)]
pub(super) struct AnnouncedSettings {
    pub(super) file: Vec<String>,
    pub(super) origin: Vec<String>,
    pub(super) evidence: SettingsSource,
}

/// This member's settings, and what it needs to check those of others.
#[derive(Clone, Debug, Default)]
pub(super) struct SettingsChecker {
    pub(super) own: AnnouncedSettings,
    /// The commit index when this member started.
    decided_at_start: u64,
    /// See [`Replica::take_files_changed`].
    pub(super) files_changed: bool,
}

impl SettingsChecker {
    pub(super) fn new(decided_at_start: u64) -> SettingsChecker {
        SettingsChecker { decided_at_start, ..SettingsChecker::default() }
    }
}

impl Replica {
    /// Sets the settings of this member's configuration file, each as `name=value`. They are the
    /// origin until there is better evidence. Call it before the first input.
    pub fn set_file_settings(&mut self, file: Vec<String>) {
        self.settings.own =
            AnnouncedSettings { origin: file.clone(), file, evidence: SettingsSource::File };
    }

    /// The origin: the settings that apply to requests until the log first records settings.
    #[must_use]
    pub fn origin(&self) -> &[String] {
        &self.settings.own.origin
    }

    /// Sets the origin that the service has found in its log or its state. Members with a different
    /// origin adopt this one or close their connections.
    pub fn set_origin(
        &mut self,
        now: Time,
        origin: &[String],
        source: SettingsSource,
        out: &mut Vec<Output>,
    ) {
        let own = &self.settings.own;
        if !self.is_halted && (own.evidence != source || own.origin != origin) {
            self.adopt_origin_settings(origin, source, out);
            self.drain_ring_outputs(now, out);
        }
    }

    /// The settings in the files of all members of the epoch, this one included; `None` without an
    /// epoch. A member's entry is `None` if it has just lost its connections.
    #[must_use]
    pub fn file_settings(&self) -> Option<BTreeMap<NodeId, Option<&[String]>>> {
        let file = |node: NodeId| {
            if node == self.config.me {
                return Some(&self.settings.own.file[..]);
            }
            Some(&self.announcement_of(node)?.settings.file[..])
        };
        Some(self.serving_epoch()?.members.iter().map(|node| (*node, file(*node))).collect())
    }

    /// Whether [`Replica::file_settings`] may have changed since the last call. The file settings
    /// can change even within an epoch: a restarted member can join a ring over UDP while this
    /// member still has the announcement from that member's old, dead connection.
    pub fn take_files_changed(&mut self) -> bool {
        std::mem::take(&mut self.settings.files_changed)
    }

    /// Adopts another member's origin if that member has stronger evidence.
    pub(super) fn merge_peer_origin(&mut self, peer: &AnnouncedSettings, out: &mut Vec<Output>) {
        let (origin, source) = (&peer.origin, peer.evidence);
        let SettingsChecker { own, decided_at_start, .. } = &self.settings;
        let has_delivered = self.log.committed() > *decided_at_start;
        if source > own.evidence && (!has_delivered || own.origin == *origin) {
            self.adopt_origin_settings(origin, source, out);
        }
    }

    fn adopt_origin_settings(
        &mut self,
        origin: &[String],
        source: SettingsSource,
        out: &mut Vec<Output>,
    ) {
        (self.settings.own.origin, self.settings.own.evidence) = (origin.to_vec(), source);
        self.send_announcement_to_all(out);
    }

    /// Checks that another member's settings are compatible with this one's.
    ///
    /// # Errors
    /// The reason why the other member could execute a request differently.
    pub(super) fn check_peer_settings(&self, peer: &AnnouncedSettings) -> Result<(), String> {
        let own = &self.settings.own;
        if peer.evidence < own.evidence {
            // The peer receives this member's origin before it receives any datagram, and then
            // either adopts that origin or disconnects.
            return Ok(());
        }
        describe_first_mismatch(&own.origin, &peer.origin).map_or(Ok(()), |difference| {
            Err(format!(
                "{difference}: start both members with the value that their data was written with; \
                 you can change it once the ensemble has served with this release"
            ))
        })
    }
}

/// Describes the first of this member's settings that another member does not share.
fn describe_first_mismatch(own: &[String], others: &[String]) -> Option<String> {
    let differs = own.iter().find(|setting| !others.contains(setting))?;
    let name = differs.split_once('=').map_or(&**differs, |(name, _)| name);
    let value = others.iter().find_map(|other| other.strip_prefix(name)?.strip_prefix('='));
    Some(match value {
        Some(value) => {
            let value: String = value.chars().take(99).collect();
            format!("the peer has {name}={value:?}, but this member has {differs}")
        }
        None => format!("the peer does not know the setting {differs}"),
    })
}
