//! Anti-entropy with peers: finds the buckets that differ, then finds the owners that differ within
//! those buckets, and then exchanges those owners' records.
//!
//! The exchange is push-pull, so it is enough if one of the two agents can connect to the other.
//! The owners take turns in sending their records, so an owner with many records delays the other
//! owners by at most one message.

use super::Replica;
use crate::catalogue::{OwnerTable, RecordChange, bucket_index};
use crate::contract::Output;
use crate::message::{
    self, AntiEntropyRequest, AntiEntropyResponse, OwnerDelta, OwnerDigest, PurgedOwner,
};
use base::{Rng, Time};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use swim::CallId;

/// The anti-entropy rounds that this agent has started.
#[derive(Clone, Debug)]
pub(super) struct AntiEntropyState {
    /// Peers whose last hash differed from ours.
    peers: BTreeMap<Arc<str>, PeerSyncSchedule>,
    running: BTreeMap<CallId, AntiEntropyRound>,
    /// A leaky bucket for the rounds with all peers: each moves this time one settle time further
    /// into the future. While records keep changing, the hash of every peer differs from ours. With
    /// only a schedule per peer, the rounds would grow with the square of the cluster size.
    drained_at: Time,
    calls: u64,
    rng: Rng,
}

#[derive(Clone, Copy, Debug)]
struct PeerSyncSchedule {
    /// When the peer's hash began to differ from ours, or when all buckets were last compared.
    since: Time,
    /// The earliest time for the next round.
    next: Time,
    /// Consecutive rounds that changed nothing.
    idle_rounds: u32,
    /// Whether the peer has returned from an absence, and no round with it has started since.
    has_returned: bool,
}

/// One anti-entropy round, which takes several requests.
#[derive(Clone, Debug, Default)]
struct AntiEntropyRound {
    peer: Arc<str>,
    /// Owners for which the peer has newer records, each with the peer's generation and version.
    to_pull: VecDeque<(Arc<str>, (u64, u64))>,
    /// Owners for which the peer lacks records. Each entry says how much of that owner's state the
    /// peer already has.
    to_push: VecDeque<(Arc<str>, PeerOwnerVersion)>,
    /// Owners that the peer should purge.
    to_purge: Vec<(Arc<str>, u64)>,
    /// The entries of `wants` that the request in flight asks for.
    asked: Vec<(Arc<str>, (u64, u64))>,
    /// Whether the round has changed either side.
    has_changed: bool,
    /// Whether the peer has listed all buckets that differ.
    is_whole: bool,
    /// Whether the peer had its cluster's catalog when it listed those buckets.
    has_catalog: bool,
}

/// How much of an owner's state the peer has.
#[derive(Clone, Copy, Debug, Default)]
struct PeerOwnerVersion {
    generation: u64,
    collected: u64,
    version: u64,
}

impl PeerSyncSchedule {
    fn new(now: Time, wait: Duration) -> PeerSyncSchedule {
        PeerSyncSchedule { since: now, next: now + wait, idle_rounds: 0, has_returned: false }
    }
}

impl AntiEntropyState {
    pub(super) fn new(rng: Rng) -> AntiEntropyState {
        AntiEntropyState {
            peers: BTreeMap::new(),
            running: BTreeMap::new(),
            drained_at: Time::ZERO,
            calls: 0,
            rng,
        }
    }

    /// Drops a peer that has failed or left.
    pub(super) fn forget_peer(&mut self, name: &str) {
        self.peers.remove(name);
    }

    /// Records that an absent peer has returned. Both sides have missed rumours, so the first hash
    /// mismatch starts a round.
    pub(super) fn mark_peer_returned(&mut self, now: Time, name: &str) {
        let schedule = PeerSyncSchedule::new(now, Duration::ZERO);
        self.peers.insert(name.into(), PeerSyncSchedule { has_returned: true, ..schedule });
    }

    fn send_request(
        &mut self,
        round: AntiEntropyRound,
        request: &AntiEntropyRequest<'_>,
        out: &mut Vec<Output>,
    ) {
        self.calls += 1;
        let call = CallId(self.calls);
        let to = round.peer.to_string();
        self.running.insert(call, round);
        out.push(Output::Ask { call, to, bytes: message::encode(request).into() });
    }
}

