//! One worker of a load: its session, its unanswered writes, and its model of the subtree.

use super::model::SubtreeModel;
use super::op::{ExpectedOutcome, SHARED_PARENT, WriteOp};
use super::{BurstEnding, random_writes};
use crate::generate::CommonRequestSet;
use crate::play::{Client, ReceivedItem};
use crate::program::{ConnectParams, Seen};
use crate::tree::{self, Tree};
use anyhow::{Context, Result, bail, ensure};
use base::Rng;
use jute::Reader;
use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};
use wire::ReplyHeader;

/// Whether a worker's session still exists, as far as the worker knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SessionStatus {
    /// The session is required to exist.
    Open,
    /// The worker asked to close the session and got no reply, so the session may or may not exist.
    Unclear,
    /// The server has acknowledged closing the session, or the worker never had a session.
    Ended,
}

/// A client that writes to its own subtree, and checks all replies.
#[derive(Debug)]
pub struct Worker {
    /// The root of its subtree.
    pub base: String,
    /// Its connection and session.
    pub client: Client,
    /// The sequence numbers received since `Load` last collected this worker's results, with their
    /// zxids.
    pub(super) sequence_numbers: Vec<(i32, i64)>,
    /// The number of writes acknowledged since `Load` last collected this worker's results.
    pub(super) acknowledged: usize,
    model: SubtreeModel,
    dialect: CommonRequestSet,
    session_status: SessionStatus,
    /// Writes that were sent and have no reply yet.
    pending: VecDeque<WriteOp>,
    rng: Rng,
    /// The names of the nodes that this worker created under the shared node and may still delete.
    names: Vec<String>,
    /// The names of the znodes that this worker created under the shared parent and that are
    /// required to exist: their creation was acknowledged, and no delete was sent.
    present: BTreeSet<String>,
    /// The names of the znodes that this worker created under the shared parent and that are
    /// required to be gone: their deletion was acknowledged.
    absent: BTreeSet<String>,
    last_zxid: i64,
}

/// The maximum time for which servers may refuse connections or a session. It is shorter than the
/// session timeout.
const MOVE_TIME_MAX: Duration = Duration::from_secs(35);
/// The time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(30);
/// The percentage of bursts that close the session.
const CLOSES_PERCENT: u64 = 15;

impl Worker {
    pub(super) fn new(base: &str, zxid: i64, rng: Rng, request_set: CommonRequestSet) -> Worker {
        Worker {
            base: base.to_owned(),
            client: Client::default(),
            sequence_numbers: Vec::new(),
            acknowledged: 0,
            model: SubtreeModel::new(base, zxid),
            dialect: request_set,
            session_status: SessionStatus::Ended,
            pending: VecDeque::new(),
            rng,
            names: Vec::new(),
            present: BTreeSet::new(),
            absent: BTreeSet::new(),
            last_zxid: zxid,
        }
    }

    /// The id of the session; 0 if there never was one.
    #[must_use]
    pub fn session(&self) -> i64 {
        self.client.session.as_ref().map_or(0, |session| session.id)
    }

    pub(super) fn connect(&mut self, address: SocketAddr) -> Result<()> {
        let before = self.session();
        if before != 0 {
            self.client.connect(address, &ConnectParams::resume_session(), &[])?;
            match self.session_status {
                SessionStatus::Open => {
                    ensure!(self.client.is_connected(), "session {before:#x} is lost");
                    ensure!(self.session() == before, "another session than {before:#x}");
                }
                SessionStatus::Unclear => {}
                SessionStatus::Ended => {
                    ensure!(!self.client.is_connected(), "session {before:#x} is back");
                }
            }
        }
        if !self.client.is_connected() {
            self.client = Client::open(address)?;
        }
        self.session_status = SessionStatus::Open;
        Ok(())
    }

    pub(super) fn is_busy(&self) -> bool {
        self.client.is_connected() && !self.pending.is_empty()
    }

    pub(super) fn send_burst(&mut self, writes: usize, closing: BurstEnding) {
        let session = self.session();
        let mut future = self.model.clone();
        let closes = self.rng.percent(CLOSES_PERCENT) && closing == BurstEnding::MayCloseSession;
        for n in 0..writes {
            let op = if closes && n + 1 == writes {
                WriteOp::Close
            } else {
                random_writes::draw_write(&mut self.rng, &future, &mut self.names, self.dialect)
            };
            if let WriteOp::DeleteSequential(name) = &op {
                self.present.remove(name);
            }
            future.apply(&op, session, None);
            self.pending.push_back(op);
        }
        let requests: Vec<_> = self.pending.iter().map(WriteOp::request).collect();
        self.client.send_with_ping(&requests);
    }

    pub(super) fn receive_one(&mut self) -> Result<()> {
        let items = self.client.receive_next()?;
        items.into_iter().try_for_each(|item| self.handle_item(item))
    }

    pub(super) fn drain(&mut self) -> Result<()> {
        let items = self.client.drain()?;
        items.into_iter().try_for_each(|item| self.handle_item(item))?;
        if self.pending.contains(&WriteOp::Close) {
            self.session_status = SessionStatus::Unclear;
        }
        Ok(())
    }

