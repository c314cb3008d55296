//! SASL authentication, tested against the server side of the same mechanism.

use super::{Sent, World, get, set};
use crate::Error;
use crate::session::{Input, LinkId};
use jute::{Reader, put_buffer};
use sasl::{Acceptor, Accounts, Answer, Client, Password};
use std::collections::BTreeMap;
use wire::{ErrorCode, OpCode};

/// Connects with SASL authentication, as a driver does.
fn connect(world: &mut World, password: &str) -> LinkId {
    let client = Client::new(sasl::CLIENTS, "bob", Password::new(password), [3; 16]);
    world.give(Input::Login { user: "bob".to_owned(), login: Box::new(client) });
    world.connect()
}

fn accounts() -> Accounts {
    let users = BTreeMap::from([("bob".to_owned(), Password::new("hush"))]);
    Accounts::new(sasl::CLIENTS, users, [5; 32])
}

/// The token that the session has sent. Asserts that it sent nothing else.
fn token(world: &mut World) -> (i32, Vec<u8>) {
    let mut sent = world.sent();
    assert_eq!(sent.len(), 1, "nothing else is on its way during a login");
    let Sent { xid, op, body } = sent.remove(0);
    assert_eq!(op, OpCode::Sasl);
    (xid, Reader::new(&body).buffer().unwrap().unwrap().to_vec())
}

fn answer(world: &mut World, link: LinkId, xid: i32, token: Option<&[u8]>) {
    let mut body = Vec::new();
    put_buffer(&mut body, token);
    world.reply(link, xid, 0, 0, &body);
}

/// Acts as the server until authentication is complete.
fn log_in(world: &mut World, link: LinkId, number: u128) {
    let mut login = accounts().begin(number);
    loop {
        let (xid, token) = token(world);
        match login.step(&token).unwrap() {
            Answer::Challenge(next) => answer(world, link, xid, Some(&next)),
            Answer::Accepted(accepted) => {
                answer(world, link, xid, Some(&accepted.token));
                return;
            }
        }
    }
}

#[test]
fn requests_wait_for_the_login_of_each_connection() {
    let mut world = World::new("a");
    world.submit(1, get("/a", None));
    let link = connect(&mut world, "hush");
    log_in(&mut world, link, 1);
    assert_eq!(world.ops(), [OpCode::GetData]);
    world.give(Input::Disconnected { link });
    let link = connect(&mut world, "hush");
    log_in(&mut world, link, 2);
    assert_eq!(world.sent().len(), 1, "the read is sent again");
}

#[test]
fn a_refusal_ends_the_session_and_says_why() {
    let refused = |err, said: Option<&[u8]>| {
        let mut world = World::new("a");
        world.submit(1, set("/a"));
        let link = connect(&mut world, "wrong");
        let (xid, _) = self::token(&mut world);
        let mut body = Vec::new();
        put_buffer(&mut body, said);
        world.reply(link, xid, 0, err, &body);
        let Some(Error::LoginRefused { user, why }) = world.session.ending().cloned() else {
            panic!("{:?}", world.session.ending());
        };
        assert_eq!(user, "bob");
        assert_eq!(world.completed().len(), 1);
        why
    };
    assert_eq!(refused(ErrorCode::AuthFailed.number(), None), "wrong username or password");
    assert!(refused(0, None).contains("JAAS"));
    assert!(refused(0, Some(b"nonsense")).contains("DIGEST-MD5"));
}
