//! Programs: what the users of a recipe do, and what must hold among them.
//!
//! `sim recipes` runs an ensemble, and a handful of clients that each have a process of their own
//! with the production client in it. One *program* says what all of them do. Each recipe has a file
//! here. Faults come from the world: a program knows nothing of them.
//!
//! # To add a program
//!
//! 1. Write `programs/yours.rs` with a type that implements [`Program`]. `semaphores.rs` is a short
//!    model, `locks.rs` a longer one. Where clients get something and give it back, `turns.rs` does
//!    most of the work.
//! 2. Add it to [`ALL`] below.
//! 3. `cargo run --profile fast -p sim -- recipes --recipe yours --seeds 1000`
//!
//! # How a program works
//!
//! One value plays all clients of a world, so it can compare what they believe. The world calls it
//! whenever something happens to one of them, and says to which, by its index `at`:
//!
//! - [`Program::begin`]: a process has started, or its session was over and it has opened another
//!   one. All that this client knew or held is gone.
//! - [`Program::news`]: a recipe that it runs tells its [`News`].
//! - [`Program::over`]: a recipe has ended, and has no more news.
//! - [`Program::answer`]: a request of its own is completed.
//! - [`Program::alarm`]: a time has come that it asked for.
//!
//! It acts through the [`Desk`]: it begins and stops recipes, makes requests, and sets alarms. What
//! it orders reaches the session a moment later, as from another task, or after a pause of the
//! whole process. So a caller that gives up is an alarm that stops a recipe, at any moment.
//!
//! What must hold is checked in three places:
//!
//! - [`Program::check`], after each step of any client: what two clients believe *now*. Use
//!   [`Desk::is_certain`] for what a client believes by its own clock, and check nothing that people
//!   who delete nodes may break (see [`Program::meddle`]), nor what needs even clocks when
//!   [`Desk::has_even_clocks`] says that they are not.
//! - [`Program::judge`], at the end: all changes below [`ROOT`] in the order in which the ensemble
//!   has decided them, whoever heard of them. What a recipe promises of its writes belongs here.
//! - [`Program::is_done`]: when all faults have ended ([`Desk::is_calm`]) every client must get what
//!   it wants once more, and then stop all of its recipes and say that it is done. If one does not
//!   in time, somebody was forgotten. And when all are done there must be no ephemeral node left.
//!
//! The world checks by itself that no recipe outlives its session.
//!
//! [`Desk::mark`] counts what happened. The summary prints it; look there whether the rare cases
//! are reached. Then put a known bug into the recipe, and see that a seed finds it: keep that as a
//! mutant in `mutants.txt`.

mod barriers;
mod caches;
mod counters;
mod decisions;
mod locks;
mod queues;
mod rounds;
mod semaphores;
mod tasks;
mod turns;

use base::Rng;
use checker::Violation;
use client_core::{Error, Loss, News, Recipe, RecipeId, Reply, Request};
use std::time::Duration;

/// Makes the program of a world with so many clients.
pub(crate) type Make = fn(&mut Rng, usize) -> Box<dyn Program>;

/// All programs, each with its name on the command line.
pub(crate) const ALL: &[(&str, Make)] = &[
    ("caches", caches::program),
    ("locks", locks::program),
    ("semaphores", semaphores::program),
    ("barriers", barriers::program),
    ("queues", queues::program),
    ("counters", counters::program),
    ("decisions", decisions::program),
    ("tasks", tasks::program),
];

/// The folder for everything that programs create. The world keeps the changes below it.
pub(crate) const ROOT: &str = "/recipes";

pub(crate) type Step = Result<(), Violation>;

