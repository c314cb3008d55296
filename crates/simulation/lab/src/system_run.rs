//! Runs one system: advances its time, performs commands, and keeps its recording.

use crate::command::{ParsedCommand, quote_truncated};
use crate::limits::EVENTS_MAX;
use crate::recorder::{Recorder, SharedRecorder};
use crate::recording::{
    ArgumentType, CommandDefinition, DisplayedRole, NoteKind, ProcessKind, PropertyVerdict,
    Recording,
};
use crate::systems::{self, CommandError, SimulatedSystem, SystemDefinition, faults};
use crate::verdicts;
use base::Time;
use sim_kit::Violation;
use std::cell::Ref;

/// A system and its recording.
pub(crate) struct SystemRun {
    definition: &'static SystemDefinition,
    system: Box<dyn SimulatedSystem>,
    recorder: SharedRecorder,
    /// The time up to which all events have happened.
    now: u64,
    steps: usize,
    /// The violation that ended the run, with its time.
    violation: Option<(u64, Violation)>,
}

impl SystemRun {
    /// Starts a system, which is given by its id and settings.
    pub(crate) fn new(text: &str, seed: u64) -> Result<SystemRun, String> {
        let (definition, settings) = systems::parse_system_spec(text)?;
        let recorder = SharedRecorder::default();
        recorder.borrow_mut().origin = definition.origin;
        let system = (definition.start)(&settings, seed, &recorder)?;
        let shared = recorder.clone();
        let recording = &mut shared.borrow_mut().recording;
        recording.title = definition.summary.title.to_owned();
        recording.is_model = definition.summary.is_model;
        recording.round_trip = definition.round_trip;
        recording.controls = system.supported_commands();
        recording.replicated_fields = definition.replicated_fields;
        recording.outages = system.can_write_at(0).map(|_| Vec::new());
        Ok(SystemRun { definition, system, recorder, now: 0, steps: 0, violation: None })
    }

    pub(crate) fn supported_commands(&self) -> Vec<CommandDefinition> {
        self.recorder().recording.controls.clone()
    }

