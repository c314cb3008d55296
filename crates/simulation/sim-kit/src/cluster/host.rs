//! The host's duties: performs an engine's outputs on the disk and the network.

use super::net::Packet;
use super::{Cluster, ClusterHarness, ClusterProtocol, quoted};
use base::{Lsn, Zxid};
use broadcast::{Input, ItemBytes, LinkId, Output, RequestTag, ServingRole};
use bytes::Bytes;
use replication::EngineMessage as _;

/// The state that [`Cluster`] keeps for each running member.
#[derive(Default)]
pub struct MemberHostState {
    /// The number of applied items that were reported to the engine.
    reported: usize,
    /// The link and the position of the snapshot that the member is waiting for.
    pub(super) fetching: Option<(LinkId, Zxid)>,
}

impl<P: ClusterProtocol> Cluster<P> {
    pub(super) fn perform_outputs(&mut self, id: u64, out: Vec<Output>) {
        for output in out {
            self.log_line(format!("{id} -> {}", format_output::<P>(&output)));
            self.transcript.record_engine_output::<P>(self.now, id, &output);
            self.perform_output(id, output);
        }
        self.release_durable_outputs(id);
        self.report_applied(id);
    }

    /// Reports newly applied items to the engine.
    fn report_applied(&mut self, id: u64) {
        let Some(member) = self.members.get_mut(&id) else { return };
        let mut out = Vec::new();
        for (at, item) in &member.state[member.host.reported..] {
            P::report_applied(&mut member.engine, self.now, *at, item, &mut out);
        }
        member.host.reported = member.state.len();
        if !out.is_empty() {
            self.perform_outputs(id, out);
        }
    }

    fn perform_output(&mut self, id: u64, output: Output) {
        let member = self.members.get_mut(&id).expect("the member is running");
        match output {
            Output::Persist { lsn, record } => {
                assert!(
                    member.host.fetching.is_none() || record.entries().next().is_none(),
                    "no entry may be logged while a snapshot is pending"
                );
                self.disks.entry(id).or_default().write(lsn, record);
            }
            Output::Close { link } => {
                // A snapshot that has arrived completely is still installed.
                if !self.disks.get(&id).is_some_and(|disk| disk.has_pending_snapshot(link)) {
                    member.host.fetching.take_if(|(on, _)| *on == link);
                }
                member.queue_output(output);
            }
            Output::HeartbeatDue { link } => {
                let message = self.session_report.clone();
                self.feed_input(id, Input::Heartbeat { link, message });
            }
            Output::Listen { .. } | Output::Unlisten { .. } => {}
            Output::Dial { link, addresses, .. } => self.dial(id, link, &addresses[0]),
            Output::FetchSnapshot { link, at, rest } => {
                assert!(rest.is_empty(), "a snapshot is a packet of its own");
                assert!(member.host.fetching.replace((link, at)).is_none(), "one state at a time");
            }
            other => member.queue_output(other),
        }
    }

    fn dial(&mut self, id: u64, link: LinkId, address: &str) {
        let to: u64 = address[1..address.len() - 2].parse().expect("an address of the cluster");
        let is_there = self.members.contains_key(&to) || self.fake_peers.contains(&to);
        let reached = is_there && self.net.can_dial(id, to);
        let conn = self.net.dial((id, link), reached.then_some(to));
        if reached && self.fake_peers.contains(&to) {
            self.send_greeting(conn, to);
        }
    }

    /// Delivers the next packet to one side of a connection. Returns whether that was possible.
    pub fn deliver_packet(&mut self, conn: u64, side: usize) -> bool {
        let Some(sides) = self.net.conns.get_mut(&conn) else { return false };
        let (node, link) = (sides[side].node, sides[side].link);
        if self.fake_peers.contains(&node) {
            return false; // the test reads these packets
        }
        let Some(member) = self.members.get_mut(&node) else { return false };
        let is_state = matches!(sides[side].queue.front(), Some(Packet::State(_)));
        let is_down = matches!(sides[side].queue.front(), Some(Packet::Down(_)));
        let fetches = member.host.fetching.is_some_and(|(on, _)| on == link);
        if member.paused || (fetches && !is_state && !is_down) {
            return false;
        }
        match sides[side].queue.pop_front().expect("a packet is waiting") {
            Packet::Up => {
                self.feed_input(node, Input::LinkUp { link, channel: replication::PEERS })
            }
            Packet::Bytes(bytes) => self.feed_input(node, Input::Received { link, bytes }),
            Packet::Down(reason) => {
                self.forget_closed_link(node, link);
                self.net.close_side(conn, side);
                self.feed_input(node, Input::LinkDown { link, reason: reason.to_owned() });
            }
            Packet::State(state) => {
                let Some((_, at)) = member.host.fetching.filter(|_| fetches) else {
                    return true; // the transfer was aborted
                };
                member.stream.retain(|output| !matches!(output, Output::Deliver { .. }));
                let last = state.last().map_or(Zxid::ZERO, |(at, _)| *at);
                assert!(last >= at, "a state named {at} ends at {last}");
                self.disks
                    .get_mut(&node)
                    .expect("the member is running")
                    .store_snapshot(state, link, at);
                self.feed_input(node, Input::SnapshotReceived { link });
            }
        }
        true
    }

