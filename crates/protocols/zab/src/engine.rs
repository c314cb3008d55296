//! The engine: dispatches each input to the member's current role, and switches roles when one
//! ends.

mod reload;
mod start;
mod votes;

use crate::core::{CommonMemberState, emit_event, millis};
use crate::election::{ElectionLinks, ElectionOutcome, LookingState, ReceivedVote, Vote};
use crate::leader::{LeaderState, peers};
use crate::learner::LearnerState;
use crate::{ELECTION, OBSERVERS, QUORUM};
use base::{Lsn, Machine, NodeId, Time};
use broadcast::{
    Input, LinkId, Output, PortId, Proposal, ReadLevel, RejectionReason, RequestTag, ServingRole,
    UndeliveredOutcome,
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use trace::EnsembleEvent as Event;

/// The engine of one member.
#[derive(Clone, Debug, Hash)]
pub struct Zab {
    pub(crate) core: CommonMemberState,
    mesh: ElectionLinks,
    pub(crate) role: Role,
    /// The last votes of voters that are looking while this member has a leader. If this member
    /// loses its leader, it counts these stored votes, because their senders will not retransmit
    /// them soon.
    looking: BTreeMap<NodeId, ReceivedVote>,
}

/// The role of a member, with the state that is specific to that role.
#[derive(Clone, Debug, Hash)]
pub(crate) enum Role {
    Looking(Box<LookingState>),
    Learning(Box<LearnerState>),
    Leading(Box<LeaderState>),
    /// The disk has failed. This member is inactive until it is restarted.
    Halted,
}

/// The result of a role's handler. An error means that the role has ended, and gives the reason.
type RoleHandlerResult = Result<(), String>;

impl Zab {
    /// Leaves the role if it has ended. If a new configuration designates a leader, that member
    /// takes over immediately. Otherwise an election starts.
    fn leave_role_if_ended(&mut self, ended: RoleHandlerResult, now: Time, out: &mut Vec<Output>) {
        let Err(reason) = ended else { return };
        if matches!(self.role, Role::Looking(_) | Role::Halted) {
            return;
        }
        self.close_role(reason, out);
        if let Some(leader) = self.core.next_leader.take() {
            let (epoch, zxid) = self.core.history_rank();
            self.core.round += 1;
            let vote = Vote { leader, zxid, epoch };
            return self.apply_election_outcome(
                Some(ElectionOutcome { vote, supporters: BTreeSet::new() }),
                now,
                out,
            );
        }
        self.become_looking(now, out);
    }

    /// Closes the connections of a leader or learner. The caller then sets the next role.
    fn close_role(&mut self, reason: String, out: &mut Vec<Output>) {
        match &self.role {
            Role::Learning(state) => {
                emit_event(Event::LeaderLost { leader: state.master, reason }, out);
                state.close_all(out);
            }
            Role::Leading(leader_state) => {
                emit_event(Event::SteppedDown { epoch: leader_state.epoch(), reason }, out);
                leader_state.close_all(out);
                self.core.history.end_epoch();
            }
            Role::Looking(_) | Role::Halted => {}
        }
        self.core.history.drop_proposal_contexts();
        out.push(Output::View(ServingRole::WithoutQuorum));
    }

    /// Ends this member's leadership so that the followers elect one of themselves. Returns false,
    /// and does nothing, unless it leads and the followers are a quorum without it.
    ///
    /// This member would win an election, so it tries to join the likely winner instead of voting.
    /// If that takes too long, it takes part in the election as usual.
    pub fn step_down(&mut self, now: Time, out: &mut Vec<Output>) -> bool {
        let Role::Leading(state) = &self.role else { return false };
        let Some(next) = state.likely_successor(&self.core) else { return false };
        self.core.next_leader = Some(next);
        self.leave_role_if_ended(Err("this member gives up its leadership".to_owned()), now, out);
        true
    }

    /// Leaves the current role or election, and begins a new election. A learner that is replacing
    /// its state finishes that first.
    fn restart_election(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        let ended = match &mut self.role {
            Role::Looking(_) => return self.become_looking(now, out),
            Role::Learning(state) => state.stop_following(reason),
            Role::Leading(_) | Role::Halted => Err(reason),
        };
        self.leave_role_if_ended(ended, now, out);
    }

    fn become_looking(&mut self, now: Time, out: &mut Vec<Output>) {
        self.core.round += 1;
        self.vote_in_current_round(now, out);
    }

    fn vote_in_current_round(&mut self, now: Time, out: &mut Vec<Output>) {
        let looking = LookingState::begin(&mut self.core, &mut self.mesh, now, out);
        self.role = Role::Looking(Box::new(looking));
        self.poll_election(now, out);
        for (from, heard) in std::mem::take(&mut self.looking) {
            self.handle_notification(from, heard, now, out);
        }
    }

    /// Advances the election if its deadline has been reached. That is the case immediately if this
    /// member alone is a quorum.
    fn poll_election(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Looking(looking) = &mut self.role else { return };
        if looking.deadline() <= now {
            let outcome = looking.handle_timeout(&mut self.core, &mut self.mesh, now, out);
            self.apply_election_outcome(outcome, now, out);
        }
    }

    /// Becomes leader or learner according to the outcome of the election.
    fn apply_election_outcome(
        &mut self,
        outcome: Option<ElectionOutcome>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(ElectionOutcome { vote, supporters: electors }) = outcome else { return };
        let candidate = match &self.role {
            Role::Looking(looking) => Some(looking.advertised_vote(&self.core).leader),
            Role::Learning(_) | Role::Leading(_) | Role::Halted => None,
        };
        let state = &mut self.core;
        (state.elected_vote, state.elected_round) = (vote, state.round);
        let took_ms = match &self.role {
            Role::Looking(looking) => millis(now.since(looking.started_at())),
            Role::Learning(_) | Role::Leading(_) | Role::Halted => 0, // without an election
        };
        let (round, Vote { leader, zxid, epoch }) = (state.round, vote);
        let is_lost = |voter: &NodeId| self.mesh.is_unreachable(*voter);
        emit_event(
            Event::ElectionDecided {
                round,
                leader,
                zxid,
                epoch,
                supporters: electors.iter().copied().collect(),
                unreachable: state.ensemble.voters().into_iter().filter(is_lost).collect(),
                took_ms,
            },
            out,
        );
        self.take_up_role(leader, electors, now, out);
        if let Some(candidate) = candidate {
            self.withdraw_vote(candidate, out);
        }
    }

    /// Begins to lead or to follow. `electors` is empty if the leader was designated, not elected.
    fn take_up_role(
        &mut self,
        leader: NodeId,
        electors: BTreeSet<NodeId>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.mesh.clear_last_messages();
        let state = &mut self.core;
        let is_designated = electors.is_empty();
        if leader == state.me {
            let supporters = if is_designated { state.ensemble.voters() } else { electors };
            self.role = Role::Leading(Box::new(LeaderState::begin(state, supporters, now, out)));
            return;
        }
        match LearnerState::begin(state, leader, now, out) {
            Ok(mut learner_state) => {
                learner_state.is_leader_designated = is_designated;
                self.role = Role::Learning(Box::new(learner_state));
            }
            Err(reason) => {
                emit_event(Event::LeaderLost { leader, reason }, out);
                self.become_looking(now, out);
            }
        }
    }

    fn handle_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        self.mesh.handle_timeout(&self.core, now, out);
        let ended = match &mut self.role {
            Role::Looking(_) => return self.poll_election(now, out),
            Role::Learning(state) => state.handle_timeout(&mut self.core, now, out),
            Role::Leading(leader_state) => leader_state.handle_timeout(&mut self.core, now, out),
            Role::Halted => Ok(()),
        };
        self.leave_role_if_ended(ended, now, out);
        // A lost election connection counts only here: when members connect to each other at the
        // same time, one connection is closed and replaced at once.
        self.step_down_if_deserted(now, out);
    }

    fn link_up(&mut self, link: LinkId, port_id: PortId, now: Time, out: &mut Vec<Output>) {
        if port_id == ELECTION {
            self.mesh.link_up(&mut self.core, link, now, out);
            return self.reachability_changed(now, out);
        }
        match &mut self.role {
            Role::Leading(state) if link.is_accepted() && port_id == QUORUM => {
                peers::accept_connection(&mut state.learners, link, now, out);
            }
            Role::Learning(learner_state) if learner_state.owns_link(link) => {
                learner_state.link_up(&self.core, now, out);
            }
            Role::Learning(learner_state) if link.is_accepted() && port_id == OBSERVERS => {
                learner_state.observer_connected(link, now, out);
            }
            Role::Leading(_) | Role::Learning(_) | Role::Looking(_) | Role::Halted => {
                out.push(Output::Close { link }); // the connection was for a role that has ended
            }
        }
    }

    fn link_down(&mut self, link: LinkId, reason: String, now: Time, out: &mut Vec<Output>) {
        if self.mesh.owns_link(link) {
            if let Some(gone) = self.mesh.link_down(link) {
                self.looking.remove(&gone);
                self.core.peer_voter_lists.remove_peer(gone);
            }
            return self.reachability_changed(now, out);
        }
        let ended = match &mut self.role {
            Role::Learning(state) if state.owns_link(link) => {
                state.link_down(&mut self.core, reason, now, out)
            }
            Role::Learning(state) => {
                state.with_observers(|observers| observers.link_down(link, reason, out));
                Ok(())
            }
            Role::Leading(leader_state) => {
                leader_state.link_down(&mut self.core, link, reason, out)
            }
            Role::Looking(_) | Role::Halted => Ok(()),
        };
        self.leave_role_if_ended(ended, now, out);
    }

    /// Passes the oracle's decision to the engine. In an ensemble of two voters, the oracle decides
    /// whether this voter may continue without the other one. Until the first call, there is no
    /// oracle. The oracle must never allow both voters to continue. If one voter commits entries
    /// alone, the other voter lacks them. The oracle may therefore allow a voter to continue only
    /// if that voter was the last leader, or followed the last leader for as long as it led.
    pub fn set_oracle_decision(&mut self, now: Time, may_go_on: bool, out: &mut Vec<Output>) {
        if self.core.ensemble.oracle.replace(may_go_on) == Some(may_go_on) {
            return;
        }
        if let Role::Leading(state) = &mut self.role {
            let ended = state.oracle_changed(&mut self.core, now, out);
            return self.leave_role_if_ended(ended, now, out);
        }
        self.reachability_changed(now, out);
    }

    /// Re-evaluates the election after a voter's reachability has changed. An election does not
    /// wait for unreachable voters.
    fn reachability_changed(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Role::Looking(looking) = &mut self.role {
            let outcome = looking.handle_timeout(&mut self.core, &mut self.mesh, now, out);
            self.apply_election_outcome(outcome, now, out);
        }
    }

    fn handle_bytes(&mut self, link: LinkId, bytes: Bytes, now: Time, out: &mut Vec<Output>) {
        if self.mesh.owns_link(link) {
            return self.handle_election_bytes(link, bytes, now, out);
        }
        let ended = match &mut self.role {
            Role::Learning(state) if state.owns_link(link) => {
                state.handle_bytes(&mut self.core, bytes, now, out)
            }
            Role::Learning(state) => {
                let member_state = &self.core;
                state.with_observers(|observers| {
                    observers.handle_bytes(member_state, link, bytes, now, out);
                });
                Ok(())
            }
            Role::Leading(leader_state) => {
                leader_state.handle_bytes(&mut self.core, link, bytes, now, out)
            }
            Role::Looking(_) | Role::Halted => Ok(()),
        };
        self.leave_role_if_ended(ended, now, out);
    }

    fn listen_failed(&mut self, port_id: PortId, reason: String, now: Time, out: &mut Vec<Output>) {
        match &mut self.role {
            Role::Leading(state) if port_id == QUORUM => {
                state.listen_failed(reason, now, out);
            }
            Role::Learning(learner_state) if port_id == OBSERVERS => {
                learner_state.with_observers(|observers| observers.listen_failed(reason, now, out));
            }
            Role::Leading(_) | Role::Learning(_) | Role::Looking(_) | Role::Halted => {
                if port_id == ELECTION {
                    self.mesh.listen_failed(reason, now, out);
                }
            }
        }
    }

    fn propose(&mut self, proposals: Vec<Proposal>, now: Time, out: &mut Vec<Output>) {
        match &mut self.role {
            Role::Leading(state) => {
                let ended = state.propose(&mut self.core, proposals, out);
                self.leave_role_if_ended(ended, now, out);
            }
            Role::Learning(_) | Role::Looking(_) | Role::Halted => {
                let outcome = UndeliveredOutcome::Rejected(RejectionReason::NotPrimary);
                let refuse = |proposal: Proposal| Output::Outcome {
                    context: proposal.context,
                    decision: outcome,
                };
                out.extend(proposals.into_iter().map(refuse));
            }
        }
    }

    fn handle_read(&mut self, tag: RequestTag, level: ReadLevel, out: &mut Vec<Output>) {
        match &mut self.role {
            Role::Leading(state) => state.handle_read(&self.core, tag, level, out),
            Role::Learning(_) | Role::Looking(_) | Role::Halted => {
                let outcome = UndeliveredOutcome::Rejected(RejectionReason::NotPrimary);
                out.push(Output::Outcome { context: tag, decision: outcome });
            }
        }
    }

    fn handle_durable(&mut self, upto: Lsn, now: Time, out: &mut Vec<Output>) {
        let entries = self.core.history.mark_durable(upto);
        if self.core.take_new_generation() {
            self.announce_state(out);
        }
        match &mut self.role {
            Role::Leading(state) => {
                let ended = state.handle_durable(&mut self.core, now, out);
                self.leave_role_if_ended(ended, now, out);
            }
            Role::Learning(learner_state) => {
                learner_state.handle_durable(&self.core, &entries, out)
            }
            Role::Looking(_) | Role::Halted => {}
        }
    }

    /// Stops all participation, because the contents of the disk are unknown after a failed write.
    fn disk_failed(&mut self, out: &mut Vec<Output>) {
        match &self.role {
            Role::Leading(state) => state.close_all(out),
            Role::Learning(learner_state) => learner_state.close_all(out),
            Role::Looking(_) => {}
            Role::Halted => return,
        }
        self.role = Role::Halted;
        out.push(Output::Unlisten { channel: ELECTION });
        self.mesh.close_all(out);
        out.push(Output::View(ServingRole::Silent));
    }

    /// Passes the result of a snapshot transfer or a rollback to the learner.
    fn handle_state_replacement(
        &mut self,
        now: Time,
        out: &mut Vec<Output>,
        act: impl FnOnce(
            &mut LearnerState,
            &mut CommonMemberState,
            &mut Vec<Output>,
        ) -> RoleHandlerResult,
    ) {
        if let Role::Learning(state) = &mut self.role {
            let ended = act(state, &mut self.core, out);
            self.leave_role_if_ended(ended, now, out);
        }
    }
}

