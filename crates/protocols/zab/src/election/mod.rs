//! Fast leader election: members exchange votes until a quorum agrees on one.
//!
//! Each member votes for itself at first, and for a better candidate as soon as it learns of one:
//!
//! ```text
//!            votes for   receives                       votes for
//! member 1   1 (5, 7)    3 (5, 9)                       3
//! member 2   2 (5, 9)    3 (5, 9): equal, larger id     3
//! member 3   3 (5, 9)                                   3: all agree, and 3 leads
//! ```
//! The winner has the best history in the quorum, so it does not need to fetch entries. Safety does
//! not depend on electing the right member: a wrongly elected member fails to gather a quorum in
//! discovery. Deviation: an election does not wait for better votes once every reachable voter has
//! voted.

mod count;
mod empty;
mod looking;
mod mesh;
mod notification;
mod settings;
mod vote;
mod voter_lists;

pub(crate) use looking::{ElectionOutcome, LookingState};
pub(crate) use mesh::ElectionLinks;
pub(crate) use notification::ReceivedNotification;
pub(crate) use settings::SettingsComparison;
pub(crate) use vote::{ReceivedVote, Vote, encode_notification};
pub(crate) use voter_lists::PeerVoterLists;
