//! The clients and operators. They send writes and reads to any member, and never retry a request.

use crate::engines::adapter::{AnyEngine, ServiceMessageKind};
use crate::engines::checker::StepResult;
use crate::engines::events::{EngineSimEvent, EngineSimulation};
use crate::engines::heal::RunPhase;
use crate::engines::operator::has_identity;
use base::{NodeId, Rng};
use broadcast::{Input, ReadLevel, ServingRole};
use bytes::Bytes;

impl EngineSimulation {
    /// Sends the next requests of the clients.
    pub(crate) fn send_client_requests(&mut self) -> StepResult {
        if self.phase != RunPhase::Unsafe {
            return Ok(());
        }
        let delay = self.draw_around(self.options.think_time);
        self.schedule(delay, EngineSimEvent::Work);
        let member = self.rng.below(self.members.len() as u64) as usize;
        let reads = self.rng.percent(self.options.reads);
        let count = self.rng.between(1, self.options.burst);
        if self.members[member].paused {
            return Ok(());
        }
        let first = self.next_id;
        self.next_id += count;
        if reads {
            let primary = self.primary().filter(|_| self.rng.percent(40));
            return self.send_read(primary.unwrap_or(member), first);
        }
        let ids: Vec<u64> = (first..first + count).collect();
        // Half of the clients use the primary, so that it has several proposals in flight.
        let primary = self.primary().filter(|_| self.rng.one_in(2));
        self.send_writes(primary.unwrap_or(member), &ids)
    }

    /// Simulates an operator who changes the membership. Usually the roles of one or two nodes
    /// change.
    pub(crate) fn reconfigure(&mut self, rng: &mut Rng) -> StepResult {
        // Sometimes request a membership change although none is possible now, and sometimes right
        // after another one. The engine must refuse it.
        let refuses = self.adapter.properties.refuses_changes;
        let is_asked = rng.one_in(4) && refuses;
        self.request_membership_change(is_asked, rng)?;
        if refuses && rng.one_in(3) { self.request_membership_change(true, rng) } else { Ok(()) }
    }

    fn request_membership_change(&mut self, is_asked: bool, rng: &mut Rng) -> StepResult {
        let Some(primary) = self.primary() else { return Ok(()) };
        let mut target = self.checker.members().clone();
        let all: Vec<NodeId> = self.members.iter().map(|member| member.host.node).collect();
        let edits = if rng.one_in(4) { all.len() as u64 } else { rng.between(1, 2) };
        for _ in 0..edits {
            let node = *rng.pick(&all);
            target.voters.remove(&node);
            target.observers.remove(&node);
            match rng.below(5) {
                0..3 => target.voters.insert(node),
                3 => target.observers.insert(node),
                _ => true,
            };
        }
        let may_be = |engine: &AnyEngine| is_asked || engine.may_reconfigure(&target);
        let engine = self.members[primary].host.engine.as_ref();
        // When a server checks that the new voters have a quorum, it counts only connected members
        // that can vote. This excludes a member that has not joined yet, because it will get no
        // vote. It also excludes a member that runs on an old copy of its disk, because that member
        // loses its vote when it connects.
        let lacks_vote = |member: usize| {
            let host = &self.members[member].host;
            let is_new = self.adapter.properties.readmits
                && self.adapter.stores_identity()
                && !has_identity(&host.disk.durable.registers);
            is_new || host.has_old_start_counter()
        };
        if !self.checker.can_form_quorum(&target, lacks_vote) || !engine.is_some_and(may_be) {
            return Ok(());
        }
        self.checker.fallback.is_allowed = true;
        let id = self.next_id;
        self.next_id += 1;
        self.step_host(primary, |host, now, scene| {
            let input = host.service.propose_change(scene.adapter, id, &target);
            input.map_or(Ok(()), |input| host.handle(now, input, scene))
        })
    }

    /// Simulates an operator who asks the primary to transfer leadership to this member.
    pub(crate) fn request_leader_transfer(&mut self, to: usize) -> StepResult {
        let Some(primary) = self.primary() else { return Ok(()) };
        let to = self.members[to].host.node;
        self.step_host(primary, |host, now, scene| {
            host.handle(now, Input::TransferRequested { to }, scene)
        })
    }

    pub(crate) fn primary(&self) -> Option<usize> {
        self.members.iter().position(|member| member.host.is_primary() && !member.paused)
    }

    /// Sends write requests with these ids to a member.
    pub(crate) fn send_writes(&mut self, index: usize, ids: &[u64]) -> StepResult {
        let member = &self.members[index];
        if member.host.engine.is_none() || member.paused {
            return Ok(());
        }
        match member.host.view {
            Some(ServingRole::Primary { .. }) => {
                self.counts.proposed += ids.len() as u64;
                self.step_host(index, |host, now, scene| host.propose(now, ids, scene))
            }
            Some(ServingRole::Replica { .. }) => {
                self.counts.proposed += ids.len() as u64;
                for id in ids {
                    let body = Bytes::copy_from_slice(&id.to_be_bytes());
                    self.step_host(index, |host, now, scene| {
                        let message =
                            scene.adapter.wrap_service_payload(ServiceMessageKind::Request, body);
                        host.handle(now, Input::Forward { message }, scene)
                    })?;
                }
                Ok(())
            }
            Some(ServingRole::WithoutQuorum | ServingRole::Silent) | None => Ok(()),
        }
    }

    /// Sends a read request with this id to a member.
    pub(crate) fn send_read(&mut self, index: usize, id: u64) -> StepResult {
        let member = &self.members[index];
        if member.host.engine.is_none() || member.paused {
            return Ok(());
        }
        let healing = matches!(self.phase, RunPhase::Healing { .. });
        let linearizable = healing || self.rng.one_in(2);
        let level = if linearizable { ReadLevel::Linearizable } else { ReadLevel::Proposed };
        let bound = self.checker.zxid_of(self.checker.decided_history());
        let at_replica = matches!(member.host.view, Some(ServingRole::Replica { .. }));
        self.counts.replica_reads += u64::from(at_replica);
        let by_message =
            at_replica && !(self.adapter.properties.reads_at_replicas && self.rng.one_in(2));
        self.step_host(index, |host, now, scene| {
            let input = match by_message {
                true => host.service.forward_read(scene.adapter, id, level, bound),
                false => host.service.start_read(id, level, bound),
            };
            host.handle(now, input, scene)
        })
    }
}
