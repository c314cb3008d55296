//! Lessons: captioned runs, written as data in the directory `lessons`.
//!
//! ```text
//! title: A leader dies                  also `topic`, `about`, `system`, `versus` and `seed`
//!
//! panels diagram / logs state           the views from here on; `/` begins a row
//! fields term, x                        the fields that they show from here on
//!
//! > Server {old} leads, and crashes.    starts a chapter; further lines with `>` continue it
//! define term: A period with ...        explains a term; an indented line continues any line
//! remark Unlike the paper: The ...      an aside with its heading
//! let old = leader                      names a server that has this role and no name yet
//! do crash old                          performs a command
//! until count 1 leader                  runs until a fact holds
//! wait 50                               runs for this many milliseconds
//! expect not sent ACK                   fails the lesson unless a fact holds
//! show old is down                      the same, and highlights the fact at the chapter's end
//! ```
//!
//! [`condition`] lists the facts, and [`Panel`] the views. In a lesson with two systems, a fact
//! begins with `left` or `right`. If one of a lesson's facts does not hold, the lesson cannot be
//! opened, and a test fails. A browser test fails if a highlight is not on the screen.

mod condition;

use crate::api::{Chapter, Highlight, LessonSummary, Panel, Playback, Remark, Script};
use crate::recording::NoteKind;
use crate::system_run::{SystemRun, command_receivers};
use crate::{script, systems};
use condition::ConditionEvaluator;
use std::collections::BTreeMap;

pub(crate) static LESSON_FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/lessons.rs"));

/// The lessons that the start page suggests to a beginner. Each needs only the ones before it.
pub(crate) const BEGINNER_PATH: [&str; 13] = [
    "why-three-servers",
    "zab-write",
    "majorities",
    "raft-election",
    "paxos-two-phases",
    "totem-token",
    "znodes",
    "sessions",
    "locks",
    "stale-read",
    "2pc-transfer",
    "saga",
    "gossip-spreads",
];

/// The keys of a lesson's header.
const HEADER_KEYS: [&str; 6] = ["title", "topic", "about", "system", "versus", "seed"];

/// How long a lesson's `until` line waits for its fact, in microseconds.
const UNTIL_MAX_MICROS: u64 = 60_000_000;

#[derive(Debug)]
pub(crate) struct Lesson {
    pub(crate) summary: LessonSummary,
    systems: Vec<String>,
    seed: u64,
    /// The lines after the header.
    body: &'static str,
}

/// All lessons. A lesson's file name consists of its position in the list, a dash, and its id.
pub(crate) fn all_lessons() -> Result<Vec<Lesson>, String> {
    LESSON_FILES
        .iter()
        .map(|(name, text)| Lesson::parse(name, text).map_err(|why| format!("{name}: {why}")))
        .collect()
}

impl Lesson {
    pub(crate) fn parse(name: &'static str, text: &'static str) -> Result<Lesson, String> {
        let id = name.split_once('-').and_then(|(_, rest)| rest.strip_suffix(".txt"));
        let (header, body) = text.split_once("\n\n").ok_or("an empty line must end the header")?;
        let is_known = |(key, _): &(&str, _)| HEADER_KEYS.contains(key);
        let mut fields = BTreeMap::new();
        for line in header.lines() {
            let field = line.split_once(": ").filter(is_known);
            let (key, value) = field.ok_or_else(|| format!("unknown line {line:?}"))?;
            fields.insert(key, value);
        }
        let field =
            |key| fields.get(key).copied().ok_or_else(|| format!("the header has no {key}"));
        let systems: Vec<&str> = [field("system")?].into_iter().chain(field("versus")).collect();
        let summary = LessonSummary {
            id: id.ok_or("the name must be NUMBER-ID.txt")?,
            topic: field("topic")?,
            title: field("title")?,
            about: field("about")?,
            is_model: systems::parse_system_spec(systems[0])?.0.summary.is_model,
        };
        let seed = field("seed").unwrap_or("1").parse().map_err(|_| "the seed is not a number")?;
        let systems = systems.into_iter().map(str::to_owned).collect();
        Ok(Lesson { summary, systems, seed, body })
    }

