//! Reads unfinished sagas together with their claims, many at a time.

use crate::sagas::store::SagaStore;
use crate::steps::stored::StoredSteps;
use quorate_client::{Client, Error, Stat, if_there};
use saga_core::SagaName;
use tx_layout::SagaPlace;

/// What the ensemble has under one name.
pub(crate) struct SagaReading {
    pub(crate) name: SagaName,
    pub(crate) content: SagaContent,
    pub(crate) claim: Claim,
    /// Why the server that has the claim cannot save the saga.
    pub(crate) refusal: Option<String>,
}

pub(crate) enum SagaContent {
    Missing,
    Stored(Box<StoredSteps>),
    /// With the reason. One such record must not hide the others.
    Unreadable(String),
}

/// Which server drives a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    Free,
    Own,
    OtherServer,
}

impl SagaStore {
    /// Reads these sagas. Pass at most [`READS_AT_ONCE`] names.
    pub(crate) async fn read_some(
        &self,
        client: &Client,
        names: &[SagaName],
        place: SagaPlace,
    ) -> Result<Vec<SagaReading>, Error> {
        let mut reads = Vec::new();
        for name in names {
            let path = self.path(name, place);
            // The claim comes first: a saga that a server has just left is then seen as it left it.
            reads.push((client.get(&self.path(name, SagaPlace::Claims)), client.get(&path), path));
        }
        let mut readings = Vec::new();
        for (name, (claim, record, path)) in names.iter().zip(reads) {
            let mut reading = SagaReading {
                name: name.clone(),
                content: content_of(&path, StoredSteps::from_response(&path, record.await))?,
                claim: Claim::Free,
                refusal: None,
            };
            match if_there(claim.await) {
                Ok(Some((text, stat))) => {
                    reading.claim = Claim::of(client, &stat);
                    if !text.is_empty() {
                        reading.refusal = Some(String::from_utf8_lossy(&text).into_owned());
                    }
                }
                Ok(None) => {}
                Err(Error::NoAuth) => reading.claim = Claim::OtherServer,
                Err(error) => return Err(error),
            }
            if let SagaContent::Stored(list) = &mut reading.content {
                list.saga_mut().is_suspended = place == SagaPlace::Suspended;
            }
            readings.push(reading);
        }
        Ok(readings)
    }
}

impl Claim {
    fn of(client: &Client, claim: &Stat) -> Claim {
        let is_own = claim.ephemeral_owner == client.status().identity.session_id;
        if is_own { Claim::Own } else { Claim::OtherServer }
    }
}

fn content_of(path: &str, read: Result<Option<StoredSteps>, Error>) -> Result<SagaContent, Error> {
    match read {
        Ok(Some(list)) => Ok(SagaContent::Stored(Box::new(list))),
        Ok(None) => Ok(SagaContent::Missing),
        Err(error @ Error::Unfit { .. }) => Ok(SagaContent::Unreadable(error.to_string())),
        Err(error @ Error::NoAuth) => Ok(SagaContent::Unreadable(format!("{path}: {error}"))),
        Err(error) => Err(error),
    }
}

/// The writes of the same session wait behind these reads.
pub(crate) const READS_AT_ONCE: usize = 64;
