//! Reads JSON and HCL 1 into one kind of tree, in which every value has a position.
//!
//! The tree preserves both the order of keys and any repeated keys. `key { }` is the same as
//! `key = { }`, and `key "label" { }` is the same as `key = { label = { } }`. Invariant: a tree is
//! at most [`DEPTH_MAX`] levels deep, so recursion over it is safe.

mod hcl;
mod json;

use std::path::Path;

/// The maximum size of a document.
pub const DOCUMENT_SIZE_MAX_BYTES: usize = 4 << 20;
/// The deepest nesting of objects, lists and labels, including the document itself.
pub const DEPTH_MAX: usize = 24;

/// The syntax of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// JSON.
    Json,
    /// Version 1 of the HashiCorp configuration language. As in Consul, an HCL document that starts
    /// with `{` is read as JSON.
    Hcl,
}

impl Format {
    /// The format of a file whose name ends with `.json` or `.hcl`.
    pub fn of_path(path: &Path) -> Option<Format> {
        Format::from_name(path.file_name()?.to_string_lossy().rsplit_once('.')?.1)
    }

    pub(crate) fn from_name(name: &str) -> Option<Format> {
        match name {
            "json" => Some(Format::Json),
            "hcl" => Some(Format::Hcl),
            _ => None,
        }
    }
}

/// A place in a document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The line, counted from 1.
    pub line: usize,
    /// The column in bytes, counted from 1.
    pub column: usize,
}

/// A value and its position.
#[derive(Clone, Debug, PartialEq)]
pub struct DocumentNode {
    /// Where the value starts. For a member of an object, where its key starts.
    pub position: Position,
    /// The value.
    pub value: Value,
}

/// A value in a document.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// JSON's `null`.
    Null,
    /// `true` or `false`, without quotes.
    Bool(bool),
    /// A number without quotes, in decimal notation.
    Number(String),
    /// A string or a heredoc.
    Text(String),
    /// A list.
    List(Vec<DocumentNode>),
    /// An object or a block. A key may occur several times.
    Object(Vec<(String, DocumentNode)>),
}

/// Why a document cannot be read. Displays as `line:column: reason`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}:{}: {reason}", .position.line, .position.column)]
pub struct SyntaxError {
    /// Where the reader stopped.
    pub position: Position,
    /// What is wrong. It quotes no value from the document.
    pub reason: String,
}

/// Parses a document. The result is always an object; a blank document is an empty object.
///
/// # Errors
/// If the encoding or the syntax is wrong, or the document exceeds [`DOCUMENT_SIZE_MAX_BYTES`] or
/// [`DEPTH_MAX`].
pub fn parse_document(
    bytes: impl AsRef<[u8]>,
    format: Format,
) -> Result<DocumentNode, SyntaxError> {
    let refuse = |reason: String| LineOffsets::new("").error(0, &reason);
    if bytes.as_ref().len() > DOCUMENT_SIZE_MAX_BYTES {
        return Err(refuse(format!("the document is larger than {DOCUMENT_SIZE_MAX_BYTES} bytes")));
    }
    let text = text_files::decode(bytes.as_ref())
        .map_err(|error| locate_encoding_error(bytes.as_ref(), error))?;
    let text = text.replace("\r\n", "\n");
    let lines = LineOffsets::new(&text);
    match (text.trim_start().chars().next(), format) {
        (Some('{'), _) => json::parse(&text, &lines),
        (Some(_), Format::Json) => {
            let start = text.len() - text.trim_start().len();
            Err(lines.error(start, "expected a JSON object"))
        }
        (None, _) | (Some(_), Format::Hcl) => hcl::parse(&text, &lines),
    }
}

fn locate_encoding_error(bytes: &[u8], error: text_files::EncodingError) -> SyntaxError {
    let before = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let offset = if error == text_files::EncodingError::InvalidUtf8 { before.len() } else { 0 };
    LineOffsets::new(before).error(offset, &error.to_string())
}

/// The offsets at which the lines of a text start.
struct LineOffsets(Vec<usize>);

impl LineOffsets {
    fn new(text: &str) -> LineOffsets {
        LineOffsets([0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect())
    }

    fn position(&self, offset: usize) -> Position {
        let line = self.0.partition_point(|start| *start <= offset);
        Position { line, column: offset - self.0[line - 1] + 1 }
    }

    fn error(&self, offset: usize, reason: &str) -> SyntaxError {
        SyntaxError { position: self.position(offset), reason: reason.to_owned() }
    }

    fn too_deep_error(&self, offset: usize) -> SyntaxError {
        self.error(offset, &format!("values are nested more than {DEPTH_MAX} levels deep"))
    }
}
