//! Evaluates the assignments of a script and tracks which values are unknown.
//!
//! A value that only a shell could compute is unknown, and so is every value derived from it. A
//! conditional assignment (inside `if`, after `&&`) to a variable that holds JVM flags is skipped.
//! In both cases, a warning is issued if `-D` flags could be lost. Options that only tune a JVM
//! cause no warning. Commands are never run; those that would have an effect are listed.
//!
//! Limits: a value has at most [`VALUE_MAX_BYTES`], and at most [`COPIED_MAX_BYTES`] are copied
//! between values.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use super::script::{self, ShellCommand, ShellWord, WordPart};
use super::{EnvLookupFn, ScriptFile};
use crate::error::{SourceLocation, Warning};
use crate::flags::{self, LocatedText};
use crate::properties::FILE_SIZE_MAX_BYTES;
use java_config::DecodedText;

/// The variables of the start script.
pub(super) struct ScriptEvaluator<'a> {
    environment: EnvLookupFn<'a>,
    /// The variables that hold flags for the JVM.
    flags: &'a [&'a str],
    variables: BTreeMap<String, Vec<LocatedText>>,
    warnings: Vec<Warning>,
    /// Warnings about commands that set no flags, but would have another effect.
    pub(super) skipped_commands: Vec<Warning>,
    /// How many bytes may still be copied from one value to another.
    copies_left: usize,
    /// The path of the script being evaluated.
    script: Arc<str>,
    /// The nesting depth of `if`, `{`, `(` and similar constructs.
    depth: i32,
    /// The nesting depth of `case`, which does not count as a condition: servers depend on flags
    /// in a `case` being applied, and some of those flags turn authentication on.
    case_depth: u32,
}