/// What the clients of one recipe do, and what must hold among them.
#[allow(unused_variables)] // the names of arguments say what they are
pub(crate) trait Program {
    /// A client's process has started, or has opened another session after the last one was over.
    fn begin(&mut self, at: usize, desk: &mut Desk<'_>) -> Step;

    /// A recipe of the client has news.
    fn news(&mut self, at: usize, id: RecipeId, news: News, desk: &mut Desk<'_>) -> Step;

    /// A recipe of the client has ended, after its last news.
    fn over(&mut self, at: usize, id: RecipeId, desk: &mut Desk<'_>) -> Step;

    /// A request of the client has its outcome. `ask` is the number that [`Desk::ask`] returned.
    fn answer(
        &mut self,
        at: usize,
        ask: u64,
        outcome: Result<Reply, Error>,
        desk: &mut Desk<'_>,
    ) -> Step {
        Ok(())
    }

    /// The time of an alarm has come. `name` is what [`Desk::alarm`] was given.
    fn alarm(&mut self, at: usize, name: u64, desk: &mut Desk<'_>) -> Step;

    /// Somebody who knows no better deletes one of the recipe's nodes or folders, with this client.
    fn meddle(&mut self, at: usize, desk: &mut Desk<'_>) {}

    /// Whether the client has something that others want. Faults like to hit it then.
    fn holds(&self, at: usize) -> bool {
        false
    }

    /// What must hold at every moment.
    fn check(&self, desk: &Desk<'_>) -> Step {
        Ok(())
    }

    /// Whether the client has had what it wants since all faults have ended, and runs no recipe.
    fn is_done(&self, at: usize) -> bool;

    /// What must hold for all that the ensemble has decided.
    fn judge(&self, changes: &[Change]) -> Step {
        Ok(())
    }

    /// What the client does or waits for, for the report of a failure.
    fn describe(&self, at: usize) -> String;
}

/// A change below [`ROOT`] that the ensemble has decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) zxid: i64,
    pub(crate) path: String,
    pub(crate) what: Changed,
}

/// What a change does to its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Changed {
    Created(Vec<u8>),
    Set(Vec<u8>),
    /// By a request, or because its session is over.
    Deleted,
}

/// What a program wants a client to do.
pub(crate) enum Order {
    Begin(RecipeId, Box<dyn Recipe>),
    Stop(RecipeId),
    Ask(u64, Request),
    Alarm(Duration, u64),
}

/// Through this a program sees the world and acts in it, for one client at a time.
pub(crate) struct Desk<'a> {
    pub(crate) rng: &'a mut Rng,
    /// The mean time between two acts of a client.
    pub(crate) pace: Duration,
    pub(crate) is_calm: bool,
    pub(crate) has_even_clocks: bool,
    /// Whether each client's session is certain to live.
    pub(crate) certain: Vec<bool>,
    /// The last number that was given to a recipe or a request.
    pub(crate) numbers: &'a mut u32,
    pub(crate) orders: Vec<Order>,
    pub(crate) marks: Vec<&'static str>,
}

impl Desk<'_> {
    /// Begins a recipe.
    pub(crate) fn begin(&mut self, recipe: impl Recipe + 'static) -> RecipeId {
        let id = RecipeId(self.number());
        self.orders.push(Order::Begin(id, Box::new(recipe)));
        id
    }

    /// Tells a recipe that the caller has had enough of it.
    pub(crate) fn stop(&mut self, id: RecipeId) {
        self.orders.push(Order::Stop(id));
    }

    /// Makes a request. A watcher in it gets no events here: recipes have their own.
    pub(crate) fn ask(&mut self, request: Request) -> u64 {
        let number = u64::from(self.number());
        self.orders.push(Order::Ask(number, request));
        number
    }

    /// Has [`Program::alarm`] called after about `mean`, seldom much sooner or later.
    pub(crate) fn alarm(&mut self, mean: Duration, name: u64) {
        let after = sim_kit::chance::around(self.rng, mean);
        self.orders.push(Order::Alarm(after, name));
    }

    /// Whether all faults have ended, so that everybody must be served within a bound.
    pub(crate) fn is_calm(&self) -> bool {
        self.is_calm
    }

    /// Whether the clocks of clients and members differ no more than the documentation allows.
    pub(crate) fn has_even_clocks(&self) -> bool {
        self.has_even_clocks
    }

    /// Whether a client can be sure, by its own clock, that its session lives at this moment.
    pub(crate) fn is_certain(&self, at: usize) -> bool {
        self.certain.get(at).is_some_and(|certain| *certain)
    }

    /// Counts that something happened.
    pub(crate) fn mark(&mut self, what: &'static str) {
        self.marks.push(what);
    }

    fn number(&mut self) -> u32 {
        *self.numbers += 1;
        *self.numbers
    }
}

/// Whether a recipe may fail for this reason, in a world with these faults.
fn may_fail(loss: &Loss) -> bool {
    matches!(loss, Loss::Doubtful | Loss::Deleted | Loss::Error(Error::SessionExpired))
}
