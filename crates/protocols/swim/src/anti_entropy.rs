//! Anti-entropy: if the membership tables of two members stay different, the members compare their
//! tables.
//!
//! Every ack carries a digest of the sender's table. Updates in flight make digests differ briefly.
//! If two digests stay different, an update was lost. The member that sent the ping then starts a
//! comparison over a connection. It divides the ring of member IDs into equal parts and sends a
//! hash of each part, so that only the parts that differ are transferred. A joining member uses the
//! same comparison, and finds that all parts differ.

use crate::contract::{CallId, OutgoingRequest, Output, RequestFailure};
use crate::dissemination::Recipient;
use crate::id::MemberId;
use crate::members::{PARTS_MAX, ring_part_of};
use crate::record::{MemberClaim, MemberLiveness, RecordVersion};
use crate::swim::{LifecycleStage, RequestPurpose, Swim, Timer};
use crate::wire::{self, DatagramKind, GossipUpdate, Request, RequestBody, Response};
use base::Time;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

/// The peers whose digests differ from this member's.
#[derive(Clone, Debug, Default)]
pub(crate) struct AntiEntropyState {
    differences: BTreeMap<MemberId, DigestMismatch>,
    /// Whether a comparison is in flight. One at a time is enough.
    is_comparing: bool,
    /// The two digests at the last comparison. `fruitless` counts the consecutive comparisons that
    /// found this same pair. Repeated comparisons back off, because a name conflict keeps two
    /// tables different permanently.
    last: (u32, u32),
    fruitless: u32,
    /// The earliest time for the next comparison.
    next: Time,
}

/// The digests of two members, and since when they have had these values.
#[derive(Clone, Copy, Debug)]
struct DigestMismatch {
    began: Time,
    hashes: (u32, u32),
    since: Time,
    seen: Time,
}

/// Under constant change, digests never stay the same for a whole `settling` period. Members
/// compare their tables anyway once the digests have differed for this many periods.
const FORCED_COMPARE_PERIODS: u32 = 3;

/// Timeout of a comparison. With 10,000 members the response is several megabytes.
pub(crate) const COMPARE_WITHIN: Duration = Duration::from_secs(5);

impl Swim {
    /// Handles a digest received from another member.
    pub(crate) fn compare_digests(
        &mut self,
        now: Time,
        id: MemberId,
        address: SocketAddr,
        theirs: u32,
        out: &mut Vec<Output>,
    ) {
        let settling = self.config.settling;
        let hashes = (theirs, self.members.digest());
        let entropy = &mut self.anti_entropy;
        if hashes.0 == hashes.1 {
            entropy.differences.remove(&id);
            return;
        }
        let first = DigestMismatch { began: now, hashes, since: now, seen: now };
        let mismatch = entropy.differences.entry(id).or_insert(first);
        if now.since(mismatch.seen) > settling * FORCED_COMPARE_PERIODS {
            *mismatch = first;
        }
        if mismatch.hashes != hashes {
            (mismatch.hashes, mismatch.since) = (hashes, now);
        }
        mismatch.seen = now;
        let is_settled = now.since(mismatch.since) >= settling
            || now.since(mismatch.began) >= settling * FORCED_COMPARE_PERIODS;
        if entropy.is_comparing || now < entropy.next {
            return;
        }
        if !is_settled {
            return self.timers.set_no_later_than(Timer::Compare, now + settling);
        }
        entropy.differences.retain(|_, d| now.since(d.seen) <= settling * FORCED_COMPARE_PERIODS);
        let is_again = entropy.last == hashes;
        entropy.fruitless = if is_again { entropy.fruitless + 1 } else { 0 };
        entropy.next = now + settling * (1 << entropy.fruitless.min(DOUBLINGS_MAX));
        entropy.last = hashes;
        entropy.is_comparing = true;
        self.request_differences(Recipient { short: id.short(), address }, out);
    }

    /// Pings a peer to check whether its digest still differs. The next regular ping to that peer
    /// might not be due for minutes.
    pub(crate) fn recheck_digest(&mut self, out: &mut Vec<Output>) {
        let mismatches = &self.anti_entropy.differences;
        let last = mismatches.iter().max_by_key(|(_, mismatch)| mismatch.seen);
        if let Some(to) = last.and_then(|(id, _)| self.recipient(*id)) {
            let number = self.next_sequence_number();
            self.send_datagram(to, DatagramKind::Ping, number, None, out);
        }
    }