impl<'a> ScriptEvaluator<'a> {
    /// Evaluates the scripts and returns the resulting variables.
    pub(super) fn evaluate_scripts(
        environment: EnvLookupFn<'a>,
        scripts: &[ScriptFile],
        flags: &'a [&'a str],
    ) -> ScriptEvaluator<'a> {
        let mut evaluator = ScriptEvaluator {
            environment,
            flags,
            variables: BTreeMap::new(),
            warnings: Vec::new(),
            skipped_commands: Vec::new(),
            copies_left: COPIED_MAX_BYTES,
            script: Arc::from(""),
            depth: 0,
            case_depth: 0,
        };
        for (path, bytes) in scripts {
            match bytes {
                Ok(bytes) => evaluator.evaluate_script(path, bytes),
                Err(wrong) => evaluator.warn_of_script(path, wrong),
            }
        }
        evaluator
    }

    pub(super) fn into_warnings(self) -> Vec<Warning> {
        self.warnings
    }

    fn warn_of_script(&mut self, path: &str, wrong: &str) {
        let location = SourceLocation { source: Arc::from(path), line: None };
        self.warnings.push(Warning { at: location, text: format!("not read: {wrong}") });
    }

    fn evaluate_script(&mut self, path: &str, bytes: &[u8]) {
        self.script = Arc::from(path);
        self.depth = 0;
        self.case_depth = 0;
        if bytes.len() > FILE_SIZE_MAX_BYTES {
            let wrong = format!("it is larger than {FILE_SIZE_MAX_BYTES} bytes");
            return self.warn_of_script(path, &wrong);
        }
        let text = match java_config::decode(bytes).map(DecodedText::into_plain) {
            Ok(text) => text,
            Err(wrong) => return self.warn_of_script(path, &wrong.to_string()),
        };
        if let Some(directory) = Path::new(path).parent() {
            let directory = directory.to_string_lossy();
            let directory = if directory.is_empty() { "." } else { &*directory };
            self.variables.insert(
                "ZOOCFGDIR".to_owned(),
                vec![LocatedText::new(directory, self.location(1))],
            );
        }
        let (commands, end) = script::parse_commands(&text);
        for command in &commands {
            self.evaluate_command(command);
        }
        if let Some(line) = end {
            let text = "cannot parse the quote, bracket or here-document (<<) that starts here: \
                        later flags are not read";
            self.warn(line, text.to_owned());
        }
    }

    /// The current value of a variable.
    pub(super) fn variable_value(&self, name: &str) -> Vec<LocatedText> {
        if let Some(value) = self.variables.get(name) {
            return value.clone();
        }
        let text = (self.environment)(name).filter(|text| !text.is_empty());
        let location = SourceLocation { source: Arc::from(name), line: None };
        text.map(|text| LocatedText::new(text, location)).into_iter().collect()
    }

    fn location(&self, line: u32) -> SourceLocation {
        SourceLocation { source: Arc::clone(&self.script), line: Some(line) }
    }

    fn warn(&mut self, line: u32, text: String) {
        self.warnings.push(Warning { at: self.location(line), text });
    }

    fn evaluate_command(&mut self, command: &ShellCommand) {
        let words = self.strip_keywords(&command.words);
        let is_certain = self.depth == 0 && !command.is_joined;
        let name = words.first().map_or_default(literal_text);
        let declares = matches!(name, "export" | "declare" | "typeset" | "readonly");
        let assigned = &words[usize::from(declares).min(words.len())..];
        if let Some(file) = command.output_files.iter().find(|file| !is_device(file)) {
            self.skip_command(command.line, words, &format!(", so {} is not written", shown(file)));
        } else if declares || assigned.iter().all(|word| parse_assignment(word).is_some()) {
            for (name, value) in assigned.iter().filter_map(parse_assignment) {
                self.assign(command.line, name, value, is_certain);
            }
        } else if name == "unset" && is_certain {
            for word in &words[1..] {
                self.variables.insert(literal_text(word).to_owned(), Vec::new());
            }
        } else if !HARMLESS_COMMANDS.contains(&name) && !defines_function(command) {
            self.warn_of_command(command.line, name, words);
        }
        self.depth = (self.depth + command.brackets).max(0);
    }

    /// Strips leading keywords such as `if` and `then` from a command, and updates `depth`.
    fn strip_keywords<'w>(&mut self, mut words: &'w [ShellWord]) -> &'w [ShellWord] {
        while let Some((word, rest)) = words.split_first() {
            match literal_text(word) {
                "if" | "while" | "until" | "{" => self.depth += 1,
                "case" => {
                    self.case_depth += 1;
                    return &[];
                }
                "esac" => {
                    self.case_depth = self.case_depth.saturating_sub(1);
                    return &[];
                }
                "for" | "select" => {
                    self.depth += 1;
                    return &[];
                }
                "fi" | "done" | "}" => {
                    self.depth = (self.depth - 1).max(0);
                    return &[];
                }
                "function" => {
                    self.depth += i32::from(rest.iter().any(|word| literal_text(word) == "{"));
                    return &[];
                }
                "then" | "else" | "elif" | "do" | "!" => {}
                _ => break,
            }
            words = rest;
        }
        words
    }

    fn assign(&mut self, line: u32, name: &str, value: AssignedValue<'_>, is_certain: bool) {
        let before = value.is_added.then(|| (line, WordPart::Variable(name.to_owned(), None)));
        let mut fragments = Vec::new();
        for (line, part) in before.iter().chain(&value.first).chain(value.rest) {
            self.expand(*line, part, &mut fragments);
        }
        if fragments.iter().map(LocatedText::len).sum::<usize>() > VALUE_MAX_BYTES {
            fragments = vec![LocatedText { text: None, at: self.location(line) }];
        }
        if !self.flags.contains(&name) {
            let unknown = || vec![LocatedText { text: None, at: self.location(line) }];
            let value = if is_certain { fragments } else { unknown() };
            self.variables.insert(name.to_owned(), value);
        } else if is_certain {
            if self.case_depth > 0 && self.changes_properties(name, &fragments) {
                let text = "read although the pattern of its case is not checked";
                self.warn(line, format!("{name}: {text}; {LITERAL_FLAGS_HINT}"));
            }
            self.warn_of_unknown_text(name, &fragments);
            self.variables.insert(name.to_owned(), fully_known_words(&fragments));
        } else {
            self.warn_of_conditional_flags(line, name, &fragments);
        }
    }

    fn expand(&mut self, line: u32, part: &WordPart, fragments: &mut Vec<LocatedText>) {
        match part {
            WordPart::Text(text) => {
                fragments.push(LocatedText::new(text.as_str(), self.location(line)))
            }
            WordPart::Unknown => {
                fragments.push(LocatedText { text: None, at: self.location(line) })
            }
            WordPart::Variable(name, default) => match self.copy_variable_value(name) {
                Some(value) if value.iter().any(|fragment| fragment.len() > 0) => {
                    fragments.extend(value)
                }
                Some(_) => {
                    let default = default.as_deref().unwrap_or_default();
                    fragments.push(LocatedText::new(default, self.location(line)));
                }
                None => fragments.push(LocatedText { text: None, at: self.location(line) }),
            },
        }
    }

    /// Copies a variable's value, which is empty if the variable is not set. Returns `None` if the
    /// value is unknown or the limit on copied bytes is reached.
    fn copy_variable_value(&mut self, name: &str) -> Option<Vec<LocatedText>> {
        if self.copies_left == 0 {
            return None;
        }
        if !self.variables.contains_key(name) {
            self.variables.insert(name.to_owned(), self.variable_value(name));
        }
        let value = &self.variables[name];
        if value.is_empty() && OF_THE_SHELL.contains(&name) {
            return None;
        }
        let cost = value.iter().map(|fragment| PIECE_BYTES + fragment.len()).sum();
        self.copies_left = self.copies_left.saturating_sub(cost);
        (self.copies_left > 0).then(|| value.clone())
    }

    /// Warns about flags that are skipped because part of their text is unknown.
    fn warn_of_unknown_text(&mut self, name: &str, fragments: &[LocatedText]) {
        for word in flags::split_into_words(fragments).into_iter().filter(|word| !word.is_whole) {
            if could_set_a_property(&word) {
                let shown = word.text.split('=').next().unwrap_or_default();
                let what = if shown.is_empty() { "this value" } else { shown };
                let text =
                    format!("{name}: {what} is not read, because only a shell can evaluate it");
                self.warnings
                    .push(Warning { at: word.at, text: format!("{text}; {LITERAL_FLAGS_HINT}") });
            }
        }
    }

    /// Warns about flags that a conditional assignment would add or remove.
    fn warn_of_conditional_flags(&mut self, line: u32, name: &str, fragments: &[LocatedText]) {
        if self.changes_properties(name, fragments) {
            let text = format!(
                "{name}: not read, because it depends on a condition; {LITERAL_FLAGS_HINT}"
            );
            self.warn(line, text);
        }
    }

    /// Whether this value has other `-D` flags than the variable has now.
    fn changes_properties(&mut self, name: &str, fragments: &[LocatedText]) -> bool {
        let before = self.copy_variable_value(name).unwrap_or_default();
        property_words(fragments) != property_words(&before)
    }

    fn warn_of_command(&mut self, line: u32, name: &str, words: &[ShellWord]) {
        let is_flag = |part: &WordPart| match part {
            WordPart::Text(text) => text.contains("JVMFLAGS") || text.contains("-D"),
            WordPart::Variable(name, _) => self.flags.contains(&name.as_str()),
            WordPart::Unknown => false,
        };
        let mentions_flags = words.iter().flatten().any(|(_, part)| is_flag(part));
        if mentions_flags || matches!(name, "." | "source" | "eval") {
            let text =
                format!("{name} is not run: flags that it sets are not read; {LITERAL_FLAGS_HINT}");
            self.warn(line, text);
        } else {
            self.skip_command(line, words, "");
        }
    }

    /// Names only the program, because its arguments and variables may be secret.
    fn skip_command(&mut self, line: u32, words: &[ShellWord], effect: &str) {
        let program = words.iter().find(|word| parse_assignment(word).is_none());
        let program = program.map_or("a command".to_owned(), shown);
        let text = format!("{program} is not run{effect}; do that before the server starts");
        self.skipped_commands.push(Warning { at: self.location(line), text });
    }
}

