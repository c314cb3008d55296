//! The name of a branch in its database. Any process can tell from the name which transaction the
//! branch belongs to.
//!
//! The name is `quorate/DOMAIN/EPOCH-NUMBER/BRANCH`, or ends in `BRANCH.HOLDER`. The domain
//! identifies an ensemble. A database may also hold prepared transactions of other ensembles and
//! other software, and this crate never touches those.

use crate::continuity::LeaseClaim;
use atomic_commit::manager::BranchIndex;
use atomic_commit::sweep::GlobalTransactionId;
use std::fmt;
use tx_layout::{DOMAIN_ALPHABET, DOMAIN_LENGTH};

/// The name of one branch in its database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BranchName {
    /// Identifies the ensemble that stores the outcome.
    pub domain: Domain,
    /// The transaction.
    pub id: GlobalTransactionId,
    /// The index of the branch in the transaction.
    pub branch: BranchIndex,
    /// Encodes the last heartbeat of the transaction's process, which reveals an ensemble that has
    /// gone back to an earlier state. In names from earlier releases it is 0, or the id of the
    /// connection that prepared the branch.
    pub holder: u32,
}

/// The namespace of an ensemble's transactions: eight random letters and digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Domain([u8; DOMAIN_LENGTH]);

impl Domain {
    /// Generates a random domain.
    ///
    /// # Errors
    /// If the operating system provides no random numbers.
    pub fn random() -> Result<Domain, getrandom::Error> {
        let mut bytes = [0; DOMAIN_LENGTH];
        getrandom::fill(&mut bytes)?;
        Ok(Domain(bytes.map(|byte| DOMAIN_ALPHABET[usize::from(byte) % DOMAIN_ALPHABET.len()])))
    }

    /// Parses the output of [`fmt::Display`].
    #[must_use]
    pub fn parse(text: &str) -> Option<Domain> {
        let bytes: [u8; DOMAIN_LENGTH] = text.as_bytes().try_into().ok()?;
        bytes.iter().all(|byte| DOMAIN_ALPHABET.contains(byte)).then_some(Domain(bytes))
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
    pub(crate) fn new(domain: Domain, claim: LeaseClaim, branch: BranchIndex) -> BranchName {
        let holder = claim.heartbeat.map_or(0, |count| FIRST_HEARTBEAT.saturating_add(count));
        BranchName { domain, id: claim.id, branch, holder }
    }

    pub(crate) fn claim(&self) -> LeaseClaim {
        LeaseClaim { id: self.id, heartbeat: self.holder.checked_sub(FIRST_HEARTBEAT) }
    }

    /// The prefix of the name that all branches of the transaction share.
    #[must_use]
    pub fn transaction_prefix(&self) -> String {
        format!("{PREFIX}{}/{}", self.domain, show_id(self.id))
    }

    /// Parses the output of [`fmt::Display`]. Returns `None` for a name from other software.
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

    /// Whether both names refer to the same branch, ignoring `holder`.
    #[must_use]
    pub fn is_same(&self, other: &BranchName) -> bool {
        (self.domain, self.id, self.branch) == (other.domain, other.id, other.branch)
    }

    /// The suffix of the name that distinguishes this branch within the transaction.
    #[must_use]
    pub fn branch_suffix(&self) -> String {
        let BranchName { branch, holder, .. } = self;
        if *holder == 0 { branch.to_string() } else { format!("{branch}.{holder}") }
    }
}

impl fmt::Display for BranchName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.transaction_prefix(), self.branch_suffix())
    }
}

/// Formats a transaction id as `EPOCH-NUMBER`.
#[must_use]
pub fn show_id(id: GlobalTransactionId) -> String {
    format!("{}-{}", id.epoch, id.number)
}

/// Parses the output of [`show_id`].
#[must_use]
pub fn parse_id(text: &str) -> Option<GlobalTransactionId> {
    let (epoch, number) = text.split_once('-')?;
    Some(GlobalTransactionId { epoch: parse_number(epoch)?, number: parse_number(number)? })
}

/// Parses a number in canonical form only, so that two names cannot refer to the same branch.
pub(crate) fn parse_number(text: &str) -> Option<u64> {
    let number = text.parse::<u64>().ok()?;
    (number.to_string() == text).then_some(number)
}

const PREFIX: &str = "quorate/";
/// The `holder` of heartbeat 0. It lies above the connection ids of earlier releases.
const FIRST_HEARTBEAT: u32 = 4_000_000_000;

#[cfg(test)]
mod tests {
    use super::{BranchName, Domain, show_id};
    use atomic_commit::sweep::GlobalTransactionId;

    #[test]
    fn branch_name_round_trips() {
        let (epoch, number) = (u64::from(u32::MAX), u64::MAX);
        let domain = Domain::random().expect("the system has random numbers");
        let name = BranchName {
            domain,
            id: GlobalTransactionId { epoch, number },
            branch: 12,
            holder: 4711,
        };
        assert_eq!(BranchName::parse(&name.to_string()), Some(name.clone()));
        // XA allows 64 bytes, and PostgreSQL 199.
        assert!(name.transaction_prefix().len() <= 64, "{name}");
        assert!(name.to_string().starts_with(&name.transaction_prefix()));
        assert_eq!(show_id(name.id), "4294967295-18446744073709551615");
    }

    #[test]
    fn foreign_names_are_rejected() {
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
