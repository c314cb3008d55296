//! Searches names and values. Each call from the web page continues the search for a short time.

use super::stat_existing;
use super::walk::{SubtreeReader, VisitResult};
use crate::access::{Caller, random_id};
use crate::api::access::FailureKind;
use crate::api::tree::{SearchMatch, SearchRequest, SearchResults};
use crate::failure::{Result, invalid_request};
use crate::{lock, value};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The searches that can be continued, oldest first.
#[derive(Default)]
pub(crate) struct PausedSearches(Mutex<VecDeque<PausedSearch>>);

struct PausedSearch {
    id: String,
    /// The login whose session the walk uses.
    login: Option<String>,
    since: Instant,
    walk: SubtreeReader,
}

impl PausedSearches {
    /// Drops abandoned searches, which would otherwise keep their sessions open.
    pub(crate) fn expire(&self) {
        lock(&self.0).retain(|paused| paused.since.elapsed() < PAUSE_MAX);
    }

    fn resume(&self, id: &str, login: &Option<String>) -> Result<SubtreeReader> {
        let mut all = lock(&self.0);
        let at = all.iter().position(|paused| paused.id == id && paused.login == *login);
        let paused = at.and_then(|at| all.remove(at)).map(|paused| paused.walk);
        paused.ok_or_else(|| {
            FailureKind::NotFound.with_message("the search has expired; start again")
        })
    }

    fn pause(&self, reader: SubtreeReader, login: Option<String>) -> Result<String> {
        let (id, mut all) = (random_id()?, lock(&self.0));
        if all.len() == PAUSED_MAX {
            all.pop_front();
        }
        all.push_back(PausedSearch { id: id.clone(), login, since: Instant::now(), walk: reader });
        Ok(id)
    }
}

pub(crate) async fn search(caller: &Caller<'_>, wanted: SearchRequest) -> Result<SearchResults> {
    let SearchRequest { path, text, in_names, in_values, resume } = wanted;
    if text.is_empty() || !(in_names || in_values) {
        return Err(invalid_request("enter a text, and choose names or values"));
    }
    let (client, searches) = (caller.client().await?, &caller.console.searches);
    let mut reader = match resume {
        Some(id) => searches.resume(&id, &caller.credentials.login)?,
        None => {
            stat_existing(&client, &path).await?;
            let reader = SubtreeReader::names_only(client, &path);
            if in_values { reader.with_data() } else { reader }
        }
    };
    let (text, began) = (text.to_lowercase(), Instant::now());
    let mut results = SearchResults { matches: Vec::new(), visited: 0, skipped: 0, next: None };
    while !reader.is_done() && began.elapsed() < STEP_TIME && results.matches.len() < STEP_MATCHES {
        for visit in reader.next_batch().await? {
            results.skipped += u64::from(!matches!(visit, VisitResult::Read(..)));
            let (path, data) = match visit {
                VisitResult::Read(path, data, _) => (path, data),
                VisitResult::Denied(path) => (path, None),
                VisitResult::Unlisted(_) => continue,
            };
            results.visited += 1;
            let excerpt = data.and_then(|data| match_excerpt(&data, &text));
            let name = path.rsplit('/').next().unwrap_or_default();
            if excerpt.is_some() || in_names && crate::names::contains(name, &text) {
                results.matches.push(SearchMatch { path, excerpt });
            }
        }
    }
    if !reader.is_done() {
        results.next = Some(searches.pause(reader, caller.credentials.login.clone())?);
    }
    Ok(results)
}

/// The characters around the first occurrence of the lowercase `text`.
fn match_excerpt(stored: &[u8], text: &str) -> Option<String> {
    let unpacked = value::gunzip(stored);
    let value = String::from_utf8_lossy(unpacked.as_deref().unwrap_or(stored));
    let lower = value.to_lowercase();
    // Lowercasing can change the number of bytes, so the position is counted in characters.
    let at = lower[..lower.find(text)?].chars().count();
    let mut lowered = 0;
    let is_before = |c: &char| {
        lowered += c.to_lowercase().len();
        lowered + CONTEXT_CHARS <= at
    };
    Some(value.chars().skip_while(is_before).take(3 * CONTEXT_CHARS).collect())
}

const STEP_TIME: Duration = Duration::from_millis(500);
const STEP_MATCHES: usize = 100;
const CONTEXT_CHARS: usize = 40;
const PAUSED_MAX: usize = 16;
const PAUSE_MAX: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use super::match_excerpt;

    #[test]
    fn an_excerpt_contains_the_match_in_its_original_case() {
        for before in ["", "x", "İ", "Ⱥ"] {
            let value = format!("{}Needle{}", before.repeat(300), "y".repeat(300));
            assert!(
                match_excerpt(value.as_bytes(), "needle").unwrap().contains("Needle"),
                "{before}"
            );
        }
        assert_eq!(match_excerpt(b"\xffhay", "needle"), None);
    }
}
