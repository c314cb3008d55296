//! A member's work besides serving clients: exchanging messages with its peers, sending state
//! transfers and reading its own disk.

use crate::events::{Action, Event, Step, World};
use crate::server::Host;
use base::Zxid;
use broadcast::LinkId;
use node::{Input, Output, Recorder, SnapshotSender};
use sim_kit::checker::Violation;
use sim_kit::net::{self, LinkEvent, LinkNotice};
use std::time::Duration;
use trace::view::MessageView;
use trace::{Ensemble, Event as Happened, SyncMethod};

/// A state transfer in progress on a link, and the outputs for that link that must wait until the
/// transfer ends.
pub(crate) struct StateTransfer {
    sender: SnapshotSender,
    behind: Vec<Output>,
}

/// A disk read that the member requested.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Read {
    State { at: Zxid },
    Log { link: LinkId, from: Zxid },
}

impl World {
    /// Moves the network's pending events into the event queue.
    pub(crate) fn plan_net(&mut self) {
        let decode = |channel, frame: &_| self.options.decode(channel, frame);
        self.net.record(self.now, &mut self.run.trace, &decode);
        for (delay, event) in std::mem::take(&mut self.net.due) {
            self.schedule(delay, Event::Net(event));
        }
    }

    pub(crate) fn handle_net_event(&mut self, event: net::Event) -> Step {
        let news = self.net.take(self.now, event, &mut self.rng);
        self.plan_net();
        let Some(news) = news else { return Ok(()) };
        let (member, overlap) = (news.member, self.options.overlap);
        let Some(host) = &mut self.sites[member].host else { return Ok(()) };
        host.news.push_back(news);
        if host.committing && !overlap {
            return Ok(()); // handled in the cycle after the commit
        }
        self.deliver_link_events(member)?;
        self.schedule_next(member);
        Ok(())
    }

    /// Delivers the pending link events to the member.
    pub(crate) fn deliver_link_events(&mut self, member: usize) -> Step {
        while let Some(host) = &mut self.sites[member].host
            && let Some(LinkNotice { link, what, .. }) = host.news.pop_front()
        {
            let wall = self.wall(member);
            let input = match what {
                LinkEvent::Received(bytes) => {
                    self.note("heard", member as u64, link.0, &bytes);
                    Input::Received { link, bytes, wall }
                }
                LinkEvent::Up { channel, peer, .. } => {
                    self.note("up", member as u64, peer as u64, &[]);
                    Input::LinkUp { link, channel }
                }
                LinkEvent::Down { reason, .. } => {
                    self.note("down", member as u64, link.0, &[]);
                    if let Some(host) = &mut self.sites[member].host {
                        host.sources.remove(&link);
                    }
                    Input::LinkDown { link, reason: reason.to_owned() }
                }
            };
            self.handle(member, input)?;
            // With small limits, every other state transfer finds no memory for two trees.
            if let Some(host) = &mut self.sites[member].host
                && self.options.greedy.is_some()
                && host.member.fetches_on().is_some_and(|link| link.0.is_multiple_of(2))
            {
                self.reached.discarded_trees += u64::from(host.member.discard_tree());
            }
        }
        Ok(())
    }

