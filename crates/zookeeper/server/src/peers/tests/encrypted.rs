//! Tests of links over TLS, and of which connections a member accepts while its ensemble migrates
//! to TLS.

use super::host::{Host, link, plain};
use super::links::{PatternSource, exchange_thousands, pattern};
use crate::peers::{PeerSettings, PeerTlsConfig};
use crate::tests::certificates::TestCa;
use broadcast::LinkId;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tls::Options;

/// A host that dials with TLS if `connects` is set, and accepts plaintext if `accepts_plain` is
/// set.
fn host(authority: &TestCa, connects: bool, accepts_plain: bool) -> Host {
    Host::start_as(settings(authority, connects, accepts_plain))
}

pub(super) fn settings(authority: &TestCa, connects: bool, accepts_plain: bool) -> PeerSettings {
    // The hosts listen on 127.0.0.2, which the certificate does not name.
    let options = Options { check_server_name: false, ..authority.options("member") };
    let key = connects.then(|| tls::Client::open(options.clone()).unwrap());
    let server = tls::Server::open(options).unwrap();
    let detection_timeout = Duration::from_millis(100);
    let tls = Some(Arc::new(PeerTlsConfig {
        client: key,
        server,
        accepts_plain,
        detection_timeout,
        member_name: None,
        hosts: Mutex::default(),
    }));
    PeerSettings { tls, ..plain() }
}

#[test]
fn frames_keep_their_order_through_tls() {
    let authority = TestCa::new();
    exchange_thousands(link(host(&authority, true, false), host(&authority, true, false)));
}

#[test]
fn snapshot_over_tls_arrives_before_the_close() {
    let authority = TestCa::new();
    let sides = link(host(&authority, true, true), host(&authority, false, true));
    let [(mut from, link), (mut to, accepted)] = sides;
    let size = 3 << 20;
    from.peers.send_chunk_source(link, Box::new(PatternSource::new(0, size)));
    from.send_now(link, pattern(size, 10));
    from.peers.close(link);
    assert!(to.receive(accepted, size + 10) == pattern(0, size + 10));
    assert_eq!(to.down(accepted), "closed by the other side");
}

#[test]
fn adjacent_tls_rollout_steps_interoperate() {
    let authority = TestCa::new();
    let plain = Host::start;
    let steps: [&dyn Fn() -> Host; 4] =
        [&plain, &|| host(&authority, false, true), &|| host(&authority, true, true), &|| {
            host(&authority, true, false)
        }];
    for neighbours in steps.windows(2) {
        for (dialler, listener) in [(0, 1), (1, 0)] {
            let [(mut from, id), (mut to, accepted)] =
                link(neighbours[dialler](), neighbours[listener]());
            from.send_now(id, pattern(0, 100));
            assert!(to.receive(accepted, 100) == pattern(0, 100));
        }
    }
}

#[test]
fn plaintext_and_untrusted_peers_never_reach_the_member() {
    let (ours, others) = (TestCa::new(), TestCa::new());
    let mut listener = host(&ours, true, false);
    let address = listener.listen_anywhere();
    let mut plain = Host::start();
    plain.dial(LinkId(1), &[&address]);
    assert_eq!(plain.up(), LinkId(1));
    plain.send_now(LinkId(1), pattern(0, 100));
    plain.down(LinkId(1));
    let mut stranger = host(&others, true, false);
    stranger.dial(LinkId(2), &[&address]);
    assert!(stranger.down(LinkId(2)).contains("invalid peer certificate"));
    listener.assert_silent();
}
