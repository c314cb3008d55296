//! An entry in a lock queue: the building block of locks and leader election.
//!
//! The queue is a parent znode with ephemeral sequential children. The contender with the lowest
//! sequence number holds the lock. Every other contender watches only its predecessor, so a release
//! wakes one waiter and there is no herd effect. Where the server supports it, a contender reads
//! only an [`Excerpt`] of the queue, so a handover does not take longer in a longer queue.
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

use super::line::Line;
use super::{Fact, Layout, Loss, News, Recipe, Step};
use crate::{ANY_VERSION, Error, Mode, Names, Op, Reply, Request, WatcherId};
use bytes::Bytes;
use std::borrow::Cow;
use wire::{Acl, ErrorCode, Excerpt};

/// One attempt to reach the front of a lock queue.
#[derive(Debug)]
pub struct LockAttempt {
    line: Line,
    /// The znode's data, which identifies this contender to other waiters.
    data: Bytes,
    acl: Vec<Acl>,
    stage: Stage,
    /// This entry's znode, once it is known.
    own: Option<Node>,
    /// The part of the queue that was requested by the listing now in flight.
    listing: Option<Scope>,
    /// Whether the caller cancelled the attempt while it was unknown whether the znode exists.
    is_stopped: bool,
    /// Whether the session may have expired.
    is_doubtful: bool,
    /// Whether the lock has been reported as lost.
    is_lost: bool,
    /// Why the attempt is ending, unless the caller stopped it.
    failure: Option<Loss>,
    /// How many times the parent znode was missing.
    folders: u32,
    /// Why the parent znode could not be created.
    folder_error: Option<Error>,
}

#[derive(Debug)]
struct Node {
    name: String,
    number: i32,
    /// The fencing token: the zxid that created the znode. 0 while it is not known.
    token: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The znode is being created.
    Entering,
    /// The parent is missing. The recipe creates it once the pending read of the children has
    /// returned.
    Homeless,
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
enum Scope {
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
    /// Reads the stat of this entry's znode, with a watch.
    pub(super) const OWN: u32 = 3;
    pub(super) const DELETE: u32 = 4;
    pub(super) const SYNC: u32 = 5;
    /// The first id of the requests that create the parent znode and its ancestors.
    pub(super) const FOLDER: u32 = 6;
}

impl LockAttempt {
    /// An entry in this lock queue. Its znode gets this data and this ACL.
    #[must_use]
    pub fn new(line: Line, data: Bytes, acl: Vec<Acl>) -> LockAttempt {
        LockAttempt {
            line,
            data,
            acl,
            stage: Stage::Entering,
            own: None,
            listing: None,
            is_stopped: false,
            is_doubtful: false,
            is_lost: false,
            failure: None,
            folders: 0,
            folder_error: None,
        }
    }

    /// Creates the znode and lists the children in one round trip. An uncontended lock needs no
    /// further round trip.
    fn enter(&mut self, out: &mut Vec<Step>) {
        self.stage = Stage::Entering;
        let op = Op::create(self.line.path(), &self.data, &self.acl, Mode::EphemeralSequential);
        out.push(Step::Ask(ask::CREATE, Request::Write(op)));
        self.look(out);
    }

    fn look(&mut self, out: &mut Vec<Step>) {
        let scope = match &self.own {
            // A reader needs the whole queue, because any number of readers may separate it from
            // the nearest writer ahead.
            _ if self.line.is_shared() => Scope::All,
            Some(own) => Scope::Before(own.number),
            None if self.stage == Stage::Entering => Scope::Newest,
            None => Scope::All,
        };
        self.list(scope, out);
    }

    fn list(&mut self, scope: Scope, out: &mut Vec<Step>) {
        if self.listing.is_some() {
            return;
        }
        self.listing = Some(scope);
        let path = self.line.folder().to_owned();
        let request = match scope {
            Scope::Newest => Request::Excerpt { path, excerpt: NEWEST },
            Scope::Before(upto) => Request::Excerpt { path, excerpt: Excerpt { upto, count: 2 } },
            Scope::All => Request::Children { path, watch: None },
        };
        out.push(Step::Ask(ask::LIST, request));
    }

