//! Clients with the production client in them, which run a program of recipes.
//!
//! Here is what a seed draws for them. `process` is one of them, `moves` lets it act in the world,
//! and `faults` has what happens to it.

mod faults;
mod moves;
mod process;

pub(crate) use moves::Deed;
pub(crate) use process::Process;

use crate::events::World;
use crate::options::Options;
use crate::programs;
use base::Rng;
use broadcast::EngineKind;
use keeper::LocalSessions;
use sim_kit::Fault;
use sim_kit::clock::UNIT;
use sim_kit::strikes;
use std::time::Duration;

/// The parameters of the clients that run a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Apps {
    /// The name of the program.
    pub program: &'static str,
    /// The number of clients.
    pub count: u32,
    /// Whether no clock is off by more than clients allow for. Otherwise a session can end before
    /// its client knows.
    pub even_clocks: bool,
}

/// The names of all programs.
#[must_use]
pub fn recipe_names() -> Vec<&'static str> {
    programs::ALL.iter().map(|(name, _)| *name).collect()
}

impl Options {
    /// Draws an ensemble whose clients run a program: the named one, or any.
    #[must_use]
    pub fn draw_recipes(rng: &mut Rng, engine: EngineKind, program: Option<&str>) -> Options {
        let mut options = Options::draw_over(engine, rng);
        let any = rng.pick(programs::ALL).0;
        let named = programs::ALL.iter().find(|(name, _)| Some(*name) == program);
        let even_clocks = rng.percent(80);
        let duration = options.duration.as_nanos() as u64;
        if let Some(ensemble) = &mut options.ensemble {
            let unit = ensemble.limits.sync_time().as_nanos() as u64;
            // These come more often than those of members, which hit few clients at a time.
            ensemble.strikes.extend(strikes::draw(
                rng,
                &crate::faults::RECIPES,
                unit / 3,
                duration,
            ));
            let is_even = |fault| !matches!(fault, Fault::ClockRate | Fault::ClockJump);
            ensemble.strikes.retain(|strike| !even_clocks || is_even(strike.fault));
            ensemble.strikes.sort_by_key(|strike| strike.at);
            if ensemble.local_sessions == LocalSessions::Fixed {
                ensemble.local_sessions = LocalSessions::Upgradable;
            }
        }
        let count = rng.between(2, 6) as u32;
        let program = named.map_or(any, |(name, _)| name);
        options.apps = Some(Apps { program, count, even_clocks });
        (options.clients, options.auth, options.bulk) = (0, false, false);
        options
    }
}

impl World {
    /// Starts the processes that the options ask for.
    pub(crate) fn add_apps(&mut self) {
        let Some(apps) = self.options.apps else { return };
        let make = programs::ALL.iter().find(|(name, _)| *name == apps.program);
        let Some((_, make)) = make else { return };
        self.program = Some(make(&mut self.rng, apps.count as usize));
        for at in 0..apps.count as usize {
            self.apps.push(Process::default());
            let rate = self.app_rate();
            self.apps[at].clock.set_rate(self.now, rate);
            self.start_app(at, Duration::from_millis(at as u64));
        }
    }

    /// The speed of a client's clock. With even clocks it may differ from those of members by half
    /// of what [`client_core::Session::certain_until`] allows for.
    pub(crate) fn app_rate(&mut self) -> u64 {
        let is_even = self.options.apps.is_none_or(|apps| apps.even_clocks);
        let off = if is_even { UNEVEN_MAX } else { UNIT / 2 };
        self.rng.between(UNIT - off, UNIT + off)
    }
}

/// How much the speed of a clock may be off when clocks are even: 0.9 percent, for two clocks may be
/// off by 2 percent in all.
pub(crate) const UNEVEN_MAX: u64 = UNIT * 9 / 1000;
