//! The host's duties: it transfers snapshots, fsyncs the disk, and executes each output once the
//! record that the output waits for is durable.

use super::{Cluster, ClusterHarness, decode};
use broadcast::{Input, ItemBytes, LinkId, Output, RequestTag, ServingRole};

impl Cluster {
    /// Holds back a member's outgoing snapshots, and all later outputs on their links.
    pub(in crate::tests) fn hold_states(&mut self, id: u64) {
        self.node_mut(id).holds_snapshots = true;
    }

    pub(in crate::tests) fn release_states(&mut self, id: u64) {
        self.node_mut(id).holds_snapshots = false;
        self.pump(id);
        self.run_until_idle();
    }

    /// Executes the outputs that no longer wait for a record to become durable.
    pub(super) fn pump(&mut self, id: u64) {
        let Some(member) = self.members.get_mut(&id) else { return };
        for output in member.take_ready_outputs() {
            match output {
                Output::Send { link, frame, .. } => self.send_frame((id, link), &frame),
                Output::SendSnapshot { link } => self.send_state(id, link),
                Output::Close { link } => self.close((id, link)),
                Output::Deliver { at, context: tag, item, .. } => self.deliver(id, at, tag, item),
                Output::View(role) => self.set_view(id, role),
                other => unreachable!("{other:?} has no gate"),
            }
        }
    }

    fn deliver(&mut self, id: u64, at: base::Zxid, tag: Option<RequestTag>, item: ItemBytes) {
        self.transcript.lines.record_delivery(self.now, id, at, &decode::text(&item));
        if self.node_mut(id).apply(at, tag, &item) {
            self.applied(id);
        }
    }

    fn set_view(&mut self, id: u64, role: ServingRole) {
        let member = self.members.get_mut(&id).expect("the member is running");
        member.view = role;
        match role {
            ServingRole::Primary { last } => {
                member.next = last;
                self.applied(id);
            }
            ServingRole::Replica { .. } => self.applied(id),
            ServingRole::WithoutQuorum | ServingRole::Silent => {}
        }
    }

    /// Sends the applied state as a snapshot: its size, then each entry.
    fn send_state(&mut self, id: u64, link: LinkId) {
        let mut body = Vec::new();
        for (at, item) in &self.members[&id].state {
            body.extend_from_slice(&at.0.to_be_bytes());
            body.extend_from_slice(&(item.len() as u64).to_be_bytes());
            body.extend_from_slice(item);
        }
        let mut bytes = (body.len() as u64).to_be_bytes().to_vec();
        bytes.extend_from_slice(&body);
        self.transcript.state_sent(self.now, id, self.members[&id].state.len());
        self.transmit((id, link), bytes.into());
    }

    /// Receives more bytes of a snapshot.
    pub(super) fn fetched(&mut self, id: u64, more: &[u8]) {
        let member = self.members.get_mut(&id).expect("the member is running");
        let Some(snapshot) = &mut member.host.fetching else { return };
        snapshot.bytes.extend_from_slice(more);
        let Some(size) = snapshot.bytes.first_chunk().map(|size| u64::from_be_bytes(*size)) else {
            return;
        };
        let end = 8 + size as usize;
        if snapshot.bytes.len() < end {
            return;
        }
        let snapshot = member.host.fetching.take().expect("a snapshot is being received");
        let (mut body, rest) = (&snapshot.bytes[8..end], &snapshot.bytes[end..]);
        let mut state = Vec::new();
        while let Some((at, more)) = body.split_first_chunk() {
            let (len, more) = more.split_first_chunk().expect("a whole entry");
            let (text, more) = more.split_at(u64::from_be_bytes(*len) as usize);
            state.push((base::Zxid(i64::from_be_bytes(*at)), ItemBytes::copy_from_slice(text)));
            body = more;
        }
        let link = snapshot.link;
        self.events.push_back((id, Input::SnapshotReceived { link }));
        let rest = ItemBytes::copy_from_slice(rest);
        self.disks.entry(id).or_default().store(state, (link, snapshot.at), rest);
    }

    /// Makes the next records of a member's disk durable.
    pub(super) fn flush(&mut self, id: u64, count: usize) {
        let disk = self.disks.entry(id).or_default();
        let (durable, facts) = disk.flush(count);
        let Some(member) = self.members.get_mut(&id) else { return };
        if let Some(upto) = durable {
            member.durable = upto;
            self.transcript.lines.record_sync(self.now, id, upto);
            self.events.push_back((id, Input::Durable { upto }));
        }
        for fact in facts {
            match &fact {
                Input::SnapshotInstalled { .. } | Input::ResetDone { .. } => {
                    member.state.clone_from(&disk.entries);
                    member.engine.state_replaced(disk.shown());
                }
                _ => {}
            }
            self.transcript.fact(self.now, id, &fact);
            self.events.push_back((id, fact));
        }
        self.pump(id);
    }
}