    pub(crate) fn run(&self) -> Result<Playback, String> {
        let benches = self.systems.iter().map(|system| SystemRun::new(system, self.seed));
        let runs = benches.collect::<Result<Vec<_>, _>>()?;
        let mut run = LessonRun { runs, ..LessonRun::default() };
        let mut continues = false;
        for line in self.body.replace("\n  ", " ").lines().filter(|line| !line.is_empty()) {
            let failed = |why| format!("The lesson {} fails at “{line}”: {why}.", self.summary.id);
            match line.strip_prefix("> ") {
                Some(text) => run.add_caption(text, std::mem::replace(&mut continues, true)),
                None => run.execute_line(line).map(|()| continues = false).map_err(failed)?,
            }
        }
        let LessonRun { runs, now, names, commands, mut chapters, .. } = run;
        for chapter in &mut chapters {
            for (name, id) in &names {
                chapter.caption = chapter.caption.replace(&format!("{{{name}}}"), id);
            }
        }
        let (systems, seed) = (self.systems.clone(), self.seed.to_string());
        let script = Script {
            version: script::LINK_FORMAT_VERSION,
            systems,
            seed,
            commands,
            until: now,
            check: None,
        };
        let start = chapters.first().map_or(0, |chapter| chapter.start);
        Ok(Playback { ready: start, ..script::finish_runs(script, runs, chapters) })
    }
}

/// A lesson in progress.
#[derive(Default)]
struct LessonRun {
    runs: Vec<SystemRun>,
    now: u64,
    /// The id of each named server.
    names: BTreeMap<String, String>,
    /// The commands so far, as in a script.
    commands: Vec<String>,
    chapters: Vec<Chapter>,
    /// The views and the fields for the chapters that start from now on.
    panels: Vec<Vec<Panel>>,
    fields: Vec<String>,
}

impl LessonRun {
    fn add_caption(&mut self, text: &str, continues: bool) {
        match self.chapters.last_mut().filter(|_| continues) {
            Some(chapter) => chapter.caption.extend([" ", text]),
            None => {
                // Advance the time, so that the new chapter's commands do not appear at the end of
                // the previous chapter.
                self.advance_time(self.now + 1);
                self.chapters.push(Chapter {
                    start: self.now,
                    end: self.now,
                    caption: text.to_owned(),
                    remarks: Vec::new(),
                    panels: self.panels.clone(),
                    fields: self.fields.clone(),
                    highlights: Vec::new(),
                });
            }
        }
    }

    fn add_remark(&mut self, keyword: &str, line: &str) -> Result<(), String> {
        let (heading, text) = line.split_once(": ").ok_or("expected HEADING: TEXT")?;
        let (heading, text) = (heading.to_owned(), text.to_owned());
        let chapter = self.chapters.last_mut().ok_or("it must follow a caption")?;
        chapter.remarks.push(Remark { heading, text, is_definition: keyword == "define" });
        Ok(())
    }

    fn advance_time(&mut self, until: u64) {
        self.runs.iter_mut().for_each(|run| _ = run.run_until(until, &|_| false));
        self.now = until;
    }

    fn execute_line(&mut self, line: &str) -> Result<(), String> {
        let (keyword, rest) = line.split_once(' ').unwrap_or((line, ""));
        match keyword {
            "panels" => self.panels = rest.split('/').map(parse_row).collect::<Result<_, _>>()?,
            "fields" => self.fields = rest.split_terminator(", ").map(str::to_owned).collect(),
            "ready" => {
                self.advance_time(self.runs.iter().map(SystemRun::ready_time).max().unwrap_or(0))
            }
            "wait" => self
                .advance_time(self.now + 1_000 * rest.parse::<u64>().map_err(|_| "no duration")?),
            "define" | "remark" => self.add_remark(keyword, rest)?,
            "let" => self.assign_server_name(rest)?,
            "do" => self.execute_command(rest)?,
            "until" => self.run_until(rest)?,
            "expect" => _ = self.check_fact(rest)?,
            "show" => self.show_fact(rest)?,
            _ => return Err("unknown keyword".to_owned()),
        }
        // The lines after a chapter's last `show` only prepare the next chapter.
        if let Some(chapter) = self.chapters.last_mut().filter(|it| it.highlights.is_empty()) {
            chapter.end = self.now;
        }
        Ok(())
    }

