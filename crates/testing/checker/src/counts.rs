//! Counts of what a history held. A verdict on a history without, say, expired sessions says
//! nothing about them.

/// How often each kind of thing came up in the histories that were judged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)] // counts of what their names say
pub struct Counts {
    pub commits: u64,
    pub refused_writes: u64,
    pub write_replies: u64,
    pub reads: u64,
    pub multis: u64,
    pub failed_multis: u64,
    pub sequential: u64,
    /// Events of watches by kind: created, deleted, data, children.
    pub events: [u64; 4],
    /// Events that servers made up in answer to setWatches requests.
    pub missed_events: u64,
    pub set_watches: u64,
    pub expired: u64,
    pub closed: u64,
    /// Containers and znodes with a time to live that servers deleted.
    pub reaped: u64,
    /// Writes that took effect although their clients got no reply.
    pub unknown_done: u64,
    pub trees: u64,
    pub reconfigured: u64,
    pub not_reconfigured: u64,
    /// Writes of sessions that only one server knows.
    pub local_writes: u64,
    /// Writes that were answered without a transaction, for example refused after a disk failed.
    pub answered_outside: u64,
}

impl Counts {
    /// Adds the counts of another history.
    pub fn add(&mut self, other: &Counts) {
        let Counts { events, .. } = other;
        self.commits += other.commits;
        self.refused_writes += other.refused_writes;
        self.write_replies += other.write_replies;
        self.reads += other.reads;
        self.multis += other.multis;
        self.failed_multis += other.failed_multis;
        self.sequential += other.sequential;
        self.events.iter_mut().zip(events).for_each(|(sum, more)| *sum += more);
        self.missed_events += other.missed_events;
        self.set_watches += other.set_watches;
        self.expired += other.expired;
        self.closed += other.closed;
        self.reaped += other.reaped;
        self.unknown_done += other.unknown_done;
        self.trees += other.trees;
        self.reconfigured += other.reconfigured;
        self.not_reconfigured += other.not_reconfigured;
        self.local_writes += other.local_writes;
        self.answered_outside += other.answered_outside;
    }
}
