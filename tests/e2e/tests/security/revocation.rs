//! Online revocation checks (`ssl.ocsp`, `ssl.quorum.ocsp`), with OpenSSL as the CA, the OCSP
//! responder and the client.

use crate::security::responder::{Responder, authority, openssl};
use anyhow::Result;
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::load::create_open_znode;
use e2e::operator::wait_within;
use e2e::play::Client;
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};
use test_env::free_port;

/// The settings of a server that uses this key store and checks all peer certificates with OCSP.
fn settings(prefix: &str, key_store: &Path) -> Vec<String> {
    let trust_store = authority("authority.pem");
    vec![
        format!("{prefix}.keyStore.location={}", key_store.display()),
        format!("{prefix}.trustStore.location={}", trust_store.display()),
        format!("{prefix}.ocsp=true"),
    ]
}

const REFUSED: &str = "refused a client at the TLS port";

/// Starts a server and sends it `srvr` over TLS with this client certificate. Returns the response
/// and the server's log.
fn ask(server: &Path, client: &Path) -> Result<(String, String)> {
    let port = free_port();
    let mut lines = settings("ssl", server);
    lines.push(format!("secureClientPort={port}"));
    let server = Server::start(ServerKind::QUORATE, Config { lines, properties: Vec::new() })?;
    let (address, client) = (format!("127.0.0.1:{port}"), client.display().to_string());
    let arguments = ["s_client", "-quiet", "-connect", &address, "-cert", &client, "-key", &client];
    // The client may fail, which some of the tests expect.
    let answer = openssl(&arguments, b"srvr").unwrap_or_default();
    // The server writes its log on a separate thread, so the client may see a refusal before it is
    // logged.
    let deadline = Instant::now() + Duration::from_secs(20);
    while answer.is_empty() && !server.log_tail().contains(REFUSED) && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(20));
    }
    Ok((String::from_utf8_lossy_owned(answer), server.log_tail()))
}

#[test]
#[ignore = "needs openssl"]
fn a_client_is_served_if_the_responder_calls_its_certificate_good() {
    let responder = Responder::start().unwrap();
    let server = responder.sign(1, "/").unwrap();
    let check = |client: &Path, cause: Option<&str>| {
        let (answer, log) = ask(&server, client).unwrap();
        let Some(cause) = cause else { return assert!(answer.contains("Mode: "), "{answer}{log}") };
        assert!(!answer.contains("Mode: "), "{answer}");
        let lines = log.lines().filter(|line| line.contains(REFUSED));
        let refused: Vec<_> = lines.collect();
        assert!(matches!(refused[..], [line] if line.contains(cause)), "{log}");
    };
    check(&responder.sign(1, "/").unwrap(), None);
    check(
        &responder.sign(2, "/").unwrap(),
        Some("the certificate CN=2 was revoked at 2026-02-03T04:05:06Z (KeyCompromise)"),
    );
    check(&responder.sign(3, "/").unwrap(), Some("it does not know the certificate"));
    check(&responder.sign(5, "/expired").unwrap(), Some("expired at 2026-01-02T04:04:05Z"));
    let gone = responder.sign_for(1, &format!("http://127.0.0.1:{}/", free_port()));
    check(&gone.unwrap(), Some("does not respond: Connection refused"));
}

/// Three members that check each other's certificates with OCSP.
fn ensemble(kinds: &[ServerKind; 3], responder: &Responder) -> Result<Ensemble> {
    let mut config = faults::single_kind_config(&kinds[0]);
    config.lines.extend(settings("ssl.quorum", &responder.sign(1, "/")?));
    config.lines.push("sslQuorum=true".to_owned());
    Ensemble::new(kinds, config)
}

#[test]
#[ignore = "needs ZooKeeper, openssl"]
fn members_of_both_kinds_check_each_other_with_ocsp() {
    let responder = Responder::start().unwrap();
    let kinds = [reference_kind(), ServerKind::QUORATE, ServerKind::QUORATE];
    let mut ensemble = ensemble(&kinds, &responder).unwrap();
    ensemble.start_led_by_last_voter().unwrap();
    for n in 0..3 {
        create_open_znode(&mut Client::open(ensemble.address(n)).unwrap(), &format!("/{n}"), "")
            .unwrap();
    }
    assert!(responder.asked() > 0);
}

#[test]
#[ignore = "needs openssl"]
fn a_member_with_a_revoked_certificate_is_refused() {
    let responder = Responder::start().unwrap();
    let kinds = [ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE];
    let mut ensemble = ensemble(&kinds, &responder).unwrap();
    let revoked = responder.sign(2, "/").unwrap();
    ensemble.add_config_line(2, &format!("ssl.quorum.keyStore.location={}", revoked.display()));
    ensemble.found_with_quorum();
    (0..3).for_each(|n| ensemble.start(n).unwrap());
    (0..2).for_each(|n| ensemble.wait_until_serving(n).unwrap());
    let is_refusal = |line: &str| {
        line.contains("refused a member's connection") && line.contains("CN=2 was revoked at")
    };
    let is_logged = || Ok((ensemble.log_text(0)? + &ensemble.log_text(1)?).lines().any(is_refusal));
    wait_within(Duration::from_secs(20), "the refusal is logged", is_logged).unwrap();
    assert_ne!(ensemble.leader(), Some(2));
}
