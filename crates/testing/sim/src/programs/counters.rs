//! Counters: the value equals the number of increments, each counted once.

use super::rounds::{Kind, Rounds};
use super::{Change, Changed, Program, ProgramContext, ROOT, Step, random};
use base::Rng;
use bytes::Bytes;
use client_core::{News, RecipeId, Value};
use sim_kit::checker::Violation;
use wire::Acl;

pub(super) fn program(_rng: &mut Rng, clients: usize) -> Box<dyn Program> {
    let values = (0..clients).map(|_| value()).collect();
    Box::new(Rounds::new(Count { values, done: 0, unknown: 0 }, clients))
}

#[derive(Debug)]
struct Count {
    values: Vec<Value>,
    /// The number of confirmed increments, and of increments with an unknown outcome.
    done: u64,
    unknown: u64,
}

fn value() -> Value {
    Value::new(&format!("{ROOT}/count"), Acl::open())
}

fn number(data: Option<&[u8]>) -> u64 {
    data.and_then(|data| std::str::from_utf8(data).ok()?.parse().ok()).unwrap_or(0)
}

impl Kind for Count {
    fn renew(&mut self, at: usize) {
        self.values[at] = value();
    }

    fn start(&mut self, at: usize, cx: &mut ProgramContext<'_>) -> RecipeId {
        let random = random(cx.rng);
        let add_one =
            |old: Option<&Bytes>| Ok((number(old.map(|old| &old[..])) + 1).to_string().into());
        cx.begin(self.values[at].clone().update(add_one, random))
    }

    fn got(&mut self, _at: usize, _news: &News, _desk: &mut ProgramContext<'_>) -> Step {
        self.done += 1;
        Ok(())
    }

    fn ended(&mut self, _at: usize, is_known: bool) {
        self.unknown += u64::from(!is_known);
    }

    fn clean(&mut self, at: usize, cx: &mut ProgramContext<'_>) -> Option<RecipeId> {
        let value = self.values[at].clone();
        (!value.is_clean()).then(|| cx.begin(value.clean()))
    }

    fn judge(&self, changes: &[Change]) -> Step {
        let mut last = 0;
        for change in changes.iter().filter(|change| change.path == format!("{ROOT}/count")) {
            if let Changed::Created(data) | Changed::Set(data) = &change.what {
                let next = number(Some(data));
                if next != last + 1 {
                    let what = format!("{:#x} changes {last} to {next}", change.zxid);
                    return Err(Violation::new("counter.step", what));
                }
                last = next;
            }
        }
        let all = self.done..=self.done + self.unknown;
        match all.contains(&last) {
            true => Ok(()),
            false => Err(Violation::new("counter.sum", format!("{last} is not in {all:?}"))),
        }
    }
}
