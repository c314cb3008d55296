//! Bounds the time from a healthy, connected quorum to its first write.
//!
//! The limit for convergence is minutes long, because it covers every client and every backlog. It
//! does not reveal a member that waits out a timeout although all that it needs is there.

use crate::ensemble::{Engine, EnsembleOptions, token_timeout};
use crate::events::{StepResult, World};
use crate::machine::SimMachine;
use base::Time;
use protocol_sim::engines::{FIRST_WRITE_UNITS, OtherMembers, zab_first_write_time_max};
use sim_kit::checker::Violation;
use std::time::Duration;

/// How long the healed members have been unable to write.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WriteStall {
    /// When the members last could write, or had a reason not to.
    since: Time,
    next_check: Time,
    /// The last decided entry at the previous check.
    decided: i64,
    /// The number of starts at the previous check.
    starts: u64,
}

impl World {
    /// Checks that the healed members write, or are ready to. Call it after every event.
    pub(crate) fn check_first_write(&mut self) -> StepResult {
        let before = self.write_stall;
        if !self.healed || self.is_manual || self.now < before.next_check {
            return Ok(());
        }
        let Some(ensemble) = &self.options.ensemble else { return Ok(()) };
        let mut stall = WriteStall {
            since: before.since.max(self.healed_at),
            next_check: self.now + self.options.tick,
            decided: self.logged_history.last_decided_key(),
            starts: self.coverage.starts,
        };
        let has_changed = stall.decided != before.decided || stall.starts != before.starts;
        if has_changed || self.is_ready_or_recovering() {
            stall.since = self.now;
        }
        let others = if self.healed_members.len() == self.machines.len() {
            OtherMembers::Reachable
        } else {
            OtherMembers::Silent
        };
        let allowed = first_write_time_max(ensemble, others);
        self.write_stall = stall;
        if self.now.since(stall.since) > allowed {
            let what = format!("a healthy quorum has not written for {allowed:?}");
            return Err(Violation::new("liveness.first-write", what));
        }
        Ok(())
    }

    /// Whether a member only waits for a client to write, or a member is not healthy yet.
    fn is_ready_or_recovering(&self) -> bool {
        let decided = self.logged_history.last_decided_key();
        self.members_that_must_serve().into_iter().any(|member| {
            let machine = &self.machines[member];
            let is_ready = machine.serves() && machine.tip == decided;
            is_ready || is_recovering(machine, self.now)
        })
    }
}

/// Whether a member is down, is stalled, or is sending its state to another member.
fn is_recovering(machine: &SimMachine, now: Time) -> bool {
    let Some(state) = &machine.host else { return true };
    now < machine.stalled_at || !state.transfers.is_empty()
}

fn first_write_time_max(ensemble: &EnsembleOptions, others: OtherMembers) -> Duration {
    let failure_detection_time = match &ensemble.engine {
        Engine::Raft(limits) | Engine::Paxos(limits) => limits.election_timeout * 2,
        Engine::Totem(limits) => token_timeout(limits),
        Engine::Zab | Engine::Other(_) => {
            return zab_first_write_time_max(&ensemble.limits, others);
        }
    };
    // The network's delays are in units of ZAB's `syncLimit`, with every engine.
    ensemble.limits.sync_time().max(failure_detection_time) * FIRST_WRITE_UNITS
}
