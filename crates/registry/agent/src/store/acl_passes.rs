//! Makes the passes that refresh an agent's copy of the ACLs take turns. Callers that wait together
//! share one pass.

use crate::host::GossipHost;
use crate::store::ensemble::EnsembleError;
use base::Time;
use consul::acl::AclUpdate;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard, watch};

/// The passes of one agent. `T` is what a pass leaves for the caller, besides the copy.
#[derive(Debug, Default)]
pub(crate) struct AclPasses<T> {
    begun: AtomicU64,
    last: Mutex<LastPass<T>>,
    /// The index of the copy, for blocking queries.
    pub(crate) index: watch::Sender<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct LastPass<T> {
    number: u64,
    error: Option<EnsembleError>,
    pub(crate) found: T,
}

/// A caller's turn. The copy does not change while it lasts.
pub(crate) type AclTurn<'a, T> = MutexGuard<'a, LastPass<T>>;

/// A pass that the caller must make.
pub(crate) struct DuePass {
    number: u64,
    started: Time,
}

impl<T> AclPasses<T> {
    /// Waits for the caller's turn. No pass is due if one has begun since the call.
    pub(crate) async fn take_turn(&self, host: &GossipHost) -> (AclTurn<'_, T>, Option<DuePass>) {
        let begun = self.begun.load(Ordering::SeqCst);
        let last = self.last.lock().await;
        if last.number > begun {
            return (last, None);
        }
        let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
        (last, Some(DuePass { number, started: host.now() }))
    }

    /// Applies the result of a pass to the copy.
    pub(crate) fn finish(
        &self,
        host: &GossipHost,
        last: &mut LastPass<T>,
        pass: &DuePass,
        result: Result<AclUpdate, EnsembleError>,
    ) {
        let error = result.as_ref().err().cloned();
        log_pass(last.error.as_ref(), error.as_ref());
        last.number = pass.number;
        last.error = error;
        let update = result.ok();
        if host.with_core(|core, now, out| core.finish_acl_fetch(now, pass.started, update, out)) {
            host.schedule_acl_save();
            self.index.send_replace(host.acl().stored.as_ref().map_or(0, |it| it.index()));
        }
    }
}

impl<T> LastPass<T> {
    pub(crate) fn result(&self) -> Result<(), EnsembleError> {
        self.error.clone().map_or(Ok(()), Err)
    }
}

/// Waits a few seconds at most for a pass. A long pass goes on after its caller has given up, or
/// none might ever finish.
pub(crate) async fn wait_briefly(
    host: &GossipHost,
    pass: impl Future<Output = ()> + Send + 'static,
) {
    if tokio::time::timeout(WAIT_MAX, tokio::spawn(pass)).await.is_err() {
        host.with_core(|core, now, out| core.finish_acl_fetch(now, now, None, out));
    }
}

fn log_pass(previous: Option<&EnsembleError>, error: Option<&EnsembleError>) {
    match (previous, error) {
        (None, Some(error)) => {
            tracing::warn!(%error, "cannot read the ACLs in the ensemble, so revocations do not arrive");
        }
        (Some(_), None) => tracing::info!("the agent's copy of the ACLs is current again"),
        (None, None) | (Some(_), Some(_)) => {}
    }
}

const WAIT_MAX: Duration = Duration::from_secs(5);
