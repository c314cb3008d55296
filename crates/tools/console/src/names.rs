//! Matches znode names against what a user has typed.

/// Whether a name or path contains the lowercase `text`, as it is stored or with its
/// percent-encoding decoded. The page shows such names decoded, so a user may type either form.
pub(crate) fn contains(name: &str, text: &str) -> bool {
    name.to_lowercase().contains(text)
        || name.contains('%')
            && percent_encoding::percent_decode_str(name)
                .decode_utf8_lossy()
                .to_lowercase()
                .contains(text)
}

#[cfg(test)]
mod tests {
    use super::contains;

    #[test]
    fn a_name_matches_as_stored_and_as_decoded() {
        for (name, text, expected) in [
            ("dubbo%3A%2F%2F10.0.0.1%3A20880", "10.0.0.1:20880", true),
            ("dubbo%3A%2F%2F10.0.0.1%3A20880", "1%3a2", true),
            ("GR%C3%96SSE", "grö", true),
            ("50% %4%+1%é%41", "50% %4%+1%éa", true),
            ("a%253A", "a:", false),
        ] {
            assert_eq!(contains(name, text), expected, "{name} {text}");
        }
    }
}
