//! PgBouncer in transaction mode, in front of a PostgreSQL server.

use crate::databases::{
    DatabaseServer, POSTGRES_USER, START_TIME_MAX, command_as_server_user, new_temp_dir,
};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A connection pooler that stops when it is dropped.
#[derive(Debug)]
pub struct PgBouncer {
    process: Child,
    _directory: TempDir,
}

impl PgBouncer {
    /// Serves the database `postgres` of `server` on a loopback port.
    ///
    /// # Errors
    /// If PgBouncer is not installed, or does not listen in time.
    pub fn start(server: &DatabaseServer, port: u16) -> Result<PgBouncer> {
        let directory = new_temp_dir()?;
        let (program, file) = (directory.path().join("pgbouncer"), directory.path().join("ini"));
        // Run a copy of the program. PgBouncer refuses to run as root, and the `postgres` user
        // cannot read the original in root's cache.
        let installed = crate::tool_cache_dir()?.join("pgbouncer/usr/sbin/pgbouncer");
        fs::copy(installed, &program).context("PgBouncer is not installed")?;
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={} user={POSTGRES_USER}\n[pgbouncer]\n\
             listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n\
             pool_mode = transaction\nserver_round_robin = 1\nserver_login_retry = 1\n",
            server.port()
        );
        fs::write(&file, settings)?;
        let process = command_as_server_user(&program).arg(file).stderr(Stdio::null()).spawn()?;
        let (bouncer, began) = (PgBouncer { process, _directory: directory }, Instant::now());
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            ensure!(began.elapsed() < START_TIME_MAX, "PgBouncer does not listen");
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(bouncer)
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
