//! Tracks and changes the settings in force. This applies to ensembles in which every member
//! executes requests.
//!
//! The first settings entry in the log records the ensemble's original settings. The settings
//! change when the configuration files of all members of a view agree on new values; the member
//! that expires sessions then proposes the change. That member compares the files when a view
//! begins, and whenever the engine learns more about their contents.
//!
//! Invariant: between two settings entries, every member executes requests under the same settings.

use super::{EngineRequests, Keeper, KeeperRole, PrepareContext};
use crate::settings::{DIGEST_KEY, RECONFIG_KEY};
use crate::{Config, RecordedSettings};
use base::{NodeId, Time, WallTime};
use std::collections::BTreeMap;
use std::sync::Arc;
use tree::Tree;

/// The members of a view, each with the [`Config::replicated_settings`] from its configuration
/// file, if those are known. Empty if the engine does not report its members.
pub type MemberFileSettings = BTreeMap<NodeId, Option<Vec<String>>>;

/// What a message about the settings tells the operator. Hosts get the kinds in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingsNotice {
    /// Settings in this member's file wait until the other members have them too.
    Pending,
    /// Changed settings have taken effect.
    InEffect,
}

/// The settings in force, and the settings in the members' files.
#[derive(Debug)]
pub(super) struct EffectiveSettings {
    /// This member's configuration, in which the settings in force override the values from its
    /// file.
    pub(super) config: Arc<Config>,
    rules: Vec<String>,
    /// A setting in force that this release does not know. Once this is set, the member executes no
    /// more requests.
    pub(super) unknown: Option<String>,
    /// The members of the current view, with the settings in their files; `None` while the engine
    /// is between two views.
    pub(super) files: Option<MemberFileSettings>,
    /// See [`Keeper::set_joiners`].
    pub(super) joiners: Vec<NodeId>,
    needs_review: bool,
    /// The last warning, so that it is not repeated in each view.
    warned: Option<String>,
    /// The latest notice of each kind that the host has not taken yet.
    notices: BTreeMap<SettingsNotice, String>,
}

impl EffectiveSettings {
    pub(super) fn new(file: &Arc<Config>) -> EffectiveSettings {
        EffectiveSettings {
            config: Arc::clone(file),
            rules: file.replicated_settings(),
            unknown: None,
            files: None,
            joiners: Vec::new(),
            needs_review: false,
            warned: None,
            notices: BTreeMap::new(),
        }
    }

    fn apply_rules(&mut self, file: &Config, rules: &[String], tree: &mut Tree) {
        match file.with_replicated_settings(rules) {
            Ok(config) => (self.config, self.rules) = (Arc::new(config), rules.to_vec()),
            Err(unknown) => self.unknown = Some(unknown),
        }
        tree.set_owner_rules(self.config.owners);
        self.needs_review = true;
    }

    pub(super) fn is_joiner(&self, id: i64) -> bool {
        self.joiners.contains(&NodeId(id.cast_unsigned()))
    }

    /// Whether clients may reconfigure the ensemble. They may not if any member's file disables
    /// reconfiguration, because that member would not adopt the new membership.
    pub(super) fn allows_reconfig(&self) -> bool {
        let disabled = format!("{RECONFIG_KEY}=false");
        let mut files = self.files.iter().flat_map(|files| files.values().flatten());
        self.config.reconfig_enabled && !files.any(|file| file.contains(&disabled))
    }
}

impl Keeper {
    /// Puts into force the settings that are recorded in a tree. Call it when the member starts and
    /// when its tree is replaced. If the tree has no settings record, the initial settings `origin`
    /// apply.
    pub fn load_settings(&mut self, tree: &mut Tree, origin: &[String]) {
        let recorded = RecordedSettings::of_lines(tree.settings());
        let rules = recorded.as_ref().map_or(origin, RecordedSettings::current);
        self.service.in_force.apply_rules(&self.service.config, rules, tree);
    }

    /// The settings under which requests are executed now, in the form of
    /// [`Config::replicated_settings`].
    #[must_use]
    pub fn settings_in_force(&self) -> &[String] {
        &self.service.in_force.rules
    }

    /// The settings in this member's file that are not in force, as `name=value`.
    #[must_use]
    pub fn settings_not_in_force(&self) -> Vec<String> {
        let mut file = self.service.config.replicated_settings();
        file.retain(|rule| {
            !self.settings_in_force().contains(rule) && setting_name(rule) != DIGEST_KEY
        });
        file
    }

    /// A setting in force that this release does not know. The member must stop.
    #[must_use]
    pub fn unknown_setting(&self) -> Option<&str> {
        self.service.in_force.unknown.as_deref()
    }

