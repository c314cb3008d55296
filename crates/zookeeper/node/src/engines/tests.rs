//! Tests of a member whose engine orders requests, so that every member proposes.

use super::{
    EngineConfig, EngineStartParams, MemberEngine, StartEngine, client_visible_membership,
};
use crate::{
    CheckpointConfig, Config, Input, Member, Output, RecoverError, RecoveredMemberState,
    SingleThreadTreeAccess,
};
use ::base::{ConnectionId, Lsn, Machine, Rng, SessionId, Time, WallTime, Zxid};
use broadcast::{LogSlot, OrderingMode, Proposal, Record, ServingRole, SlotKind};
use keeper::{ClientIdentities, NoClients, SubmissionKind, SubmissionOrigin, SubmissionQueue};
use std::sync::{Arc, Mutex};
use tree::Tree;
use wire::OpCode;
use wire::quorum::Membership;

/// A tree without connections.
type NoConnections = SingleThreadTreeAccess<NoClients>;

/// The position of a reconfiguration, and the new voters.
type Reconfiguration = (Zxid, Vec<i64>);

/// A single-member engine that acts only when its timer expires: it then orders one proposal and
/// starts a new view.
#[derive(Debug)]
struct ScriptedRingEngine {
    last: Zxid,
    waiting: Vec<Proposal>,
    members: Membership,
    told: Arc<Mutex<Vec<Reconfiguration>>>,
}

impl StartEngine for ScriptedRingEngine {
    fn start(&self, startup: EngineStartParams<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
        startup.out.push(broadcast::Output::View(ServingRole::Primary { last: self.last }));
        let (members, told) = (self.members.clone(), Arc::clone(&self.told));
        Ok(Box::new(ScriptedRingEngine { last: self.last, waiting: Vec::new(), members, told }))
    }
}

impl Machine for ScriptedRingEngine {
    type Input = broadcast::Input;
    type Output = broadcast::Output;

    #[allow(clippy::wildcard_enum_match_arm)] // it ignores all other inputs
    fn handle(&mut self, _: Time, input: broadcast::Input, out: &mut Vec<broadcast::Output>) {
        match input {
            broadcast::Input::Proposed(mut proposals) => self.waiting.append(&mut proposals),
            broadcast::Input::TimerExpired => {
                // Order the first proposal; the new view drops the others.
                let mut waiting = std::mem::take(&mut self.waiting).into_iter();
                if let Some(Proposal { context, item, .. }) = waiting.next() {
                    self.last = self.last.next();
                    let (at, index) = (self.last, self.last.0.cast_unsigned());
                    let body = item.clone();
                    let slot = LogSlot { index, period: 1, at, kind: SlotKind::Item, body };
                    let lsn = Lsn(index);
                    out.push(broadcast::Output::Persist { lsn, record: Record::Slot(slot) });
                    let context = Some(context);
                    out.push(broadcast::Output::Deliver { at, context, item, after: lsn });
                }
                out.push(broadcast::Output::View(ServingRole::Primary { last: self.last }));
            }
            _ => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        None
    }
}

impl MemberEngine for ScriptedRingEngine {
    fn order(&self) -> OrderingMode {
        OrderingMode::Requests
    }

    fn configuration(&self) -> Option<&Membership> {
        Some(&self.members)
    }

