//! Replays the commit order once, and compares the frames of every connection with it.
//!
//! Each connection is tracked by a `Lane`, which has one cursor into the requests sent and one into
//! the frames received. At every zxid a lane must contain, in this order: the events that its
//! watches trigger, the reply if the transaction is its own write, and the replies to reads that
//! ran at this zxid.

use crate::counts::Counts;
use crate::errors::{
    EPHEMERAL_ON_LOCAL_SESSION, NOT_READ_ONLY, SESSION_EXPIRED, SESSION_MOVED, SYSTEM_ERROR,
    UNIMPLEMENTED, error_of,
};
use crate::model::{Change, Model, ModelConfig, permits, split};
use crate::reads::Reader;
use crate::record::{
    Body, Commit, Connection, Fate, Frame, History, Op, Request, Violation, Work, perms,
};
use crate::watches::Watches;
use crate::writes::{Context, Outcome};
use std::collections::BTreeMap;

/// Checks a history that starts with an empty tree.
///
/// # Errors
/// The first violation in zxid order.
pub fn judge(history: &History, config: ModelConfig) -> Result<Counts, Violation> {
    let mut judge = HistoryChecker::new(history, config)?;
    judge.step(0, None)?;
    for commit in &history.commits {
        judge.step(commit.zxid, Some(commit))?;
    }
    judge.end()?;
    Ok(judge.counts)
}

struct HistoryChecker<'a> {
    history: &'a History,
    model: Model,
    lanes: Vec<Lane<'a>>,
    /// The lane and the index of the request of every write, by session and xid.
    asked: BTreeMap<(i64, i32), (usize, usize)>,
    next_tree: usize,
    /// The zxid of the last transaction that was replayed.
    last: i64,
    /// The last sequence number given under each parent. The key is the parent's path and its
    /// czxid, since a parent that is deleted and created again starts over.
    numbers: BTreeMap<(String, i64), i32>,
    /// The xid of each session's last committed write, to check that writes commit in the order in
    /// which the client sent them.
    done: BTreeMap<i64, i32>,
    /// Every session that was ever opened, with the zxid that opened it. No id may be used twice.
    sessions: BTreeMap<i64, i64>,
    counts: Counts,
}

struct Lane<'a> {
    index: usize,
    connection: &'a Connection,
    next_request: usize,
    next_frame: usize,
    watches: Watches,
    /// Whether all frames of a broken connection have been consumed, so no more are expected.
    over: bool,
}

/// The effect of one transaction that clients can observe.
struct Effect {
    changes: Vec<Change>,
    /// If a client requested the transaction: the lane, the index of the request in it, and the
    /// model's reply.
    answer: Option<(usize, usize, Outcome)>,
}

