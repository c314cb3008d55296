//! Randomized test with clients on all members: messages, deliveries, reconnects and elections
//! interleave in any order.

use super::ensemble::{Client, Cluster, Ensemble};
use super::harness::{ReceivedFrame, create, multi, request};
use super::{delete, get, path, set};
use crate::LocalSessionMode;
use base::Rng;
use wire::{ErrorCode, OpCode};

/// A client and the replies that it expects.
struct ModelClient {
    client: Client,
    next: i32,
    /// Requests without a reply, oldest first, each with the minimum zxid of its reply.
    waits_for: Vec<(i32, i64)>,
    reads_linearizably: bool,
}

impl ModelClient {
    /// Sends a random request. `told` is the highest zxid that any client has received.
    fn ask(&mut self, ensemble: &mut Ensemble, rng: &mut Rng, told: i64) {
        if ensemble.is_closed(self.client) {
            return;
        }
        let node = format!("/{}", rng.below(4));
        let xid = self.next;
        let frame = match rng.below(8) {
            6 => request(xid, OpCode::Create, create(&node, b"", 1)),
            7 => request(xid, OpCode::Multi, multi(&[(&node, 1)])),
            0 => request(xid, OpCode::Create, create(&node, b"", 0)),
            1 => request(xid, OpCode::SetData, set(&node, b"data")),
            2 => request(xid, OpCode::Sync, path(&node)),
            3 => request(xid, OpCode::Multi, multi(&[(&node, 0)])),
            4 => request(xid, OpCode::Delete, delete(&node, -1)),
            _ => request(xid, OpCode::Exists, get(&node, false)),
        };
        ensemble.send(self.client, frame);
        self.waits_for.push((self.next, if self.reads_linearizably { told } else { 0 }));
        self.next += 1;
    }

    /// Checks that replies arrive in request order, and only once. Returns the last zxid received.
    fn check(&mut self, ensemble: &mut Ensemble) -> i64 {
        let frame = ensemble[self.client.of].got(self.client.slot);
        let expected = self.waits_for.drain(..frame.len());
        for (frame, (xid, must_see)) in frame.iter().zip(expected) {
            assert_eq!(frame.xid(), xid);
            // If a write is rejected before it is forwarded, its reply reflects only this member's
            // state.
            let is_refused = frame.err() == ErrorCode::EphemeralOnLocalSession.number();
            let sees_all = is_refused || frame.zxid() >= must_see;
            assert!(sees_all, "{xid} shows {}, not {must_see}", frame.zxid());
        }
        let zxids: Vec<i64> = frame.iter().map(ReceivedFrame::zxid).collect();
        assert!(zxids.is_sorted(), "what a client sees never goes back");
        zxids.last().copied().unwrap_or_default()
    }

    /// Sets the client's read level.
    fn choose(&self, ensemble: &mut Ensemble) {
        let level: &[u8] = if self.reads_linearizably { b"linearizable" } else { b"local" };
        ensemble.send(self.client, super::linearizable::auth("reads", level));
        assert_eq!(ensemble.got(self.client).len(), 1);
    }

    /// Reconnects, with a new session if the old one was local to another member.
    fn come_back(&mut self, ensemble: &mut Ensemble, of: usize) {
        let client = ensemble.resume(self.client, of);
        let is_renewed = ensemble[of].is_renewed(client.slot);
        self.client = if is_renewed { client } else { ensemble.session(of) };
        self.waits_for.clear();
        self.choose(ensemble);
    }
}

/// Asserts that no session is both local and global.
fn check_sessions(ensemble: &Ensemble) {
    for of in 0..3 {
        let keeper = &ensemble[of].keeper;
        let mut locals = keeper.local_sessions().buckets().flat_map(|(_, sessions)| sessions);
        assert!(locals.all(|session| keeper.global_sessions().get(*session).is_none()));
    }
}

fn run(seed: u64, locals: LocalSessionMode) {
    let mut rng = Rng::new(seed);
    let mut ensemble = Ensemble::with(|config| config.local_sessions = locals);
    let mut clients: Vec<ModelClient> = (0..6)
        .map(|n| ModelClient {
            client: ensemble.session(n % 3),
            next: 1,
            waits_for: Vec::new(),
            reads_linearizably: n < 4,
        })
        .collect();
    clients.iter().for_each(|model_client| model_client.choose(&mut ensemble));
    let mut told = 0;
    for _ in 0..400 {
        let of = usize::try_from(rng.below(3)).unwrap();
        let asker = usize::try_from(rng.below(6)).unwrap();
        match rng.below(40) {
            0 => ensemble.elect(of),
            1 => clients[asker].come_back(&mut ensemble, of),
            2..=15 => clients[asker].ask(&mut ensemble, &mut rng, told),
            16..=20 if of != ensemble.primary => ensemble.carry_from(of),
            21..=25 => ensemble.answer_read(),
            26..=31 => ensemble.decide(),
            _ => ensemble.receive(of),
        }
        for model_client in &mut clients {
            told = told.max(model_client.check(&mut ensemble));
        }
        check_sessions(&ensemble);
    }
    ensemble.run();
    for model_client in &mut clients {
        model_client.check(&mut ensemble);
        assert!(model_client.waits_for.is_empty() || ensemble.is_closed(model_client.client));
    }
    ensemble.check_agreement();
}

#[test]
fn every_request_is_answered_once_in_order_or_its_connection_is_closed_and_reads_see_all() {
    for locals in [LocalSessionMode::Off, LocalSessionMode::Fixed, LocalSessionMode::Upgradable] {
        sim_kit::seeds::for_each(0..100, |seed| run(seed, locals));
    }
}
