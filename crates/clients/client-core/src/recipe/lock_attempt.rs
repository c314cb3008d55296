//! An entry in a lock queue: the building block of locks and leader election.
//!
//! The queue is a parent znode with ephemeral sequential children. The contender with the lowest
//! sequence number holds the lock. Every other contender watches only its predecessor, so a release
//! wakes one waiter and there is no herd effect. Where the server supports it, a contender reads
//! only an excerpt of the queue, so a handover does not take longer in a longer queue.
//!
//! ```text
//! Entering -> Waiting -> Holding -> Leaving
//!    |  ^
//!    v  |  the connection was lost, and the outcome of the create is unknown
//! Searching
//! ```
//!
//! Guarantees:
//! - Two entries of one queue never hold the lock at the same time, provided that each caller stops
//!   using the lock when it is reported as lost.
//! - A cancelled attempt never leaves a znode behind. If the outcome of the create is unknown, the
//!   recipe searches for the znode by its unique name.
//! - A holder loses the lock if another client deletes its znode or one of the companions.

mod entering;
mod leaving;

use super::lock_queue::{ENTRY_ZNODES_MAX, LockQueueEntry};
use super::{LossReason, Recipe, RecipeInput, RecipeOutput, RecipeUpdate};
use crate::{ChildNames, Error, MultiWriteOp, Reply, Request, WatcherId};
use bytes::Bytes;
use std::borrow::Cow;
use wire::{Acl, ErrorCode, LockQueueFilter};

/// One attempt to reach the front of a lock queue.
#[derive(Debug)]
pub struct LockAttempt {
    entry: LockQueueEntry,
    /// The znode's data, which identifies this contender to other waiters.
    data: Bytes,
    acl: Vec<Acl>,
    stage: AttemptStage,
    /// The session's id, once it has connected.
    session: Option<i64>,
    /// This entry's znode, once it is known.
    own: Option<OwnLockZnode>,
    /// The znodes that a create with an unknown outcome may have left, and that are yet to check.
    orphans: Vec<String>,
    /// The part of the queue that was requested by the listing now in flight.
    listing: Option<ListingScope>,
    /// Whether the caller cancelled the attempt while it was unknown whether the znode exists.
    is_stopped: bool,
    /// Whether the session may have expired.
    is_session_in_doubt: bool,
    /// Whether the lock has been reported as lost.
    is_lost: bool,
    /// Why the attempt is ending, unless the caller stopped it.
    failure: Option<LossReason>,
    /// How many times the parent znode was missing.
    parent_missing_count: u32,
    /// Why the parent znode could not be created.
    parent_error: Option<Error>,
}

#[derive(Debug)]
struct OwnLockZnode {
    name: String,
    number: i32,
    /// The fencing token: the zxid that created the znode. 0 while it is not known.
    token: i64,
    /// The names of this znode and its companions, without those that are known to be deleted.
    remaining: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptStage {
    /// The znode is being created.
    Entering,
    /// The parent is missing. The recipe creates it once the pending read of the children has
    /// returned.
    ParentMissing,
    /// The outcome of the create is unknown. To find out, the recipe must list the children after a
    /// successful `sync` request.
    Searching {
        is_synced: bool,
    },
    Waiting,
    Holding,
    Leaving,
    Over,
}

/// The part of the queue that a listing requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ListingScope {
    /// The end of the queue, which usually has the znode that was just created.
    Newest,
    /// The znode with this sequence number, and its predecessor.
    Before(i32),
    All,
}

/// The request ids. At most one request with each id is in flight.
mod ask {
    pub(super) const CREATE: u32 = 0;
    pub(super) const LIST: u32 = 1;
    /// Reads the predecessor's znode, with a watch.
    pub(super) const RIVAL: u32 = 2;
    pub(super) const DELETE: u32 = 3;
    pub(super) const SYNC: u32 = 4;
    /// Reads the stat of this entry's znode, with a watch. The next ids do that for its companions.
    pub(super) const OWN: u32 = 5;
    /// The first id of the requests that create the parent znode and its ancestors.
    pub(super) const CREATE_PARENT: u32 = OWN + super::ENTRY_ZNODES_MAX as u32;
}

impl LockAttempt {
    /// An entry in this lock queue. Its znode gets this data and this ACL.
    #[must_use]
    pub fn new(entry: LockQueueEntry, data: Bytes, acl: Vec<Acl>) -> LockAttempt {
        LockAttempt {
            entry,
            data,
            acl,
            stage: AttemptStage::Entering,
            session: None,
            own: None,
            orphans: Vec::new(),
            listing: None,
            is_stopped: false,
            is_session_in_doubt: false,
            is_lost: false,
            failure: None,
            parent_missing_count: 0,
            parent_error: None,
        }
    }

