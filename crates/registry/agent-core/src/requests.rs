//! Answers requests to Consul's API, and applies their side effects to the health checks and to
//! gossip.

use crate::access::is_internal_tag;
use crate::machine::{AgentCore, Output, PendingOutputs, member_tags};
use base::{Machine, Time};
use consul::{ApiContext, ApiRequest, ApiResponse, GossipMember, ResponseOrWait, SideEffect};
use health::{CheckResult, DefinitionSource};
use registry::MembershipState;
use std::collections::BTreeMap;
use std::time::Duration;
use swim::{MemberLiveness, MemberView};

impl AgentCore {
    /// Answers a request, or returns the topics that a blocking query waits for. This method
    /// performs the actions that concern checks or gossip, and appends all other actions to
    /// `effects` for the host. It also appends [`SideEffect::ForceLeave`], because that action
    /// affects sessions too.
    pub fn handle_api_request(
        &mut self,
        now: Time,
        request: &ApiRequest<'_>,
        effects: &mut Vec<SideEffect>,
        out: &mut Vec<Output>,
    ) -> ResponseOrWait {
        if let Err(response) = self.require_catalog(request) {
            return ResponseOrWait::Now(response);
        }
        self.advance_acl_clock(now);
        // Refresh the member list periodically too, because round-trip times change without a
        // membership event.
        if self.members_refreshed_at.is_none_or(|listed| listed + LISTED_MAX <= now) {
            self.members_refreshed_at = Some(now);
            let (members, distances) = self.members();
            let is_wide =
                |name: &String| self.agent_info.wan_members.iter().any(|it| it.name == *name);
            let wide = std::mem::take(&mut self.agent_info.distances)
                .into_iter()
                .filter(|(it, _)| is_wide(it));
            self.agent_info.distances = wide.chain(distances).collect();
            self.agent_info.members = members;
        }
        let (wall, mut pending, mut all) =
            (self.wall_time(now), PendingOutputs::new(now, out), Vec::new());
        let AgentCore { registry, cache, agent_info, .. } = self;
        let out = &mut pending.commands;
        let mut api =
            ApiContext { registry, cache, agent_info, now, wall, out, side_effects: &mut all };
        let mut wait = api.handle_request(request);
        let source = if request.is_from_config {
            DefinitionSource::Operator
        } else {
            DefinitionSource::Caller
        };
        for effect in all {
            match effect {
                SideEffect::Start(check) => {
                    self.record_check_token(&check, request);
                    if let Err(error) = self.start_check(*check, source, &mut pending) {
                        wait = ResponseOrWait::Now(ApiResponse::text(400, &error.to_string()));
                    }
                }
                SideEffect::SetAgentToken(kind, secret) => self.set_agent_token(kind, secret),
                SideEffect::Stop(id) => self.stop_check(id, &mut pending),
                SideEffect::Report { check, status, output } => {
                    let result = CheckResult { status, output };
                    let report = health::Input::Reported { check: check.clone(), finding: result };
                    self.feed_checks(report, &mut pending);
                    self.record_ttl_expiry(&check, &mut pending);
                }
                SideEffect::ForceLeave(ref name) => {
                    let input = swim::Input::ForceLeave(name.as_str().into());
                    self.swim.handle(now, input, &mut pending.gossip);
                    effects.push(effect);
                }
                SideEffect::Join(_)
                | SideEffect::JoinWan(_)
                | SideEffect::ForceLeaveWan(_)
                | SideEffect::Leave
                | SideEffect::Reload => effects.push(effect),
            }
        }
        self.drain_layer_outputs(pending);
        wait
    }

    /// The members of this agent's pool as clients see them, and the round-trip time to each.
    #[must_use]
    pub fn members(&self) -> (Vec<GossipMember>, BTreeMap<String, Duration>) {
        (self.swim.members().map(|view| to_gossip_member(&view)).collect(), self.round_trips())
    }

    /// Tells the agent what only its host knows of the output of `consul info`.
    pub fn set_stats(&mut self, stats: consul::AgentStats) {
        self.agent_info.stats = stats;
    }

    /// Tells the agent the [`members`](AgentCore::members) of the WAN pool, and the names of the
    /// other datacenters.
    pub fn set_wan_members(
        &mut self,
        wide: (Vec<GossipMember>, BTreeMap<String, Duration>),
        others: Vec<String>,
    ) {
        (self.agent_info.wan_members, self.agent_info.other_datacenters) = (wide.0, others);
        self.agent_info.distances.extend(wide.1);
    }
}

fn to_gossip_member(view: &MemberView) -> GossipMember {
    let by = view.silence.as_ref().and_then(|(_, by)| by.first());
    let state = match view.state {
        MemberLiveness::Alive => MembershipState::Alive,
        MemberLiveness::Suspect => {
            MembershipState::Suspect { by: by.map_or_default(|by| by.to_string()) }
        }
        MemberLiveness::Dead => MembershipState::Failed,
        MemberLiveness::Left => MembershipState::Left,
    };
    let (name, address) = (view.record.name.to_string(), view.record.address);
    GossipMember {
        name,
        address: address.ip().to_string(),
        port: address.port(),
        presence: state,
        tags: member_tags(view).into_iter().filter(|(tag, _)| !is_internal_tag(tag)).collect(),
    }
}

/// How often the round-trip times are refreshed.
const LISTED_MAX: Duration = Duration::from_secs(10);
