//! Combines the members' link tests into the state of each link.

use super::roster::QuorumStatus;
use crate::MemberPollReport;
use crate::monitor::MonitorState;
use member_status::Word;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The link between two members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MemberLink {
    /// The ids of the members, the smaller one first.
    pub between: [i64; 2],
    /// Whether the members can connect to each other.
    pub state: LinkState,
    /// Why the link is down or unknown, or why the evidence that it is up is incomplete.
    pub detail: Option<String>,
}

/// Whether two members can connect to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkState {
    /// There is evidence that they can, and none that they cannot.
    Up,
    /// A test has failed in at least one direction.
    Down,
    /// There is no evidence.
    Unknown,
}

/// The links between all members of the configuration.
pub(super) struct MemberLinks(BTreeMap<[i64; 2], MemberLink>);

/// What is known about connections from one member to another.
enum OneWayLinkState {
    Works,
    Fails(String),
    /// The member tests its links, but has no recent result.
    Pending,
    Untested(String),
}

impl MemberLinks {
    pub(super) fn of(state: &MonitorState, status: &QuorumStatus) -> MemberLinks {
        let (ids, mut links) = (status.member_ids(), BTreeMap::new());
        for (at, a) in ids.iter().enumerate() {
            for b in &ids[at + 1..] {
                links.insert([*a, *b], assess_link(state, status, [*a, *b]));
            }
        }
        MemberLinks(links)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &MemberLink> {
        self.0.values()
    }

    /// The links in this state whose ends are both in `members`.
    pub(super) fn between(&self, members: &BTreeSet<i64>, state: LinkState) -> Vec<&MemberLink> {
        let mut found = Vec::new();
        for link in self.all() {
            let [a, b] = link.between;
            if link.state == state && members.contains(&a) && members.contains(&b) {
                found.push(link);
            }
        }
        found
    }

    pub(super) fn state(&self, a: i64, b: i64) -> LinkState {
        self.0.get(&[a.min(b), a.max(b)]).map_or(LinkState::Unknown, |link| link.state)
    }
}

impl MemberLink {
    /// A sentence about a link that is not up, without a full stop.
    #[must_use]
    pub fn describe(&self) -> String {
        let ([a, b], detail) = (self.between, self.detail.as_deref().unwrap_or_default());
        let state = if self.state == LinkState::Down { "down" } else { "unknown" };
        format!("The link between {a} and {b} is {state}: {detail}")
    }
}

fn assess_link(
    state: &MonitorState,
    status: &QuorumStatus,
    between @ [a, b]: [i64; 2],
) -> MemberLink {
    use OneWayLinkState::{Fails, Pending, Untested, Works};
    let follows = status.leader.is_some_and(|leader| between.contains(&leader))
        && between.iter().all(|id| status.caught_up.contains(id));
    let (state, detail) =
        match (one_way_state(state, status, a, b), one_way_state(state, status, b, a)) {
            (Fails(one), Fails(other)) => (LinkState::Down, format!("{one}; {other}")),
            (Fails(why), _) | (_, Fails(why)) => (LinkState::Down, why),
            (Works, Works) => return MemberLink { between, state: LinkState::Up, detail: None },
            (Works, Untested(why)) | (Untested(why), Works) => {
                (LinkState::Up, format!("tested in one direction only, because {why}"))
            }
            _ if follows => (LinkState::Up, "not tested, but one follows the other".to_owned()),
            (Pending, _) | (_, Pending) => {
                (LinkState::Unknown, "its test is in progress".to_owned())
            }
            (Untested(one), Untested(other)) => (LinkState::Unknown, format!("{one}, and {other}")),
        };
    MemberLink { between, state, detail: Some(detail) }
}

fn one_way_state(
    state: &MonitorState,
    status: &QuorumStatus,
    from: i64,
    to: i64,
) -> OneWayLinkState {
    let Some(report) = status.report_of(state, from) else {
        return OneWayLinkState::Untested(format!("member {from} has not reported its links"));
    };
    if report.status.udp_unreachable.contains(&to) {
        let check = "check the firewall and quorate.totem.keyFile";
        return OneWayLinkState::Fails(format!("UDP from {from} does not reach {to} ({check})"));
    }
    let Some(tests) = &report.status.links else {
        return OneWayLinkState::Untested(format!("member {from} {}", why_untested(report)));
    };
    let Some(test) = tests.iter().find(|test| test.to == to) else {
        let lines = report.status.membership.as_deref().and_then(super::roster::parse_membership);
        return match lines.is_some_and(|it| it.server(to).is_none()) {
            true => OneWayLinkState::Untested(format!("member {from} does not list {to} yet")),
            false => OneWayLinkState::Pending,
        };
    };
    let Some(error) = &test.error else { return OneWayLinkState::Works };
    // Only a member that does not know the test may close the connection. Otherwise a proxy did.
    match status.report_of(state, to).map(|target| target.status.links.is_some()) {
        Some(false) if test.is_open => OneWayLinkState::Works,
        None if test.is_open => {
            OneWayLinkState::Untested(format!("member {to} ignores test connections"))
        }
        Some(_) | None => OneWayLinkState::Fails(format!("{from} cannot reach {to} ({error})")),
    }
}

fn why_untested(report: &MemberPollReport) -> &'static str {
    if report.refused_words.contains(&Word::Qsts) {
        "does not allow qsts"
    } else if report.is_quorate() {
        "runs a release before 1.2"
    } else {
        "runs ZooKeeper"
    }
}
