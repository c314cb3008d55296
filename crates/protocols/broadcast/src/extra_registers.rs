//! Registers whose names are not known in advance, such as one for each member.
//!
//! A journal has room for few registers, so these are stored together in one text, as `name=value`
//! lines.

use crate::record::Record;

/// The name of the text that holds an engine's extra registers. The host stores it with the
/// registers, and adds the result of [`parse_extra_registers`] to
/// [`RecoveredJournal::registers`](crate::RecoveredJournal::registers). If it does not, a restarted
/// member may confuse peers whose ids are equal modulo 24 or 64.
pub const EXTRA_REGISTERS: &str = "registers";

impl Record {
    /// The record that replaces all [extra registers](EXTRA_REGISTERS).
    #[must_use]
    pub fn extra_registers(registers: impl Iterator<Item = (String, i64)>) -> Record {
        let lines: Vec<String> = registers.map(|(name, value)| format!("{name}={value}")).collect();
        Record::Text { name: EXTRA_REGISTERS, text: Some(lines.join("\n")) }
    }
}

/// Reads the text [`EXTRA_REGISTERS`]; `None` if it is malformed.
#[must_use]
pub fn parse_extra_registers(text: &str) -> Option<Vec<(String, i64)>> {
    let parse = |line: &str| {
        let (name, value) = line.split_once('=')?;
        Some((name.to_owned(), value.parse().ok()?))
    };
    text.lines().map(parse).collect()
}
