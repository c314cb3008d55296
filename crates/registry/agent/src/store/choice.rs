//! Decides which store has a datacenter's keys, if its agents have more than one. Each store would
//! grant the same lock.
//!
//! Every agent with an ensemble advertises a [`StoreClaim`]. The store with the most agents that
//! serve it wins, and agents of a lower [`ClaimStatus`] only break a tie. An agent of any other store
//! refuses. A copy of a store has the original's id, so an agent also looks for the others'
//! presence znodes in its own store.
//!
//! Invariant: agents that do not serve never take the keys from one that does, however many they
//! are, and even if that one has failed.

use crate::store::cluster_view::StoreRole;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use swim::MemberLiveness;

/// What an agent says about its store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoreClaim {
    /// `None` if the agent has never reached its store.
    pub(crate) id: Option<String>,
    pub(crate) status: ClaimStatus,
    /// Whether the agent has a presence znode in its store.
    pub(crate) is_present: bool,
}

/// How much an agent counts for its store, from the most to the least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClaimStatus {
    Serving,
    /// The agent served the store until it restarted or lost its session, or it has the store's data.
    Returning,
    /// The agent served the store until it left, as it does for a restart too.
    Left,
    #[default]
    New,
}

/// An agent that has an ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoreUser {
    pub(crate) name: String,
    /// Its gossip generation, which is the time of its start.
    pub(crate) started: u64,
    pub(crate) liveness: MemberLiveness,
    pub(crate) role: StoreRole,
    /// `None` in release 1.2.
    pub(crate) claim: Option<StoreClaim>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StoreChoice<'u> {
    /// The agent's store wins, and is being served.
    Join,
    /// The agent's store wins among the agents that it knows, but none of those serves.
    Begin,
    /// The store of this agent wins.
    Refuse(&'u StoreUser),
}

/// A store, as one agent sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Store<'u> {
    Own,
    Other(&'u str),
    /// A copy of the agent's own store, or the store of an agent that has not named one.
    Unnamed,
}

/// `present` has the names of the agents with a presence znode in the store of `own`. Read it after
/// their claims.
pub(crate) fn choose_store<'u>(
    own: &'u StoreUser,
    others: &'u [StoreUser],
    present: &BTreeSet<String>,
) -> StoreChoice<'u> {
    if let Some(server) = others.iter().find(|other| never_yields_to(other, own)) {
        return StoreChoice::Refuse(server);
    }
    let mut votes = BTreeMap::from([(Store::Own, vec![(own.status(), own)])]);
    for other in others {
        if let Some((store, status)) = vote_of(other, own, present.contains(&other.name)) {
            votes.entry(store).or_default().push((status, other));
        }
    }
    for voters in votes.values_mut() {
        voters.sort_by_key(|(status, user)| (*status, user.started, &user.name));
    }
    let winner = votes.iter().max_by_key(|(_, voters)| weight(voters));
    let (store, voters) = winner.expect("the agent votes for its own store");
    let (status, first) = voters[0];
    if *store != Store::Own {
        return StoreChoice::Refuse(first);
    }
    if status == ClaimStatus::Serving { StoreChoice::Join } else { StoreChoice::Begin }
}

/// Whether an agent that serves must choose again, because another store may be served too.
pub(crate) fn is_contested(own: &StoreUser, others: &[StoreUser]) -> bool {
    let serves_other_store =
        |other: &StoreUser| other.status() == ClaimStatus::Serving && other.id() != own.id();
    others.iter().any(|other| serves_other_store(other) || never_yields_to(other, own))
}

/// A server of release 1.2 serves whatever stores the other agents have.
fn never_yields_to(other: &StoreUser, own: &StoreUser) -> bool {
    own.role == StoreRole::External
        && other.role == StoreRole::Member
        && other.claim.is_none()
        && other.liveness != MemberLiveness::Left
}

fn vote_of<'u>(
    other: &'u StoreUser,
    own: &StoreUser,
    is_in_own_store: bool,
) -> Option<(Store<'u>, ClaimStatus)> {
    let Some(claim) = &other.claim else { return vote_of_release_1_2(other, own, is_in_own_store) };
    let is_alive = other.liveness.is_living();
    let status = other.status();
    if status == ClaimStatus::New && !is_alive {
        return None;
    }
    let store = match other.id() {
        None if other.role == StoreRole::Member && own.role == StoreRole::External => {
            Store::Unnamed
        }
        None => return None,
        Some(id) if Some(id) != own.id() => Store::Other(id),
        Some(_) if is_alive && claim.is_present && !is_in_own_store => Store::Unnamed,
        Some(_) => Store::Own,
    };
    Some((store, status))
}

/// Such an agent has no claim, so only its presence shows which store it has. Beside servers it
/// refuses by itself.
fn vote_of_release_1_2(
    other: &StoreUser,
    own: &StoreUser,
    is_in_own_store: bool,
) -> Option<(Store<'static>, ClaimStatus)> {
    if [own.role, other.role] != [StoreRole::External; 2] || !other.liveness.is_living() {
        return None;
    }
    if is_in_own_store {
        return Some((Store::Own, ClaimStatus::Serving));
    }
    // It may only be cut off from the ensemble, so it must not outvote all agents after an outage.
    Some((Store::Unnamed, own.status().min(ClaimStatus::Returning)))
}

/// How many voters have each status. The agent that started first breaks a tie.
fn weight<'u>(voters: &[(ClaimStatus, &'u StoreUser)]) -> ([usize; 4], Reverse<(u64, &'u str)>) {
    let mut counts = [0; 4];
    for (status, _) in voters {
        counts[*status as usize] += 1;
    }
    let (_, first) = voters[0];
    (counts, Reverse((first.started, &first.name)))
}

impl StoreUser {
    pub(crate) fn id(&self) -> Option<&str> {
        self.claim.as_ref()?.id.as_deref()
    }

    pub(crate) fn status(&self) -> ClaimStatus {
        let mut status = self.claim.as_ref().map_or(ClaimStatus::New, |claim| claim.status);
        if self.role == StoreRole::Member {
            status = status.min(ClaimStatus::Returning);
        }
        if self.liveness == MemberLiveness::Left {
            status = status.max(ClaimStatus::Left);
        }
        status
    }
}

impl StoreClaim {
    /// The claim of an agent that has just started, and that last served the store with this id.
    pub(crate) fn at_start(id: Option<String>) -> StoreClaim {
        let status = if id.is_some() { ClaimStatus::Returning } else { ClaimStatus::New };
        StoreClaim { id, status, is_present: false }
    }

    /// Reads what [`fmt::Display`] has written.
    pub(crate) fn from_tag_value(value: &str) -> Option<StoreClaim> {
        let mut words = value.split(' ');
        let (status, presence) = (words.next()?, words.next()?);
        let mut statuses =
            [ClaimStatus::Serving, ClaimStatus::Returning, ClaimStatus::New].into_iter();
        Some(StoreClaim {
            status: statuses.find(|it| it.word() == status)?,
            is_present: presence == "present",
            id: words.next().map(str::to_owned),
        })
    }
}

impl fmt::Display for StoreClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let presence = if self.is_present { "present" } else { "absent" };
        write!(f, "{} {presence}", self.status.word())?;
        self.id.as_ref().map_or(Ok(()), |id| write!(f, " {id}"))
    }
}

impl ClaimStatus {
    fn word(self) -> &'static str {
        match self {
            ClaimStatus::Serving => "serving",
            ClaimStatus::Returning => "returning",
            ClaimStatus::Left => "left",
            ClaimStatus::New => "new",
        }
    }
}

#[cfg(test)]
mod tests;
