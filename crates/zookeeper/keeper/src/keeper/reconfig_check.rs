//! Checks a reconfiguration against the running members, before an active member proposes it.
//!
//! The log does not record which members are running, so this check cannot be made when the request
//! is executed. The proposer makes the check instead, and marks a failing request by giving it a
//! different operation number. The marked request is still ordered, so that its client gets the
//! error in request order and the audit log records the attempt.

use super::KeeperState;
use super::effective_settings::EffectiveSettings;
use crate::admission::{LimitViolation, WriteLimitKind};
use crate::prepare::{added_second_voter, next_members};
use base::NodeId;
use broadcast::ItemBytes;
use jute::{Decode, Reader};
use wire::ReconfigRequest;
use wire::quorum::{Membership, OrderedRequest};

/// Returns the reconfiguration request to propose in the current view. If the request fails the
/// check, it is marked as failed.
#[cold]
pub(super) fn checked_reconfig(settings: &EffectiveSettings, item: &ItemBytes) -> ItemBytes {
    let (request, ids) = OrderedRequest::decode(item).expect("this member has written it");
    let op = if !settings.allows_reconfig() {
        OrderedRequest::RECONFIG_DISABLED
    } else if let Some(op) = no_quorum_op(settings, request.body) {
        op
    } else {
        return item.clone();
    };
    let mut marked = Vec::new();
    OrderedRequest { op, ..request }.encode(&ids.to_vec(), &mut marked);
    marked.into()
}

/// Refuses a request whose configuration would not fit in a transaction, as a primary does. The
/// text can be far longer than the request: it includes the `known` members, and each byte that is
/// not UTF-8 becomes three. A member that needs a snapshot would not accept such a znode.
#[cold]
pub(super) fn check_size(
    state: &KeeperState,
    known: Option<&Membership>,
    body: &[u8],
) -> Result<(), LimitViolation> {
    let next = known.and_then(|known| {
        let request = ReconfigRequest::decode(&mut Reader::new(body)).ok()?;
        next_members(&request, known, &state.in_force.config.membership).ok()
    });
    let size = next.map_or(0, |next| next.to_string().len());
    if size + TXN_OVERHEAD > state.write_limits.transaction_bytes {
        return Err(LimitViolation { limit: WriteLimitKind::Transaction, in_multi: None });
    }
    Ok(())
}

/// The operation number for a request whose new configuration has no quorum among the members of
/// the view. `None` if it has one, if the members are unknown, or if the request is invalid;
/// executing an invalid request reports the error.
fn no_quorum_op(settings: &EffectiveSettings, body: &[u8]) -> Option<i32> {
    let running = settings.files.as_ref().filter(|files| !files.is_empty())?;
    let mut reader = Reader::new(body);
    let known = Membership::of_text(reader.buffer().ok()??, true)?;
    let request = ReconfigRequest::decode(&mut reader).ok()?;
    let next = next_members(&request, &known, &settings.config.membership).ok()?;
    if next.is_quorum_where(|id| running.contains_key(&NodeId(id.cast_unsigned()))) {
        None
    } else if added_second_voter(&known, &next).is_some_and(|id| settings.is_joiner(id)) {
        Some(OrderedRequest::RECONFIG_WITH_JOINER)
    } else {
        Some(OrderedRequest::RECONFIG_WITHOUT_QUORUM)
    }
}

/// The most that a transaction has besides the text: its header, path, digest and a longer version.
const TXN_OVERHEAD: usize = 128;