/// Whether the command is the `name(` of a function's definition.
fn defines_function(command: &ShellCommand) -> bool {
    command.words.len() == 1 && command.brackets > 0
}

fn is_device(file: &ShellWord) -> bool {
    literal_text(file).starts_with("/dev/")
}

/// A word as the script has it, without the expansions that only a shell can compute.
fn shown(word: &ShellWord) -> String {
    let mut text = String::new();
    for (_, part) in word {
        match part {
            WordPart::Text(literal) => text.push_str(literal),
            WordPart::Variable(name, _) => text.push_str(&format!("${name}")),
            WordPart::Unknown => text.push_str("..."),
        }
    }
    text
}

/// The right side of an assignment.
struct AssignedValue<'w> {
    /// The start of the value: the text after the `=` in the word's first `WordPart`, if there is
    /// any.
    first: Option<(u32, WordPart)>,
    rest: &'w [(u32, WordPart)],
    /// Whether the value is appended to the current value (`+=`).
    is_added: bool,
}

/// The name and the value, if the word is an assignment.
fn parse_assignment(word: &ShellWord) -> Option<(&str, AssignedValue<'_>)> {
    let ((line, WordPart::Text(text)), rest) = word.split_first()? else { return None };
    let (name, value) = text.split_once('=')?;
    let (name, is_added) = name.strip_suffix('+').map_or((name, false), |name| (name, true));
    let begins = |c: char| c.is_ascii_alphabetic() || c == '_';
    let is_name = name.starts_with(begins) && name.chars().all(|c| begins(c) || c.is_ascii_digit());
    let first = (!value.is_empty()).then_some((*line, WordPart::Text(value.to_owned())));
    is_name.then_some((name, AssignedValue { first, rest, is_added }))
}

