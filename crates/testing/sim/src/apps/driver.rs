//! The simulated driver of a client process. It does the work of the production client's async
//! driver, but with simulator events in place of sockets and timers.

use super::process::{Lost, Process, Socket};
use crate::events::{Event, Owner, Step, World};
use crate::programs::{Order, Program, ProgramContext};
use base::Time;
use client_core::{
    Config, ConnectString, Ctx, Input, LinkId, News, Output, RecipeId, Recipes, Session,
};
use sim_kit::checker::Violation;
use std::time::Duration;
use wire::OpCode;

/// A scheduled event of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppEvent {
    /// The process opens a session.
    Begin,
    /// A timer of the session may have expired.
    Wake,
    /// A connection attempt succeeds or fails.
    Dialed { link: u32 },
    /// The session executes the next command (`Order`) that the program has issued.
    Obey,
    /// An alarm that the program set fires.
    Alarm { name: u64 },
}

impl World {
    pub(crate) fn schedule_app_event(&mut self, after: Duration, app: usize, deed: AppEvent) {
        let life = self.apps[app].life;
        self.schedule(after, Event::App { app, life, deed });
    }

    /// Ends the current process or session, if any, and starts a new one after the delay `after`.
    pub(crate) fn start_app(&mut self, app: usize, after: Duration) {
        if let Some(socket) = self.apps[app].socket.take() {
            self.close_client_end(socket.link);
        }
        let process = &mut self.apps[app];
        process.life += 1;
        process.orders.clear();
        process.running.clear();
        (process.recipes, process.wake_at) = (None, None);
        (process.loses, process.dozes) = (None, None);
        self.schedule_app_event(after, app, AppEvent::Begin);
    }

    pub(crate) fn app_acts(&mut self, app: usize, deed: AppEvent) -> Step {
        match deed {
            AppEvent::Begin => self.open_session(app),
            AppEvent::Wake if self.apps[app].wake_at.is_some_and(|at| at <= self.now) => {
                self.apps[app].wake_at = None;
                self.feed_input(app, Input::TimerExpired)
            }
            AppEvent::Wake => Ok(()), // superseded by a later event
            AppEvent::Dialed { link } => self.dialed(app, link),
            AppEvent::Obey => self.execute_order(app),
            AppEvent::Alarm { name } => {
                self.call_program(app, |program, cx| program.alarm(app, name, cx))
            }
        }
    }

    fn open_session(&mut self, app: usize) -> Step {
        let names: Vec<String> = (0..self.sites.len()).map(|at| format!("member{at}")).collect();
        let servers: ConnectString = names.join(",").parse().expect("the names are valid");
        let mut config = Config::new(servers);
        // Members keep serving for a few ticks after they have lost the leader. Often draw a
        // session timeout that is shorter than that.
        let drawn = self.options.tick * *self.rng.pick(&[2, 3, 4, 6, 16]);
        // Only responses prove to a client that its session is alive. With Totem, a ping may queue
        // behind a write, which takes up to three token rotations. The timeout must allow for that,
        // or no client could keep a lock.
        let hops = if self.options.is_totem() { self.sites.len() as u32 * 3 } else { 0 };
        config.session_timeout = drawn.max(self.options.net_config().latency * hops * 3);
        if self.net.is_steady {
            config.session_timeout = crate::sandbox::SESSION_TIMEOUT;
        }
        config.seed = self.rng.next_u64();
        let process = &mut self.apps[app];
        let local = process.clock.local(self.now);
        process.recipes = Some(Recipes::new(Session::new(config, local)));
        self.reached.sessions += 1;
        self.call_program(app, |program, cx| program.begin(app, cx))?;
        self.plan_wake(app);
        Ok(())
    }

