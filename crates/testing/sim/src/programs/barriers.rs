//! Double barriers: no client passes before enough members have entered.

use super::rounds::{Kind, Rounds, random};
use super::{Change, Changed, Desk, Program, ROOT, Step};
use base::Rng;
use bytes::Bytes;
use checker::Violation;
use client_core::{DoubleBarrier, Layout, News, RecipeId};
use std::collections::BTreeMap;
use wire::Acl;

pub(super) fn program(rng: &mut Rng, clients: usize) -> Box<dyn Program> {
    let layout = *rng.pick(&[Layout::Curator, Layout::Kazoo]);
    let size = u32::try_from(clients).expect("there are few clients");
    Box::new(Rounds::new(Members { layout, size, inside: Vec::new() }, clients))
}

#[derive(Debug)]
struct Members {
    layout: Layout,
    size: u32,
    /// The znodes of all clients that have passed the barrier.
    inside: Vec<String>,
}

impl Kind for Members {
    const TOGETHER: bool = true;

    fn start(&mut self, _at: usize, desk: &mut Desk<'_>) -> RecipeId {
        let (path, data, acl) = (format!("{ROOT}/b"), Bytes::new(), Acl::open());
        let (layout, size, random) = (self.layout, self.size, random(desk.rng));
        desk.begin(DoubleBarrier { path, layout, size, data, acl, random }.recipe())
    }

    fn got(&mut self, at: usize, news: &News, _desk: &mut Desk<'_>) -> Step {
        let News::HeldAll { paths, .. } = news else {
            return Err(Violation::new("barrier.news", format!("client {at}: {news:?}")));
        };
        self.inside.extend(paths.iter().cloned());
        Ok(())
    }

    /// Checks that each client that passed was present at a moment when there were enough members.
    fn judge(&self, changes: &[Change]) -> Step {
        let folder = format!("{ROOT}/b/");
        // For each member, whether it was present when there were enough members.
        let mut members: BTreeMap<&str, bool> = BTreeMap::new();
        let mut together = Vec::new();
        for Change { path, what, .. } in changes {
            if !path.starts_with(&folder) || path.ends_with("/ready") {
                continue;
            }
            match what {
                Changed::Created(_) => _ = members.insert(path, false),
                Changed::Deleted => {
                    together.extend(members.remove(&path[..]).filter(|was| *was).map(|_| path));
                }
                Changed::Set(_) => {}
            }
            if members.len() >= self.size as usize {
                members.values_mut().for_each(|was| *was = true);
            }
        }
        let is_early = |path: &&String| {
            !together.contains(path) && !members.get(&path[..]).is_some_and(|was| *was)
        };
        match self.inside.iter().find(is_early) {
            Some(path) => Err(Violation::new("barrier.early", path.clone())),
            None => Ok(()),
        }
    }
}
