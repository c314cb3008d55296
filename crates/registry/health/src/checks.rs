//! The checks of one host: runs them in turn, and makes of what they find a status for each.

use crate::thresholds::Streak;
use crate::turns::{Id, Turn, Turns};
use crate::{Accepted, Finding, Input, Kind, Output, RunId, Subject};
use base::{Machine, Rng, Time};
use registry::model::{OUTPUT_MAX, Status};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The checks of one host.
///
/// # For its host
///
/// 1. Make an [`Accepted`] of each definition, and give it as [`Input::Defined`]. Write
///    [`finding`](Checks::finding) into the registry's record of the check, so that one that is
///    defined again does not lose its status for a moment.
/// 2. Perform all [`Output`]s in order. Each run must end with [`Input::Ended`], whatever happens.
/// 3. Give it [`Input::TimerExpired`] when the [`deadline`](Machine::deadline) has come.
/// 4. Tell it by [`Input::Seen`] how its [`subjects`](Checks::subjects) are: when an alias is
///    defined, and at each change.
#[derive(Clone, Debug)]
pub struct Checks {
    config: Config,
    rng: Rng,
    /// Makes hosts with equal checks run them at different times.
    salt: u64,
    checks: BTreeMap<Id, Check>,
    turns: Turns,
    last_run: RunId,
    /// When to look for instances that were critical for too long; `None` if there can't be any.
    sweep: Option<Time>,
}

/// How checks run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// So many run at the same time. The others wait, and those that wait the longest come first.
    /// A run over the network needs one open file, and a script two and a process.
    pub runs_max: usize,
}

impl Default for Config {
    /// A quarter of the 1,024 files that a process can usually open.
    fn default() -> Config {
        Config { runs_max: 256 }
    }
}

#[derive(Clone, Debug)]
struct Check {
    accepted: Accepted,
    streak: Streak,
    finding: Finding,
    /// Since when runs or reports say that it is critical. What it begins with does not count.
    critical_since: Option<Time>,
    /// Whether its run or its provider has got more time already, because this agent had stalled.
    is_excused: bool,
}

impl Machine for Checks {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::TimerExpired => self.pass(now, out),
            Input::Defined(accepted) => self.define(now, accepted, out),
            Input::Removed(id) => self.remove(&id, out),
            Input::Ended { run, finding } => {
                if let Some(id) = self.turns.runs(run) {
                    self.end(now, &id, finding, out);
                }
            }
            Input::Reported { check, finding } => self.report(now, &check, finding, out),
            Input::Seen { subject, finding } => self.see(now, &subject, finding, out),
        }
        self.fill(now, out);
    }

    fn deadline(&self) -> Option<Time> {
        [self.turns.deadline(), self.sweep].into_iter().flatten().min()
    }
}

/// What its host asks.
impl Checks {
    /// A host without checks.
    #[must_use]
    pub fn new(config: Config, mut rng: Rng) -> Checks {
        assert!(config.runs_max > 0, "no check could ever run");
        Checks {
            config,
            salt: rng.next_u64(),
            rng,
            checks: BTreeMap::new(),
            turns: Turns::default(),
            last_run: RunId(0),
            sweep: None,
        }
    }

    /// How a check is; `None` if there is no such check.
    #[must_use]
    pub fn finding(&self, id: &str) -> Option<&Finding> {
        self.checks.get(id).map(|check| &check.finding)
    }

    /// What a check does; `None` if there is no such check.
    #[must_use]
    pub fn definition(&self, id: &str) -> Option<&Accepted> {
        self.checks.get(id).map(|check| &check.accepted)
    }

    /// Whom checks follow.
    #[must_use]
    pub fn subjects(&self) -> BTreeSet<Subject> {
        self.checks.values().filter_map(|check| check.accepted.kind.subject()).collect()
    }
}

/// One method for each input.
impl Checks {
    fn define(&mut self, now: Time, accepted: Accepted, out: &mut Vec<Output>) {
        let id = Id::from(accepted.id.as_str());
        let old = self.checks.remove(&id);
        let continues = old.as_ref().is_some_and(|old| accepted.continues(&old.accepted));
        let check = match old {
            Some(old) if continues => Check { accepted, ..old },
            Some(old) => Check::new(accepted, old.finding),
            None => {
                let finding = Finding { status: accepted.initial, output: String::new() };
                Check::new(accepted, finding)
            }
        };
        if !continues {
            cancel(self.turns.clear(&id), out);
            if let Some(turn) = self.first_turn(now, &check.accepted) {
                self.turns.set(&id, turn);
            }
        }
        if check.condemned_at().is_some() {
            self.sweep.get_or_insert(now + SWEEP);
        }
        self.checks.insert(id, check);
    }

