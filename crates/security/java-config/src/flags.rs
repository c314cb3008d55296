//! Splits JVM flags, as found in `SERVER_JVMFLAGS` and `CLIENT_JVMFLAGS`, into words:
//! `-Dzookeeper.snapCount=5 -Xmx1g`.
//!
//! Words end at whitespace, as in ZooKeeper's scripts. As in those scripts, a quote in the middle
//! of a word is part of the value: `-Dzookeeper.skipACL="yes"` sets the value `"yes"`, not `yes`.
//! Deviation: whitespace between a pair of quotes is preserved, whereas ZooKeeper would fail to
//! start.

/// A word, and where it begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlagToken<P> {
    /// The text of the word, up to the first part that cannot be evaluated, such as a shell
    /// expansion.
    pub text: String,
    /// True if the whole word could be evaluated, so that `text` is complete.
    pub is_whole: bool,
    /// The position of the first character.
    pub at: P,
}

/// Splits a text into words.
pub fn split_flags(text: &str) -> impl Iterator<Item = String> {
    let characters: Vec<(Option<char>, ())> = text.chars().map(|c| (Some(c), ())).collect();
    split_words(&characters).into_iter().map(|token| token.text)
}

/// The environment variables that every JVM reads by itself, regardless of how it is started. The
/// first two apply before the command line, and the last one after it.
pub const OPTION_VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"];

/// Converts the value of one of the [`OPTION_VARIABLES`] to the form that [`split_flags`] expects.
/// In these variables, the JVM removes quotes at any position in a word.
#[must_use]
pub fn options_as_flags(text: &str) -> String {
    let (mut words, mut quote) = (vec![String::new()], None);
    for character in text.chars() {
        match (quote, character) {
            (None, '"' | '\'') => quote = Some(character),
            (Some(open), _) if character == open => quote = None,
            (None, _) if character.is_ascii_whitespace() => words.push(String::new()),
            _ => words.last_mut().into_iter().for_each(|word| word.push(character)),
        }
    }
    let quoted = |word: &String| match ['"', '\''].into_iter().find(|quote| !word.contains(*quote))
    {
        Some(quote) => format!("{quote}{word}{quote} "),
        None => format!("{word} "),
    };
    words.iter().filter(|word| !word.is_empty()).map(quoted).collect()
}

/// Splits characters, each paired with its position, into words. `None` marks an unknown part of a
/// word, such as an expansion that only a shell can evaluate.
#[must_use]
pub fn split_words<P: Clone>(characters: &[(Option<char>, P)]) -> Vec<FlagToken<P>> {
    let mut tokens = Vec::new();
    let mut token: Option<FlagToken<P>> = None;
    let mut rest = characters;
    while let Some(((character, at), after)) = rest.split_first() {
        rest = after;
        if character.is_some_and(|c| c.is_ascii_whitespace()) {
            tokens.extend(token.take());
            continue;
        }
        let held = quoted_text(*character, after, token.is_none());
        let new = || FlagToken { text: String::new(), is_whole: true, at: at.clone() };
        let token = token.get_or_insert_with(new);
        match held {
            Some(held) => {
                held.iter().for_each(|(character, _)| token.push(*character));
                rest = &after[held.len() + 1..];
            }
            None => token.push(*character),
        }
    }
    tokens.extend(token);
    tokens
}

impl<P> FlagToken<P> {
    fn push(&mut self, character: Option<char>) {
        match character {
            Some(c) if self.is_whole => self.text.push(c),
            Some(_) => {}
            None => self.is_whole = false,
        }
    }
}

/// The text between a quote and its closing quote. `None` unless the quote begins a word or the
/// quoted text contains whitespace.
fn quoted_text<P>(
    quote: Option<char>,
    after: &[(Option<char>, P)],
    begins_a_word: bool,
) -> Option<&[(Option<char>, P)]> {
    let quote = quote.filter(|c| matches!(c, '"' | '\''))?;
    let end = after.iter().position(|(character, _)| *character == Some(quote))?;
    let held = &after[..end];
    let is_blank =
        |(character, _): &(Option<char>, P)| character.is_some_and(|c| c.is_ascii_whitespace());
    (begins_a_word || held.iter().any(is_blank)).then_some(held)
}

#[cfg(test)]
mod tests {
    use super::{options_as_flags, split_flags, split_words};
    use proptest::prelude::*;

    #[test]
    fn words_end_at_unquoted_whitespace() {
        let cut = |text: &str| split_flags(text).collect::<Vec<_>>();
        assert_eq!(cut(" -Xmx1g\n-Da=b\t"), ["-Xmx1g", "-Da=b"]);
        assert_eq!(cut("'-Da=b c' -Dd=\"e f\""), ["-Da=b c", "-Dd=e f"]);
        assert_eq!(cut("-Da=\"yes\" -Db='"), ["-Da=\"yes\"", "-Db='"]);
    }

    #[test]
    fn a_jvm_removes_all_quotes_from_its_own_variables() {
        let text = options_as_flags(" -Da=\"yes\"  '-Db=c d' -De=\"it's\"\n-Df='x");
        assert_eq!(
            split_flags(&text).collect::<Vec<_>>(),
            ["-Da=yes", "-Db=c d", "-De=it's", "-Df=x"]
        );
    }

    #[test]
    fn a_word_with_an_unknown_part_says_so() {
        let characters =
            [(Some('a'), 1), (None, 2), (Some('b'), 3), (Some(' '), 4), (Some('c'), 5)];
        let read: Vec<_> =
            split_words(&characters).into_iter().map(|w| (w.text, w.is_whole, w.at)).collect();
        assert_eq!(read, [("a".to_owned(), false, 1), ("c".to_owned(), true, 5)]);
    }

    proptest! {
        #[test]
        fn splitting_adds_no_characters(text in "[-Da= \t\"'é]{0,60}") {
            let characters = text.chars().filter(|c| !c.is_ascii_whitespace()).count();
            let read: String = split_flags(&text).collect();
            prop_assert!(read.chars().filter(|c| !c.is_ascii_whitespace()).count() <= characters);
        }
    }
}
