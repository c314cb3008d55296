//! The actions and queries that tests use, and the check that each sent packet matches the sender's
//! disk.

use super::{Cluster, ClusterHarness, membership, text_item};
use crate::config::{ACCEPTED_EPOCH, CURRENT_EPOCH};
use base::Zxid;
use broadcast::{
    BootstrapPolicy, Input, ItemBytes, LinkId, PortId, Proposal, RequestTag, ServingRole,
    UndeliveredOutcome,
};
use jute::Encode;
use trace::{EnsembleEvent as Event, SyncMethod};
use wire::quorum::PeerState;
use wire::quorum::{Packet, PacketKind};
use wire::{Txn, TxnHeader, TxnRecord};

impl Cluster {
    /// The established leader of the highest epoch.
    pub(in crate::tests) fn leader(&self) -> Option<u64> {
        self.leaders().into_iter().max_by_key(|id| self.marks(*id).current_epoch)
    }

    /// All members that consider themselves established leaders.
    pub(in crate::tests) fn leaders(&self) -> Vec<u64> {
        let leads = |id: &u64| {
            let status = self.status(*id);
            status.role == PeerState::Leading && status.serving
        };
        self.members.keys().copied().filter(leads).collect()
    }

    /// Waits for a leader that all running members serve under.
    pub(in crate::tests) fn elect(&mut self) -> u64 {
        self.run_until("all members serve under one leader", |cluster| {
            let leader = cluster.leader();
            leader.is_some() && cluster.members.keys().all(|id| cluster.follows(*id, leader))
        });
        self.leader().expect("there is a leader")
    }

    /// Starts these members, and then waits as [`Cluster::wait_for_agreed_primary`] does.
    pub(in crate::tests) fn start_and_elect(&mut self, ids: &[u64]) -> u64 {
        ids.iter().for_each(|id| self.restart(*id));
        self.elect()
    }

    /// Waits until these members have elected a leader among themselves and all serve clients.
    pub(in crate::tests) fn elect_among(&mut self, ids: &[u64]) -> u64 {
        self.run_until("they serve under one of them", |cluster| {
            let leader = cluster.leader().filter(|leader| ids.contains(leader));
            leader.is_some() && ids.iter().all(|id| cluster.follows(*id, leader))
        });
        self.leader().expect("there is a leader")
    }

    /// Whether a member serves under that leader.
    pub(in crate::tests) fn follows(&self, id: u64, leader: Option<u64>) -> bool {
        let status = self.status(id);
        status.serving && status.leader.map(|node| node.0) == leader
    }

    pub(in crate::tests) fn runs(&self, id: u64) -> bool {
        self.members.contains_key(&id)
    }

    /// Proposes an item at the given zxid.
    pub(in crate::tests) fn propose_at(
        &mut self,
        id: u64,
        at: Zxid,
        item: ItemBytes,
    ) -> RequestTag {
        let tag = self.new_context();
        self.input(id, Input::Proposed(vec![Proposal { context: tag, at, item }]));
        tag
    }

    /// Passes an input to a member, and runs all steps that follow.
    pub(in crate::tests) fn input(&mut self, id: u64, input: Input) {
        self.feed_input(id, input);
        self.run_until_idle();
    }

    /// Reports the oracle's decision on whether one of two voters may continue alone.
    pub(in crate::tests) fn oracle_says(&mut self, id: u64, may_go_on: bool) {
        let mut out = Vec::new();
        let now = self.now;
        self.node_mut(id).engine.set_oracle_decision(now, may_go_on, &mut out);
        self.perform(id, out);
        self.run_until_idle();
    }

    /// Sets when a running member founds an ensemble.
    pub(in crate::tests) fn set_bootstrap(&mut self, id: u64, bootstrap: BootstrapPolicy) {
        let (now, mut out) = (self.now, Vec::new());
        self.node_mut(id).engine.set_bootstrap(now, bootstrap, &mut out);
        self.perform(id, out);
    }

    /// Whether a member's disk says that its ensemble is provisional.
    pub(in crate::tests) fn is_provisional(&self, id: u64) -> bool {
        self.disks[&id].ensemble_state().contains("provisional=")
    }

    /// The running members that serve clients.
    pub(in crate::tests) fn serving(&self) -> Vec<u64> {
        self.members.keys().copied().filter(|id| self.status(*id).serving).collect()
    }

    /// Forgets what members have applied, because an operator has chosen another history.
    pub(in crate::tests) fn forget_order(&mut self) {
        self.order.clear();
    }