    /// Calls the program for one client, and schedules the commands (`Order`) that the program
    /// issues.
    pub(crate) fn call_program(
        &mut self,
        app: usize,
        call: impl FnOnce(&mut dyn Program, &mut ProgramContext<'_>) -> Step,
    ) -> Step {
        let Some(mut program) = self.program.take() else { return Ok(()) };
        let mut cx = self.cx();
        let outcome = call(&mut *program, &mut cx).and_then(|()| program.check(&cx));
        let (orders, marks) = (cx.orders, cx.marks);
        self.program = Some(program);
        for mark in marks {
            *self.reached.marks.entry(mark).or_default() += 1;
        }
        for order in orders {
            if let Order::Alarm(after, name) = order {
                self.schedule_app_event(after, app, AppEvent::Alarm { name });
                continue;
            }
            self.apps[app].orders.push_back(order);
            let delay = self.between(Duration::from_micros(1), Duration::from_micros(50));
            self.schedule_app_event(delay, app, AppEvent::Obey);
        }
        outcome
    }

    fn cx(&mut self) -> ProgramContext<'_> {
        ProgramContext {
            pace: self.options.think,
            is_calm: self.healed,
            has_even_clocks: self.options.apps.is_none_or(|apps| apps.even_clocks),
            certain: self.apps.iter().map(|process| process.is_certain(self.now)).collect(),
            numbers: &mut self.numbers,
            rng: &mut self.rng,
            orders: Vec::new(),
            marks: Vec::new(),
        }
    }

    fn execute_order(&mut self, app: usize) -> Step {
        match self.apps[app].orders.pop_front() {
            Some(Order::Begin(id, recipe)) => {
                self.apps[app].running.insert(id);
                self.take_turn(app, |recipes, now, out, news| {
                    recipes.begin(now, id, recipe, out, news);
                })
            }
            Some(Order::Stop(id)) => {
                self.take_turn(app, |recipes, now, out, news| recipes.stop(now, id, out, news))
            }
            Some(Order::Ask(number, request)) => {
                let ctx = Ctx(number);
                let timeout = self.net.is_steady.then_some(crate::sandbox::REQUEST_TIMEOUT);
                let deadline = timeout.map(|it| self.apps[app].clock.local(self.now) + it);
                self.feed_input(app, Input::Submitted { ctx, request, deadline })
            }
            Some(Order::Alarm(..)) | None => Ok(()),
        }
    }

    fn feed_input(&mut self, app: usize, input: Input) -> Step {
        self.take_turn(app, |recipes, now, out, news| recipes.handle(now, input, out, news))
    }

    /// Feeds one input to the session and performs all resulting outputs before the next input.
    fn take_turn(
        &mut self,
        app: usize,
        turn: impl FnOnce(&mut Recipes, Time, &mut Vec<Output>, &mut Vec<(RecipeId, News)>),
    ) -> Step {
        let process = &mut self.apps[app];
        let local = process.clock.local(self.now);
        let (life, mut out, mut news) = (process.life, Vec::new(), Vec::new());
        let Some(recipes) = &mut process.recipes else { return Ok(()) };
        turn(recipes, local, &mut out, &mut news);
        for output in out {
            self.perform_for(app, output)?;
        }
        for (id, news) in news {
            let text = format!("{news:?}");
            self.note("news", app as u64, u64::from(id.0), text.as_bytes());
            self.show(|| format!("client {app}: {text}"));
            self.call_program(app, |program, cx| program.news(app, id, news, cx))?;
        }
        self.report_finished_recipes(app)?;
        if self.apps[app].life == life {
            self.end_session(app)?;
        }
        self.plan_wake(app);
        Ok(())
    }

    /// Notifies the program of the recipes that have finished. Called after their last events were
    /// delivered.
    fn report_finished_recipes(&mut self, app: usize) -> Step {
        let Process { recipes: Some(recipes), running, .. } = &mut self.apps[app] else {
            return Ok(());
        };
        let over: Vec<RecipeId> =
            running.iter().copied().filter(|id| !recipes.is_running(*id)).collect();
        for id in &over {
            running.remove(id);
        }
        for id in over {
            self.call_program(app, |program, cx| program.over(app, id, cx))?;
        }
        Ok(())
    }

