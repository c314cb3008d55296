//! What the room must be told of an engine beyond the contract in `broadcast`.

use crate::{Disk, Room};
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Channel, Input, Item, Output, Record};
use bytes::Bytes;
use std::fmt::Debug;
use std::time::Duration;

/// An engine and its protocol, as the room needs them. The value has what all members are told at
/// their start: tests change it in [`Room::setup`] before they start a member.
pub trait Protocol: Sized {
    /// The engine.
    type Engine: Machine<Input = Input, Output = Output>;
    /// What a member says of itself to tests: [`Room::status`].
    type Status;
    /// What members send each other.
    type Message: Clone + Debug;
    /// What the invariants remember of everything that was ever seen in a room.
    type Seen: Default;

    /// The port on which members connect to each other.
    const CHANNEL: Channel;
    /// The registers of which each new value must be larger than the last, such as Raft's term.
    const GROWING: &'static [&'static str];

    /// Whether a new view voids what was proposed before it, so that the service proposes it again.
    const PROPOSES_AGAIN: bool = false;

    /// Members with these numbers, and settings that suit most tests. [`address`](crate::address)
    /// says where each listens.
    fn new(voters: &[u64], learners: &[u64]) -> Self;

    /// Starts a member from what is durable. An item that changes the members is read by
    /// [`named`](crate::named).
    ///
    /// # Panics
    /// If the engine refuses what it finds.
    fn recover(
        &self,
        node: NodeId,
        disk: &Disk,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Self::Engine;

    /// How long a member waits for its leader, before chance adds to it.
    fn election_timeout(&self) -> Duration;

    /// Draws other settings, for a random world.
    fn vary(&mut self, rng: &mut Rng);

    /// What the engine says of itself.
    fn status(engine: &Self::Engine) -> Self::Status;

    /// The engine's view of itself in a line, for a wait that has failed.
    fn describe(engine: &Self::Engine) -> String;

    /// The leadership period that the member is in. Of several that say they are primary, the one in
    /// the latest period counts.
    fn period(engine: &Self::Engine) -> u64;

    /// Whether the member may serve clients, as primary or replica.
    fn is_serving(engine: &Self::Engine) -> bool;

    /// The members as this one knows them; `None` while a change of them is under way.
    fn members(engine: &Self::Engine) -> Option<Vec<u64>>;

    /// Whether a change of the members can be proposed here now.
    fn may_reconfigure(engine: &Self::Engine) -> bool;

    /// The service has applied an item. Engines that cannot look into items learn so who the members are.
    fn applied(
        _engine: &mut Self::Engine,
        _now: Time,
        _at: Zxid,
        _item: &Item,
        _out: &mut Vec<Output>,
    ) {
    }

    /// A member is about to go on with what its disk holds.
    fn started(room: &Room<Self>, seen: &mut Self::Seen, id: u64);

    /// Checks the invariants after a step of this member.
    ///
    /// # Panics
    /// If one is broken.
    fn check(room: &Room<Self>, seen: &mut Self::Seen, id: u64);

    /// Checks a message that leaves now: what it says of its sender's disk must be so. The receiver
    /// is not known if its side of the connection is gone.
    ///
    /// # Panics
    /// If it is not.
    fn check_sent(
        room: &Room<Self>,
        seen: &mut Self::Seen,
        way: (u64, Option<u64>),
        message: &Self::Message,
    );

    /// How many members have led, each in a period of its own.
    fn led(seen: &Self::Seen) -> usize;

    /// The message as a frame.
    fn frame(message: &Self::Message) -> Item;

    /// The messages in these frames.
    fn messages(frames: &Bytes) -> Vec<Self::Message>;

    /// What these frames say, for the log of a test that fails.
    fn show(frames: &Bytes) -> String {
        format!("{:?}", Self::messages(frames))
    }

    /// How a member greets that the test plays: `to` is there if it has dialled.
    fn greeting(from: NodeId, to: Option<NodeId>) -> Self::Message;

    /// What a message says, for transcripts; `None` if it is not worth a line.
    fn said(message: &Self::Message) -> Option<String>;

    /// What a record says, for transcripts.
    fn recorded(record: &Record) -> String;
}
