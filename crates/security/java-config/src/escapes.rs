//! Reads and writes the escapes of properties files.

/// Why an escape cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadEscape {
    /// `\u` is not followed by 4 hex digits. Java rejects the whole file.
    #[error("malformed \\uXXXX escape")]
    Malformed,
    /// The code is an unpaired surrogate. Java accepts it, although no encoding can represent it.
    #[error("\\u{0:04x} is an unpaired surrogate")]
    HalfOfPair(u16),
}

/// Unescapes a key or value. The escapes are `\t \n \r \f`, `\uXXXX` (two may form a surrogate
/// pair), and `\` before any other character, which yields that character.
///
/// # Errors
/// If `\u` does not denote a character.
pub fn unescape(text: &str) -> Result<String, BadEscape> {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let Some(escaped) = rest.chars().next() else { break };
        rest = &rest[escaped.len_utf8()..];
        match escaped {
            't' => out.push('\t'),
            'n' => out.push('\n'),
            'r' => out.push('\r'),
            'f' => out.push('\x0c'),
            'u' => out.push(parse_unicode_escape(&mut rest)?),
            other => out.push(other),
        }
    }
    out.push_str(rest);
    Ok(out)
}

/// Parses the digits after `\u`. If they denote a high surrogate, also parses the next escape.
fn parse_unicode_escape(rest: &mut &str) -> Result<char, BadEscape> {
    let first = parse_hex_code_unit(rest)?;
    let mut units = vec![first];
    if (0xd800..0xdc00).contains(&first)
        && let Some(mut after) = rest.strip_prefix("\\u")
    {
        units.push(parse_hex_code_unit(&mut after)?);
        *rest = after;
    }
    match char::decode_utf16(units).next() {
        Some(Ok(c)) => Ok(c),
        Some(Err(_)) | None => Err(BadEscape::HalfOfPair(first)),
    }
}

fn parse_hex_code_unit(rest: &mut &str) -> Result<u16, BadEscape> {
    let digits = rest.get(..4).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
    let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
    let unit = unit.ok_or(BadEscape::Malformed)?;
    *rest = &rest[4..];
    Ok(unit)
}

/// Appends a character, escaped if necessary. Comment markers and key separators are always
/// escaped, so that the result is valid at any position.
pub(crate) fn escape_into(line: &mut String, c: char, escape_space: bool) {
    match c {
        '\t' => line.push_str("\\t"),
        '\n' => line.push_str("\\n"),
        '\r' => line.push_str("\\r"),
        '\x0c' => line.push_str("\\f"),
        ' ' if !escape_space => line.push(' '),
        ' ' | '=' | ':' | '#' | '!' | '\\' => line.extend(['\\', c]),
        ' '..='~' => line.push(c),
        other => {
            let mut units = [0; 2];
            for unit in other.encode_utf16(&mut units) {
                line.push_str(&format!("\\u{unit:04x}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{BadEscape, unescape};

    #[test]
    fn escapes_are_those_of_java() {
        let read = |text: &str| unescape(text);
        assert_eq!(
            read(r"\t|\n|\r|\f|\q|\\|\u0041|\u00e9|\uD83D\uDE00"),
            Ok("\t|\n|\r|\x0c|q|\\|A|é|😀".to_owned())
        );
        assert_eq!(read("\\"), Ok(String::new()));
        for text in [r"\u12", r"\u+123", r"\u12g4", r"\u", r"\ud83d\u1", "\\u12é"] {
            assert_eq!(read(text), Err(BadEscape::Malformed), "{text}");
        }
        for (text, half) in [(r"\ud83d!", 0xd83d), (r"\ud83d\u0041", 0xd83d), (r"\ude00", 0xde00)] {
            assert_eq!(read(text), Err(BadEscape::HalfOfPair(half)), "{text}");
        }
    }
}