impl<'a> HistoryChecker<'a> {
    fn new(history: &'a History, config: ModelConfig) -> Result<HistoryChecker<'a>, Violation> {
        let mut asked = BTreeMap::new();
        for (lane, connection) in history.connections.iter().enumerate() {
            for (index, request) in connection.requests.iter().enumerate() {
                let key = (connection.session, request.xid);
                if request.op.is_write() && asked.insert(key, (lane, index)).is_some() {
                    let what = format!("two writes have session and xid {key:x?}");
                    return Err(Violation::new("history", what));
                }
            }
        }
        let lane = |(index, connection)| Lane {
            index,
            connection,
            next_request: 0,
            next_frame: 0,
            watches: Watches::default(),
            over: false,
        };
        Ok(HistoryChecker {
            history,
            model: Model {
                configuration: history.configuration.clone(),
                edits: history.edits.clone(),
                ..Model::new(config)
            },
            lanes: history.connections.iter().enumerate().map(lane).collect(),
            asked,
            next_tree: 0,
            last: 0,
            numbers: BTreeMap::new(),
            done: BTreeMap::new(),
            sessions: BTreeMap::new(),
            counts: Counts::default(),
        })
    }

    /// Replays one transaction, or none at the start, and checks what was observed at its zxid.
    fn step(&mut self, zxid: i64, commit: Option<&Commit>) -> Result<(), Violation> {
        let effect = match commit {
            Some(commit) => self.take(commit)?,
            None => Effect { changes: Vec::new(), answer: None },
        };
        let HistoryChecker { lanes, model, counts, .. } = self;
        for lane in lanes.iter_mut().filter(|lane| !lane.over) {
            lane.step(zxid, &effect, model, counts)?;
        }
        if let Some((lane, request, _)) = effect.answer {
            // The write took effect although its client never got the reply.
            counts.unknown_done += u64::from(lanes[lane].next_request <= request);
        }
        let trees = &self.history.trees;
        while let Some(tree) = trees.get(self.next_tree).filter(|tree| tree.zxid <= zxid) {
            self.next_tree += 1;
            self.counts.trees += 1;
            if let Some(difference) = self.model.difference(tree) {
                let what = format!("tree {:#x} differs from the model: {difference}", tree.zxid);
                return Err(Violation::new("state", what));
            }
        }
        Ok(())
    }

    /// Applies a transaction to the model.
    fn take(&mut self, commit: &Commit) -> Result<Effect, Violation> {
        let Commit { zxid, session, .. } = *commit;
        let leads = commit.work == Work::Lead;
        if !(if leads { zxid > self.last && zxid as u32 == 0 } else { zxid == self.last + 1 }) {
            let what = format!("{zxid:#x} comes directly after {:#x}", self.last);
            return Err(Violation::new("order.gap", what));
        }
        self.last = zxid;
        self.counts.commits += u64::from(!leads);
        let mut changes = Vec::new();
        let mut answer = None;
        match &commit.work {
            Work::Open { timeout_ms } => {
                if self.sessions.insert(session, zxid).is_some() {
                    let what = format!("session {session:#x} was opened twice");
                    return Err(Violation::new("session.id", what));
                }
                self.model.sessions.insert(session, *timeout_ms);
                self.model.opened.insert(session);
            }
            Work::Renew { timeout_ms } => {
                let Some(known) = self.model.sessions.get_mut(&session) else {
                    let what = format!("session {session:#x} was renewed, but is not open");
                    return Err(Violation::new("session.renewed", what));
                };
                *known = *timeout_ms;
            }
            Work::Expire => {
                if !self.model.sessions.contains_key(&session) {
                    let what = format!("session {session:#x} expired, but is not open");
                    return Err(Violation::new("session.expiry", what));
                }
                self.counts.expired += 1;
                self.model.close(session, zxid, &mut changes);
            }
            Work::Reap { path } => {
                self.counts.reaped += 1;
                let reaped = self.model.reap(path, zxid, &mut changes);
                reaped.map_err(|why| Violation::new("reap", format!("at {zxid:#x}: {why}")))?;
            }
            Work::ReapFailed { .. } | Work::Lead => {}
            Work::Asked { err } => answer = Some(self.asked(commit, *err, &mut changes)?),
        }
        Ok(Effect { changes, answer })
    }

    fn asked(
        &mut self,
        commit: &Commit,
        err: i32,
        changes: &mut Vec<Change>,
    ) -> Result<(usize, usize, Outcome), Violation> {
        let Commit { zxid, session, xid, time, .. } = *commit;
        let Some(&(lane, index)) = self.asked.get(&(session, xid)) else {
            let what = format!("{zxid:#x}: session {session:#x} never sent a write with xid {xid}");
            return Err(Violation::new("order.unasked", what));
        };
        let connection = &self.history.connections[lane];
        let op = &connection.requests[index].op;
        if err == SESSION_MOVED && self.has_moved(commit, lane) {
            return Ok((lane, index, Err(err)));
        }
        // A write is exempt from the FIFO order check if its session has ended, because the write
        // then has no effect. Also exempt are requests on an older connection that the server
        // executes without checking session ownership: a close, an unimplemented request, and an
        // empty multi.
        let is_blind = *op == Op::Close
            || err == UNIMPLEMENTED
            || matches!(op, Op::Multi(parts) if parts.is_empty());
        let is_late = err == SESSION_EXPIRED || is_blind && self.has_moved(commit, lane);
        let before = if is_late { None } else { self.done.insert(session, xid) };
        if before.is_some_and(|before| before >= xid) {
            let what = format!("{zxid:#x}: session {session:#x} has xid {xid} after {before:?}");
            return Err(Violation::new("session.fifo", what));
        }
        // No transaction records the end of a local session; only this error shows it.
        let local = self.model.is_local(session) && err != SESSION_EXPIRED;
        self.counts.local_writes += u64::from(local);
        let at = Context { zxid, time, session, local, ids: &connection.ids };
        let outcome = if let Op::Reconfig(change) = op {
            self.model.reconfigure(change, at, err, changes)
        } else {
            self.model.write_or_enable(op, at, err, changes)
        };
        let expected = error_of(&outcome);
        if expected != err {
            let what = format!("{zxid:#x} has error {err}, the model expects {expected}: {op:?}");
            return Err(Violation::new("order.error", what));
        }
        self.counts.refused_writes += u64::from(expected != 0);
        self.counts.closed += u64::from(*op == Op::Close);
        if matches!(op, Op::Reconfig(_)) {
            self.counts.reconfigured += u64::from(expected == 0);
            self.counts.not_reconfigured += u64::from(expected != 0);
        }
        if matches!(op, Op::Multi(_)) {
            self.counts.multis += 1;
            self.counts.failed_multis += u64::from(expected != 0);
        }
        if matches!(op, Op::Create { mode, .. } if mode.sequential) {
            self.number(&outcome)?;
        }
        Ok((lane, index, outcome))
    }

    /// Whether the session may have moved to another connection before this transaction was logged,
    /// in which case the server may reject writes on this connection. An older connection that
    /// received no frame also counts, because the server may process its connect request at any
    /// later time.
    fn has_moved(&self, commit: &Commit, lane: usize) -> bool {
        let is_same = |other: &Connection| other.session == commit.session;
        let moves = |later: &Connection| is_same(later) && later.began < commit.zxid;
        let has_no_frames = |earlier: &Connection| is_same(earlier) && earlier.frames.is_empty();
        let connections = &self.history.connections;
        connections[lane + 1..].iter().any(moves) || connections[..lane].iter().any(has_no_frames)
    }

    /// Checks that a new sequential znode has a higher number than the previous one under its
    /// parent.
    fn number(&mut self, outcome: &Outcome) -> Result<(), Violation> {
        let Ok(Body::Path(path) | Body::PathStat(path, _)) = outcome else { return Ok(()) };
        let Some((parent, _)) = split(path) else { return Ok(()) };
        let number = path.get(path.len().saturating_sub(10)..).and_then(|n| n.parse().ok());
        let (Some(number), Some(node)) = (number, self.model.node(parent)) else {
            return Err(Violation::new("sequence", format!("{path} has no sequence number")));
        };
        self.counts.sequential += 1;
        let before = self.numbers.insert((parent.into(), node.czxid), number);
        if before.is_some_and(|before| before >= number) {
            let what = format!("{path} was created after number {before:?}");
            return Err(Violation::new("sequence", what));
        }
        Ok(())
    }

    /// Checks that nothing was observed beyond the last transaction.
    fn end(&mut self) -> Result<(), Violation> {
        for lane in &self.lanes {
            if let Some(frame) = lane.connection.frames.get(lane.next_frame) {
                return Err(lane.violation("order.beyond", self.last, format!("{frame:?}")));
            }
        }
        match self.history.trees.get(self.next_tree) {
            Some(tree) => {
                let what = format!("tree {:#x} is later than the last {:#x}", tree.zxid, self.last);
                Err(Violation::new("order.beyond", what))
            }
            None => Ok(()),
        }
    }
}

impl Lane<'_> {
    /// Checks the frames that this connection received at one zxid.
    fn step(
        &mut self,
        zxid: i64,
        effect: &Effect,
        model: &Model,
        counts: &mut Counts,
    ) -> Result<(), Violation> {
        for change in &effect.changes {
            let is_due = self.watches.takes(change);
            if is_due && permits(&change.acl, &self.connection.ids, perms::READ) {
                self.event(zxid, change, counts)?;
                if self.over {
                    return Ok(());
                }
            }
        }
        if let Some((lane, request, outcome)) = &effect.answer
            && *lane == self.index
        {
            self.write_reply(zxid, *request, outcome, counts)?;
        }
        self.reads(zxid, model, counts)
    }

