//! A test endpoint for links, without a member. It collects the inputs that the member would get.

use crate::driver::inbox::{MemberInbox, PendingWork};
use crate::peers::{LinkContext, PeerLinks, PeerSettings, WorkerRuntime};
use base::WallTime;
use broadcast::{Addresses, LinkId, PortId};
use bytes::Bytes;
use node::Input;
use std::collections::VecDeque;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::time::timeout;

/// The channel of the test links.
pub(super) const CHANNEL: PortId = PortId(1);
/// A timeout that no test should reach.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

/// One endpoint. Its link tasks run on a worker thread, and the test acts as the driver.
pub(super) struct Host {
    pub(super) peers: PeerLinks,
    pub(super) inbox: Arc<MemberInbox>,
    pub(super) accepts_plain: bool,
    place: WorkerRuntime,
    news: VecDeque<Input>,
    waits: Runtime,
    thread: Option<JoinHandle<()>>,
}

impl Host {
    pub(super) fn start() -> Host {
        Host::start_as(plain())
    }

    pub(super) fn start_as(settings: PeerSettings) -> Host {
        let runtime = crate::process::build_worker_runtime().unwrap();
        let place = WorkerRuntime { runtime: runtime.handle().clone(), worker: Arc::default() };
        let inbox = Arc::new(MemberInbox::default());
        let accepts_plain = settings.tls.as_ref().is_none_or(|tls| tls.accepts_plain)
            && settings.logins.as_ref().is_none_or(|logins| !logins.required);
        let context = LinkContext::new(inbox.clone(), vec![place.clone()], settings);
        let worker = Arc::clone(&place.worker);
        let thread = std::thread::spawn(move || {
            runtime.block_on(worker.stop_requested.notified());
            runtime.shutdown_background();
        });
        Host {
            peers: PeerLinks::new(Arc::new(context)),
            inbox,
            accepts_plain,
            place,
            news: VecDeque::new(),
            waits: crate::process::build_worker_runtime().unwrap(),
            thread: Some(thread),
        }
    }

    /// The next input that a member would get.
    pub(super) fn next(&mut self) -> Input {
        loop {
            if let Some(input) = self.news.pop_front() {
                return input;
            }
            if !self.take() {
                self.wait();
            }
        }
    }

    /// Waits until something has been put in the inbox.
    pub(super) fn wait(&self) {
        let requested = self.place.worker.drive_requested.notified();
        let requested = self.waits.block_on(async { timeout(TIMEOUT, requested).await });
        requested.expect("a link event");
    }

    /// Takes everything from the inbox. Returns whether there was anything.
    fn take(&mut self) -> bool {
        let PendingWork { link_events, .. } =
            self.inbox.take_pending_work(Default::default(), Vec::new());
        let is_any = !link_events.is_empty();
        let update = link_events
            .into_iter()
            .filter_map(|event| self.peers.event_to_input(event, WallTime(7)));
        self.news.extend(update);
        is_any
    }

    /// Asserts that no input is pending. To check this, it starts a connection attempt that must
    /// fail, and expects that failure as the next input.
    pub(super) fn assert_silent(&mut self) {
        let nobody = LinkId(999_999);
        self.dial(nobody, &[]);
        assert_eq!(self.down(nobody), "no address is known");
    }

    pub(super) fn dial(&mut self, link: LinkId, to: &[&str]) {
        self.peers.dial(link, CHANNEL, addresses(to));
    }

    pub(super) fn listen(&mut self, at: &[&str]) {
        self.peers.listen(CHANNEL, addresses(at));
    }

    /// Listens on a free address, and returns it once a probe has connected there.
    pub(super) fn listen_anywhere(&mut self) -> String {
        let address = free_address();
        self.listen(&[&address]);
        wait_for(&address);
        address
    }

    /// Consumes the events of the connection that [`wait_for`] has made.
    pub(super) fn skip_probe(&mut self) {
        let probe = self.up();
        self.down(probe);
    }

