//! Semaphores: each client acquires some of a small number of leases.
//!
//! Invariants:
//! - The clients that count as holders, each by its own clock, never hold more leases than the
//!   semaphore has.
//! - There are never more lease znodes than leases, regardless of clock drift, unless some are
//!   deleted manually.

use super::turns::{Due, Turns};
use super::{Change, Changed, Desk, Program, ROOT, Step};
use base::Rng;
use bytes::Bytes;
use checker::Violation;
use client_core::{Layout, News, RecipeId, Semaphore};
use std::collections::BTreeSet;
use wire::Acl;

/// Creates the program for this number of clients.
pub(super) fn program(rng: &mut Rng, clients: usize) -> Box<dyn Program> {
    let layout = *rng.pick(&[Layout::Curator, Layout::Kazoo]);
    let size = rng.between(1, 4) as u32;
    Box::new(Semaphores { layout, size, turns: Turns::new(clients) })
}

#[derive(Debug)]
struct Semaphores {
    layout: Layout,
    size: u32,
    /// The paths of the leases that each client holds.
    turns: Turns<Vec<String>>,
}

impl Semaphores {
    fn semaphore(&self, rng: &mut Rng) -> Semaphore {
        Semaphore {
            path: format!("{ROOT}/semaphore"),
            layout: self.layout,
            size: self.size,
            count: rng.between(1, self.size.into()) as u32,
            data: Bytes::new(),
            acl: Acl::open(),
            random: u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64()),
        }
    }
}

impl Program for Semaphores {
    fn begin(&mut self, at: usize, desk: &mut Desk<'_>) -> Step {
        self.turns.begin(at, desk);
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm)] // other events belong to other recipes
    fn news(&mut self, at: usize, _: RecipeId, news: News, desk: &mut Desk<'_>) -> Step {
        match news {
            News::HeldAll { paths, .. } => {
                if let Some(leases) = self.turns.held(at, desk)? {
                    *leases = paths;
                }
            }
            News::Waiting { .. } => desk.mark("waiting"),
            News::Left => {}
            News::Lost(_) => self.turns.lost(at, desk),
            News::Failed(loss) if super::may_fail(&loss) => desk.mark("failed"),
            other => {
                let what = format!("client {at}: {other:?}");
                return Err(Violation::new("semaphore.failed", what));
            }
        }
        Ok(())
    }

    fn over(&mut self, at: usize, _: RecipeId, desk: &mut Desk<'_>) -> Step {
        self.turns.over(at, desk);
        Ok(())
    }

    fn alarm(&mut self, at: usize, name: u64, desk: &mut Desk<'_>) -> Step {
        if self.turns.alarm(at, name, desk) == Due::Next {
            let recipe = self.semaphore(desk.rng).recipe();
            self.turns.take(at, recipe, Vec::new(), desk);
        }
        Ok(())
    }

    fn holds(&self, at: usize) -> bool {
        self.turns.turn(at).is_some_and(|turn| turn.is_held && !turn.is_stopped)
    }

    fn check(&self, desk: &Desk<'_>) -> Step {
        let held: usize = self.turns.holders(desk).map(|(_, leases)| leases.len()).sum();
        if held > self.size as usize {
            let holders: Vec<_> = self.turns.holders(desk).collect();
            let what = format!("{held} leases of {}: {holders:?}", self.size);
            return Err(Violation::new("semaphore.size", what));
        }
        Ok(())
    }

    fn is_done(&self, at: usize) -> bool {
        self.turns.is_done(at)
    }

    fn judge(&self, changes: &[Change]) -> Step {
        let folder = format!("{}/", self.semaphore(&mut Rng::new(0)).leases());
        let mut leases = BTreeSet::new();
        for Change { zxid, path, what } in changes {
            if !path.starts_with(&folder) || path[folder.len()..].contains('/') {
                continue;
            }
            match what {
                Changed::Created(_) => _ = leases.insert(path),
                Changed::Deleted => _ = leases.remove(path),
                Changed::Set(_) => {}
            }
            if leases.len() > self.size as usize {
                let what = format!("at {zxid:#x} there are {leases:?} of {}", self.size);
                return Err(Violation::new("semaphore.nodes", what));
            }
        }
        Ok(())
    }

    fn describe(&self, at: usize) -> String {
        format!("{:?}", self.turns.turn(at))
    }
}
