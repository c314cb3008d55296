//! The calls with which a host starts the engine, passes in the settings and the service's state,
//! and queries how the member relates to its ensemble.

use super::{Role, Zab};
use crate::config::{Config, PersistedState};
use crate::core::CommonMemberState;
use crate::election::{ElectionLinks, LookingState};
use crate::founding::EMPTY_HISTORY_RANK;
use crate::identity::EnsembleIdentity;
use crate::reconfiguration::AppliedMembership;
use crate::safeguards::SafeguardOptions;
use base::Time;
use broadcast::{BootstrapPolicy, MembershipStatus, Output, ServingRole};
use std::collections::BTreeMap;
use wire::quorum::Membership;

impl Zab {
    /// Starts a member from its durable state. The member begins by looking for a leader.
    ///
    /// Prefer [`Zab::recover_with`], which enables safeguards that need more information from the
    /// host.
    #[must_use]
    pub fn recover(config: Config, state: PersistedState, now: Time, out: &mut Vec<Output>) -> Zab {
        Zab::recover_with(config, state, SafeguardOptions::default(), now, out)
    }

    /// Like [`Zab::recover`], but with the given safeguards.
    #[must_use]
    pub fn recover_with(
        config: Config,
        state: PersistedState,
        safeguards: SafeguardOptions,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Zab {
        let mut member_state = CommonMemberState::recover(config, state, safeguards);
        member_state.reconcile_next_configuration(out);
        // The file may be from a reconfiguration that this member missed, or ran as ZooKeeper.
        if !member_state.ensemble.active_voter_lists().lists.is_empty() {
            member_state.reconcile_voter_lists(out);
        }
        member_state.log_founding_wait(out);
        member_state.log_voter_mismatch(out);
        let mut links = ElectionLinks::default();
        links.listen(&member_state, out);
        out.push(Output::View(ServingRole::WithoutQuorum));
        member_state.round += 1;
        let looking = LookingState::begin(&mut member_state, &mut links, now, out);
        let looking = Role::Looking(Box::new(looking));
        let mut zab =
            Zab { core: member_state, mesh: links, role: looking, looking: BTreeMap::new() };
        // An empty member must not found an ensemble before the host has set the rule for that.
        if zab.core.history_rank() != EMPTY_HISTORY_RANK {
            zab.poll_election(now, out);
        }
        zab
    }

    /// Provides the settings that should be the same on all members, as `name=value`. Call it right
    /// after startup. Differences are logged, and listed in [`Zab::membership_status`].
    pub fn set_settings(&mut self, settings: Vec<String>, out: &mut Vec<Output>) {
        self.core.settings.own = settings;
        if let Role::Looking(looking) = &mut self.role {
            looking.broadcast_vote(&mut self.core, &mut self.mesh, out); // replaces the unsent first vote
        }
    }

    /// Sets when this member founds an ensemble if it has no data. Call it before the first input,
    /// and whenever the value changes. Until then, [`BootstrapPolicy::Quorum`] applies.
    pub fn set_bootstrap(&mut self, now: Time, bootstrap: BootstrapPolicy, out: &mut Vec<Output>) {
        let had_no_vote = self.core.must_not_found();
        self.core.founding.bootstrap = bootstrap;
        let is_joining = matches!(self.role, Role::Learning(_));
        if had_no_vote != self.core.must_not_found() && !is_joining {
            self.restart_election(
                "the rule for founding an ensemble has changed".to_owned(),
                now,
                out,
            );
        }
    }

    /// How this member relates to the rest of its ensemble.
    #[must_use]
    pub fn membership_status(&self) -> MembershipStatus {
        let state = &self.core;
        MembershipStatus {
            identity: state.identity.filter(|it| it.is_confirmed()).map(EnsembleIdentity::number),
            votes: !state.is_lost() && !state.has_abstained() && !state.has_history_conflict(),
            differences: state.config_differences(),
        }
    }

    /// Reports that the service's state was replaced and now contains this configuration. See
    /// [`SafeguardOptions::with_shown_configuration`]. Call it before
    /// [`Input::SnapshotInstalled`](broadcast::Input::SnapshotInstalled) and
    /// [`Input::ResetDone`](broadcast::Input::ResetDone).
    pub fn state_replaced(&mut self, configuration: Option<Membership>) {
        self.core.service_configuration = AppliedMembership::Known(configuration);
    }
}
