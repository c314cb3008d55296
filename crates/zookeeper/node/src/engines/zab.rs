//! The adapter for ZAB. This engine handles ZooKeeper's configurations itself, and also writes
//! their files.
//!
//! To enable the safeguards against operator mistakes, a host builds [`EngineStartParams::log`]
//! with [`read_zab_state`]. It also sets the register `storage::INITIALIZE` if the file of that
//! name existed before recovery.

use super::{EngineStartParams, MemberEngine, StartEngine, client_visible_membership};
use crate::recovery::RecoverError;
use base::{NodeId, Time, Zxid};
use broadcast::{LinkId, LogBase, MembershipStatus, Output, RecoveredJournal};
use keeper::ReconfigContext;
use tree::Tree;
use wire::quorum::{Membership, PeerStatus};
use zab::{Config, PersistedState, ReconfigState, SafeguardOptions, StoredEnsembleState, Zab};

/// What a ZAB member's safeguards need from its directory of snapshots: the number in the file
/// `zab::ENSEMBLE_ID` and the text of the file `zab::ENSEMBLE_STATE`, if these files exist.
#[must_use]
pub fn read_zab_state(identity: Option<i64>, state: Option<String>) -> RecoveredJournal {
    let registers = [(zab::ENSEMBLE_ID.to_owned(), identity.unwrap_or(0))].into();
    let configuration = state.unwrap_or_default().into();
    let base = Some(LogBase { index: 0, period: 0, at: Zxid::ZERO, configuration });
    RecoveredJournal { registers, base, ..RecoveredJournal::default() }
}

impl StartEngine for Config {
    fn start(&self, startup: EngineStartParams<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
        let EngineStartParams { tree, accepted_epoch, current_epoch, recent, is_lost, .. } =
            startup;
        let persisted_state = PersistedState {
            accepted_epoch,
            current_epoch,
            last: tree.last_zxid(),
            recent,
            is_lost,
            configuration: client_visible_membership(tree).map_or(0, |shown| shown.version()),
        };
        let mut safeguards =
            SafeguardOptions::default().with_shown_configuration(client_visible_membership(tree));
        // Enable the safeguards only if the host provides the register. Without the register, the
        // member would forget the ensemble's identity at each start.
        let registers = &startup.log.registers;
        if let Some(stored) = registers.get(zab::ENSEMBLE_ID) {
            safeguards = safeguards.with_identity(*stored, startup.rng.next_u64());
            safeguards = safeguards.with_standalone_data_guard();
            if !registers.contains_key(storage::INITIALIZE) {
                safeguards = safeguards.with_empty_vote_guard();
            }
        }
        if let Some(base) = &startup.log.base {
            let state = StoredEnsembleState::parse(&String::from_utf8_lossy(&base.configuration));
            let what = "this file in version-2 is malformed; move it aside, and leave the server \
                        lines as they were when this member last served";
            let malformed = storage::Error::BadFile { path: zab::ENSEMBLE_STATE.into(), what };
            safeguards = safeguards.with_ensemble_state(state.ok_or(malformed)?);
        }
        let (now, out) = (startup.now, startup.out);
        Ok(Box::new(Zab::recover_with(self.clone(), persisted_state, safeguards, now, out)))
    }
}

impl MemberEngine for Zab {
    fn members(&self) -> Option<ReconfigContext> {
        let ReconfigState { committed, last_seen, synced } = self.reconfig_state()?;
        let synced = synced.iter().map(|node| node.0.cast_signed()).collect();
        Some(ReconfigContext { committed, last_seen, synced, knows_groups: true })
    }

    fn oracle_says(&mut self, now: Time, may_go_on: bool, out: &mut Vec<Output>) {
        Zab::set_oracle_decision(self, now, may_go_on, out);
    }

    fn configuration(&self) -> Option<&Membership> {
        Some(Zab::configuration(self))
    }

    fn set_file(&mut self, _: &Membership, settings: Vec<String>, out: &mut Vec<Output>) {
        self.set_settings(settings, out);
    }

    fn reload_server_lines(
        &mut self,
        now: Time,
        lines: &Membership,
        out: &mut Vec<Output>,
    ) -> bool {
        Zab::reload_server_lines(self, lines.clone(), now, out);
        true
    }

    fn set_bootstrap(
        &mut self,
        now: Time,
        bootstrap: broadcast::BootstrapPolicy,
        out: &mut Vec<Output>,
    ) {
        Zab::set_bootstrap(self, now, bootstrap, out);
    }

    fn relations(&self) -> Option<MembershipStatus> {
        Some(Zab::membership_status(self))
    }

    fn replaced(&mut self, tree: &Tree) {
        self.state_replaced(client_visible_membership(tree));
    }

    fn view(&self) -> Option<trace::view::RoleDescription> {
        Some(Zab::view(self))
    }

    fn status(&self) -> Option<PeerStatus> {
        Some(Zab::status(self))
    }

    fn delivers_after_quorum(&self) -> bool {
        true
    }

    fn give_up_leadership(&mut self, now: Time, out: &mut Vec<Output>) -> bool {
        self.step_down(now, out)
    }

    fn is_looking(&self) -> bool {
        Zab::is_looking(self)
    }

    fn committed(&self) -> Option<Zxid> {
        Some(Zab::committed(self))
    }

    fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        Zab::learner_progress(self, link)
    }
}