    /// Forgets a closed link and aborts its snapshot transfer, unless the snapshot is complete.
    fn forget_closed_link(&mut self, id: u64, link: LinkId) {
        let member = self.members.get_mut(&id).expect("the member is running");
        member.links.remove(&link);
        let is_stored = self.disks[&id].has_pending_snapshot(link);
        member.host.fetching.take_if(|(on, _)| *on == link && !is_stored);
    }

    /// Makes the next records durable.
    pub fn sync_disk(&mut self, id: u64, count: usize) {
        let result =
            self.disks.get_mut(&id).expect("the member has a disk").sync(count, P::GROWING);
        let state = self.disks[&id].state.clone();
        let Some(member) = self.members.get_mut(&id) else { return };
        if let Some(upto) = result.upto {
            self.transcript.record_sync(self.now, id, upto);
            member.durable = upto;
            self.release_durable_outputs(id);
            self.feed_input(id, Input::Durable { upto });
        }
        for (link, at) in result.installed {
            let member = self.members.get_mut(&id).expect("the member is running");
            member.state.clone_from(&state);
            member.host.reported = 0;
            member.host.fetching = None;
            self.installed += 1;
            self.transcript.record_install(self.now, id, at);
            let rest = ItemBytes::new();
            self.feed_input(id, Input::SnapshotInstalled { link, at, rest });
        }
    }

    /// Performs the outputs that no longer wait for a record to become durable.
    fn release_durable_outputs(&mut self, id: u64) {
        let Some(member) = self.members.get_mut(&id) else { return };
        let mut open = member.take_ready_outputs();
        // Perform deliveries first, because an outgoing snapshot must contain the delivered
        // entries.
        open.sort_by_key(|output| !matches!(output, Output::Deliver { .. } | Output::View(_)));
        for output in open {
            self.perform_released_output(id, output);
        }
    }

    fn perform_released_output(&mut self, id: u64, output: Output) {
        match output {
            Output::Send { link, frame, .. } => {
                self.check_sent(id, link, &frame);
                self.send_packet(id, link, Packet::Bytes(frame));
            }
            Output::SendSnapshot { link } => {
                let state = self.members[&id].state.clone();
                self.send_packet(id, link, Packet::State(state));
            }
            Output::Close { link } => {
                if let Some((conn, side)) = self.net.find_connection(id, link) {
                    self.net.close_side(conn, side);
                }
            }
            Output::Deliver { at, context: tag, item, .. } => self.deliver_item(id, at, tag, item),
            Output::View(role) => self.set_view(id, role),
            Output::Answered { message } => self.node_mut(id).messages.push(message),
            other => unreachable!("{other:?} has no gate"),
        }
    }

    /// Checks the claims of a frame against its sender's disk.
    fn check_sent(&mut self, id: u64, link: LinkId, frame: &Bytes) {
        let found = self.net.find_connection(id, link);
        let peer = found.map(|(conn, side)| self.net.conns[&conn][1 - side].node);
        self.with_checker(|cluster, checker| {
            for message in P::Message::decode_all(frame) {
                P::check_sent(cluster, checker, (id, peer), &message);
            }
        });
    }

    pub(super) fn send_packet(&mut self, id: u64, link: LinkId, what: Packet) {
        let Some((conn, side)) = self.net.find_connection(id, link) else { return };
        let way = (id, self.net.conns[&conn][1 - side].node);
        match &what {
            Packet::Bytes(bytes) => self.transcript.record_sent::<P>(self.now, way, bytes),
            Packet::State(state) => self.transcript.record_state_sent(self.now, way, state.len()),
            Packet::Up | Packet::Down(_) => {}
        }
        self.net.send(conn, side, what);
    }

    fn deliver_item(&mut self, id: u64, at: Zxid, tag: Option<RequestTag>, item: ItemBytes) {
        if self.node_mut(id).apply(at, tag, &item) {
            self.transcript.record_delivery(self.now, id, at, &quoted(&item));
            self.check_applied_order(id);
        }
    }

    fn set_view(&mut self, id: u64, role: ServingRole) {
        let member = self.node_mut(id);
        member.view = role;
        if let ServingRole::Primary { last } = role {
            let applied = member.state.last().map_or(Zxid::ZERO, |(at, _)| *at);
            assert_eq!(applied, last, "a primary has applied all of its log");
            member.next = last;
        }
    }

    /// Makes a member take a snapshot of its own state.
    pub fn checkpoint(&mut self, id: u64) {
        let Some(member) = self.members.get(&id).filter(|m| m.host.fetching.is_none()) else {
            return;
        };
        let at = self.disks.get_mut(&id).expect("the member is running").checkpoint(&member.state);
        self.feed_input(id, Input::Checkpointed { at });
        if !self.disks[&id].syncs_suspended {
            self.sync_disk(id, usize::MAX);
        }
    }
}

fn format_output<P: ClusterProtocol>(output: &Output) -> String {
    let mut text = match output {
        Output::Send { link, frame, after } => {
            return format!("Send {link:?} after {after:?} {}", P::format_frames(frame));
        }
        Output::Persist { lsn: Lsn(lsn), record } => format!("Persist {lsn} {record:?}"),
        other => format!("{other:?}"),
    };
    text.truncate(text.floor_char_boundary(120));
    text
}
