//! The protocols between ensemble members: learner to leader, and leader election.
//!
//! There are two kinds of connection. On the quorum port, a learner and its leader exchange
//! [`Packet`]s back to back, without framing. The `learner` module has their payloads. On the
//! election port, each connection starts with an [`InitialMessage`], after which either side sends
//! length-prefixed [`Notification`]s.
//!
//! The functions whose names end in `_len` find the end of the first message in a stream. They
//! return an error as soon as they see an invalid byte. A [`Membership`] lists the members, and
//! both kinds of connection carry its text form. Source: ZooKeeper's quorum protocol as of 3.4 to
//! 3.10.

mod address;
mod election;
mod learner;
mod membership;
mod membership_error;
mod ordered;
mod packet;
mod reconfig;
mod reconfig_entry;
mod server;
mod status;

#[cfg(test)]
mod tests;

pub use address::Address;
pub use election::{
    ADDRESSES_SIZE_MAX, InitialMessage, InitialMessageError, InitialMessageForm, MESSAGE_SIZE_MAX,
    NOTIFICATION_VERSION, Notification, ServerState, message_len, opening_len, put_notification,
};
pub use learner::{
    ActiveSessionList, ForwardedRequest, LearnerInfo, PROTOCOL_VERSION, ReconfigCommit,
    RevalidateReply, RevalidateRequest, SNAP_SIGNATURE, decode_epoch_ack, decode_leader_info,
    encode_epoch_ack, encode_leader_info, put_request, put_touch,
};
pub use membership::Membership;
pub use membership_error::{MembershipError, MembershipErrorKind, MembershipRules};
pub use ordered::{OrderedRequest, RequestOriginator};
pub use packet::{
    AuthIds, PACKET_SIZE_MIN, Packet, PacketKind, packet_len, put_packet, put_packet_with_data,
    put_packet_with_ids,
};
pub use reconfig_entry::{CONFIGURATION, NEXT_CONFIGURATION, is_reconfig};
pub use server::{PeerAddress, PeerType, ServerSpec};
pub use status::{PeerState, PeerStatus};