impl Replica {
    /// Handles a peer's hash. Rumours may still be in flight, so a mismatch must persist before a
    /// round starts. An agent that has just started, or is about to leave, does not wait.
    pub(super) fn handle_peer_hash(
        &mut self,
        now: Time,
        name: &str,
        hash: u64,
        out: &mut Vec<Output>,
    ) {
        let comparing = &mut self.anti_entropy;
        // An equal hash does not show that the peer has the catalog; only its response does.
        if hash == self.catalogue.hash() && !self.lacks_catalog {
            comparing.peers.remove(name);
            self.is_partial = false;
            return;
        }
        let settle = self.config.settle_time;
        if !comparing.peers.contains_key(name) {
            // Jitter: many agents may miss the same rumour, and should not all ask at once.
            let jitter = settle / JITTER_STEPS * comparing.rng.below(JITTER_STEPS.into()) as u32;
            let wait = if self.is_partial { Duration::ZERO } else { settle + jitter };
            comparing.peers.insert(name.into(), PeerSyncSchedule::new(now, wait));
        }
        let Some(peer) = comparing.peers.get_mut(name) else { return };
        let mut running = comparing.running.values();
        let is_urgent = self.is_partial || peer.has_returned;
        let full = now + settle * ROUNDS_BURST_MAX;
        let drained_at = comparing.drained_at.max(now) + settle;
        let is_due = peer.next <= now && (is_urgent || drained_at <= full);
        if (is_due || self.is_handing_over || self.lacks_catalog)
            && running.len() < COMPARISONS_MAX
            && running.all(|other| &*other.peer != name)
        {
            let is_thorough = self.is_partial
                || self.lacks_catalog
                || self.is_handing_over
                || peer.since + settle * FULL_COMPARE_PERIODS <= now;
            if is_thorough {
                peer.since = now;
            }
            peer.has_returned = false;
            comparing.drained_at = drained_at.min(full);
            self.request_differences(name.into(), is_thorough, out);
        }
    }

    /// Starts a round with one peer immediately. That peer might not respond, so from now on every
    /// hash mismatch also starts a round.
    pub(crate) fn start_handover_round(&mut self, out: &mut Vec<Output>) {
        self.is_handing_over = true;
        if let Some(peer) = self.alive_peers().first().cloned() {
            self.request_differences(peer, true, out);
        }
    }

    fn request_differences(&mut self, peer: Arc<str>, is_thorough: bool, out: &mut Vec<Output>) {
        let hashes = self.stable_buckets.hashes(&self.catalogue, is_thorough);
        let request = AntiEntropyRequest::Compare { hashes, is_thorough };
        self.anti_entropy.send_request(
            AntiEntropyRound { peer, ..AntiEntropyRound::default() },
            &request,
            out,
        );
    }

    /// Handles a peer's request. The response is empty if the request is malformed.
    pub(super) fn handle_request(
        &mut self,
        now: Time,
        bytes: &[u8],
        changes: &mut Vec<RecordChange>,
    ) -> Vec<u8> {
        match message::decode_request(bytes) {
            Some(AntiEntropyRequest::Compare { hashes, is_thorough }) => {
                self.list_differing_owners(&hashes, is_thorough)
            }
            Some(AntiEntropyRequest::Exchange { wants, gives, buried: purged_owner }) => {
                self.apply_deltas(now, &gives, &purged_owner, changes);
                let mut room = self.config.exchange_max_bytes;
                let mut deltas = Vec::new();
                for digest in &wants {
                    if room == 0 {
                        break;
                    }
                    let owner = self.catalogue.get(digest.owner);
                    deltas.extend(
                        owner.and_then(|owner| owner.delta_since(digest.owner, digest, &mut room)),
                    );
                    room = room.saturating_sub(HAVE_BYTES + digest.owner.len());
                }
                message::encode(&AntiEntropyResponse::Deltas(deltas))
            }
            None => Vec::new(),
        }
    }

    /// Handles the outcome of one of this agent's requests.
    pub(super) fn handle_response(
        &mut self,
        now: Time,
        call: CallId,
        answer: Option<&Bytes>,
        out: &mut Vec<Output>,
        changes: &mut Vec<RecordChange>,
    ) {
        let Some(mut round) = self.anti_entropy.running.remove(&call) else { return };
        match answer.and_then(|bytes| message::decode_response(bytes)) {
            Some(AntiEntropyResponse::Differ {
                buckets,
                owners,
                buried: owner,
                is_whole,
                lacks_catalog,
                absent,
            }) => {
                round.is_whole = is_whole;
                round.has_catalog = !lacks_catalog;
                self.apply_deltas(now, &[], &owner, changes);
                self.plan_pull_and_push(now, &mut round, &buckets, &owners, &owner);
                self.adopt_absent_owners(now, absent.unwrap_or_default());
            }
            Some(AntiEntropyResponse::Deltas(deltas)) => {
                let before = self.catalogue.hash();
                self.apply_deltas(now, &deltas, &[], changes);
                // Request more only if the response changed the state. Otherwise the peer has
                // nothing more to send, and the requests would repeat indefinitely.
                if before != self.catalogue.hash() {
                    round.has_changed = true;
                    self.requeue_incomplete(&mut round, &deltas);
                }
            }
            None => {
                round.has_changed = false;
                return self.end_round(now, &round);
            }
        }
        self.continue_round(now, round, out);
    }

