//! A client's process: the production client, its clock, and its connection.

use crate::programs::ClientCommand;
use base::Time;
use client_core::{FRAME_SIZE_MAX_DEFAULT, FrameReceiveBuffer, LinkId, RecipeId, RecipeRunner};
use sim_kit::clock::Clock;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// The state of a client process, running or not.
#[derive(Default)]
pub(crate) struct AppProcess {
    /// `None` while the process is not running.
    pub(crate) recipes: Option<RecipeRunner>,
    /// The recipes that the program has started and that have not yet been reported to it as
    /// finished.
    pub(crate) running: BTreeSet<RecipeId>,
    pub(crate) clock: Clock,
    /// The number of sessions started so far. Events of earlier sessions are dropped.
    pub(crate) session_generation: u64,
    pub(crate) paused_until: Time,
    pub(crate) socket: Option<AppConnection>,
    /// Commands from the program that the session has not executed yet.
    pub(crate) commands: VecDeque<ClientCommand>,
    /// When the next timer event of the session is scheduled.
    pub(crate) wake_at: Option<Time>,
    /// If set, the connection breaks during the next write. The value says whether the request or
    /// the response is lost.
    pub(crate) planned_loss: Option<PlannedMessageLoss>,
    /// How long the process pauses right after sending its next read. The pause makes the response
    /// stale by the time the process resumes.
    pub(crate) pause_after_read: Option<Duration>,
    /// A member and a time. Until the session is connected or the time has passed, every connection
    /// goes to this member, whichever host the session dials.
    pub(crate) wanted_member: Option<(usize, Time)>,
}

/// A connection that a process is establishing or using.
pub(crate) struct AppConnection {
    /// The session's id for the connection.
    pub(crate) id: LinkId,
    /// The simulator's id for the connection.
    pub(crate) link: u32,
    pub(crate) is_open: bool,
    pub(crate) frames: FrameReceiveBuffer,
}

/// Which message is lost when the connection breaks during the next write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlannedMessageLoss {
    Request,
    Answer,
}

impl AppConnection {
    pub(crate) fn new(id: LinkId, link: u32) -> AppConnection {
        AppConnection {
            id,
            link,
            is_open: false,
            frames: FrameReceiveBuffer::new(FRAME_SIZE_MAX_DEFAULT),
        }
    }
}

impl AppProcess {
    /// Whether the client can be sure at this moment that its session is alive.
    pub(crate) fn is_session_surely_alive(&self, now: Time) -> bool {
        self.recipes.as_ref().is_some_and(|recipes| {
            let session = recipes.session();
            !session.state().is_final() && self.clock.local_time(now) < recipes.certain_until()
        })
    }

    /// The simulator's id for the current connection.
    pub(crate) fn link(&self) -> Option<u32> {
        self.socket.as_ref().map(|connection| connection.link)
    }

    /// The id of the session; 0 if there is none.
    pub(crate) fn session_id(&self) -> i64 {
        self.recipes.as_ref().map_or(0, |recipes| recipes.session().identity().session_id)
    }
}
