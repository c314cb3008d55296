//! Connects the service's recorded settings with the engine, for engines whose members execute
//! requests.
//!
//! The service knows which settings are recorded in the log and the tree. Totem knows the settings
//! in the other members' configuration files. Totem also agrees with those members on the initial
//! settings, called the origin. The origin applies to requests that precede the first settings
//! record. With any other engine that orders requests, the settings come from the file of the
//! member that expires sessions.

use super::Member;
use crate::shared::SharedTreeAccess;
use crate::write_path::member_file_settings;
use base::Time;
use broadcast::{Output, RecoveredJournal};
use keeper::{RecordedSettings, SettingsNotice};
use totem::replica::SettingsSource;
use trace::Level;

/// What a message from [`Member::take_notice_with_kind`] tells the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberNotice {
    /// This member was slow, and has left Totem's ring for a while.
    LeftRing,
    /// Totem's datagrams do not reach another member.
    DatagramsLost,
    /// Settings in this member's file wait until the other members have them too.
    SettingsPending,
    /// Changed settings have taken effect.
    SettingsInEffect,
}

impl MemberNotice {
    fn level(self) -> Level {
        match self {
            MemberNotice::LeftRing
            | MemberNotice::DatagramsLost
            | MemberNotice::SettingsPending => Level::Warn,
            MemberNotice::SettingsInEffect => Level::Info,
        }
    }
}

impl<S: SharedTreeAccess> Member<S> {
    /// Returns the next operator message that has no corresponding [`trace::Event`], if any. Such
    /// messages report which settings are in effect, or that a member is slow. Hosts call this
    /// periodically.
    pub fn take_notice(&mut self) -> Option<(Level, String)> {
        let (kind, text) = self.take_notice_with_kind()?;
        Some((kind.level(), text))
    }

    /// Like [`Member::take_notice`], for hosts that treat the kinds of messages differently.
    pub fn take_notice_with_kind(&mut self) -> Option<(MemberNotice, String)> {
        if let Some(replica) = self.engine.replica_mut() {
            if let Some(text) = replica.take_withdrawal_warning() {
                return Some((MemberNotice::LeftRing, text));
            }
            if let Some(text) = replica.take_warning() {
                return Some((MemberNotice::DatagramsLost, text));
            }
        }
        match self.keeper.take_notice()? {
            (SettingsNotice::Pending, text) => Some((MemberNotice::SettingsPending, text)),
            (SettingsNotice::InEffect, text) => Some((MemberNotice::SettingsInEffect, text)),
        }
    }

    /// Applies the settings at startup. `logged` is the last settings record in the log.
    pub(super) fn apply_startup_settings(&mut self, now: Time, logged: Option<RecordedSettings>) {
        if self.write_path.has_primary() {
            // Clear the settings record. A tree that was migrated from an engine that orders
            // requests would otherwise keep the record indefinitely.
            return self.shared.write(|tree, _, _| tree.set_settings(Vec::new()));
        }
        let file = self.keeper.config().replicated_settings();
        let origin = logged.as_ref().map_or(&file, |logged| &logged.origin);
        self.shared.write(|tree, _, _| self.keeper.load_settings(tree, origin));
        if let Some(replica) = self.engine.replica_mut() {
            replica.set_file_settings(file);
            if let Some(RecordedSettings { origin, .. }) = logged {
                replica.set_origin(now, &origin, SettingsSource::Log, &mut self.engine_out);
            }
        }
        self.review_settings(now);
    }

    /// Reviews the settings again if the engine has learned more about the members' files within a
    /// view.
    pub(super) fn recheck_file_settings(&mut self, now: Time) {
        if self.engine.replica_mut().is_some_and(|replica| replica.take_files_changed()) {
            self.keeper.set_member_file_settings(member_file_settings(&*self.engine));
            self.review_settings(now);
        }
    }

    /// Makes the service propose any settings changes that are due, and reports the recorded
    /// settings to the engine.
    #[cold]
    pub(super) fn review_settings(&mut self, now: Time) {
        let Member { shared, keeper, engine, engine_out, outgoing, wall, .. } = self;
        // Only the member that expires sessions proposes changes, so first tell the service whether
        // this member has that duty. A service that has just entered its role does not know yet.
        keeper.set_expiry_leader(engine.keeps_time(), now);
        let recorded = shared.read(|tree| {
            keeper.review_settings(tree, now, *wall, outgoing);
            RecordedSettings::of_lines(tree.settings())
        });
        if let Some(unknown) = keeper.unknown_setting() {
            let reason = format!(
                "the ensemble uses a setting that this release does not know ({unknown}): upgrade \
                 this member"
            );
            return engine_out.push(Output::Fatal { reason });
        }
        if !keeper.is_reconfig_in_force() {
            engine.reconfig_disabled();
        }
        let Some(replica) = engine.replica_mut() else { return };
        if let Some(recorded) = &recorded {
            replica.set_origin(now, &recorded.origin, SettingsSource::State, engine_out);
        }
    }
}

/// The last settings record in a log.
pub(super) fn last_logged_settings(journal: &RecoveredJournal) -> Option<RecordedSettings> {
    let items = journal.slots.iter().flat_map(|slot| slot.entries());
    items.filter_map(|(_, item)| RecordedSettings::of_item(item)).last()
}