    /// Performs an output that concerns other members, or reads the disk.
    pub(crate) fn perform_peer_output(&mut self, member: usize, output: Output) -> Step {
        if matches!(output, Output::Dial { .. }) {
            self.open_firewall_to_leader(member);
        }
        let (now, rng) = (self.now, &mut self.rng);
        let site = &mut self.sites[member];
        let Some(host) = &mut site.host else { return Ok(()) };
        match output {
            Output::Send { link, .. } | Output::Close { link } | Output::SendSnapshot { link }
                if host.sources.contains_key(&link) =>
            {
                host.sources.entry(link).and_modify(|source| source.behind.push(output));
            }
            Output::Send { link, frame } => self.net.send(now, (member, link), frame, rng),
            Output::Close { link } => self.net.finish(now, member, link, rng),
            Output::SendSnapshot { link } => {
                let sender = SnapshotSender::new(&host.shared.0.borrow().tree);
                let source = StateTransfer { sender, behind: Vec::new() };
                host.sources.insert(link, source);
                self.schedule_act(Duration::from_micros(10), member, Action::Piece { link });
            }
            Output::Dial { link, channel, addresses } => {
                let is_open = |host: &String| addresses.iter().any(|it| it.starts_with(host));
                let is_blocked = now < site.cannot_dial_until
                    && !channel.carries_datagrams()
                    && !site.can_dial.as_ref().is_some_and(is_open);
                let addresses = if is_blocked { [].into() } else { addresses };
                self.net.dial(now, (member, link), channel, addresses, rng);
            }
            Output::Listen { channel, addresses } => self.net.listen(member, channel, &addresses),
            Output::Unlisten { channel } => self.net.unlisten(member, Some(channel)),
            Output::Reload { at } => {
                host.reads.push_back(Read::State { at });
                self.read_soon(member);
            }
            Output::ReadLog { link, from } => {
                host.reads.push_back(Read::Log { link, from });
                self.read_soon(member);
            }
            // The member cannot write its in-memory state to disk. An operator repairs the disk and
            // restarts the member.
            Output::Fatal { .. } if host.snapshot_failed => {
                self.reached.ended += 1;
                self.crash(member, true);
            }
            // The server restarts itself.
            Output::Fatal { .. } if host.member.lacks_tree() => self.crash(member, false),
            Output::Fatal { reason } => {
                let what = format!("member {} exited unexpectedly: {reason}", site.node.0);
                return Err(Violation::new("member.ended", what));
            }
            // Journal outputs reach this point only after the disk has failed.
            Output::Append { .. }
            | Output::Truncate { .. }
            | Output::Register { .. }
            | Output::Text { .. }
            | Output::Slot { .. }
            | Output::Cut { .. }
            | Output::Base { .. }
            | Output::Announced { .. }
            | Output::Roll
            | Output::BeginInstall { .. }
            | Output::Install { .. }
            | Output::TakeSnapshot
            | Output::Event(_) => {}
        }
        self.plan_net();
        Ok(())
    }

    fn read_soon(&mut self, member: usize) {
        let delay = self.around(Duration::from_millis(3));
        self.schedule_act(delay, member, Action::Read);
    }

    /// Sends the next chunk of a state transfer.
    pub(crate) fn send_piece(&mut self, member: usize, link: LinkId) -> Step {
        let size = self.options.ensemble.as_ref().map_or(0, |ensemble| ensemble.piece);
        let Some(Host { sources, shared, .. }) = &mut self.sites[member].host else {
            return Ok(());
        };
        let Some(source) = sources.get_mut(&link) else { return Ok(()) };
        let piece = source.sender.next_chunk(&shared.0.borrow().tree, size);
        let gone = if piece.is_none() { sources.remove(&link) } else { None };
        if let Some(bytes) = piece {
            self.net.send(self.now, (member, link), bytes, &mut self.rng);
            // These bytes are not framed, so the engine's decoder would misread them.
            let piece = || MessageView::new("Snapshot data", "A part of the sender's whole tree.");
            self.net.record(self.now, &mut self.run.trace, &|_, _| vec![piece()]);
            self.plan_net();
            let delay = self.between(Duration::ZERO, Duration::from_millis(2));
            self.schedule_act(delay, member, Action::Piece { link });
            return Ok(());
        }
        let Some(StateTransfer { sender, behind }) = gone else { return Ok(()) };
        if !sender.is_complete() {
            self.net.finish(self.now, member, link, &mut self.rng);
            self.plan_net();
            let reason = "the tree has been replaced while it was sent".to_owned();
            self.handle(member, Input::LinkDown { link, reason })?;
            self.schedule_next(member);
            return Ok(());
        }
        behind.into_iter().try_for_each(|output| self.perform_peer_output(member, output))
    }

