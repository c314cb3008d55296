//! Parses the commands of scripts and lessons, such as `pause 2 500`.

use crate::recording::{ArgumentType, CommandDefinition};
use std::time::Duration;

/// A command whose arguments have the right number and form. The members that it names have not
/// been looked up yet, and may not exist.
#[derive(Clone, Debug)]
pub(crate) struct ParsedCommand {
    pub(crate) control: CommandDefinition,
    pub(crate) words: Vec<String>,
}

/// A command for one system, with the indexes of its members.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResolvedCommand {
    pub(crate) verb: &'static str,
    /// The arguments that name one member, in order.
    pub(crate) members: Vec<usize>,
    /// The arguments that name several servers, in order.
    pub(crate) groups: Vec<Vec<usize>>,
    /// The argument that is a number or a duration. A command has at most one such argument.
    pub(crate) number: u64,
    pub(crate) path: String,
}

impl ResolvedCommand {
    pub(crate) fn duration(&self) -> Duration {
        Duration::from_millis(self.number)
    }
}

impl ParsedCommand {
    /// Parses a command that is one of these controls.
    pub(crate) fn parse(
        text: &str,
        definitions: &[CommandDefinition],
    ) -> Result<ParsedCommand, String> {
        let mut words = text.split_ascii_whitespace();
        let verb = words.next().unwrap_or_default();
        let Some(definition) = definitions.iter().find(|definition| definition.verb == verb) else {
            return Err(format!("this system has no command {}", quote_truncated(verb)));
        };
        let words: Vec<String> = words.map(str::to_owned).collect();
        if words.len() != definition.arguments.len() {
            let labels = definition.arguments.iter().map(|(label, _)| label.to_lowercase());
            return Err(format!(
                "the arguments of {verb} are: {}",
                trace::view::comma_separated(labels)
            ));
        }
        for (word, (_, argument)) in words.iter().zip(definition.arguments) {
            argument
                .validate_word(word)
                .map_err(|wanted| format!("{} is not {wanted}", quote_truncated(word)))?;
        }
        Ok(ParsedCommand { control: *definition, words })
    }

    /// Looks up the members by calling `find` with each word and the kind of member that the word
    /// must name.
    pub(crate) fn resolve(
        &self,
        find: &dyn Fn(&str, ArgumentType) -> Result<usize, String>,
    ) -> Result<ResolvedCommand, String> {
        let mut command = ResolvedCommand { verb: self.control.verb, ..ResolvedCommand::default() };
        for (word, (_, argument)) in self.words.iter().zip(self.control.arguments) {
            match argument {
                ArgumentType::Server | ArgumentType::Client | ArgumentType::Member => {
                    command.members.push(find(word, *argument)?);
                }
                ArgumentType::Servers => {
                    let group = word.split(',').map(|word| find(word, ArgumentType::Server));
                    let mut group = group.collect::<Result<Vec<_>, _>>()?;
                    group.sort();
                    group.dedup();
                    command.groups.push(group);
                }
                ArgumentType::Milliseconds | ArgumentType::Number => {
                    command.number = word.parse().expect("parsing has checked the number");
                }
                ArgumentType::Path => command.path.clone_from(word),
            }
        }
        Ok(command)
    }
}

impl ArgumentType {
    /// Fails with a description of what the word should be.
    fn validate_word(self, word: &str) -> Result<(), &'static str> {
        let is_name = |name: &str| {
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
            (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain)
        };
        let is_within = |low, high| word.parse().is_ok_and(|it: u64| (low..=high).contains(&it));
        let (is_valid, wanted) = match self {
            ArgumentType::Server | ArgumentType::Client | ArgumentType::Member => {
                (is_name(word), "a member")
            }
            ArgumentType::Servers => {
                (word.split(',').all(is_name), "a list of servers, such as 1,2")
            }
            ArgumentType::Milliseconds => (is_within(1, 60_000), "a duration from 1 to 60000 ms"),
            ArgumentType::Number => (is_within(0, 1_000), "a number from 0 to 1000"),
            ArgumentType::Path => {
                let names = word.strip_prefix('/').filter(|_| word.len() <= 4 * NAME_BYTES_MAX);
                (names.is_some_and(|it| it.split('/').all(is_name)), "a path, such as /tasks")
            }
        };
        if is_valid { Ok(()) } else { Err(wanted) }
    }
}

/// Shortens a text from a link and puts it in quotes, for use in a message.
pub(crate) fn quote_truncated(text: &str) -> String {
    let start = &text[..text.floor_char_boundary(40)];
    format!("“{start}{}”", if start.len() < text.len() { "…" } else { "" })
}

const NAME_BYTES_MAX: usize = 20;
