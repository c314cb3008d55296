//! Reports to the checker what a member has on its disk, and whether it may vote.

use crate::engines::host::{Host, StepContext};
use crate::engines::judge::Step;
use crate::engines::operator::{has_vote, starts};
use crate::engines::subject::Subject;
use base::{Machine, Zxid};
use broadcast::{Input, Output};

impl<E: Machine<Input = Input, Output = Output>> Host<E> {
    /// Reports the durable contents of the disk to the checker.
    pub(crate) fn declare<S: Subject<Engine = E>>(
        &mut self,
        scene: &mut StepContext<'_, S>,
    ) -> Step {
        if self.tampering.own_disk.is_some() {
            return Ok(()); // this disk belongs to another ensemble
        }
        let (last, tip) = self.disk.durable.tip();
        let by_log = || {
            let (period, index) = self.disk.durable.end()?;
            Some((period.cast_signed(), Zxid(index.cast_signed())))
        };
        let rank = match S::RANKED_BY_LOG {
            true => by_log(),
            false => scene.subject.rank(&self.disk.durable.registers, last),
        };
        let periods = scene.subject.periods(&self.disk.durable.registers);
        // A member that lost its disk may vote again as soon as it has received the initial history
        // of some period.
        if self.disk.lost && S::LOST_VOTERS && periods.is_some_and(|(_, stands_in)| stands_in > 0) {
            self.disk.lost = false;
            scene.judge.restored(self.index);
        }
        if S::READMITS {
            self.declare_vote(scene);
        }
        scene.judge.holds(self.index, tip, rank, periods)
    }

    fn declare_vote<S: Subject<Engine = E>>(&mut self, scene: &mut StepContext<'_, S>) {
        let registers = &self.disk.durable.registers;
        let lost = registers.get("lost");
        self.disk.lost &= lost != Some(&0);
        let votes = !self.disk.lost && (!scene.subject.stores_identity() || has_vote(registers));
        scene.judge.waiting[self.index] = !votes;
        if self.tampering.forgot.take_if(|at| votes && starts(registers, "start") > *at).is_some() {
            scene.judge.restored(self.index);
        }
    }
}
