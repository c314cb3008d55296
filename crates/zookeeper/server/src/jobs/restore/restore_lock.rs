//! Allows only one restore at a time in the whole ensemble.
//!
//! Scripts post a snapshot to all members, possibly concurrently, and restoring two different
//! snapshots at once would leave a mixture of both. So a restore holds an ephemeral znode as a
//! lock. Other restores wait until the znode is deleted. That happens when the restore ends. If the
//! member that runs the restore dies, it happens when the restore's session expires.

use super::request::{encode_steps, error_code};
use super::session::{InternalSession, SessionLost};
use crate::service::SharedServerState;
use bytes::Bytes;
use std::thread;
use std::time::Duration;
use tree::reconcile::ReconcileOp;
use wire::{Acl, ErrorCode, ZnodeLifetime};

/// Waits until this restore holds the lock. `name` identifies the restore. If the restore had to
/// open a new session, it uses `name` to recognize a lock znode that its earlier session still
/// owns.
pub(super) fn acquire(
    state: &SharedServerState,
    session: &mut InternalSession,
    name: &Bytes,
) -> Result<(), SessionLost> {
    let path = || LOCK_ZNODE.to_owned();
    let (data, acl, kind) =
        (Some(name.clone()), Acl::read_only(), ZnodeLifetime::Ephemeral(session.id()));
    let take = ReconcileOp::Create { path: path(), data, acl, kind };
    let free = ReconcileOp::Delete { path: path(), version: -1 };
    let mut has_said = false;
    loop {
        match execute_step(session, &take)? {
            None => return Ok(()),
            // If clients cannot create ephemeral znodes, operators must avoid concurrent restores
            // themselves.
            Some(ErrorCode::EphemeralOnLocalSession) => return Ok(()),
            Some(ErrorCode::NodeExists) => {}
            Some(code) => {
                tracing::warn!(?code, "cannot create {LOCK_ZNODE}");
                return Err(SessionLost);
            }
        }
        let is_ours = {
            let tree = state.shared.tree();
            tree.find(LOCK_ZNODE).is_some_and(|node| tree.data(node) == Some(name))
        };
        if is_ours {
            execute_step(session, &free)?;
            continue;
        }
        if !std::mem::replace(&mut has_said, true) {
            tracing::info!("waiting for another restore that is in progress in the ensemble");
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn execute_step(
    session: &mut InternalSession,
    reconcile_op: &ReconcileOp,
) -> Result<Option<ErrorCode>, SessionLost> {
    let (op, body) = encode_steps(std::slice::from_ref(reconcile_op));
    session.send(op, &body)?;
    let refusal = error_code(op, &session.next_response()?);
    Ok(refusal.map(|err| ErrorCode::from_number(err).unwrap_or(ErrorCode::SystemError)))
}

/// The lock znode. It is one of the servers' internal znodes, and a restore never changes those.
const LOCK_ZNODE: &str = "/zookeeper/quorate-restore";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
