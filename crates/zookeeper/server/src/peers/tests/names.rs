//! Name resolution while DNS fails, hangs or changes.

use crate::peers::resolver::Resolver;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::sync::{Arc, Mutex};

/// The answer 127.0.0.`host`, or a failure for 0.
fn answer(host: u8) -> io::Result<Vec<SocketAddr>> {
    if host == 0 { Err(io::Error::other("DNS is down")) } else { Ok(at(host, 0)) }
}

fn at(host: u8, port: u16) -> Vec<SocketAddr> {
    vec![([127, 0, 0, host], port).into()]
}

#[test]
fn last_address_is_used_for_every_port_while_lookups_fail() {
    static HOST: AtomicU8 = AtomicU8::new(0);
    let resolver = Resolver::new(|_| answer(HOST.load(SeqCst)));
    crate::process::build_worker_runtime().unwrap().block_on(async {
        assert_eq!(resolver.resolve("zoo:1").await, Err("zoo:1: DNS is down".to_owned()));
        HOST.store(7, SeqCst);
        assert_eq!(resolver.resolve("zoo:1").await, Ok(at(7, 1)));
        HOST.store(0, SeqCst);
        assert_eq!(resolver.resolve("zoo:2").await, Ok(at(7, 2)));
        assert!(resolver.resolve("other:2").await.is_err());
        HOST.store(8, SeqCst);
        while resolver.resolve("zoo:1").await != Ok(at(8, 1)) {}
    });
}

#[test]
fn hanging_lookup_blocks_no_attempt_and_is_not_repeated() {
    static GATE: Mutex<()> = Mutex::new(());
    static LOOKUPS: AtomicU8 = AtomicU8::new(0);
    let resolver = Resolver::new(|_| {
        let number = LOOKUPS.fetch_add(1, SeqCst) + 1;
        drop(GATE.lock());
        answer(number.min(2))
    });
    let runtime = crate::process::build_worker_runtime().unwrap();
    let resolve = || runtime.block_on(resolver.resolve("zoo:1"));
    assert_eq!(resolve(), Ok(at(1, 1)));
    let closed = GATE.lock();
    for _ in 0..20 {
        assert_eq!(resolve(), Ok(at(1, 1)));
    }
    assert!(LOOKUPS.load(SeqCst) <= 2);
    drop(closed);
    while resolve() != Ok(at(2, 1)) {}
}

#[test]
fn member_that_was_never_dialled_is_known_when_dns_fails() {
    static LOOKUPS: AtomicU8 = AtomicU8::new(0);
    let resolver = Arc::new(Resolver::new(|_| answer(u8::from(LOOKUPS.fetch_add(1, SeqCst) == 0))));
    crate::process::build_worker_runtime().unwrap().block_on(async {
        tokio::spawn(Arc::clone(&resolver).refresh(vec!["::1".to_owned(), "zoo".to_owned()]));
        while LOOKUPS.load(SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(resolver.resolve("zoo:1").await, Ok(at(1, 1)));
    });
}
