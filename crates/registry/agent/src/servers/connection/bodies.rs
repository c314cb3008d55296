//! Streams an HTTP body of any length over a connection, as parts followed by an empty one.

use super::{BODY_PART_BYTES, REQUEST_MAX_BYTES, ServerConnection};
use axum::body::Body;
use bytes::Bytes;
use futures_core::Stream;
use minicbor::bytes::{ByteSlice, ByteVec};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// The parts of a body that is being received.
pub(in crate::servers) type BodySender = mpsc::Sender<io::Result<Bytes>>;

struct ReceivedParts(mpsc::Receiver<io::Result<Bytes>>);

/// A body, and what [`ServerConnection::receive_body`] needs to fill it.
pub(in crate::servers) fn body_channel() -> (BodySender, Body) {
    let (sender, parts) = mpsc::channel(QUEUED_PARTS_MAX);
    (sender, Body::from_stream(ReceivedParts(parts)))
}

impl ServerConnection {
    /// After an error, drop the connection. The peer then knows that the body is incomplete.
    pub(in crate::servers) async fn send_body(&mut self, body: Body) -> io::Result<()> {
        let mut chunks = body.into_data_stream();
        while let Some(chunk) =
            timeout(STALL_MAX, poll_fn(|context| Pin::new(&mut chunks).poll_next(context))).await?
        {
            for part in chunk.map_err(io::Error::other)?.chunks(BODY_PART_BYTES) {
                self.send_part(part).await?;
            }
        }
        self.send_part(&[]).await
    }

    async fn send_part(&mut self, part: &[u8]) -> io::Result<()> {
        timeout(STALL_MAX, self.send(&<&ByteSlice>::from(part))).await?
    }

    /// Ends early if the body is dropped. An error of the connection becomes one of the body.
    pub(in crate::servers) async fn receive_body(&mut self, sender: BodySender) {
        loop {
            let part = timeout(STALL_MAX, self.receive::<ByteVec>(REQUEST_MAX_BYTES)).await;
            let part = part.map_err(io::Error::from).flatten().map(|it| Bytes::from(Vec::from(it)));
            let has_failed = part.is_err();
            if part.as_ref().is_ok_and(Bytes::is_empty) {
                return;
            }
            if sender.send(part).await.is_err() || has_failed {
                return;
            }
        }
    }
}

impl Stream for ReceivedParts {
    type Item = io::Result<Bytes>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(context)
    }
}

/// How many parts wait for a slow reader.
const QUEUED_PARTS_MAX: usize = 4;
/// How long the sender or the receiver of a body may pause.
const STALL_MAX: Duration = Duration::from_secs(120);