    /// Lists the owners in the buckets that differ, as many as fit in a response.
    fn list_differing_owners(&self, theirs: &[Option<u64>], is_thorough: bool) -> Vec<u8> {
        let ours = self.stable_buckets.hashes(&self.catalogue, is_thorough);
        let numbers = (0_u16..).zip(ours.iter().zip(theirs));
        let mut differ = numbers
            .filter(|(_, (ours, theirs))| ours.is_some() && theirs.is_some() && ours != theirs);
        let (mut buckets, mut owners) = (Vec::new(), Vec::new());
        let mut room = self.config.exchange_max_bytes;
        for (number, _) in differ.by_ref() {
            buckets.push(number);
            let before = owners.len();
            owners.extend(self.catalogue.bucket_digests(number.into()));
            let sizes = owners[before..].iter().map(|digest| digest.owner.len() + HAVE_BYTES);
            room = room.saturating_sub(sizes.sum());
            if room == 0 {
                break;
            }
        }
        let is_whole = differ.next().is_none();
        let is_listed = |name: &str| buckets.binary_search(&(bucket_index(name) as u16)).is_ok();
        let buried = self.liveness.purged_generations().filter(|(name, _)| is_listed(name));
        let purged_owner =
            buried.map(|(owner, generation)| PurgedOwner { owner, generation }).collect();
        let mut absent = Vec::new();
        if is_thorough {
            absent.extend(self.absent_owners().map(str::to_owned));
        }
        message::encode(&AntiEntropyResponse::Differ {
            buckets,
            owners,
            buried: purged_owner,
            is_whole,
            lacks_catalog: self.lacks_catalog,
            absent: if absent.is_empty() { None } else { Some(absent) },
        })
    }

