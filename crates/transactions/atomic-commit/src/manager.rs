//! A transaction over databases that only vote and obey, as those that people run do.
//!
//! A database with `PREPARE TRANSACTION` or `XA` asks nobody for the outcome and proposes none. So
//! the process that began the transaction does everything: it is the [`Manager`]. An ensemble keeps
//! the record of a commit, and *fences* the process: once its session there is over, it can record
//! nothing any more. So any process may then finish what it has left: see [`crate::sweep`].
//!
//! # How to host it
//! Perform every [`Order`], and say what came of it. A branch gets one order at a time. What never
//! answers has to be given up after some time, as [`Fact::Unclear`].
//!
//! # What it guarantees
//! - No branch commits before the ensemble has the record, unless it is the only one that has written.
//! - An outcome that the client is told is the one of all branches. Where nobody can know, it is told
//!   so.
//! - The record goes when all branches have committed, and not before: a missing one means an abort.

use crate::contract::Outcome;
use base::{Machine, Time};
use std::time::Duration;

/// One branch, by its position.
pub type Branch = usize;

/// What has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fact {
    /// The work is done, and the client wants it committed.
    Commit,
    /// The client wants none of it.
    GiveUp,
    /// The branch has written something, or nothing.
    Wrote(Branch, bool),
    /// It is durable, and can go both ways.
    Prepared(Branch),
    /// It cannot commit: its work is lost, or the database does not want it.
    Refused(Branch),
    /// It is as it was ordered to be, and keeps no locks.
    Finished(Branch),
    /// Nobody has heard whether the order was carried out.
    Unclear(Branch),
    /// The ensemble has the record.
    Recorded,
    /// It has not, and may take it later.
    NotRecorded,
    /// It may have it, or not.
    RecordUnclear,
    /// It takes no record from this process any more.
    Fenced,
    /// It has this record, whoever has made it.
    Found(Outcome),
    /// It has none, and will never have one.
    Absent,
    /// The deadline has passed.
    TimerExpired,
}

/// What to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Order {
    /// Say whether this branch has written anything: [`Fact::Wrote`].
    Ask(Branch),
    /// Make it durable, so that it can go both ways.
    Prepare(Branch),
    /// Commit it without preparing it.
    CommitAlone(Branch),
    /// Commit it or roll it back, however far it is. What is gone already has finished.
    Finish(Branch, Outcome),
    /// Record the commit, unless there is a record, or this process is fenced.
    Record,
    /// Look for a record, in a state of the ensemble that has all that was ever recorded.
    LookUp,
    /// The record may go.
    Forget,
    /// Tell the client.
    Answer(Answer),
}

/// What the client is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// All branches have committed.
    Committed,
    /// The same, but some of them do so later: they cannot be reached.
    Committing,
    /// Nothing of it has happened.
    Aborted(Why),
    /// It will be finished one way or the other, and nobody knows yet which.
    Unknown,
}

/// Why there was no commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Why {
    /// The client wanted it so.
    GivenUp,
    /// The deadline passed before all were prepared.
    Late,
    /// This branch could not be prepared.
    Branch(Branch),
    /// The session at the ensemble was lost.
    Fenced,
    /// Somebody else has recorded an abort.
    Others,
}

/// The process that brings one transaction to its end.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Manager {
    phase: Phase,
    parts: Vec<Part>,
    /// Until then all must be prepared.
    until: Time,
    /// When to try again, or to stop waiting.
    next: Option<Time>,
    pause: Duration,
    /// One branch alone needs a record, too.
    always_records: bool,
    /// The ensemble may have a record that nobody has heard of.
    may_be_recorded: bool,
    is_recorded: bool,
    is_answered: bool,
    is_aborted: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Part {
    /// An order is under way.
    is_busy: bool,
    has_written: bool,
    /// It was told the outcome.
    is_told: bool,
    /// It keeps no locks any more.
    is_over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// The client still works.
    Working,
    /// The branches say whether they have written.
    Asking,
    /// Those that have written get prepared, and the others end.
    Voting,
    /// The others end, so that the only one that has written can commit alone.
    Clearing(Option<Branch>),
    /// It does.
    Alone(Branch),
    /// The ensemble gets the record.
    Recording,
    /// This process may record nothing any more; somebody else may know more.
    LookingUp,
    /// All know the outcome.
    Finishing(Outcome, Answer),
    /// Nothing is left to be done.
    Over,
}

impl Manager {
    /// The manager of a transaction that has to be prepared by this time.
    #[must_use]
    pub const fn new(until: Time) -> Manager {
        Manager {
            phase: Phase::Working,
            parts: Vec::new(),
            until,
            next: None,
            pause: PAUSE.0,
            always_records: false,
            may_be_recorded: false,
            is_recorded: false,
            is_answered: false,
            is_aborted: false,
        }
    }

    /// Prepares and records even if fewer than two branches have written.
    pub fn always_record(&mut self) {
        self.always_records = true;
    }

