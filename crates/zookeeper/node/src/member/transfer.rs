//! Sends the tree to other members, installs a received tree, and rolls this member back to an
//! earlier state.
//!
//! A received tree replaces this member's tree as soon as the transfer is complete. The host then
//! writes a snapshot of the new tree. Once the snapshot is complete, the engine resumes on the
//! link, and the old log is no longer valid. After a crash the disk holds either the old state or
//! the new state.
//!
//! A host that has no memory for two trees may discard the old one during a transfer or rollback.
//! The member then applies, serves and sends nothing until that is complete, and stops if it fails.

use super::Member;
use super::gates::QueuedEngineOutput;
use crate::contract::Output;
use crate::shared::SharedTreeAccess;
use crate::transfer::{SnapshotProgress, SnapshotReceiver};
use base::{Time, WallTime, Zxid};
use broadcast::{ItemBytes, LinkId};
use bytes::Bytes;
use storage::{SnapshotKind, SnapshotPlan};
use trace::Event;
use tree::Tree;

/// Whether a snapshot that the host requested has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotStartResult {
    /// The snapshot has begun.
    Yes,
    /// Another snapshot is being written.
    Busy,
    /// The member has no role yet, so the tree may contain uncommitted changes.
    Unsettled,
}

/// The state of an incoming tree transfer.
#[allow(missing_debug_implementations)]
pub(super) struct IncomingTransferState {
    tree: tree::Config,
    field_size_max: usize,
    fetching: Option<IncomingTree>,
    installing: Option<PendingSnapshotInstall>,
    /// Whether the host is reading an earlier tree from disk.
    pub(super) is_reloading: bool,
    /// Whether the member's tree is an empty placeholder; see [`Member::discard_tree`].
    pub(super) has_discarded: bool,
}

impl std::fmt::Debug for IncomingTransferState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let fetching = self.fetching.as_ref().map(|tree| tree.link);
        let mut out = f.debug_struct("Transfer");
        out.field("fetching", &fetching)
            .field("installing", &self.installing)
            .finish_non_exhaustive()
    }
}

/// A tree that is being received.
struct IncomingTree {
    link: LinkId,
    at: Zxid,
    receiver: SnapshotReceiver,
}

/// A received tree that has replaced this member's tree, but whose snapshot is not complete yet.
#[derive(Debug)]
struct PendingSnapshotInstall {
    link: LinkId,
    at: Zxid,
    /// Bytes for the engine that arrived after the tree.
    buffered_chunks: Vec<Bytes>,
    /// Whether the snapshot of the received tree has begun. It cannot begin while a snapshot of the
    /// old tree is still being written.
    has_snapshot_begun: bool,
}

impl IncomingTransferState {
    pub(super) fn new(tree: tree::Config, field_size_max: usize) -> IncomingTransferState {
        IncomingTransferState {
            tree,
            field_size_max,
            fetching: None,
            installing: None,
            is_reloading: false,
            has_discarded: false,
        }
    }

    /// Whether a tree is being received, or has been received but is not on disk yet.
    pub(super) fn is_in_progress(&self) -> bool {
        self.fetching.is_some() || self.installing.is_some() || self.has_discarded
    }

    /// Whether a second tree is being built.
    fn is_building(&self) -> bool {
        self.fetching.is_some() || self.is_reloading
    }
}

impl<S: SharedTreeAccess> Member<S> {
    /// The link on which a tree is being received.
    #[must_use]
    pub fn tree_transfer_link(&self) -> Option<LinkId> {
        self.transfer.fetching.as_ref().map(|tree| tree.link)
    }

    /// The link whose tree has arrived, and is being written to disk. The member only buffers
    /// further bytes from it, so a host should stop reading that link.
    #[must_use]
    pub fn installing_link(&self) -> Option<LinkId> {
        self.transfer.installing.as_ref().map(|install| install.link)
    }

    /// The bytes of the incoming tree that have arrived so far.
    #[must_use]
    pub fn received_tree_bytes(&self) -> Option<u64> {
        self.transfer.fetching.as_ref().map(|tree| tree.receiver.parsed_bytes())
    }