    fn list_relevant_children(&mut self, out: &mut Vec<RecipeOutput>) {
        let scope = match &self.own {
            // A reader needs the whole queue, because any number of readers may separate it from
            // the nearest writer ahead.
            _ if self.entry.is_shared() => ListingScope::All,
            Some(own) => ListingScope::Before(own.number),
            None if self.stage == AttemptStage::Entering => ListingScope::Newest,
            None => ListingScope::All,
        };
        self.send_listing(scope, out);
    }

    fn send_listing(&mut self, scope: ListingScope, out: &mut Vec<RecipeOutput>) {
        if self.listing.is_some() {
            return;
        }
        self.listing = Some(scope);
        let path = self.entry.parent().to_owned();
        let request = match scope {
            ListingScope::Newest => Request::Excerpt { path, excerpt: NEWEST_EXCERPT },
            ListingScope::Before(upto) => {
                // This entry's znode, and all znodes of its predecessor.
                let count = 1 + ENTRY_ZNODES_MAX;
                Request::Excerpt { path, excerpt: LockQueueFilter { upto, count } }
            }
            ListingScope::All => Request::Children { path, watch: None },
        };
        out.push(RecipeOutput::Ask(ask::LIST, request));
    }

    fn on_listed(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<RecipeOutput>) {
        let scope = self.listing.take();
        if matches!(
            self.stage,
            AttemptStage::Entering
                | AttemptStage::Holding
                | AttemptStage::Leaving
                | AttemptStage::Over
        ) {
            return;
        }
        let (names, omitted) = match outcome {
            Ok(Reply::Children(names)) => (names, 0),
            Ok(Reply::Excerpt(names, omitted)) => (names, omitted),
            Err(Error::Refused(ErrorCode::NoNode)) => (ChildNames::default(), 0),
            Err(Error::ConnectionLost) => return self.list_relevant_children(out),
            Ok(_) => return self.clean_up_and_fail(Error::BadReply.into(), out),
            Err(error) => return self.clean_up_and_fail(error.into(), out),
        };
        match self.stage {
            AttemptStage::ParentMissing => self.ensure_path(out),
            AttemptStage::Searching { is_synced: false } => self.send_sync(out),
            AttemptStage::Searching { is_synced: true } => self.find_own_znode(&names, out),
            AttemptStage::Waiting if omitted == 0 || self.is_excerpt_sufficient(&names) => {
                self.check_queue_position(&names, omitted, out);
            }
            AttemptStage::Waiting if scope == Some(ListingScope::Newest) => {
                self.list_relevant_children(out)
            }
            AttemptStage::Waiting => self.send_listing(ListingScope::All, out),
            AttemptStage::Entering
            | AttemptStage::Holding
            | AttemptStage::Leaving
            | AttemptStage::Over => {}
        }
    }

    fn own_path(&self) -> String {
        self.entry.child(self.own.as_ref().map_or("", |own| &own.name))
    }

    /// Watches the znode or the companion that has this request id.
    fn watch_own(&self, id: u32, out: &mut Vec<RecipeOutput>) {
        let Some(own) = &self.own else { return };
        let Some(name) = own.remaining.get((id - ask::OWN) as usize) else { return };
        let (path, watch) = (self.entry.child(name), Some(WatcherId(id.into())));
        out.push(RecipeOutput::Ask(id, Request::Exists { path, watch }));
    }

    fn on_own_stat(&mut self, id: u32, outcome: Result<Reply, Error>, out: &mut Vec<RecipeOutput>) {
        let is_holding = self.stage == AttemptStage::Holding;
        match (outcome, &mut self.own) {
            (Ok(Reply::Exists(Some(stat))), Some(own)) if id == ask::OWN => own.token = stat.czxid,
            (Ok(Reply::Exists(None)), _) if is_holding => self.end_after_deletion(out),
            (Err(Error::ConnectionLost), _) if is_holding => self.watch_own(id, out),
            _ => {}
        }
    }

    /// Whether an excerpt shows this entry's position even though the excerpt omits some children.
    /// That is the case if the entry's znode is the first name, or if both the znode and its
    /// predecessor come after the omitted children.
    fn is_excerpt_sufficient(&self, names: &ChildNames) -> bool {
        let Some(own) = &self.own else { return false };
        let blocks = |name: &str| {
            self.entry.conflicting_sequence(name).is_some_and(|number| number < own.number)
        };
        names
            .iter()
            .position(|name| name == own.name)
            .is_some_and(|position| position == 0 || names.iter().skip(1).any(|name| blocks(&name)))
    }

