//! A session with the recipes that run on it.

use super::liveness::SessionLiveness;
use super::{Recipe, RecipeInput, RecipeOutput, RecipeUpdate};
use crate::session::{Input, Output, RequestId, Session, State};
use crate::{Error, Event, Request, WatcherId};
use base::{Machine, Time};
use std::collections::{BTreeMap, VecDeque};

/// A recipe's id, chosen by the caller. It must be below 2^31 - 1 and unique within the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecipeId(pub u32);

/// A session and the recipes that run on it.
///
/// The caller's own requests pass through unchanged. Their ids must be below
/// [`RecipeRunner::NUMBERS`], where the ids of recipe requests start.
#[derive(Debug)]
pub struct RecipeRunner {
    pub(crate) session: Session,
    running: BTreeMap<RecipeId, RunningRecipe>,
    /// Whether the session may have expired, as last reported to all recipes.
    is_session_in_doubt: bool,
    liveness: SessionLiveness,
    /// Empty between inputs; kept to reuse the allocation.
    pending_inputs: VecDeque<(RecipeId, RecipeInput)>,
}

#[derive(Debug)]
struct RunningRecipe {
    recipe: Box<dyn Recipe>,
    watches: RecipeWatches,
}

/// The watches of a recipe that are set or being set.
#[derive(Debug, Default)]
struct RecipeWatches {
    /// Maps request ids to watcher ids.
    by_request: BTreeMap<u32, u32>,
    /// Maps watcher ids to the request id and whether the watch is persistent.
    by_watcher: BTreeMap<u32, (u32, bool)>,
    last: u32,
}

impl RecipeWatches {
    /// Allocates a watcher id for request `n`. Also returns the id of the watcher that the new one
    /// replaces.
    fn allocate_watcher_id(&mut self, n: u32, stays: bool) -> (u32, Option<u32>) {
        loop {
            self.last = self.last.wrapping_add(1);
            // Ids wrap around after billions of watches, and early ones may still be in use.
            if !self.by_watcher.contains_key(&self.last) {
                break;
            }
        }
        let earlier = self.by_request.insert(n, self.last);
        if let Some(earlier) = earlier {
            self.by_watcher.remove(&earlier);
        }
        self.by_watcher.insert(self.last, (n, stays));
        (self.last, earlier)
    }

    /// Translates an event into a fact for the recipe. A one-time watch is removed.
    fn event_to_input(&mut self, watcher: u32, event: &Event) -> Option<RecipeInput> {
        let (n, stays) = *self.by_watcher.get(&watcher)?;
        if stays {
            return Some(RecipeInput::Event(n, event.clone()));
        }
        self.by_watcher.remove(&watcher);
        self.by_request.remove(&n);
        Some(RecipeInput::Changed(n))
    }
}

impl RecipeRunner {
    /// Request ids and watcher ids from this value upwards are reserved for recipes.
    pub const NUMBERS: u64 = 1 << 63;

    /// A session without any recipe yet.
    #[must_use]
    pub fn new(session: Session) -> RecipeRunner {
        let (running, inputs) = (BTreeMap::new(), VecDeque::new());
        RecipeRunner {
            liveness: SessionLiveness::new(&session),
            session,
            running,
            is_session_in_doubt: false,
            pending_inputs: inputs,
        }
    }

    /// The session.
    #[must_use]
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// The time until which no server can have expired the session. After that time the session may
    /// have expired, and its locks may belong to other clients, even if this client still appears
    /// connected. The value is maintained only while a recipe is running.
    #[must_use]
    pub fn certain_until(&self) -> Time {
        self.liveness.alive_until()
    }

    fn is_connected(&self) -> bool {
        matches!(self.session.state(), State::Connected | State::ReadOnly)
    }

    /// Whether no recipe runs.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Whether this recipe has started and not yet ended.
    #[must_use]
    pub fn is_running(&self, id: RecipeId) -> bool {
        self.running.contains_key(&id)
    }

    /// Passes one input to the session. Outputs that concern recipes are not added to `out`.
    pub fn handle(
        &mut self,
        now: Time,
        input: Input,
        out: &mut Vec<Output>,
        update: &mut Vec<(RecipeId, RecipeUpdate)>,
    ) {
        self.session.handle(now, input, out);
        self.take_liveness_replies(out);
        if !self.running.is_empty() {
            self.send_liveness_sync(now, out);
            // Check for a possible expiry before delivering responses: after a pause of this
            // process, the socket may hold stale responses.
            self.update_session_doubt(now);
            self.queue_recipe_inputs(out);
            self.process_pending_inputs(now, out, update);
        }
    }

