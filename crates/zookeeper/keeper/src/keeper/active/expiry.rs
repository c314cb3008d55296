//! Proposes the end of expired sessions and znodes, if this member has that duty.

use super::super::batch::ProposalBatch;
use super::super::engine_requests::EngineRequests;
use super::super::{KeeperState, PrepareContext, ReplyTarget};
use super::{ActiveReplica, ProposalCause, ProposalHeader};
use crate::ClientConnections;
use base::{ConnectionId, SessionId};
use jute::put_int;
use trace::Event;
use wire::OpCode;
use wire::quorum::RequestOriginator;

impl ActiveReplica {
    /// Proposes to close expired sessions and delete expired znodes, if this member is responsible
    /// for expiry.
    pub(in crate::keeper) fn propose_expirations(
        &mut self,
        state: &mut KeeperState,
        context: PrepareContext<'_>,
        clients: &mut dyn ClientConnections,
        out: &mut EngineRequests,
    ) {
        if !self.is_expiry_leader {
            return;
        }
        let mut batch = ProposalBatch::default();
        let unasked = |session, op| {
            let origin = ReplyTarget { connection: ConnectionId::NONE, xid: 0, op };
            ProposalHeader {
                originator: RequestOriginator::Member,
                cause: ProposalCause::Expiry,
                origin,
                session,
                ids: &[],
            }
        };
        if self.may_expire() {
            let slice = state.take_expired_batch(context.tree, context.now, clients);
            for session in slice.sessions {
                let Some(held) = context.tree.session_timeout(session) else { continue };
                let head = unasked(session, OpCode::CloseSession);
                // `held` encodes the member that holds the session. If the client reconnects before
                // this request is delivered, `held` no longer matches and the session stays open.
                self.propose(state, &head, context, &mut batch, |out| put_int(out, held));
            }
            if slice.is_full {
                self.expiry_waits_for = self.last_context;
            }
        }
        for path in self.reaper.take_due_deletions(
            context.tree,
            state.ages.as_ref(),
            context.now,
            context.wall,
        ) {
            let head = unasked(SessionId::NONE, OpCode::DeleteContainer);
            self.propose(state, &head, context, &mut batch, |out| {
                out.extend_from_slice(path.as_bytes());
            });
            state.events.push(Event::NodeReaped { path });
        }
        self.finish_batch(state, batch, out);
    }
}
