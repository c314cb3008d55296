//! The requests that the page sends, and the responses. All times are microseconds since the start
//! of a run.

use crate::recording::Recording;
use serde::{Deserialize, Serialize};

/// A request of the page.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum Request {
    /// Lists the systems and the lessons.
    Catalog,
    /// Runs the lesson with this id.
    Lesson(String),
    /// Runs a script.
    Run(Script),
}

/// The response to a request.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum Response {
    /// The systems and the lessons.
    Catalog(Catalog),
    /// The result of a lesson or a script.
    Playback(Playback),
    /// Why the request was refused, as a sentence for the reader.
    Error(String),
}

/// Everything that determines a run. A link holds one script.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct Script {
    /// The version of the link format.
    pub(crate) version: u32,
    /// One system, or two to compare. Each is an id with optional settings, such as `raft size=5`.
    pub(crate) systems: Vec<String>,
    /// The seed, in decimal digits. It can exceed the range of JavaScript's numbers.
    pub(crate) seed: String,
    /// The commands in order of time. Each begins with its time, as in `2500000 crash leader`.
    pub(crate) commands: Vec<String>,
    /// When the run ends.
    pub(crate) until: u64,
    /// The hash that the run had when the link was made. If the run now has a different hash, the
    /// response has a warning.
    pub(crate) check: Option<String>,
}

/// A finished run, which the page can play in any direction without further requests.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct Playback {
    /// The script that reproduces this run, with its hash.
    pub(crate) script: Script,
    /// When the systems have started and are ready for commands.
    pub(crate) ready: u64,
    /// One recording for each system of the script.
    pub(crate) recordings: Vec<Recording>,
    /// The captions of a lesson; otherwise empty.
    pub(crate) chapters: Vec<Chapter>,
    /// What the reader should know about the run, for example that it has reached a limit.
    pub(crate) warnings: Vec<String>,
}

/// A part of a lesson.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct Chapter {
    /// The time of the chapter's first command.
    pub(crate) start: u64,
    /// The time at which everything that the caption says has happened.
    pub(crate) end: u64,
    /// What happens in the chapter.
    pub(crate) caption: String,
    /// What the page shows below the caption.
    pub(crate) remarks: Vec<Remark>,
    /// The views to show, row by row.
    pub(crate) panels: Vec<Vec<Panel>>,
    /// The fields of members and znodes to show.
    pub(crate) fields: Vec<String>,
    /// What the caption points at.
    pub(crate) highlights: Vec<Highlight>,
}

/// A definition of a term, or an aside such as a difference from the protocol's paper.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Remark {
    /// The term, or the subject of the aside.
    pub(crate) heading: String,
    /// One or more sentences.
    pub(crate) text: String,
    /// Whether the heading is a term that the text defines.
    pub(crate) is_definition: bool,
}

/// A view of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) enum Panel {
    /// The members with their links and the messages in flight; for Totem, its rings and tokens.
    Cluster,
    /// The space-time diagram.
    Diagram,
    /// A table of the members' fields.
    State,
    /// The members' logs.
    Logs,
    /// The znodes.
    Tree,
    /// The clients' requests.
    History,
    /// The verdicts.
    Verdicts,
    /// Messages, disk syncs, round trips and the time without service.
    Counters,
}

/// Something that is on the screen at the end of a chapter, and that the page emphasizes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct Highlight {
    /// The index of the recording.
    pub(crate) side: usize,
    /// The kind of thing, and which one: `message INDEX`, `operation INDEX`, `note INDEX`,
    /// `sync INDEX`, `role MEMBER`, `field MEMBER NAME`, `entry MEMBER POSITION TEXT`, `log MEMBER`,
    /// `znode PATH FIELD`, `verdict NAME`, `outage`, `outage MEMBER` or `token`.
    pub(crate) key: String,
    /// Text to add to its label, such as a field of a message.
    pub(crate) detail: String,
    /// The earliest time that the space-time diagram must include to show it.
    pub(crate) since: u64,
}

/// What the laboratory offers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Catalog {
    /// The version of the link format.
    pub(crate) version: u32,
    /// The sandboxes.
    pub(crate) systems: Vec<SystemSummary>,
    /// The lessons, in the suggested order.
    pub(crate) lessons: Vec<LessonSummary>,
    /// The ids of the lessons for a beginner, in order.
    pub(crate) beginner_path: &'static [&'static str],
    /// The maximum end time of a run.
    pub(crate) until_max: u64,
    /// The largest number of commands in a script.
    pub(crate) commands_max: usize,
}

/// A sandbox.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct SystemSummary {
    /// The id in scripts.
    pub(crate) id: &'static str,
    /// The name of the protocol.
    pub(crate) title: &'static str,
    /// One sentence about it.
    pub(crate) about: &'static str,
    /// Systems of one family accept the same commands, so they can be compared.
    pub(crate) family: &'static str,
    /// Whether it is a teaching model rather than the code that ships.
    pub(crate) is_model: bool,
    /// The settings that may follow the id.
    pub(crate) settings: &'static [SystemSetting],
    /// The commands with which a new sandbox opens.
    pub(crate) commands: &'static [&'static str],
    /// The initial length of a run in a new sandbox. The page also extends a run by this much.
    pub(crate) until: u64,
}

/// A numeric setting of a system.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct SystemSetting {
    /// The name in scripts.
    pub(crate) name: &'static str,
    /// The label in the page.
    pub(crate) label: &'static str,
    /// The smallest value.
    pub(crate) min: u64,
    /// The largest value.
    pub(crate) max: u64,
    /// The value if the script gives none.
    pub(crate) default: u64,
}

/// A lesson in the index.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub(crate) struct LessonSummary {
    /// The id in links.
    pub(crate) id: &'static str,
    /// The heading under which the index lists it.
    pub(crate) topic: &'static str,
    /// The title.
    pub(crate) title: &'static str,
    /// One sentence about it.
    pub(crate) about: &'static str,
    /// Whether it runs a teaching model rather than the code that ships.
    pub(crate) is_model: bool,
}