impl Machine for Zab {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if matches!(self.role, Role::Halted) {
            if let Input::LinkUp { link, .. } = input {
                out.push(Output::Close { link });
            }
            return;
        }
        let was_provisional = self.core.founding.provisional.is_some();
        match input {
            Input::TimerExpired => self.handle_timeout(now, out),
            Input::Proposed(proposals) => self.propose(proposals, now, out),
            Input::ReadRequested { context: tag, level } => self.handle_read(tag, level, out),
            Input::Forward { message } => {
                if let Role::Learning(state) = &mut self.role {
                    state.forward_to_leader(message, out);
                }
            }
            Input::Answer { to, message } => {
                if let Role::Leading(leader_state) = &self.role {
                    leader_state.send_service_response(to, message, out);
                }
            }
            Input::Heartbeat { link, message } => {
                if let Role::Learning(state) = &mut self.role
                    && state.owns_link(link)
                {
                    state.respond_to_ping(&message, out);
                }
            }
            Input::LinkUp { link, channel: port_id } => self.link_up(link, port_id, now, out),
            Input::LinkDown { link, reason } => self.link_down(link, reason, now, out),
            Input::Received { link, bytes } => self.handle_bytes(link, bytes, now, out),
            Input::ListenFailed { channel: port_id, reason } => {
                self.listen_failed(port_id, reason, now, out);
            }
            Input::Durable { upto } => self.handle_durable(upto, now, out),
            Input::DiskFailed { .. } => self.disk_failed(out),
            Input::SnapshotInstalled { link, at, rest } => {
                self.handle_state_replacement(now, out, |state, member_state, out| {
                    state.snapshot_installed(member_state, (link, at), rest, now, out)
                });
            }
            Input::SnapshotRefused { link, reason } => {
                self.handle_state_replacement(now, out, |state, _, out| {
                    state.snapshot_refused(link, reason, out)
                });
            }
            Input::ResetDone { recent } => {
                self.handle_state_replacement(now, out, |state, member_state, out| {
                    state.handle_rollback_done(member_state, recent, now, out)
                })
            }
            Input::ResetFailed { reason } => {
                self.handle_state_replacement(now, out, |state, member_state, _| {
                    state.handle_rollback_failed(member_state, &reason)
                })
            }
            Input::SnapshotReceived { link } => {
                if let Role::Learning(state) = &mut self.role {
                    state.snapshot_received(link);
                }
            }
            // A ZAB leader can step down, but cannot choose its successor. The host purges the log.
            Input::TransferRequested { .. } | Input::Checkpointed { .. } => {}
            Input::LogRead { link, entries } => match &mut self.role {
                Role::Leading(leader_state) => {
                    leader_state.handle_log_read(&self.core, link, &entries, out)
                }
                Role::Learning(state) => {
                    let member_state = &self.core;
                    state.with_observers(|observers| {
                        observers.handle_log_read(member_state, link, &entries, out);
                    });
                }
                Role::Looking(_) | Role::Halted => {}
            },
        }
        self.refresh_election_links(was_provisional, out);
    }

    fn deadline(&self) -> Option<Time> {
        let role = match &self.role {
            Role::Looking(looking) => looking.deadline(),
            Role::Learning(state) => state.deadline(&self.core),
            Role::Leading(leader_state) => leader_state.deadline(),
            Role::Halted => return None,
        };
        Some(self.mesh.deadline().map_or(role, |at| at.min(role)))
    }
}
