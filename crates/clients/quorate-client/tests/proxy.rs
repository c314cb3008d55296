//! A TCP proxy that can cut connections, refuse them, or hold back responses.

use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// A proxy on its own loopback port. It stops when it is dropped.
pub struct Proxy {
    address: SocketAddr,
    control: Arc<Control>,
    accepting: tokio::task::JoinHandle<()>,
}

struct Control {
    /// The number of cuts. A connection lasts until the next cut.
    cuts: watch::Sender<u64>,
    /// Whether new connections are accepted.
    open: watch::Sender<bool>,
    /// Whether responses are forwarded.
    answers: watch::Sender<bool>,
}

impl Proxy {
    pub async fn start(target: &str) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let control = Arc::new(Control {
            cuts: watch::Sender::new(0),
            open: watch::Sender::new(true),
            answers: watch::Sender::new(true),
        });
        let accepting = tokio::spawn(accept(listener, target.to_owned(), Arc::clone(&control)));
        Proxy { address, control, accepting }
    }

    /// The address that clients connect to.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Ends all connections.
    pub fn cut(&self) {
        self.control.cuts.send_modify(|cuts| *cuts += 1);
    }

    /// Ends all connections, and refuses new ones until `set_open(true)`.
    pub fn isolate(&self) {
        self.set_open(false);
        self.cut();
    }

    /// Sets whether new connections are accepted or closed immediately.
    pub fn set_open(&self, open: bool) {
        self.control.open.send_replace(open);
    }

    /// Sets whether responses are forwarded or held back. A cut discards held responses.
    pub fn set_answers(&self, pass: bool) {
        self.control.answers.send_replace(pass);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
        self.cut();
    }
}

async fn accept(listener: TcpListener, target: String, control: Arc<Control>) {
    while let Ok((client, _)) = listener.accept().await {
        let (target, control) = (target.clone(), Arc::clone(&control));
        let mut cuts = control.cuts.subscribe();
        if !*control.open.borrow() {
            continue;
        }
        tokio::spawn(async move {
            let Ok(server) = TcpStream::connect(&target).await else { return };
            let (from_client, to_client) = client.into_split();
            let (from_server, to_server) = server.into_split();
            let gate = Gate { answers: control.answers.subscribe(), cuts: cuts.clone() };
            tokio::select! {
                _ = cuts.changed() => {}
                () = copy(from_client, to_server, None) => {}
                () = copy(from_server, to_client, Some(gate)) => {}
            }
        });
    }
}

/// Holds back the responses of one connection.
struct Gate {
    answers: watch::Receiver<bool>,
    cuts: watch::Receiver<u64>,
}

impl Gate {
    /// Waits until responses may be forwarded again. Returns false if a cut has happened, in which
    /// case the held responses must be discarded. The result is also false if forwarding resumed
    /// right after the cut and this task sees both changes at once.
    async fn passes(&mut self) -> bool {
        self.answers.wait_for(|pass| *pass).await.is_ok()
            && self.cuts.has_changed().is_ok_and(|is_cut| !is_cut)
    }
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut gate: Option<Gate>) {
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(size @ 1..) = from.read(&mut buffer).await {
        if let Some(gate) = &mut gate
            && !gate.passes().await
        {
            return;
        }
        if to.write_all(&buffer[..size]).await.is_err() {
            return;
        }
    }
}