    /// Asks a member for the entries that differ from this member's table.
    pub(crate) fn request_differences(&mut self, to: Recipient, out: &mut Vec<Output>) {
        let parts = self.members.digest_part_count();
        if let Some(me) = self.current_claim(self.me) {
            let what = RequestBody::Compare(me, self.members.part_digests(parts));
            let purpose = RequestPurpose::Compare(to.address, parts);
            self.send_request(to, what, COMPARE_WITHIN, purpose, out);
        }
    }

    /// Handles the response to a comparison.
    pub(crate) fn handle_differences(
        &mut self,
        now: Time,
        asked: (SocketAddr, usize),
        answer: Result<Bytes, RequestFailure>,
        out: &mut Vec<Output>,
    ) {
        let (address, parts) = asked;
        self.anti_entropy.is_comparing = false;
        let response = answer.ok().and_then(|bytes| minicbor::decode::<Response>(&bytes).ok());
        if let Some(response) = &response {
            let rival = self.find_name_rival(&response.claims);
            self.name_conflict.is_barred = rival.is_some();
            if let Some(rival) = rival.filter(|_| self.is_name_taken() || response.from == self.me)
            {
                // Keep asking this seed, because this member's name becomes free if the other
                // member with that name turns out to be dead.
                self.record_seed_response(address, None);
                return self.probe_rival(now, rival, out);
            }
        }
        self.record_seed_response(address, response.as_ref().map(|response| response.from));
        let Some(response) = response.filter(|response| response.from != self.me) else { return };
        self.last_received = now;
        let theirs: BTreeMap<MemberId, (RecordVersion, MemberLiveness)> = response
            .claims
            .iter()
            .map(|claim| (claim.record.id(), suspect_as_alive(claim.rank())))
            .collect();
        self.merge_claims(now, response.claims, out);
        let differ: BTreeSet<u32> = response.parts.into_iter().collect();
        let differs = |id| differ.contains(&(ring_part_of(id, parts) as u32));
        // A private suspicion is one that this member has not gossiped. If the suspect still counts
        // as dead after the peer's table was merged, this member may now report the death to
        // others.
        for (id, suspicion) in &mut self.suspicions {
            let is_dead = self.members.get(*id).is_some_and(|m| m.state == MemberLiveness::Dead);
            suspicion.is_private &= !(is_dead && differs(*id));
        }
        let lacks = |claim: &MemberClaim| match theirs.get(&claim.record.id()) {
            Some(theirs) => suspect_as_alive(claim.rank()) > *theirs,
            None => claim.state != MemberLiveness::Left,
        };
        let mut better = self.claims_in_ring_part(differs);
        better.retain(lacks);
        self.anti_entropy.differences.clear();
        if !better.is_empty() {
            let to = Recipient { short: response.from.short(), address };
            self.send_request(
                to,
                RequestBody::PushClaims(better),
                COMPARE_WITHIN,
                RequestPurpose::PushClaims,
                out,
            );
        }
    }

    /// The claims that this member would share for a part of the ring.
    fn claims_in_ring_part(&self, is_in: impl Fn(MemberId) -> bool) -> Vec<MemberClaim> {
        let is_private = |id| self.suspicions.get(&id).is_some_and(|s| s.is_private);
        let ids = self.members.all().map(|(id, _)| id);
        ids.filter(|id| is_in(*id) && !is_private(*id))
            .filter_map(|id| self.current_claim(id))
            .collect()
    }

