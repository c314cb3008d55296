//! The small files with tokens, keys, logins, secrets and databases.

/// A value must read back unchanged from quotes, which the errors advise.
pub(crate) fn file(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    for mut entry in text_files::entries(&text) {
        let value = match entry.line % 3 {
            0 => entry.last_word(),
            1 => entry.word().and_then(|_| entry.last_text()),
            _ => entry.last_password(),
        };
        let Ok(value) = value else { continue };
        let Some(quote) = ['"', '\''].into_iter().find(|quote| !value.contains(*quote)) else {
            continue;
        };
        let line = format!("{quote}{value}{quote} # comment");
        let mut quoted = text_files::entries(&line).next().expect("the line has a field");
        assert_eq!(quoted.last_password(), Ok(value));
    }
}
