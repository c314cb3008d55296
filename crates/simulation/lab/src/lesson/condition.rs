//! The facts that a lesson waits for, expects or shows. They are checked against the recording, so
//! they describe exactly what the reader sees. A fact about messages, syncs, notes or outages
//! ignores those from before the start of the chapter.
//!
//! | fact | meaning |
//! |---|---|
//! | `not FACT` | the opposite; it cannot be shown |
//! | `M is ROLE`, `M is paused` | `M` is a member's id or name, or `all` for all running servers |
//! | `M shows FIELD = VALUE` | a field of its state |
//! | `M has TEXT STAGE`, `M lacks TEXT` | an entry of its log: logged, durable, committed or applied. `TEXT` may end with `in term 2` |
//! | `count N ROLE` | exactly this many members have the role |
//! | `sent KIND`, `received KIND` | optionally followed by `from M`, `to M`, `with FIELD = VALUE`; or by `with FIELD`, to show any value |
//! | `token with FIELD = VALUE` | a field of Totem's last token |
//! | `synced M` | its disk has completed a sync |
//! | `said TEXT` | a note contains the text |
//! | `znode PATH`, `znode PATH with FIELD = VALUE` | a znode exists |
//! | `op N succeeded`, `failed`, `unknown`, `waits` | the outcome of the Nth operation |
//! | `op N returned TEXT` | its result |
//! | `op N took under MS`, `over MS` | its duration |
//! | `outage under MS`, `over MS` | the time without service, optionally followed by `at M` |
//! | `holds NAME`, `violates NAME` | the verdict on an invariant or a consistency model |

use crate::api::Highlight;
use crate::recorder::Recorder;
use crate::recording::{
    ArgumentType, ClientOutcome, DisplayedRole, RecordedLogEntry, RecordedMessage,
};
use crate::system_run::SystemRun;
use std::collections::{BTreeMap, BTreeSet};

/// What the words of a fact refer to.
pub(super) struct ConditionEvaluator<'l> {
    /// The id of each named server.
    pub(super) names: &'l BTreeMap<String, String>,
    /// The start of the chapter.
    pub(super) since: u64,
}

/// What shows that a fact is true; `None` if it is false. An error says that the fact is malformed,
/// or names something that does not exist.
type Evidence = Result<Option<Vec<Highlight>>, String>;

/// A fact about messages highlights the first one on each link, for at most this many links.
const LINKS_MAX: usize = 4;

