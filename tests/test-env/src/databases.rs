//! Runs real database servers, each in its own directory. By default a server listens only on a
//! Unix socket in that directory. It stops when its [`DatabaseServer`] is dropped or this process
//! is killed.

mod bouncer;
mod processes;
mod standby;

pub use bouncer::PgBouncer;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The database product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseKind {
    /// PostgreSQL, in the newest installed release.
    Postgres,
    /// MariaDB, from Debian's package.
    MariaDb,
    /// MySQL, installed by `.ci/install --full`.
    MySql,
}

/// A private database server for a test.
#[derive(Debug)]
pub struct DatabaseServer {
    kind: DatabaseKind,
    directory: TempDir,
    /// `None` between [`DatabaseServer::kill`] and [`DatabaseServer::start_again`].
    process: Option<Child>,
    settings: Vec<String>,
    /// The TCP port. PostgreSQL also uses it in the name of its Unix socket.
    port: u16,
}

impl DatabaseServer {
    /// Starts an empty server, with `settings` as command-line arguments. The server does not fsync
    /// unless the settings enable it.
    ///
    /// # Errors
    /// If the database is not installed, or does not respond in time.
    pub fn start(kind: DatabaseKind, settings: &[&str]) -> Result<DatabaseServer> {
        let mut server = DatabaseServer::new(kind, settings)?;
        server.start_again()?;
        Ok(server)
    }

    /// Creates an empty server without starting it.
    ///
    /// # Errors
    /// If the database is not installed.
    pub fn new(kind: DatabaseKind, settings: &[&str]) -> Result<DatabaseServer> {
        let (template, server) =
            (template_data_dir(kind)?, DatabaseServer::without_data(kind, settings)?);
        let copy = Command::new("cp")
            .args(["-a", "--reflink=auto"])
            .arg(&template)
            .arg(server.data_dir())
            .status()?;
        ensure!(copy.success(), "cp: {copy}");
        Ok(server)
    }

    fn without_data(kind: DatabaseKind, settings: &[&str]) -> Result<DatabaseServer> {
        let settings = settings.iter().map(|setting| (*setting).to_owned()).collect();
        Ok(DatabaseServer {
            kind,
            directory: new_temp_dir()?,
            process: None,
            settings,
            port: POSTGRES_PORT,
        })
    }

    /// Makes the server also listen on this loopback port, from its next start on.
    pub fn listen_at(&mut self, port: u16) {
        self.port = port;
        let settings = match self.kind {
            DatabaseKind::Postgres => vec![
                "-c".to_owned(),
                "listen_addresses=127.0.0.1".to_owned(),
                "-c".to_owned(),
                format!("port={port}"),
            ],
            DatabaseKind::MariaDb | DatabaseKind::MySql => vec![
                "--skip-networking=0".to_owned(),
                "--bind-address=127.0.0.1".to_owned(),
                format!("--port={port}"),
            ],
        };
        self.settings.extend(settings);
    }

