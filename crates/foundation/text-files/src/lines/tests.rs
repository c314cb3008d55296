//! Tests of the syntax.

use super::{
    AMBIGUOUS_HASH, AMBIGUOUS_QUOTES, Entry, LineError, TRAILING_TEXT, UNCLOSED_QUOTE, entries,
};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

fn entry(line: &str) -> Entry<'_> {
    entries(line).next().unwrap()
}

fn cause(result: Result<&str, LineError>) -> Result<&str, &str> {
    result.map_err(|error| error.cause)
}

#[test]
fn a_word_keeps_a_hash_and_quotes_inside_it() {
    for (line, expected) in [
        ("a#b'c\"", Ok("a#b'c\"")),
        ("a #note", Ok("a")),
        ("'#a \"b\"' # it's new", Ok("#a \"b\"")),
        ("\"a\"b\"", Ok("a\"b")),
        ("a b", Err(TRAILING_TEXT)),
        ("\"a", Err(UNCLOSED_QUOTE)),
        ("“a”", Err("replace the typographic quotes with \" or '")),
    ] {
        assert_eq!(cause(entry(line).last_word()), expected, "{line}");
    }
}

#[test]
fn an_ambiguous_text_is_an_error() {
    for (line, expected) in [
        ("Bearer a#b  # \"old\"", Ok("Bearer a#b")),
        ("Token token=\"a\"", Ok("Token token=\"a\"")),
        ("'Bearer \"a\"'", Ok("Bearer \"a\"")),
        ("Bearer #a", Err(AMBIGUOUS_HASH)),
        ("Bearer \"a\"", Err(AMBIGUOUS_QUOTES)),
        ("\"Bearer\" a", Err(TRAILING_TEXT)),
    ] {
        assert_eq!(cause(entry(line).last_text()), expected, "{line}");
    }
}

#[test]
fn a_password_is_never_shortened() {
    for (line, expected) in [
        ("user:#a b#", Ok("user:#a b#")),
        ("\"user:a # b\" # note", Ok("user:a # b")),
        ("user:a # b", Err(AMBIGUOUS_HASH)),
        ("user:'a'", Err(AMBIGUOUS_QUOTES)),
    ] {
        assert_eq!(cause(entry(line).last_password()), expected, "{line}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(0), ..Default::default() })]

    #[test]
    fn every_ordinary_form_gives_the_same_fields(
        name in "[a-z][a-z#=]{0,5}",
        value in "[a-zé][a-z#:=é]{0,8}( [a-z][a-z#]{0,4})?",
        start in select(&["", "\u{feff}", " \t"][..]),
        gap in select(&[" ", "\t", "   ", "\u{a0}"][..]),
        quote in select(&["", "\"", "'"][..]),
        comment in select(&["", " ", " #", "\t# it's \"new\"", " ## a"][..]),
        end in select(&["\n", "\r\n", "\r"][..]),
    ) {
        let line = format!("{start}{name}{gap}{quote}{value}{quote}{comment}");
        let text = format!("{start}# title{end}{end}{line}{end}{line}");
        let mut found = Vec::new();
        for mut entry in entries(&text) {
            found.push((entry.line, entry.word().unwrap(), entry.last_text().unwrap()));
        }
        prop_assert_eq!(found, [(3, &*name, &*value), (4, &*name, &*value)]);
    }
}
