//! Reconfiguration: the changes that the operator requests, and the quorums that each entry needs.
//!
//! An entry needs a quorum of the configuration that precedes it. A reconfiguration entry also
//! needs a quorum of the new configuration, so that the old and new quorums overlap. A
//! configuration may take effect on a member only after it is decided.

use crate::client::SimClient;
use crate::events::{StepResult, World};
use crate::machine::SimMachine;
use crate::report::RareCase;
use crate::workload::Workload;
use base::{Rng, Time};
use keeper::auth;
use sim_kit::Simulation;
use sim_kit::checker::{Configuration, Op, RequestedReconfig, Violation};
use std::time::Duration;

/// Creates the operator: a client with permission to reconfigure the ensemble.
pub(crate) fn new_operator_client(timeout: Duration, data_max: u64, rng: &mut Rng) -> SimClient {
    let workload = Workload { watches: false, ..Workload::draw(rng, false, data_max) };
    let user = Some((OPERATOR_CREDENTIALS.to_owned(), operator_id()));
    let mut client = SimClient::new(timeout.as_millis() as i32, workload, user);
    client.is_operator = true;
    client
}

/// The operator's digest id in ACLs.
pub(crate) fn operator_id() -> String {
    auth::digest_id(auth::DigestAlg::default(), OPERATOR_CREDENTIALS)
}

impl World {
    /// Draws a reconfiguration, which the operator requests as soon as it can. Returns whether one
    /// is possible now.
    pub(crate) fn request_random_reconfig(&mut self) -> bool {
        let Some(now) = self.configuration_after(self.logged_history.last_decided_key()) else {
            return false;
        };
        let Some(operator) = self.clients.iter().position(|client| client.is_operator) else {
            return false;
        };
        // Do not reconfigure while any member is recovering from a lost disk. If the new quorum
        // needed that member and the leader failed too, the change might never be decided.
        let is_whole = self.members_with_intact_disks().len() == self.machines.len();
        if self.clients[operator].script.len() >= CHANGES_MAX || !is_whole {
            return false;
        }
        let change = self.draw_reconfiguration(&now);
        self.trace_detail(|| format!("{change:?}"));
        self.clients[operator].script.push_back(Op::Reconfig(change));
        true
    }

    /// Whether a reconfiguration may be in progress.
    pub(crate) fn is_reconfiguring(&self) -> bool {
        let asks = |client: &SimClient| {
            client.is_operator && !(client.script.is_empty() && client.outstanding.is_empty())
        };
        let timeout = self.options.net_config().loss_detection_time * 2;
        self.clients.iter().any(asks)
            || !self.listed_members().into_iter().all(|member| self.has_listed_voters(member))
            || (self.reconfig_requested_at != Time::ZERO
                && self.now.since(self.reconfig_requested_at) < timeout)
    }

    fn draw_reconfiguration(&mut self, now: &Configuration) -> RequestedReconfig {
        let all: Vec<i64> = self.machines.iter().map(server_id).collect();
        let (inside, outside): (Vec<i64>, Vec<i64>) =
            all.iter().partition(|id| now.servers.contains_key(id));
        let one = *self.rng.pick(&inside);
        let other = if outside.is_empty() { one } else { *self.rng.pick(&outside) };
        let leader = self.leader().map_or(one, |leader| server_id(&self.machines[leader]));
        let votes = self.rng.percent(70);
        let mut change = RequestedReconfig { version: -1, ..RequestedReconfig::default() };
        match self.rng.below(7) {
            0 => change.joining = vec![server_line(other, votes)],
            1 => change.leaving = vec![one],
            2 => change.joining = vec![server_line(one, !now.is_voter(one))],
            3 => change.leaving = vec![leader],
            4 => {
                (change.joining, change.leaving) = (vec![server_line(other, votes)], vec![one]);
            }
            5 => change.joining = vec![server_line(leader, false)],
            _ => {
                let some = all.into_iter().filter(|_| self.rng.percent(70)).collect::<Vec<_>>();
                change.members =
                    some.into_iter().map(|id| server_line(id, self.rng.percent(80))).collect();
                if change.members.is_empty() {
                    change.leaving = vec![one];
                }
            }
        }
        // The operator usually specifies no expected version. It never does so for the initial
        // configuration, because it does not know that version.
        if now.version as u32 != 0 && self.rng.one_in(4) {
            change.version = now.version;
        }
        change
    }

    /// The configuration after the entry with this key.
    fn configuration_after(&self, key: i64) -> Option<Configuration> {
        self.logged_history
            .configuration_at(key)
            .cloned()
            .or_else(|| self.options.initial_configuration())
    }

    /// The members that must serve at the end: the healed members that belong to the ensemble.
    pub(crate) fn members_that_must_serve(&self) -> Vec<usize> {
        if !self.healed || !self.options.is_reconfig_enabled() {
            return self.healed_members.clone();
        }
        let Some(now) = self.configuration_after(self.logged_history.last_decided_key()) else {
            return self.healed_members.clone();
        };
        let is_in = |member: &usize| now.servers.contains_key(&server_id(&self.machines[*member]));
        self.healed_members.iter().copied().filter(is_in).collect()
    }