    /// Writes a file into the data directory, readable only by the server's user. PostgreSQL's
    /// settings refer to such a file by its name, whereas MariaDB's settings use its path.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_data_file(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.data_dir().join(name);
        fs::write(&path, text)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
        if let (DatabaseKind::Postgres, Some((user, group))) = (self.kind, postgres_user()?) {
            chown(&path, Some(user), Some(group))?;
        }
        Ok(path)
    }

    /// Starts the server with its existing data.
    ///
    /// # Errors
    /// If the server exits, or does not respond in time.
    pub fn start_again(&mut self) -> Result<()> {
        let (data, socket) = (self.data_dir(), self.socket());
        let mut command = match self.kind {
            DatabaseKind::Postgres => {
                // The lock file of a killed server holds a pid that may have been reused.
                let _ = fs::remove_file(data.join("postmaster.pid"));
                let mut command = command_as_server_user(&postgres_bin_dir()?.join("postgres"));
                command.args(["-F", "-c", "listen_addresses="]);
                command.args(["-c", "max_prepared_transactions=200", "-c", "max_connections=400"]);
                command.arg("-k").arg(&data).arg("-D").arg(&data);
                command
            }
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                let mut command = command_as_server_user(&mysqld_path(self.kind)?);
                command.arg("--no-defaults").args(MARIADB_SETTINGS).args(mysql_user_argument());
                command.args(mysql_directory_arguments(self.directory.path()));
                command.arg(format!("--socket={}", socket.display()));
                command
            }
        };
        let log_file = self.directory.path().join("log");
        let log = fs::File::create(&log_file)?;
        let command = command.args(&self.settings).stdout(Stdio::null()).stderr(log);
        self.process = Some(command.spawn().with_context(|| format!("{:?}", self.kind))?);
        let began = Instant::now();
        while let Err(error) = self.run_sql("SELECT 1") {
            let log = || fs::read_to_string(&log_file).unwrap_or_default();
            if let Some(status) = self.process.as_mut().context(NOT_RUNNING)?.try_wait()? {
                self.process = None;
                bail!("the server exited with {status}\n{}", log());
            }
            ensure!(began.elapsed() < START_TIME_MAX, "no answer: {error:#}\n{}", log());
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    fn data_dir(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// The Unix socket: a directory for PostgreSQL, a file for MariaDB and MySQL.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        match self.kind {
            DatabaseKind::Postgres => self.data_dir(),
            DatabaseKind::MariaDb | DatabaseKind::MySql => self.data_dir().join("socket"),
        }
    }

    /// The connection string with which a Rust client reaches `database` on this server.
    #[must_use]
    pub fn connection_string(&self, database: &str) -> String {
        match self.kind {
            DatabaseKind::Postgres => {
                let (data, port) = (self.data_dir(), self.port);
                let place = format!("host={} port={port}", data.display());
                format!("{place} user={POSTGRES_USER} dbname={database}")
            }
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                format!("mysql://root@localhost/{database}?socket={}", self.socket().display())
            }
        }
    }

    /// The shell command that runs SQL on this server. The caller appends the SQL.
    ///
    /// # Errors
    /// If the client is not installed.
    pub fn client_command(&self) -> Result<String> {
        Ok(match self.kind {
            DatabaseKind::Postgres => {
                let program = postgres_bin_dir()?.join("psql");
                let (program, data) = (program.display(), self.data_dir());
                let place = format!("-h {} -p {}", data.display(), self.port);
                format!("{program} -X -A -t -U {POSTGRES_USER} {place} -c")
            }
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                let socket = self.socket();
                format!("mariadb --no-defaults -N -u root -S {} -e", socket.display())
            }
        })
    }

    /// Runs SQL, and returns its output.
    ///
    /// # Errors
    /// If the server rejects the SQL.
    pub fn run_sql(&self, sql: &str) -> Result<String> {
        let output = Command::new("sh")
            .args(["-c", &format!("{} \"$0\"", self.client_command()?), sql])
            .output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    /// Kills all processes of the server. Data that it has not written is lost.
    ///
    /// # Errors
    /// If the server is not running.
    pub fn kill(&mut self) -> Result<()> {
        processes::kill_with_children(&mut self.process.take().context(NOT_RUNNING)?)
    }

    /// Pins the server to these cores, given as a `taskset` list such as `0,2-3`.
    ///
    /// # Errors
    /// If the server is not running, or the machine does not have these cores.
    pub fn pin_to_cores(&self, cores: &str) -> Result<()> {
        let process = self.process.as_ref().context(NOT_RUNNING)?;
        pin_to_cores(process.id(), cores)
    }

    /// Pauses the server with SIGSTOP, or resumes it with SIGCONT.
    ///
    /// # Errors
    /// If the server is not running.
    pub fn set_paused(&self, stands_still: bool) -> Result<()> {
        self.signal(if stands_still { Signal::STOP } else { Signal::CONT })
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let process = self.process.as_ref().context(NOT_RUNNING)?;
        Ok(kill_process(Pid::from_child(process), signal)?)
    }
}

impl Drop for DatabaseServer {
    fn drop(&mut self) {
        // On SIGINT, PostgreSQL closes its connections and exits at once.
        let _ = self.signal(Signal::CONT);
        let _ = self.signal(if self.kind == DatabaseKind::Postgres {
            Signal::INT
        } else {
            Signal::KILL
        });
        if let Some(process) = &mut self.process {
            let _ = process.wait();
        }
    }
}

/// Pins a process to these cores, with all its current and future threads.
///
/// # Errors
/// If the process does not exist, or the machine does not have these cores.
pub fn pin_to_cores(process: u32, cores: &str) -> Result<()> {
    let output = Command::new("taskset").args(["-acp", cores, &process.to_string()]).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// An initialized, empty data directory. Creating one takes seconds, so this is done once for each
/// release and user.
fn template_data_dir(kind: DatabaseKind) -> Result<PathBuf> {
    let version = match kind {
        DatabaseKind::Postgres => {
            Command::new(postgres_bin_dir()?.join("postgres")).arg("-V").output()
        }
        DatabaseKind::MariaDb | DatabaseKind::MySql => {
            Command::new(mysqld_path(kind)?).arg("--version").output()
        }
    };
    let version = version.with_context(|| format!("{kind:?} is not installed"))?;
    let version = String::from_utf8(version.stdout)?;
    let version: String = version.chars().filter(char::is_ascii_alphanumeric).take(60).collect();
    let place = std::env::temp_dir().join(format!("quorate-{version}-{}", geteuid().as_raw()));
    if place.exists() {
        return Ok(place);
    }
    let made = new_temp_dir()?;
    let data = initialize_data_dir(kind, made.path())?;
    // Another process may have created the template first.
    if let Err(error) = fs::rename(&data, &place) {
        ensure!(place.exists(), "{}: {error}", place.display());
    }
    Ok(place)
}

/// Creates an empty database in a subdirectory of `directory`, and returns its path.
fn initialize_data_dir(kind: DatabaseKind, directory: &Path) -> Result<PathBuf> {
    let data = directory.join("data");
    fs::create_dir(&data)?;
    let mut command = match kind {
        DatabaseKind::Postgres => {
            if let Some((user, group)) = postgres_user()? {
                chown(&data, Some(user), Some(group))?;
            }
            let mut command = command_as_server_user(&postgres_bin_dir()?.join("initdb"));
            command
                .args(["--auth=trust", "--no-sync", "--username", POSTGRES_USER, "-D"])
                .arg(&data);
            command
        }
        DatabaseKind::MariaDb => {
            let mut command = Command::new("mariadb-install-db");
            command.args(["--no-defaults", "--auth-root-authentication-method=normal"]);
            command.args(["--skip-test-db", "--skip-name-resolve", "--innodb-log-file-size=16M"]);
            command.args(mysql_directory_arguments(directory)).args(mysql_user_argument());
            command
        }
        DatabaseKind::MySql => {
            let mut command = Command::new(mysqld_path(kind)?);
            command.args(["--no-defaults", "--initialize-insecure", "--innodb-log-file-size=16M"]);
            command.args(mysql_directory_arguments(directory)).args(mysql_user_argument());
            command
        }
    };
    let output = command.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(data)
}

fn new_temp_dir() -> Result<TempDir> {
    let directory = tempfile::Builder::new().prefix("quorate-db-").tempdir()?;
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755))?;
    Ok(directory)
}

