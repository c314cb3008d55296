//! A minimal service on top of an engine: it proposes, applies, reads, and sends messages to other
//! members.
//!
//! The service handles the engine's outputs in order. Each output waits until the records that it
//! depends on are durable; its gate is then said to be open. The service also checks the engine's
//! guarantees: each proposal has one outcome, entries are delivered in primary order, and reads see
//! every decided entry.

mod messages;
mod requests;

use crate::engines::adapter::{AnyEngineAdapter, ServiceMessageKind};
use crate::engines::checker::{StepResult, violated};
use crate::engines::host::{DiskJob, EngineHost, HostEffect, StepContext};
use crate::engines::membership_change::Members;
use crate::engines::payload;
use base::{Lsn, Zxid};
use broadcast::{
    Input, ItemBytes, LinkId, OrderingMode, Output, Proposal, ReadLevel, RejectionReason,
    RequestTag, ServingRole, UndeliveredOutcome,
};
use sim_kit::hash::hash_bytes;
use std::collections::{BTreeMap, VecDeque};

/// An output queued for the service, with the last record that was appended before it.
#[derive(Clone, Debug)]
pub(crate) enum QueuedEngineOutput {
    Output(Output, Lsn),
    Install { link: LinkId, mark: Lsn },
}

/// The work that must complete before the service handles the next output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockingDiskJob {
    Reset { at: Zxid },
    Store { link: LinkId },
}

/// The position in the order from which the primary's service continues to propose.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProposerPosition {
    /// The last zxid assigned to a proposal.
    last: Zxid,
    /// The last of the service's own entries that was applied or proposed.
    last_service_zxid: Zxid,
    /// Whether the engine has permanently refused a proposal. If so, the service proposes nothing
    /// more until the next view.
    refused: bool,
}

/// A proposal that has no outcome yet.
#[derive(Clone, Copy, Debug)]
struct PendingProposal {
    at: Zxid,
    /// The service's previous entry. The proposal may be delivered only after that entry.
    before: Zxid,
}

/// An event that the service reports to the simulator, for its clients and counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceEvent {
    Delivered { id: u64, acknowledged: bool },
    ReadDone { id: u64 },
    ViewChanged(ServingRole),
    Refused,
}

#[derive(Clone, Copy, Debug)]
struct PendingRead {
    level: ReadLevel,
    /// The last entry that was decided when the client sent the read.
    bound: Zxid,
    /// The entry that must be applied before the read may run, once the engine has reported it.
    ready: Option<Zxid>,
}

/// The state of a service. It is lost in a crash.
#[derive(Clone, Debug, Default)]
pub(crate) struct TestService {
    pub(crate) queue: VecDeque<QueuedEngineOutput>,
    pub(crate) blocking_job: Option<BlockingDiskJob>,
    pub(crate) proposer: Option<ProposerPosition>,
    /// The maximum number of outstanding proposals. Further requests are dropped.
    pub(crate) window: usize,
    /// Proposals without an outcome, from this view and from earlier views.
    outstanding: BTreeMap<u64, PendingProposal>,
    earlier_view_proposals: BTreeMap<u64, PendingProposal>,
    /// Proposals that were made after a refused proposal. The engine must refuse these too.
    must_be_refused: BTreeMap<u64, PendingProposal>,
    reads: BTreeMap<u64, PendingRead>,
    /// On a primary: the reads that replicas have requested, and the links to respond on.
    forwarded_reads: BTreeMap<u64, LinkId>,
    /// The last entry in a snapshot received from another member. Entries up to this one may be
    /// delivered again.
    pub(crate) fuzzy_snapshot_end: Zxid,
}

impl TestService {
    /// The service of a member that has just started.
    pub(crate) fn new(window: usize) -> TestService {
        TestService { window, ..TestService::default() }
    }

    pub(crate) fn queue_output(&mut self, output: Output, mark: Lsn, mode: OrderingMode) {
        // Stop proposing as soon as a `WithoutQuorum` or `Silent` view is queued, even if the
        // service has not yet handled earlier outputs. If the engine orders requests, stop at every
        // view. With such an engine each view drops the outstanding proposals, and later proposals
        // must not be mistaken for the dropped ones.
        if let Output::View(role) = output
            && (matches!(role, ServingRole::WithoutQuorum | ServingRole::Silent)
                || mode == OrderingMode::Requests)
            && let Some(proposer) = &mut self.proposer
        {
            proposer.refused = true;
        }
        self.queue.push_back(QueuedEngineOutput::Output(output, mark));
    }

