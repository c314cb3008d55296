//! Jute, ZooKeeper's serialization format: a reader that validates every length, and a writer that
//! appends to a byte vector.
//!
//! Integers are big-endian. A buffer or string is an `int` length (-1 for null) followed by its
//! bytes. A vector is an `int` count (-1 for null) followed by its elements. Records have no tags
//! and no padding. The reader borrows: strings and buffers are slices of the input.
//!
//! # Invariants
//!
//! - The reader never allocates memory based on what a length field claims.
//! - No input makes the reader panic.

mod reader;
mod writer;

#[cfg(test)]
mod tests;

pub use reader::{Error, Reader};
pub use writer::{Writer, put_bool, put_buffer, put_int, put_long, put_string};

/// A type that can be serialized as jute.
pub trait Encode {
    /// Appends the bytes of `self` to `out`.
    fn encode(&self, out: &mut Vec<u8>);
}

/// A type that can be deserialized from jute, borrowing from the input where possible.
pub trait Decode<'a>: Sized {
    /// Reads one value.
    ///
    /// # Errors
    /// If the input ends early or a length is not allowed.
    fn decode(reader: &mut Reader<'a>) -> Result<Self, Error>;
}
