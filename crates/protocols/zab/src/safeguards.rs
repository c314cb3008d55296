//! Safeguards that need more information from the host than
//! [`PersistedState`](crate::PersistedState) holds.

use crate::identity::EnsembleIdentity;
use crate::reconfiguration::AppliedMembership;
use crate::state::StoredEnsembleState;
use wire::quorum::Membership;

/// The safeguards of one member. The default enables none of them.
#[derive(Clone, Debug, Default)]
pub struct SafeguardOptions {
    pub(crate) shown: AppliedMembership,
    /// The stored ensemble identity, and a new identity to use if the ensemble has none.
    pub(crate) identity: Option<(EnsembleIdentity, EnsembleIdentity)>,
    pub(crate) state: Option<StoredEnsembleState>,
    pub(crate) guards_empty_vote: bool,
    pub(crate) guards_standalone_data: bool,
}

impl SafeguardOptions {
    /// Provides the latest configuration that an entry has written to the service's state, if there
    /// is one. The host must then also call [`Zab::state_replaced`](crate::Zab::state_replaced).
    ///
    /// Hosts that enable [`Config::reconfig`](crate::Config::reconfig) must call this, because the
    /// engine cannot see the entries that a snapshot includes. Without this information the engine
    /// could miss a reconfiguration, or complete one that the ensemble has dropped.
    #[must_use]
    pub fn with_shown_configuration(
        mut self,
        configuration: Option<Membership>,
    ) -> SafeguardOptions {
        self.shown = AppliedMembership::Known(configuration);
        self
    }

    /// Makes the member reject members of other ensembles. `stored` is the value of the register
    /// [`ENSEMBLE_ID`](crate::ENSEMBLE_ID), or 0. `random` must differ for every start of every
    /// member, because the ensemble's identity may be derived from it.
    #[must_use]
    pub fn with_identity(mut self, stored: i64, random: u64) -> SafeguardOptions {
        self.identity = Some((EnsembleIdentity(stored), EnsembleIdentity::tentative(random)));
        self
    }

    /// Makes the member remember the voters under which it served, and whether its ensemble is
    /// provisional. Neither an edited file nor an ensemble that empty members have founded can then
    /// overwrite a history. `stored` is read from the text
    /// [`ENSEMBLE_STATE`](crate::ENSEMBLE_STATE). It requires [`SafeguardOptions::with_identity`],
    /// and a host that handles the register [`DROPPED_AFTER`](broadcast::DROPPED_AFTER).
    #[must_use]
    pub fn with_ensemble_state(mut self, stored: StoredEnsembleState) -> SafeguardOptions {
        self.state = Some(stored);
        self
    }

    /// Makes a member without data abstain from elections if the ensemble already has a history,
    /// unless all voters take part. The member's disk may have been replaced without the host
    /// noticing, in which case [`PersistedState::is_lost`] is not set. With
    /// [`SafeguardOptions::with_ensemble_state`], a member that starts on an earlier disk abstains
    /// too, and an empty one that a peer has known does so even if all voters take part.
    ///
    /// [`PersistedState::is_lost`]: crate::PersistedState::is_lost
    #[must_use]
    pub fn with_empty_vote_guard(mut self) -> SafeguardOptions {
        self.guards_empty_vote = true;
        self
    }

    /// Protects data that a member wrote as a standalone server. If the ensemble was founded
    /// without that data, the member stops instead of letting the leader overwrite it.
    #[must_use]
    pub fn with_standalone_data_guard(mut self) -> SafeguardOptions {
        self.guards_standalone_data = true;
        self
    }
}
