//! Tests the links to the other members in the background, and keeps the last results.
//!
//! Tests run only while a client polls `qsts`, and at a limited rate however many clients do.

use super::link_context::{LinkContext, PeerSettings};
use super::probe::{ProbeResult, ProbeTarget};
use super::{LinkEvent, LinkEventSink};
use crate::process::sync::lock;
use crate::status::counters::millis;
use broadcast::EngineKind;
use member_status::PeerProbeResult;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use wire::quorum::{Membership, PeerStatus};

/// The tests of one member.
#[derive(Debug)]
pub(crate) struct ReachabilityProber {
    context: Arc<LinkContext>,
    peers: Mutex<BTreeMap<i64, Arc<Mutex<PeerProbeState>>>>,
}

#[derive(Debug, Default)]
struct PeerProbeState {
    is_probing: bool,
    /// When the last finished test began, and its result.
    last: Option<(Instant, ProbeResult)>,
}

impl ReachabilityProber {
    pub(crate) fn new(context: Arc<LinkContext>) -> ReachabilityProber {
        ReachabilityProber { context, peers: Mutex::default() }
    }

    /// Returns the last results, and starts the tests that are due.
    pub(crate) fn poll_results(
        &self,
        me: i64,
        engine: EngineKind,
        status: &PeerStatus,
    ) -> Vec<PeerProbeResult> {
        let (mut peers, mut results) = (lock(&self.peers), Vec::new());
        peers.retain(|id, _| status.configuration.server(*id).is_some());
        let leader = status.leader.map(|leader| leader.0.cast_signed());
        for server in status.configuration.servers().filter(|server| server.id() != me) {
            let shared = peers.entry(server.id()).or_default();
            let mut peer = lock(shared);
            results.extend(peer.result(server.id()));
            if peer.is_due() {
                peer.is_probing = true;
                self.start_probe(ProbeTarget::new(server, engine, leader), Arc::clone(shared));
            }
        }
        results
    }

    fn start_probe(&self, target: ProbeTarget, peer: Arc<Mutex<PeerProbeState>>) {
        let context = Arc::clone(&self.context);
        self.context.next_runtime().runtime.spawn(async move {
            let last = Some((Instant::now(), target.probe(&context).await));
            *lock(&peer) = PeerProbeState { is_probing: false, last };
        });
    }
}

impl PeerProbeState {
    fn is_due(&self) -> bool {
        let has_waited = |(began, result): &(Instant, ProbeResult)| {
            began.elapsed()
                >= if *result == ProbeResult::Closed { CLOSED_INTERVAL } else { PROBE_INTERVAL_MIN }
        };
        !self.is_probing && self.last.as_ref().is_none_or(has_waited)
    }

    fn result(&self, to: i64) -> Option<PeerProbeResult> {
        let (began, probe_result) = self.last.as_ref()?;
        let (is_open, error) = match probe_result {
            ProbeResult::Responded(_) => (true, None),
            ProbeResult::Closed => {
                (true, Some("the connection closed without a response".to_owned()))
            }
            ProbeResult::Failed(reason) | ProbeResult::FailedOnOpenPort(reason) => {
                (false, Some(reason.clone()))
            }
        };
        Some(PeerProbeResult { to, age_ms: millis(began.elapsed()), is_open, error })
    }
}

/// Tests the other members on behalf of a stopped server, and waits for the results.
///
/// # Errors
/// If no runtime can be started.
pub(crate) fn probe_members_once(
    settings: PeerSettings,
    me: i64,
    engine: EngineKind,
    membership: &Membership,
) -> io::Result<Vec<(i64, ProbeResult)>> {
    let runtime = crate::process::build_worker_runtime()?;
    let context = Arc::new(LinkContext::new(Arc::new(NullLinkEventSink), Vec::new(), settings));
    let others = membership.servers().filter(|server| server.id() != me);
    let tests = Vec::from_iter(others.map(|server| {
        let (context, target) = (Arc::clone(&context), ProbeTarget::for_recovery(server, engine));
        (server.id(), runtime.spawn(async move { target.probe(&context).await }))
    }));
    let results = tests.into_iter().map(|(id, test)| Ok((id, runtime.block_on(test)?))).collect();
    runtime.shutdown_background(); // a name lookup may still be blocked
    results
}

/// The minimum time between two tests of a link.
const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(250);
/// The same for a link to ZooKeeper or an earlier release, which log each test as an error.
const CLOSED_INTERVAL: Duration = Duration::from_secs(5);

/// Stands in for the member while the server is stopped. A test opens no link, so it has no events.
#[derive(Debug)]
struct NullLinkEventSink;

impl LinkEventSink for NullLinkEventSink {
    fn push_link_event(&self, _: LinkEvent) {}
}
