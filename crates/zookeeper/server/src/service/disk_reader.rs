//! Disk reads that the member requests. Each runs on its own thread, because they are slow.

use crate::driver::read_request::DiskReadRequest;
use crate::peers::{LinkEvent, LinkEventSink};
use crate::service::SharedServerState;
use node::Input;
use std::sync::Arc;

type DiskReadFn = dyn Fn(DiskReadRequest) -> Input + Send + Sync;

/// Starts reads, using a function that has access to the disk.
pub(crate) struct DiskReader {
    perform: Arc<DiskReadFn>,
}

impl DiskReader {
    /// Wraps the function that performs a read.
    pub(crate) fn new(
        perform: impl Fn(DiskReadRequest) -> Input + Send + Sync + 'static,
    ) -> DiskReader {
        DiskReader { perform: Arc::new(perform) }
    }

    /// Starts a read. Its result is queued as an input for the member.
    pub(crate) fn start_read(&self, state: &Arc<SharedServerState>, read: DiskReadRequest) {
        let (perform, for_thread) = (Arc::clone(&self.perform), Arc::clone(state));
        let thread = std::thread::Builder::new().name("log-read".to_owned());
        let spawned = thread.spawn(move || {
            for_thread.inbox.push_link_event(LinkEvent::DiskReadResult(perform(read)));
            while for_thread.scheduler.drive_or_delegate(&for_thread) {}
        });
        if let Err(error) = spawned {
            let input = read.failure_input(format!("cannot start a thread: {error}"));
            state.inbox.push_link_event(LinkEvent::DiskReadResult(input));
        }
    }
}
