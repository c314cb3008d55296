//! The control socket in the data directory, for `quorate ensemble reload` and the flag `--local`.
//! Only the server's own user and root may use it, who can read the files anyway.
//!
//! A connection carries one request, which is a line. The response is a line that begins with `ok`,
//! or `error` and a text.
//!
//! | request | response |
//! |---|---|
//! | `backup` | `ok ZXID BYTES IDENTITY` in hexadecimal, and a snapshot; the identity may be empty |
//! | `stored`, after `backup` | `ok`, once the time of the backup is recorded |
//! | `reload` | `ok`, and the server lines, separated by spaces |
//! | `reload-whitelist` | `ok`, and the enabled four-letter words, separated by commas |
//! | `command TEXT` | `ok`, and what the [`LocalCommand`] returns for the text |

use crate::admin::handle::{STOPPED_MESSAGE, ServerHandle};
use crate::jobs::{backup, reload};
use crate::process::periodic::PeriodicThread;
use config::Config;
use sockets::ControlListener;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

/// Reads the server's configuration again, from the sources with which it has started.
pub type ConfigLoader = Arc<dyn Fn() -> Result<Config, String> + Send + Sync>;

/// Runs an operator's command that the binary defines. The request and the result are one line each.
pub type LocalCommand = fn(&ServerHandle, &str) -> Result<String, String>;

/// Serves requests until the thread is dropped. The caller must hold the directory's lock.
pub(crate) fn start_control_thread(
    server: ServerHandle,
    runtime: Handle,
    handlers: (ConfigLoader, LocalCommand),
) -> io::Result<PeriodicThread> {
    let state = server.0.upgrade().ok_or(io::ErrorKind::NotConnected)?;
    backup::load_last_backup(&state);
    let mut listener = ControlListener::create(&state.settings.config.storage.data_dir)?;
    let start_serving = move |stream| {
        runtime.spawn(serve_if_permitted(stream, server.clone(), handlers.clone()));
    };
    let mut has_failed = false;
    let accept = move || {
        let result = listener.accept_waiting(&start_serving);
        if !has_failed && let Err(error) = &result {
            tracing::warn!(%error, "{NO_CONTROL_SOCKET}");
        }
        has_failed = result.is_err();
    };
    PeriodicThread::start("control", ControlListener::CHECK_PERIOD, Box::new(accept))
}

async fn serve_if_permitted(
    stream: UnixStream,
    server: ServerHandle,
    handlers: (ConfigLoader, LocalCommand),
) -> io::Result<()> {
    stream.set_nonblocking(true)?;
    let stream = tokio::net::UnixStream::from_std(stream)?;
    // The file's mode is not enough: it is set after the bind, and Kubernetes may widen it.
    let user = stream.peer_cred()?.uid();
    if user != 0 && user != rustix::process::geteuid().as_raw() {
        return Ok(());
    }
    let stream = stream.into_std()?;
    tokio::task::spawn_blocking(move || {
        if let Err(error) = serve(&stream, &server, &handlers) {
            tracing::info!(%error, "a command has left the control socket");
        }
    });
    Ok(())
}

fn serve(
    mut stream: &UnixStream,
    server: &ServerHandle,
    (loader, run_command): &(ConfigLoader, LocalCommand),
) -> io::Result<()> {
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(IDLE_MAX))?;
    stream.set_write_timeout(Some(IDLE_MAX))?;
    let mut requests = BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines();
    let request = requests.next().transpose()?.unwrap_or_default();
    if let Some(command) = request.strip_prefix("command ") {
        return match run_command(server, command) {
            Ok(text) => writeln!(stream, "ok {text}"),
            Err(text) => writeln!(stream, "error {text}"),
        };
    }
    let Some(state) = server.0.upgrade() else {
        return writeln!(stream, "error {STOPPED_MESSAGE}");
    };
    let began = state.clock.wall().0 / 1000;
    let outcome = match request.as_str() {
        "backup" => backup::take_backup(&state),
        "reload" => match loader().and_then(|it| reload::reload_server_lines(&state, it)) {
            Ok(lines) => return writeln!(stream, "ok {lines}"),
            Err(text) => Err(text),
        },
        "reload-whitelist" => match loader() {
            Ok(edited) => {
                return writeln!(stream, "ok {}", reload::reload_whitelist(&state, &edited));
            }
            Err(text) => Err(text),
        },
        _ => Err("this server does not know the request: upgrade it".to_owned()),
    };
    drop(state);
    match outcome {
        Err(text) => writeln!(stream, "error {text}"),
        Ok((mut snapshot, identity)) => {
            let identity = identity.unwrap_or_default();
            writeln!(stream, "ok {:x} {:x} {identity}", snapshot.zxid.0, snapshot.len)?;
            io::copy(&mut snapshot.file, &mut stream)?;
            drop(snapshot);
            if requests.next().transpose()?.as_deref() == Some("stored")
                && let Some(state) = server.0.upgrade()
            {
                backup::record_backup(&state, began);
                writeln!(stream, "ok")?;
            }
            Ok(())
        }
    }
}

pub(crate) const NO_CONTROL_SOCKET: &str = "cannot create a socket in dataDir: `quorate backup \
                                            --local` and `quorate ensemble reload` will not work";
const REQUEST_BYTES_MAX: u64 = 8 << 10;
/// Enough to compress and verify a large backup.
const IDLE_MAX: Duration = Duration::from_secs(3600);