    pub(crate) fn recorder(&self) -> Ref<'_, Recorder> {
        self.recorder.borrow()
    }

    pub(crate) fn now(&self) -> u64 {
        self.now
    }

    pub(crate) fn ready_time(&self) -> u64 {
        self.definition.ready
    }

    fn has_reached_limit(&self) -> bool {
        self.steps >= EVENTS_MAX || self.recorder().is_full()
    }

    fn has_ended(&self) -> bool {
        self.violation.is_some() || self.has_reached_limit()
    }

    /// Runs until the time `until`. If `is_done` returns true earlier, stops at the end of that
    /// microsecond. Returns whether `is_done` returned true.
    pub(crate) fn run_until(
        &mut self,
        mut until: u64,
        is_done: &dyn Fn(&SystemRun) -> bool,
    ) -> bool {
        let mut has_held = false;
        loop {
            if !has_held && is_done(self) {
                (has_held, until) = (true, self.now);
            }
            if self.has_ended() {
                return has_held;
            }
            self.steps += 1;
            let result = self.system.step(Time(self.definition.origin.0 + until * 1_000));
            let now = self.recorder().to_recording_micros(self.system.now());
            self.now = now;
            match result {
                Ok(true) => self.track_availability(),
                Ok(false) => return has_held,
                Err(violation) => self.record_violation(violation),
            }
        }
    }

    /// Performs a command now. If it has no effect, a note says why.
    pub(crate) fn execute_command(&mut self, text: &str) {
        if self.has_ended() {
            return;
        }
        let (now, definitions) = (self.system.now(), self.supported_commands());
        let command = ParsedCommand::parse(text, &definitions)
            .and_then(|it| it.resolve(&|word, kind| self.find_member(word, kind)));
        let result = command.map_err(CommandError::Refused).and_then(|command| {
            let mut recorder = self.recorder.borrow_mut();
            let id = |member: &usize| recorder.recording.members[*member].id.clone();
            // Say which members the words `leader` and `follower` meant.
            let is_symbolic = text.split([' ', ',']).any(|word| SERVER_SELECTORS.contains(&word));
            let is_server =
                |member: &&usize| recorder.recording.members[**member].kind == ProcessKind::Server;
            let servers = command.groups.iter().flatten().chain(&command.members).filter(is_server);
            let meant = trace::view::comma_separated(servers.map(id));
            let text = if is_symbolic { format!("{text} ({meant})") } else { text.to_owned() };
            recorder.add_note(now, command.members.first().copied(), NoteKind::Command, text);
            drop(recorder);
            match self.system.execute_custom_command(&command)? {
                true => Ok(()),
                false => faults::inject_fault(&mut *self.system, &self.recorder, &command),
            }
        });
        match result {
            Ok(()) => self.track_availability(),
            Err(CommandError::Violated(violation)) => self.record_violation(violation),
            Err(CommandError::Refused(why)) => {
                let text = format!("{} has no effect: {why}", quote_truncated(text));
                self.recorder.borrow_mut().add_note(now, None, NoteKind::Refused, text);
            }
        }
    }

    /// The member that a word names.
    pub(crate) fn find_member(&self, word: &str, argument: ArgumentType) -> Result<usize, String> {
        let recorder = self.recorder();
        let members = &recorder.recording.members;
        let category =
            |at: &usize| recorder.latest_state(*at).map_or(DisplayedRole::Down, |state| state.tone);
        let servers = || recorder.recording.servers();
        let running = || servers().filter(|at| category(at) != DisplayedRole::Down);
        // A replaced leader may still consider itself the leader, and its state then stops
        // changing. So among several leaders, pick the one whose state changed last.
        let changed = |at: &usize| members[*at].states.last().map(|(since, _)| *since);
        let leader =
            running().filter(|at| category(at) == DisplayedRole::Leading).max_by_key(changed);
        let leader = leader.or_else(|| running().next());
        let found = match word {
            "leader" => leader,
            "follower" => running().find(|at| Some(*at) != leader),
            "down" => servers().find(|at| category(at) == DisplayedRole::Down),
            _ => members.iter().position(|member| member.id == word),
        };
        let (kinds, noun): (&[_], _) = match argument {
            ArgumentType::Client => (&[ProcessKind::Client], "client"),
            ArgumentType::Member => (&[ProcessKind::Client, ProcessKind::Server], "member"),
            ArgumentType::Server
            | ArgumentType::Servers
            | ArgumentType::Milliseconds
            | ArgumentType::Number
            | ArgumentType::Path => (&[ProcessKind::Server], "server"),
        };
        found
            .filter(|at| kinds.contains(&members[*at].kind))
            .ok_or_else(|| format!("no {noun} is {}", quote_truncated(word)))
    }

    fn record_violation(&mut self, violation: Violation) {
        let (now, text) = (self.system.now(), violation.to_string());
        self.recorder.borrow_mut().add_note(now, None, NoteKind::Violation, text);
        self.violation = Some((self.now, violation));
    }

    fn track_availability(&mut self) {
        let mut recorder = self.recorder.borrow_mut();
        let mut is_available = false;
        for server in recorder.recording.servers().collect::<Vec<_>>() {
            let Some(can_write) = self.system.can_write_at(server) else { return };
            let runs =
                recorder.latest_state(server).is_some_and(|it| it.tone != DisplayedRole::Down);
            let outages = &mut recorder.recording.members[server].outages;
            update_outages(outages, self.now, runs && !can_write);
            is_available |= can_write;
        }
        if let Some(outages) = &mut recorder.recording.outages {
            update_outages(outages, self.now, !is_available);
        }
    }

    /// The verdicts so far: on the invariants, the consistency models and the session guarantees.
    pub(crate) fn verdicts(&self) -> [Vec<PropertyVerdict>; 3] {
        let recorder = self.recorder();
        let has_reads =
            recorder.recording.controls.iter().any(|definition| definition.verb == "read");
        let history = |models| match has_reads {
            true => verdicts::history_verdicts(&recorder, models),
            false => Vec::new(),
        };
        [
            verdicts::invariant_verdicts(self.definition.invariants, self.violation.as_ref()),
            history(&verdicts::CONSISTENCY_MODELS[..]),
            history(&verdicts::SESSION_GUARANTEES[..]),
        ]
    }

    /// A warning, if the run ended because it reached a limit.
    pub(crate) fn limit_warning(&self) -> Option<String> {
        let (title, seconds) = (self.definition.summary.title, self.now / 1_000_000);
        self.has_reached_limit().then(|| format!("The run of {title} ends after {seconds} s, because it has reached the limit of events."))
    }

    pub(crate) fn finish(self) -> Recording {
        let [invariants, consistency, session_guarantees] = self.verdicts();
        let mut recording = self.recorder.take().recording;
        let of_members = recording.members.iter_mut().map(|member| &mut member.outages);
        of_members.chain(&mut recording.outages).for_each(|it| update_outages(it, self.now, false));
        Recording { end: self.now, invariants, consistency, session_guarantees, ..recording }
    }
}

/// The runs that perform a command. Systems of different families share few commands, so each skips
/// those that only the other has.
pub(crate) fn command_receivers<'r>(
    runs: &'r mut [SystemRun],
    text: &str,
) -> Vec<&'r mut SystemRun> {
    let verb = text.split_ascii_whitespace().next().unwrap_or_default();
    let has_verb = |run: &&SystemRun| run.supported_commands().iter().any(|it| it.verb == verb);
    let family = |run: &SystemRun| run.definition.summary.family;
    let families: Vec<_> = runs.iter().filter(has_verb).map(family).collect();
    runs.iter_mut().filter(|run| families.is_empty() || families.contains(&family(run))).collect()
}

/// Begins or ends an outage. The end of one that is in progress is `u64::MAX`.
fn update_outages(outages: &mut Vec<(u64, u64)>, now: u64, is_out: bool) {
    match outages.last_mut().filter(|(_, end)| *end == u64::MAX) {
        None if is_out => outages.push((now, u64::MAX)),
        Some((_, end)) if !is_out => *end = now,
        None | Some(_) => {}
    }
}

/// The words that name a server by its state.
const SERVER_SELECTORS: [&str; 3] = ["leader", "follower", "down"];
