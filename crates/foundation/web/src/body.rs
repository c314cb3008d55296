//! Streaming for request and response bodies that are too large to hold in memory.
//!
//! Handlers work with files and decoders on a thread that may block. A [`BlockingBodyReader`] gives
//! such a thread the request body as a [`Read`]. A [`StreamingBody`] takes the bytes that such a
//! thread reads, and sends them to the client.

use axum::body::Body;
use hyper::StatusCode;
use hyper::body::{Body as _, Bytes, Frame};
use std::future::poll_fn;
use std::io::{self, Read};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Why a body could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// The body exceeds this many bytes, the limit of its handler.
    #[error("the body is longer than {0} bytes")]
    TooLong(usize),
    /// The sender paused for too long.
    #[error("the body did not arrive in time")]
    TimedOut,
    /// The connection ended within the body, or a chunk was malformed.
    #[error("the body is incomplete or malformed")]
    Incomplete,
}

impl BodyError {
    /// The status with which a server refuses the request.
    #[must_use]
    pub fn status(self) -> StatusCode {
        match self {
            BodyError::TooLong(_) => StatusCode::PAYLOAD_TOO_LARGE,
            BodyError::TimedOut => StatusCode::REQUEST_TIMEOUT,
            BodyError::Incomplete => StatusCode::BAD_REQUEST,
        }
    }
}

/// Reads a whole body of at most `bytes_max`.
///
/// # Errors
/// If it is longer, or the client stops sending.
pub async fn read_body(
    mut body: Body,
    bytes_max: usize,
    idle_max: Duration,
) -> Result<Vec<u8>, BodyError> {
    collect_body(&mut body, bytes_max, idle_max).await
}

/// Like [`read_body`], but discards the rest of a body that is too long, up to 1 GiB. A client that
/// is still sending when the connection closes gets a reset instead of the response.
///
/// # Errors
/// As for [`read_body`].
pub async fn read_or_discard_body(
    mut body: Body,
    bytes_max: usize,
    idle_max: Duration,
) -> Result<Vec<u8>, BodyError> {
    let result = collect_body(&mut body, bytes_max, idle_max).await;
    let mut discarded = 0;
    while matches!(result, Err(BodyError::TooLong(_)))
        && discarded < 1 << 30
        && let Some(Ok(bytes)) = next_chunk(&mut body, idle_max).await
    {
        discarded += bytes.len();
    }
    result
}

async fn collect_body(
    body: &mut Body,
    bytes_max: usize,
    idle_max: Duration,
) -> Result<Vec<u8>, BodyError> {
    let mut all = Vec::new();
    while let Some(bytes) = next_chunk(body, idle_max).await {
        let bytes = bytes.map_err(|error| {
            let timed_out = error.kind() == io::ErrorKind::TimedOut;
            if timed_out { BodyError::TimedOut } else { BodyError::Incomplete }
        })?;
        if all.len() + bytes.len() > bytes_max {
            return Err(BodyError::TooLong(bytes_max));
        }
        all.extend_from_slice(&bytes);
    }
    Ok(all)
}

/// The next bytes of a body; `None` at its end.
async fn next_chunk(body: &mut Body, idle_max: Duration) -> Option<io::Result<Bytes>> {
    loop {
        let frame = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx));
        match timeout(idle_max, frame).await {
            Err(_) => return Some(Err(io::ErrorKind::TimedOut.into())),
            Ok(None) => return None,
            Ok(Some(Err(error))) => return Some(Err(io::Error::other(error))),
            Ok(Some(Ok(frame))) => {
                if let Ok(bytes) = frame.into_data() {
                    return Some(Ok(bytes));
                }
            }
        }
    }
}

/// A request body, for a thread that may block. Only a few chunks are buffered, so a slow reader
/// applies backpressure to the client.
#[derive(Debug)]
pub struct BlockingBodyReader {
    chunks: mpsc::Receiver<io::Result<Bytes>>,
    current: Bytes,
}

impl BlockingBodyReader {
    /// Starts receiving the body. Reading fails if the client sends nothing for `idle_max`.
    #[must_use]
    pub fn begin(mut body: Body, idle_max: Duration) -> BlockingBodyReader {
        let (origin, chunks) = mpsc::channel(PIECES_MAX);
        tokio::spawn(async move {
            while let Some(piece) = next_chunk(&mut body, idle_max).await {
                let is_over = piece.is_err();
                if origin.send(piece).await.is_err() || is_over {
                    return; // the reader is done, or the client failed
                }
            }
        });
        BlockingBodyReader { chunks, current: Bytes::new() }
    }
}

impl Read for BlockingBodyReader {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            match self.chunks.blocking_recv() {
                Some(piece) => self.current = piece?,
                None => return Ok(0),
            }
        }
        let count = self.current.len().min(buf.len());
        buf[..count].copy_from_slice(&self.current.split_to(count));
        Ok(count)
    }
}

/// A response body that is read in chunks, as fast as the client receives it.
#[derive(Debug)]
pub struct StreamingBody(mpsc::Receiver<io::Result<Bytes>>);

impl StreamingBody {
    /// Sends `len` bytes of `source`, which is read on a blocking thread.
    pub fn begin(source: impl Read + Send + 'static, len: u64) -> Body {
        let (origin, pieces) = mpsc::channel(PIECES_MAX);
        let mut source = source.take(len);
        tokio::task::spawn_blocking(move || {
            loop {
                let mut piece = vec![0; PIECE_BYTES];
                let piece = match source.read(&mut piece) {
                    Ok(0) => return,
                    Ok(count) => {
                        piece.truncate(count);
                        Ok(Bytes::from(piece))
                    }
                    Err(error) => Err(error),
                };
                let is_over = piece.is_err();
                if origin.blocking_send(piece).is_err() || is_over {
                    return; // the client left, or the source failed
                }
            }
        });
        Body::new(StreamingBody(pieces))
    }
}

impl hyper::body::Body for StreamingBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(cx).map(|piece| piece.map(|piece| piece.map(Frame::data)))
    }
}

/// The size of the chunks that are read from a file.
const PIECE_BYTES: usize = 64 << 10;
/// The number of chunks buffered while the receiving side is slower than the sending side.
const PIECES_MAX: usize = 4;