    fn reconfigured(&mut self, members: &Membership) {
        let at = Zxid(members.version());
        self.told.lock().unwrap().push((at, members.voters().collect()));
        self.members = members.clone();
    }
}

/// A member with an empty tree, and the reconfigurations reported to its engine.
fn member(
    out: &mut Vec<Output>,
) -> (Member<NoConnections>, NoConnections, Arc<Mutex<Vec<Reconfiguration>>>) {
    let mut keeper = keeper::Config::standalone();
    (keeper.reconfig_enabled, keeper.auth.skip_acl) = (true, true);
    let (keeper, told) = (Arc::new(keeper), Arc::default());
    let ring = ScriptedRingEngine {
        last: Zxid::ZERO,
        waiting: Vec::new(),
        members: Membership::of_text(MEMBERS, true).unwrap(),
        told: Arc::clone(&told),
    };
    let config = Config {
        checkpoint: CheckpointConfig { txns: 1000, log_bytes: None },
        engine: EngineConfig::Other(Arc::new(ring)),
        tree: tree::Config::default(),
        field_size_max: keeper.field_size_max,
        keeper,
    };
    let shared = NoConnections::new(Tree::new(config.tree));
    let (rng, start, at) = (Rng::new(1), RecoveredMemberState::default(), Time::ZERO);
    let member = Member::recover(shared.clone(), &config, start, at, WallTime(0), rng, out);
    let mut member = member.unwrap();
    pass(&mut member, 1, out);
    assert!(!shared.0.borrow().tree.settings().is_empty(), "the first entry records the settings");
    out.clear();
    (member, shared, told)
}

fn connection(slot: u32) -> ConnectionId {
    ConnectionId { slot, generation: 0 }
}

fn open(submissions: &mut SubmissionQueue, slot: u32) {
    let (ids, access) = (ClientIdentities::default(), keeper::AccessMode::Full);
    submissions.push_without_body(
        origin(slot, SessionId::NONE, &ids),
        SubmissionKind::Open { timeout_ms: 6000, access },
    );
}

fn origin(slot: u32, session: SessionId, ids: &ClientIdentities) -> SubmissionOrigin<'_> {
    SubmissionOrigin { connection: connection(slot), session, xid: 1, ids, arrived: Time::ZERO }
}

/// Makes the engine order one request, and makes its record durable.
fn pass(member: &mut Member<NoConnections>, lsn: u64, out: &mut Vec<Output>) {
    let wall = WallTime(0);
    member.handle(Time::ZERO, Input::TimerExpired { wall }, out);
    member.handle(Time::ZERO, Input::Durable { upto: Lsn(lsn), wall }, out);
}

#[test]
fn requests_are_applied_once_durable_and_dropped_ones_are_proposed_again() {
    let (wall, mut out) = (WallTime(0), Vec::new());
    let (mut member, shared, _) = member(&mut out);
    assert!(member.keeper().is_serving() && !member.keeper().is_primary());
    let mut submissions = SubmissionQueue::default();
    (0..3).for_each(|slot| open(&mut submissions, slot));
    member.handle(Time::ZERO, Input::Submitted { submissions, wall }, &mut out);
    let sessions = || shared.0.borrow().tree.sessions().count();
    for opened in 0..3 {
        member.handle(Time::ZERO, Input::TimerExpired { wall }, &mut out);
        assert_eq!(sessions(), opened, "its record is not durable");
        let upto = Lsn(opened as u64 + 2);
        member.handle(Time::ZERO, Input::Durable { upto, wall }, &mut out);
        assert_eq!(sessions(), opened + 1);
    }
    member.handle(Time::ZERO, Input::TimerExpired { wall }, &mut out);
    let slots = out.iter().filter(|output| matches!(output, Output::Slot { .. }));
    assert_eq!(slots.count(), 3, "each of them once");
    assert_eq!(member.keeper().outstanding(), 0);
}

#[test]
fn the_engine_is_notified_of_a_reconfiguration_request() {
    let (wall, mut out) = (WallTime(0), Vec::new());
    let (mut member, shared, told) = member(&mut out);
    let mut submissions = SubmissionQueue::default();
    open(&mut submissions, 0);
    member.handle(Time::ZERO, Input::Submitted { submissions, wall }, &mut out);
    pass(&mut member, 2, &mut out);
    let (session, _) = shared.0.borrow().tree.sessions().next().unwrap();
    let mut body = Vec::new();
    [None, Some(&b"3"[..]), None].iter().for_each(|text| jute::put_buffer(&mut body, *text));
    jute::put_long(&mut body, -1);
    let mut submissions = SubmissionQueue::default();
    submissions.push_write(
        origin(0, session, &ClientIdentities::default()),
        OpCode::Reconfig,
        &body,
    );
    member.handle(Time::ZERO, Input::Submitted { submissions, wall }, &mut out);
    assert!(told.lock().unwrap().is_empty());
    pass(&mut member, 3, &mut out);
    assert_eq!(*told.lock().unwrap(), [(Zxid(3), vec![1, 2])]);
    assert_eq!(
        client_visible_membership(&shared.0.borrow().tree).map(|members| members.version()),
        Some(3)
    );
}

const MEMBERS: &[u8] = b"server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nversion=0";