    /// Proposes an entry for each id, if this member is the primary.
    pub(crate) fn propose(&mut self, subject: &AnyEngineAdapter, ids: &[u64]) -> Option<Input> {
        let proposer = self.proposer.as_mut().filter(|proposer| !proposer.refused)?;
        let room = self.window.saturating_sub(self.outstanding.len());
        let mut proposals = Vec::new();
        for id in ids.iter().take(room) {
            let filler = vec![0x5a; (hash_bytes(&id.to_be_bytes()) % 48) as usize];
            proposals.push(build_proposal(
                subject,
                proposer,
                &mut self.outstanding,
                (*id, &filler),
            ));
        }
        (!proposals.is_empty()).then_some(Input::Proposed(proposals))
    }

    /// Proposes this membership, if this member is the primary.
    pub(crate) fn propose_change(
        &mut self,
        subject: &AnyEngineAdapter,
        id: u64,
        members: &Members,
    ) -> Option<Input> {
        let proposer = self.proposer.as_mut().filter(|proposer| !proposer.refused)?;
        let body = (id, &*members.encode());
        Some(Input::Proposed(vec![build_proposal(subject, proposer, &mut self.outstanding, body)]))
    }

    pub(crate) fn start_read(&mut self, id: u64, level: ReadLevel, bound: Zxid) -> Input {
        self.reads.insert(id, PendingRead { level, bound, ready: None });
        Input::ReadRequested { context: RequestTag(id), level }
    }

    /// Starts a read on a replica by forwarding it to the primary's service.
    pub(crate) fn forward_read(
        &mut self,
        subject: &AnyEngineAdapter,
        id: u64,
        level: ReadLevel,
        bound: Zxid,
    ) -> Input {
        self.reads.insert(id, PendingRead { level, bound, ready: None });
        let mut body = id.to_be_bytes().to_vec();
        body.push(u8::from(level == ReadLevel::Linearizable));
        Input::Forward {
            message: subject.wrap_service_payload(ServiceMessageKind::Request, body.into()),
        }
    }

    fn stop_proposing(&mut self) {
        self.proposer = None;
        self.earlier_view_proposals.extend(std::mem::take(&mut self.outstanding));
    }

    /// Rolls back a proposal that the engine has refused. This applies only if the engine still
    /// accepts other proposals. The next proposal reuses the zxid of the refused one.
    fn roll_back_proposal(&mut self, asked: PendingProposal) {
        self.must_be_refused
            .extend(self.outstanding.extract_if(.., |_, other| other.at > asked.at));
        if let Some(proposer) = &mut self.proposer {
            (proposer.last, proposer.last_service_zxid) = (Zxid(asked.at.0 - 1), asked.before);
        }
    }
}

impl EngineHost {
    /// Handles the queued outputs that no longer wait for the disk.
    pub(crate) fn handle_queued_outputs(&mut self, scene: &mut StepContext<'_>) -> StepResult {
        while self.service.blocking_job.is_none() {
            let upto = self.disk.writes.last_durable();
            let waits = match self.service.queue.front() {
                None => return Ok(()),
                Some(QueuedEngineOutput::Output(Output::Deliver { after, .. }, _)) => *after > upto,
                Some(QueuedEngineOutput::Output(Output::ResetTo { .. }, mark)) => *mark > upto,
                Some(QueuedEngineOutput::Install { link, mark }) => {
                    *mark > upto || !self.has_fetched_snapshot(*link)
                }
                Some(QueuedEngineOutput::Output(..)) => false,
            };
            if waits {
                return Ok(());
            }
            match self.service.queue.pop_front().expect("the first output was seen above") {
                QueuedEngineOutput::Output(output, _) => self.handle_output(output, scene)?,
                QueuedEngineOutput::Install { link, .. } => {
                    self.service.blocking_job = Some(BlockingDiskJob::Store { link });
                    scene.effects.push(HostEffect::Job(DiskJob::Store(link)));
                }
            }
        }
        Ok(())
    }

    fn handle_output(&mut self, output: Output, scene: &mut StepContext<'_>) -> StepResult {
        match output {
            Output::Deliver { at, context: tag, item, .. } => {
                self.apply_delivered_entry(at, tag, &item, scene)
            }
            Output::View(role) => self.handle_view_change(role, scene),
            Output::Outcome { context: tag, decision: outcome } => {
                self.handle_proposal_outcome(tag, outcome, scene)
            }
            Output::ReadReady { context: tag, at_least } => {
                self.handle_read_ready(tag, at_least, scene)
            }
            Output::Forwarded { from, message, .. } => {
                self.handle_forwarded_request(from, &message, scene);
                Ok(())
            }
            Output::Answered { message } => self.handle_response(&message, scene),
            Output::HeartbeatReceived { message, .. } => {
                messages::check_heartbeat(scene.adapter, &message)
            }
            Output::ResetTo { at } => {
                self.service.blocking_job = Some(BlockingDiskJob::Reset { at });
                scene.effects.push(HostEffect::Job(DiskJob::Reset));
                Ok(())
            }
            Output::Persist { .. }
            | Output::Send { .. }
            | Output::HeartbeatDue { .. }
            | Output::Listen { .. }
            | Output::Unlisten { .. }
            | Output::Dial { .. }
            | Output::Close { .. }
            | Output::SendSnapshot { .. }
            | Output::FetchSnapshot { .. }
            | Output::ReadLog { .. }
            | Output::Fatal { .. }
            | Output::Trace(_) => unreachable!("these never wait for the service"),
        }
    }

