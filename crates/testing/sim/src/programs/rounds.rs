//! What programs have in common whose clients begin a recipe again and again, hold what it gives them
//! for a while, and stop it.
//!
//! A [`Kind`] says which recipe that is, and what must hold.

use super::{Change, Desk, Program, Step};
use base::Rng;
use checker::Violation;
use client_core::{Error, Loss, News, RecipeId};
use std::fmt::Debug;

/// One recipe, with what must hold for it.
pub(super) trait Kind: Debug {
    /// Whether the clients need each other, so that none may be done before all were served.
    const TOGETHER: bool = false;

    /// A client has opened a new session.
    fn renew(&mut self, _at: usize) {}

    /// Begins the next recipe of a client.
    fn start(&mut self, at: usize, desk: &mut Desk<'_>) -> RecipeId;

    /// Takes news that give the client something. It is called before it counts as holder.
    fn got(&mut self, at: usize, news: &News, desk: &mut Desk<'_>) -> Step;

    /// The client is done with what it holds, and stops the recipe next.
    fn leave(&mut self, _at: usize, _desk: &mut Desk<'_>) {}

    /// The recipe has ended. `is_known` says whether its last news tell what became of it.
    fn ended(&mut self, _at: usize, _is_known: bool) {}

    /// Begins a recipe that deletes what the client has left, if there is something.
    fn clean(&mut self, _at: usize, _desk: &mut Desk<'_>) -> Option<RecipeId> {
        None
    }

    /// Judges what clients hold at this moment, all of them certain of it.
    fn check(&self, _holders: &[usize]) -> Step {
        Ok(())
    }

    /// Judges all changes that the ensemble has decided.
    fn judge(&self, changes: &[Change]) -> Step;
}

#[derive(Debug)]
pub(super) struct Rounds<K> {
    kind: K,
    clients: Vec<Client>,
}

#[derive(Clone, Debug, Default)]
struct Client {
    turn: Option<RecipeId>,
    is_held: bool,
    /// Whether it has held something, which it may have lost since.
    has_held: bool,
    is_stopped: bool,
    /// Whether the last news tell what became of the recipe.
    is_known: bool,
    /// Whether it got what it wants since all faults have ended.
    is_served: bool,
    /// Whether it deletes what it has left.
    is_cleaning: bool,
    is_clean: bool,
}

/// What an alarm is for. The number of the recipe is added to the second.
const NEXT: u64 = 0;
const LEAVE: u64 = 1 << 32;

impl<K: Kind> Rounds<K> {
    pub(super) fn new(kind: K, clients: usize) -> Rounds<K> {
        Rounds { kind, clients: vec![Client::default(); clients] }
    }

    fn is_served(&self, at: usize) -> bool {
        match K::TOGETHER {
            true => self.clients.iter().all(|client| client.is_served),
            false => self.clients[at].is_served,
        }
    }

    fn next(&mut self, at: usize, desk: &mut Desk<'_>) {
        let is_served = self.is_served(at);
        let id = match is_served {
            true => self.kind.clean(at, desk),
            false => Some(self.kind.start(at, desk)),
        };
        let client = &mut self.clients[at];
        client.is_clean = id.is_none();
        let Some(id) = id else { return };
        let (turn, is_cleaning) = (Some(id), is_served);
        *client = Client { turn, is_cleaning, is_served: client.is_served, ..Client::default() };
        let gives_up = !desk.is_calm() && desk.rng.one_in(3);
        if !is_served && (gives_up || K::TOGETHER) {
            let patience = desk.pace * *desk.rng.pick(&[1, 4, 20]);
            desk.alarm(patience, LEAVE | u64::from(id.0));
        }
    }

    fn leave(&mut self, at: usize, desk: &mut Desk<'_>) {
        let Some(id) = self.clients[at].turn.filter(|_| !self.clients[at].is_stopped) else {
            return;
        };
        if K::TOGETHER && desk.is_calm() && !self.clients[at].has_held && !self.is_served(at) {
            // The others need this one.
            return desk.alarm(desk.pace, LEAVE | u64::from(id.0));
        }
        if self.clients[at].is_held {
            self.kind.leave(at, desk);
        }
        (self.clients[at].is_stopped, self.clients[at].is_held) = (true, false);
        desk.stop(id);
    }
}

impl<K: Kind> Program for Rounds<K> {
    fn begin(&mut self, at: usize, desk: &mut Desk<'_>) -> Step {
        if self.clients[at].turn.is_some() {
            self.kind.ended(at, false);
        }
        self.kind.renew(at);
        self.clients[at] = Client { is_served: self.clients[at].is_served, ..Client::default() };
        desk.alarm(desk.pace / 4, NEXT);
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm)] // the others give the client something
    fn news(&mut self, at: usize, id: RecipeId, news: News, desk: &mut Desk<'_>) -> Step {
        if self.clients[at].turn != Some(id) {
            return Err(Violation::new("turn.news", format!("client {at} hears {news:?}")));
        }
        if self.clients[at].is_cleaning {
            return Ok(());
        }
        match news {
            News::Waiting { .. } => desk.mark("waiting"),
            News::Lost(_) => {
                desk.mark("lost");
                self.clients[at].is_held = false;
            }
            News::Left => {}
            News::Failed(Loss::Doubtful | Loss::Deleted | Loss::Error(Error::SessionExpired)) => {
                desk.mark("failed");
            }
            News::Failed(_) | News::Stuck(_) => {
                return Err(Violation::new("turn.failed", format!("client {at}: {news:?}")));
            }
            news => {
                self.kind.got(at, &news, desk)?;
                let is_over = matches!(news, News::Done | News::Updated { .. } | News::Decided(_));
                let client = &mut self.clients[at];
                client.is_known = is_over;
                client.is_served |= desk.is_calm();
                client.is_held = !is_over && !client.is_stopped;
                client.has_held = true;
                desk.mark(if is_over { "done" } else { "held" });
                if !is_over {
                    let work = desk.pace * *desk.rng.pick(&[0, 1, 1, 4, 20]);
                    let work = if desk.is_calm() { desk.pace } else { work };
                    desk.alarm(work, LEAVE | u64::from(id.0));
                }
            }
        }
        Ok(())
    }

    fn over(&mut self, at: usize, _id: RecipeId, desk: &mut Desk<'_>) -> Step {
        if !self.clients[at].is_cleaning {
            self.kind.ended(at, self.clients[at].is_known);
        }
        self.clients[at].turn = None;
        desk.alarm(desk.pace, NEXT);
        Ok(())
    }

    fn alarm(&mut self, at: usize, name: u64, desk: &mut Desk<'_>) -> Step {
        let turn = self.clients[at].turn.map(|id| u64::from(id.0));
        if name == NEXT && turn.is_none() {
            self.next(at, desk);
        } else if name != NEXT && turn == Some(name & !LEAVE) {
            self.leave(at, desk);
        }
        Ok(())
    }

    fn check(&self, desk: &Desk<'_>) -> Step {
        if !desk.has_even_clocks() {
            return Ok(());
        }
        let clients = self.clients.iter().enumerate();
        let holders = clients.filter(|(at, client)| client.is_held && desk.is_certain(*at));
        self.kind.check(&holders.map(|(at, _)| at).collect::<Vec<_>>())
    }

    fn is_done(&self, at: usize) -> bool {
        self.is_served(at) && self.clients[at].turn.is_none() && self.clients[at].is_clean
    }

    fn judge(&self, changes: &[Change]) -> Step {
        self.kind.judge(changes)
    }

    fn describe(&self, at: usize) -> String {
        format!("{:?}", self.clients[at])
    }
}

/// A number that nobody else has.
pub(super) fn random(rng: &mut Rng) -> u128 {
    u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64())
}
