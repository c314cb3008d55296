//! What a member knows about its ensemble beyond ZooKeeper's files, on disk and in messages.
//!
//! Both forms consist of `name=value` lines, and unknown names are ignored:
//!
//! ```text
//! voters=1,2,3        a voter list in force; there are several during a change (`voters`)
//! version=300000000   the zxid at which the lists took effect, in hexadecimal
//! provisional=2,3     the ensemble is provisional, and these voters have joined (`founding`)
//! conflicts=1         these voters have another history, so this member does not serve
//! recovered=3ea       the ensemble was recovered in this hexadecimal epoch (`forced_recovery`)
//! start=4,30000002a   epoch 4 follows this zxid; both are hexadecimal (`dropped_txns`)
//! generation=1,7      member 1 has written this disk, whose generation is 7 (`generations`)
//! seen=2,5            member 2 has announced generation 5
//! address=2,zk2:3888  not in messages: member 2 has announced this address (`replaced_hosts`)
//! epoch=4             only in messages: the sender's current epoch
//! entries=true        only in messages: whether the sender's history has entries
//! ```
//! In a message, the lines are a suffix that precedes the settings and the identity.

use crate::core::CommonMemberState;
use crate::dropped_txns::EpochStart;
use crate::generations::DiskGenerations;
use crate::identity::EnsembleIdentity;
use crate::suffix;
use crate::voters::{ActiveVoterLists, VoterList};
use base::{NodeId, Zxid};
use broadcast::{Output, Record};
use std::collections::BTreeSet;
use std::fmt;

/// The name of the text that holds a member's [`StoredEnsembleState`], and of its file. The host
/// keeps it with the epochs, because it describes the same history.
pub const ENSEMBLE_STATE: &str = "ensembleState";

/// The voters under which a member last served, whether its ensemble is provisional, where its
/// recent epochs began, and which disks it has seen. The default is the state of a member that
/// has stored none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StoredEnsembleState {
    pub(crate) voters: ActiveVoterLists,
    pub(crate) provisional: Option<BTreeSet<NodeId>>,
    pub(crate) conflicts: BTreeSet<NodeId>,
    pub(crate) recovery_epoch: i64,
    pub(crate) starts: Vec<EpochStart>,
    pub(crate) generations: DiskGenerations,
}

impl StoredEnsembleState {
    /// The state of a survivor from which a new ensemble is started. `epoch` must be later than any
    /// that the old ensemble has used. Members with entries of an earlier epoch are then refused.
    #[must_use]
    pub fn recovered_in_epoch(epoch: i64) -> StoredEnsembleState {
        StoredEnsembleState { recovery_epoch: epoch, ..StoredEnsembleState::default() }
    }

    /// Reads the text stored under [`ENSEMBLE_STATE`]; `None` if it is malformed.
    #[must_use]
    pub fn parse(text: &str) -> Option<StoredEnsembleState> {
        let mut state = StoredEnsembleState::default();
        for line in text.lines() {
            match line.split_once('=')? {
                ("voters", list) => state.voters.lists.push(VoterList::parse(list)?),
                ("version", zxid) => state.voters.version = parse_hex(zxid)?,
                ("provisional", ids) => state.provisional = Some(parse_ids(ids)?),
                ("conflicts", ids) => state.conflicts = parse_ids(ids)?,
                ("recovered", epoch) => state.recovery_epoch = parse_hex(epoch)?,
                ("start", start) => state.starts.push(parse_epoch_start(start)?),
                ("generation", own) => state.generations.own = Some(parse_generation(own)?),
                ("seen", seen) => state.generations.seen.extend([parse_generation(seen)?]),
                ("address", own) => state.generations.addresses.extend([parse_address(own)?]),
                _ => {}
            }
        }
        Some(state)
    }

    /// The members that vote in a list in force, by id; empty if the member has never served.
    #[must_use]
    pub fn voters(&self) -> Vec<NodeId> {
        let ids: BTreeSet<NodeId> = self.voters.lists.iter().flat_map(VoterList::ids).collect();
        ids.iter().copied().collect()
    }

