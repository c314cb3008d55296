//! Compares the responses and watch events of one connection with the model.

use super::{
    ConnectionChecker, ConnectionEnding, EPHEMERAL_ON_LOCAL_SESSION, HistoryCoverage, Model,
    NOT_READ_ONLY, Op, ReaderIdentity, ReplyBody, Request, RequestOutcome, SYSTEM_ERROR,
    ServerFrame, TxnEffect, Violation, WatchedChange, error_of, permits, perms,
};

impl ConnectionChecker<'_> {
    /// Checks the frames that this connection received at one zxid.
    pub(super) fn check_frames_at_zxid(
        &mut self,
        zxid: i64,
        effect: &TxnEffect,
        model: &Model,
        coverage: &mut HistoryCoverage,
    ) -> Result<(), Violation> {
        for change in &effect.changes {
            let is_due = self.watches.trigger(change);
            if is_due && permits(&change.acl, &self.connection.ids, perms::READ) {
                self.check_event(zxid, change, coverage)?;
                if self.is_exhausted {
                    return Ok(());
                }
            }
        }
        if let Some((lane, request, outcome)) = &effect.answer
            && *lane == self.index
        {
            self.check_write_reply(zxid, *request, outcome, coverage)?;
        }
        self.check_reads(zxid, model, coverage)
    }

    fn check_event(
        &mut self,
        at: i64,
        change: &WatchedChange,
        coverage: &mut HistoryCoverage,
    ) -> Result<(), Violation> {
        match self.connection.frames.get(self.next_frame) {
            Some(ServerFrame::Event { zxid, kind, path })
                if *zxid == at && *kind == change.kind as i32 && *path == change.path =>
            {
                self.next_frame += 1;
                coverage.events[*kind as usize - 1] += 1;
                Ok(())
            }
            None if self.connection.ending == ConnectionEnding::Broken => {
                self.is_exhausted = true;
                Ok(())
            }
            None => Err(self.violation("watch.missing", at, format!("{change:?}"))),
            Some(other) => {
                let what = format!("expected an event for {change:?}, received {other:?}");
                Err(self.violation("watch.order", at, what))
            }
        }
    }

    fn check_write_reply(
        &mut self,
        at: i64,
        request: usize,
        outcome: &RequestOutcome,
        coverage: &mut HistoryCoverage,
    ) -> Result<(), Violation> {
        let Some(frame) = self.connection.frames.get(self.next_frame) else {
            if self.connection.ending == ConnectionEnding::Whole {
                return Err(self.violation("reply.missing", at, format!("to request {request}")));
            }
            self.is_exhausted = true;
            return Ok(());
        };
        if self.next_request != request {
            let what = format!("write {request} was answered before request {}", self.next_request);
            return Err(self.violation("session.fifo", at, what));
        }
        let asked = &self.connection.requests[request];
        self.check_zxid_and_reply(at, asked, outcome, frame)?;
        coverage.write_replies += 1;
        self.next_frame += 1;
        self.next_request += 1;
        if asked.op == Op::Close && self.next_frame < self.connection.frames.len() {
            let what = "frames follow the reply to the close request".to_owned();
            return Err(self.violation("reply.after_close", at, what));
        }
        Ok(())
    }

    /// Checks all replies to reads that ran at this zxid.
    fn check_reads(
        &mut self,
        at: i64,
        model: &Model,
        coverage: &mut HistoryCoverage,
    ) -> Result<(), Violation> {
        loop {
            let frames = &self.connection.frames[self.next_frame..];
            let made_up =
                frames.iter().take_while(|f| matches!(f, ServerFrame::Event { zxid: -1, .. }));
            let made_up = made_up.count();
            let Some(ServerFrame::Reply { xid, zxid, err, .. }) = frames.get(made_up) else {
                return self.check_non_reply_frame(frames.get(made_up), at);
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
                if let Some(refusal) = self.unlogged_refusal(asked, &frames[made_up], model) {
                    // The server has not ordered this write, so it may not know the latest zxid.
                    self.compare_reply(at, asked, &refusal, &frames[made_up])?;
                } else if !self.may_reply_without_txn(asked, *err, model) {
                    let what = format!(
                        "no transaction exists for the reply {:?} to {:?}",
                        frames[made_up], asked.op
                    );
                    return Err(self.violation("write.uncommitted", at, what));
                }
                coverage.answered_outside += 1;
            } else {
                self.check_read_reply(at, asked, made_up, model, coverage)?;
            }
            self.next_frame += made_up + 1;
            self.next_request += 1;
        }
    }

    /// The outcome of a write that the client's server has refused because of a limit, if `came` is
    /// such a refusal and servers do not log those.
    fn unlogged_refusal(
        &self,
        asked: &Request,
        came: &ServerFrame,
        model: &Model,
    ) -> Option<RequestOutcome> {
        let limits = model.config.limits.filter(|limits| !limits.logs_refusals)?;
        let ServerFrame::Reply { err, body, .. } = came else { return None };
        let err = if *err == 0 { error_of(&Ok(body.clone())) } else { *err };
        limits.write_refusal_reply(self.connection, (asked.xid, &asked.op), err)
    }

    /// Whether a write may get this reply without a corresponding transaction.
    fn may_reply_without_txn(&self, asked: &Request, err: i32, model: &Model) -> bool {
        let is_local = model.is_local_session(self.connection.session) || self.connection.read_only;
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

    /// Checks the case in which the next frame is not a reply. The only valid possibilities are an
    /// event with a later zxid, or no further frame.
    fn check_non_reply_frame(
        &mut self,
        next: Option<&ServerFrame>,
        at: i64,
    ) -> Result<(), Violation> {
        match next {
            Some(ServerFrame::Event { zxid, .. }) if *zxid > at => Ok(()),
            Some(frame) => Err(self.violation("watch.spurious", at, format!("{frame:?}"))),
            None => {
                self.is_exhausted = self.connection.ending == ConnectionEnding::Broken;
                // Skip any remaining synthesized events. The reply that should follow them may have
                // been lost with the connection.
                self.next_frame = self.connection.frames.len();
                Ok(())
            }
        }
    }

    fn check_read_reply(
        &mut self,
        at: i64,
        asked: &Request,
        made_up: usize,
        model: &Model,
        coverage: &mut HistoryCoverage,
    ) -> Result<(), Violation> {
        let frames = &self.connection.frames[self.next_frame..];
        let who = ReaderIdentity { session: self.connection.session, ids: &self.connection.ids };
        let mut due = Vec::new();
        if let Op::SetWatches(lists) = &asked.op {
            coverage.set_watches += 1;
            due = model.set_watches(lists, who, &mut self.watches);
        }
        let came: Vec<(i32, String)> = frames[..made_up]
            .iter()
            .filter_map(|frame| match frame {
                ServerFrame::Event { kind, path, .. } => Some((*kind, path.clone())),
                ServerFrame::Reply { .. } => None,
            })
            .collect();
        if due != came {
            let what = format!("{:?}\n  expected events {due:?}\n  received {came:?}", asked.op);
            return Err(self.violation("watch.replay", at, what));
        }
        coverage.missed_events += made_up as u64;
        coverage.reads += 1;
        let is_sync = matches!(asked.op, Op::Sync { .. });
        let outcome = if is_sync && self.connection.read_only {
            Err(NOT_READ_ONLY)
        } else if let (Some(limits), ServerFrame::Reply { err, .. }) =
            (model.config.limits, &frames[made_up])
        {
            let read = |watches: &mut _| model.read(&asked.op, who, watches);
            limits.read_outcome(&asked.op, *err, &mut self.watches, read)
        } else {
            model.read(&asked.op, who, &mut self.watches)
        };
        self.check_zxid_and_reply(at, asked, &outcome, &frames[made_up])
    }

    fn check_zxid_and_reply(
        &self,
        at: i64,
        asked: &Request,
        expected: &RequestOutcome,
        came: &ServerFrame,
    ) -> Result<(), Violation> {
        if asked.min_reply_zxid > at {
            let what = format!("{:?} must see at least zxid {:#x}", asked.op, asked.min_reply_zxid);
            return Err(self.violation("stale", at, what));
        }
        self.compare_reply(at, asked, expected, came)
    }

    fn compare_reply(
        &self,
        at: i64,
        asked: &Request,
        expected: &RequestOutcome,
        came: &ServerFrame,
    ) -> Result<(), Violation> {
        let (err, body) = match expected {
            Ok(body) => (0, body),
            Err(code) => (*code, &ReplyBody::Empty),
        };
        let reply = ServerFrame::Reply { xid: asked.xid, zxid: at, err, body: body.clone() };
        if *came == reply {
            return Ok(());
        }
        let what = format!("to {:?}\n  expected {reply:?}\n  received {came:?}", asked.op);
        Err(self.violation("reply.wrong", at, what))
    }

    pub(super) fn violation(&self, rule: &'static str, at: i64, what: String) -> Violation {
        let session = self.connection.session;
        let what = format!("connection {} of session {session:#x} at {at:#x}: {what}", self.index);
        Violation::new(rule, what)
    }
}