fn mysqld_path(kind: DatabaseKind) -> Result<PathBuf> {
    Ok(if kind == DatabaseKind::MySql {
        crate::tool_cache_dir()?.join("mysql/bin/mysqld")
    } else {
        MARIADB_BINARY.into()
    })
}

/// Keeps the files of MariaDB or MySQL inside `directory`. At startup, a server deletes every
/// temporary table in its `tmpdir`, including those that another server is using.
fn mysql_directory_arguments(directory: &Path) -> [String; 2] {
    let directory = directory.display();
    [format!("--datadir={directory}/data"), format!("--tmpdir={directory}")]
}

/// MariaDB and MySQL run as root only with this argument.
fn mysql_user_argument() -> Option<&'static str> {
    geteuid().is_root().then_some("--user=root")
}

/// The directory in which Debian installs the programs of the newest PostgreSQL release.
fn postgres_bin_dir() -> Result<PathBuf> {
    let releases = fs::read_dir(POSTGRES_LIB_DIR).context("PostgreSQL is not installed")?;
    let releases = releases.flatten().map(|entry| entry.path());
    let version = |path: &PathBuf| {
        path.file_name().and_then(|name| name.to_str()?.parse::<u32>().ok()).unwrap_or_default()
    };
    Ok(releases.max_by_key(version).context(POSTGRES_LIB_DIR)?.join("bin"))
}

/// If this process is root, returns the uid and gid of Debian's `postgres` user. They are needed
/// because PostgreSQL refuses to run as root.
fn postgres_user() -> Result<Option<(u32, u32)>> {
    if !geteuid().is_root() {
        return Ok(None);
    }
    let id = |flag| -> Result<u32> {
        let output = Command::new("id").args([flag, POSTGRES_USER]).output()?;
        Ok(String::from_utf8(output.stdout)?.trim().parse()?)
    };
    Ok(Some((id("-u")?, id("-g")?)))
}

/// Builds a command that runs a server program. The program is killed when this process exits. If
/// this process is root, PostgreSQL and PgBouncer run as the `postgres` user.
fn command_as_server_user(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]);
    if geteuid().is_root()
        && (program.starts_with(POSTGRES_LIB_DIR) || program.ends_with("pgbouncer"))
    {
        command.args(["--reuid", POSTGRES_USER, "--regid", POSTGRES_USER, "--init-groups"]);
    }
    command.arg(program);
    command
}

const NOT_RUNNING: &str = "the server is not running";
const POSTGRES_LIB_DIR: &str = "/usr/lib/postgresql";
const POSTGRES_PORT: u16 = 5432;
const POSTGRES_USER: &str = "postgres";
const MARIADB_BINARY: &str = "/usr/sbin/mariadbd";
const MARIADB_SETTINGS: [&str; 7] = [
    "--skip-networking",
    "--loose-mysqlx=0",
    "--innodb-log-file-size=16M",
    "--innodb-buffer-pool-size=64M",
    "--innodb-flush-method=nosync",
    "--performance-schema=0",
    "--max-connections=400",
];
/// How long a server may take to start on a busy machine.
const START_TIME_MAX: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::{DatabaseKind, DatabaseServer, initialize_data_dir, new_temp_dir};

    #[test]
    #[ignore = "needs databases"]
    fn mariadb_keeps_the_temporary_tables_of_other_servers() {
        let table = tempfile::Builder::new().prefix("#sql-temptable-").tempfile().unwrap();
        initialize_data_dir(DatabaseKind::MariaDb, new_temp_dir().unwrap().path()).unwrap();
        assert!(table.path().exists(), "the initialization deleted the table");
        DatabaseServer::start(DatabaseKind::MariaDb, &[]).unwrap();
        assert!(table.path().exists(), "the server deleted the table");
    }
}
