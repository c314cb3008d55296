//! The names under which sagas are stored, and their ids.

use sha2::{Digest, Sha256};
use tx_layout::SagaKind;

/// What identifies a saga in the store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SagaName {
    /// The kind.
    pub kind: SagaKind,
    /// A hash of the key, so that no text of a caller is part of a path.
    pub hash: String,
}

impl SagaName {
    /// The name for an idempotency key or a `gid`.
    #[must_use]
    pub fn of_key(kind: SagaKind, key: &str) -> SagaName {
        SagaName { kind, hash: hex::encode(&Sha256::digest(key)[..HASH_BYTES]) }
    }

    /// The name in an id, if it is the id of a saga.
    #[must_use]
    pub fn of_id(id: &str) -> Option<SagaName> {
        let (prefix, rest) = id.split_once('-')?;
        let kind = SagaKind::ALL.into_iter().find(|kind| id_prefix(*kind) == prefix)?;
        SagaName::of_hash(kind, rest.split_once('-')?.0)
    }

    /// The name with this hash, if the text is one.
    #[must_use]
    pub fn of_hash(kind: SagaKind, hash: &str) -> Option<SagaName> {
        let is_hash = hash.len() == HASH_BYTES * 2 && hash.bytes().all(|it| it.is_ascii_hexdigit());
        is_hash.then(|| SagaName { kind, hash: hash.to_owned() })
    }

    /// An id with this name. The suffix tells apart the sagas that have had it.
    #[must_use]
    pub fn id(&self, suffix: &str) -> String {
        format!("{}-{}-{suffix}", id_prefix(self.kind), self.hash)
    }
}

/// Eight digits with which an id ends, so that a key cannot be reused for other steps.
#[must_use]
pub fn checksum(steps: &[crate::TccStep]) -> String {
    hex::encode(&Sha256::digest(serde_json::to_vec(steps).expect("all keys are texts"))[..4])
}

const fn id_prefix(kind: SagaKind) -> &'static str {
    match kind {
        SagaKind::Submitted => "saga",
        SagaKind::Message => "msg",
        SagaKind::Dtm => "dtm",
    }
}

const HASH_BYTES: usize = 16;
