//! The open connections, by slot and generation.
//!
//! Two threads share an entry: the connection's task feeds requests to it, and the thread that
//! drives the member adds the replies.
//!
//! Invariant: the id of a closed connection matches nothing, even after its slot is reused.
//! Otherwise a client could get the reply to another client's request.

use crate::process::sync::unwrap_or_abort;
use crate::state::limits::buffers::ConnectionBufferUsage;
use crate::status::usage::ConnectionTraffic;
use crate::worker::WorkerSharedState;
use base::ConnectionId;
use keeper::{Connection, ConnectionCounters};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::task::Waker;

/// One connection.
#[derive(Debug)]
pub(crate) struct ConnectionEntry {
    state: Mutex<ConnectionEntryState>,
    /// The worker that runs the connection's task.
    worker: Arc<WorkerSharedState>,
}

/// The state that an entry's lock protects.
#[derive(Debug)]
pub(crate) struct ConnectionEntryState {
    pub(crate) connection: Connection,
    /// Wakes the task if it is waiting.
    pub(crate) waker: Option<Waker>,
    /// Whether the member has modified the connection and put it on the list of connections to
    /// wake.
    pub(crate) touched: bool,
    /// Whether the task still holds output because the client is not reading.
    pub(crate) is_sending: bool,
    /// Whether the client has connected to the port that accepts only TLS.
    pub(crate) is_at_secure_port: bool,
    /// `None` if the connection has no task, as for a restore, or if its task has left.
    pub(crate) buffer_usage: Option<ConnectionBufferUsage>,
    pub(crate) traffic: ConnectionTraffic,
}

impl ConnectionEntry {
    /// Locks the connection, even if the lock is poisoned. That is safe whichever thread panicked.
    /// If the connection's task panicked, the connection is closed and nothing else needs its
    /// state. If the thread that drives the member panicked, the process aborts anyway
    /// ([`crate::process::sync::AbortOnPanic`]).
    pub(crate) fn lock(&self) -> MutexGuard<'_, ConnectionEntryState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the connection from outside its task.
    pub(crate) fn close(&self) {
        self.lock().connection.close();
        self.wake();
    }

    /// Wakes the task if it is waiting.
    pub(crate) fn wake(&self) {
        let waker = self.lock().waker.take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Finishes the member's update of this connection. If the connection's task is waiting, the
    /// task's waker is added to its worker's queue of wakers. Returns the connection's
    /// `ConnectionCounters` and, if the caller has to signal the worker, that worker.
    pub(crate) fn finish_update(&self) -> (ConnectionCounters, Option<&Arc<WorkerSharedState>>) {
        let (waker, counters) = {
            let mut state = self.lock();
            state.touched = false;
            (state.waker.take(), state.connection.take_counters())
        };
        let is_first = waker.is_some_and(|waker| self.worker.waker_queue.push(waker));
        (counters, is_first.then_some(&self.worker))
    }
}

#[derive(Debug, Default)]
struct ConnectionSlot {
    generation: u32,
    entry: Option<Arc<ConnectionEntry>>,
}

#[derive(Debug, Default)]
struct ConnectionSlab {
    slots: Vec<ConnectionSlot>,
    free: Vec<u32>,
}

/// All connections.
#[derive(Debug, Default)]
pub(crate) struct ConnectionTable(RwLock<ConnectionSlab>);

/// The table, locked so that no connection is added or removed.
pub(crate) struct ConnectionTableGuard<'a>(RwLockReadGuard<'a, ConnectionSlab>);

impl ConnectionTable {
    /// Adds the connection that `make` builds for its new id.
    pub(crate) fn insert(
        &self,
        worker: &Arc<WorkerSharedState>,
        make: impl FnOnce(ConnectionId) -> Connection,
    ) -> Arc<ConnectionEntry> {
        let mut slab = unwrap_or_abort(self.0.write());
        let index = slab.free.pop().unwrap_or_else(|| {
            slab.slots.push(ConnectionSlot::default());
            u32::try_from(slab.slots.len() - 1).expect("far fewer sockets than 4 billion")
        });
        let slot = &mut slab.slots[index as usize];
        slot.generation = slot.generation.wrapping_add(1);
        let connection = make(ConnectionId { slot: index, generation: slot.generation });
        let state = ConnectionEntryState {
            connection,
            waker: None,
            touched: false,
            is_sending: false,
            is_at_secure_port: false,
            buffer_usage: None,
            traffic: ConnectionTraffic::default(),
        };
        let entry =
            Arc::new(ConnectionEntry { state: Mutex::new(state), worker: Arc::clone(worker) });
        slot.entry = Some(Arc::clone(&entry));
        entry
    }

    /// Removes a connection. Does nothing if it was already removed.
    pub(crate) fn remove(&self, id: ConnectionId) {
        let mut slab = unwrap_or_abort(self.0.write());
        let Some(slot) = slab.slots.get_mut(id.slot as usize) else { return };
        if slot.generation == id.generation && slot.entry.take().is_some() {
            slab.free.push(id.slot);
        }
    }

    /// Locks the table for reading.
    pub(crate) fn lock_entries(&self) -> ConnectionTableGuard<'_> {
        ConnectionTableGuard(unwrap_or_abort(self.0.read()))
    }

    /// All connections, in slot order.
    pub(crate) fn all(&self) -> Vec<Arc<ConnectionEntry>> {
        self.lock_entries().0.slots.iter().filter_map(|slot| slot.entry.clone()).collect()
    }
}

impl ConnectionTableGuard<'_> {
    /// The connection with this id.
    pub(crate) fn get(&self, id: ConnectionId) -> Option<&Arc<ConnectionEntry>> {
        let slot = self.0.slots.get(id.slot as usize)?;
        slot.entry.as_ref().filter(|_| slot.generation == id.generation)
    }
    /// Calls `look` for every connection, in slot order.
    pub(crate) fn for_each(&self, look: impl FnMut(&Arc<ConnectionEntry>)) {
        self.0.slots.iter().filter_map(|slot| slot.entry.as_ref()).for_each(look);
    }
}
