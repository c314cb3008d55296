//! What a cache does not know yet: the requests that wait, are on their way, or watch.
//!
//! ```text
//! Queued -> Asked -> Watching -> Queued ...   with a watch for each node
//!                 -> free                     with one watch for all
//! ```
//! A question that has lost its meaning stays until its answer has come, because its number is that
//! of the request.

use super::Moment;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// What is asked about a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum What {
    /// Its data and stat.
    Data,
    /// The names of its children, and its stat.
    Children,
    /// Whether it is there, and its stat.
    Stat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Queued,
    Asked,
    Watching,
    /// Nobody wants the answer, or there was one and no watch.
    Moot,
}

#[derive(Clone, Debug)]
pub(super) struct Question {
    pub(super) path: Arc<str>,
    pub(super) what: What,
    stage: Stage,
    /// The answer shows no change that is older than this.
    pub(super) since: Moment,
    /// The last event of the node, by its place among all events.
    pub(super) event: u64,
    /// Whether the node was created since its last answer.
    pub(super) is_new: bool,
    /// What the answer must show at least.
    pub(super) zxid: i64,
    /// Whether the nodes below are to be visited as well.
    pub(super) walks: bool,
    /// How often its answer was older than its event.
    pub(super) stale_reads: u32,
}

/// How many requests are under way at most.
const ASKED_MAX: usize = 512;
/// How many are at first, before the size of the nodes is known.
const ASKED_FIRST: usize = 16;
/// How many bytes of answers may be under way, as far as the size of the last nodes tells.
const ANSWERS_MAX_BYTES: usize = 4 * 1024 * 1024;

/// No question.
const NONE: u32 = u32::MAX;

#[derive(Debug, Default)]
pub(super) struct Questions {
    /// By their numbers.
    all: Vec<Question>,
    free: Vec<u32>,
    /// For each node the number of the question of each kind, or [`NONE`].
    numbers: BTreeMap<Arc<str>, [u32; 3]>,
    queue: VecDeque<u32>,
    asked: usize,
    /// How many questions that are not answered begin at each moment.
    since: BTreeMap<Moment, usize>,
    /// How many visit the nodes below theirs.
    walking: usize,
    answered: usize,
    /// The size of a node's data, as a mean of the last ones, in bytes.
    size: usize,
}

impl Questions {
    /// Opens a question, or returns the one that is open already.
    pub(super) fn open(&mut self, path: &Arc<str>, what: What, since: Moment) -> &mut Question {
        let n = if let Some(n) = self.number(path, what) {
            if self.all[index(n)].stage != Stage::Watching {
                return &mut self.all[index(n)];
            }
            (self.all[index(n)].stage, self.all[index(n)].since) = (Stage::Queued, since);
            n
        } else {
            let (key, path, event) = (Arc::clone(path), Arc::clone(path), since.event);
            let stage = Stage::Queued;
            let (is_new, zxid, walks, stale_reads) = (false, 0, false, 0);
            let question =
                Question { path, what, stage, since, event, is_new, zxid, walks, stale_reads };
            let n = if let Some(n) = self.free.pop() {
                self.all[index(n)] = question;
                n
            } else {
                self.all.push(question);
                u32::try_from(self.all.len() - 1).expect("memory ends before the numbers")
            };
            self.numbers.entry(key).or_insert([NONE; 3])[what as usize] = n;
            n
        };
        *self.since.entry(since).or_default() += 1;
        self.queue.push_back(n);
        &mut self.all[index(n)]
    }

    /// Opens a question whose answer leads on to the nodes below.
    pub(super) fn walk(&mut self, path: &Arc<str>, what: What, since: Moment) {
        if !std::mem::replace(&mut self.open(path, what, since).walks, true) {
            self.walking += 1;
        }
    }

    /// Whether this was asked and not given up.
    pub(super) fn has(&self, path: &str, what: What) -> bool {
        self.number(path, what).is_some()
    }

    fn number(&self, path: &str, what: What) -> Option<u32> {
        self.numbers.get(path).map(|numbers| numbers[what as usize]).filter(|n| *n != NONE)
    }

    fn forget(&mut self, path: &str, what: What) {
        if let Some(numbers) = self.numbers.get_mut(path) {
            numbers[what as usize] = NONE;
            if *numbers == [NONE; 3] {
                self.numbers.remove(path);
            }
        }
    }

