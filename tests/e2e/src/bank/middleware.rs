//! The components between Python tellers and the databases: two API servers, the service of the
//! sagas, PgBouncer, and a synchronous standby that is promoted from time to time.

use crate::operator::wait_within;
use crate::servers::quorate_command;
use crate::signals::{KilledOnDrop, signal};
use crate::tx_server::{TxServer, python_command};
use anyhow::{Result, ensure};
use base::Rng;
use rustix::process::Signal;
use std::net::TcpStream;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};
use test_env::databases::{DatabaseServer, PgBouncer};
use test_env::free_port;

pub(super) struct PythonTellerServices {
    servers: [TxServer; 2],
    ensemble: String,
    /// The service of the sagas, and its URL.
    service: (KilledOnDrop, String),
    service_command: Command,
    service_port: u16,
    bouncer: Option<PgBouncer>,
    bouncer_port: u16,
    standby: DatabaseServer,
}

impl PythonTellerServices {
    pub(super) fn start(
        ensemble: &str,
        postgres: &DatabaseServer,
        mariadb: &DatabaseServer,
    ) -> Result<PythonTellerServices> {
        let (standby, bouncer_port) = (postgres.start_standby(free_port(), &[])?, free_port());
        postgres.run_sql("ALTER SYSTEM SET synchronous_standby_names = '*'")?;
        standby.run_sql("ALTER SYSTEM SET synchronous_standby_names = '*'")?;
        [postgres, &standby]
            .iter()
            .try_for_each(|one| one.run_sql("SELECT pg_reload_conf()").map(drop))?;
        let bouncer = Some(PgBouncer::start(postgres, bouncer_port)?);
        let (port, mut service_command) = (free_port(), python_command("accounts.py")?);
        service_command
            .args([port.to_string(), pgbouncer_parameters(bouncer_port)])
            .arg(mariadb.socket());
        let service =
            (spawn_service(&mut service_command, port)?, format!("http://127.0.0.1:{port}/"));
        // One API server connects through PgBouncer. The other connects directly, and lists the
        // standby as its first host.
        let both = format!("127.0.0.1:{},127.0.0.1:{}", standby.port(), postgres.port());
        let start = |hosts: &str| {
            let branch = mariadb.connection_string("bank");
            let databases = format!("bank postgres://postgres@{hosts}/postgres\nbranch {branch}\n");
            TxServer::start(quorate_command("tx")?, ensemble, &databases, &["--allow", &service.1])
        };
        let servers = [start(&format!("127.0.0.1:{bouncer_port}"))?, start(&both)?];
        Ok(PythonTellerServices {
            servers,
            ensemble: ensemble.to_owned(),
            service,
            service_command,
            service_port: port,
            bouncer,
            bouncer_port,
            standby,
        })
    }

    pub(super) fn teller_command(
        &self,
        number: usize,
        mariadb: &DatabaseServer,
    ) -> Result<Command> {
        let mut teller = python_command("teller.py")?;
        teller
            .args([number.to_string(), pgbouncer_parameters(self.bouncer_port)])
            .arg(mariadb.socket());
        teller.arg(&self.service.1).args([0, 1].map(|at| self.servers[(number + at) % 2].url()));
        Ok(teller)
    }

    /// Kills an API server or the service, makes an API server lose its session, or causes a
    /// PostgreSQL failover to the standby. The first four calls inject one fault of each kind.
    pub(super) fn inject_fault(
        &mut self,
        count: usize,
        postgres: &mut DatabaseServer,
        rng: &mut Rng,
    ) -> Result<()> {
        let server = &mut self.servers[rng.below(2) as usize];
        match if count < 4 { count as u64 } else { rng.below(4) } {
            0 => server.restart(),
            1 => {
                signal(&server.process, Signal::STOP)?;
                sleep(Duration::from_millis(rng.between(5_000, 6_500)));
                signal(&server.process, Signal::CONT)
            }
            2 => {
                self.service.0.kill()?;
                self.service.0.wait()?;
                self.service.0 = spawn_service(&mut self.service_command, self.service_port)?;
                Ok(())
            }
            _ => self.fail_over_postgres(postgres),
        }
    }

    fn fail_over_postgres(&mut self, postgres: &mut DatabaseServer) -> Result<()> {
        // Wait until the standby has caught up with the primary. The primary may have restarted,
        // and promoting the standby before it has caught up would lose commits.
        let end = postgres.run_sql("SELECT pg_current_wal_flush_lsn()")?;
        let in_sync =
            format!("SELECT sync_state = 'sync' AND flush_lsn >= '{end}' FROM pg_stat_replication");
        let has_caught_up = || Ok(postgres.run_sql(&in_sync)? == "t");
        wait_within(Duration::from_secs(60), "the standby has caught up", has_caught_up)?;
        postgres.kill()?;
        // Switch PgBouncer over first, so that the API servers connect to the standby before it is
        // promoted.
        self.bouncer = None;
        self.bouncer = Some(PgBouncer::start(&self.standby, self.bouncer_port)?);
        sleep(Duration::from_secs(1));
        self.standby.promote()?;
        std::mem::swap(postgres, &mut self.standby);
        self.standby = postgres.start_standby(self.standby.port(), &[])?;
        Ok(())
    }

    /// Waits until the servers have resolved all transactions, and finished all sagas.
    pub(super) fn wait_until_resolved(&self, time: Duration) -> Result<()> {
        let began = Instant::now();
        loop {
            let (is_clean, text) = self.servers[1].run_tx_command(&["list"])?;
            let mut sagas = String::new();
            for kind in ["sagas", "messages", "dtm"] {
                let list = ["-server", &self.ensemble, "ls", &format!("/quorate/tx/{kind}/open")];
                sagas += &String::from_utf8(quorate_command("shell")?.args(list).output()?.stdout)?;
            }
            if is_clean && sagas.lines().filter(|line| *line == "[]").count() == 3 {
                return Ok(());
            }
            ensure!(began.elapsed() < time, "in doubt:\n{text}\nsagas: {sagas}");
            sleep(Duration::from_millis(300));
        }
    }
}

/// Starts the service, and waits until it has created its tables.
fn spawn_service(command: &mut Command, port: u16) -> Result<KilledOnDrop> {
    let mut service = KilledOnDrop(command.spawn()?);
    wait_within(Duration::from_secs(60), "the service listens", || {
        // PgBouncer may still hold connections to a database that was killed.
        if service.try_wait()?.is_some() {
            service = KilledOnDrop(command.spawn()?);
        }
        Ok(TcpStream::connect(("127.0.0.1", port)).is_ok())
    })?;
    Ok(service)
}

/// The parameters of a connection through PgBouncer.
fn pgbouncer_parameters(port: u16) -> String {
    format!("host=127.0.0.1 port={port} user=postgres dbname=postgres")
}
