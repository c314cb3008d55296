//! A queue of engine outputs for the service. A delivery waits in it until its record is durable on
//! this server's disk or the member may run ahead, and later outputs wait behind the delivery.

use super::Member;
use crate::shared::SharedTreeAccess;
use base::{Lsn, Time, WallTime, Zxid};
use broadcast::{ItemBytes, RequestTag};
use bytes::Bytes;
use keeper::ApplyContext;
use trace::{EnsembleEvent, Event, OperatorNotice};
use tree::{CONFIG_PATH, Tree};

/// An engine output for the service, queued in order. A delivery waits until its record is durable,
/// and all later outputs wait with it. Otherwise the service would see events before the changes
/// that caused them.
#[derive(Debug)]
pub(super) enum QueuedEngineOutput {
    Delivery {
        at: Zxid,
        /// The context of the proposal, if this member's service proposed this entry.
        context: Option<RequestTag>,
        item: ItemBytes,
        after: Lsn,
    },
    /// A message from the primary's service.
    Message(Bytes),
    Read {
        context: RequestTag,
        at_least: Zxid,
    },
    BecomePrimary {
        last: Zxid,
    },
    BecomeReplica,
    /// The current configuration, which the tree exposes to clients. This variant is only for a
    /// configuration that did not arrive in a delivered entry. Such a configuration either was set
    /// before the log began, or arrived in a state transfer.
    Configuration {
        version: Zxid,
        text: String,
    },
}

impl QueuedEngineOutput {
    pub(super) fn required_lsn(&self) -> Lsn {
        match self {
            QueuedEngineOutput::Delivery { after, .. } => *after,
            QueuedEngineOutput::Message(_)
            | QueuedEngineOutput::Read { .. }
            | QueuedEngineOutput::BecomePrimary { .. }
            | QueuedEngineOutput::Configuration { .. }
            | QueuedEngineOutput::BecomeReplica => Lsn::ZERO,
        }
    }
}

impl<S: SharedTreeAccess> Member<S> {
    /// Passes the service every queued output that need not wait. Only a limited number of
    /// transactions is applied per acquisition of the tree lock, so that readers are not starved.
    pub(super) fn release_gated_outputs(&mut self, now: Time) {
        while self
            .gated
            .front()
            .is_some_and(|gated| gated.required_lsn() <= self.applicable_lsn(now))
        {
            if self.keeper.diverged_at().is_some() {
                return self.gated.clear();
            }
            if self.transfer.has_discarded {
                return;
            }
            self.release_gated_batch(now);
            if let Some(zxid) = self.keeper.diverged_at() {
                self.leave_after_divergence(now, zxid);
            }
        }
    }

    /// Handles the engine's report that its committed entries differ from the ensemble's.
    pub(super) fn history_diverged(&mut self, now: Time, zxid: Zxid) {
        if self.keeper.diverged_at().is_some() {
            return;
        }
        let Member { shared, keeper, follow_up: submissions, outgoing, .. } = self;
        shared.write(|tree, watches, clients| {
            keeper.stop_as_diverged(
                &mut ApplyContext { tree, watches, clients, submissions, outgoing, now },
                zxid,
            );
        });
        self.leave_after_divergence(now, zxid);
    }

    /// Takes this member out of the ensemble because its tree has diverged. The effect is the same
    /// as after a disk failure. The member must neither lead nor send its tree to other members.
    fn leave_after_divergence(&mut self, now: Time, zxid: Zxid) {
        self.events.push(Event::Ensemble(EnsembleEvent::Notice(OperatorNotice::Diverged { zxid })));
        self.is_tree_committed = false;
        self.stop_writing(now);
    }

    fn release_gated_batch(&mut self, now: Time) {
        let applicable = self.applicable_lsn(now);
        let Member { shared, keeper, gated, follow_up, outgoing, is_tree_committed, .. } = self;
        let (engine, engine_out) = (&mut self.engine, &mut self.engine_out);
        let (wall, path) = (self.wall, self.write_path);
        let mut applied = None;
        shared.write(|tree, watches, clients| {
            path.begin_batch(keeper, &**engine, tree);
            let submissions = follow_up;
            let context = &mut ApplyContext { tree, watches, clients, submissions, outgoing, now };
            for _ in 0..APPLIED_PER_SECTION_MAX {
                let Some(next) = gated.pop_front_if(|gated| gated.required_lsn() <= applicable)
                else {
                    break;
                };
                match next {
                    QueuedEngineOutput::BecomePrimary { .. }
                    | QueuedEngineOutput::BecomeReplica
                        if !path.verify_tree(keeper, context) => {}
                    QueuedEngineOutput::Delivery { at, context: tag, item, .. } => {
                        applied = path.deliver(keeper, &mut **engine, context, (at, tag, &item));
                    }
                    QueuedEngineOutput::Message(message) => {
                        keeper.handle_primary_message(context, &message)
                    }
                    QueuedEngineOutput::Read { context: tag, at_least } => {
                        keeper.handle_read_index(context, tag, at_least);
                    }
                    QueuedEngineOutput::BecomePrimary { last } => {
                        applied = path.become_primary(keeper, &**engine, context, last);
                        *is_tree_committed = true;
                    }
                    QueuedEngineOutput::Configuration { version, text } => {
                        if path.view_replaces_tree_config(&**engine, context.tree, (version, &text))
                        {
                            write_config_to_tree(context.tree, version, text.as_bytes(), wall);
                        }
                    }
                    QueuedEngineOutput::BecomeReplica => {
                        keeper.become_replica(context.tree, now);
                        *is_tree_committed = true;
                    }
                }
                if let Some((_, members)) = keeper.take_reconfigured() {
                    engine.reconfigured(&members);
                }
                if keeper.diverged_at().is_some() {
                    break;
                }
            }
        });
        if let Some(at) = applied {
            engine.applied(now, at, engine_out);
            if keeper.settings_need_review() {
                self.review_settings(now);
            }
        }
    }
}

/// Writes the configuration into this member's tree, unless an entry has already put it there.
fn write_config_to_tree(tree: &mut Tree, version: Zxid, text: &[u8], wall: WallTime) {
    let shown = tree.find(CONFIG_PATH).and_then(|node| tree.data(node));
    if shown != Some(text) {
        tree.init_config(text, version, wall);
    }
}

/// The maximum number of transactions applied while readers wait.
const APPLIED_PER_SECTION_MAX: usize = 256;