    fn check_queue_position(
        &mut self,
        names: &ChildNames,
        omitted: usize,
        out: &mut Vec<RecipeOutput>,
    ) {
        let Some(own) = &self.own else { return };
        // With a ZooKeeper server, every handover lists the whole queue, so this code makes only
        // one pass over the names. With thousands of waiters, copying or sorting the names would
        // dominate the time.
        let mut ahead = 0;
        let (mut first, mut last) = ((i32::MAX, Cow::default()), (-1, Cow::default()));
        let mut is_there = false;
        for name in names.iter() {
            is_there |= name == own.name;
            let Some(number) =
                self.entry.conflicting_sequence(&name).filter(|number| *number < own.number)
            else {
                continue;
            };
            ahead += 1;
            if number < first.0 {
                first = (number, name.clone());
            }
            if number > last.0 {
                last = (number, name);
            }
        }
        if !is_there {
            return self.end_after_deletion(out);
        }
        if ahead == 0 {
            return self.become_holder(out);
        }
        let holder = self.entry.child(&first.1);
        let path = self.entry.child(&last.1);
        let watch = Some(WatcherId(ask::RIVAL.into()));
        out.push(RecipeOutput::Ask(ask::RIVAL, Request::GetData { path, watch }));
        out.push(RecipeOutput::Tell(RecipeUpdate::Waiting { ahead: ahead + omitted, holder }));
    }

    fn become_holder(&mut self, out: &mut Vec<RecipeOutput>) {
        let Some(OwnLockZnode { token, .. }) = self.own else { return };
        if token == 0 {
            // The connection was lost before the znode's stat arrived, or the server is a ZooKeeper
            // that sends no stats in the response to a multi.
            self.watch_own(ask::OWN, out);
        }
        if token == 0 || self.is_session_in_doubt {
            return self.list_relevant_children(out);
        }
        self.stage = AttemptStage::Holding;
        out.push(RecipeOutput::Tell(RecipeUpdate::Held { path: self.own_path(), token }));
        for id in ask::OWN..ask::CREATE_PARENT {
            self.watch_own(id, out);
        }
    }
}

impl Recipe for LockAttempt {
    fn handle(&mut self, input: RecipeInput, out: &mut Vec<RecipeOutput>) {
        match input {
            RecipeInput::Begun => self.create_and_list(out),
            RecipeInput::Answered(ask::CREATE, outcome) => self.on_created(outcome, out),
            RecipeInput::Answered(ask::LIST, outcome) => self.on_listed(outcome, out),
            RecipeInput::Answered(ask::SYNC, outcome) if self.stage != AttemptStage::Over => {
                self.on_synced(outcome, out);
            }
            RecipeInput::Answered(ask::DELETE, outcome) if !self.orphans.is_empty() => {
                self.on_orphan(outcome, out);
            }
            RecipeInput::Answered(ask::DELETE, outcome) => self.on_deleted(outcome, out),
            RecipeInput::Answered(ask::RIVAL, outcome) if self.stage == AttemptStage::Waiting => {
                match outcome {
                    Ok(_) => {}
                    Err(Error::Refused(ErrorCode::NoNode) | Error::ConnectionLost) => {
                        self.list_relevant_children(out)
                    }
                    Err(error) => self.clean_up_and_fail(error.into(), out),
                }
            }
            RecipeInput::Answered(id @ ask::OWN..ask::CREATE_PARENT, outcome) => {
                self.on_own_stat(id, outcome, out);
            }
            RecipeInput::Answered(ask::CREATE_PARENT.., Err(error)) => {
                let is_there = error == Error::Refused(ErrorCode::NodeExists);
                let has_no_containers = error == Error::Refused(ErrorCode::Unimplemented);
                // An unknown outcome can be ignored: if the parent was not created, creating the
                // child will fail.
                let is_unknown = error == Error::Unknown;
                if !is_there && !has_no_containers && !is_unknown {
                    self.parent_error.get_or_insert(error);
                }
            }
            RecipeInput::Answered(..) => {}
            RecipeInput::Changed(id @ ask::OWN..) if self.stage == AttemptStage::Holding => {
                self.watch_own(id, out)
            }
            RecipeInput::Changed(_) if self.stage == AttemptStage::Waiting => {
                self.list_relevant_children(out)
            }
            RecipeInput::Changed(_) | RecipeInput::Event(..) | RecipeInput::Disconnected => {}
            RecipeInput::Connected(session) => self.session = Some(session),
            RecipeInput::Doubtful => {
                self.is_session_in_doubt = true;
                if self.stage == AttemptStage::Holding
                    && !std::mem::replace(&mut self.is_lost, true)
                {
                    out.push(RecipeOutput::Tell(RecipeUpdate::Lost(LossReason::Doubtful)));
                }
            }
            RecipeInput::Certain => self.is_session_in_doubt = false,
            RecipeInput::Ended(error) => self.end_with_loss(error.into(), out),
            RecipeInput::Stopped => self.leave(out),
        }
    }
}

/// One request for these writes, which is a multi only if there are several.
fn atomic_request(mut ops: Vec<MultiWriteOp>) -> Request {
    if ops.len() == 1 { Request::Write(ops.remove(0)) } else { Request::Multi(ops) }
}

/// The excerpt that is listed directly after the create: the newest contenders. If so many others
/// have arrived since the create that the excerpt does not suffice, the listing is repeated.
const NEWEST_EXCERPT: LockQueueFilter = LockQueueFilter { upto: i32::MAX, count: 16 };
