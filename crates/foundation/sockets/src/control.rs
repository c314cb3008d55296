//! Connects local commands to a server through a socket in its data directory.
//!
//! That directory is the only place that both always share, also across containers and systemd's
//! sandboxes, and only the server's user or root can create files in it. But `zip`, `copytree` and
//! Ansible fail on a directory that contains a socket. So the socket exists only while a command
//! connects: the command takes a shared lock on a file, and the server, which checks that
//! lock periodically, listens until the lock is released. A lock also works on a read-only mount.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The name of the socket's file.
pub const CONTROL_SOCKET: &str = "quorate.sock";

/// The server's end. Dropping it removes its files.
#[derive(Debug)]
pub struct ControlListener {
    dir: PathBuf,
    request_file: File,
    listener: Option<UnixListener>,
}

impl ControlListener {
    /// How often the server must call [`ControlListener::accept_waiting`].
    pub const CHECK_PERIOD: Duration = Duration::from_millis(100);

    /// Replaces the files that a killed server has left. The caller must hold the directory's lock.
    ///
    /// # Errors
    /// If the files cannot be created, as on a file system without sockets.
    pub fn create(dir: &Path) -> io::Result<ControlListener> {
        let _ = fs::remove_file(dir.join(REQUEST_FILE));
        let mut request_file = File::create_new(dir.join(REQUEST_FILE))?;
        // Clean-up jobs remove empty files. On a full disk, the file works without its text.
        let _ = request_file.write_all(b"Local commands lock this file to reach the server.\n");
        let control = ControlListener { dir: dir.to_owned(), request_file, listener: None };
        // The operator should learn of a failure now, and not from the first backup.
        listen(dir)?;
        fs::remove_file(dir.join(CONTROL_SOCKET))?;
        Ok(control)
    }

    /// Passes the connections of waiting commands to `serve`. Returns at once if no command waits,
    /// and otherwise within about [`ControlListener::CHECK_PERIOD`].
    ///
    /// # Errors
    /// If the socket cannot be created.
    pub fn accept_waiting(&mut self, serve: impl Fn(UnixStream)) -> io::Result<()> {
        let started = Instant::now();
        while self.request_file.try_lock().is_err() {
            match &self.listener {
                Some(listener) => accept_all(listener, &serve),
                None => self.listener = Some(listen(&self.dir)?),
            }
            if started.elapsed() >= ControlListener::CHECK_PERIOD {
                return Ok(());
            }
            sleep(RETRY_PAUSE);
        }
        // No command can begin to connect while the server holds the lock, so none is lost.
        if let Some(listener) = self.listener.take() {
            let _ = fs::remove_file(self.dir.join(CONTROL_SOCKET));
            accept_all(&listener, &serve);
        }
        self.request_file.unlock()
    }
}

impl Drop for ControlListener {
    fn drop(&mut self) {
        // After a failure here, the next start removes them.
        let _ = fs::remove_file(self.dir.join(CONTROL_SOCKET));
        let _ = fs::remove_file(self.dir.join(REQUEST_FILE));
    }
}

/// Connects to the server that has this data directory.
///
/// # Errors
/// If no server responds, this user may not connect, or the socket is not the server's.
pub fn connect_to_control_socket(dir: &Path) -> io::Result<UnixStream> {
    let request_file = File::open(dir.join(REQUEST_FILE))?;
    let server_user = request_file.metadata()?.uid();
    let started = Instant::now();
    while started.elapsed() < RESPONSE_TIME_MAX {
        // The server's own lock is brief. It also listens while another program holds the lock.
        let is_overdue = started.elapsed() > ControlListener::CHECK_PERIOD;
        if request_file.try_lock_shared().is_ok() || is_overdue {
            match connect_to_user(dir, server_user) {
                Err(error) if is_not_listening(&error) => {}
                result => return result,
            }
        }
        sleep(RETRY_PAUSE);
    }
    let seconds = RESPONSE_TIME_MAX.as_secs();
    Err(io::Error::new(ErrorKind::TimedOut, format!("no response within {seconds} s")))
}

/// Checks the owner, because in a directory such as `/tmp` another user could create the socket.
fn connect_to_user(dir: &Path, server_user: u32) -> io::Result<UnixStream> {
    let owner = fs::symlink_metadata(dir.join(CONTROL_SOCKET))?.uid();
    if owner != server_user && owner != 0 {
        return Err(io::Error::other(format!("it belongs to user {owner}, not to the server")));
    }
    with_socket_path(dir, |path| UnixStream::connect(path))
}

