//! Matches the polled addresses with the ensemble's configuration, and finds the voters in sync.

use crate::api::ensemble::Role;
use crate::ensemble::{Polled, State};
use sorted::{SortedSet, StableSort};
use wire::quorum::{Membership, Rules};

/// Who votes, and who is in sync.
pub(super) struct Roster {
    /// The id of each polled address.
    pub(super) ids: Vec<Option<i64>>,
    /// Whether each entry of `ids` is certain. If not, the entry is an arbitrary unused id, which
    /// is good enough for counting a majority.
    pub(super) is_identified: Vec<bool>,
    /// The members that are missing from `--server`.
    pub(super) unlisted: Vec<i64>,
    /// The voters that count toward a quorum now.
    pub(super) in_sync: SortedSet<i64>,
    pub(super) has_leader: bool,
    membership: Option<Membership>,
    write_quorum: Option<usize>,
}

impl Roster {
    pub(super) fn of(state: &State) -> Roster {
        let members = &state.members;
        let leader = members.iter().find(|it| it.role() == Role::Leader).and_then(Polled::fresh);
        let membership = membership(state);
        let mut ids: Vec<Option<i64>> =
            members.iter().map(|it| identify(it, membership.as_ref())).collect();
        let mut is_identified: Vec<bool> = ids.iter().map(Option::is_some).collect();
        let mut unlisted: Vec<i64> =
            membership.iter().flat_map(Membership::servers).map(|it| it.id()).collect();
        unlisted.retain(|id| !ids.contains(&Some(*id)));
        let is_voter = |id: &i64| membership.as_ref().is_some_and(|it| it.is_voter(*id));
        let mut anonymous: Vec<usize> = (0..ids.len()).filter(|at| ids[*at].is_none()).collect();
        anonymous.stable_sort_by_key(|at| members[*at].fresh().is_none());
        let is_certain = anonymous.len() == 1 && unlisted.len() == 1;
        let is_guessed = !anonymous.is_empty() && !is_certain;
        for at in anonymous {
            let role = members[at].role();
            let fits =
                |id: &i64| role == Role::Unreachable || is_voter(id) != (role == Role::Observer);
            ids[at] = unlisted.iter().position(fits).map(|found| unlisted.remove(found));
            is_identified[at] = is_certain;
        }
        let synced = leader.and_then(|leader| leader.status.synced.as_ref());
        let counts = |at: &usize| {
            let is_confirmed = |id| !is_identified[*at] || synced.is_none_or(|it| it.contains(&id));
            let role = members[*at].role();
            members[*at].fresh().is_some_and(|report| !report.status.is_vote_suspended)
                && (role == Role::Leader
                    || role == Role::Follower && ids[*at].is_some_and(is_confirmed))
        };
        let mut in_sync: SortedSet<i64> =
            (0..ids.len()).filter(counts).filter_map(|at| ids[at]).collect();
        if is_guessed {
            unlisted.clear(); // these ids may belong to polled addresses
        }
        in_sync.extend(unlisted.iter().filter(|id| synced.is_some_and(|it| it.contains(id))));
        in_sync.retain(is_voter);
        let serves =
            |it: &Polled| matches!(it.role(), Role::Leader | Role::Follower | Role::Observer);
        let write_quorum = members.iter().filter_map(|it| it.fresh()?.status.write_quorum).max();
        Roster {
            ids,
            is_identified,
            unlisted,
            in_sync,
            has_leader: members.iter().any(serves),
            // Guessed ids are not good enough with groups and weights, where it matters which voter
            // is which.
            membership: membership.filter(|it| !(is_guessed && it.has_groups())),
            write_quorum: write_quorum.map(usize::from),
        }
    }

    pub(super) fn is_voter(&self, id: i64) -> bool {
        self.membership.as_ref().is_some_and(|membership| membership.is_voter(id))
    }

    /// The number of voters; 0 if it is unknown.
    pub(super) fn voters(&self) -> usize {
        self.membership.as_ref().map_or(0, |membership| membership.voters().count())
    }

    /// Whether these voters can both elect a leader and commit.
    pub(super) fn is_quorum(&self, voters: &SortedSet<i64>) -> Option<bool> {
        let membership = self.membership.as_ref()?;
        Some(match self.write_quorum {
            Some(writers) => {
                voters.len() >= writers.max((self.voters() + 1).saturating_sub(writers))
            }
            None => membership.is_quorum(voters.iter().copied()),
        })
    }
}

/// The leader's configuration, or else the newest that any member has reported.
fn membership(state: &State) -> Option<Membership> {
    let parse =
        |text: &str| Membership::parse(text, &RULES).ok().filter(|it| it.voters().count() > 0);
    let reported = state.members.iter().filter_map(|member| {
        let membership = parse(member.last.as_ref()?.1.status.membership.as_deref()?)?;
        Some(((member.role() == Role::Leader, membership.version()), membership))
    });
    let newest = reported.max_by_key(|(rank, _)| *rank).map(|(_, membership)| membership);
    newest.or_else(|| parse(state.configuration.as_deref()?))
}

/// Returns the id that a member has reported. If it has reported none, returns the id in the server
/// line with the member's address, provided that exactly one line has that address.
fn identify(member: &Polled, membership: Option<&Membership>) -> Option<i64> {
    if let Some(id) = member.last.as_ref().and_then(|(_, report)| report.status.id) {
        return Some(id);
    }
    let mut lines = membership?.servers().filter(|line| {
        line.client().is_none_or(|client| client.port == member.host.port)
            && line.addresses().iter().any(|address| address.host == member.host.name)
    });
    lines.next().filter(|_| lines.next().is_none()).map(|line| line.id())
}

/// Accepts every configuration that a server accepts.
const RULES: Rules = Rules { multi_address: true, standalone: false };
