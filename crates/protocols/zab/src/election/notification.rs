//! A message on an election connection: ZooKeeper's notification, and the suffixes that follow it.

use super::settings::SettingsComparison;
use super::vote::ReceivedVote;
use crate::identity::EnsembleIdentity;
use crate::state::PeerHistoryReport;
use base::NodeId;
use wire::quorum::Notification;

/// A received vote and its sender.
#[derive(Clone, Debug, Hash)]
pub(crate) struct ReceivedNotification {
    pub(crate) from: NodeId,
    pub(crate) vote: ReceivedVote,
    /// The text of the sender's configuration.
    pub(crate) configuration: Option<String>,
    pub(crate) identity: Option<EnsembleIdentity>,
    /// The sender's settings as `name=value`; empty if it has sent none.
    pub(crate) settings: Vec<String>,
    /// What the message shows about the sender's own history, if anything.
    pub(crate) report: Option<PeerHistoryReport>,
}

impl ReceivedNotification {
    /// Decodes a frame with its length prefix. Returns `None` if it is malformed.
    pub(super) fn decode(from: NodeId, frame: &[u8]) -> Option<ReceivedNotification> {
        let notification = Notification::decode(&frame[MESSAGE_HEAD..]).ok()?;
        let configuration = notification.config.map(str::to_owned);
        let vote = ReceivedVote::from_wire(&notification);
        let (rest, identity) = EnsembleIdentity::split_suffix(frame);
        let (rest, settings) = SettingsComparison::split_suffix(rest).unwrap_or((rest, Vec::new()));
        let report = vote.sender_report(from, PeerHistoryReport::from_suffix(rest, identity));
        Some(ReceivedNotification { from, vote, configuration, identity, settings, report })
    }
}

/// The size of each message's length prefix, in bytes.
const MESSAGE_HEAD: usize = 4;