    fn perform_for(&mut self, app: usize, output: Output) -> Step {
        match output {
            Output::Dial { link, host } => {
                let member = host.name.trim_start_matches("member").parse().unwrap_or(0);
                self.dial(app, link, self.apps[app].pinned.unwrap_or(member));
            }
            Output::Hangup { link } => {
                if let Some(socket) = self.apps[app].socket.take_if(|socket| socket.id == link) {
                    self.close_client_end(socket.link);
                }
            }
            Output::Send { link, bytes } => self.send_for(app, link, bytes),
            Output::Completed { ctx, outcome } => {
                self.note("answer", app as u64, ctx.0, format!("{outcome:?}").as_bytes());
                self.show(|| format!("client {app}: request {} has {outcome:?}", ctx.0));
                self.call_program(app, |program, cx| program.answer(app, ctx.0, outcome, cx))?;
            }
            Output::State(state) => {
                self.note("state", app as u64, state as u64, &[]);
                let id = self.apps[app].session();
                self.show(|| format!("client {app}: session {id:#x} is {state:?}"));
            }
            Output::Event { event, .. } => {
                self.call_program(app, |program, _| program.watched(app, event))?;
            }
            // The sessions of programs do not accept read-only servers.
            Output::Probe { .. } => {}
        }
        Ok(())
    }

    /// Restarts the process if its session has ended.
    fn end_session(&mut self, app: usize) -> Step {
        let Some(recipes) = &self.apps[app].recipes else { return Ok(()) };
        if !recipes.session().state().is_final() {
            return Ok(());
        }
        if !recipes.is_idle() {
            let what = format!("a recipe of client {app} continues without a session: {recipes:?}");
            return Err(Violation::new("recipe.outlives", what));
        }
        self.reached.refusals += 1;
        let after = self.around(self.options.think);
        self.start_app(app, after);
        Ok(())
    }

    fn dial(&mut self, app: usize, id: LinkId, member: usize) {
        let link = self.new_link(Owner::App(app), member);
        self.apps[app].socket = Some(Socket::new(id, link));
        let mut delay = self.between(Duration::from_micros(60), Duration::from_micros(500));
        if let Some(wall) = self.links.get(&link).map(|link| link.walled_until) {
            delay = delay.max(wall.since(self.now));
        }
        self.schedule_app_event(delay, app, AppEvent::Dialed { link });
    }

    fn dialed(&mut self, app: usize, link: u32) -> Step {
        let member = self.links.get(&link).map_or(0, |link| link.member);
        let is_up = self.sites[member].host.is_some();
        let Some(socket) = &mut self.apps[app].socket else { return Ok(()) };
        if socket.link != link || socket.is_open {
            return Ok(());
        }
        let id = socket.id;
        if !is_up {
            self.apps[app].socket = None;
            return self.feed_input(app, Input::ConnectFailed { link: id });
        }
        socket.is_open = true;
        self.feed_input(app, Input::Connected { link: id })
    }

    fn send_for(&mut self, app: usize, id: LinkId, bytes: Vec<u8>) {
        let process = &mut self.apps[app];
        let Some(link) = process.socket.as_ref().filter(|s| s.id == id).map(|s| s.link) else {
            return;
        };
        let op = operation(&bytes);
        let lost = if op.is_some_and(is_write) { process.loses.take() } else { None };
        let dozes = if op.is_some_and(is_read) { process.dozes.take() } else { None };
        if lost != Some(Lost::Request) {
            self.send_to_server(link, bytes);
        }
        if let Some(lost) = lost {
            self.show(|| format!("client {app}: loses {lost:?}"));
            self.cut_app(link, true);
        }
        if let Some(lasts) = dozes {
            self.pause_app(app, lasts);
        }
    }