    /// One more branch, while the client works.
    ///
    /// # Panics
    /// If the client has ended its work.
    pub fn add(&mut self) -> Branch {
        assert_eq!(self.phase, Phase::Working, "a branch comes too late");
        self.parts.push(Part::default());
        self.parts.len() - 1
    }

    /// Whether nothing is left to be done.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.phase == Phase::Over
    }

    /// Whether the ensemble may have had a record that this process has not heard of. Then others may
    /// have committed everything, and deleted it.
    #[must_use]
    pub fn may_be_recorded(&self) -> bool {
        self.may_be_recorded
    }

    /// Whether the branches are rolled back, or are being rolled back.
    #[must_use]
    pub fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    fn order(&mut self, branch: Branch, order: Order, out: &mut Vec<Order>) {
        self.parts[branch].is_busy = true;
        out.push(order);
    }

    fn is_quiet(&self) -> bool {
        !self.parts.iter().any(|part| part.is_busy)
    }

    /// All have said whether they have written.
    fn vote(&mut self, out: &mut Vec<Order>) {
        let writers: Vec<Branch> =
            (0..self.parts.len()).filter(|at| self.parts[*at].has_written).collect();
        self.phase = match writers[..] {
            [] if !self.always_records => Phase::Clearing(None),
            [writer] if !self.always_records => Phase::Clearing(Some(writer)),
            _ => Phase::Voting,
        };
        for at in 0..self.parts.len() {
            if !self.parts[at].has_written {
                self.order(at, Order::CommitAlone(at), out);
            } else if self.phase == Phase::Voting {
                self.order(at, Order::Prepare(at), out);
            }
        }
    }

    /// Nothing is under way any more, and nobody was against it.
    fn go_on(&mut self, now: Time, out: &mut Vec<Order>) {
        match self.phase {
            Phase::Asking => {
                self.vote(out);
                if self.is_quiet() {
                    self.go_on(now, out);
                }
            }
            Phase::Clearing(Some(writer)) => {
                self.phase = Phase::Alone(writer);
                self.order(writer, Order::CommitAlone(writer), out);
            }
            Phase::Clearing(None) | Phase::Alone(_) => {
                self.finish(now, Outcome::Commit, Answer::Committed, out);
            }
            Phase::Voting => {
                self.phase = Phase::Recording;
                self.next = None;
                out.push(Order::Record);
            }
            Phase::Working
            | Phase::Recording
            | Phase::LookingUp
            | Phase::Finishing(..)
            | Phase::Over => {}
        }
    }

    /// The outcome is fixed: all get it that do nothing else.
    fn finish(&mut self, now: Time, outcome: Outcome, answer: Answer, out: &mut Vec<Order>) {
        self.phase = Phase::Finishing(outcome, answer);
        self.is_aborted = outcome == Outcome::Abort;
        self.pause = PAUSE.0;
        self.next = Some(now + PATIENCE);
        self.press(outcome, out);
        self.end_if_done(out);
    }

    fn press(&mut self, outcome: Outcome, out: &mut Vec<Order>) {
        for at in 0..self.parts.len() {
            if !self.parts[at].is_over && !self.parts[at].is_busy {
                self.tell(at, outcome, out);
            }
        }
    }

    fn tell(&mut self, branch: Branch, outcome: Outcome, out: &mut Vec<Order>) {
        self.parts[branch].is_told = true;
        self.order(branch, Order::Finish(branch, outcome), out);
    }

    fn end_if_done(&mut self, out: &mut Vec<Order>) {
        let Phase::Finishing(_, answer) = self.phase else { return };
        if self.parts.iter().all(|part| part.is_over) {
            self.answer(answer, out);
            if self.is_recorded {
                out.push(Order::Forget);
            }
            self.phase = Phase::Over;
            self.next = None;
        }
    }

    fn answer(&mut self, answer: Answer, out: &mut Vec<Order>) {
        if !std::mem::replace(&mut self.is_answered, true) {
            out.push(Order::Answer(answer));
        }
    }

    /// The client does not wait for branches that cannot be reached.
    fn answer_early(&mut self, out: &mut Vec<Order>) {
        if let Phase::Finishing(_, answer) = self.phase {
            let answer = if answer == Answer::Committed { Answer::Committing } else { answer };
            self.answer(answer, out);
        }
    }

    fn abort(&mut self, now: Time, why: Why, out: &mut Vec<Order>) {
        self.finish(now, Outcome::Abort, Answer::Aborted(why), out);
    }

    /// A branch has said something: it takes orders again.
    fn heard(&mut self, now: Time, fact: Fact, branch: Branch, out: &mut Vec<Order>) {
        self.parts[branch].is_busy = false;
        match (self.phase, fact) {
            (Phase::Finishing(outcome, _), _) => {
                if fact == Fact::Finished(branch) {
                    self.parts[branch].is_over = true;
                    self.end_if_done(out);
                } else if self.parts[branch].is_told {
                    self.answer_early(out);
                    self.wait(now);
                } else {
                    // What was under way when the outcome came has ended.
                    self.tell(branch, outcome, out);
                }
            }
            (Phase::Alone(_), Fact::Unclear(_)) => {
                // The database has decided, and nobody can ask it.
                self.parts[branch].is_over = true;
                self.finish(now, Outcome::Commit, Answer::Unknown, out);
            }
            (_, Fact::Refused(_) | Fact::Unclear(_)) => self.abort(now, Why::Branch(branch), out),
            (_, Fact::Finished(_)) => {
                self.parts[branch].is_over = true;
                self.next_step(now, out);
            }
            (_, Fact::Wrote(_, has_written)) => {
                self.parts[branch].has_written = has_written;
                self.next_step(now, out);
            }
            _ => self.next_step(now, out),
        }
    }

    fn next_step(&mut self, now: Time, out: &mut Vec<Order>) {
        if self.is_quiet() {
            self.go_on(now, out);
        }
    }

    /// The ensemble has said something about the record.
    fn read(&mut self, now: Time, fact: Fact, out: &mut Vec<Order>) {
        match fact {
            Fact::Recorded | Fact::Found(Outcome::Commit) => {
                self.is_recorded = true;
                self.finish(now, Outcome::Commit, Answer::Committed, out);
            }
            Fact::Found(Outcome::Abort) => {
                self.is_recorded = true;
                self.abort(now, Why::Others, out);
            }
            Fact::Fenced => {
                self.phase = Phase::LookingUp;
                self.next = None;
                out.push(Order::LookUp);
            }
            // Others have finished it, and forgotten it. What they did not find prepared they have
            // committed, so that what still is prepared was aborted.
            Fact::Absent if self.may_be_recorded => {
                self.finish(now, Outcome::Abort, Answer::Unknown, out);
            }
            Fact::Absent => self.abort(now, Why::Fenced, out),
            Fact::RecordUnclear => {
                self.may_be_recorded = true;
                self.wait(now);
            }
            Fact::NotRecorded => self.wait(now),
            Fact::Commit
            | Fact::GiveUp
            | Fact::Wrote(..)
            | Fact::Prepared(_)
            | Fact::Refused(_)
            | Fact::Finished(_)
            | Fact::Unclear(_)
            | Fact::TimerExpired => {}
        }
    }

    fn expired(&mut self, now: Time, out: &mut Vec<Order>) {
        match self.phase {
            Phase::Working | Phase::Over => self.next = None,
            Phase::Asking | Phase::Voting | Phase::Clearing(_) => self.abort(now, Why::Late, out),
            Phase::Alone(_) => self.next = None, // the database decides, and says so
            Phase::Recording
                if now >= self.until && !self.may_be_recorded && self.next.is_some() =>
            {
                self.abort(now, Why::Late, out);
            }
            Phase::Recording | Phase::LookingUp => {
                if now >= self.until {
                    self.answer(Answer::Unknown, out);
                }
                if self.next.take().is_some() {
                    let is_fenced = self.phase == Phase::LookingUp;
                    out.push(if is_fenced { Order::LookUp } else { Order::Record });
                }
            }
            Phase::Finishing(outcome, _) => {
                self.answer_early(out);
                self.next = None;
                self.press(outcome, out);
            }
        }
    }

    /// Tries again later, and each time later.
    fn wait(&mut self, now: Time) {
        self.next = Some(now + self.pause);
        self.pause = (self.pause * 2).min(PAUSE.1);
    }
}

