//! Records the run of one `quorate sim` seed, with the faults and the load that the seed generates.

use crate::command::quote_truncated;
use crate::limits::MESSAGES_MAX;
use crate::recorder::{Recorder, SharedRecorder};
use crate::recording::{NoteKind, Recording};
use crate::verdicts::{self, Invariant};
use base::Time;
use sim::ReplaySpec;
use sim_kit::{Event, Trace};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

/// The text for a script's `systems` entry that replays this seed.
pub(crate) fn replay_system_spec(replay: &ReplaySpec) -> String {
    format!("sim {}", replay.url_words().join(" "))
}

/// Returns the recording, the time of its start, and warnings.
pub(crate) fn run(words: &str, seed: u64) -> Result<(Recording, u64, Vec<String>), String> {
    let replay = ReplaySpec::parse(words, seed)
        .map_err(|why| format!("{} cannot be replayed: {why}.", quote_truncated(words)))?;
    run_with_message_limit(&replay, MESSAGES_MAX)
}

/// Like [`run`], but records at most `room` messages.
fn run_with_message_limit(
    replay: &ReplaySpec,
    room: usize,
) -> Result<(Recording, u64, Vec<String>), String> {
    let (mut recording, mut window) = record_replay(replay, Time::ZERO, room)?;
    let mut warnings = Vec::new();
    if window.is_cut {
        // Run again and record only the last part, because the end of a run shows why it failed.
        (recording, window) =
            record_replay(replay, window.recent.front().copied().unwrap_or_default(), room)?;
        warnings.push("This run is long, so only its last part is shown.".to_owned());
    }
    Ok((recording, window.first.unwrap_or(0), warnings))
}

/// Passes the events at or after the time `from` to the recorder. It also finds a start time that
/// is late enough for the rest of the run to fit into a recording.
#[derive(Default)]
struct TraceTimeFilter {
    from: Time,
    /// The number of messages that the recording may have.
    messages_max: usize,
    /// The last state of each member before `from`.
    states: BTreeMap<usize, Event>,
    /// The send times of the most recent messages, as many as fit into a recording.
    recent: VecDeque<Time>,
    is_cut: bool,
    /// The time of the first recorded event.
    first: Option<u64>,
    /// The total delay added between events so far. It spreads out the events of a simulator in
    /// which messages take no time.
    added_delay: Duration,
}

impl TraceTimeFilter {
    fn record_event(&mut self, recorder: &mut Recorder, now: Time, event: Event) {
        let weight = if let Event::Sent { content, .. } | Event::Dropped { content, .. } = &event {
            content.len().max(1)
        } else {
            0
        };
        self.recent.extend(std::iter::repeat_n(now, weight));
        // Keep only enough times to fill nine tenths of a recording. The reserve is needed because
        // several messages can have the same time: a recording that starts at the oldest kept time
        // includes all of them.
        self.recent.drain(..self.recent.len().saturating_sub(self.messages_max * 9 / 10));
        if now >= self.from {
            self.first.get_or_insert(recorder.to_recording_micros(now));
            std::mem::take(&mut self.states)
                .into_values()
                .for_each(|state| recorder.record_event(now, state));
            self.is_cut |=
                recorder.is_full() || recorder.recording.messages.len() >= self.messages_max;
            if !self.is_cut {
                recorder.record_event(now, event);
            }
        } else if let Event::State { member, .. } = event {
            self.states.insert(member, event);
        } else if let Event::Command(_) | Event::Healed = event {
            recorder.record_event(now, event);
        }
    }
}

fn record_replay(
    replay: &ReplaySpec,
    from: Time,
    messages_max: usize,
) -> Result<(Recording, TraceTimeFilter), String> {
    let (recorder, window) = (
        SharedRecorder::default(),
        Rc::new(RefCell::new(TraceTimeFilter { from, messages_max, ..TraceTimeFilter::default() })),
    );
    recorder.borrow_mut().engine = Some(replay.engine());
    let (to_recorder, to_tail) = (recorder.clone(), window.clone());
    let (has_only_text, is_timeless) = (replay.has_only_text(), replay.has_instant_messages());
    let trace = Trace::with_observer(move |now, event| {
        let (recorder, window) = (&mut *to_recorder.borrow_mut(), &mut *to_tail.borrow_mut());
        if is_timeless
            && matches!(event, Event::Sent { .. } | Event::Delivered { .. } | Event::Fault { .. })
        {
            window.added_delay += Duration::from_millis(1);
        }
        let now = now + window.added_delay;
        if has_only_text && let Event::Detail(text) = event {
            recorder.add_note(now, None, NoteKind::Report, text);
        } else {
            window.record_event(recorder, now, event);
        }
    });
    let (at, violation) = replay.run(trace)?;
    let (mut recorder, window) = (recorder.take(), window.take());
    let (at, end) =
        (at + window.added_delay, recorder.to_recording_micros(at + window.added_delay));
    violation
        .iter()
        .for_each(|it| recorder.add_note(at, None, NoteKind::Violation, it.to_string()));
    let all = Invariant {
        name: "all invariants",
        about: "Everything that this simulator checks.",
        rules: &[""],
    };
    let invariants = verdicts::invariant_verdicts(&[all], violation.map(|it| (end, it)).as_ref());
    let title = format!("quorate sim {}, seed {}", replay.url_words().join(" "), replay.seed);
    Ok((Recording { title, end, invariants, ..recorder.recording }, window))
}

#[cfg(test)]
mod tests {
    use super::{Recording, ReplaySpec, run_with_message_limit};

    #[test]
    fn a_long_run_keeps_its_end() {
        let replay = ReplaySpec::parse("members engine=raft", 1).unwrap();
        let (whole, start, _) = run_with_message_limit(&replay, usize::MAX / 10).unwrap();
        let (tail, later, warnings) =
            run_with_message_limit(&replay, whole.messages.len() / 2).unwrap();
        assert!(start < later && warnings.len() == 1 && tail.end == whole.end);

        let ends = |it: &Recording| {
            let last = it.messages.iter().rev().take(whole.messages.len() / 3);
            let states =
                it.members.iter().map(|member| it.states[member.states.last().unwrap().1].clone());
            (
                last.map(|it| (it.from, it.to, it.sent, it.ended)).collect::<Vec<_>>(),
                states.collect::<Vec<_>>(),
            )
        };
        assert_eq!(ends(&tail), ends(&whole));
        assert!(tail.members.iter().all(|member| member.states[0].0 == later));
    }
}