    /// Merges the newer claims from another member's table.
    ///
    /// A member that was partitioned considers all others dead, so its table cannot be trusted
    /// about deaths. If the other table says that a live member is dead, this member treats the
    /// claim only as a suspicion. The accused member is then probed, and can refute the claim.
    pub(crate) fn merge_claims(
        &mut self,
        now: Time,
        claims: Vec<MemberClaim>,
        out: &mut Vec<Output>,
    ) {
        // If there are more claims than known members, this member is joining. The other members
        // already have these claims, so do not gossip them.
        let is_news = claims.len() <= self.members.live_peer_count();
        for mut claim in claims {
            let id = claim.record.id();
            if !claim.is_valid() || id == self.me {
                self.handle_claim(now, claim, out);
                continue;
            }
            if !self.evaluate_claim(now, id, &claim, out) {
                continue;
            }
            let known = self.members.get(id).map(|member| member.state);
            if claim.state == MemberLiveness::Dead && known.is_some_and(MemberLiveness::is_living) {
                claim.state = MemberLiveness::Suspect;
                if known == Some(MemberLiveness::Alive) {
                    self.apply_claim(now, id, claim, out);
                }
                self.start_probe(now, id, out);
                continue;
            }
            self.apply_claim(now, id, claim.clone(), out);
            if is_news {
                self.queue_update(now, &GossipUpdate::Claim(claim));
            }
        }
    }

    /// Handles another member's request over a connection.
    pub(crate) fn handle_request(
        &mut self,
        now: Time,
        call: CallId,
        bytes: &[u8],
        out: &mut Vec<Output>,
    ) {
        let mut response = Response { from: self.me, parts: vec![], claims: vec![], host: None };
        let request = minicbor::decode::<Request>(bytes);
        let is_strange = request.as_ref().is_ok_and(|q| q.cluster != self.cluster);
        let is_mine = |request: &Request| [0, self.me.short()].contains(&request.to);
        self.counters.damaged += u64::from(request.is_err());
        self.counters.strangers += u64::from(is_strange);
        let Some(request) = request.ok().filter(|q| !is_strange && is_mine(q)) else {
            // Send an empty response, which closes the connection. The requester concludes that the
            // member it wants is not at this address.
            return out.push(Output::Answer(call, Bytes::new()));
        };
        match request.body {
            RequestBody::Alive => {}
            RequestBody::Compare(claim, theirs) => {
                if matches!(self.stage, LifecycleStage::Active) {
                    self.handle_claim(now, claim, out);
                }
                let parts = theirs.len();
                if parts.is_power_of_two() && parts <= PARTS_MAX {
                    let mine = self.members.part_digests(parts);
                    let differ = (0..parts).filter(|part| mine[*part] != theirs[*part]);
                    response.parts = differ.map(|part| part as u32).collect();
                    let differ =
                        |id| mine[ring_part_of(id, parts)] != theirs[ring_part_of(id, parts)];
                    response.claims = self.claims_in_ring_part(differ);
                }
            }
            RequestBody::PushClaims(claims) => {
                self.merge_claims(now, claims, out);
            }
            RequestBody::Host(bytes) => return out.push(Output::Asked { call, bytes }),
        }
        out.push(Output::Answer(call, wire::encode(&response).into()));
    }

    pub(crate) fn send_host_request(&mut self, request: OutgoingRequest, out: &mut Vec<Output>) {
        let to = Recipient { short: 0, address: request.to };
        self.send_request(
            to,
            RequestBody::Host(request.bytes),
            request.within,
            RequestPurpose::Host(request.id),
            out,
        );
    }

    pub(crate) fn send_host_response(&self, call: CallId, bytes: Bytes, out: &mut Vec<Output>) {
        let response = Response { from: self.me, parts: vec![], claims: vec![], host: Some(bytes) };
        out.push(Output::Answer(call, wire::encode(&response).into()));
    }
}

/// Handles the reply to a request of the local host program, and extracts the response of the
/// remote host program.
pub(crate) fn extract_host_response(
    answer: Result<Bytes, RequestFailure>,
) -> Result<Bytes, RequestFailure> {
    let response = minicbor::decode::<Response>(&answer?).ok();
    response.and_then(|response| response.host).ok_or(RequestFailure::Refused)
}

/// Treats suspect as alive: suspicions are transient and do not count as a difference.
fn suspect_as_alive(
    (version, liveness): (RecordVersion, MemberLiveness),
) -> (RecordVersion, MemberLiveness) {
    (version, if liveness == MemberLiveness::Suspect { MemberLiveness::Alive } else { liveness })
}

/// How many times the backoff doubles after comparisons that change nothing: up to a factor of 64.
const DOUBLINGS_MAX: u32 = 6;