    fn created(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<Step>) {
        match outcome {
            Ok(Reply::Created(path, stat)) => self.adopt(&path, stat.czxid, out),
            Err(Error::Refused(ErrorCode::NoNode)) if self.folders < PATH_RETRIES_MAX => {
                match self.folder_error.take() {
                    Some(error) => self.fail(error.into(), out),
                    None => self.stage = Stage::Homeless,
                }
            }
            Err(Error::Unknown) => self.stage = Stage::Searching { is_synced: false },
            Ok(_) => self.fail(Error::BadReply.into(), out),
            Err(error) => self.fail(error.into(), out),
        }
    }

    /// Starts to wait with the znode at `path`, unless the attempt must end.
    fn adopt(&mut self, path: &str, token: i64, out: &mut Vec<Step>) {
        let number = self.line.own_number(path);
        let name = path.rsplit('/').next().unwrap_or_default().to_owned();
        self.own = Some(Node { name, number: number.unwrap_or(0), token });
        self.stage = Stage::Waiting;
        if number.is_none() {
            self.fail(Loss::Exhausted, out);
        } else if self.is_stopped {
            self.leave(out);
        }
    }

    /// Creates the parent znode and its ancestors. Existing znodes are left unchanged.
    fn ensure_path(&mut self, out: &mut Vec<Step>) {
        if self.is_stopped {
            return self.end(News::Left, out);
        }
        self.folders += 1;
        let folder = self.line.folder();
        let ends = folder.match_indices('/').skip(1).map(|(at, _)| at).chain([folder.len()]);
        for (n, end) in (ask::FOLDER..).zip(ends) {
            let mode = match self.line.layout() {
                Layout::Curator if self.folders == 1 => Mode::Container,
                // A persistent znode is also the fallback for servers that have no containers.
                Layout::Curator | Layout::Kazoo => Mode::Persistent,
            };
            let op = Op::create(folder[..end].to_owned(), &Bytes::new(), &self.acl, mode);
            out.push(Step::Ask(n, Request::Write(op)));
        }
        self.enter(out);
    }

    fn listed(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<Step>) {
        let scope = self.listing.take();
        if matches!(self.stage, Stage::Entering | Stage::Holding | Stage::Leaving | Stage::Over) {
            return;
        }
        let (names, omitted) = match outcome {
            Ok(Reply::Children(names)) => (names, 0),
            Ok(Reply::Excerpt(names, omitted)) => (names, omitted),
            Err(Error::Refused(ErrorCode::NoNode)) => (Names::default(), 0),
            Err(Error::ConnectionLost) => return self.look(out),
            Ok(_) => return self.fail(Error::BadReply.into(), out),
            Err(error) => return self.fail(error.into(), out),
        };
        match self.stage {
            Stage::Homeless => self.ensure_path(out),
            Stage::Searching { is_synced: false } => self.sync(out),
            Stage::Searching { is_synced: true } => self.search(&names, out),
            Stage::Waiting if omitted == 0 || self.suffices(&names) => {
                self.compare(&names, omitted, out);
            }
            Stage::Waiting if scope == Some(Scope::Newest) => self.look(out),
            Stage::Waiting => self.list(Scope::All, out),
            Stage::Entering | Stage::Holding | Stage::Leaving | Stage::Over => {}
        }
    }

    fn sync(&self, out: &mut Vec<Step>) {
        out.push(Step::Ask(ask::SYNC, Request::Sync { path: self.line.folder().to_owned() }));
    }

    fn synced(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<Step>) {
        match outcome {
            Ok(_) => {
                self.stage = Stage::Searching { is_synced: true };
                self.look(out);
            }
            // Retry until the `sync` succeeds. A leader without a quorum serves reads but not
            // `sync` requests, and it may still commit the create later.
            Err(Error::ConnectionLost | Error::Refused(ErrorCode::ThrottledOp)) => self.sync(out),
            Err(error) => self.fail(error.into(), out),
        }
    }

