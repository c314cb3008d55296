//! Tells the registry which failures the cluster has declared, and which only this agent has seen.

use crate::machine::{AgentCore, Output, PendingOutputs};
use base::{Machine, Time};
use registry::MembershipState;
use std::time::Duration;
use swim::RequestFailure;

impl AgentCore {
    /// Call it when gossip declares a member dead, before the registry learns of that.
    pub(crate) fn weigh_failure(&mut self, name: &str) {
        let silence = self.swim.member(name).and_then(|member| member.silence);
        let Some((failure, accusers)) = silence else { return };
        let is_sole_accuser = accusers == [self.swim.me().name.clone()];
        // A refused connection shows that the network works, and that the process has exited.
        if is_sole_accuser && failure != RequestFailure::Refused {
            self.registry.report_unconfirmed_failure(name);
        }
    }

    /// Confirms all failures if an ack has just shown that this agent is not cut off.
    pub(crate) fn confirm_failures_on_ack(&mut self, pending: &mut PendingOutputs<'_>) {
        let Some((first, last)) = self.swim.ack_series() else { return };
        if last == pending.now && last.since(first) >= REJOIN_MAX {
            self.registry.confirm_failures(pending.now, &mut pending.commands);
        }
    }

    /// Reports the hosts that had died before this agent joined. Gossip raises no event for them.
    pub(crate) fn report_earlier_failures(&mut self, now: Time, out: &mut Vec<Output>) {
        let is_dead = |name: &&str| self.swim.member(name).is_some_and(|it| !it.state.is_living());
        let dead: Vec<String> =
            self.registry.unnamed_owners().filter(is_dead).map(str::to_owned).collect();
        if !dead.is_empty() {
            self.report_failures(now, dead, out);
        }
    }

    /// Reports the hosts that were dead before the restart. They stay so until gossip finds them.
    pub(crate) fn restore_dead_hosts(&mut self, now: Time) {
        let mut dead: Vec<String> = self.local_checks.local.dead_hosts.iter().cloned().collect();
        dead.retain(|name| name != self.registry.name() && self.registry.has_agent(name));
        if !dead.is_empty() {
            self.report_failures(now, dead, &mut Vec::new());
        }
    }

    /// Has the list of dead hosts saved, if it has changed.
    pub(crate) fn record_dead_hosts(&mut self, out: &mut Vec<Output>) {
        let saved = &mut self.local_checks.local.dead_hosts;
        if !self.registry.dead_owners().eq(saved.iter().map(String::as_str)) {
            *saved = self.registry.dead_owners().map(str::to_owned).collect();
            self.local_checks.versions.local += 1;
            out.push(Output::Save);
        }
    }

    fn report_failures(&mut self, now: Time, names: Vec<String>, out: &mut Vec<Output>) {
        self.with_registry(now, out, |registry, commands| {
            for name in names {
                let failure = registry::Input::Member { name, presence: MembershipState::Failed };
                registry.handle(now, failure, commands);
            }
        });
    }
}

/// How long an agent that was cut off may need to learn which members are in fact alive.
const REJOIN_MAX: Duration = Duration::from_secs(5);
