//! Shared logic for programs whose clients acquire a resource, hold it for a while and release it.
//! One such attempt is a turn.
//!
//! Each client tries repeatedly, and sometimes cancels at a random moment. A holder works with the
//! resource and keeps working for a while after losing it, as real programs do. After the faults
//! have ended, every client acquires the resource once more and then stops.

use super::ProgramContext;
use client_core::{Recipe, RecipeId};
use sim_kit::checker::Violation;

/// The clients of a program. `T` is the program's state for one turn.
#[derive(Debug)]
pub(super) struct Turns<T> {
    clients: Vec<Client<T>>,
}

#[derive(Debug)]
struct Client<T> {
    turn: Option<Turn<T>>,
    /// Whether the client has held the resource since all faults ended.
    is_served: bool,
}

/// One attempt to acquire, hold and release the resource.
#[derive(Clone, Debug)]
pub(super) struct Turn<T> {
    id: RecipeId,
    pub(super) what: T,
    /// Whether the recipe reports that the resource is held.
    pub(super) is_held: bool,
    /// Whether the caller has stopped the recipe.
    pub(super) is_stopped: bool,
}

/// The action that is due when an alarm fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    /// The client starts another turn.
    Next,
    /// The client works with the resource.
    Work,
    Nothing,
}

/// Alarms are identified by numbers. Every alarm except `NEXT` belongs to a turn, and its number is
/// one of these constants plus the turn's id.
const NEXT: u64 = 0;
const WORK: u64 = 1 << 32;
const LEAVE: u64 = 2 << 32;
const PURPOSE: u64 = 3 << 32;

impl<T> Turns<T> {
    pub(super) fn new(clients: usize) -> Turns<T> {
        let client = |_| Client { turn: None, is_served: false };
        Turns { clients: (0..clients).map(client).collect() }
    }

    /// Resets a client that has opened a new session.
    pub(super) fn begin(&mut self, at: usize, cx: &mut ProgramContext<'_>) {
        self.clients[at].turn = None;
        cx.alarm(cx.pace / 4, NEXT);
    }

    /// Starts a turn, which the client may cancel at any moment.
    pub(super) fn take(
        &mut self,
        at: usize,
        recipe: impl Recipe + 'static,
        what: T,
        cx: &mut ProgramContext<'_>,
    ) {
        let id = cx.begin(recipe);
        self.clients[at].turn = Some(Turn { id, what, is_held: false, is_stopped: false });
        if !cx.is_calm && cx.rng.one_in(3) {
            let patience = cx.pace * *cx.rng.pick(&[0, 1, 4, 20]);
            cx.alarm(patience, LEAVE | u64::from(id.0));
        }
    }

    /// Handles the recipe's report that the resource is held. At that moment the client must be
    /// sure, by its own clock, that its session is alive. Returns the turn's state, unless the turn
    /// was cancelled.
    pub(super) fn held(
        &mut self,
        at: usize,
        cx: &mut ProgramContext<'_>,
    ) -> Result<Option<&mut T>, Violation> {
        if !cx.is_certain(at) {
            let what = format!("client {at} acquires its turn, but its session may have expired");
            return Err(Violation::new("recipe.doubt", what));
        }
        let client = &mut self.clients[at];
        let Some(turn) = client.turn.as_mut().filter(|turn| !turn.is_stopped) else {
            return Ok(None);
        };
        let number = u64::from(turn.id.0);
        turn.is_held = true;
        client.is_served |= cx.is_calm;
        cx.mark("held");
        cx.alarm(cx.pace / 4, WORK | number);
        let lasts = cx.pace * *cx.rng.pick(&[0, 1, 1, 4, 20, 100]);
        cx.alarm(if cx.is_calm { cx.pace } else { lasts }, LEAVE | number);
        Ok(Some(&mut turn.what))
    }

    /// Schedules the client's next piece of work.
    pub(super) fn work_on(&self, at: usize, cx: &mut ProgramContext<'_>) {
        if let Some(turn) = &self.clients[at].turn {
            cx.alarm(cx.pace, WORK | u64::from(turn.id.0));
        }
    }

    /// Handles the recipe's report that the resource is lost.
    pub(super) fn lost(&mut self, at: usize, cx: &mut ProgramContext<'_>) {
        cx.mark("lost");
        if let Some(turn) = &mut self.clients[at].turn {
            turn.is_held = false;
        }
    }

    /// Handles the end of the turn's recipe.
    pub(super) fn over(&mut self, at: usize, cx: &mut ProgramContext<'_>) {
        self.clients[at].turn = None;
        cx.alarm(cx.pace, NEXT);
    }

    /// Returns the action that is due for an alarm. An alarm that cancels the turn is handled here.
    pub(super) fn alarm(&mut self, at: usize, name: u64, cx: &mut ProgramContext<'_>) -> Due {
        let is_done = self.is_done(at);
        let Some(turn) = &mut self.clients[at].turn else {
            return if name == NEXT && !is_done { Due::Next } else { Due::Nothing };
        };
        if name & !PURPOSE != u64::from(turn.id.0) || turn.is_stopped {
            return Due::Nothing;
        }
        match name & PURPOSE {
            WORK => {
                // A long turn from before the end of the faults could outlast the liveness check.
                if cx.is_calm {
                    cx.alarm(cx.pace, name - WORK + LEAVE);
                }
                Due::Work
            }
            LEAVE => {
                turn.is_stopped = true;
                cx.stop(turn.id);
                Due::Nothing
            }
            _ => Due::Nothing,
        }
    }

    pub(super) fn is_done(&self, at: usize) -> bool {
        self.clients[at].is_served && self.clients[at].turn.is_none()
    }

    pub(super) fn turn(&self, at: usize) -> Option<&Turn<T>> {
        self.clients[at].turn.as_ref()
    }

    /// The clients that can be sure, each by its own clock, that they hold the resource.
    pub(super) fn holders(&self, cx: &ProgramContext<'_>) -> impl Iterator<Item = (usize, &T)> {
        let turns = self.clients.iter().enumerate();
        turns.filter_map(|(at, client)| {
            let turn = client.turn.as_ref().filter(|turn| turn.is_held && !turn.is_stopped)?;
            (cx.has_even_clocks && cx.is_certain(at)).then_some((at, &turn.what))
        })
    }
}