impl ConditionEvaluator<'_> {
    pub(super) fn evaluate(&self, run: &SystemRun, fact: &str) -> Evidence {
        let (first, rest) = fact.split_once(' ').ok_or("a fact has several words")?;
        let recorder = run.recorder();
        let recording = &recorder.recording;
        let state = |member: &usize| recorder.latest_state(*member);
        Ok(match first {
            "not" => self.evaluate(run, rest)?.is_none().then(Vec::new),
            "count" => {
                let (count, role) = rest.split_once(' ').ok_or("expected a number and a role")?;
                let holders = (0..recording.members.len())
                    .filter(|member| state(member).is_some_and(|it| it.role == role));
                let roles: Vec<_> = holders.map(|it| timeless(format!("role {it}"))).collect();
                (roles.len() as u64 == parse_number(count)?).then_some(roles)
            }
            "sent" | "received" => self.find_messages(run, first == "received", rest)?,
            "token" => find_token(&recorder, rest)?,
            "synced" => {
                let member = self.resolve_member(run, rest)?;
                let mut syncs = recording.syncs.iter().enumerate();
                let found = syncs.find(|(_, (at, it))| *at >= self.since && *it == member);
                found.map(|(index, (at, _))| vec![highlight(format!("sync {index}"), *at)])
            }
            "said" => {
                let (notes, mut members) = (recording.notes.iter().enumerate(), BTreeSet::new());
                let found = notes
                    .filter(|(_, it)| it.at >= self.since && it.text.contains(rest))
                    .filter(|(_, it)| members.insert(it.member))
                    .map(|(index, note)| highlight(format!("note {index}"), note.at));
                Some(found.collect::<Vec<_>>()).filter(|found| !found.is_empty())
            }
            "znode" => find_znode(&recorder, rest),
            "op" => find_operation(&recorder, rest)?,
            "outage" => self.find_outage(run, rest)?,
            "holds" | "violates" => {
                let verdict = run.verdicts().into_iter().flatten().find(|it| it.name == rest);
                let holds = verdict.ok_or("no such property")?.violation.is_none();
                (holds == (first == "holds")).then(|| vec![timeless(format!("verdict {rest}"))])
            }
            "all" => {
                let runs = |it: &usize| state(it).is_some_and(|it| it.tone != DisplayedRole::Down);
                let each =
                    recording.servers().filter(runs).map(|it| find_state(&recorder, it, rest));
                each.collect::<Result<Option<Vec<_>>, _>>()?.map(|all| all.concat())
            }
            _ => find_state(&recorder, self.resolve_member(run, first)?, rest)?,
        })
    }

    fn resolve_member(&self, run: &SystemRun, word: &str) -> Result<usize, String> {
        let id = self.names.get(word).map_or(word, String::as_str);
        let external = run.recorder().recording.members.iter().position(|it| it.id == id);
        external.map_or_else(|| run.find_member(id, ArgumentType::Member), Ok)
    }

    /// Splits off the member that follows `word` at the end of the text, if there is one.
    fn split_member<'t>(
        &self,
        run: &SystemRun,
        text: &'t str,
        word: &str,
    ) -> Result<(&'t str, Option<usize>), String> {
        let (text, member) = split_optional(text, word);
        Ok((text, member.map(|it| self.resolve_member(run, it)).transpose()?))
    }

    fn find_messages(&self, run: &SystemRun, must_arrive: bool, text: &str) -> Evidence {
        let (text, field) = split_optional(text, " with ");
        let (text, to) = self.split_member(run, text, " to ")?;
        let (kind, from) = self.split_member(run, text, " from ")?;
        let (recording, mut links) = (&run.recorder().recording, BTreeSet::new());
        let wanted = |(index, it): (usize, &RecordedMessage)| {
            // The event that ends a chapter often causes the first messages of the next one.
            let at = if must_arrive { it.ended.filter(|_| !it.is_lost) } else { Some(it.sent + 1) };
            let content = &recording.contents[it.content];
            let is_match = at? >= self.since
                && recording.kinds[content.kind].name == kind
                && from.is_none_or(|from| from == it.from)
                && to.is_none_or(|to| to == it.to);
            let detail = match field.filter(|_| is_match) {
                Some(field) => content.fields.iter().find_map(|(name, value)| {
                    Some(format!("{name} = {value}")).filter(|it| it == field || *name == field)
                })?,
                None => String::new(),
            };
            (is_match && links.insert((it.from, it.to)))
                .then(|| Highlight { detail, ..highlight(format!("message {index}"), it.sent) })
        };
        let found = recording.messages.iter().enumerate().filter_map(wanted).take(LINKS_MAX);
        Ok(Some(found.collect::<Vec<_>>()).filter(|found| !found.is_empty()))
    }

    fn find_outage(&self, run: &SystemRun, text: &str) -> Evidence {
        let (bound, member) = self.split_member(run, text, " at ")?;
        let recording = &run.recorder().recording;
        let (key, outages) = match member {
            Some(member) => (format!("outage {member}"), &recording.members[member].outages),
            None => ("outage".to_owned(), recording.outages.as_ref().ok_or("it is not measured")?),
        };
        let within =
            |(start, end): &(u64, u64)| run.now().min(*end).saturating_sub(self.since.max(*start));
        let holds = is_within_time_bound(outages.iter().map(within).sum(), bound)?;
        Ok(holds.then(|| vec![timeless(key)]))
    }
}

fn highlight(key: String, since: u64) -> Highlight {
    Highlight { side: 0, key, detail: String::new(), since }
}

/// A highlight that needs no particular time in the space-time diagram.
fn timeless(key: String) -> Highlight {
    highlight(key, crate::limits::UNTIL_MAX)
}

fn split_optional<'t>(text: &'t str, separator: &str) -> (&'t str, Option<&'t str>) {
    text.split_once(separator).map_or((text, None), |(text, rest)| (text, Some(rest)))
}

