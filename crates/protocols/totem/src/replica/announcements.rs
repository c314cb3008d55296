//! The announcements that each member sends on its connections: its settings, its offer to use UDP,
//! and its health.
//!
//! An announcement is a list of `name=value` lines. It is the first message after the greeting, and
//! is resent whenever it changes. A member ignores the lines that it does not know, so it is safe
//! to add new ones.

use super::Replica;
use super::message::LinkMessage;
use super::settings::{AnnouncedSettings, SettingsSource};
use super::slow_member::MemberHealth;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output, UPGRADE_ADVICE};
use trace::RefusalReason;

/// The last announcement on a connection.
#[derive(Clone, Debug)]
pub(super) struct SettingsAnnouncement {
    pub(super) settings: AnnouncedSettings,
    pub(super) health: MemberHealth,
}

impl SettingsAnnouncement {
    fn parse(lines: &[String]) -> SettingsAnnouncement {
        let values = |name: &'static str| {
            lines.iter().filter_map(move |line| line.strip_prefix(name)?.strip_prefix('='))
        };
        let settings = AnnouncedSettings {
            file: values(FILE).map(str::to_owned).collect(),
            origin: values(ORIGIN_KEY).map(str::to_owned).collect(),
            evidence: SettingsSource::from_name(values(EVIDENCE_KEY).next().unwrap_or_default()),
        };
        let health = MemberHealth::from_name(values(HEALTH_KEY).next().unwrap_or_default());
        SettingsAnnouncement { settings, health }
    }
}

impl Replica {
    pub(super) fn send_announcement(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let AnnouncedSettings { file, origin, evidence: source } = &self.settings.own;
        let mut settings = Vec::from_iter(self.udp_offer());
        let peer = self.links.node(link);
        settings.extend(peer.into_iter().flat_map(|peer| self.udp.probes.complaints(peer)));
        settings.push(format!("{EVIDENCE_KEY}={}", source.name()));
        settings.extend(origin.iter().map(|line| format!("{ORIGIN_KEY}={line}")));
        settings.extend(file.iter().map(|line| format!("{FILE}={line}")));
        settings.push(format!("{HEALTH_KEY}={}", self.stall_monitor.announced.name()));
        settings.push(FEED_OFFER.to_owned());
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
        if !lines.iter().any(|line| line == FEED_OFFER) {
            let text = format!("member {} runs a release before 1.2: {UPGRADE_ADVICE}", from.0);
            let refusal = RefusalReason::IncompatibleRelease.with_text(text);
            return Err(self.links.refuse(link, from, refusal, out));
        }
        let announcement = SettingsAnnouncement::parse(lines);
        self.merge_peer_origin(&announcement.settings, out);
        self.check_peer_settings(&announcement.settings)?;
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
/// Says that the sender understands the messages of [`super::feed`], without which two members
/// could not catch up from each other.
const FEED_OFFER: &str = "feed=1";
