//! Ends a session at an operator's request.
//!
//! The server resumes the session on an internal connection and closes it, as its client could.
//! Other members therefore see only ordinary requests, whichever engine or release they run. The
//! client finds that its session has expired when it reconnects.

use crate::jobs::restore::{InternalSession, OperatorIdentity, SessionLost};
use crate::service::SharedServerState;
use base::SessionId;
use std::sync::Arc;
use wire::OpCode;

/// Returns whether this member knew the session. Only one member knows a local session.
///
/// # Errors
/// If it is unknown whether the session has ended.
pub(super) fn end_session(
    state: &Arc<SharedServerState>,
    operator: &OperatorIdentity,
    id: SessionId,
) -> Result<bool, &'static str> {
    if id == SessionId::NONE {
        return Ok(false);
    }
    let mut was_open = false;
    // The client may take its session back between the two steps.
    for _ in 0..ATTEMPTS_MAX {
        match InternalSession::resume(state, operator, id) {
            Ok(None) => return Ok(was_open),
            Ok(Some(mut session)) => {
                was_open = true;
                let closed =
                    session.send(OpCode::CloseSession, &[]).and_then(|()| session.next_response());
                if matches!(closed, Ok((0, _))) {
                    return Ok(true);
                }
            }
            Err(SessionLost) if state.serving_mode().is_none() || state.is_stopping() => break,
            Err(SessionLost) => {}
        }
    }
    Err("the session could not be closed: check that the ensemble accepts writes, and try again")
}

const ATTEMPTS_MAX: usize = 16;
