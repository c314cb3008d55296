//! Tab completion of commands, flags and paths. Paths are fetched from the server.
//!
//! Completion runs on the thread that reads the line, while the session belongs to another thread.

use crate::shell::command_table::{self, COMMANDS};
use quorate_client::Client;
use quorate_client::subtree::all_children;
use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};
use std::borrow::Cow;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::runtime::Handle;

/// The time limit for a completion. After it the user gets no candidates, and can continue typing.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(1);

/// The handle through which the thread that reads lines uses the session.
#[derive(Clone)]
pub(crate) struct TabCompleter {
    pub(crate) runtime: Handle,
    /// The current session. `connect` replaces it.
    pub(crate) client: Arc<Mutex<Option<Client>>>,
    pub(crate) has_colours: bool,
}

impl TabCompleter {
    fn children(&self, parent: &str) -> Vec<String> {
        let client = self.client.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(client) = client else { return Vec::new() };
        let names = self.runtime.block_on(async {
            tokio::time::timeout(COMPLETION_TIMEOUT, all_children(&client, parent)).await
        });
        names.ok().and_then(Result::ok).unwrap_or_default()
    }
}

/// The kind of completion that applies to the last word of a line.
#[derive(Debug, PartialEq, Eq)]
enum CompletionKind<'a> {
    Command(&'a str),
    Flag(&'a str, &'a str),
    /// A child of a node. The fields are the node's path and the start of the child's name.
    Child(&'a str, &'a str),
    Nothing,
}

/// Returns where the last word of `line` begins, and which kind of completion applies to it.
fn completion_kind(line: &str) -> (usize, CompletionKind<'_>) {
    let start = line.rfind(char::is_whitespace).map_or(0, |at| at + 1);
    let word = &line[start..];
    let command = line[..start].split_whitespace().next();
    match command {
        None => (start, CompletionKind::Command(word)),
        Some("help") => (start, CompletionKind::Command(word)),
        Some(command) if word.starts_with('-') => (start, CompletionKind::Flag(command, word)),
        Some(_) => match word.rfind('/') {
            Some(0) => (start + 1, CompletionKind::Child("/", &word[1..])),
            Some(at) if word.starts_with('/') => {
                (start + at + 1, CompletionKind::Child(&word[..at], &word[at + 1..]))
            }
            Some(_) | None => (start, CompletionKind::Nothing),
        },
    }
}

impl Completer for TabCompleter {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        pos: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let (start, wanted) = completion_kind(&line[..pos]);
        let mut found: Vec<String> = match wanted {
            CompletionKind::Command(prefix) => {
                let names = COMMANDS.iter().map(|command| command.name);
                names
                    .filter(|name| name.starts_with(prefix))
                    .map(|name| format!("{name} "))
                    .collect()
            }
            CompletionKind::Flag(command, prefix) => {
                let flags =
                    command_table::find_command(command).map_or_default(|command| command.flags);
                let names = flags.iter().map(|flag| format!("-{} ", flag.name));
                names.filter(|name| name.starts_with(prefix)).collect()
            }
            CompletionKind::Child(parent, prefix) => {
                let mut names = self.children(parent);
                names.retain(|name| name.starts_with(prefix));
                names
            }
            CompletionKind::Nothing => Vec::new(),
        };
        found.sort();
        Ok((start, found))
    }
}

impl Highlighter for TabCompleter {
    fn highlight_prompt<'b, 's: 'b, 'p: 'b>(&'s self, prompt: &'p str, _: bool) -> Cow<'b, str> {
        if self.has_colours {
            Cow::Owned(format!("\x1b[32m{prompt}\x1b[0m"))
        } else {
            Cow::Borrowed(prompt)
        }
    }
}

impl Hinter for TabCompleter {
    type Hint = String;
}

impl Validator for TabCompleter {}

impl Helper for TabCompleter {}

#[cfg(test)]
mod tests {
    use super::{CompletionKind, completion_kind};

    #[test]
    fn completion_kind_depends_on_the_position() {
        for (line, want) in [
            ("", (0, CompletionKind::Command(""))),
            ("ge", (0, CompletionKind::Command("ge"))),
            ("help ge", (5, CompletionKind::Command("ge"))),
            ("ls -", (3, CompletionKind::Flag("ls", "-"))),
            ("ls /", (4, CompletionKind::Child("/", ""))),
            ("ls -s /a/b", (9, CompletionKind::Child("/a", "b"))),
            ("ls /a/", (6, CompletionKind::Child("/a", ""))),
            ("set /a x", (7, CompletionKind::Nothing)),
            ("set /a x/y", (7, CompletionKind::Nothing)),
        ] {
            assert_eq!(completion_kind(line), want, "{line}");
        }
    }
}