    /// Determines which owners to pull from the peer and which to push.
    fn plan_pull_and_push(
        &mut self,
        now: Time,
        round: &mut AntiEntropyRound,
        buckets: &[u16],
        theirs: &[OwnerDigest<'_>],
        owner: &[PurgedOwner<'_>],
    ) {
        let mut progress = BTreeMap::new();
        for digest in theirs {
            progress.insert(digest.owner, PeerOwnerVersion::from(digest));
            let state = (digest.generation, digest.version);
            let ours = self.catalogue.get(digest.owner).map(|o| (o.generation(), o.version()));
            if let Some(generation) = self.liveness.purged_generation(digest.owner)
                && digest.generation <= generation
            {
                round.to_purge.push((digest.owner.into(), generation));
            } else if ours.is_none_or(|ours| ours < state)
                && self.accepts_updates_about(now, digest.owner, digest.generation, digest.version)
            {
                round.to_pull.push_back((digest.owner.into(), state));
            }
        }
        progress.extend(
            owner.iter().map(|b| (b.owner, PeerOwnerVersion::for_purged_owner(b.generation))),
        );
        for ours in
            buckets.iter().flat_map(|bucket| self.catalogue.bucket_digests((*bucket).into()))
        {
            let theirs = progress.get(ours.owner).copied().unwrap_or_default();
            if (theirs.generation, theirs.version) < (ours.generation, ours.version) {
                round.to_push.push_back((ours.owner.into(), theirs));
            }
        }
    }

    /// Applies the deltas and purges that a peer has sent.
    fn apply_deltas(
        &mut self,
        now: Time,
        deltas: &[OwnerDelta<'_>],
        owner: &[PurgedOwner<'_>],
        changes: &mut Vec<RecordChange>,
    ) {
        for delta in deltas {
            if self.accepts_updates_about(now, delta.owner, delta.generation, delta.upto) {
                self.catalogue.merge_delta(delta, changes);
            }
        }
        for owner in owner {
            self.apply_purge(now, owner.owner, owner.generation, changes);
        }
    }

    /// Requeues the owners that the last response did not fully cover. Owners for which the
    /// response had no records are requested first.
    fn requeue_incomplete(&self, round: &mut AntiEntropyRound, deltas: &[OwnerDelta<'_>]) {
        let mut still = std::mem::take(&mut round.asked);
        still.retain(|(name, state)| {
            let ours = self.catalogue.get(name).map(|o| (o.generation(), o.version()));
            ours.is_none_or(|ours| ours < *state)
        });
        still.sort_by_key(|(name, _)| deltas.iter().any(|delta| delta.owner == &**name));
        round.to_pull.extend(still);
    }

    /// Sends the next request, or ends the round.
    fn continue_round(&mut self, now: Time, mut round: AntiEntropyRound, out: &mut Vec<Output>) {
        if round.is_done() {
            if !round.is_whole && round.has_changed {
                return self.request_differences(round.peer, true, out);
            }
            self.is_partial = false;
            self.lacks_catalog &= !round.has_catalog;
            return self.end_round(now, &round);
        }
        let count = round.to_pull.len().min(WANTS_MAX);
        round.asked = round.to_pull.drain(..count).collect();
        let asked = round.asked.clone();
        let wants = asked.iter().map(|(name, _)| match self.catalogue.get(name) {
            Some(owner) => owner.digest(name),
            None => PeerOwnerVersion::default().digest(name),
        });
        let buried = std::mem::take(&mut round.to_purge);
        let request = AntiEntropyRequest::Exchange {
            wants: wants.collect(),
            gives: round.next_deltas(&self.catalogue, self.config.exchange_max_bytes),
            buried: buried.iter().map(|(owner, g)| PurgedOwner { owner, generation: *g }).collect(),
        };
        self.anti_entropy.send_request(round, &request, out);
    }

    /// Schedules the next round with this peer, with exponential backoff after rounds that changed
    /// nothing.
    fn end_round(&mut self, now: Time, round: &AntiEntropyRound) {
        if let Some(peer) = self.anti_entropy.peers.get_mut(&round.peer) {
            peer.idle_rounds = if round.has_changed {
                0
            } else {
                (peer.idle_rounds + 1).min(BACKOFF_DOUBLINGS_MAX)
            };
            peer.next = now + self.config.settle_time * (1 << peer.idle_rounds);
        }
    }
}

impl AntiEntropyRound {
    fn is_done(&self) -> bool {
        self.to_pull.is_empty() && self.to_push.is_empty() && self.to_purge.is_empty()
    }

    /// Builds as many deltas for the peer as fit in one request. An owner whose records did not all
    /// fit moves to the back of the queue.
    fn next_deltas<'a>(&mut self, table: &'a OwnerTable, mut room: usize) -> Vec<OwnerDelta<'a>> {
        let (mut deltas, mut rest) = (Vec::new(), Vec::new());
        while room > 0
            && let Some((name, progress)) = self.to_push.pop_front()
        {
            let Some((name, owner)) = table.entry(&name) else { continue };
            let Some(delta) = owner.delta_since(name, &progress.digest(name), &mut room) else {
                continue;
            };
            room = room.saturating_sub(HAVE_BYTES + name.len());
            if delta.upto < owner.version() {
                rest.push((Arc::clone(name), PeerOwnerVersion::after_delta(&delta)));
            }
            deltas.push(delta);
        }
        self.has_changed |= !deltas.is_empty();
        self.to_push.extend(rest);
        deltas
    }
}

impl PeerOwnerVersion {
    fn from(digest: &OwnerDigest<'_>) -> PeerOwnerVersion {
        let OwnerDigest { generation, collected, version, .. } = *digest;
        PeerOwnerVersion { generation, collected, version }
    }

    /// The state to assume for an owner that the peer has purged. It pretends that the peer has all
    /// of the owner's records, so that this agent pushes none of them.
    fn for_purged_owner(generation: u64) -> PeerOwnerVersion {
        PeerOwnerVersion { generation, collected: u64::MAX, version: u64::MAX }
    }

    /// The peer's state after it applies `delta`.
    fn after_delta(delta: &OwnerDelta<'_>) -> PeerOwnerVersion {
        let OwnerDelta { generation, collected, upto, .. } = *delta;
        PeerOwnerVersion { generation, collected, version: upto }
    }

    fn digest(self, owner: &str) -> OwnerDigest<'_> {
        let PeerOwnerVersion { generation, collected, version } = self;
        OwnerDigest { owner, generation, collected, version }
    }
}

/// Maximum number of concurrent rounds. With more than one, a slow peer cannot block all others.
const COMPARISONS_MAX: usize = 2;
/// How many rounds may start in quick succession. The first peers that an agent asks may have lost
/// the same rumour, so a repair can take several.
const ROUNDS_BURST_MAX: u32 = 8;
/// Maximum number of owners per request. With 20-byte names they take 40 KiB.
const WANTS_MAX: usize = 1000;
/// How many times the backoff doubles after rounds that change nothing. With the default settings,
/// the backoff grows to about a minute.
const BACKOFF_DOUBLINGS_MAX: u32 = 6;
/// Once the hashes have differed for this many `settle` periods, all buckets are compared, even
/// those that are still changing.
const FULL_COMPARE_PERIODS: u32 = 16;
/// Number of steps into which the jitter is divided.
const JITTER_STEPS: u32 = 1000;
/// Size of an owner's list entry in addition to its name, in bytes.
const HAVE_BYTES: usize = 28;