    fn remove(&mut self, id: &str, out: &mut Vec<Output>) {
        if let Some((id, _)) = self.checks.remove_entry(id) {
            cancel(self.turns.clear(&id), out);
        }
    }

    fn end(&mut self, now: Time, id: &Id, found: Finding, out: &mut Vec<Output>) {
        let check = self.checks.get_mut(id).expect("what has a turn is there");
        let status = check.streak.judge(&check.accepted, check.finding.status, found.status);
        let next = Turn::Sleeps(next_slot(&mut self.rng, self.salt, now, &check.accepted));
        self.turns.set(id, next);
        self.find(now, id, Finding { status, output: found.output }, out);
    }

    fn report(&mut self, now: Time, id: &str, finding: Finding, out: &mut Vec<Output>) {
        let Some((id, check)) = self.checks.get_key_value(id) else { return };
        let Kind::Ttl(time) = check.accepted.kind else { return };
        let id = Arc::clone(id);
        self.turns.set(&id, Turn::Sleeps(now + time));
        self.find(now, &id, finding, out);
    }

    fn see(&mut self, now: Time, seen: &Subject, finding: Option<Finding>, out: &mut Vec<Output>) {
        let finding = finding.unwrap_or_else(|| missing(seen));
        let followers = self.checks.iter();
        let followers = followers.filter(|(_, c)| c.accepted.kind.subject().as_ref() == Some(seen));
        let followers: Vec<Id> = followers.map(|(id, _)| Arc::clone(id)).collect();
        for id in followers {
            self.find(now, &id, finding.clone(), out);
        }
    }

    fn pass(&mut self, now: Time, out: &mut Vec<Output>) {
        let has_stalled = self.deadline().is_some_and(|at| now.since(at) > LATENESS);
        while let Some((id, turn)) = self.turns.expired(now) {
            let check = self.checks.get_mut(&id).expect("what has a turn is there");
            let excuses = has_stalled && !check.is_excused;
            match (turn, &check.accepted.kind) {
                (Turn::Runs(run, _), _) if excuses => {
                    check.is_excused = true;
                    self.turns.set(&id, Turn::Runs(run, now + GRACE));
                }
                (Turn::Runs(run, _), _) => {
                    out.push(Output::Cancel(run));
                    self.end(now, &id, critical("the check timed out"), out);
                }
                (_, Kind::Ttl(time)) if excuses => {
                    check.is_excused = true;
                    self.turns.set(&id, Turn::Sleeps(now + *time));
                }
                (_, Kind::Ttl(_)) => {
                    let finding = expired(&check.finding.output);
                    self.find(now, &id, finding, out);
                }
                (Turn::Sleeps(at) | Turn::Queues(at), _) => {
                    self.turns.set(&id, Turn::Queues(at));
                }
            }
        }
        if self.sweep.is_some_and(|at| at <= now) {
            self.sweep = None;
            if !has_stalled {
                self.deregister(now, out);
            }
            if self.checks.values().any(|check| check.condemned_at().is_some()) {
                self.sweep = Some(now + SWEEP);
            }
        }
    }
}

/// What they share.
impl Checks {
    /// Starts as many runs as there are places.
    fn fill(&mut self, now: Time, out: &mut Vec<Output>) {
        while self.turns.running() < self.config.runs_max
            && let Some(id) = self.turns.next()
        {
            let check = self.checks[&id].accepted.clone();
            self.last_run.0 += 1;
            let run = self.last_run;
            self.turns.set(&id, Turn::Runs(run, now + check.timeout + GRACE));
            out.push(Output::Run { run, check });
        }
    }

    fn first_turn(&mut self, now: Time, accepted: &Accepted) -> Option<Turn> {
        match &accepted.kind {
            Kind::Ttl(time) => Some(Turn::Sleeps(now + *time)),
            Kind::Alias { .. } => None,
            Kind::Http { .. }
            | Kind::Tcp { .. }
            | Kind::Udp { .. }
            | Kind::Grpc { .. }
            | Kind::Script { .. } => {
                Some(Turn::Sleeps(next_slot(&mut self.rng, self.salt, now, accepted)))
            }
        }
    }

