//! Rejects words that stand in for a standard term, or that hide who acts.

/// Each rejected word or phrase, and what to write instead.
const REPLACEMENTS: &[(&[&str], &str)] = &[
    (&["somebody", "nobody", "everybody", "anybody", "whoever"], "the actor, such as a client"),
    (&["folder", "folders"], "directory, or parent znode"),
    (&["under way"], "in flight, or in progress"),
    (&["access list", "access lists"], "ACL"),
    (&["mend", "mends", "mended"], "fix, heal or repair"),
    (&["stand still", "stands still", "stood still"], "pause or stall"),
    (&["stand in line", "stands in line"], "queue"),
    (&["change of the members", "changes of the members"], "reconfiguration"),
    (&["for ever"], "forever"),
    (&["in vain"], "without success"),
];

/// Words that no declared name may contain, and the standard terms for what they stood for.
const NAME_REPLACEMENTS: &[(&[&str], &str)] = &[
    (&["agenda"], "timers"),
    (&["chore", "chores", "errand"], "job, task or probe"),
    (&["desk"], "context"),
    (&["farewell"], "leave"),
    (&["figures"], "metrics, or counters"),
    (&["foreseen"], "hint"),
    (&["go on", "let go", "put off", "take in", "turn away"], "continue, release, defer or reject"),
    (&["guests", "stranger", "strangers"], "allowed, foreign or unknown"),
    (&["hear", "hears", "said", "speaks", "told"], "receive, send or notify"),
    (&["house"], "fixture"),
    (&["journalist", "relief"], "the thread's job"),
    (&["judge", "judged", "judgement"], "check, or checker"),
    (&["ledger"], "journal, log or store"),
    (&["letter", "news", "wish", "wishes"], "message, update or request"),
    (&["obey", "disobeyed"], "apply"),
    (&["obstacle", "obstacles", "trouble", "troubles"], "error, or failure"),
    (&["patience"], "timeout"),
    (&["seat", "seats"], "permit, or lease"),
    (&["settle", "settles", "settled"], "what it does, such as finish or converge"),
    (&["standing"], "status"),
    (&["strike", "strikes"], "fault"),
];

/// Names of types that do not say what was found, asked or kept.
const VAGUE_TYPE_NAMES: &[&str] = &["Asked", "Found", "Kept", "Known", "Parts", "Seen", "What"];

/// Checks the names that Rust source declares: of types, functions, constants and modules.
pub(super) fn check_names(text: &str) -> Vec<String> {
    let lines = text.lines().enumerate();
    let names = lines.filter_map(|(at, line)| Some((at + 1, declared_name(line)?)));
    let complaint = |(line, name): (usize, &str)| {
        if VAGUE_TYPE_NAMES.contains(&name) {
            return Some(format!("line {line}: the name {name} does not say what it holds"));
        }
        let words = words_of_name(name).replace("four letter", "");
        let (word, instead) = rejected_word(&words, REPLACEMENTS)
            .or_else(|| rejected_word(&words, NAME_REPLACEMENTS))?;
        Some(format!("line {line}: in the name {name}, instead of \"{word}\" write: {instead}"))
    };
    names.filter_map(complaint).collect()
}

/// The name of the item that a line begins.
fn declared_name(line: &str) -> Option<&str> {
    let is_modifier = |word: &&str| word.starts_with("pub") || *word == "async";
    let mut words = line.split_whitespace().skip_while(is_modifier);
    let keywords = ["const", "enum", "fn", "mod", "static", "struct", "trait", "type"];
    words.next().filter(|word| keywords.contains(word))?;
    words.find(|word| *word != "fn")?.split(|c: char| !c.is_alphanumeric() && c != '_').next()
}

/// A name in any case style, as lowercase words with spaces between them.
fn words_of_name(name: &str) -> String {
    let (mut words, mut previous) = (String::new(), '_');
    for c in name.chars() {
        if c.is_uppercase() && previous.is_lowercase() {
            words.push(' ');
        }
        words.push(if c == '_' { ' ' } else { c.to_ascii_lowercase() });
        previous = c;
    }
    words
}

/// The first word or phrase of the table that occurs in `words`, and its replacement.
fn rejected_word<'t>(words: &str, table: &[(&[&'t str], &'t str)]) -> Option<(&'t str, &'t str)> {
    let padded = format!(" {words} ");
    table.iter().find_map(|(rejected, instead)| {
        let word = rejected.iter().find(|word| padded.contains(&format!(" {word} ")))?;
        Some((*word, *instead))
    })
}

/// Checks the comments and the string literals of Rust source.
pub(super) fn check_source(text: &str) -> Vec<String> {
    let mut complaints = Vec::new();
    for (at, line) in text.lines().enumerate() {
        let (code, comment) = line.split_once("//").unwrap_or((line, ""));
        // A literal without a space is a name or a value, not a sentence.
        let literals = code.split('"').skip(1).step_by(2).filter(|text| text.contains(' '));
        complaints
            .extend(literals.chain([comment]).filter_map(|text| find_rejected_word(at, text)));
    }
    complaints
}

/// Checks line number `at`, counted from 0. Code in backticks, and names in braces, do not count.
pub(super) fn find_rejected_word(at: usize, line: &str) -> Option<String> {
    let prose = line.split(['`', '{', '}']).step_by(2).collect::<Vec<_>>().join(" . ");
    let prose = prose.to_lowercase();
    let words = prose.split_whitespace().map(|word| word.trim_matches(|c| ",.;:!?()*".contains(c)));
    let words: Vec<&str> = words.map(|word| word.trim_end_matches("'s")).collect();
    let (word, instead) = rejected_word(&words.join(" "), REPLACEMENTS)?;
    Some(format!("line {}: instead of \"{word}\" write: {instead}", at + 1))
}

#[cfg(test)]
mod tests {
    use super::{check_names, check_source};

    #[test]
    fn declared_names_are_checked_in_every_case_style() {
        for bad in [
            "pub(crate) struct CommitLedger<D> {",
            "    pub const fn settle_reads(&self) {",
            "    async fn is_under_way() {",
            "const SEATS_MAX: usize = 1;",
            "mod standing;",
            "enum Found {",
        ] {
            assert_eq!(check_names(bad).len(), 1, "{bad}");
        }
        for fine in ["fn outstanding() {", "struct FourLetterWord;", "let seat = 1;", "// fn seat"]
        {
            assert_eq!(check_names(fine), [""; 0], "{fine}");
        }
    }

    #[test]
    fn sentences_are_checked_and_code_in_them_is_not() {
        assert_eq!(
            check_source("fn f() {}\n/// Waits while a sync is under way.\n"),
            ["line 2: instead of \"under way\" write: in flight, or in progress"]
        );
        assert_eq!(check_source("bail!(\"Nobody's vote counts\");").len(), 1);
        for fine in [
            "let folder = \"nobody\";",
            "/// Returns [`Error::Folder`] for `a folder`.",
            "// We recommend it for every client.",
            "format!(\"cannot open {folder} again\")",
        ] {
            assert_eq!(check_source(fine), [""; 0], "{fine}");
        }
    }
}
