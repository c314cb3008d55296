//! What a branch is called in its database, so that every process knows what it belongs to.
//!
//! The text is `quorate/DOMAIN/EPOCH-NUMBER/BRANCH`, or ends in `BRANCH.HOLDER`. The domain is that of an ensemble: databases may
//! have prepared transactions of others, and of other people's software, and nobody touches these.

use atomic_commit::manager::Branch;
use atomic_commit::sweep::Id;
use std::fmt;

/// The name of one branch in its database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BranchName {
    /// Which ensemble knows the outcome.
    pub domain: Domain,
    /// The transaction.
    pub id: Id,
    /// Its part.
    pub branch: Branch,
    /// 0, or in names from earlier releases the number of the connection that prepared the branch.
    pub holder: u32,
}

/// The name of an ensemble's transactions: eight letters and digits that were drawn at random.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Domain([u8; Domain::LENGTH]);

impl Domain {
    const LENGTH: usize = 8;

    /// Draws a new one.
    ///
    /// # Errors
    /// If the system gives no random numbers.
    pub fn draw() -> Result<Domain, getrandom::Error> {
        let mut bytes = [0; Domain::LENGTH];
        getrandom::fill(&mut bytes)?;
        Ok(Domain(bytes.map(|byte| DIGITS[usize::from(byte) % DIGITS.len()])))
    }

    /// Reads what [`fmt::Display`] writes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Domain> {
        let bytes: [u8; Domain::LENGTH] = text.as_bytes().try_into().ok()?;
        bytes.iter().all(|byte| DIGITS.contains(byte)).then_some(Domain(bytes))
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{}", char::from(*byte)))
    }
}

impl fmt::Debug for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl BranchName {
    /// What all branches of the transaction share.
    #[must_use]
    pub fn transaction(&self) -> String {
        format!("{PREFIX}{}/{}", self.domain, show_id(self.id))
    }

    /// Reads what [`fmt::Display`] writes. `None` for the name of somebody else.
    #[must_use]
    pub fn parse(text: &str) -> Option<BranchName> {
        let (domain, rest) = text.strip_prefix(PREFIX)?.split_once('/')?;
        let (id, part) = rest.split_once('/')?;
        let (branch, holder) = match part.split_once('.') {
            Some((branch, holder)) => (branch, parse_number(holder).filter(|holder| *holder > 0)?),
            None => (part, 0),
        };
        Some(BranchName {
            domain: Domain::parse(domain)?,
            id: parse_id(id)?,
            branch: parse_number(branch)?.try_into().ok()?,
            holder: holder.try_into().ok()?,
        })
    }

    /// Whether both mean the same branch, whichever connection has it.
    #[must_use]
    pub fn is_same(&self, other: &BranchName) -> bool {
        (self.domain, self.id, self.branch) == (other.domain, other.id, other.branch)
    }

    /// What only this branch of the transaction has.
    #[must_use]
    pub fn part(&self) -> String {
        let BranchName { branch, holder, .. } = self;
        if *holder == 0 { branch.to_string() } else { format!("{branch}.{holder}") }
    }
}

impl fmt::Display for BranchName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.transaction(), self.part())
    }
}

/// A transaction as people see it: `EPOCH-NUMBER`.
#[must_use]
pub fn show_id(id: Id) -> String {
    format!("{}-{}", id.epoch, id.number)
}

/// Reads what [`show_id`] writes.
#[must_use]
pub fn parse_id(text: &str) -> Option<Id> {
    let (epoch, number) = text.split_once('-')?;
    Some(Id { epoch: parse_number(epoch)?, number: parse_number(number)? })
}

/// A number in the one way in which it is written. Else two names would mean one branch.
pub(crate) fn parse_number(text: &str) -> Option<u64> {
    let number = text.parse::<u64>().ok()?;
    (number.to_string() == text).then_some(number)
}

const PREFIX: &str = "quorate/";
/// Five bits each. Letters and digits that look alike are missing.
const DIGITS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

#[cfg(test)]
mod tests {
    use super::{BranchName, Domain, show_id};
    use atomic_commit::sweep::Id;

    #[test]
    fn a_name_says_what_it_was_made_of() {
        let (epoch, number) = (u64::from(u32::MAX), u64::MAX);
        let domain = Domain::draw().expect("the system has random numbers");
        let name = BranchName { domain, id: Id { epoch, number }, branch: 12, holder: 4711 };
        assert_eq!(BranchName::parse(&name.to_string()), Some(name.clone()));
        // XA takes 64 bytes, and PostgreSQL 199.
        assert!(name.transaction().len() <= 64, "{name}");
        assert!(name.to_string().starts_with(&name.transaction()));
        assert_eq!(show_id(name.id), "4294967295-18446744073709551615");
    }

    #[test]
    fn the_names_of_others_are_nobodys() {
        let name = "quorate/abcdefgh/7-1/0";
        assert!(BranchName::parse(name).is_some());
        for other in [
            "",
            "quorate/",
            "1197822575_AAAA_BBBB",
            "quorate/abcdefgh/7-1",
            "quorate/abcdefgh/7-1/",
            "quorate/abcdefgh/7-1/+0",
            "quorate/abcdefgh/7-1/0.",
            "quorate/abcdefgh/7-1/0.0",
            "quorate/abcdefgh/07-1/0",
            "quorate/abcdefgh/7-1/0/0",
            "quorate/ABCDEFGH/7-1/0",
            "quorate/abcdefg/7-1/0",
            "quorate/abcdefgh/7-99999999999999999999/0",
        ] {
            assert_eq!(BranchName::parse(other), None, "{other}");
        }
    }
}