fn is_not_listening(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused)
}

fn listen(dir: &Path) -> io::Result<UnixListener> {
    let path = dir.join(CONTROL_SOCKET);
    let _ = fs::remove_file(&path);
    let listener = with_socket_path(dir, |path| UnixListener::bind(path))?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

fn accept_all(listener: &UnixListener, serve: &impl Fn(UnixStream)) {
    while let Ok((stream, _)) = listener.accept() {
        serve(stream);
    }
}

/// Calls `open` with a path of the socket. A socket's path is limited to about 100 bytes, so on
/// Linux a longer one is replaced by a path through the open directory.
fn with_socket_path<T>(dir: &Path, open: impl Fn(&Path) -> io::Result<T>) -> io::Result<T> {
    match open(&dir.join(CONTROL_SOCKET)) {
        Err(error) if error.kind() == ErrorKind::InvalidInput && cfg!(target_os = "linux") => {
            let dir = File::open(dir)?;
            open(format!("/proc/self/fd/{}/{CONTROL_SOCKET}", dir.as_raw_fd()).as_ref())
        }
        opened => opened,
    }
}

/// The file that a command locks. It exists while the server runs, and after a kill.
const REQUEST_FILE: &str = "quorate.control";
const RETRY_PAUSE: Duration = Duration::from_millis(1);
/// How long a command waits for the socket, which never appears if the server was killed.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::{CONTROL_SOCKET, ControlListener, REQUEST_FILE, connect_to_control_socket};
    use std::io::{ErrorKind, Read, Write};
    use std::os::unix::net::{UnixListener, UnixStream};
    use std::path::Path;
    use std::thread;

    fn read_greeting(dir: &Path) -> String {
        let mut text = String::new();
        connect_to_control_socket(dir).unwrap().read_to_string(&mut text).unwrap();
        text
    }

    fn greet(mut stream: UnixStream) {
        stream.write_all(b"hello").unwrap();
    }

    #[test]
    fn concurrent_commands_are_all_served_and_leave_no_socket() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("long".repeat(if cfg!(target_os = "linux") { 40 } else { 1 }));
        std::fs::create_dir(&dir).unwrap();
        let mut server = ControlListener::create(&dir).unwrap();
        assert!(!dir.join(CONTROL_SOCKET).exists());
        let run_commands = || (0..50).all(|_| read_greeting(&dir) == "hello");
        thread::scope(|scope| {
            let commands: Vec<_> = (0..4).map(|_| scope.spawn(run_commands)).collect();
            while !commands.iter().all(|command| command.is_finished()) {
                server.accept_waiting(greet).unwrap();
                thread::yield_now();
            }
            assert!(commands.into_iter().all(|command| command.join().unwrap()));
        });
        server.accept_waiting(greet).unwrap();
        assert!(!dir.join(CONTROL_SOCKET).exists());
        drop(server);
        assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
        assert_eq!(connect_to_control_socket(&dir).unwrap_err().kind(), ErrorKind::NotFound);
    }

    #[test]
    fn another_programs_lock_keeps_no_command_out() {
        let dir = tempfile::tempdir().unwrap();
        let mut server = ControlListener::create(dir.path()).unwrap();
        let other = std::fs::File::open(dir.path().join(REQUEST_FILE)).unwrap();
        other.lock().unwrap();
        thread::scope(|scope| {
            let command = scope.spawn(|| read_greeting(dir.path()));
            while !command.is_finished() {
                server.accept_waiting(greet).unwrap();
            }
            assert_eq!(command.join().unwrap(), "hello");
        });
    }

    #[test]
    fn a_start_removes_the_socket_of_a_killed_server() {
        let dir = tempfile::tempdir().unwrap();
        drop(UnixListener::bind(dir.path().join(CONTROL_SOCKET)).unwrap());
        std::mem::forget(ControlListener::create(dir.path()).unwrap());
        assert!(!dir.path().join(CONTROL_SOCKET).exists());
        assert_eq!(connect_to_control_socket(dir.path()).unwrap_err().kind(), ErrorKind::TimedOut);
        ControlListener::create(dir.path()).unwrap();
    }
}