    /// The latest generation of a member's disk that this state knows of, whether that member has
    /// written the state or is a peer; 0 if it knows of none.
    #[must_use]
    pub fn generation(&self, of: NodeId) -> u64 {
        let DiskGenerations { own, seen, .. } = &self.generations;
        let own = own.filter(|(owner, _)| *owner == of).map(|(_, generation)| generation);
        own.or_else(|| seen.get(&of).copied()).unwrap_or(0)
    }
}

impl fmt::Display for StoredEnsembleState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids = |ids: &BTreeSet<NodeId>| join_ids(ids.iter().map(|id| id.0));
        for list in &self.voters.lists {
            writeln!(f, "voters={list}")?;
        }
        if self.voters.version != 0 {
            writeln!(f, "version={:x}", self.voters.version)?;
        }
        if let Some(joined) = &self.provisional {
            writeln!(f, "provisional={}", ids(joined))?;
        }
        if !self.conflicts.is_empty() {
            writeln!(f, "conflicts={}", ids(&self.conflicts))?;
        }
        if self.recovery_epoch != 0 {
            writeln!(f, "recovered={:x}", self.recovery_epoch)?;
        }
        for EpochStart { epoch, after } in &self.starts {
            writeln!(f, "start={epoch:x},{:x}", after.0)?;
        }
        if let Some((member, generation)) = self.generations.own {
            writeln!(f, "generation={},{generation}", member.0)?;
        }
        for (member, generation) in &self.generations.seen {
            writeln!(f, "seen={},{generation}", member.0)?;
        }
        for (member, address) in &self.generations.addresses {
            writeln!(f, "address={},{address}", member.0)?;
        }
        Ok(())
    }
}

/// What a message shows about its sender.
#[derive(Clone, Debug, Hash)]
pub(crate) struct PeerHistoryReport {
    /// `None` if the sender is a ZooKeeper server or runs an earlier release.
    pub(crate) state: Option<StoredEnsembleState>,
    /// The number of the sender's identity; 0 if it has none.
    pub(crate) identity: u64,
    pub(crate) epoch: i64,
    pub(crate) has_entries: bool,
    pub(crate) leads: bool,
}

impl PeerHistoryReport {
    /// The report at the end of a message, from which the later suffixes have been removed.
    pub(crate) fn from_suffix(
        message: &[u8],
        identity: Option<EnsembleIdentity>,
    ) -> Option<PeerHistoryReport> {
        let (_, text) = suffix::split_off_text(message, SUFFIX_MAGIC)?;
        let value = |name| text.lines().find_map(|line| line.strip_prefix(name));
        Some(PeerHistoryReport {
            state: Some(StoredEnsembleState::parse(text)?),
            identity: identity.map_or(0, EnsembleIdentity::number),
            epoch: value("epoch=")?.parse().ok()?,
            has_entries: value("entries=")?.parse().ok()?,
            leads: false,
        })
    }

    /// The report at the end of a packet's data, if the sender has appended one.
    pub(crate) fn from_packet(data: Option<&[u8]>) -> Option<PeerHistoryReport> {
        let (rest, identity) = EnsembleIdentity::split_suffix(data?);
        PeerHistoryReport::from_suffix(rest, identity)
    }

    /// The report for a member that sends none, and whose history is known to end at `last`.
    pub(crate) fn inferred(epoch: i64, last: Zxid) -> PeerHistoryReport {
        PeerHistoryReport {
            state: None,
            identity: 0,
            epoch,
            has_entries: last > Zxid::ZERO,
            leads: false,
        }
    }

    /// Whether the sender reports that its ensemble is provisional.
    pub(crate) fn is_provisional(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.provisional.is_some())
    }

    /// This report, of a member that leads. A leader that sends no report may have written entries
    /// since its election.
    pub(crate) fn of_leader(self) -> PeerHistoryReport {
        PeerHistoryReport {
            has_entries: self.has_entries || self.state.is_none(),
            leads: true,
            ..self
        }
    }
}