    /// Sets the members of the current view, with the settings in their files. The current view is
    /// the one that [`Keeper::become_active`] has begun or is about to begin. Pass `None` if the
    /// engine has already left that view.
    pub fn set_member_file_settings(&mut self, files: Option<MemberFileSettings>) {
        (self.service.in_force.files, self.service.in_force.needs_review) = (files, true);
    }

    /// Sets the running servers that the only member may add as the second voter, although they
    /// have not caught up.
    pub fn set_joiners(&mut self, joiners: Vec<NodeId>) {
        self.service.in_force.joiners = joiners;
    }

    /// Whether reconfiguration is enabled in the settings that are recorded in the log.
    #[must_use]
    #[inline]
    pub fn is_reconfig_in_force(&self) -> bool {
        self.service.in_force.config.reconfig_enabled
    }

    /// Whether [`Keeper::review_settings`] must be called before the next request is prepared.
    #[must_use]
    pub fn settings_need_review(&self) -> bool {
        self.service.in_force.needs_review
    }

    /// Proposes any settings entries that are due, and warns about settings that are not in force.
    pub fn review_settings(
        &mut self,
        tree: &Tree,
        now: Time,
        wall: WallTime,
        out: &mut EngineRequests,
    ) {
        self.service.in_force.needs_review = false;
        let KeeperRole::Active(active) = &mut self.role else { return };
        let (state, context) =
            (&self.service, PrepareContext { tree, now, wall, members: &|| None });
        let EffectiveSettings { rules, files, .. } = &state.in_force;
        let recorded = RecordedSettings::of_lines(tree.settings());
        let origin = recorded.as_ref().map_or(rules, |recorded| &recorded.origin).clone();
        if recorded.is_none() {
            // Propose the initial record before this member's first request, so that all its
            // requests follow a settings record in the log.
            let first = RecordedSettings { origin: origin.clone(), changed: None };
            active.propose_settings(state, &first, context, out);
        }
        let Some(files) = files else { return };
        let own = state.config.replicated_settings();
        let differing = files.iter().filter(|(_, file)| file.as_ref() != Some(&own));
        let differing: Vec<String> = differing.map(|(node, _)| node.0.to_string()).collect();
        if own != *rules && differing.is_empty() {
            let change = RecordedSettings { origin, changed: Some(own) };
            active.propose_settings(state, &change, context, out);
            return;
        }
        self.warn_of_settings(&differing);
    }

    /// Returns a message about the settings for the operator, if there is a new one.
    pub fn take_notice(&mut self) -> Option<(SettingsNotice, String)> {
        self.service.in_force.notices.pop_first()
    }

    fn warn_of_settings(&mut self, differing: &[String]) {
        let wanted = self.settings_not_in_force();
        let effective_settings = &mut self.service.in_force;
        let is_wanted =
            |rule: &&String| wanted.iter().any(|other| setting_name(other) == setting_name(rule));
        let actual: Vec<&String> = effective_settings.rules.iter().filter(is_wanted).collect();
        let warning = (!wanted.is_empty()).then(|| {
            format!(
                "settings in this member's file take effect only when all running members have \
                 them: file={wanted:?} in_force={actual:?} members_that_differ={}",
                differing.join(",")
            )
        });
        if effective_settings.warned != warning {
            if let Some(text) = &warning {
                effective_settings.notices.insert(SettingsNotice::Pending, text.clone());
            }
            effective_settings.warned = warning;
        }
    }

    /// Applies a settings entry. Several members may propose the initial record; only the first one
    /// in the log takes effect.
    #[cold]
    pub(super) fn apply_settings(&mut self, tree: &mut Tree, body: &[u8]) {
        let settings = &mut self.service.in_force;
        let Some(recorded) = RecordedSettings::decode(body) else {
            settings.unknown = Some("a settings entry in an unknown format".to_owned());
            settings.needs_review = true;
            return;
        };
        if recorded.changed.is_none() && !tree.settings().is_empty() {
            return;
        }
        let new: Vec<&String> =
            recorded.current().iter().filter(|rule| !settings.rules.contains(rule)).collect();
        if !new.is_empty() {
            let text = format!("settings are now in effect: {new:?}");
            settings.notices.insert(SettingsNotice::InEffect, text);
        }
        settings.apply_rules(&self.service.config, recorded.current(), tree);
        if settings.unknown.is_none() {
            tree.set_settings(recorded.to_lines());
        }
    }
}

fn setting_name(rule: &str) -> &str {
    rule.split_once('=').map_or(rule, |(name, _)| name)
}
