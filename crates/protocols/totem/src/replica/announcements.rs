//! The announcements that each member sends on its connections: its settings, its offer to use UDP,
//! and its health.
//!
//! An announcement is a list of `name=value` lines. It is the first message after the greeting, and
//! is resent whenever it changes. A *legacy* member runs a release that does not record settings in
//! the log. Such a member checks that each of its own settings appears among the lines, and ignores
//! all other lines. It is therefore safe to add new lines. A legacy member cannot read
//! [`LinkMessage::Reversed`].

use super::Replica;
use super::message::LinkMessage;
use super::settings::{AnnouncedSettings, SettingsSource, describe_first_mismatch};
use super::slow_member::MemberHealth;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};

/// The last announcement on a connection.
#[derive(Clone, Debug)]
pub(super) enum SettingsAnnouncement {
    /// The settings in the file of a legacy member.
    Legacy(Vec<String>),
    Current {
        settings: AnnouncedSettings,
        health: MemberHealth,
        /// Whether the member understands the messages of [`super::feed`].
        offers_feed: bool,
    },
}

impl SettingsAnnouncement {
    fn parse(lines: &[String], alike: &[String]) -> SettingsAnnouncement {
        let values = |name: &'static str| {
            lines.iter().filter_map(move |line| line.strip_prefix(name)?.strip_prefix('='))
        };
        let Some(evidence) = values(EVIDENCE_KEY).next() else {
            let settings =
                lines.iter().filter(|line| !line.starts_with("udp=") && !alike.contains(line));
            return SettingsAnnouncement::Legacy(settings.cloned().collect());
        };
        let settings = AnnouncedSettings {
            file: values(FILE).map(str::to_owned).collect(),
            origin: values(ORIGIN_KEY).map(str::to_owned).collect(),
            evidence: SettingsSource::from_name(evidence),
        };
        let health = MemberHealth::from_name(values(HEALTH_KEY).next().unwrap_or_default());
        SettingsAnnouncement::Current {
            settings,
            health,
            offers_feed: lines.iter().any(|line| line == FEED_OFFER),
        }
    }
}

impl Replica {
    pub(super) fn send_announcement(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let AnnouncedSettings { file, origin, evidence: source } = &self.settings.own;
        // Announce the origin settings, which apply until the log first records settings. A legacy
        // member executes all requests with the settings in its configuration file, so that file
        // must match the origin settings.
        let mut settings = [&self.config.alike[..], origin].concat();
        settings.extend(self.udp_offer());
        let peer = self.links.node(link);
        settings.extend(peer.into_iter().flat_map(|peer| self.udp.probes.complaints(peer)));
        settings.push(format!("{EVIDENCE_KEY}={}", source.name()));
        settings.extend(origin.iter().map(|line| format!("{ORIGIN_KEY}={line}")));
        settings.extend(file.iter().map(|line| format!("{FILE}={line}")));
        settings.push(format!("{HEALTH_KEY}={}", self.stall_monitor.announced.name()));
        settings.extend((!self.feeds.is_disabled).then(|| FEED_OFFER.to_owned()));
        let message = LinkMessage::Announcement { settings, is_back: link.is_accepted() };
        self.links.send(link, &message, Lsn::ZERO, out);
    }

    pub(super) fn send_announcement_to_all(&mut self, out: &mut Vec<Output>) {
        let links: Vec<LinkId> = self.links.ready_links().map(|(link, _)| link).collect();
        links.into_iter().for_each(|link| self.send_announcement(link, out));
    }

    /// Handles another member's announcement.
    ///
    /// # Errors
    /// The reason why the two members cannot be in the same ring.
    pub(super) fn handle_announcement(
        &mut self,
        (from, link): (NodeId, LinkId),
        lines: &[String],
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        if let Some(difference) = describe_first_mismatch(&self.config.alike, lines) {
            return Err(format!("{difference}: with Totem all members need the same value"));
        }
        let announcement = SettingsAnnouncement::parse(lines, &self.config.alike);
        self.merge_peer_origin(from, &announcement, out);
        self.check_peer_settings(&announcement)?;
        // A configuration file changes only with a restart, so a changed file always arrives on a
        // new connection.
        self.settings.files_changed |= self.announcements.insert(link, announcement).is_none();
        self.handle_udp_offer(from, lines, now, out);
        Ok(())
    }

    /// Drops the announcements of closed connections.
    pub(super) fn forget_announcements(&mut self) {
        let before = self.announcements.len();
        self.announcements.retain(|link, _| self.links.is_ready(*link));
        self.settings.files_changed |= self.announcements.len() < before;
    }

    /// The announcement of a connected member.
    pub(super) fn announcement_of(&self, node: NodeId) -> Option<&SettingsAnnouncement> {
        let links =
            self.links.ready_links().filter(|(_, peer)| *peer == node).map(|(link, _)| link);
        self.links
            .link_to(node)
            .into_iter()
            .chain(links)
            .find_map(|link| self.announcements.get(&link))
    }

    /// The connection on which this member can send requests to `node`. Behind a one-way firewall,
    /// this is the connection that `node` has dialled.
    pub(super) fn link_for_requests(&self, node: NodeId) -> Option<LinkId> {
        let reads_reversed = |link: &LinkId| {
            matches!(self.announcements.get(link), Some(SettingsAnnouncement::Current { .. }))
        };
        self.links.link_to(node).or_else(|| self.links.any_link_to(node).filter(reads_reversed))
    }

    /// Whether the member on this connection takes subscriptions.
    pub(super) fn offers_feed(&self, link: LinkId) -> bool {
        matches!(
            self.announcements.get(&link),
            Some(SettingsAnnouncement::Current { offers_feed: true, .. })
        )
    }

    /// Sends a request or a reply, regardless of which side has dialled the connection.
    pub(super) fn send_on_link(
        &mut self,
        link: LinkId,
        message: LinkMessage,
        out: &mut Vec<Output>,
    ) {
        let is_reversed =
            replication::EngineMessage::is_sent_by_dialler(&message) == link.is_accepted();
        let message = if is_reversed { LinkMessage::Reversed(Box::new(message)) } else { message };
        self.links.send(link, &message, Lsn::ZERO, out);
    }
}

const EVIDENCE_KEY: &str = "evidence";
const ORIGIN_KEY: &str = "origin";
const FILE: &str = "file";
const HEALTH_KEY: &str = "condition";
const FEED_OFFER: &str = "feed=1";