    /// Whether [`Output::Reload`] has not been answered yet.
    #[must_use]
    pub fn is_reloading_tree(&self) -> bool {
        self.transfer.is_reloading
    }

    /// Whether the tree is this member's own and holds only committed transactions, whatever the
    /// member's role. A member with a journal of slots applies no others.
    pub(super) fn has_committed_tree(&self) -> bool {
        let IncomingTransferState { fetching: tree, installing: install, has_discarded, .. } =
            &self.transfer;
        self.backlog.has_slots()
            && tree.is_none()
            && install.is_none()
            && !has_discarded
            && !self.keeper.has_failed()
    }

    /// Frees this member's tree to make room for the one that it is receiving or reloading. Returns
    /// whether it did. If that then fails, the member stops with [`Output::Fatal`], and the host
    /// must recover it from its files.
    pub fn discard_tree(&mut self) -> bool {
        let may = self.transfer.is_building()
            && !self.keeper.is_read_only()
            && !self.is_tree_committed
            && !self.transfer.has_discarded;
        if may {
            self.transfer.has_discarded = true;
            let empty = Tree::new(self.transfer.tree);
            self.shared.write(|ours, _, _| *ours = empty);
        }
        may
    }

    /// Whether [`Member::discard_tree`] has freed the tree, and no other has replaced it yet.
    #[must_use]
    pub fn is_tree_discarded(&self) -> bool {
        self.transfer.has_discarded
    }

    /// Stops the member if the transfer for which it discarded its tree has failed.
    #[cold]
    pub(super) fn stop_if_transfer_failed(&mut self, out: &mut Vec<Output>) -> bool {
        if !self.transfer.is_building() {
            self.engine_out.clear();
            let reason = "a state transfer failed after this member had freed its own tree";
            out.push(Output::Fatal { reason: reason.to_owned() });
        }
        !self.transfer.is_building()
    }

    /// Sends the tree, after applying everything that may be applied.
    pub(super) fn send_snapshot(&mut self, now: Time, link: LinkId, out: &mut Vec<Output>) {
        if self.transfer.has_discarded {
            return self.close_link(link, out);
        }
        self.release_gated_outputs(now);
        if self.sends.push_tree_transfer(link) {
            out.push(Output::SendSnapshot { link });
        }
    }

    /// Expects a tree as the next bytes on the link.
    pub(super) fn begin_receiving_tree(
        &mut self,
        now: Time,
        link: LinkId,
        at: Zxid,
        rest: Bytes,
        out: &mut Vec<Output>,
    ) {
        let IncomingTransferState { tree, field_size_max, .. } = self.transfer;
        let mut receiver = SnapshotReceiver::new(tree, at).with_length_max(field_size_max);
        if self.write_path.needs_exact_snapshots() {
            receiver = receiver.expect_exact_tree();
        }
        self.transfer.fetching = Some(IncomingTree { link, at, receiver });
        // End read-only mode before parsing `rest`, which may hold the whole tree. Otherwise
        // read-only clients would see the new tree, and their watches would miss the changes.
        self.keeper.leader_found();
        self.send_ready_replies(now);
        self.feed_tree_bytes(now, rest, out);
    }

    pub(super) fn handle_received_bytes(
        &mut self,
        now: Time,
        wall: WallTime,
        link: LinkId,
        bytes: Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.transfer.fetching.as_ref().is_some_and(|tree| tree.link == link) {
            self.feed_tree_bytes(now, bytes, out);
            return self.exchange_until_idle(now, out);
        }
        if let Some(install) = self.transfer.installing.as_mut().filter(|i| i.link == link) {
            return install.buffered_chunks.push(bytes);
        }
        self.drive_engine(now, wall, broadcast::Input::Received { link, bytes }, out);
    }

