//! Reads of the disk that the member asks for, each on a thread of its own, because they take long.

use crate::driver::Pace;
use crate::peers::Fact;
use crate::service::Service;
use base::Zxid;
use broadcast::LinkId;
use node::Input;
use std::sync::Arc;

/// What the member has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    /// The tree as it was at a zxid ([`node::Output::Reload`]).
    State { at: Zxid },
    /// The log from a zxid on, for the member behind a link ([`node::Output::ReadLog`]).
    Log { link: LinkId, from: Zxid },
}

impl Read {
    /// The member's input if the read could not even begin. Without log entries, the other member
    /// gets a snapshot.
    fn failed(self, reason: String) -> Input {
        match self {
            Read::State { .. } => Input::ReloadFailed { reason },
            Read::Log { link, .. } => Input::LogRead { link, entries: Vec::new() },
        }
    }
}

type Perform = dyn Fn(Read) -> Input + Send + Sync;

/// Starts reads, by a function that knows the disk.
pub(crate) struct Reads {
    perform: Arc<Perform>,
}

impl Reads {
    /// Makes it of the function that does a read.
    pub(crate) fn new(perform: impl Fn(Read) -> Input + Send + Sync + 'static) -> Reads {
        Reads { perform: Arc::new(perform) }
    }

    /// Begins a read. Its result is the member's next input.
    pub(crate) fn start(&self, service: &Arc<Service>, read: Read) {
        let (perform, for_thread) = (Arc::clone(&self.perform), Arc::clone(service));
        let thread = std::thread::Builder::new().name("log-read".to_owned());
        let spawned = thread.spawn(move || {
            for_thread.inbox.tell(Fact::Answer(perform(read)));
            while for_thread.drive(Pace::Whole) {}
        });
        if let Err(error) = spawned {
            let input = read.failed(format!("cannot start a thread: {error}"));
            service.inbox.tell(Fact::Answer(input));
        }
    }
}
