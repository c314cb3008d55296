//! What an engine promises whose order holds the requests of all members: see [`Order::Requests`].
//!
//! [`Order::Requests`]: broadcast::Order::Requests

use super::{Proposer, Queued};
use crate::engines::host::{Host, Scene};
use crate::engines::judge::{Step, violated};
use base::Zxid;
use broadcast::{Context, Output};

impl<E> Host<E> {
    /// Checks the request `id`, which is delivered. A member gets its own ones back with their marks, in
    /// its own order. Only those from before it lost its quorum may come without.
    pub(super) fn match_request<S>(
        &mut self,
        at: Zxid,
        context: Option<Context>,
        id: Option<u64>,
        scene: &mut Scene<'_, S>,
    ) -> Step {
        let node = self.node.0;
        let Some(id) = id else {
            return violated("only what was proposed is delivered", format!("node {node}: {at}"));
        };
        let oldest = self.service.outstanding.keys().next().copied();
        let is_outstanding = self.service.outstanding.remove(&id).is_some();
        let has_lapsed = self.service.lapsed.remove(&id).is_some();
        let is_right = match context {
            Some(Context(mark)) => mark == id && (has_lapsed || oldest == Some(id)),
            None => !is_outstanding,
        };
        if !is_right {
            let evidence = format!("node {node}: {id} at {at} has {context:?}, next is {oldest:?}");
            return violated("a member gets its requests back marked and in order", evidence);
        }
        scene.judge.settled(id, Some(at))
    }

    /// A new view has begun: what this member has proposed and not got back is void.
    pub(super) fn void_requests<S>(&mut self, scene: &mut Scene<'_, S>) -> Step {
        let void = std::mem::take(&mut self.service.outstanding);
        void.into_keys().try_for_each(|id| scene.judge.settled(id, None))
    }

    /// This member proposes from now on, unless the engine has begun a later view already.
    pub(super) fn take_part<S>(&mut self, last: Zxid, scene: &mut Scene<'_, S>) -> Step {
        if self.state.last < last {
            let evidence = format!("node {} has {}, not {last}", self.node.0, self.state.last);
            return violated("a view begins behind all that it has delivered", evidence);
        }
        let is_view = |queued: &Queued| matches!(queued, Queued::Output(Output::View(_), _));
        let refused = self.service.queue.iter().any(is_view);
        self.service.proposer = Some(Proposer { last, work: self.state.work, refused });
        scene.judge.shown(self.node, self.state.chain)
    }
}
