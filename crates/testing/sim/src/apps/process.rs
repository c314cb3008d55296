//! A client's process: the production client, its clock, and its connection.

use crate::programs::Order;
use base::Time;
use client_core::{FRAME_SIZE_MAX_DEFAULT, Frames, LinkId, RecipeId, Recipes};
use sim_kit::clock::Clock;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// A client's process, also while it does not run.
#[derive(Default)]
pub(crate) struct Process {
    /// `None` while the process does not run.
    pub(crate) recipes: Option<Recipes>,
    /// The recipes that the program has begun, and was not told to be over.
    pub(crate) running: BTreeSet<RecipeId>,
    pub(crate) clock: Clock,
    /// How often a session was begun. Events of earlier ones are dropped.
    pub(crate) life: u64,
    pub(crate) paused_until: Time,
    pub(crate) socket: Option<Socket>,
    /// What the program has ordered, and the session has not heard of yet.
    pub(crate) orders: VecDeque<Order>,
    /// When the next event for the session's timers comes.
    pub(crate) wake_at: Option<Time>,
    /// What becomes of the next write.
    pub(crate) loses: Option<Lost>,
    /// How long the process sleeps as soon as it has sent its next read. When it wakes, the answer
    /// is old.
    pub(crate) dozes: Option<Duration>,
}

/// The connection that a process makes or uses.
pub(crate) struct Socket {
    /// Its number in the session.
    pub(crate) id: LinkId,
    /// Its number in the world.
    pub(crate) link: u32,
    pub(crate) is_open: bool,
    pub(crate) frames: Frames,
}

/// What is lost with the connection on which the next write is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lost {
    Request,
    Answer,
}

impl Socket {
    pub(crate) fn new(id: LinkId, link: u32) -> Socket {
        Socket { id, link, is_open: false, frames: Frames::new(FRAME_SIZE_MAX_DEFAULT) }
    }
}

impl Process {
    /// Whether the client can be sure at this moment that its session lives.
    pub(crate) fn is_certain(&self, now: Time) -> bool {
        self.recipes.as_ref().is_some_and(|recipes| {
            let session = recipes.session();
            !session.state().is_final() && self.clock.local(now) < recipes.certain_until()
        })
    }

    /// The id of the session; 0 if there is none.
    pub(crate) fn session(&self) -> i64 {
        self.recipes.as_ref().map_or(0, |recipes| recipes.session().identity().session_id)
    }
}
