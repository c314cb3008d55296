//! `backup --local`: fetches a snapshot from the server on this machine. The server has caught up
//! with a quorum first, and the snapshot is exact.

use crate::backup::snapshot::{TreeSnapshot, load};
use crate::control::ControlConnection;
use anyhow::{Context, Result, ensure};
use base::Zxid;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

/// The server from which a backup is taken.
#[derive(Debug)]
pub(crate) struct LocalServer {
    connection: ControlConnection,
    /// The ensemble's identity, once a snapshot is fetched. One with older members may have none.
    pub(crate) identity: Option<u64>,
}

impl LocalServer {
    pub(crate) fn connect(data_dir: &Path) -> Result<LocalServer> {
        let connection = ControlConnection::open(data_dir, "--from-data reads its files")?;
        Ok(LocalServer { connection, identity: None })
    }

    /// Fetches the snapshot, through a temporary file in `dir`.
    pub(crate) fn fetch_snapshot(&mut self, dir: &Path) -> Result<TreeSnapshot> {
        let header = self.connection.request("backup", SNAPSHOT_TIME_MAX)?;
        let mut numbers = header.split(' ').map_while(|word| u64::from_str_radix(word, 16).ok());
        let (zxid, size) = numbers.next().zip(numbers.next()).context("a malformed response")?;
        self.identity = numbers.next();
        let path = dir.join("received");
        let mut body = (&mut self.connection.0).take(size);
        let received = File::create(&path).and_then(|mut file| io::copy(&mut body, &mut file));
        let received = received.with_context(|| path.display().to_string())?;
        ensure!(received == size, "the server has stopped after {received} bytes of the snapshot");
        let snapshot = load(&path, Some(Zxid(zxid.cast_signed())))?;
        fs::remove_file(path)?;
        Ok(snapshot)
    }

    /// Lets the server report the time of this backup in its metrics.
    pub(crate) fn report_stored(&mut self) {
        if let Err(error) = self.connection.request("stored", REPORT_TIME_MAX) {
            eprintln!("quorate: the backup is complete, but the metrics will not show it: {error}");
        }
    }
}

const SNAPSHOT_TIME_MAX: Duration = Duration::from_secs(3600);
const REPORT_TIME_MAX: Duration = Duration::from_secs(30);