    fn feed_tree_bytes(&mut self, now: Time, bytes: Bytes, out: &mut Vec<Output>) {
        let Some(incoming_tree) = &mut self.transfer.fetching else { return };
        let link = incoming_tree.link;
        match incoming_tree.receiver.feed(bytes) {
            Ok(SnapshotProgress::More) => {
                // An empty message shows the engine that the other member is alive.
                let bytes = Bytes::new();
                self.feed_engine(now, broadcast::Input::Received { link, bytes });
            }
            Ok(SnapshotProgress::Done { tree, .. }) if tree.last_zxid() < incoming_tree.at => {
                let (has, at) = (tree.last_zxid(), incoming_tree.at);
                self.transfer.fetching = None;
                let reason = format!("the snapshot is at {has}, expected {at}");
                self.feed_engine(now, broadcast::Input::SnapshotRefused { link, reason });
            }
            Ok(SnapshotProgress::Done { tree, rest }) => {
                let at = incoming_tree.at;
                self.transfer.fetching = None;
                // Drop the pending deliveries here, when the tree is complete, and no earlier. If
                // they were dropped earlier and the transfer failed, the engine would not deliver
                // them again.
                self.gated.clear();
                self.replace_tree(*tree);
                let buffered_chunks = vec![rest];
                self.transfer.installing = Some(PendingSnapshotInstall {
                    link,
                    at,
                    buffered_chunks,
                    has_snapshot_begun: false,
                });
                self.feed_engine(now, broadcast::Input::SnapshotReceived { link });
                self.begin_snapshot_install(now, out);
            }
            Err(error) => {
                self.transfer.fetching = None;
                let reason = error.to_string();
                let refused = broadcast::Input::SnapshotRefused { link, reason };
                self.feed_engine(now, refused);
            }
        }
    }

    fn replace_tree(&mut self, mut tree: Tree) {
        self.write_path.adopt_tree(&mut self.keeper, &*self.engine, &mut tree);
        (self.transfer.has_discarded, self.transfer.is_reloading) = (false, false);
        self.shared.write(|ours, _, _| *ours = tree);
    }

    /// Begins the snapshot of a received tree, unless another snapshot is being written.
    fn begin_snapshot_install(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Some(pending_install) = &mut self.transfer.installing
            && !pending_install.has_snapshot_begun
            && self.snapshots.begin_at_once(now)
        {
            pending_install.has_snapshot_begun = true;
            self.planner.plan.kind = SnapshotKind::Received;
            self.backlog.snapshot_began();
            out.push(Output::BeginInstall { at: self.shared.read(Tree::last_zxid) });
            out.push(Output::TakeSnapshot);
        }
    }

    /// Abandons a transfer after the journal has failed. The journal's records about the incoming
    /// tree are not on disk, so the tree must not reach the disk either. Otherwise the next start
    /// would find a snapshot that does not match the log.
    pub(super) fn abandon_transfer(&mut self) {
        self.transfer.fetching = None;
        if self.transfer.installing.take_if(|install| !install.has_snapshot_begun).is_some() {
            self.snapshots.disable();
        }
    }

    /// Handles a completed snapshot, either an ordinary one or that of a received tree.
    pub(super) fn snapshot_taken(&mut self, now: Time, zxid: Zxid, out: &mut Vec<Output>) {
        self.snapshots.end(now);
        self.planner.snapshot_taken(zxid);
        self.backlog.snapshot_taken();
        self.events.push(Event::SnapshotTaken { zxid });
        let Some(PendingSnapshotInstall { link, at, buffered_chunks, .. }) =
            self.transfer.installing.take_if(|install| install.has_snapshot_begun)
        else {
            let checkpointed = broadcast::Input::Checkpointed { at: zxid };
            self.feed_engine(now, checkpointed);
            self.begin_snapshot_install(now, out);
            return self.exchange_until_idle(now, out);
        };
        self.shared.read(|tree| self.engine.replaced(tree));
        // From here on, the old history on disk is invalid.
        out.push(Output::Install { at });
        self.backlog.log_replaced();
        let rest = if let [only] = &buffered_chunks[..] {
            only.clone()
        } else {
            buffered_chunks.concat().into()
        };
        self.feed_engine_and_exchange(
            now,
            broadcast::Input::SnapshotInstalled { link, at, rest },
            out,
        );
    }