    /// Takes what counts from now on, and tells it.
    fn find(&mut self, now: Time, id: &Id, mut finding: Finding, out: &mut Vec<Output>) {
        finding.output.truncate(finding.output.floor_char_boundary(OUTPUT_MAX));
        let check = self.checks.get_mut(id).expect("what has a turn is there");
        check.critical_since = match finding.status {
            Status::Critical => check.critical_since.or(Some(now)),
            Status::Passing | Status::Warning => None,
        };
        check.finding = finding.clone();
        check.is_excused = false;
        if check.condemned_at().is_some() {
            self.sweep.get_or_insert(now + SWEEP);
        }
        out.push(Output::Found { check: id.to_string(), finding });
    }

    /// Each instance that was critical for too long, once.
    fn deregister(&mut self, now: Time, out: &mut Vec<Output>) {
        let mut gone = BTreeSet::new();
        for (id, check) in &self.checks {
            if let Some((service, at)) = check.condemned_at()
                && at <= now
                && gone.insert(service)
            {
                let (service, check) = (service.to_owned(), id.to_string());
                out.push(Output::Deregister { service, check });
            }
        }
    }
}

impl Check {
    fn new(accepted: Accepted, finding: Finding) -> Check {
        Check { accepted, streak: Streak::New, finding, critical_since: None, is_excused: false }
    }

    /// The instance that is to be deregistered, and when, if nothing changes.
    fn condemned_at(&self) -> Option<(&str, Time)> {
        let service = self.accepted.service.as_deref()?;
        Some((service, self.critical_since? + self.accepted.deregister_after?))
    }
}

/// When a check runs next. Its id decides where in each interval that is, so that the checks of a
/// host are spread evenly however they are defined; a little chance keeps two from meeting always.
fn next_slot(rng: &mut Rng, salt: u64, now: Time, check: &Accepted) -> Time {
    let interval = u64::try_from(check.interval.as_nanos()).unwrap_or(u64::MAX);
    let hash = check.id.bytes().fold(salt, |hash, b| (hash ^ u64::from(b)).wrapping_mul(FNV));
    let phase = Rng::new(hash).below(interval);
    let turn = now.0 % interval;
    let until = if turn < phase { phase - turn } else { interval - (turn - phase) };
    let jitter = rng.below(interval / JITTER + 1);
    now + Duration::from_nanos(until) + Duration::from_nanos(jitter)
}

fn missing(subject: &Subject) -> Finding {
    critical(&match (&subject.node, &subject.service) {
        (Some(node), Some(service)) => format!("there is no instance {service:?} on node {node:?}"),
        (Some(node), None) => format!("there is no node {node:?}"),
        (None, Some(service)) => format!("there is no instance {service:?} on this node"),
        (None, None) => "this node is not registered".to_owned(),
    })
}

/// What a provider's silence means, after what it has said last.
fn expired(last: &str) -> Finding {
    if last.is_empty() {
        return critical("TTL expired");
    }
    if last.starts_with("TTL expired") {
        // It has been defined anew since, and nobody has reported.
        return critical(last);
    }
    critical(&format!("TTL expired (last output before timeout follows): {last}"))
}

fn critical(output: &str) -> Finding {
    Finding { status: Status::Critical, output: output.to_owned() }
}

fn cancel(turn: Option<Turn>, out: &mut Vec<Output>) {
    if let Some(Turn::Runs(run, _)) = turn {
        out.push(Output::Cancel(run));
    }
}

/// Between two looks for instances that were critical for too long.
pub const SWEEP: Duration = Duration::from_secs(30);

/// How much later than its time-out a run may end. After that its host has lost it.
const GRACE: Duration = Duration::from_secs(5);

/// An agent whose timer is later than this has stalled. Reports and findings may lie in its sockets,
/// so it blames nobody for its own silence: runs and providers get more time once, and instances
/// another sweep.
const LATENESS: Duration = Duration::from_secs(2);

/// A run is late by a random time of at most this share of its interval.
const JITTER: u64 = 16;

/// The prime of the FNV-1a hash for 64 bits.
const FNV: u64 = 0x0000_0100_0000_01b3;
