//! Tests of the laboratory, through the requests that the page sends.

mod docs;
mod lessons;
mod links;
mod message;
mod saga;
mod sandboxes;
mod verdicts;

use crate::api::{self, Playback, Script};
use crate::{recording, script};
use ts_rs::{Config, TS};

/// A script whose commands have their times in milliseconds.
fn script(system: &str, until_ms: u64, commands: &[(u64, &str)]) -> Script {
    Script {
        version: script::LINK_FORMAT_VERSION,
        systems: vec![system.to_owned()],
        seed: "1".to_owned(),
        commands: commands.iter().map(|(ms, text)| format!("{} {text}", ms * 1_000)).collect(),
        until: until_ms * 1_000,
        check: None,
    }
}

fn run(system: &str, until_ms: u64, commands: &[(u64, &str)]) -> Playback {
    script::run(script(system, until_ms, commands)).unwrap()
}

fn record(system: &str, until_ms: u64, commands: &[(u64, &str)]) -> recording::Recording {
    run(system, until_ms, commands).recordings.remove(0)
}

/// `UPDATE_EXPECT=1` rewrites the file.
#[test]
fn the_page_has_the_types_of_the_json() {
    fn declare<T: TS>() -> String {
        // Declare 64-bit integers as `number`: JavaScript parses all JSON integers as numbers, and
        // times stay far below 2^53.
        format!(
            "\n{}export {}\n",
            T::docs().unwrap_or_default(),
            T::decl(&Config::new().with_large_int("number"))
        )
    }
    macro_rules! declare {
        ($module:ident: $($name:ident)*) => { [$(declare::<$module::$name>()),*].concat() };
    }
    let text = [
        "// Generated from api.rs and recording.rs by `UPDATE_EXPECT=1 cargo test -p lab`.\n"
            .to_owned(),
        declare!(api: Request Response Script Playback Chapter Remark Panel Highlight Catalog SystemSummary SystemSetting LessonSummary),
        declare!(recording: Recording RecordedZnode CommandDefinition ArgumentType RecordedProcess ProcessKind RecordedMemberState DisplayedRole RecordedLogEntry LogEntryStage RecordedMessage),
        declare!(recording: MessageContent MessageType TimelineNote NoteKind ClientOperation ClientOutcome PropertyVerdict ViolationEvidence),
    ];
    let lines: String =
        text.concat().lines().map(|line| format!("{}\n", line.trim_end())).collect();
    expect_test::expect_file!["../pages/types.d.ts"].assert_eq(&lines);
}
