//! How an attempt ends: it releases or loses the lock, and deletes its znode.

use super::super::exactly_once::unwrap_multi_error;
use super::super::{LossReason, RecipeOutput, RecipeUpdate};
use super::{AttemptStage, LockAttempt, ask, atomic_request};
use crate::{ANY_VERSION, Error, MultiWriteOp, Reply, Request};
use wire::ErrorCode;

impl LockAttempt {
    pub(super) fn end_with_loss(&mut self, loss: LossReason, out: &mut Vec<RecipeOutput>) {
        let update = match self.stage {
            AttemptStage::Holding => RecipeUpdate::Lost(loss),
            AttemptStage::Leaving => return self.end_leaving(out),
            AttemptStage::Entering
            | AttemptStage::ParentMissing
            | AttemptStage::Searching { .. }
            | AttemptStage::Waiting
            | AttemptStage::Over => RecipeUpdate::Failed(loss),
        };
        self.end(update, out);
    }

    /// Another client has deleted one of this entry's znodes. The others would block the queue.
    pub(super) fn end_after_deletion(&mut self, out: &mut Vec<RecipeOutput>) {
        if self.own.as_ref().is_none_or(|own| own.remaining.len() == 1) {
            return self.end_with_loss(LossReason::Deleted, out);
        }
        if self.stage == AttemptStage::Holding && !self.is_lost {
            self.is_lost = true;
            out.push(RecipeOutput::Tell(RecipeUpdate::Lost(LossReason::Deleted)));
        }
        self.clean_up_and_fail(LossReason::Deleted, out);
    }

    pub(super) fn clean_up_and_fail(&mut self, loss: LossReason, out: &mut Vec<RecipeOutput>) {
        match self.own {
            Some(_) => {
                self.failure.get_or_insert(loss);
                self.leave(out);
            }
            None => self.end(RecipeUpdate::Failed(loss), out),
        }
    }

    pub(super) fn leave(&mut self, out: &mut Vec<RecipeOutput>) {
        self.is_stopped = true;
        match self.stage {
            AttemptStage::Waiting | AttemptStage::Holding => {
                self.stage = AttemptStage::Leaving;
                self.delete_own_znode(out);
            }
            // The entry leaves the queue later, once it is known whether its znode was created.
            AttemptStage::Entering
            | AttemptStage::ParentMissing
            | AttemptStage::Searching { .. } => {}
            AttemptStage::Leaving | AttemptStage::Over => {}
        }
    }

    fn delete_own_znode(&mut self, out: &mut Vec<RecipeOutput>) {
        let names = self.own.as_ref().map_or(&[][..], |own| &own.remaining);
        match names {
            [] => self.end_leaving(out),
            // A name without the unique prefix may belong to another entry by now, if the parent
            // was recreated. It is certainly this entry's only while a name with the prefix exists.
            [name] if !self.entry.is_own(name) => {
                let request = Request::Exists { path: self.entry.child(name), watch: None };
                out.push(RecipeOutput::Ask(ask::DELETE, request));
            }
            [..] => self.send_deletes(out),
        }
    }

    fn send_deletes(&self, out: &mut Vec<RecipeOutput>) {
        let names = self.own.as_ref().map_or(&[][..], |own| &own.remaining);
        let delete = |name: &String| MultiWriteOp::Delete {
            path: self.entry.child(name),
            version: ANY_VERSION,
        };
        out.push(RecipeOutput::Ask(
            ask::DELETE,
            atomic_request(names.iter().map(delete).collect()),
        ));
    }

    pub(super) fn on_deleted(
        &mut self,
        outcome: Result<Reply, Error>,
        out: &mut Vec<RecipeOutput>,
    ) {
        match outcome {
            // Safe to retry: no other client would recreate this znode.
            Err(Error::Unknown | Error::ConnectionLost) => self.delete_own_znode(out),
            Ok(Reply::Exists(Some(stat))) if Some(stat.ephemeral_owner) == self.session => {
                self.send_deletes(out);
            }
            Ok(_) | Err(Error::Refused(ErrorCode::NoNode)) => self.end_leaving(out),
            Err(Error::MultiRefused { index, code })
                if code == ErrorCode::NoNode.number()
                    && let Some(own) = &mut self.own
                    && index < own.remaining.len() =>
            {
                own.remaining.remove(index);
                self.delete_own_znode(out);
            }
            // The znode was deleted with the session.
            Err(error) if error.ends_session() => self.end_leaving(out),
            Err(error) => self.end(RecipeUpdate::Stuck(unwrap_multi_error(error)), out),
        }
    }

    /// Ends the attempt once its znodes are gone.
    fn end_leaving(&mut self, out: &mut Vec<RecipeOutput>) {
        let update = match self.failure.take() {
            Some(loss) if self.is_lost => RecipeUpdate::Lost(loss),
            Some(loss) => RecipeUpdate::Failed(loss),
            None => RecipeUpdate::Left,
        };
        self.end(update, out);
    }

    pub(super) fn end(&mut self, update: RecipeUpdate, out: &mut Vec<RecipeOutput>) {
        self.stage = AttemptStage::Over;
        if !(self.is_lost && matches!(update, RecipeUpdate::Lost(_))) {
            out.push(RecipeOutput::Tell(update));
        }
        out.push(RecipeOutput::Over);
    }
}