    fn event(&mut self, at: i64, change: &Change, counts: &mut Counts) -> Result<(), Violation> {
        match self.connection.frames.get(self.next_frame) {
            Some(Frame::Event { zxid, kind, path })
                if *zxid == at && *kind == change.kind as i32 && *path == change.path =>
            {
                self.next_frame += 1;
                counts.events[*kind as usize - 1] += 1;
                Ok(())
            }
            None if self.connection.fate == Fate::Broken => {
                self.over = true;
                Ok(())
            }
            None => Err(self.violation("watch.missing", at, format!("{change:?}"))),
            Some(other) => {
                let what = format!("expected an event for {change:?}, received {other:?}");
                Err(self.violation("watch.order", at, what))
            }
        }
    }

    fn write_reply(
        &mut self,
        at: i64,
        request: usize,
        outcome: &Outcome,
        counts: &mut Counts,
    ) -> Result<(), Violation> {
        let Some(frame) = self.connection.frames.get(self.next_frame) else {
            if self.connection.fate == Fate::Whole {
                return Err(self.violation("reply.missing", at, format!("to request {request}")));
            }
            self.over = true;
            return Ok(());
        };
        if self.next_request != request {
            let what = format!("write {request} was answered before request {}", self.next_request);
            return Err(self.violation("session.fifo", at, what));
        }
        let asked = &self.connection.requests[request];
        self.compare(at, asked, outcome, frame)?;
        counts.write_replies += 1;
        self.next_frame += 1;
        self.next_request += 1;
        if asked.op == Op::Close && self.next_frame < self.connection.frames.len() {
            let what = "frames follow the reply to the close request".to_owned();
            return Err(self.violation("reply.after_close", at, what));
        }
        Ok(())
    }