    fn apply_delivered_entry(
        &mut self,
        at: Zxid,
        tag: Option<RequestTag>,
        item: &ItemBytes,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        let node = self.node.0;
        if at <= self.state.last {
            let held = scene.checker.prefix_up_to(self.state.chain, at);
            let again = at <= self.service.fuzzy_snapshot_end
                && scene.checker.ends_with_entry(held, at, item);
            if again {
                return Ok(());
            }
            let evidence = format!("node {node}: {at} after {}", self.state.last);
            return violated("the delivered sequence never shrinks", evidence);
        }
        let contents = scene.adapter.entry_payload(item).and_then(|body| payload::decode(&body));
        match scene.adapter.properties.order {
            OrderingMode::Transactions => self.check_proposal_context(at, tag)?,
            OrderingMode::Requests => {
                self.check_request_delivery(at, tag, contents.map(|(id, _)| id), scene)?
            }
        }
        if let Some((_, before)) = contents
            && before != self.state.last_service_zxid
            && scene.adapter.properties.order == OrderingMode::Transactions
        {
            let evidence = format!(
                "node {node} delivers {at}, proposed after {before}, after {}",
                self.state.last_service_zxid
            );
            return violated(
                "an entry is delivered after the entry that preceded its proposal",
                evidence,
            );
        }
        let hash = scene.checker.record_entry(self.node, self.state.chain, at, item)?;
        self.state.apply(at, item, contents.is_some());
        assert_eq!(self.state.chain, hash, "the member and the checker compute the same chain");
        scene.checker.record_visible_to_clients(self.node, hash)?;
        if let Some((id, _)) = contents {
            scene.service_events.push(ServiceEvent::Delivered { id, acknowledged: tag.is_some() });
        }
        self.finish_reads(scene);
        Ok(())
    }

    /// Checks that a proposal's context is returned once, with the entry that was proposed.
    fn check_proposal_context(&mut self, at: Zxid, tag: Option<RequestTag>) -> StepResult {
        let node = self.node.0;
        let rule = "a proposal has one outcome";
        match tag {
            Some(RequestTag(id)) => {
                let outstanding = self.service.outstanding.remove(&id);
                match outstanding.or_else(|| self.service.earlier_view_proposals.remove(&id)) {
                    Some(asked) if asked.at == at => Ok(()),
                    asked => {
                        let evidence =
                            format!("node {node}: {id} for {asked:?} is delivered at {at}");
                        violated(rule, evidence)
                    }
                }
            }
            None => match self.service.outstanding.iter().find(|(_, asked)| asked.at == at) {
                Some((id, _)) if self.service.proposer.is_some() => violated(
                    rule,
                    format!("node {node}: {at} was proposed as {id}, but is unmarked"),
                ),
                Some(_) | None => Ok(()),
            },
        }
    }

    fn handle_view_change(&mut self, role: ServingRole, scene: &mut StepContext<'_>) -> StepResult {
        if scene.adapter.properties.order == OrderingMode::Requests
            && matches!(role, ServingRole::Primary { .. })
        {
            self.drop_undelivered_requests(scene)?;
        }
        self.service.stop_proposing();
        self.role_change_count += u64::from(role != ServingRole::WithoutQuorum);
        let (node, log) = (self.node, self.disk.live.tip().1);
        match role {
            ServingRole::Primary { last }
                if scene.adapter.properties.order == OrderingMode::Requests =>
            {
                self.start_proposing(last, scene)?
            }
            ServingRole::Primary { last } => {
                scene.checker.check_new_primary(node, log, last)?;
                if self.state.chain != log {
                    let (log, has) =
                        (scene.checker.describe_with_predecessor(log), self.state.last);
                    let evidence = format!("node {} has applied {has}, logged {log}", node.0);
                    return violated("a primary has applied its whole log", evidence);
                }
                if last < self.state.last {
                    let evidence = format!("node {}: {last} < {}", node.0, self.state.last);
                    return violated("a primary proposes after its history", evidence);
                }
                scene.checker.record_visible_to_clients(node, self.state.chain)?;
                let last_service_zxid = self.state.last_service_zxid;
                self.service.proposer =
                    Some(ProposerPosition { last, last_service_zxid, refused: false });
            }
            ServingRole::Replica { .. } => {
                scene.checker.record_visible_to_clients(node, self.state.chain)?
            }
            ServingRole::WithoutQuorum => {}
            ServingRole::Silent if self.has_disk_failed => {}
            ServingRole::Silent => {
                let evidence = format!("node {} is silent although its disk is healthy", node.0);
                return violated("a member with a failed disk is silent", evidence);
            }
        }
        self.view = Some(role);
        scene.service_events.push(ServiceEvent::ViewChanged(role));
        Ok(())
    }

