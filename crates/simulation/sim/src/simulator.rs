//! Selects one of the seeded simulators.

use crate::report::Coverage;
use crate::{
    Options, SimulationKind, commit_protocols, damaged_ensemble_options, ensemble_options_for,
    recipe_options, simulate, standalone_options,
};
use broadcast::EngineKind;
use protocol_sim::engines;
use protocol_sim::{agents, gossip, synod};
use sim_kit::{CoverageCounters, Report, RunContext};

/// A simulator with its options.
#[derive(Clone, Debug)]
pub(crate) struct SimulatorSelection {
    pub(crate) kind: SimulationKind,
    pub(crate) engine: EngineKind,
    pub(crate) damage: bool,
    pub(crate) greedy: bool,
    pub(crate) operator: bool,
    pub(crate) recipe: Option<String>,
    pub(crate) protocol: commit_protocols::CommitProtocolName,
}

/// An operation on any simulator. It is a trait because each simulator has its own type of counts.
pub(crate) trait SimulatorVisitor {
    type Output;

    /// `last_line` formats the summary from the totals of all runs and the number of failures.
    fn visit<C: CoverageCounters>(
        self,
        simulate: &(dyn Fn(RunContext) -> Report<C> + Sync),
        last_line: &dyn Fn(&C, usize) -> String,
    ) -> Self::Output;
}

impl SimulatorSelection {
    /// Returns `None` if this simulation has no seeds.
    pub(crate) fn accept_visitor<U: SimulatorVisitor>(&self, user: U) -> Option<U::Output> {
        let engine = self.engine;
        let summary = |runs: u64, failed: usize| format!("{runs} seeds, {failed} failed");
        let limited = |options: Options, seed| {
            if self.greedy { options.with_greedy_clients(seed) } else { options }
        };
        Some(match self.kind {
            SimulationKind::Standalone => {
                visit_server_simulator(user, &|seed| limited(standalone_options(seed), seed))
            }
            SimulationKind::Members if self.operator => visit_server_simulator(user, &|seed| {
                limited(ensemble_options_for(engine, seed).with_random_operator(seed), seed)
            }),
            SimulationKind::Members if self.damage => visit_server_simulator(user, &|seed| {
                limited(damaged_ensemble_options(engine, seed), seed)
            }),
            SimulationKind::Members => visit_server_simulator(user, &|seed| {
                limited(ensemble_options_for(engine, seed), seed)
            }),
            SimulationKind::Recipes => visit_server_simulator(user, &|seed| match self.operator {
                true => recipe_options(seed, engine, Some("locks")).with_restores(),
                false => recipe_options(seed, engine, self.recipe.as_deref()),
            }),
            SimulationKind::Engines => user
                .visit(&engines::simulate_fn_for(engine), &|_, failed| format!("{failed} failed")),
            SimulationKind::Commit => user
                .visit(&|run| self.protocol.simulate(run), &|_, failed| format!("{failed} failed")),
            SimulationKind::Gossip => {
                user.visit(&gossip::simulate, &|sum, failed| summary(sum.runs, failed))
            }
            SimulationKind::Agents => {
                user.visit(&agents::simulate, &|sum, failed| summary(sum.runs, failed))
            }
            SimulationKind::Synod => {
                user.visit(&synod::simulate, &|sum, failed| summary(sum.runs, failed))
            }
            SimulationKind::GossipLatency | SimulationKind::Explore | SimulationKind::Outages => {
                return None;
            }
        })
    }
}

fn visit_server_simulator<U: SimulatorVisitor>(
    user: U,
    draw: &(dyn Fn(u64) -> Options + Sync),
) -> U::Output {
    let simulate = |run: RunContext| {
        let options = draw(run.seed).with_random_ids(run.seed);
        simulate(run, options)
    };
    user.visit(&simulate, &|Coverage { runs, refused_starts, .. }, failed| {
        format!("{runs} seeds, {failed} failed, {refused_starts} refused starts")
    })
}

pub(crate) fn engine_named(name: &str) -> Option<EngineKind> {
    EngineKind::ALL.into_iter().find(|engine| engine.name() == name)
}
