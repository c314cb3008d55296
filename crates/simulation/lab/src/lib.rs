//! The laboratory: runs scripts and lessons in the simulators, and records them for a web page.
//!
//! [`respond`] turns one request into one response, both JSON. `quorate lab` calls it from an HTTP
//! handler, and the static site calls it as WebAssembly. [`PAGE_FILES`] are the files of the page.
//!
//! A *script* names one or two systems, a seed and timed commands. A `SystemRun` runs one system,
//! and a `Recorder` turns the system's trace into a *recording*, which the page plays forwards or
//! backwards. When the reader changes a run, the page sends a changed script, and the run starts
//! over. A *lesson* is a file in `lessons` that produces a script. A lesson also has captions, and
//! *facts*: conditions that are checked to verify the captions.
//!
//! # Invariants
//!
//! - The crate does no I/O and keeps no state: a request always gets the same response.
//! - It has no protocol code, apart from the teaching models in `systems::models`.
//! - The work for a request is bounded: see `limits`.

mod api;
mod command;
mod lesson;
mod limits;
mod recorder;
mod recording;
mod script;
mod system_run;
mod systems;
#[cfg(test)]
mod tests;
mod verdicts;
pub mod wasm;

pub use limits::REQUEST_BYTES_MAX;
pub use script::replay_link;

use api::{Catalog, Request, Response};

/// The path and the content of each file of the page.
pub static PAGE_FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

/// The URL fragment that makes the page open a lesson.
///
/// # Errors
/// If there is no such lesson. The message lists the lessons.
pub fn lesson_link(id: &str) -> Result<String, String> {
    let ids: Vec<&str> = lesson::all_lessons()?.iter().map(|lesson| lesson.summary.id).collect();
    if !ids.contains(&id) {
        let id = command::quote_truncated(id);
        return Err(format!("there is no lesson {id}; the lessons are: {}", ids.join(", ")));
    }
    Ok(format!("#lesson={id}"))
}

/// Answers a request of the page. A bad request gets a response that says what is wrong with it.
#[must_use]
pub fn respond(request: &[u8]) -> String {
    if request.len() > REQUEST_BYTES_MAX {
        return too_long_response();
    }
    to_json(&handle_request(request).unwrap_or_else(Response::Error))
}

/// The response to a request that exceeds [`REQUEST_BYTES_MAX`].
#[must_use]
pub fn too_long_response() -> String {
    failure_response(&format!("This link is too long: the limit is {REQUEST_BYTES_MAX} bytes."))
}

/// The response that reports a failure of the host.
#[must_use]
pub fn failure_response(reason: &str) -> String {
    to_json(&Response::Error(reason.to_owned()))
}

fn to_json(response: &Response) -> String {
    serde_json::to_string(response).expect("a response has no maps")
}

fn handle_request(request: &[u8]) -> Result<Response, String> {
    let request = serde_json::from_slice(request);
    Ok(match request.map_err(|error| format!("This link is malformed: {error}."))? {
        Request::Catalog => Response::Catalog(Catalog {
            version: script::LINK_FORMAT_VERSION,
            systems: systems::ALL_SYSTEMS.iter().map(|system| system.summary.clone()).collect(),
            lessons: lesson::all_lessons()?.into_iter().map(|lesson| lesson.summary).collect(),
            beginner_path: &lesson::BEGINNER_PATH,
            until_max: limits::UNTIL_MAX,
            commands_max: limits::COMMANDS_MAX,
        }),
        Request::Lesson(id) => {
            let lesson = lesson::all_lessons()?.into_iter().find(|lesson| lesson.summary.id == id);
            let unknown =
                || format!("This version has no lesson {}.", command::quote_truncated(&id));
            Response::Playback(lesson.ok_or_else(unknown)?.run()?)
        }
        Request::Run(script) => Response::Playback(script::run(script)?),
    })
}
