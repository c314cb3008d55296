//! Matches znode names against what a user has typed.

/// Whether a name or path contains the lowercase `text`, as it is stored or with its
/// percent-encoding decoded. The page shows such names decoded, so a user may type either form.
pub(crate) fn contains(name: &str, text: &str) -> bool {
    name.to_lowercase().contains(text)
        || name.contains('%') && percent_decode(name).to_lowercase().contains(text)
}

/// Keeps a `%` that does not begin an escape.
fn percent_decode(name: &str) -> String {
    let mut parts = name.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let digits = part.get(..2).filter(|it| it.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let (byte, rest) = match digits.and_then(|it| u8::from_str_radix(it, 16).ok()) {
            Some(byte) => (byte, &part[2..]),
            None => (b'%', part),
        };
        bytes.push(byte);
        bytes.extend(rest.bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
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
