//! Keeps an agent from answering queries before it has its cluster's catalog.
//!
//! An agent that has join addresses and no saved catalog gets the catalog from an agent that has
//! it. In a new cluster no agent has one, so the agents must find out that the cluster is new. Each
//! advertises in a gossip tag whether its join addresses have responded. Once all members say so,
//! they *found* the cluster with the records that they have.
//!
//! Invariant: an agent never founds a cluster alone because its join addresses are silent, unless
//! the operator has set `bootstrap_expect` to 1.

use crate::machine::{AgentCore, Output, PendingOutputs, member_tags};
use base::Time;
use consul::{ApiRequest, ApiResponse};
use registry::WatchTopic;
use std::time::Duration;
use swim::MemberLiveness;

/// What an agent's configuration says about its cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpectedPeers {
    /// How many join addresses have not been passed to gossip yet.
    pub unresolved: usize,
    /// How many agents are enough to found a cluster. By default, a majority of this agent and its
    /// join addresses.
    pub founders: Option<usize>,
}

impl ExpectedPeers {
    pub(crate) fn is_empty(self) -> bool {
        self.unresolved == 0 && self.founders.is_none_or(|count| count <= 1)
    }
}

/// How far an agent is in getting the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartupStage {
    /// Some join addresses, which may have the catalog, have not responded.
    Joining,
    /// The join addresses have responded, and no member has a catalog.
    Founding,
    HasCatalog,
}

impl StartupStage {
    /// The value of [`STARTUP_TAG`]. An agent with the catalog has none.
    pub(crate) fn tag(self) -> Option<&'static str> {
        match self {
            StartupStage::Joining => Some("joining"),
            StartupStage::Founding => Some("founding"),
            StartupStage::HasCatalog => None,
        }
    }
}

impl AgentCore {
    /// Tells the agent how many of its join addresses the host could not resolve. Call it after the
    /// others have been passed to gossip.
    pub fn set_unresolved_seeds(&mut self, now: Time, count: usize, out: &mut Vec<Output>) {
        self.expected_peers.unresolved = count;
        let mut pending = PendingOutputs::new(now, out);
        self.advance_startup(&mut pending);
        self.drain_layer_outputs(pending);
    }

    /// Whether the operator has said that this agent is enough to begin a cluster, and its join
    /// addresses have had their time to respond.
    #[must_use]
    pub fn may_begin_alone(&self, now: Time) -> bool {
        self.expected_peers.founders == Some(1) && now.since(Time::ZERO) >= SLOW_SEED_WAIT
    }

    /// Refuses a request that needs the catalog, if this agent does not have it yet.
    ///
    /// # Errors
    /// The response, which begins as Consul's does in the same situation.
    pub fn require_catalog(&self, request: &ApiRequest<'_>) -> Result<(), ApiResponse> {
        if self.registry.has_catalog() || !request.needs_catalog() {
            return Ok(());
        }
        let silent = self.swim.seeds().filter(|(_, has_responded)| !has_responded);
        let silent: Vec<String> = silent.take(3).map(|(address, _)| address.to_string()).collect();
        let cause = if !silent.is_empty() {
            format!("no agent responds at {}", silent.join(", "))
        } else if self.expected_peers.unresolved > 0 {
            "a join address does not resolve".to_owned()
        } else if self.swim.live_member_count() < self.expected_peers.founders.unwrap_or(0) {
            "fewer agents have joined than bootstrap_expect says".to_owned()
        } else {
            "no agent that it has reached has sent it".to_owned()
        };
        let text = format!(
            "No known Consul servers: this agent does not have the catalog yet, because {cause}. \
             To begin a new cluster without the missing agents, start one with -bootstrap-expect 1"
        );
        Err(ApiResponse::text(500, &text))
    }

    pub(crate) fn advance_startup(&mut self, pending: &mut PendingOutputs<'_>) {
        if self.startup == StartupStage::HasCatalog {
            return;
        }
        let stage = self.next_startup_stage(pending.now);
        if stage == self.startup {
            return;
        }
        self.startup = stage;
        self.advertise_tags(pending);
        if stage == StartupStage::HasCatalog {
            self.registry.set_has_catalog(true);
            pending.out.push(Output::Changed(vec![WatchTopic::Nodes]));
        }
    }

    fn next_startup_stage(&self, now: Time) -> StartupStage {
        if self.registry.has_catalog() {
            return StartupStage::HasCatalog;
        }
        if !self.has_reached_seeds(now) {
            return StartupStage::Joining;
        }
        let mut is_unanimous = true;
        for view in self.swim.members() {
            if view.record.name == self.swim.me().name || view.state == MemberLiveness::Left {
                continue;
            }
            // A member that has failed may have the only copy.
            let Some(tag) = member_tags(&view).remove(STARTUP_TAG) else {
                return StartupStage::Joining;
            };
            is_unanimous &= !view.state.is_living() || Some(&*tag) == StartupStage::Founding.tag();
        }
        if is_unanimous || self.expected_peers.founders.is_some() {
            StartupStage::HasCatalog
        } else {
            StartupStage::Founding
        }
    }

    fn has_reached_seeds(&self, now: Time) -> bool {
        let ExpectedPeers { unresolved, founders } = self.expected_peers;
        let listed = 1 + unresolved + self.swim.seeds().count();
        let reached = 1 + self.swim.live_seed_count();
        let is_enough = match founders {
            Some(founders) => self.swim.live_member_count() >= founders,
            None => 2 * reached > listed,
        };
        // Without join addresses, only `bootstrap_expect` says that there are other agents.
        if listed == 1 {
            return is_enough;
        }
        reached == listed || (is_enough && now.since(Time::ZERO) >= SLOW_SEED_WAIT)
    }
}

pub(crate) const STARTUP_TAG: &str = "startup";
/// How long enough founders wait for the other join addresses. Without the wait, two agents that
/// restart together without data could found a cluster just before the third one responds.
const SLOW_SEED_WAIT: Duration = Duration::from_secs(5);
