//! Questions between agents: one connection each, with one frame in each direction.
//!
//! ```text
//! | length of the message 3 | kind 1 | the message, sealed |      little-endian
//! ```

use bytes::Bytes;
use keyring::{Keyring, Purpose};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use swim::Silence;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

/// For which part of an agent a question is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Gossip = 0,
    /// For the parts above the gossip: [`crate::letters`].
    Letter = 1,
}

impl Kind {
    const fn purpose(self) -> Purpose<'static> {
        match self {
            Kind::Gossip => Purpose::Question,
            Kind::Letter => Purpose::Letter,
        }
    }
}

/// Asks another agent, and waits for its answer.
///
/// # Errors
/// What kind of silence there was. It says what has become of the other one.
pub(crate) async fn ask(
    to: SocketAddr,
    kind: Kind,
    question: &[u8],
    within: Duration,
    keys: &Keyring,
) -> Result<Bytes, Silence> {
    let end = Instant::now() + within;
    // An answer may take long, and a connection must not.
    let mut stream = match timeout(within.min(CONNECT_MAX), TcpStream::connect(to)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            return Err(Silence::Refused);
        }
        Ok(Err(_)) | Err(_) => return Err(Silence::Unreachable),
    };
    let exchange = async {
        let sealed = keys.seal(kind.purpose(), question);
        write(&mut stream, kind, &sealed).await.ok()?;
        let (_, answer) = read(&mut stream).await.ok()?;
        keys.open(Purpose::Answer(&sealed), &answer)
    };
    let answer = timeout_at(end, exchange).await.ok().flatten();
    answer.map(Bytes::from).ok_or(Silence::Stalled)
}

/// A question that has come, and its connection.
pub(crate) struct Asked {
    stream: TcpStream,
    sealed: Vec<u8>,
    pub(crate) kind: Kind,
    pub(crate) question: Bytes,
}

impl Asked {
    /// Reads the question of a new connection; `None` if it is a stranger's, or does not come.
    pub(crate) async fn read(mut stream: TcpStream, keys: &Keyring) -> Option<Asked> {
        let (kind, sealed) = timeout(PATIENCE, read(&mut stream)).await.ok()?.ok()?;
        let question = keys.open(kind.purpose(), &sealed)?.into();
        Some(Asked { stream, sealed, kind, question })
    }

    /// Sends the answer.
    pub(crate) async fn answer(mut self, answer: &[u8], keys: &Keyring) {
        let answer = keys.seal(Purpose::Answer(&self.sealed), answer);
        // One that has gone will ask again.
        let _ = timeout(PATIENCE, write(&mut self.stream, self.kind, &answer)).await;
    }
}

async fn write(stream: &mut TcpStream, kind: Kind, message: &[u8]) -> io::Result<()> {
    let length = u32::try_from(message.len()).map_err(io::Error::other)?;
    if length > FRAME_MAX {
        return Err(io::Error::other("the message is too long"));
    }
    let mut frame = Vec::with_capacity(4 + message.len());
    frame.extend_from_slice(&(length | (kind as u32) << 24).to_le_bytes());
    frame.extend_from_slice(message);
    stream.write_all(&frame).await
}

/// Reads a frame. Its memory grows with what comes, not with what the length claims.
async fn read(stream: &mut TcpStream) -> io::Result<(Kind, Vec<u8>)> {
    let head = stream.read_u32_le().await?;
    let kind = match head >> 24 {
        0 => Kind::Gossip,
        1 => Kind::Letter,
        _ => return Err(io::Error::other("not an agent frame")),
    };
    let length = u64::from(head & FRAME_MAX);
    let mut message = Vec::new();
    stream.take(length).read_to_end(&mut message).await?;
    if message.len() as u64 == length {
        Ok((kind, message))
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

/// The longest frame, in bytes: several times what an agent puts into an answer.
const FRAME_MAX: u32 = (1 << 24) - 1;
/// How long an agent waits for a connection: it includes a second try of the system.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// How long an agent waits for a question, and for its answer to be taken.
const PATIENCE: Duration = Duration::from_secs(10);
