//! Tests of text that is not UTF-8. Decoding triples its size, and what is stored must still fit in
//! a snapshot that other members accept.

use super::ensemble::{Client, Cluster, Ensemble};
use super::harness::request;
use super::requests::Ring;
use crate::ReconfigContext;
use jute::{Writer, put_buffer};
use wire::quorum::{Membership, MembershipRules};
use wire::{ErrorCode, OpCode, perms};

/// Runs a test on a follower's client, and on a client of an ensemble without a primary.
fn on_both(test: impl Fn(&mut dyn Cluster, Client)) {
    let change = |config: &mut crate::Config| {
        (config.reconfig_enabled, config.auth.skip_acl) = (true, true);
    };
    let text = "server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.3=c:1:2;3";
    let last_seen = Membership::parse(text, &MembershipRules::DEFAULT).unwrap();
    let (committed, synced) = (last_seen.version(), [1, 2, 3].into());
    let members = ReconfigContext { committed, last_seen, synced, knows_groups: false };
    let clusters: [Box<dyn Cluster>; 2] =
        [Box::new(Ensemble::with(change)), Box::new(Ring::with(change))];
    for mut cluster in clusters {
        (0..3).for_each(|of| cluster[of].members = Some(members.clone()));
        let client = cluster.session(1);
        test(&mut *cluster, client);
    }
}

fn invalid_text(before: &str, size: usize, after: &str) -> Vec<u8> {
    [before.as_bytes(), &vec![0xff; size], after.as_bytes()].concat()
}

fn create(path: &[u8], digest_id: &[u8]) -> Vec<u8> {
    request(1, OpCode::Create, |out| {
        let out = Writer::new(out).buffer(Some(path)).buffer(None);
        out.int(1).int(perms::ALL).string("digest").buffer(Some(digest_id)).int(0);
    })
}

#[test]
fn path_is_refused() {
    on_both(|cluster, client| {
        let reply = cluster.call(client, create(&invalid_text("/", 1, ""), b"user:hash"));
        assert_eq!(reply[0].1, ErrorCode::BadArguments.number());
    });
}

#[test]
fn acl_is_measured_after_decoding() {
    on_both(|cluster, client| {
        for (size, result) in [(750_000, ErrorCode::BadArguments), (1_000, ErrorCode::Ok)] {
            let reply = cluster.call(client, create(b"/a", &invalid_text("", size, ":hash")));
            assert_eq!(reply[0].1, result.number());
        }
    });
}

#[test]
fn configuration_is_measured_after_decoding() {
    on_both(|cluster, client| {
        let joining = invalid_text("server.4=", 750_000, ":1:2:observer;3");
        let reconfig = request(1, OpCode::Reconfig, |out| {
            [Some(&joining[..]), None, None].into_iter().for_each(|text| put_buffer(out, text));
            jute::put_long(out, -1);
        });
        assert_eq!(cluster.call(client, reconfig)[0].1, ErrorCode::BadArguments.number());
    });
}
