//! `backup --local`: fetches a snapshot from the server on this machine, or in another pod. The
//! server has caught up with a quorum first, and the snapshot is exact.

use crate::backup::copy::ReceivedSnapshot;
use crate::backup::pod::{self, PodFailure};
use crate::backup::snapshot::reword_corruption_error;
use crate::backup::stream::{Stream, copy_and_sync};
use crate::backup::summary::summarize;
use crate::control::ControlConnection;
use crate::progress::progress_line;
use anyhow::{Context, Result, bail};
use base::Zxid;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Chain, Cursor, Read, Take};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::{Compression, SnapshotReader};

/// The server from which a backup is taken.
#[derive(Debug)]
pub(crate) struct LocalServer {
    connection: ControlConnection,
    pod_failure: PodFailure,
    /// The ensemble's identity, once a snapshot is fetched. One with ZooKeeper may have none.
    pub(crate) identity: Option<u64>,
}

impl LocalServer {
    pub(crate) fn connect(data_dir: &Path) -> Result<LocalServer> {
        let connection = ControlConnection::open(data_dir, "--from-data reads its files")?;
        Ok(LocalServer { connection, pod_failure: PodFailure::default(), identity: None })
    }

    pub(crate) fn connect_in_pod(pod: &str, data_dir: &Path) -> Result<LocalServer> {
        let (stream, pod_failure) = pod::connect(pod, data_dir)?;
        let connection = ControlConnection(BufReader::new(stream));
        Ok(LocalServer { connection, pod_failure, identity: None })
    }

    /// Requests a snapshot. Read all of it before the next request.
    pub(crate) fn request_snapshot(&mut self) -> Result<IncomingSnapshot> {
        let header = self.request("backup", SNAPSHOT_TIME_MAX)?;
        let mut numbers = header.split(' ').map_while(|word| u64::from_str_radix(word, 16).ok());
        let (zxid, size) = numbers.next().zip(numbers.next()).context("a malformed response")?;
        self.identity = numbers.next();
        let socket = &mut self.connection.0;
        let mut beginning = Vec::new();
        socket.take(size.min(Compression::BEGINNING_SIZE as u64)).read_to_end(&mut beginning)?;
        let buffered = socket.buffer().len();
        beginning.extend(socket.buffer());
        socket.consume(buffered);
        Ok(IncomingSnapshot {
            zxid: Zxid(zxid.cast_signed()),
            compression: Compression::of(&beginning),
            body: Body {
                bytes: Cursor::new(beginning).chain(socket.get_ref().try_clone()?).take(size),
                size,
                pod_failure: Arc::clone(&self.pod_failure),
            },
        })
    }

    /// Lets the server report the time of this backup in its metrics.
    pub(crate) fn report_stored(&mut self) {
        if let Err(error) = self.request("stored", REPORT_TIME_MAX) {
            eprintln!("quorate: the backup is complete, but the metrics will not show it: {error}");
        }
    }

    fn request(&mut self, request: &str, time_max: Duration) -> Result<String> {
        let response = self.connection.request(request, time_max);
        if response.is_err()
            && let Some(cause) = self.pod_failure.get()
        {
            bail!("{cause}");
        }
        response
    }
}

/// A snapshot that the server is sending.
#[derive(Debug)]
pub(crate) struct IncomingSnapshot {
    /// The snapshot is the exact state after this transaction.
    pub(crate) zxid: Zxid,
    compression: Compression,
    body: Body,
}

impl IncomingSnapshot {
    /// Reads the snapshot as it arrives.
    pub(crate) fn into_reader(self) -> Result<SnapshotReader<Stream>> {
        let stream = Stream::Input(Arc::new(Mutex::new(self.body)));
        SnapshotReader::open(&stream, Path::new("the server's snapshot"), self.compression)
            .map_err(reword_corruption_error)
    }

    /// Saves the snapshot in a temporary file in `dir`, and verifies it.
    pub(crate) fn save(mut self, dir: &Path) -> Result<ReceivedSnapshot> {
        let path = dir.join("received");
        let progress = progress_line("receiving", self.body.size);
        let saved =
            File::create(&path).and_then(|file| copy_and_sync(&mut self.body, &file, &progress));
        saved.with_context(|| path.display().to_string())?;
        Ok(ReceivedSnapshot { summary: summarize(&path, Some(self.zxid))?, path })
    }
}

/// The bytes of a snapshot. It is an error if they end early.
#[derive(Debug)]
struct Body {
    bytes: Take<Chain<Cursor<Vec<u8>>, UnixStream>>,
    size: u64,
    pod_failure: PodFailure,
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.bytes.read(buffer)?;
        if read == 0 && !buffer.is_empty() && self.bytes.limit() > 0 {
            let received = self.size - self.bytes.limit();
            let text = match self.pod_failure.get() {
                Some(cause) => format!("after {received} bytes: {cause}"),
                None => format!("the server has stopped after {received} bytes of the snapshot"),
            };
            return Err(io::Error::other(text));
        }
        Ok(read)
    }
}

const SNAPSHOT_TIME_MAX: Duration = Duration::from_secs(3600);
const REPORT_TIME_MAX: Duration = Duration::from_secs(30);