fn find_state(recorder: &Recorder, member: usize, fact: &str) -> Evidence {
    let state = recorder.latest_state(member).ok_or("it has no state yet")?;
    // One entry may hold several transactions.
    let is_entry = |entry: &RecordedLogEntry, text| {
        let (text, term) = split_optional(text, " in ");
        entry.text.split(", ").any(|it| it == text) && term.is_none_or(|it| it == entry.term_label)
    };
    let key = match fact.split_once(' ').ok_or("expected is, shows, has or lacks")? {
        ("is", "paused") => state.is_paused.then(|| format!("role {member}")),
        ("is", role) => (state.role == role).then(|| format!("role {member}")),
        ("shows", field) => {
            find_field(&state.fields, field).map(|name| format!("field {member} {name}"))
        }
        ("lacks", text) => {
            (!state.log.iter().any(|it| is_entry(it, text))).then(|| format!("log {member}"))
        }
        ("has", entry) => {
            let (text, stage) = entry.rsplit_once(' ').ok_or("expected a text and a stage")?;
            let found = state.log.iter().rfind(|it| is_entry(it, text) && it.stage.name() == stage);
            found.map(|it| format!("entry {member} {} {}", it.position, it.text))
        }
        _ => return Err("expected is, shows, has or lacks".to_owned()),
    };
    Ok(key.map(|key| vec![timeless(key)]))
}

/// The name in `NAME = VALUE`, if that field has that value.
fn find_field<'f>(fields: &[(&'f str, String)], fact: &str) -> Option<&'f str> {
    let found = fields.iter().find(|(name, value)| fact.split_once(" = ") == Some((name, value)));
    found.map(|(name, _)| *name)
}

fn find_token(recorder: &Recorder, fact: &str) -> Evidence {
    let field = fact.strip_prefix("with ").ok_or("expected with")?;
    let recording = &recorder.recording;
    let mut contents = recording.messages.iter().map(|it| &recording.contents[it.content]);
    let token = contents.rfind(|content| recording.kinds[content.kind].name == "Token");
    Ok(token.and_then(|it| find_field(&it.fields, field)).map(|_| vec![timeless("token".into())]))
}

fn find_znode(recorder: &Recorder, fact: &str) -> Option<Vec<Highlight>> {
    let (path, field) = split_optional(fact, " with ");
    let (_, znodes) = recorder.recording.znodes.last()?;
    let znode = znodes.iter().find(|znode| znode.path == path)?;
    let name = field.map_or(Some("path"), |field| find_field(&znode.fields, field))?;
    Some(vec![timeless(format!("znode {path} {name}"))])
}

fn find_operation(recorder: &Recorder, fact: &str) -> Evidence {
    let (position, fact) = fact.split_once(' ').ok_or("expected a number and an outcome")?;
    let index = (parse_number(position)? as usize).wrapping_sub(1);
    let operation = recorder.recording.operations.get(index).ok_or("no such operation")?;
    let outcome = operation.returned.map(|_| operation.outcome);
    let since = operation.returned.unwrap_or(operation.invoked);
    let mut found = highlight(format!("operation {index}"), since);
    let holds = match fact.split_once(' ').unwrap_or((fact, "")) {
        ("waits", "") => outcome.is_none(),
        ("succeeded", "") => outcome == Some(ClientOutcome::Succeeded),
        ("failed", "") => outcome == Some(ClientOutcome::Failed),
        ("unknown", "") => outcome == Some(ClientOutcome::Unknown),
        ("returned", result) => operation.result == result,
        ("took", bound) => {
            let micros = operation.returned.ok_or("it still waits")? - operation.invoked;
            found.detail = format!("{} ms", (micros + 500) / 1_000);
            is_within_time_bound(micros, bound)?
        }
        _ => return Err("unknown outcome".to_owned()),
    };
    Ok(holds.then(|| vec![found]))
}

fn is_within_time_bound(micros: u64, bound: &str) -> Result<bool, String> {
    match bound.split_once(' ') {
        Some(("under", ms)) => Ok(micros < 1_000 * parse_number(ms)?),
        Some(("over", ms)) => Ok(micros > 1_000 * parse_number(ms)?),
        _ => Err("expected under or over".to_owned()),
    }
}

fn parse_number(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("{word:?} is not a number"))
}