    /// Records which reconfigurations have completed. An engine that orders requests applies a
    /// reconfiguration later than the service does.
    pub(crate) fn record_reconfigurations(&mut self, member: usize) {
        if !self.options.orders_requests() {
            return;
        }
        let machine = &self.machines[member];
        let Some(state) = machine.host.as_ref().filter(|_| machine.serves()) else { return };
        let applied = self.logged_history.key_in_history(state.last_zxid(), machine.tip);
        let has_new = self
            .logged_history
            .reconfigurations_after(self.reconfigs_done_up_to, applied)
            .next()
            .is_some();
        if has_new && state.member.is_reconfig_complete() {
            self.reconfigs_done_up_to = applied;
        }
    }

    /// All configurations that a member still follows, or may follow later.
    pub(crate) fn live_configurations(&self) -> Vec<Configuration> {
        if !self.last_edit_configurations().is_empty() {
            return self.last_edit_configurations().to_vec();
        }
        let decided = self.logged_history.last_decided_key();
        let mut all: Vec<Configuration> = self.configuration_after(decided).into_iter().collect();
        if self.options.orders_requests() {
            // Reconfigurations after `changes_ended` have not completed. The clients that requested
            // them have no response yet, and cannot rely on them.
            all.extend(self.configuration_after(self.reconfigs_done_up_to));
            all.extend(
                self.logged_history
                    .reconfigurations_after(self.reconfigs_done_up_to, decided)
                    .cloned(),
            );
        }
        for machine in &self.machines {
            all.extend(self.logged_history.reconfigurations_after(decided, machine.tip).cloned());
            let kept = [wire::quorum::CONFIGURATION, wire::quorum::NEXT_CONFIGURATION]
                .map(|name| machine.stored_config_text(name));
            let first = self.options.ensemble.as_ref().filter(|_| kept[0].is_none());
            all.extend(first.and_then(|ensemble| ensemble.initial_configuration(machine.node)));
            all.extend(kept.into_iter().flatten().filter_map(|text| Configuration::parse(&text)));
        }
        all
    }

    /// Whether these members are a quorum of the configuration.
    pub(crate) fn is_quorum(&self, configuration: &Configuration, members: &[usize]) -> bool {
        configuration
            .is_quorum(|voter| members.iter().any(|at| server_id(&self.machines[*at]) == voter))
    }

    /// Checks that newly decided entries are on the disks of a quorum.
    pub(crate) fn check_decided_on_quorum(&mut self, before: i64, entry: i64) -> StepResult {
        if self.options.ensemble.is_none() || entry <= before {
            return Ok(());
        }
        if self.has_wrong_files() {
            self.coverage.reach(RareCase::QuorumAfterEdit);
        }
        for change in self.logged_history.reconfigurations_after(before, entry) {
            self.check_entry_on_quorums(self.logged_history.key_in_history(change.version, entry))?;
        }
        self.check_entry_on_quorums(entry)
    }

    /// Checks that an entry is on the disks of two quorums: one of the configuration before the
    /// entry, and one of the configuration after it. After an edit of the configuration files, a
    /// quorum of either the old or the new members suffices.
    fn check_entry_on_quorums(&self, entry: i64) -> StepResult {
        let holders: Vec<usize> = (0..self.machines.len())
            .filter(|member| {
                self.machines[*member].may_have_acknowledged(&self.logged_history, entry)
            })
            .collect();
        if self.has_wrong_files() {
            return self.check_quorum_of_a_leader(entry, &holders);
        }
        if self.last_edit_configurations().iter().any(|by| self.is_quorum(by, &holders)) {
            return Ok(());
        }
        for key in [self.logged_history.previous_key(entry), entry] {
            let Some(by) = self
                .last_edit_configurations()
                .last()
                .cloned()
                .or_else(|| self.configuration_after(key))
            else {
                continue;
            };
            if !self.is_quorum(&by, &holders) {
                let holders: Vec<i64> =
                    holders.iter().map(|at| server_id(&self.machines[*at])).collect();
                let what = format!(
                    "{entry:#x} is decided, but only {holders:?} have it, no quorum of {by}"
                );
                return Err(Violation::new("quorum", what));
            }
        }
        Ok(())
    }

    /// Checks that a configuration is already decided when it takes effect on a member. The initial
    /// configuration has no log entry: its version is the first zxid of an epoch.
    pub(crate) fn check_config_is_decided(&self, member: usize, version: i64) -> StepResult {
        // With Raft, a configuration takes effect as soon as it is in the log, and its version is
        // the log index of its entry.
        if version as u32 == 0 || self.options.has_journal() {
            return Ok(());
        }
        if self.logged_history.configuration_at(version).is_none_or(|by| by.version != version) {
            let node = self.machines[member].node.0;
            let what = format!("member {node} uses {version:#x}, which no member has logged");
            return Err(Violation::new("configuration", what));
        }
        self.check_entry_on_quorums(version)
    }
}

/// The id of a member in configurations.
fn server_id(machine: &SimMachine) -> i64 {
    machine.node.0.cast_signed()
}

pub(crate) fn server_line(id: i64, votes: bool) -> (i64, String) {
    let role = if votes { "participant" } else { "observer" };
    (id, format!("10.0.0.{id}:2888:3888:{role};0.0.0.0:2181"))
}

pub(crate) const OPERATOR_CREDENTIALS: &str = "super:secret";
/// The maximum number of reconfigurations queued for the operator.
const CHANGES_MAX: usize = 3;