    /// The next question to ask, with its number, unless enough are under way.
    pub(super) fn next(&mut self) -> Option<(u32, &Question)> {
        let by_size = ANSWERS_MAX_BYTES / self.size.max(1);
        let limit = (ASKED_FIRST + self.answered).min(by_size).clamp(ASKED_FIRST, ASKED_MAX);
        while self.asked < limit {
            let Some(n) = self.queue.pop_front() else {
                self.shrink();
                return None;
            };
            let question = &mut self.all[index(n)];
            if question.stage == Stage::Queued {
                question.stage = Stage::Asked;
                self.asked += 1;
                return Some((n, &self.all[index(n)]));
            }
            self.free.push(n);
        }
        None
    }

    /// Gives the memory of a first copy back.
    fn shrink(&mut self) {
        if self.free.len() == self.all.len() && self.all.len() > ASKED_MAX {
            (self.all, self.free, self.queue) = Default::default();
        }
    }

    /// The question that an answer is for; `None` if nobody wants it any more.
    pub(super) fn answered(&mut self, n: u32) -> Option<Question> {
        self.asked -= 1;
        self.answered = self.answered.saturating_add(1);
        let question = self.all.get(index(n))?;
        if question.stage == Stage::Moot {
            self.free.push(n);
            return None;
        }
        Some(question.clone())
    }

    /// The question that a watch has reopened.
    pub(super) fn watching(&self, n: u32) -> Option<&Question> {
        self.all.get(index(n)).filter(|question| question.stage == Stage::Watching)
    }

    /// Notes the size of a node's data.
    pub(super) fn weigh(&mut self, size: usize) {
        // A large node counts at once, and is forgotten slowly.
        self.size = size.max(self.size - self.size / 8);
    }

    /// The answer did not serve: the question is asked again.
    pub(super) fn again(&mut self, n: u32, is_stale: bool) {
        let question = &mut self.all[index(n)];
        question.stage = Stage::Queued;
        question.stale_reads += u32::from(is_stale);
        self.queue.push_back(n);
    }

    /// The question is answered. Its watch may open it again.
    pub(super) fn settle(&mut self, n: u32, is_watched: bool) {
        let question = &mut self.all[index(n)];
        question.stage = if is_watched { Stage::Watching } else { Stage::Moot };
        question.stale_reads = 0;
        self.walking -= usize::from(std::mem::take(&mut question.walks));
        let (since, path, what) = (question.since, Arc::clone(&question.path), question.what);
        self.uncount(since);
        if !is_watched {
            self.forget(&path, what);
            self.free.push(n);
        }
    }

    /// Nobody wants to know this any more. Returns since when it was open.
    pub(super) fn drop(&mut self, path: &str, what: What) -> Option<Moment> {
        let n = self.number(path, what)?;
        self.forget(path, what);
        self.give_up(n);
        Some(self.all[index(n)].since)
    }

    /// Nobody wants to know anything any more.
    pub(super) fn clear(&mut self) {
        let numbers = std::mem::take(&mut self.numbers).into_values();
        numbers.flatten().filter(|n| *n != NONE).for_each(|n| self.give_up(n));
    }

    fn give_up(&mut self, n: u32) {
        let question = &mut self.all[index(n)];
        self.walking -= usize::from(std::mem::take(&mut question.walks));
        let since = question.since;
        match std::mem::replace(&mut question.stage, Stage::Moot) {
            Stage::Watching => self.free.push(n),
            Stage::Queued | Stage::Asked => self.uncount(since),
            Stage::Moot => {}
        }
    }

    fn uncount(&mut self, since: Moment) {
        if let Some(count) = self.since.get_mut(&since) {
            *count -= 1;
            if *count == 0 {
                self.since.remove(&since);
            }
        }
    }

    /// All changes before this moment are known.
    pub(super) fn earliest(&self) -> Option<Moment> {
        self.since.keys().next().copied()
    }

    /// Whether there are nodes that were not visited.
    pub(super) fn is_walking(&self) -> bool {
        self.walking > 0
    }
}

fn index(n: u32) -> usize {
    usize::try_from(n).expect("a number of 32 bits")
}
