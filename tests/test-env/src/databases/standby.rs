//! PostgreSQL standbys, and their promotion.

use crate::databases::{
    DatabaseKind, DatabaseServer, POSTGRES_USER, command_as_server_user, postgres_bin_dir,
    postgres_user,
};
use anyhow::{Result, ensure};
use std::os::unix::fs::chown;

impl DatabaseServer {
    /// Starts a standby of this PostgreSQL server, with these settings, on a loopback port.
    ///
    /// # Errors
    /// If the base backup fails, or the standby does not start.
    pub fn start_standby(&self, port: u16, settings: &[&str]) -> Result<DatabaseServer> {
        let mut standby = DatabaseServer::without_data(DatabaseKind::Postgres, settings)?;
        if let Some((user, group)) = postgres_user()? {
            chown(standby.directory.path(), Some(user), Some(group))?;
        }
        let output = command_as_server_user(&postgres_bin_dir()?.join("pg_basebackup"))
            .args(["--write-recovery-conf", "--no-sync", "--checkpoint=fast", "-U", POSTGRES_USER])
            .args(["-p", &self.port.to_string(), "-h"])
            .arg(self.data_dir())
            .arg("-D")
            .arg(standby.data_dir())
            .output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        standby.listen_at(port);
        standby.start_again()?;
        Ok(standby)
    }

    /// Promotes this standby to primary.
    ///
    /// # Errors
    /// If the server is not a standby.
    pub fn promote(&self) -> Result<()> {
        ensure!(self.run_sql("SELECT pg_promote()")? == "t", "the promotion did not end");
        Ok(())
    }

    /// The loopback port from [`DatabaseServer::listen_at`].
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }
}