    /// Makes the test answer the member's requests to read its log.
    pub(in crate::tests) fn answer_log_by_hand(&mut self, id: u64) {
        self.node_mut(id).host.log_by_hand = true;
    }

    /// The forwarded requests, responses and heartbeats that the member's service has received.
    pub(in crate::tests) fn messages(&self, id: u64) -> Vec<ItemBytes> {
        self.members[&id].messages.clone()
    }

    /// The link of the last forwarded request.
    pub(in crate::tests) fn forwarder(&self, id: u64) -> LinkId {
        self.members[&id].forwarder.expect("a request was forwarded")
    }

    /// The link for which the member has requested to read its log.
    pub(in crate::tests) fn asked_for_log(&self, id: u64) -> LinkId {
        self.members[&id].host.asked_for_log.expect("the member has requested its log")
    }

    /// Proposes a reconfiguration, whose version is its zxid.
    pub(in crate::tests) fn reconfigure(&mut self, id: u64, text: &str) -> RequestTag {
        let at = self.members[&id].next.next();
        let text = membership(text).with_version(at.0).to_string();
        let txn = Txn::SetData {
            path: "/zookeeper/config".into(),
            data: Some(text.as_bytes()),
            version: -1,
            reconfig: true,
        };
        let op = txn.op().number();
        let header = TxnHeader { client_id: 1, cxid: 1, zxid: at.0, time: 0, op };
        let mut bytes = Vec::new();
        TxnRecord { header, txn, digest: None }.encode(&mut bytes);
        let tag = self.submit_items(id, vec![bytes.into()])[0];
        self.run_until_idle();
        tag
    }

    /// The identity on a member's disk.
    pub(in crate::tests) fn identity(&self, id: u64) -> i64 {
        self.disks[&id].register(crate::ENSEMBLE_ID)
    }

    /// Writes the identity of a member that is down.
    pub(in crate::tests) fn set_identity(&mut self, id: u64, value: i64) {
        self.disks.entry(id).or_default().registers.insert(crate::ENSEMBLE_ID, value);
    }

    /// Writes the ensemble state of a member that is down.
    pub(in crate::tests) fn set_ensemble_state(
        &mut self,
        id: u64,
        state: &crate::StoredEnsembleState,
    ) {
        self.disks.entry(id).or_default().texts.insert(crate::ENSEMBLE_STATE, state.to_string());
    }

    /// Writes the current epoch of a member that is down.
    pub(in crate::tests) fn set_current_epoch(&mut self, id: u64, epoch: i64) {
        self.disks.entry(id).or_default().registers.insert(crate::CURRENT_EPOCH, epoch);
    }

    /// Copies another member's history to a member that is down, as a snapshot transfer would.
    pub(in crate::tests) fn copy_history(&mut self, from: u64, to: u64) {
        let (entries, last) = (self.disks[&from].entries.clone(), self.disks[&from].last());
        let disk = self.disks.entry(to).or_default();
        (disk.entries, disk.base) = (entries, last);
    }

    /// Whether the member listens on this channel's port.
    pub(in crate::tests) fn listens(&self, id: u64, port_id: PortId) -> bool {
        self.members[&id].host.listening.contains(&port_id)
    }

    /// Whether the member's disk has a configuration that is not known to be decided.
    pub(in crate::tests) fn knows_next(&self, id: u64) -> bool {
        self.disks[&id].last_seen().is_some()
    }

    /// The zxid that a read must wait for; `None` while the read is unanswered.
    pub(in crate::tests) fn read_at(&self, id: u64, read: RequestTag) -> Option<Zxid> {
        self.members[&id].ready.get(&read).copied()
    }

    pub(in crate::tests) fn outcome(&self, id: u64, of: RequestTag) -> Option<UndeliveredOutcome> {
        let member = &self.members[&id];
        member.outcomes.get(&of).copied().flatten().or(member.refused.get(&of).copied())
    }

    pub(in crate::tests) fn view(&self, id: u64) -> ServingRole {
        self.members[&id].view
    }

    /// The durable entries, as text.
    pub(in crate::tests) fn on_disk(&self, id: u64) -> Vec<String> {
        texts(&self.disks[&id].entries)
    }

    /// The entries of which the member has kept a copy before it dropped them, as text.
    pub(in crate::tests) fn dropped(&self, id: u64) -> Vec<String> {
        texts(&self.disks[&id].dropped)
    }

