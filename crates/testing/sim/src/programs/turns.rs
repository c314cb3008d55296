//! Turns: what programs share whose clients get something, have it for a while and give it back.
//!
//! Each client tries again and again. Some give up at any moment. Who has it works with it, and goes
//! on for a while when it is lost, as programs do. When the faults have ended, everybody gets it once
//! more and is done.

use super::Desk;
use checker::Violation;
use client_core::{Recipe, RecipeId};

/// The clients of a program. `T` is what it knows of a turn.
#[derive(Debug)]
pub(super) struct Turns<T> {
    clients: Vec<Client<T>>,
}

#[derive(Debug)]
struct Client<T> {
    turn: Option<Turn<T>>,
    /// Whether it has had a turn since all faults have ended.
    is_served: bool,
}

/// One try, from its beginning to its end.
#[derive(Clone, Debug)]
pub(super) struct Turn<T> {
    id: RecipeId,
    pub(super) what: T,
    /// Whether the recipe says that it has what it wants.
    pub(super) is_held: bool,
    /// Whether the caller has given it up.
    pub(super) is_stopped: bool,
}

/// What an alarm is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    /// The client begins another turn.
    Next,
    /// It works with what it has.
    Work,
    Nothing,
}

/// The names of alarms. All but the first belong to a turn, whose number is added to the name.
const NEXT: u64 = 0;
const WORK: u64 = 1 << 32;
const LEAVE: u64 = 2 << 32;
const PURPOSE: u64 = 3 << 32;

impl<T> Turns<T> {
    pub(super) fn new(clients: usize) -> Turns<T> {
        let client = |_| Client { turn: None, is_served: false };
        Turns { clients: (0..clients).map(client).collect() }
    }

    /// The client has a new session, and nothing else.
    pub(super) fn begin(&mut self, at: usize, desk: &mut Desk<'_>) {
        self.clients[at].turn = None;
        desk.alarm(desk.pace / 4, NEXT);
    }

    /// Begins a turn, which the client may give up at any moment.
    pub(super) fn take(
        &mut self,
        at: usize,
        recipe: impl Recipe + 'static,
        what: T,
        desk: &mut Desk<'_>,
    ) {
        let id = desk.begin(recipe);
        self.clients[at].turn = Some(Turn { id, what, is_held: false, is_stopped: false });
        if !desk.is_calm() && desk.rng.one_in(3) {
            let patience = desk.pace * *desk.rng.pick(&[0, 1, 4, 20]);
            desk.alarm(patience, LEAVE | u64::from(id.0));
        }
    }

    /// The recipe says that the client has what it wants, which must then be certain by the
    /// client's own clock. Returns the turn, unless it was given up.
    pub(super) fn held(
        &mut self,
        at: usize,
        desk: &mut Desk<'_>,
    ) -> Result<Option<&mut T>, Violation> {
        if !desk.is_certain(at) {
            let what =
                format!("client {at} hears that it is its turn, but its session may be over");
            return Err(Violation::new("recipe.doubt", what));
        }
        let client = &mut self.clients[at];
        let Some(turn) = client.turn.as_mut().filter(|turn| !turn.is_stopped) else {
            return Ok(None);
        };
        let number = u64::from(turn.id.0);
        turn.is_held = true;
        client.is_served |= desk.is_calm();
        desk.mark("held");
        desk.alarm(desk.pace / 4, WORK | number);
        let lasts = desk.pace * *desk.rng.pick(&[0, 1, 1, 4, 20, 100]);
        desk.alarm(if desk.is_calm() { desk.pace } else { lasts }, LEAVE | number);
        Ok(Some(&mut turn.what))
    }

    /// The client goes on to work soon.
    pub(super) fn work_on(&self, at: usize, desk: &mut Desk<'_>) {
        if let Some(turn) = &self.clients[at].turn {
            desk.alarm(desk.pace, WORK | u64::from(turn.id.0));
        }
    }

    /// The recipe says that it is lost.
    pub(super) fn lost(&mut self, at: usize, desk: &mut Desk<'_>) {
        desk.mark("lost");
        if let Some(turn) = &mut self.clients[at].turn {
            turn.is_held = false;
        }
    }

    /// The recipe of the client's turn has ended.
    pub(super) fn over(&mut self, at: usize, desk: &mut Desk<'_>) {
        self.clients[at].turn = None;
        desk.alarm(desk.pace, NEXT);
    }

    /// Says what an alarm is for. It gives up the turn by itself.
    pub(super) fn alarm(&mut self, at: usize, name: u64, desk: &mut Desk<'_>) -> Due {
        let is_done = self.is_done(at);
        let Some(turn) = &mut self.clients[at].turn else {
            return if name == NEXT && !is_done { Due::Next } else { Due::Nothing };
        };
        if name & !PURPOSE != u64::from(turn.id.0) || turn.is_stopped {
            return Due::Nothing;
        }
        match name & PURPOSE {
            WORK => Due::Work,
            LEAVE => {
                turn.is_stopped = true;
                desk.stop(turn.id);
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

    /// The clients that can be sure, each by its own clock, that they have what they want.
    pub(super) fn holders(&self, desk: &Desk<'_>) -> impl Iterator<Item = (usize, &T)> {
        let turns = self.clients.iter().enumerate();
        turns.filter_map(|(at, client)| {
            let turn = client.turn.as_ref().filter(|turn| turn.is_held && !turn.is_stopped)?;
            (desk.has_even_clocks() && desk.is_certain(at)).then_some((at, &turn.what))
        })
    }
}