    /// The link that comes up next.
    pub(super) fn up(&mut self) -> LinkId {
        let Input::LinkUp { link, channel: CHANNEL } = self.next() else { panic!("not up") };
        link
    }

    /// Asserts that the next input reports the link `expected` as down, and returns the reason.
    pub(super) fn down(&mut self, expected: LinkId) -> String {
        let update = self.next();
        let Input::LinkDown { link, reason } = update else { panic!("not down: {update:?}") };
        assert_eq!(link, expected);
        reason
    }

    /// Receives exactly `size` bytes from the link.
    pub(super) fn receive(&mut self, from: LinkId, size: usize) -> Vec<u8> {
        let mut all = Vec::new();
        while all.len() < size {
            let update = self.next();
            let Input::Received { link, bytes, wall } = update else {
                panic!("after {} bytes: {update:?}", all.len())
            };
            assert_eq!((link, wall), (from, WallTime(7)));
            all.extend_from_slice(&bytes);
        }
        assert_eq!(all.len(), size);
        all
    }

    /// Receives `size` bytes from the first link that delivers any.
    pub(super) fn first_received(&mut self, size: usize) -> Vec<u8> {
        let mut all = Vec::new();
        while all.len() < size {
            if let Input::Received { bytes, .. } = self.next() {
                all.extend_from_slice(&bytes);
            }
        }
        all
    }

    pub(super) fn send(&mut self, link: LinkId, frame: impl Into<Bytes>) {
        self.peers.send(link, frame.into());
    }

    /// Sends a frame and flushes.
    pub(super) fn send_now(&mut self, link: LinkId, frame: impl Into<Bytes>) {
        self.send(link, frame);
        self.peers.flush();
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.place.worker.stop_requested.notify_one();
        let ended = self.thread.take().map(JoinHandle::join);
        assert!(ended.is_some_and(|ended| ended.is_ok()) || std::thread::panicking());
    }
}

/// Settings without TLS and authentication.
pub(super) fn plain() -> PeerSettings {
    PeerSettings { connect_timeout: TIMEOUT, tcp_keepalive: true, ..PeerSettings::default() }
}

fn addresses(texts: &[&str]) -> Addresses {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

/// A loopback address other than that of `localhost`, with a port that no other test uses.
pub(super) fn free_address() -> String {
    format!("127.0.0.2:{}", test_env::free_port())
}

/// Two hosts with one link between them: the dialling host, then the listening host.
pub(super) fn linked() -> [(Host, LinkId); 2] {
    link(Host::start(), Host::start())
}

pub(super) fn link(mut dialler: Host, mut listener: Host) -> [(Host, LinkId); 2] {
    let address = listener.listen_anywhere();
    if listener.accepts_plain {
        assert_eq!(listener.up(), LinkId::accepted(0), "that of the look whether it listens");
        assert_eq!(listener.down(LinkId::accepted(0)), "closed by the other side");
    }
    let id = LinkId(5);
    dialler.dial(id, &[&address]);
    assert_eq!(dialler.up(), id);
    let accepted = listener.up();
    assert_eq!(accepted, LinkId::accepted(1));
    [(dialler, id), (listener, accepted)]
}

/// A host with a link, and a bare socket at the link's other end.
pub(super) fn with_socket() -> (Host, LinkId, TcpStream) {
    let mut host = Host::start();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let id = LinkId(3);
    host.dial(id, &[&listener.local_addr().unwrap().to_string()]);
    let (socket, _) = listener.accept().unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.set_write_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(host.up(), id);
    (host, id, socket)
}

/// Waits until `address` accepts a connection, and disconnects.
pub(super) fn wait_for(address: &str) {
    let address = address.parse().unwrap();
    while TcpStream::connect_timeout(&address, TIMEOUT).is_err() {
        std::thread::yield_now();
    }
}
