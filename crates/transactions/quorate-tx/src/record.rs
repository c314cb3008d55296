//! The record of a transaction in the ensemble. It is a short text, so that operators can read it.
//!
//! ```text
//! commit
//! 0 bank 7722769560850334112.16389 745
//! 1 shop vIfmJEDFYDe9po8I0fmksOgqQ5Q=
//! ```
//! The first line is the outcome. Each further line describes a branch that has written: its
//! number, the name and the identity of its database, and its receipt if there is one. A receipt is
//! an identifier with which the database can later be asked about the branch's outcome.

use atomic_commit::manager::BranchIndex;
use atomic_commit::{Outcome, sweep};
use std::fmt;

/// A database, identified by its name and the identity of its server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct DatabaseKey {
    pub(crate) name: String,
    pub(crate) identity: String,
}

impl DatabaseKey {
    pub(crate) fn is_same(&self, other: &DatabaseKey) -> bool {
        self.name == other.name && is_same_server(&self.identity, &other.identity)
    }
}

/// See [`Resource::identity`](crate::Resource::identity).
pub(crate) fn is_same_server(one: &str, other: &str) -> bool {
    one.split('@').any(|alternative| other.split('@').any(|it| it == alternative))
}

/// The record of one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutcomeRecord {
    pub(crate) outcome: Outcome,
    pub(crate) branches: Vec<RecordedBranch>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordedBranch {
    pub(crate) branch: BranchIndex,
    pub(crate) database: DatabaseKey,
    pub(crate) receipt: String,
}

impl OutcomeRecord {
    /// Parses the output of [`fmt::Display`]. Fields that later versions append to a line are
    /// skipped.
    pub(crate) fn parse(text: &[u8]) -> Option<OutcomeRecord> {
        let mut lines = std::str::from_utf8(text).ok()?.split_terminator('\n');
        let outcome = match lines.next()?.split(' ').next()? {
            "commit" => Outcome::Commit,
            "abort" => Outcome::Abort,
            _ => return None,
        };
        let branches = lines.map(|line| {
            let mut words = line.split(' ');
            let branch = words.next()?.parse().ok()?;
            let database =
                DatabaseKey { name: words.next()?.to_owned(), identity: words.next()?.to_owned() };
            let receipt = words.next().unwrap_or_default().to_owned();
            Some(RecordedBranch { branch, database, receipt })
        });
        Some(OutcomeRecord { outcome, branches: branches.collect::<Option<_>>()? })
    }

    /// The part of the record that a sweep needs.
    pub(crate) fn for_sweep(&self) -> sweep::TxOutcomeRecord<DatabaseKey> {
        let branches = self.branches.iter().map(|branch| (branch.branch, branch.database.clone()));
        sweep::TxOutcomeRecord { outcome: self.outcome, branches: branches.collect() }
    }
}

/// Parses a record and formats it as this version writes it; `None` if `data` is not a record.
#[must_use]
pub fn record_text(data: &[u8]) -> Option<String> {
    OutcomeRecord::parse(data).map(|record| record.to_string())
}

impl fmt::Display for OutcomeRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.outcome == Outcome::Commit { "commit" } else { "abort" })?;
        for RecordedBranch { branch, database, receipt } in &self.branches {
            write!(f, "\n{branch} {} {}", database.name, database.identity)?;
            if !receipt.is_empty() {
                write!(f, " {receipt}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::OutcomeRecord;

    #[test]
    fn record_round_trips() {
        let text = "commit\n0 bank 77.16 745\n1 shop vIfm=";
        let record = OutcomeRecord::parse(text.as_bytes()).expect("it is one");
        assert_eq!(record.branches[1].database.name, "shop");
        assert_eq!(record.to_string(), text);
        assert_eq!(
            OutcomeRecord::parse(b"abort").map(|record| record.to_string()),
            Some("abort".into())
        );
        assert!(OutcomeRecord::parse(b"commit later\n0 bank 77 745 more").is_some());
    }

    #[test]
    fn malformed_record_is_rejected() {
        for text in
            [&b""[..], b"perhaps", b"commit\n", b"commit\nx bank 7", b"commit\n0 bank", b"\xff"]
        {
            let parsed = OutcomeRecord::parse(text);
            assert!(parsed.is_none() || text == b"commit\n", "{text:?}: {parsed:?}");
        }
    }
}