/// The text of a word without variables; empty for any other word.
fn literal_text(word: &ShellWord) -> &str {
    match word.as_slice() {
        [(_, WordPart::Text(text))] => text,
        _ => "",
    }
}

fn property_words(fragments: &[LocatedText]) -> Vec<flags::LocatedWord> {
    flags::split_into_words(fragments).into_iter().filter(could_set_a_property).collect()
}

fn could_set_a_property(word: &flags::LocatedWord) -> bool {
    word.text.starts_with("-D") || !word.is_whole && "-D".starts_with(&word.text)
}

/// Keeps only the words that are fully known.
fn fully_known_words(fragments: &[LocatedText]) -> Vec<LocatedText> {
    if fragments.iter().all(|fragment| fragment.text.is_some()) {
        return fragments.to_vec();
    }
    let words = flags::split_into_words(fragments).into_iter().filter(|word| word.is_whole);
    words.map(|word| LocatedText::new(format!("{} ", word.text), word.at)).collect()
}

/// The maximum size of a variable's value; real values have a few hundred bytes.
const VALUE_MAX_BYTES: usize = 64 * 1024;
/// The maximum number of bytes copied between variables, including memory overhead. Once the limit
/// is reached, copied values count as unknown. Without this limit a short script could double a
/// value many times. Real scripts need a few KiB.
const COPIED_MAX_BYTES: usize = 1024 * 1024;
/// The memory overhead of a piece, excluding its text.
const PIECE_BYTES: usize = size_of::<LocatedText>();

/// Variables that only the start script or its shell defines, so they cannot be taken from this
/// process's environment.
const OF_THE_SHELL: [&str; 10] = [
    "ZOOBINDIR",
    "ZOOBIN",
    "ZOOKEEPER_PREFIX",
    "HOSTNAME",
    "HOSTTYPE",
    "OSTYPE",
    "UID",
    "EUID",
    "RANDOM",
    "PPID",
];

/// Commands that set no flags, and change nothing outside the shell.
const HARMLESS_COMMANDS: [&str; 13] = [
    "echo", "printf", "[", "[[", "test", "true", "false", ":", "set", "shopt", "unset", "local",
    "return",
];

const LITERAL_FLAGS_HINT: &str = "write such flags literally, or pass them in the environment";