    /// Handles bytes received from the server.
    pub(crate) fn app_receives(&mut self, app: usize, link: u32, bytes: &[u8]) -> Step {
        let socket = self.apps[app].socket.as_mut().filter(|socket| socket.link == link);
        let Some(socket) = socket else { return Ok(()) };
        socket.frames.buffer.extend_from_slice(bytes);
        // The session may close the connection after any frame; the rest is then ignored.
        while let Some(socket) = self.apps[app].socket.as_mut().filter(|s| s.link == link) {
            let id = socket.id;
            match socket.frames.next_frame() {
                Ok(Some(frame)) => self.feed_input(app, Input::Received { link: id, frame })?,
                Ok(None) => break,
                Err(error) => return Err(Violation::new("frame", error.to_string())),
            }
        }
        Ok(())
    }

    /// Notifies the process that its connection is lost.
    pub(crate) fn app_lost(&mut self, app: usize, link: u32) -> Step {
        let Some(socket) = self.apps[app].socket.take_if(|socket| socket.link == link) else {
            return Ok(());
        };
        let id = socket.id;
        let input = if socket.is_open {
            Input::Disconnected { link: id }
        } else {
            Input::ConnectFailed { link: id }
        };
        self.feed_input(app, input)
    }

    /// Schedules a wake-up for the session's next deadline.
    pub(crate) fn plan_wake(&mut self, app: usize) {
        let process = &mut self.apps[app];
        let Some(deadline) = process.recipes.as_ref().and_then(Recipes::deadline) else { return };
        let at = process.clock.world(deadline).max(self.now);
        if process.wake_at.is_none_or(|earlier| at < earlier) {
            process.wake_at = Some(at);
            let life = process.life;
            self.schedule_at(at, Event::App { app, life, deed: AppEvent::Wake });
        }
    }

    /// Whether all recipe clients have finished their programs and left no ephemeral znode behind.
    pub(crate) fn apps_have_left(&self) -> bool {
        let is_done = |app| self.program.as_ref().is_none_or(|program| program.is_done(app));
        (0..self.apps.len()).all(is_done) && self.left_nodes().is_some_and(|left| left.is_empty())
    }

    /// The ephemeral znodes that exist on the leader, or on any member of a ring. Returns `None` if
    /// no such member is serving.
    fn left_nodes(&self) -> Option<Vec<String>> {
        let leads = |member: &&usize| {
            let site = &self.sites[**member];
            site.serves() && (site.leads() || self.options.orders_requests())
        };
        let leader = self.core.iter().find(leads)?;
        let tree = &self.sites[*leader].host.as_ref()?.shared.0.borrow().tree;
        Some(tree.sessions().flat_map(|(session, _)| tree.ephemerals(session)).collect())
    }

    /// Describes why each unfinished client is stuck, for the failure report.
    pub(crate) fn unserved_apps(&self) -> Vec<String> {
        let Some(program) = &self.program else { return Vec::new() };
        let describe = |(at, process): (usize, &Process)| {
            let state = process.recipes.as_ref().map(|recipes| recipes.session().state());
            format!("client {at}, {state:?}: {}", program.describe(at))
        };
        let waiting = self.apps.iter().enumerate().filter(|(at, _)| !program.is_done(*at));
        let left =
            self.left_nodes().into_iter().flatten().map(|path| format!("{path} was not deleted"));
        waiting.map(describe).chain(left).collect()
    }
}

/// The opcode of a request frame.
pub(crate) fn operation(frame: &[u8]) -> Option<OpCode> {
    let op = frame.get(8..12)?.try_into().map(i32::from_be_bytes).ok()?;
    OpCode::from_number(op)
}

fn is_write(op: OpCode) -> bool {
    use OpCode::{Create, Create2, CreateContainer, Delete, Multi, SetData};
    matches!(op, Create | Create2 | CreateContainer | Delete | Multi | SetData)
}

fn is_read(op: OpCode) -> bool {
    use OpCode::{Exists, GetChildren, GetChildren2, GetData};
    matches!(op, Exists | GetChildren | GetChildren2 | GetData)
}
