//! A member over an engine that says what the test has written down.

use super::{Config, Member, Start};
use crate::engines::{Beginning, EngineConfig, MemberEngine, StartEngine};
use crate::recovery::RecoverError;
use crate::testing::{CONFIG, entry};
use crate::{CheckpointConfig, Input, OneThread, Shared};
use base::{ConnectionId, Lsn, Machine, Rng, Time, WallTime, Zxid};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use keeper::{Clients, Connection};
use std::sync::Arc;
use tree::Tree;

#[test]
fn a_delivery_that_waits_for_the_disk_is_applied_if_a_state_fails_to_arrive() {
    let (link, now, wall, out) = (LinkId(1), Time::ZERO, WallTime(0), &mut Vec::new());
    let script = Script(vec![
        Output::Deliver { at: Zxid(1), context: None, item: entry(1, "own"), after: Lsn(1) },
        Output::FetchSnapshot { link, at: Zxid(9), rest: Bytes::new() },
    ]);
    let config = Config {
        keeper: Arc::new(keeper::Config::standalone()),
        checkpoint: CheckpointConfig { txns: 100, log_bytes: None },
        engine: EngineConfig::Other(Arc::new(script)),
        tree: CONFIG,
        field_size_max: 1 << 20,
    };
    let shared = OneThread::<Nobody>::new(Tree::new(CONFIG));
    let (start, rng) = (Start::default(), Rng::new(1));
    let mut member = Member::recover(shared.clone(), &config, start, now, wall, rng, out).unwrap();
    assert_eq!(member.fetches_on(), Some(link));
    member.handle(now, Input::LinkDown { link, reason: String::new() }, out);
    assert!(shared.read(|tree| tree.find("/n1").is_none()));
    member.handle(now, Input::Durable { upto: Lsn(1), wall }, out);
    assert!(shared.read(|tree| tree.find("/n1").is_some()));
}

/// Says this at its start, and nothing later.
#[derive(Clone, Debug)]
struct Script(Vec<Output>);

impl StartEngine for Script {
    fn start(&self, beginning: Beginning<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
        beginning.out.extend_from_slice(&self.0);
        Ok(Box::new(self.clone()))
    }
}

impl MemberEngine for Script {}

impl Machine for Script {
    type Input = broadcast::Input;
    type Output = Output;

    fn handle(&mut self, _: Time, _: broadcast::Input, _: &mut Vec<Output>) {}

    fn deadline(&self) -> Option<Time> {
        None
    }
}

#[derive(Default)]
struct Nobody;

impl Clients for Nobody {
    fn with(&mut self, _: ConnectionId, _: &mut dyn FnMut(&mut Connection)) {}

    fn look_at_all(&mut self, _: &mut dyn FnMut(&Connection)) {}
}
