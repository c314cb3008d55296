//! Sends state transfers in chunks, and holds back the link's later outputs until the tree is sent.
//!
//! In a run with slow transfers, the tree and its snapshot on the receiver's disk each take twice
//! the longest timeout, until the faults end. The link is then twice as fast as the writes, so the
//! backlog takes as long again.

use crate::ensemble::Engine;
use crate::events::{MemberAction, StepResult, World};
use base::Time;
use broadcast::LinkId;
use bytes::Bytes;
use node::{Input, Output, SnapshotSender};
use sim_kit::net::{LinkEvent, MemberLinkEvent};
use std::collections::VecDeque;
use std::time::Duration;
use trace::view::MessageDescription;

/// A state transfer in progress on a link.
pub(crate) struct OutgoingStateTransfer {
    /// `None` once the tree is sent.
    sender: Option<SnapshotSender>,
    /// The size of a chunk in a slow transfer.
    slow_chunk_size: usize,
    /// The pieces of the current chunk that are not sent yet.
    unsent: VecDeque<Bytes>,
    /// The link's later outputs, each with the time at which the member produced it.
    pub(crate) backlog: VecDeque<(Time, Output)>,
}

impl World {
    /// How long a slow transfer takes for each of its phases; `None` if transfers are fast now.
    pub(crate) fn slow_transfer_time(&self) -> Option<Duration> {
        let ensemble = self.options.ensemble.as_ref().filter(|it| it.has_slow_transfers)?;
        let timeout = match &ensemble.engine {
            Engine::Raft(limits) | Engine::Paxos(limits) | Engine::Totem(limits) => {
                limits.snapshot_timeout
            }
            Engine::Zab | Engine::Other(_) => {
                ensemble.limits.init_time().max(ensemble.limits.sync_time())
            }
        };
        (!self.healed).then_some(timeout * 2)
    }

    pub(crate) fn begin_transfer(&mut self, member: usize, link: LinkId) {
        let Some(state) = &mut self.machines[member].host else { return };
        let tree = &state.shared.0.borrow().tree;
        let slow_chunk_size =
            (SnapshotSender::expected_bytes(tree) / u64::from(SLOW_CHUNKS)) as usize;
        let (sender, backlog) = (Some(SnapshotSender::new(tree)), VecDeque::new());
        let transfer =
            OutgoingStateTransfer { sender, slow_chunk_size, unsent: VecDeque::new(), backlog };
        state.transfers.insert(link, transfer);
    }

    /// Sends the next chunk of a state transfer, or the next part of its backlog.
    pub(crate) fn send_transfer_chunk(&mut self, member: usize, link: LinkId) -> StepResult {
        let slow_time = self.slow_transfer_time();
        let size = self.options.ensemble.as_ref().map_or(0, |it| it.transfer_chunk_size);
        let Some(state) = &mut self.machines[member].host else { return Ok(()) };
        let Some(transfer) = state.transfers.get_mut(&link) else { return Ok(()) };
        if !transfer.unsent.is_empty() {
            return self.send_piece(member, link);
        }
        let Some(sender) = &mut transfer.sender else { return self.send_backlog(member, link) };
        let size = if slow_time.is_some() { transfer.slow_chunk_size } else { size };
        let chunk = sender.next_chunk(&state.shared.0.borrow().tree, size);
        match chunk {
            Some(bytes) => {
                // A chunk has whole znodes, so it may be much larger than was asked for.
                let pieces = slow_time.map_or(1, |_| bytes.len().div_ceil(size.max(1)));
                transfer.unsent = bytes
                    .chunks(bytes.len().div_ceil(pieces))
                    .map(|it| bytes.slice_ref(it))
                    .collect();
                self.send_piece(member, link)
            }
            None if sender.is_complete() => {
                transfer.sender = None;
                self.send_backlog(member, link)
            }
            None => {
                state.transfers.remove(&link);
                self.net.close_end(self.now, member, link, &mut self.rng);
                self.schedule_net_events();
                let reason = "the tree has been replaced while it was sent".to_owned();
                self.feed_member_input(member, Input::LinkDown { link, reason })?;
                self.schedule_follow_up_events(member);
                Ok(())
            }
        }
    }

    fn send_piece(&mut self, member: usize, link: LinkId) -> StepResult {
        let transfer = self.transfer_on(member, link);
        let Some(bytes) = transfer.and_then(|it| it.unsent.pop_front()) else { return Ok(()) };
        self.net.send(self.now, (member, link), bytes, &mut self.rng);
        // These bytes are not framed, so the engine's decoder would misread them.
        let piece =
            || MessageDescription::new("Snapshot data", "A part of the sender's whole tree.");
        self.net.flush_to_trace(self.now, &mut self.run.trace, &|_, _| vec![piece()]);
        self.schedule_net_events();
        self.continue_transfer(member, link)
    }

    /// Performs the outputs that have waited for the tree. A slow link takes those of two pauses.
    fn send_backlog(&mut self, member: usize, link: LinkId) -> StepResult {
        let span = self.slow_transfer_time().map(|time| time / SLOW_CHUNKS * 2);
        let transfers = self.machines[member].host.as_mut().map(|state| &mut state.transfers);
        let Some(mut transfer) = transfers.and_then(|it| it.remove(&link)) else { return Ok(()) };
        let until = span.zip(transfer.backlog.front()).map(|(span, (at, _))| *at + span);
        let is_due = |(at, _): &mut (Time, Output)| until.is_none_or(|until| *at <= until);
        while let Some((_, output)) = transfer.backlog.pop_front_if(is_due) {
            self.perform_peer_output(member, output)?;
            if let Some(next) = self.transfer_on(member, link) {
                next.backlog = transfer.backlog;
                return Ok(());
            }
        }
        match &mut self.machines[member].host {
            Some(state) if !transfer.backlog.is_empty() => {
                state.transfers.insert(link, transfer);
                self.continue_transfer(member, link)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Schedules the next step. In a slow transfer the host reports progress, as the server does.
    fn continue_transfer(&mut self, member: usize, link: LinkId) -> StepResult {
        let action = MemberAction::SendTransferChunk { link };
        let Some(time) = self.slow_transfer_time() else {
            let delay = self.draw_between(Duration::ZERO, Duration::from_millis(2));
            self.schedule_member_action(delay, member, action);
            return Ok(());
        };
        self.schedule_member_action(time / SLOW_CHUNKS, member, action);
        self.coverage.slow_transfer_steps += 1;
        let Some(state) = &mut self.machines[member].host else { return Ok(()) };
        let what = LinkEvent::Received(Bytes::new());
        state.link_events.push_back(MemberLinkEvent { member, link, what });
        self.handle_pending_link_events(member)
    }

    fn transfer_on(&mut self, member: usize, link: LinkId) -> Option<&mut OutgoingStateTransfer> {
        self.machines[member].host.as_mut()?.transfers.get_mut(&link)
    }
}

/// A slow transfer sends its tree in about this many pieces.
const SLOW_CHUNKS: u32 = 32;