impl CommonMemberState {
    /// Whether the host keeps a [`StoredEnsembleState`].
    pub(crate) fn stores_ensemble_state(&self) -> bool {
        self.stored_state.is_some()
    }

    /// Persists the state if it has changed.
    pub(crate) fn store_ensemble_state(&mut self, out: &mut Vec<Output>) {
        let state = self.ensemble_state();
        let Some(stored) = self.stored_state.as_mut().filter(|stored| **stored != state) else {
            return;
        };
        let text = Some(state.to_string()).filter(|text| !text.is_empty());
        *stored = state;
        self.history.persist_record(Record::Text { name: ENSEMBLE_STATE, text }, out);
    }

    /// Appends this member's report to a message, if the host keeps the state.
    pub(crate) fn put_history_report(&self, message: &mut Vec<u8>) {
        if self.stores_ensemble_state() {
            let (mut state, epoch, entries) =
                (self.ensemble_state(), self.current_epoch, self.has_entries());
            state.generations.own = self.disk_generations.durable;
            state.generations.addresses.clear();
            suffix::append_text(
                message,
                SUFFIX_MAGIC,
                &format!("{state}epoch={epoch}\nentries={entries}"),
            );
        }
    }

    /// Whether this member has a history with entries.
    pub(crate) fn has_entries(&self) -> bool {
        !self.is_lost() && self.history.last_entry_zxid() > Zxid::ZERO
    }

    fn ensemble_state(&self) -> StoredEnsembleState {
        StoredEnsembleState {
            voters: self.ensemble.active_voter_lists().clone(),
            provisional: self.founding.provisional.clone(),
            conflicts: self.founding.conflicts.clone(),
            recovery_epoch: self.founding.recovery_epoch,
            starts: self.dropped_txns.epoch_starts.clone(),
            generations: self.disk_generations.stored.clone(),
        }
    }
}

/// The ids, separated by commas.
pub(crate) fn join_ids(ids: impl Iterator<Item = impl ToString>) -> String {
    ids.map(|id| id.to_string()).collect::<Vec<_>>().join(",")
}

fn parse_ids(text: &str) -> Option<BTreeSet<NodeId>> {
    text.split(',').map(|id| id.parse().ok().map(NodeId)).collect()
}

fn parse_epoch_start(text: &str) -> Option<EpochStart> {
    let (epoch, after) = text.split_once(',')?;
    Some(EpochStart { epoch: parse_hex(epoch)?, after: Zxid(parse_hex(after)?) })
}

fn parse_generation(text: &str) -> Option<(NodeId, u64)> {
    let (member, generation) = text.split_once(',')?;
    Some((NodeId(member.parse().ok()?), generation.parse().ok()?))
}

fn parse_address(text: &str) -> Option<(NodeId, String)> {
    let (member, address) = text.split_once(',')?;
    Some((NodeId(member.parse().ok()?), address.to_owned()))
}

fn parse_hex(text: &str) -> Option<i64> {
    u64::from_str_radix(text, 16).ok().map(u64::cast_signed)
}

const SUFFIX_MAGIC: [u8; 4] = *b"\xf5QES";

#[cfg(test)]
mod tests {
    use super::StoredEnsembleState;

    #[test]
    fn a_state_is_read_back_and_a_damaged_one_is_refused() {
        let text = "voters=1,2,3\nvoters=1,2 group.1=1:2 weight.1=3 weight.2=1\nversion=a00000000\n\
                    provisional=2,3\nconflicts=1\nrecovered=9\nstart=a,30000002a\n\
                    generation=1,7\nseen=2,5\naddress=2,[::1]:3888\n";
        let state = StoredEnsembleState::parse(&format!("{text}later=1\n")).expect("a good text");
        assert_eq!(state.to_string(), text);
        for bad in ["voters", "voters=", "voters=1,x", "voters=1,2 group.1=1", "provisional=-"] {
            assert_eq!(StoredEnsembleState::parse(bad), None, "{bad}");
        }
    }
}