    /// Starts a recipe.
    pub fn begin(
        &mut self,
        now: Time,
        id: RecipeId,
        recipe: Box<dyn Recipe>,
        out: &mut Vec<Output>,
        update: &mut Vec<(RecipeId, RecipeUpdate)>,
    ) {
        self.send_liveness_sync(now, out);
        self.update_session_doubt(now);
        self.running.insert(id, RunningRecipe { recipe, watches: RecipeWatches::default() });
        self.pending_inputs.push_back((id, connection_input(&self.session)));
        if self.is_session_in_doubt {
            self.pending_inputs.push_back((id, RecipeInput::Doubtful));
        }
        self.feed_recipe(now, id, RecipeInput::Begun, out, update);
    }

    /// Asks a recipe to clean up and end. Does nothing if it has already ended.
    pub fn stop(
        &mut self,
        now: Time,
        id: RecipeId,
        out: &mut Vec<Output>,
        update: &mut Vec<(RecipeId, RecipeUpdate)>,
    ) {
        self.feed_recipe(now, id, RecipeInput::Stopped, out, update);
    }

    /// The time at which the driver must pass [`Input::TimerExpired`] to `handle`, unless another
    /// input arrives first.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        let deadline = self.session.deadline();
        if self.running.is_empty() || self.session.state().is_final() {
            return deadline;
        }
        let doubt = (!self.is_session_in_doubt).then(|| self.liveness.alive_until());
        let proof = self.liveness.next_sync_at().filter(|_| self.is_connected());
        deadline.into_iter().chain(doubt).chain(proof).min()
    }

    fn feed_recipe(
        &mut self,
        now: Time,
        id: RecipeId,
        input: RecipeInput,
        out: &mut Vec<Output>,
        update: &mut Vec<(RecipeId, RecipeUpdate)>,
    ) {
        self.pending_inputs.push_back((id, input));
        self.process_pending_inputs(now, out, update);
    }

    /// Sends a `sync` request if one is due, so that the leader can confirm that the session is
    /// still alive.
    fn send_liveness_sync(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.is_connected() && self.liveness.next_sync_at().is_some_and(|next| next <= now) {
            self.liveness.on_sync_sent(now, &self.session);
            let request = Request::Sync { path: "/".to_owned() };
            let input =
                Input::Submitted { ctx: RequestId(LIVENESS_SYNC_ID), request, deadline: None };
            self.session.handle(now, input, out);
            self.take_liveness_replies(out);
        }
    }

    /// Removes from the session's outputs the responses to the `sync` requests that
    /// `send_liveness_sync` sent, and records those responses in `liveness`.
    fn take_liveness_replies(&mut self, out: &mut Vec<Output>) {
        let RecipeRunner { session, liveness, .. } = self;
        out.retain(|output| match output {
            Output::Completed { ctx: RequestId(LIVENESS_SYNC_ID), outcome } => {
                liveness.on_sync_reply(outcome.is_ok(), session);
                false
            }
            Output::State(State::Connected) => {
                liveness.on_connected(session);
                true
            }
            Output::State(_)
            | Output::Completed { .. }
            | Output::Event { .. }
            | Output::Dial { .. }
            | Output::Hangup { .. }
            | Output::Send { .. }
            | Output::Probe { .. } => true,
        });
    }

    /// Notifies all recipes when the session may have expired, and again when it is confirmed to be
    /// alive.
    fn update_session_doubt(&mut self, now: Time) {
        let is_doubtful = self.liveness.alive_until() <= now;
        if std::mem::replace(&mut self.is_session_in_doubt, is_doubtful) != is_doubtful {
            let input = if is_doubtful { RecipeInput::Doubtful } else { RecipeInput::Certain };
            self.pending_inputs.extend(self.running.keys().map(|id| (*id, input.clone())));
        }
    }

    /// Removes the outputs that concern recipes from `out`, and queues them as facts.
    fn queue_recipe_inputs(&mut self, out: &mut Vec<Output>) {
        let RecipeRunner { session, running, pending_inputs: inputs, .. } = self;
        out.retain_mut(|output| match output {
            Output::Completed { ctx: request_id, outcome }
                if request_id.0 >= RecipeRunner::NUMBERS =>
            {
                let (id, n) = unpack_id(request_id.0);
                let outcome = std::mem::replace(outcome, Err(Error::Closed));
                inputs.push_back((id, RecipeInput::Answered(n, outcome)));
                false
            }
            Output::Event { watcher, event } if watcher.0 >= RecipeRunner::NUMBERS => {
                let (id, watcher) = unpack_id(watcher.0);
                let input =
                    running.get_mut(&id).and_then(|r| r.watches.event_to_input(watcher, event));
                inputs.extend(input.map(|input| (id, input)));
                false
            }
            Output::State(state) if state.is_final() => {
                let error = session.ending().cloned().unwrap_or(Error::Closed);
                inputs.extend(running.keys().map(|id| (*id, RecipeInput::Ended(error.clone()))));
                true
            }
            Output::State(_) => {
                let input = connection_input(session);
                inputs.extend(running.keys().map(|id| (*id, input.clone())));
                true
            }
            Output::Completed { .. }
            | Output::Event { .. }
            | Output::Dial { .. }
            | Output::Hangup { .. }
            | Output::Send { .. }
            | Output::Probe { .. } => true,
        });
    }

    /// Delivers the queued facts to the recipes and executes their steps, until no facts remain.
    fn process_pending_inputs(
        &mut self,
        now: Time,
        out: &mut Vec<Output>,
        update: &mut Vec<(RecipeId, RecipeUpdate)>,
    ) {
        let (mut outputs, mut fresh) = (Vec::new(), Vec::new());
        while let Some((id, input)) = self.pending_inputs.pop_front() {
            let Some(running) = self.running.get_mut(&id) else { continue };
            running.recipe.handle(input, &mut outputs);
            for output in outputs.drain(..) {
                match output {
                    RecipeOutput::Ask(n, request) => {
                        self.submit_request(now, id, n, request, &mut fresh)
                    }
                    RecipeOutput::Tell(told) => update.push((id, told)),
                    RecipeOutput::Over => self.remove_recipe(now, id, &mut fresh),
                }
            }
            self.queue_recipe_inputs(&mut fresh);
            out.append(&mut fresh);
        }
    }

    fn submit_request(
        &mut self,
        now: Time,
        id: RecipeId,
        n: u32,
        mut request: Request,
        out: &mut Vec<Output>,
    ) {
        let Some(running) = self.running.get_mut(&id) else { return };
        let mut earlier = None;
        let stays = matches!(request, Request::AddWatch { .. });
        if let Some(watcher) = request.watcher_mut() {
            let number;
            (number, earlier) = running.watches.allocate_watcher_id(n, stays);
            *watcher = WatcherId(pack_id(id, number));
        }
        let input = Input::Submitted { ctx: RequestId(pack_id(id, n)), request, deadline: None };
        self.session.handle(now, input, out);
        if let Some(watcher) = earlier {
            let watcher = WatcherId(pack_id(id, watcher));
            self.session.handle(now, Input::Unwatched { watcher }, out);
        }
    }

    /// Removes a recipe that has ended, and its remaining watches.
    fn remove_recipe(&mut self, now: Time, id: RecipeId, out: &mut Vec<Output>) {
        let watches = self.running.remove(&id).map(|running| running.watches);
        for watcher in watches.into_iter().flat_map(|watches| watches.by_watcher.into_keys()) {
            let watcher = WatcherId(pack_id(id, watcher));
            self.session.handle(now, Input::Unwatched { watcher }, out);
        }
    }
}

fn connection_input(session: &Session) -> RecipeInput {
    match session.state() {
        State::Connected | State::ReadOnly => RecipeInput::Connected(session.identity().session_id),
        State::Connecting
        | State::Suspended
        | State::Expired
        | State::AuthFailed
        | State::Closed => RecipeInput::Disconnected,
    }
}

/// The id of the sync request by which the leader confirms that the session is alive.
const LIVENESS_SYNC_ID: u64 = u64::MAX;

fn pack_id(id: RecipeId, n: u32) -> u64 {
    RecipeRunner::NUMBERS | u64::from(id.0) << 32 | u64::from(n)
}

fn unpack_id(number: u64) -> (RecipeId, u32) {
    let [high, low] = [number >> 32 & u64::from(u32::MAX >> 1), number & u64::from(u32::MAX)];
    let part = |part| u32::try_from(part).expect("it was masked");
    (RecipeId(part(high)), part(low))
}
