//! The `x509` scheme: a client is identified by the subject of its certificate.
//!
//! An ACL may contain any distinguished name that Java can parse: RFC 2253, plus semicolons as
//! separators, quoted values, and the JDK's keywords.

/// Whether the id is valid in an ACL. The empty name is valid.
pub(crate) fn is_valid(id: &str) -> bool {
    if id.is_empty() {
        return true;
    }
    let mut rest = id;
    while let Some((keyword, value)) = rest.split_once('=') {
        if !is_keyword(keyword.trim()) {
            return false;
        }
        match skip_value(value) {
            None => return false,
            Some("") => return true,
            Some(separated) => rest = &separated[1..],
        }
    }
    false
}

/// Skips the value at the start of the text and returns the rest, which is empty or starts with a
/// separator. `None` if the value cannot be parsed.
fn skip_value(text: &str) -> Option<&str> {
    let text = text.trim_start_matches([' ', '\n']);
    match text.as_bytes().first() {
        Some(b'#') => skip_hex_value(&text[1..]),
        Some(b'"') => {
            let rest = skip_quoted_value(&text[1..])?.trim_start_matches([' ', '\n']);
            (rest.is_empty() || rest.starts_with(SEPARATORS)).then_some(rest)
        }
        Some(_) | None => skip_plain_value(text),
    }
}

fn skip_plain_value(text: &str) -> Option<&str> {
    let mut rest = text;
    loop {
        let at = rest.find(|c| SEPARATORS.contains(&c) || "\\\"<>".contains(c));
        let Some(at) = at else { return Some("") };
        rest = &rest[at..];
        match rest.as_bytes()[0] {
            b'\\' => rest = skip_escape(rest)?,
            b'"' | b'<' | b'>' => return None,
            _ => return Some(rest),
        }
    }
}

fn skip_quoted_value(text: &str) -> Option<&str> {
    let mut rest = text;
    loop {
        rest = &rest[rest.find(['\\', '"'])?..];
        if let Some(after) = rest.strip_prefix('"') {
            return Some(after);
        }
        rest = skip_escape(rest)?;
    }
}

/// Skips an escape: a backslash followed by a special character or by two hexadecimal digits.
fn skip_escape(text: &str) -> Option<&str> {
    let escaped = text.as_bytes().get(1)?;
    let length = if ESCAPABLE_CHARS.contains(escaped) {
        2
    } else {
        let digits = text.as_bytes().get(1..3)?;
        digits.iter().all(u8::is_ascii_hexdigit).then_some(3)?
    };
    Some(&text[length..])
}

/// Skips a value given as its encoded bytes in hexadecimal: a tag, a length, and that many bytes.
fn skip_hex_value(text: &str) -> Option<&str> {
    let end = text.find(SEPARATORS).unwrap_or(text.len());
    let (digits, rest) = text.split_at(end);
    let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit()) && digits.len() % 2 == 0;
    let length = usize::from_str_radix(digits.get(2..4)?, 16).ok().filter(|_| is_hex)?;
    // Lengths of 128 and more take several bytes, and are not checked here.
    (length >= 128 || digits.len() == 4 + 2 * length).then_some(rest)
}

fn is_keyword(text: &str) -> bool {
    let text = text.to_ascii_uppercase();
    let number = text.trim_prefix("OID.");
    ATTRIBUTE_KEYWORDS.contains(&text.as_str()) || is_object_identifier(number)
}

fn is_object_identifier(text: &str) -> bool {
    let arcs: Option<Vec<u32>> = text.split('.').map(|arc| arc.parse().ok()).collect();
    match arcs.as_deref() {
        Some([0 | 1, second, ..]) => *second < 40,
        Some([2, _, ..]) => true,
        Some(_) | None => false,
    }
}

const SEPARATORS: [char; 3] = [',', ';', '+'];
const ESCAPABLE_CHARS: &[u8] = b",=\n+<>#;\\\" ";
/// The JDK's attribute names.
const ATTRIBUTE_KEYWORDS: &[&str] = &[
    "CN",
    "C",
    "L",
    "S",
    "ST",
    "O",
    "OU",
    "T",
    "IP",
    "STREET",
    "DC",
    "DNQUALIFIER",
    "DNQ",
    "SURNAME",
    "GIVENNAME",
    "INITIALS",
    "GENERATION",
    "EMAIL",
    "EMAILADDRESS",
    "UID",
    "SERIALNUMBER",
];

#[cfg(test)]
mod tests {
    use super::is_valid;

    /// What `new X500Principal(id)` of Java 17 accepts.
    #[test]
    fn subject_validation_matches_java() {
        for id in [
            "",
            "CN=a",
            "cn=a, O=b , C=DE",
            "CN=a;O=b",
            "CN=a +OU=b,O=c",
            "CN=",
            "O=a,CN=",
            "CN=,O=b",
            "CN=+O=b",
            "2.5.4.3 =a",
            "oid.2.5.4.3=a",
            "2.999=a",
            "CN=\"a,b\"",
            "CN=\"a\\\"b\" ",
            "CN=a\\,b",
            "CN=a\\2Cb",
            "CN=a\\\\,O=b",
            "CN=\\ a",
            "CN=#0c0161",
            "CN=a=b#c",
            "CN=a/O=b",
            "CN = ä",
            "EMAILADDRESS=a@b,SERIALNUMBER=1,DNQ=1,S=x",
        ] {
            assert!(is_valid(id), "{id}");
        }
        for id in [
            "anyone",
            "CN",
            "=a",
            "CN=a,",
            "CN=a;",
            "CN=a+",
            "CN=a,,O=b",
            ",CN=a",
            "+CN=a",
            "CN=a,O",
            "E=a@b",
            "X=a",
            "TITLE=x",
            "C N=a",
            "1=a",
            "1.2.=a",
            "3.1=a",
            "0.40=a",
            "OID.=a",
            "OID.CN=a",
            "CN=\"a",
            "CN=\"a\\\"",
            "CN=\"a\"x",
            "CN=a\"b\"",
            "CN=a<b",
            "CN=a\\",
            "CN=a\\zb",
            "CN=a\\2",
            "CN=#",
            "CN=#0",
            "CN=#zz",
            "CN=#00",
            "CN=#1301",
            "CN=#0C0161 ",
            "CN=# 0c0161",
            "CN=a\\é",
        ] {
            assert!(!is_valid(id), "{id}");
        }
    }
}
