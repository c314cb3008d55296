//! Tests of the authorization of admin commands.

use super::TestServer;
use super::client::Client;
use crate::{AccessDenied, AdminCaller};
use wire::{Acl, AuthId, OpCode, perms};

#[test]
fn an_admin_needs_all_permissions_on_the_root() {
    let server = TestServer::start(&[]);
    let acl = [
        Acl { perms: perms::ALL, id: AuthId::new("ip", "127.0.0.1") },
        Acl { perms: perms::ALL & !perms::DELETE, id: AuthId::new("ip", "127.0.0.2") },
    ];
    let reply = Client::open(server.address).call(OpCode::SetAcl, |out| {
        jute::Writer::new(out).string("/").vector(&acl[..]).int(-1);
    });
    assert_eq!(reply.header.err, 0);
    let handle = server.server.as_ref().unwrap().handle();
    for (scheme, address, expected) in [
        ("ip", "127.0.0.1", Ok(())),
        ("ip", "127.0.0.2", Err(AccessDenied::NotAuthorized)),
        ("x509", "127.0.0.1", Err(AccessDenied::NotAuthenticated)),
    ] {
        let address = address.parse().unwrap();
        let caller = AdminCaller { address, scheme, credentials: None, subject: None };
        assert_eq!(handle.authorize_admin(caller), expected, "{caller:?}");
    }
}