    fn handle_item(&mut self, item: ReceivedItem) -> Result<()> {
        match item {
            ReceivedItem::Reply { header, body, .. } => {
                let op = self.pending.pop_front().context("a reply to nothing")?;
                self.handle_reply(&op, header, &body).with_context(|| format!("{op:?}"))
            }
            ReceivedItem::Closed | ReceivedItem::Barrier(_) => Ok(()),
            ReceivedItem::Hello(_)
            | ReceivedItem::Event { .. }
            | ReceivedItem::Missing { .. }
            | ReceivedItem::Unexpected(_)
            | ReceivedItem::Silence => bail!("{item:?}"),
        }
    }

    fn handle_reply(&mut self, op: &WriteOp, header: ReplyHeader, body: &[u8]) -> Result<()> {
        ensure!(header.zxid > self.last_zxid, "zxid {} after {}", header.zxid, self.last_zxid);
        self.last_zxid = header.zxid;
        self.acknowledged += 1;
        let session = self.session();
        let outcome = self.model.apply(op, session, Some(header.zxid));
        outcome.check_reply(header, body)?;
        if let WriteOp::DeleteSequential(name) = op {
            self.absent.insert(name.clone());
        } else if *op == WriteOp::Close {
            self.session_status = SessionStatus::Ended;
        } else if outcome == ExpectedOutcome::SequentialCreated {
            let path = Reader::new(body).string()?.context("no path")?;
            self.sequence_numbers.push((sequence_number(&path)?, header.zxid));
            let name = path.trim_start_matches(SHARED_PARENT).trim_start_matches('/').to_owned();
            self.present.insert(name.clone());
            self.names.push(name);
        }
        Ok(())
    }

    /// Reads the replies to the burst, or as many as arrive before the connection closes or times
    /// out.
    pub(super) fn finish_burst(&mut self) -> Result<()> {
        let items = self.client.finish_exchange()?;
        let heard = |item: &ReceivedItem| !matches!(item, ReceivedItem::Silence);
        items.into_iter().filter(heard).try_for_each(|item| self.handle_item(item))
    }

    /// Connects to one of the servers. The session moves to the new connection. If the session was
    /// closed, a new one is opened.
    pub(super) fn move_to(&mut self, addresses: &[SocketAddr]) -> Result<()> {
        let deadline = Instant::now() + MOVE_TIME_MAX;
        let resumes_session = self.session_status == SessionStatus::Open;
        let before = self.session();
        if self.rng.one_in(2) {
            self.client.drop_connection()?;
        }
        // If the old connection is still open, keep it open while the session moves, because
        // servers must handle that case too.
        let old = self.client.detach_connection();
        loop {
            let address = *self.rng.pick(addresses);
            let params =
                ConnectParams { resumes_session, seen: Seen::Last, ..ConnectParams::new_session() };
            let items = self.client.connect(address, &params, &[]).unwrap_or_default();
            if self.client.is_connected() {
                break;
            }
            let refused = matches!(items.first(), Some(ReceivedItem::Hello(_)));
            ensure!(!refused || !resumes_session, "session {before:#x} is lost at {address}");
            ensure!(Instant::now() < deadline, "no server takes {before:#x}");
            thread::sleep(RETRY_INTERVAL);
        }
        drop(old);
        ensure!(!resumes_session || self.session() == before, "another session than {before:#x}");
        self.session_status = SessionStatus::Open;
        Ok(())
    }

    /// Closes the session and waits for the reply.
    pub(super) fn close(&mut self) -> Result<()> {
        let session = self.session();
        let items = self.client.close()?;
        let (header, body) = tree::filter_replies(items, 1)?.remove(0);
        self.model.apply(&WriteOp::Close, session, Some(header.zxid));
        self.last_zxid = header.zxid;
        self.session_status = SessionStatus::Ended;
        ExpectedOutcome::Done.check_reply(header, &body)
    }

    /// Determines which unanswered writes were applied, and returns their number. The applied
    /// writes must be a prefix of the unanswered writes, in the order in which they were sent.
    pub(super) fn resolve_unanswered(&mut self, tree: &Tree) -> Result<usize> {
        let session = self.session();
        let floor = self.last_zxid;
        let mut first = None;
        let sent = self.pending.len();
        while let Some(difference) = self.model.first_difference(tree, floor) {
            let first = first.get_or_insert(difference);
            let Some(op) = self.pending.pop_front() else {
                bail!(
                    "no prefix of the writes gives this tree; without the unanswered ones {first}"
                )
            };
            self.model.apply(&op, session, None);
        }
        let done = sent - self.pending.len();
        self.pending.clear();
        self.model.fill_unknown_zxids(tree);
        let below = |name: &String| tree.contains_key(&format!("{SHARED_PARENT}/{name}"));
        if let Some(name) = self.present.iter().find(|name| !below(name)) {
            bail!("{name} was acknowledged and is gone");
        }
        if let Some(name) = self.absent.iter().find(|name| below(name)) {
            bail!("{name} was deleted and is back");
        }
        Ok(done)
    }
}

/// The number at the end of a sequential node's path.
pub(super) fn sequence_number(path: &str) -> Result<i32> {
    let digits = path.len().checked_sub(10).and_then(|at| path.get(at..)).context("too short")?;
    Ok(digits.parse()?)
}