    /// Checks all replies to reads that ran at this zxid.
    fn reads(&mut self, at: i64, model: &Model, counts: &mut Counts) -> Result<(), Violation> {
        loop {
            let frames = &self.connection.frames[self.next_frame..];
            let made_up = frames.iter().take_while(|f| matches!(f, Frame::Event { zxid: -1, .. }));
            let made_up = made_up.count();
            let Some(Frame::Reply { xid, zxid, err, .. }) = frames.get(made_up) else {
                return self.stopped_at(frames.get(made_up), at);
            };
            if *zxid > at {
                return Ok(());
            }
            let Some(asked) = self.connection.requests.get(self.next_request) else {
                return Err(self.violation("reply.unasked", at, format!("{:?}", frames[made_up])));
            };
            if asked.xid != *xid {
                let what = format!("received xid {xid} instead of {}: {:?}", asked.xid, asked.op);
                return Err(self.violation("reply.order", at, what));
            }
            if *zxid < at {
                return Err(self.violation("session.back", at, format!("{:?}", frames[made_up])));
            }
            if asked.op.is_write() {
                if !self.is_answered_outside(asked, *err, model) {
                    let what = format!(
                        "no transaction exists for the reply {:?} to {:?}",
                        frames[made_up], asked.op
                    );
                    return Err(self.violation("write.uncommitted", at, what));
                }
                counts.answered_outside += 1;
            } else {
                self.read_reply(at, asked, made_up, model, counts)?;
            }
            self.next_frame += made_up + 1;
            self.next_request += 1;
        }
    }

