//! Views, which say what a member may currently do, and the outcomes of its proposals.

use base::{NodeId, Zxid};

/// What an engine orders. This determines where the service computes the effect of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OrderingMode {
    /// Transactions from one primary at a time. The primary's service knows all preceding
    /// transactions, so it computes the changes that a request makes, and every member only applies
    /// them.
    Transactions,
    /// Requests from all members. A proposer cannot know what will be delivered before its request.
    /// Each member therefore executes the request on delivery, and only then determines whether the
    /// request fails.
    ///
    /// Executing a request against a different state gives a different result. An engine that
    /// orders requests therefore gives additional guarantees:
    /// - Deliveries are final. Neither [`Output::ResetTo`](crate::Output) nor a crash rolls them
    ///   back. A restarted member delivers every entry that its recovered state lacks, from its own
    ///   log or from other members. It may also deliver entries that the state already includes;
    ///   the service skips those.
    /// - All members deliver the same requests at the same positions. Positions increase, but may
    ///   have gaps.
    /// - Each [`ServingRole::Primary`] drops the member's undelivered proposals, so no outcome is
    ///   unknown while that view lasts. Every proposal that is not dropped is delivered to its
    ///   proposer in proposal order, together with the tag that the service attached to it. Without
    ///   the tag, the service would not recognise its own request, and would propose it again.
    /// - A proposal is rejected only if the disk has failed. The engine queues proposals that it
    ///   cannot accept yet.
    /// - The log is stored in a journal ([`LogFormat::Journal`](crate::LogFormat)), because
    ///   ZooKeeper's log files hold transactions, not requests.
    Requests,
}

/// What this member may currently do. The engine reports view changes in order with the deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ServingRole {
    /// This member may propose, and its proposals keep their order. The first proposal follows
    /// `last`.
    ///
    /// With an engine that orders requests ([`OrderingMode`]), this view means that the member
    /// belongs to a component (a set of connected members) that can commit. All members of the
    /// component may propose concurrently, and `last` is merely the last delivered position. The
    /// engine repeats this view whenever a member joins or leaves the component, without a
    /// [`ServingRole::WithoutQuorum`] in between.
    ///
    /// With such an engine, this view also drops every proposal of this member that has not been
    /// delivered yet: no member will ever deliver it. If the engine emits this view while it
    /// handles an [`Input::Proposed`](crate::Input), the proposals of that input are dropped too.
    /// The service proposes a dropped item again if the item is still needed. Pending read requests
    /// are also dropped, and the service repeats them.
    Primary {
        /// The last position in use.
        last: Zxid,
    },
    /// This member serves the delivered state, and forwards its clients' writes to the primary with
    /// [`Input::Forward`](crate::Input::Forward).
    Replica {
        /// The member that is primary.
        primary: NodeId,
    },
    /// This member has no quorum, or has not found its leader yet. The outcome of every undelivered
    /// proposal and forwarded request is unknown. From now on the service must not propose, even
    /// while it is still applying earlier deliveries. With an engine that orders requests,
    /// deliveries can continue in this view, for example while a member starts or catches up.
    WithoutQuorum,
    /// This member's disk has failed. The engine emits nothing more until it is restarted.
    Silent,
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadLevel {
    /// The read sees everything that the primary has proposed so far. This is ZooKeeper's `sync`.
    /// The result can be stale, unless the engine also confirms that the primary has not been
    /// replaced, as ZAB, Raft and Paxos do. This level is not used with engines in which all
    /// members propose.
    Proposed,
    /// The read sees everything that any member committed before the read was requested. The engine
    /// must confirm that no other member has become primary, which takes a round trip to a quorum
    /// or a lease.
    Linearizable,
}

/// The outcome of a proposal that was not delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UndeliveredOutcome {
    /// The proposal has no position in the order and never will, so it is safe to retry.
    Rejected(RejectionReason),
    /// The proposal may or may not have a position; only later deliveries show which. A retry could
    /// apply it twice.
    Unknown,
}

/// The reason why a proposal was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionReason {
    /// The proposal's position does not follow the last one.
    OutOfOrder,
    /// This member is not primary.
    NotPrimary,
    /// The disk has failed.
    DiskFailed,
    /// The proposal exceeds the engine's size limit, or too many proposals are in flight.
    Full,
    /// The proposal is a reconfiguration, and the previous one is still in progress.
    Reconfiguring,
}
