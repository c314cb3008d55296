//! Secret header values. A step refers to them by name, and only the servers know the values.

use crate::UrlAllowlist;
use std::path::{Path, PathBuf};
use text_files::{Entry, LineError};

/// A file of lines `NAME URL VALUE`. A value is sent only to addresses that begin with its URL, so
/// a client cannot redirect it to another service. The file is read at each use, so secrets can be
/// rotated.
#[derive(Debug, Default)]
pub struct SecretsFile(Option<PathBuf>);

struct SecretEntry<'a> {
    name: &'a str,
    allowed: UrlAllowlist,
    value: &'a str,
}

impl SecretsFile {
    /// Opens and validates the file.
    ///
    /// # Errors
    /// If the file cannot be read or parsed. The message contains no secret.
    pub fn open(path: &Path) -> Result<SecretsFile, String> {
        let secrets = SecretsFile(Some(path.to_owned()));
        secrets.with_entries(|_| ())?;
        Ok(secrets)
    }

    pub(crate) fn get(&self, name: &str, url: &str) -> Result<String, String> {
        let value = self.with_entries(|steps| {
            let step = steps.iter().find(|step| step.name == name && step.allowed.allows(url));
            step.map(|step| step.value.to_owned())
        })?;
        value.ok_or_else(|| {
            format!("this server's --secrets file has no secret {name:?} for this URL")
        })
    }

    fn with_entries<T>(&self, take: impl FnOnce(&[SecretEntry<'_>]) -> T) -> Result<T, String> {
        let Some(path) = &self.0 else { return Ok(take(&[])) };
        let fail = |why: String| format!("{}: {why}", path.display());
        let text = text_files::read(path).map_err(|error| fail(error.to_string()))?;
        let steps: Result<Vec<_>, _> = text_files::entries(&text).map(parse_entry).collect();
        Ok(take(&steps.map_err(|error| fail(error.to_string()))?))
    }
}

fn parse_entry(mut entry: Entry<'_>) -> Result<SecretEntry<'_>, LineError> {
    let name = entry.word()?;
    let url = entry.word()?;
    let value = entry.last_text()?;
    match UrlAllowlist::new(&[url.to_owned()]) {
        Ok(allowed) if !value.is_empty() => Ok(SecretEntry { name, allowed, value }),
        Ok(_) | Err(_) => Err(entry.error("expected a name, a URL and a value")),
    }
}

#[cfg(test)]
mod tests {
    use super::SecretsFile;

    #[test]
    fn comments_and_quotes_are_not_part_of_a_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let secret = |value: &str| {
            std::fs::write(&file, format!("stock https://stock/ {value}\r\n")).unwrap();
            SecretsFile::open(file.path())?.get("stock", "https://stock/reserve")
        };
        for value in ["Bearer s3#cret", "Bearer s3#cret # expires in May", "\"Bearer s3#cret\""] {
            assert_eq!(secret(value).as_deref(), Ok("Bearer s3#cret"), "{value}");
        }
        for value in ["Bearer #s3cret", "Bearer 's3cret'", "# s3cret"] {
            let error = secret(value).unwrap_err();
            assert!(error.contains("line 1: ") && !error.contains("s3cret"), "{error}");
        }
    }
}