    fn handle_proposal_outcome(
        &mut self,
        tag: RequestTag,
        outcome: UndeliveredOutcome,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        let (node, id) = (self.node.0, tag.0);
        let own = self.service.reads.remove(&id).is_some();
        if own || self.service.forwarded_reads.remove(&id).is_some() {
            return Ok(()); // a read that this member cannot serve
        }
        if self.service.must_be_refused.remove(&id).is_some() {
            if let UndeliveredOutcome::Rejected(_) = outcome {
                return Ok(());
            }
            let evidence = format!("node {node}: {id} follows a refused proposal: {outcome:?}");
            return violated("every proposal after a refused proposal is refused", evidence);
        }
        let current = self.service.outstanding.remove(&id);
        if current.is_none() && self.service.earlier_view_proposals.remove(&id).is_none() {
            let evidence = format!("node {node}: {id} {outcome:?}, but it is not in flight");
            return violated("a proposal has one outcome", evidence);
        }
        let (Some(asked), Some(proposer)) = (current, self.service.proposer.as_mut()) else {
            return Ok(());
        };
        match outcome {
            UndeliveredOutcome::Rejected(
                RejectionReason::Full | RejectionReason::Reconfiguring,
            ) => {
                self.service.roll_back_proposal(asked);
                scene.service_events.push(ServiceEvent::Refused);
                Ok(())
            }
            UndeliveredOutcome::Rejected(RejectionReason::OutOfOrder) if !proposer.refused => {
                let evidence = format!("node {node}: {id}");
                violated("a proposal at the next zxid is accepted", evidence)
            }
            UndeliveredOutcome::Rejected(_) => {
                proposer.refused = true;
                Ok(())
            }
            UndeliveredOutcome::Unknown => Ok(()),
        }
    }

    fn handle_read_ready(
        &mut self,
        tag: RequestTag,
        at_least: Zxid,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        if let Some(to) = self.service.forwarded_reads.remove(&tag.0) {
            let body = [at_least.0.to_be_bytes(), tag.0.to_be_bytes()].concat();
            let message =
                scene.adapter.wrap_service_payload(ServiceMessageKind::Answer, body.into());
            self.inputs.push_back(Input::Answer { to, message });
            return Ok(());
        }
        let Some(read) = self.service.reads.get_mut(&tag.0).filter(|r| r.ready.is_none()) else {
            let evidence = format!("node {}: {tag:?}", self.node.0);
            return violated("a read is ready once", evidence);
        };
        if read.level == ReadLevel::Linearizable && at_least < read.bound {
            let evidence = format!(
                "node {}: read {} may run at {at_least}, {} was decided before",
                self.node.0, tag.0, read.bound
            );
            return violated("a read sees all previously decided entries", evidence);
        }
        read.ready = Some(at_least);
        self.finish_reads(scene);
        Ok(())
    }

    pub(crate) fn finish_reads(&mut self, scene: &mut StepContext<'_>) {
        let last = self.state.last;
        self.service.reads.retain(|id, read| {
            // A zxid with counter 0 marks the start of a period and is not an entry. A member that
            // has received the period's view has already applied all earlier entries.
            let is_here = |at_least: Zxid| at_least <= last || at_least.counter() == 0;
            let done = read.ready.is_some_and(is_here);
            if done {
                scene.service_events.push(ServiceEvent::ReadDone { id: *id });
            }
            !done
        });
    }
}

/// Builds a primary's next proposal, with the request id and `more` as its content.
fn build_proposal(
    subject: &AnyEngineAdapter,
    proposer: &mut ProposerPosition,
    outstanding: &mut BTreeMap<u64, PendingProposal>,
    (id, more): (u64, &[u8]),
) -> Proposal {
    let (at, before) = (proposer.last.next(), proposer.last_service_zxid);
    let bytes = payload::encode(id, before, more);
    (proposer.last, proposer.last_service_zxid) = (at, at);
    outstanding.insert(id, PendingProposal { at, before });
    Proposal { context: RequestTag(id), at, item: subject.wrap_entry(at, bytes.into()) }
}