    /// Whether a write may get this reply without a corresponding transaction.
    fn is_answered_outside(&self, asked: &Request, err: i32, model: &Model) -> bool {
        let is_local = model.is_local(self.connection.session) || self.connection.read_only;
        match err {
            0 => is_local && asked.op == Op::Close,
            SYSTEM_ERROR => self.connection.disk_failed,
            NOT_READ_ONLY => self.connection.read_only,
            EPHEMERAL_ON_LOCAL_SESSION => {
                is_local && matches!(&asked.op, Op::Create { mode, .. } if mode.ephemeral)
            }
            _ => false,
        }
    }

    /// Checks the case that the next frame is not a reply. Either it is an event with a later zxid,
    /// or there must be no more frames.
    fn stopped_at(&mut self, next: Option<&Frame>, at: i64) -> Result<(), Violation> {
        match next {
            Some(Frame::Event { zxid, .. }) if *zxid > at => Ok(()),
            Some(frame) => Err(self.violation("watch.spurious", at, format!("{frame:?}"))),
            None => {
                self.over = self.connection.fate == Fate::Broken;
                // The reply that must follow synthesized events may be lost with the connection.
                self.next_frame = self.connection.frames.len();
                Ok(())
            }
        }
    }

    fn read_reply(
        &mut self,
        at: i64,
        asked: &Request,
        made_up: usize,
        model: &Model,
        counts: &mut Counts,
    ) -> Result<(), Violation> {
        let frames = &self.connection.frames[self.next_frame..];
        let who = Reader { session: self.connection.session, ids: &self.connection.ids };
        let mut due = Vec::new();
        if let Op::SetWatches(lists) = &asked.op {
            counts.set_watches += 1;
            due = model.set_watches(lists, &mut self.watches);
        }
        let came: Vec<(i32, String)> = frames[..made_up]
            .iter()
            .filter_map(|frame| match frame {
                Frame::Event { kind, path, .. } => Some((*kind, path.clone())),
                Frame::Reply { .. } => None,
            })
            .collect();
        if due != came {
            let what = format!("{:?}\n  expected events {due:?}\n  received {came:?}", asked.op);
            return Err(self.violation("watch.replay", at, what));
        }
        counts.missed_events += made_up as u64;
        counts.reads += 1;
        let is_sync = matches!(asked.op, Op::Sync { .. });
        let outcome = if is_sync && self.connection.read_only {
            Err(NOT_READ_ONLY)
        } else {
            model.read(&asked.op, who, &mut self.watches)
        };
        self.compare(at, asked, &outcome, &frames[made_up])
    }

    fn compare(
        &self,
        at: i64,
        asked: &Request,
        expected: &Outcome,
        came: &Frame,
    ) -> Result<(), Violation> {
        if asked.told > at {
            let what = format!("{:?} must see at least zxid {:#x}", asked.op, asked.told);
            return Err(self.violation("stale", at, what));
        }
        let (err, body) = match expected {
            Ok(body) => (0, body),
            Err(code) => (*code, &Body::Empty),
        };
        let reply = Frame::Reply { xid: asked.xid, zxid: at, err, body: body.clone() };
        if *came == reply {
            return Ok(());
        }
        let what = format!("to {:?}\n  expected {reply:?}\n  received {came:?}", asked.op);
        Err(self.violation("reply.wrong", at, what))
    }

    fn violation(&self, rule: &'static str, at: i64, what: String) -> Violation {
        let session = self.connection.session;
        let what = format!("connection {} of session {session:#x} at {at:#x}: {what}", self.index);
        Violation::new(rule, what)
    }
}