    /// The epochs on the disk: promised and installed.
    pub(in crate::tests) fn epochs(&self, id: u64) -> (i64, i64) {
        let disk = &self.disks[&id];
        (disk.register(ACCEPTED_EPOCH), disk.register(CURRENT_EPOCH))
    }

    /// Purges the log up to this zxid, so that the disk starts with a snapshot at that zxid.
    pub(in crate::tests) fn purge(&mut self, id: u64, upto: i64) {
        self.disks.entry(id).or_default().purge(Zxid(upto));
    }

    /// Takes a snapshot of all durable entries, so that the next start replays nothing.
    pub(in crate::tests) fn take_snapshot(&mut self, id: u64) {
        let disk = self.disks.entry(id).or_default();
        disk.snapshot = disk.last();
    }

    /// Writes epochs and entries to the disk of a member that is down.
    pub(in crate::tests) fn prepare_disk(
        &mut self,
        id: u64,
        epochs: (i64, i64),
        entries: &[(i64, &str)],
    ) {
        assert!(!self.runs(id), "the member must be down");
        let disk = self.disks.entry(id).or_default();
        disk.registers.insert(ACCEPTED_EPOCH, epochs.0);
        disk.registers.insert(CURRENT_EPOCH, epochs.1);
        disk.entries = entries.iter().map(|(at, text)| (Zxid(*at), text_item(text))).collect();
    }

    pub(in crate::tests) fn events(&self, id: u64) -> &[Event] {
        &self.members[&id].events
    }

    /// The number of the member's events whose text begins with `what`.
    pub(in crate::tests) fn count(&self, id: u64, what: &str) -> usize {
        let events = self.events(id).iter().map(|event| trace::Event::Ensemble(event.clone()));
        events.filter(|event| event.to_string().starts_with(what)).count()
    }

    /// The version of the configuration on a member's disk.
    pub(in crate::tests) fn version(&self, id: u64) -> i64 {
        self.disks[&id].committed(&self.setup.membership).version()
    }

    /// The method by which a leader last synchronized a learner.
    pub(in crate::tests) fn method(&self, leader: u64, of: u64) -> Option<SyncMethod> {
        self.events(leader).iter().rev().find_map(|event| match event {
            Event::LearnerSynced { learner, method, .. } if learner.0 == of => Some(*method),
            _ => None,
        })
    }

    /// Why a leader lost learners.
    pub(in crate::tests) fn lost(&self, leader: u64) -> Vec<String> {
        let reasons = self.events(leader).iter().filter_map(|event| match event {
            Event::LearnerLost { learner, reason } => Some(format!("{}: {reason}", learner.0)),
            _ => None,
        });
        reasons.collect()
    }

    /// The reasons for which the member closed links or left its leader.
    pub(in crate::tests) fn refusals(&self, id: u64) -> Vec<String> {
        let reasons = self.events(id).iter().filter_map(|event| match event {
            Event::LinkRefused { reason, .. } | Event::LeaderLost { reason, .. } => {
                Some(reason.clone())
            }
            _ => None,
        });
        reasons.collect()
    }

    pub(in crate::tests) fn fatal(&self, id: u64) -> Option<&str> {
        self.members[&id].fatal.as_deref()
    }

    /// Checks that everything a packet promises or acknowledges is on its sender's disk.
    pub(super) fn check_claim(&self, from: u64, piece: &[u8]) {
        if !self.members.contains_key(&from) {
            return; // a fake peer has no disk
        }
        let Ok(packet) = Packet::decode(piece) else { return };
        let disk = &self.disks[&from];
        let at = Zxid(packet.zxid);
        let epoch = i64::from(at.epoch());
        match packet.kind() {
            Some(PacketKind::LeaderInfo) => {
                assert!(disk.register(ACCEPTED_EPOCH) >= epoch, "{from} leads unpromised");
            }
            Some(PacketKind::AckEpoch) => {
                assert!(disk.last() >= at || at.counter() == 0, "{from} has no {at}");
            }
            Some(PacketKind::Ack) if at.counter() == 0 => {
                assert!(disk.register(CURRENT_EPOCH) >= epoch, "{from} did not install {epoch}");
            }
            Some(PacketKind::Ack) => {
                assert!(disk.last() >= at, "{from} acknowledged {at} before it was durable");
            }
            Some(_) | None => {}
        }
    }
}

fn texts(entries: &[(Zxid, ItemBytes)]) -> Vec<String> {
    entries.iter().map(|(_, item)| String::from_utf8_lossy(item).into_owned()).collect()
}