    /// Performs the next disk read that the member requested. The state is reloaded only once all
    /// earlier entries are durable.
    pub(crate) fn read_disk(&mut self, member: usize) -> Step {
        let recent = self.options.recent();
        let site = &mut self.sites[member];
        let Some(host) = &mut site.host else { return Ok(()) };
        let dirty = host.committing || host.journal.as_ref().is_some_and(Recorder::is_dirty);
        let Some(read) = host.reads.pop_front() else { return Ok(()) };
        let options = self.options.recovery();
        let input = match read {
            Read::State { .. } if dirty => {
                host.reads.push_front(read);
                self.schedule_act(Duration::from_millis(1), member, Action::Read);
                return Ok(());
            }
            Read::State { at } => {
                self.reached.reloads += 1;
                let tree = tree::Config { digest: true, owners: site.keeper_config.owners };
                match node::reload(&site.disk, &site.dirs, options, tree, at, recent) {
                    Ok((tree, recent)) => {
                        site.uncut = None;
                        Input::Reloaded { tree: Box::new(tree), recent }
                    }
                    Err(error) => Input::ReloadFailed { reason: error.to_string() },
                }
            }
            Read::Log { link, from } => {
                let entries = node::read_log(&site.disk, &site.dirs, options, from, 0.0, recent);
                self.reached.log_reads += u64::from(!entries.is_empty());
                Input::LogRead { link, entries }
            }
        };
        self.handle(member, input)?;
        self.schedule_next(member);
        Ok(())
    }

    /// Counts an event of the member, and adds it to the trace.
    pub(crate) fn record_event(&mut self, member: usize, event: &Happened) -> Step {
        self.run
            .trace
            .record(self.now, || sim_kit::Event::Protocol { member, event: event.clone() });
        if let Happened::SessionRefused { session } = event {
            self.note_refusal(member, session.0);
        }
        let Happened::Ensemble(event) = event else { return Ok(()) };
        match event {
            Ensemble::ElectionDecided { .. } => self.reached.elections += 1,
            Ensemble::LearnerSynced { method, .. } => {
                let count = match method {
                    SyncMethod::Diff => &mut self.reached.diffs,
                    SyncMethod::Trunc => &mut self.reached.truncs,
                    SyncMethod::Snap => &mut self.reached.snaps,
                };
                *count += 1;
            }
            Ensemble::Joined { .. } => self.reached.joined += 1,
            Ensemble::Established { epoch, .. } if self.sites[member].slots.is_some() => {
                self.reached.leaders += 1;
                let site = &self.sites[member];
                let term = match self.options.votes() {
                    true => protocol_sim::engines::ballot(epoch.cast_unsigned(), site.node.0)
                        .cast_signed(),
                    false => *epoch,
                };
                return self.ledger.leads_in(term, site.tip);
            }
            // A leader that transfers leadership immediately is never seen serving clients. Count
            // it as an established leader anyway.
            Ensemble::Established { epoch, .. } if !self.ledger.is_begun(epoch << 32) => {
                self.reached.leaders += 1;
                self.led_since = self.now;
                return self.ledger.begin_epoch(epoch << 32, self.sites[member].tip);
            }
            Ensemble::ConfigurationChanged { version } => {
                return self.check_configuration(member, *version);
            }
            Ensemble::ElectionStarted { .. }
            | Ensemble::VoteChanged { .. }
            | Ensemble::ElectionStalled { .. }
            | Ensemble::EpochProposed { .. }
            | Ensemble::EpochAgreed { .. }
            | Ensemble::EpochPromised { .. }
            | Ensemble::Established { .. }
            | Ensemble::LearnerJoined { .. }
            | Ensemble::LearnerLost { .. }
            | Ensemble::VoterChangedMind { .. }
            | Ensemble::SteppedDown { .. }
            | Ensemble::LeaderLost { .. }
            | Ensemble::LinkRefused { .. }
            | Ensemble::ListenFailed { .. }
            | Ensemble::Notice(_)
            | Ensemble::MemberMoved { .. }
            | Ensemble::MemberNotMoved { .. } => {}
        }
        Ok(())
    }
}
