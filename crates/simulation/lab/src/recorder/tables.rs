//! Stores each distinct state, message content and message kind once. Most of them recur.

use crate::recording::{
    DisplayedRole, LogEntryStage, MessageContent, MessageType, RecordedLogEntry,
    RecordedMemberState, Recording,
};
use sim_kit::view::{EntryProgress, LogEntryView};
use std::collections::BTreeMap;
use trace::view::{MessageDescription, RoleCategory, RoleDescription};

/// The index of each item in its table of the recording.
#[derive(Debug, Default)]
pub(super) struct InternTables {
    states: BTreeMap<RecordedMemberState, usize>,
    contents: BTreeMap<MessageContent, usize>,
    kinds: BTreeMap<MessageType, usize>,
}

impl InternTables {
    pub(super) fn intern_content(
        &mut self,
        recording: &mut Recording,
        view: MessageDescription,
    ) -> usize {
        let MessageDescription { name, about, is_routine, fields } = view;
        let kind =
            intern(&mut self.kinds, &mut recording.kinds, MessageType { name, about, is_routine });
        intern(&mut self.contents, &mut recording.contents, MessageContent { kind, fields })
    }

    pub(super) fn intern_state(
        &mut self,
        recording: &mut Recording,
        role: Option<RoleDescription>,
        is_paused: bool,
        log: Vec<LogEntryView>,
    ) -> usize {
        let log: Vec<_> = log.into_iter().map(to_recorded_entry).collect();
        let (role, category, about, mut fields) = match role {
            Some(RoleDescription { name, about, class, fields }) => {
                (name, displayed_role(class), about, fields)
            }
            None => (
                "down",
                DisplayedRole::Down,
                "Its process does not run. Only its disk remains.",
                Vec::new(),
            ),
        };
        let last =
            log.last().map(|it| ("last entry", format!("{} ({})", it.text, it.stage.name())));
        fields.extend(last);
        let state = RecordedMemberState { role, tone: category, about, is_paused, fields, log };
        intern(&mut self.states, &mut recording.states, state)
    }
}

fn intern<T: Clone + Ord>(known: &mut BTreeMap<T, usize>, table: &mut Vec<T>, item: T) -> usize {
    *known.entry(item).or_insert_with_key(|item| {
        table.push(item.clone());
        table.len() - 1
    })
}

fn displayed_role(class: RoleCategory) -> DisplayedRole {
    match class {
        RoleCategory::Leading => DisplayedRole::Leading,
        RoleCategory::Normal => DisplayedRole::Normal,
        RoleCategory::Unsettled => DisplayedRole::Unsettled,
        RoleCategory::Done => DisplayedRole::Done,
        RoleCategory::Failed => DisplayedRole::Failed,
    }
}

fn to_recorded_entry(entry: LogEntryView) -> RecordedLogEntry {
    let LogEntryView { position, text, progress, term } = entry;
    let (term, label) = term.unzip();
    let stage = match progress {
        EntryProgress::Logged => LogEntryStage::Logged,
        EntryProgress::Durable => LogEntryStage::Durable,
        EntryProgress::Committed => LogEntryStage::Committed,
        EntryProgress::Applied => LogEntryStage::Applied,
    };
    RecordedLogEntry { position, text, stage, term, term_label: label.unwrap_or_default() }
}
