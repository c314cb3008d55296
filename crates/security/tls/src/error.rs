//! Why TLS cannot be set up. Each message names the file or the setting, and never a password.

use std::path::{Path, PathBuf};

/// An error in the operator's files or settings. Retrying helps only after they have changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A file cannot be read, or has invalid content.
    #[error("{}: {cause}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong, and what to do if that is known.
        cause: String,
    },
    /// The settings conflict.
    #[error("{0}")]
    Settings(String),
}

impl Error {
    pub(crate) fn file(path: &Path, cause: impl ToString) -> Error {
        Error::File { path: path.to_owned(), cause: cause.to_string() }
    }
}
