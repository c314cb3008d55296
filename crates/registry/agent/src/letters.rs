//! Letters: what the parts of agents above the gossip ask each other, over a connection each.

use keyring::Order;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use registry::{Session, Subject};
use std::sync::{Mutex, PoisonError};
use tokio::sync::{Semaphore, mpsc, oneshot};

/// A letter on its way to where it is answered.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Letter {
    /// The data centre that it is for; `None` for the one in which it arrives.
    #[n(0)]
    pub(crate) datacenter: Option<String>,
    #[n(1)]
    pub(crate) wish: Wish,
}

/// What one agent wants of another.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Wish {
    /// To carry out an order with its own keys. The answer is a `Result<Vec<String>, String>`.
    #[n(0)]
    Keys(#[n(0)] Order),
    /// To have all agents of its data centre do that. The answer is a
    /// [`Census`](crate::rotation::Census).
    #[n(1)]
    AllKeys(#[n(0)] Order),
    /// To answer what a client has asked another agent over HTTP. The answer is a
    /// [`Told`](crate::centres::Told).
    #[n(2)]
    Request(#[n(0)] Request),
    /// To answer a query of a name, with the message of the answer.
    #[n(3)]
    Query(#[n(0)] Query),
    /// To say what it knows of notes about a subject. The answer is a [`Context`](registry::Context).
    #[n(4)]
    Seen(#[n(0)] Subject),
    /// To answer as soon as it knows all of this.
    #[n(5)]
    Knows(#[n(0)] Session),
}

/// A request over HTTP.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Request {
    #[n(0)]
    pub(crate) method: String,
    #[n(1)]
    pub(crate) target: String,
    #[n(2)]
    pub(crate) body: ByteVec,
}

/// A query over DNS.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Query {
    #[n(0)]
    pub(crate) message: ByteVec,
    /// Whether there is room for a long answer.
    #[n(1)]
    pub(crate) is_by_tcp: bool,
}

/// A letter that has come, and the way back.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) letter: Letter,
    pub(crate) answer: oneshot::Sender<Vec<u8>>,
}

/// Where the letters of one agent arrive.
#[derive(Debug)]
pub(crate) struct Mail {
    sender: mpsc::Sender<Delivery>,
    receiver: Mutex<Option<mpsc::Receiver<Delivery>>>,
    seats: Semaphore,
}

impl Mail {
    pub(crate) fn new() -> Mail {
        let (sender, receiver) = mpsc::channel(1);
        Mail { sender, receiver: Mutex::new(Some(receiver)), seats: Semaphore::new(LETTERS_MAX) }
    }

    /// The letters, for the one who answers them; `None` if somebody does already.
    pub(crate) fn receiver(&self) -> Option<mpsc::Receiver<Delivery>> {
        self.receiver.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Has a letter answered. `None` if nobody does that, or too many wait: then its sender asks
    /// another agent.
    pub(crate) async fn answer(&self, text: &[u8]) -> Option<Vec<u8>> {
        let _seat = self.seats.try_acquire().ok()?;
        let letter = minicbor::decode(text).ok()?;
        let (answer, told) = oneshot::channel();
        self.sender.send(Delivery { letter, answer }).await.ok()?;
        told.await.ok()
    }
}

/// Letters that are answered at the same time. Most of them wait for a change.
const LETTERS_MAX: usize = 1_000;