    /// Looks for this entry's znode. By now, every request that this session sent on earlier
    /// connections has either been applied or never will be.
    fn search(&mut self, names: &Names, out: &mut Vec<Step>) {
        let Some(name) = names.iter().find(|name| self.line.is_own(name)) else {
            if self.is_stopped {
                return self.end(News::Left, out);
            }
            return self.enter(out);
        };
        self.adopt(&self.line.child(&name), 0, out);
        if self.stage == Stage::Waiting {
            self.watch_own(out);
            self.look(out);
        }
    }

    fn own_path(&self) -> String {
        self.line.child(self.own.as_ref().map_or("", |own| &own.name))
    }

    fn watch_own(&mut self, out: &mut Vec<Step>) {
        let watch = Some(WatcherId(ask::OWN.into()));
        out.push(Step::Ask(ask::OWN, Request::Exists { path: self.own_path(), watch }));
    }

    /// Whether an excerpt shows this entry's position even though the excerpt omits some children.
    /// That is the case if the entry's znode is the first name, or if both the znode and its
    /// predecessor come after the omitted children.
    fn suffices(&self, names: &Names) -> bool {
        let Some(own) = &self.own else { return false };
        let blocks = |name: &str| self.line.rival(name).is_some_and(|number| number < own.number);
        names
            .iter()
            .position(|name| name == own.name)
            .is_some_and(|position| position == 0 || names.iter().skip(1).any(|name| blocks(&name)))
    }

