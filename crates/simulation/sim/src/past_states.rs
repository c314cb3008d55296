//! Checks `quorate backup --at` on journals: a state that it rebuilds is the one that members had.

use crate::events::{StepResult, World};
use crate::report::RareCase;
use base::Zxid;
use node::migration::PointInTimeReader;
use sim_kit::checker::Violation;

impl World {
    /// Rebuilds a few earlier states from the disk of each member, after the run has converged.
    pub(crate) fn check_past_states(&mut self) -> StepResult {
        if !self.options.has_random_operator() || !self.options.has_journal() {
            return Ok(());
        }
        let samples = self.logged_history.sample_digests(SAMPLE_COUNT);
        for member in self.members_that_must_serve() {
            let machine = &self.machines[member];
            let Some((tool, engine)) = self.offline_tool(machine) else { continue };
            let (disk, dirs) = (&machine.disk.inner().fork(), machine.dirs.clone());
            let reader =
                PointInTimeReader { disk, dirs, engine, tree: tool.tree, recovery: tool.recovery };
            let failed = |what| Violation::new("past", format!("member {}: {what}", tool.me.0));
            for (zxid, digest) in &samples {
                let found =
                    reader.state_after_zxid(Zxid(*zxid)).map_err(|it| failed(it.to_string()))?;
                let Some(tree) = found.filter(|tree| !tree.may_be_fuzzy()) else { continue };
                if tree.digest() != *digest {
                    return Err(failed(format!("the state after {zxid:#x} is rebuilt wrongly")));
                }
                self.coverage.reach(RareCase::PastStateRebuilt);
            }
        }
        Ok(())
    }
}

const SAMPLE_COUNT: usize = 4;