    /// Handles a snapshot that could not be written.
    pub(super) fn snapshot_failed(
        &mut self,
        now: Time,
        zxid: Zxid,
        reason: String,
        out: &mut Vec<Output>,
    ) {
        self.snapshots.end(now);
        self.planner.snapshot_failed();
        self.backlog.snapshot_failed(now);
        self.events.push(Event::SnapshotFailed { zxid, reason: reason.clone() });
        match self.transfer.installing.take_if(|install| install.has_snapshot_begun) {
            Some(PendingSnapshotInstall { link, .. }) => {
                self.feed_engine_and_exchange(
                    now,
                    broadcast::Input::SnapshotRefused { link, reason },
                    out,
                );
            }
            None => self.begin_snapshot_install(now, out),
        }
    }

    /// Asks the host to read the state at an earlier position from disk.
    pub(super) fn request_tree_reload(&mut self, at: Zxid, out: &mut Vec<Output>) {
        self.gated.clear();
        self.transfer.is_reloading = true;
        out.push(Output::Reload { at });
    }

    pub(super) fn handle_failed_reload(
        &mut self,
        now: Time,
        reason: String,
        out: &mut Vec<Output>,
    ) {
        self.transfer.is_reloading = false;
        self.feed_engine_and_exchange(now, broadcast::Input::ResetFailed { reason }, out);
    }

    pub(super) fn handle_reloaded_tree(
        &mut self,
        now: Time,
        tree: Tree,
        recent: Vec<(Zxid, ItemBytes)>,
        out: &mut Vec<Output>,
    ) {
        self.replace_tree(tree);
        self.shared.read(|tree| self.engine.replaced(tree));
        self.feed_engine_and_exchange(now, broadcast::Input::ResetDone { recent }, out);
    }

    /// Begins a snapshot that the host takes immediately, regardless of the snapshot schedule. If
    /// the snapshot does begin, the host must later report [`crate::Input::SnapshotTaken`] or
    /// [`crate::Input::SnapshotFailed`].
    pub fn begin_snapshot_now(&mut self, now: Time) -> SnapshotStartResult {
        if !self.is_tree_committed {
            SnapshotStartResult::Unsettled
        } else if self.snapshots.begin_at_once(now) {
            self.planner.plan.kind = SnapshotKind::Regular;
            self.backlog.snapshot_began();
            SnapshotStartResult::Yes
        } else {
            SnapshotStartResult::Busy
        }
    }

    /// Describes the snapshot in progress, for [`storage::InterimReplacement`]. A host that limits
    /// the log should use that, and finish it before it reports the snapshot.
    #[must_use]
    pub fn snapshot_plan(&self) -> SnapshotPlan {
        self.planner.plan
    }

    /// Switches to another tree. The host must already have replaced everything on disk with that
    /// tree. Clients reconnect and find the sessions of that tree. Only for a standalone server,
    /// because the other members of an ensemble would keep the old tree.
    ///
    /// # Panics
    /// In an ensemble, or if any request is in flight.
    pub fn replace(&mut self, now: Time, tree: Tree, out: &mut Vec<Output>) {
        assert!(self.engine.status().is_none(), "only a server alone replaces its tree by itself");
        assert!(self.gated.is_empty() && self.keeper.outstanding() == 0, "nothing is in flight");
        let last = tree.last_zxid();
        self.replace_tree(tree);
        self.shared.read(|tree| self.engine.replaced(tree));
        self.gated.push_back(QueuedEngineOutput::BecomePrimary { last });
        self.exchange_until_idle(now, out);
        self.take_events(out);
    }

    /// Closes a link at the request of the engine or the service.
    pub(super) fn close_link(&mut self, link: LinkId, out: &mut Vec<Output>) {
        self.forget_link(link);
        out.push(Output::Close { link });
    }

    pub(super) fn link_down(
        &mut self,
        now: Time,
        link: LinkId,
        reason: String,
        out: &mut Vec<Output>,
    ) {
        self.forget_link(link);
        self.feed_engine_and_exchange(now, broadcast::Input::LinkDown { link, reason }, out);
    }

    fn forget_link(&mut self, link: LinkId) {
        self.keeper.link_lost(link);
        self.sends.forget_link(link);
        self.transfer.fetching.take_if(|tree| tree.link == link);
        // `installing` is left unchanged: a received tree that has already replaced this member's
        // tree stays, and its snapshot is still taken.
    }

    fn feed_engine(&mut self, now: Time, input: broadcast::Input) {
        self.engine.handle(now, input, &mut self.engine_out);
    }
}