    fn compare(&mut self, names: &Names, omitted: usize, out: &mut Vec<Step>) {
        let Some(own) = &self.own else { return };
        // With a ZooKeeper server, every handover lists the whole queue, so this code makes only
        // one pass over the names. With thousands of waiters, copying or sorting the names would
        // dominate the time.
        let mut ahead = 0;
        let (mut first, mut last) = ((i32::MAX, Cow::default()), (-1, Cow::default()));
        let mut is_there = false;
        for name in names.iter() {
            is_there |= name == own.name;
            let Some(number) = self.line.rival(&name).filter(|number| *number < own.number) else {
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
            return self.lose(Loss::Deleted, out);
        }
        if ahead == 0 {
            return self.hold(out);
        }
        let holder = self.line.child(&first.1);
        let path = self.line.child(&last.1);
        let watch = Some(WatcherId(ask::RIVAL.into()));
        out.push(Step::Ask(ask::RIVAL, Request::GetData { path, watch }));
        out.push(Step::Tell(News::Waiting { ahead: ahead + omitted, holder }));
    }

    fn hold(&mut self, out: &mut Vec<Step>) {
        let Some(Node { token, .. }) = self.own else { return };
        if token == 0 {
            // The connection was lost before the znode's stat arrived.
            self.watch_own(out);
        }
        if token == 0 || self.is_doubtful {
            return self.look(out);
        }
        self.stage = Stage::Holding;
        out.push(Step::Tell(News::Held { path: self.own_path(), token }));
        self.watch_own(out);
    }

    fn lose(&mut self, loss: Loss, out: &mut Vec<Step>) {
        let news = match self.stage {
            Stage::Holding => News::Lost(loss),
            Stage::Leaving => News::Left,
            Stage::Entering
            | Stage::Homeless
            | Stage::Searching { .. }
            | Stage::Waiting
            | Stage::Over => News::Failed(loss),
        };
        self.end(news, out);
    }

    fn fail(&mut self, loss: Loss, out: &mut Vec<Step>) {
        match self.own {
            Some(_) => {
                self.failure.get_or_insert(loss);
                self.leave(out);
            }
            None => self.end(News::Failed(loss), out),
        }
    }

    fn leave(&mut self, out: &mut Vec<Step>) {
        self.is_stopped = true;
        match self.stage {
            Stage::Waiting | Stage::Holding => {
                self.stage = Stage::Leaving;
                self.delete(out);
            }
            // The entry leaves the queue later, once it is known whether its znode was created.
            Stage::Entering | Stage::Homeless | Stage::Searching { .. } => {}
            Stage::Leaving | Stage::Over => {}
        }
    }

    fn delete(&mut self, out: &mut Vec<Step>) {
        let op = Op::Delete { path: self.own_path(), version: ANY_VERSION };
        out.push(Step::Ask(ask::DELETE, Request::Write(op)));
    }

    fn deleted(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<Step>) {
        match outcome {
            // Safe to retry: no other client would recreate this znode.
            Err(Error::Unknown) => self.delete(out),
            Ok(_) | Err(Error::Refused(ErrorCode::NoNode)) => {
                let news = self.failure.take().map_or(News::Left, News::Failed);
                self.end(news, out);
            }
            // The znode was deleted with the session.
            Err(error) if error.ends_session() => self.end(News::Left, out),
            Err(error) => self.end(News::Stuck(error), out),
        }
    }

    fn end(&mut self, news: News, out: &mut Vec<Step>) {
        self.stage = Stage::Over;
        if !(self.is_lost && matches!(news, News::Lost(_))) {
            out.push(Step::Tell(news));
        }
        out.push(Step::Over);
    }
}

impl Recipe for LockAttempt {
    fn handle(&mut self, fact: Fact, out: &mut Vec<Step>) {
        match fact {
            Fact::Begun => self.enter(out),
            Fact::Answered(ask::CREATE, outcome) => self.created(outcome, out),
            Fact::Answered(ask::LIST, outcome) => self.listed(outcome, out),
            Fact::Answered(ask::SYNC, outcome) if self.stage != Stage::Over => {
                self.synced(outcome, out);
            }
            Fact::Answered(ask::DELETE, outcome) => self.deleted(outcome, out),
            Fact::Answered(ask::RIVAL, outcome) if self.stage == Stage::Waiting => match outcome {
                Ok(_) => {}
                Err(Error::Refused(ErrorCode::NoNode) | Error::ConnectionLost) => self.look(out),
                Err(error) => self.fail(error.into(), out),
            },
            Fact::Answered(ask::OWN, outcome) => match (outcome, &mut self.own) {
                (Ok(Reply::Exists(Some(stat))), Some(own)) => own.token = stat.czxid,
                (Ok(Reply::Exists(None)), _) if self.stage == Stage::Holding => {
                    self.lose(Loss::Deleted, out);
                }
                (Err(Error::ConnectionLost), _) if self.stage == Stage::Holding => {
                    self.watch_own(out);
                }
                _ => {}
            },
            Fact::Answered(ask::FOLDER.., Err(error)) => {
                let is_there = error == Error::Refused(ErrorCode::NodeExists);
                let has_no_containers = error == Error::Refused(ErrorCode::Unimplemented);
                // An unknown outcome can be ignored: if the parent was not created, creating the
                // child will fail.
                let is_unknown = error == Error::Unknown;
                if !is_there && !has_no_containers && !is_unknown {
                    self.folder_error.get_or_insert(error);
                }
            }
            Fact::Answered(..) => {}
            Fact::Changed(ask::OWN) if self.stage == Stage::Holding => self.watch_own(out),
            Fact::Changed(_) if self.stage == Stage::Waiting => self.look(out),
            Fact::Changed(_) | Fact::Event(..) | Fact::Disconnected | Fact::Connected(_) => {}
            Fact::Doubtful => {
                self.is_doubtful = true;
                if self.stage == Stage::Holding && !std::mem::replace(&mut self.is_lost, true) {
                    out.push(Step::Tell(News::Lost(Loss::Doubtful)));
                }
            }
            Fact::Certain => self.is_doubtful = false,
            Fact::Ended(error) => self.lose(error.into(), out),
            Fact::Stopped => self.leave(out),
        }
    }
}

/// How many times the parent znode is recreated. Retries are needed because the parent can be
/// deleted whenever it is empty.
const PATH_RETRIES_MAX: u32 = 10;

/// The excerpt that is listed directly after the create: the newest contenders. If so many others
/// have arrived since the create that the excerpt does not suffice, the listing is repeated.
const NEWEST: Excerpt = Excerpt { upto: i32::MAX, count: 16 };