impl Machine for Manager {
    type Input = Fact;
    type Output = Order;

    fn handle(&mut self, now: Time, fact: Fact, out: &mut Vec<Order>) {
        match fact {
            Fact::Commit if self.phase == Phase::Working => {
                self.phase = Phase::Asking;
                (0..self.parts.len()).for_each(|at| self.order(at, Order::Ask(at), out));
                self.next_step(now, out);
            }
            Fact::GiveUp => {
                if matches!(
                    self.phase,
                    Phase::Working | Phase::Asking | Phase::Voting | Phase::Clearing(_)
                ) {
                    self.abort(now, Why::GivenUp, out);
                }
            }
            Fact::Wrote(branch, _)
            | Fact::Prepared(branch)
            | Fact::Refused(branch)
            | Fact::Finished(branch)
            | Fact::Unclear(branch) => self.heard(now, fact, branch, out),
            Fact::TimerExpired => self.expired(now, out),
            Fact::Recorded
            | Fact::NotRecorded
            | Fact::RecordUnclear
            | Fact::Fenced
            | Fact::Found(_)
            | Fact::Absent => {
                if matches!(self.phase, Phase::Recording | Phase::LookingUp) {
                    self.read(now, fact, out);
                }
            }
            Fact::Commit => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        let must_vote = matches!(self.phase, Phase::Asking | Phase::Voting | Phase::Clearing(_));
        let must_answer =
            matches!(self.phase, Phase::Recording | Phase::LookingUp) && !self.is_answered;
        let until = (must_vote || must_answer).then_some(self.until);
        [self.next, until].into_iter().flatten().min()
    }
}

/// The first and the longest pause before something is tried again.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// So long the client waits for branches after the outcome is fixed.
const PATIENCE: Duration = Duration::from_secs(1);