    /// Splits a fact into the index of its system and the rest.
    fn split_side<'f>(&self, fact: &'f str) -> Result<(usize, &'f str), String> {
        match (fact.split_once(' '), self.runs.len()) {
            (Some(("left", fact)), 2) => Ok((0, fact)),
            (Some(("right", fact)), 2) => Ok((1, fact)),
            (_, 1) => Ok((0, fact)),
            _ => Err("the fact must begin with left or right".to_owned()),
        }
    }

    fn chapter_start(&self) -> u64 {
        self.chapters.last().map_or(0, |chapter| chapter.start)
    }

    fn run_until(&mut self, fact: &str) -> Result<(), String> {
        let (side, fact) = self.split_side(fact)?;
        let scope = ConditionEvaluator { names: &self.names, since: self.chapter_start() };
        let run = &mut self.runs[side];
        scope.evaluate(run, fact)?;
        let holds = |run: &SystemRun| matches!(scope.evaluate(run, fact), Ok(Some(_)));
        if !run.run_until(self.now + UNTIL_MAX_MICROS, &holds) {
            return Err("it never happens".to_owned());
        }
        let now = run.now();
        self.advance_time(now);
        Ok(())
    }

    fn check_fact(&self, fact: &str) -> Result<Vec<Highlight>, String> {
        let (side, fact) = self.split_side(fact)?;
        let scope = ConditionEvaluator { names: &self.names, since: self.chapter_start() };
        let highlights = scope.evaluate(&self.runs[side], fact)?.ok_or("it is not true")?;
        Ok(highlights.into_iter().map(|it| Highlight { side, ..it }).collect())
    }

    fn show_fact(&mut self, fact: &str) -> Result<(), String> {
        let highlights = self.check_fact(fact)?;
        if highlights.is_empty() {
            return Err("there is nothing to point at".to_owned());
        }
        let chapter = self.chapters.last_mut().filter(|chapter| chapter.end == self.now);
        chapter.ok_or("only the end of a chapter can be shown")?.highlights.extend(highlights);
        Ok(())
    }

    fn assign_server_name(&mut self, text: &str) -> Result<(), String> {
        let (name, role) = text.split_once(" = ").ok_or("expected NAME = ROLE")?;
        let (side, role) = self.split_side(role)?;
        let recorder = self.runs[side].recorder();
        let members = recorder.recording.members.iter().enumerate();
        let mut holders = members
            .filter(|(at, _)| recorder.latest_state(*at).is_some_and(|it| it.role == role))
            .map(|(_, it)| &it.id);
        // Prefer a server that has no name yet. If all servers with the role already have a name,
        // one of them gets a second name, such as `new`.
        let id = holders
            .clone()
            .find(|id| !self.names.values().any(|it| it == *id))
            .or_else(|| holders.next());
        self.names.insert(name.to_owned(), id.ok_or("no member has that role")?.clone());
        Ok(())
    }

    fn execute_command(&mut self, text: &str) -> Result<(), String> {
        let id = |word: &str| self.names.get(word).map_or(word, String::as_str).to_owned();
        let word = |word: &str| word.split(',').map(id).collect::<Vec<_>>().join(",");
        let text = text.split(' ').map(word).collect::<Vec<_>>().join(" ");
        // Advance the time, so that the history shows this request strictly after the earlier
        // replies.
        self.advance_time(self.now + 1);
        for run in command_receivers(&mut self.runs, &text) {
            run.execute_command(&text);
            if let Some(note) =
                run.recorder().recording.notes.last().filter(|it| it.kind == NoteKind::Refused)
            {
                return Err(note.text.clone());
            }
        }
        self.commands.push(format!("{} {text}", self.now));
        self.advance_time(self.now);
        Ok(())
    }
}

fn parse_row(text: &str) -> Result<Vec<Panel>, String> {
    let parse = |name: &str| serde_json::from_value(name.into()).map_err(|it| it.to_string());
    text.split_ascii_whitespace().map(parse).collect()
}
