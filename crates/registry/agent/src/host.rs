//! The sockets, the clock and the threads of an agent.
//!
//! One lock guards the machine, and is never held while something waits. Whoever gives the machine a
//! fact performs what it commands, right after the lock is open again.

mod saving;

use crate::call::{self, Asked, Kind};
use crate::clock::Clock;
use crate::letters::{Delivery, Letter, Mail};
use crate::member::{Member, Output};
use crate::options::{Options, Pool};
use crate::ports;
use crate::start::{StartError, machine, node_id, own_address};
use crate::store::Store;
use crate::waiters::{Place, Waiters};
use base::{Machine, Time};
use bytes::Bytes;
use keyring::{Keyring, Order, Purpose};
use registry::model::{Key, Node, Value};
use registry::{Registry, Topic};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use swim::{Call, CallId, Event, Input, Swim};
use tokio::net::{TcpStream, UdpSocket};
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, oneshot};

/// An agent that runs until it is told to leave.
#[derive(Clone, Debug)]
pub struct Host(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    member: Mutex<Member>,
    datagrams: UdpSocket,
    keys: Keyring,
    runtime: Handle,
    clock: Clock,
    questions: Mutex<Questions>,
    mail: Mail,
    pool: Pool,
    waiters: Waiters,
    /// Counts the events of the membership.
    changes: AtomicU64,
    /// Counts what other agents have sent, and what no key has opened of that.
    messages: AtomicU64,
    foreign: AtomicU64,
    gone: Notify,
    store: Option<Store>,
    /// Up to which version the store has what this agent itself has registered.
    own_saved: tokio::sync::Mutex<u64>,
}

/// Questions of others that this agent has not answered yet.
#[derive(Debug, Default)]
struct Questions {
    open: BTreeMap<CallId, oneshot::Sender<Bytes>>,
    last: u64,
}

impl Host {
    /// Opens the port for other agents, and joins them. Call it inside the runtime that is to run
    /// the agent.
    ///
    /// # Errors
    /// If a port, an address or a folder cannot be used.
    pub async fn start(options: &Options) -> Result<Host, StartError> {
        let bind = options.bind;
        let failed = |error| StartError::Bind(bind, error);
        let (datagrams, streams) = ports::open(bind).await.map_err(failed)?;
        let port = datagrams.local_addr().map_err(failed)?.port();
        let ip = match options.advertise {
            Some(ip) => ip,
            None if !bind.ip().is_unspecified() => bind.ip(),
            None => own_address(bind.ip()).ok_or(StartError::Advertise)?,
        };
        let address = SocketAddr::new(ip, port);
        let (member, store) = machine(options, address)?;
        let shared = Arc::new(Shared {
            member: Mutex::new(member),
            datagrams,
            keys: options.keys.clone(),
            runtime: Handle::current(),
            clock: Clock::new(),
            questions: Mutex::default(),
            mail: Mail::new(),
            pool: options.pool,
            waiters: Waiters::default(),
            changes: AtomicU64::new(0),
            messages: AtomicU64::new(0),
            foreign: AtomicU64::new(0),
            gone: Notify::new(),
            store,
            own_saved: tokio::sync::Mutex::new(0),
        });
        let host = Host(shared);
        if options.pool == Pool::Site {
            host.describe(options, address)?;
        }
        tracing::info!(name = options.name, %address, "listening for gossip");
        tokio::spawn(host.clone().keep_time());
        tokio::spawn(host.clone().hear());
        let listener = host.clone();
        tokio::spawn(ports::accept(streams, QUESTIONS_MAX, move |stream, from| {
            listener.clone().listen(stream, from)
        }));
        tokio::spawn(host.clone().join(options.join.clone()));
        tokio::spawn(host.clone().keep());
        Ok(host)
    }

    /// Registers this host itself.
    fn describe(&self, options: &Options, address: SocketAddr) -> Result<(), StartError> {
        let key = Key::Node(options.name.clone());
        let (id, meta) = (node_id(&options.name), options.meta.clone());
        // Clients of Consul look for any of these tags.
        let family = if address.is_ipv4() { "ipv4" } else { "ipv6" };
        let tags = ["lan", "wan"].map(|area| [area.to_owned(), format!("{area}_{family}")]);
        let address = address.ip().to_string();
        let tagged = tags.into_iter().flatten().map(|tag| (tag, address.clone()));
        let node = Node { id, tagged_addresses: tagged.collect(), address, meta };
        let record = [(key, Value::Node(node))];
        self.with_registry(|registry, now, out| registry.register(now, &record, out))?;
        Ok(())
    }

    /// Asks the registry, or has it take something.
    pub fn with_registry<T>(
        &self,
        act: impl FnOnce(&mut Registry, Time, &mut Vec<registry::Output>) -> T,
    ) -> T {
        self.act(|member, now, out| {
            member.with_registry(now, out, |registry, commands| act(registry, now, commands))
        })
    }

    /// Asks the registry. If there is no answer yet, `act` says what it waits for and until when, and
    /// the caller gets a place among those who wait. That happens under one lock, so no change is
    /// missed.
    pub(crate) fn ask_once<T>(
        &self,
        act: impl FnOnce(
            &mut Registry,
            Time,
            &mut Vec<registry::Output>,
        ) -> Result<T, (Vec<Topic>, Time)>,
    ) -> Result<T, (Place<'_>, Time)> {
        self.with_registry(|registry, now, out| {
            act(registry, now, out).map_err(|(topics, until)| (self.0.waiters.wait(topics), until))
        })
    }

    /// Waits for a change, but not longer than until then.
    pub(crate) async fn wait(&self, place: Place<'_>, until: Time) {
        let time = until.since(self.0.clock.now());
        drop(tokio::time::timeout(time, place.changed()).await);
    }

    /// Asks the registry until it has an answer, again whenever one of the topics that `act` names
    /// has changed. `act` is told when the time is over, and must answer then.
    pub async fn ask<T>(
        &self,
        within: Duration,
        mut act: impl FnMut(&mut Registry, bool) -> Result<T, Vec<Topic>>,
    ) -> T {
        let until = self.0.clock.now() + within;
        loop {
            let asked = self.ask_once(|registry, now, _| {
                act(registry, now >= until).map_err(|topics| (topics, until))
            });
            match asked {
                Ok(answer) => return answer,
                Err((place, until)) => self.wait(place, until).await,
            }
        }
    }

    /// What other agents have sent so far.
    pub(crate) fn heard(&self) -> Heard {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Heard { messages: count(&self.0.messages), foreign: count(&self.0.foreign) }
    }

    /// The time of the machine.
    pub(crate) fn now(&self) -> Time {
        self.0.clock.now()
    }

    /// A number that changes whenever the membership does.
    pub(crate) fn membership(&self) -> u64 {
        self.0.changes.load(Ordering::Acquire)
    }

    /// Looks at who is there.
    pub fn with_members<T>(&self, look: impl FnOnce(&Swim) -> T) -> T {
        look(self.0.member().swim())
    }

    /// Tells the gossip what an operator wants.
    pub fn tell(&self, input: Input) {
        self.act(|member, now, out| member.handle(now, input, out));
    }

    /// Leaves the cluster in peace, and ends when the others know.
    pub async fn leave(&self) {
        self.save().await;
        let gone = self.0.gone.notified();
        self.tell(Input::Leave);
        // The machine gives up after a second by itself; a host that stalls must end as well.
        drop(tokio::time::timeout(FAREWELL_MAX, gone).await);
    }

    /// Gives the machine a fact, and performs its commands.
    fn act<T>(&self, act: impl FnOnce(&mut Member, Time, &mut Vec<Output>) -> T) -> T {
        let mut out = Vec::new();
        let (result, deadline) = {
            let mut member = self.0.member();
            let result = act(&mut member, self.0.clock.now(), &mut out);
            (result, member.deadline())
        };
        out.into_iter().for_each(|output| self.perform(output));
        self.0.clock.wants(deadline);
        result
    }

    fn perform(&self, output: Output) {
        match output {
            Output::Datagram { to, bytes } => {
                let sealed = self.0.keys.seal(Purpose::Datagram, &bytes);
                // A datagram can always get lost, and the machine copes with that.
                let _ = self.0.datagrams.try_send_to(&sealed, to);
            }
            Output::Ask(question) => {
                self.0.runtime.spawn(self.clone().ask_other(question));
            }
            Output::Answer(call, bytes) => {
                let mut questions = self.0.questions();
                if let Some(asker) = questions.open.remove(&call) {
                    let _ = asker.send(bytes); // it may have gone
                }
            }
            Output::Event(event) => {
                self.0.changes.fetch_add(1, Ordering::Release);
                log(&event);
            }
            Output::Changed(topics) => self.0.waiters.wake(&topics),
            Output::Gone => self.0.gone.notify_waiters(),
        }
    }

    async fn ask_other(self, question: Call) {
        let Call { id: call, to, bytes, within } = question;
        let answer = call::ask(to, Kind::Gossip, &bytes, within, &self.0.keys).await;
        self.tell(Input::Answered { call, answer });
    }

    /// Wakes the machine when it wants that.
    async fn keep_time(self) {
        loop {
            self.0.clock.sleep(|| self.0.member().deadline()).await;
            if self.0.member().deadline().is_some_and(|due| due <= self.0.clock.now()) {
                self.tell(Input::TimerExpired);
            }
        }
    }

    /// Hears datagrams: all that have come are handled before the next wait.
    async fn hear(self) {
        let mut buffer = vec![0; DATAGRAM_ROOM];
        loop {
            let mut came = self.0.datagrams.recv_from(&mut buffer).await;
            loop {
                match came {
                    Ok((length, from)) => {
                        let opened = self.0.keys.open(Purpose::Datagram, &buffer[..length]);
                        self.0.count(opened.is_some());
                        if let Some(bytes) = opened {
                            self.tell(Input::Datagram { from, bytes: bytes.into() });
                        } else {
                            tracing::debug!(
                                %from, "dropped a datagram encrypted with an unknown key"
                            );
                        }
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => {
                        tracing::warn!(%error, "cannot receive datagrams");
                        tokio::time::sleep(ports::PAUSE).await;
                        break;
                    }
                }
                came = self.0.datagrams.try_recv_from(&mut buffer);
            }
        }
    }

    /// Hears a question of another agent, and answers it.
    async fn listen(self, stream: TcpStream, from: SocketAddr) {
        let asked = Asked::read(stream, &self.0.keys).await;
        self.0.count(asked.is_some());
        let Some(asked) = asked else { return };
        match asked.kind {
            Kind::Gossip => self.answer(asked, from).await,
            // It may wait for long, and must not keep a seat from the gossip.
            Kind::Letter => drop(tokio::spawn(async move {
                if let Some(answer) = self.0.mail.answer(&asked.question).await {
                    asked.answer(&answer, &self.0.keys).await;
                }
            })),
        }
    }

    /// The letters of other agents, for the one who answers them; `None` if somebody does already.
    pub(crate) fn letters(&self) -> Option<mpsc::Receiver<Delivery>> {
        self.0.mail.receiver()
    }

    /// Sends a letter to another agent. `None` if that one does not answer it.
    pub(crate) async fn write_to(
        &self,
        to: SocketAddr,
        letter: &Letter,
        within: Duration,
    ) -> Option<Vec<u8>> {
        let text = minicbor::to_vec(letter).expect("memory never fails");
        let answer = call::ask(to, Kind::Letter, &text, within, &self.0.keys).await;
        answer.ok().map(Vec::from)
    }

    /// Does what an operator wants with this agent's keys. Returns all of them, or why not.
    pub(crate) async fn obey(&self, order: Order) -> Result<Vec<String>, String> {
        let keys = self.0.keys.clone();
        let obeyed = tokio::task::spawn_blocking(move || keys.obey(&order));
        match obeyed.await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    async fn answer(&self, asked: Asked, from: SocketAddr) {
        let (sender, answer) = oneshot::channel();
        let call = {
            let mut questions = self.0.questions();
            questions.last += 1;
            let call = CallId(questions.last);
            questions.open.insert(call, sender);
            call
        };
        self.tell(Input::Asked { call, from, bytes: asked.question.clone() });
        let answer = tokio::time::timeout(ANSWER_MAX, answer).await;
        self.0.questions().open.remove(&call);
        if let Ok(Ok(bytes)) = answer {
            asked.answer(&bytes, &self.0.keys).await;
        }
    }

    /// Finds the addresses of other agents. A name that has none yet is looked up again.
    pub(crate) async fn join(self, mut names: Vec<String>) {
        while !names.is_empty() {
            let mut seeds = Vec::new();
            let mut later = Vec::new();
            for name in names {
                let port = if has_port(&name) {
                    String::new()
                } else {
                    format!(":{}", self.0.pool.port())
                };
                match tokio::net::lookup_host(format!("{name}{port}")).await {
                    Ok(found) => seeds.extend(found),
                    Err(error) => {
                        tracing::warn!(
                            name, %error, "cannot resolve the address of an agent to join yet"
                        );
                        later.push(name);
                    }
                }
            }
            if !seeds.is_empty() {
                self.tell(Input::Join(seeds));
            }
            names = later;
            if !names.is_empty() {
                tokio::time::sleep(LOOK_UP_AGAIN).await;
            }
        }
    }
}

/// Messages of other agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Heard {
    /// All of them.
    pub(crate) messages: u64,
    /// Those that no key has opened.
    pub(crate) foreign: u64,
}

impl Shared {
    fn count(&self, is_opened: bool) {
        self.messages.fetch_add(1, Ordering::Relaxed);
        self.foreign.fetch_add(u64::from(!is_opened), Ordering::Relaxed);
    }

    fn member(&self) -> MutexGuard<'_, Member> {
        self.member.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn questions(&self) -> MutexGuard<'_, Questions> {
        self.questions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether an address names a port: `host:1`, `1.2.3.4:1` or `[::1]:1`.
fn has_port(name: &str) -> bool {
    match name.rsplit_once(':') {
        Some((host, port)) => {
            let is_whole = !host.contains(':') || host.ends_with(']');
            is_whole && port.parse::<u16>().is_ok()
        }
        None => false,
    }
}

fn log(event: &Event) {
    match event {
        Event::Joined(name) => tracing::info!(%name, "an agent has joined"),
        Event::Updated(name) => tracing::debug!(%name, "an agent has updated its metadata"),
        Event::Suspected { name, by, why } => {
            tracing::info!(%name, %by, ?why, "an agent is suspected to have failed");
        }
        Event::Refuted(name) => tracing::info!(%name, "an agent is reachable again"),
        Event::Failed(name) => tracing::warn!(%name, "an agent is declared dead"),
        Event::Left(name) => tracing::info!(%name, "an agent has left"),
        Event::Conflict { name, address } => {
            tracing::error!(%name, %address, "two agents have the same name: the first one keeps it");
        }
    }
}

// The gossip leaves room for the seal of a datagram.
const _: () = assert!(keyring::SEAL <= swim::SEAL_MAX);
/// Room for any datagram that an agent sends.
const DATAGRAM_ROOM: usize = 2048;
/// Questions of others that are answered at the same time. Further ones wait.
const QUESTIONS_MAX: usize = 256;
/// How long the machine may take for an answer.
const ANSWER_MAX: Duration = Duration::from_secs(10);
const LOOK_UP_AGAIN: Duration = Duration::from_secs(5);
const FAREWELL_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::has_port;

    #[test]
    fn ports_are_found_in_addresses() {
        for name in ["host:1", "10.0.0.1:8301", "[::1]:8301"] {
            assert!(has_port(name), "{name}");
        }
        for name in ["host", "10.0.0.1", "::1", "[::1]", "fe80::1:2"] {
            assert!(!has_port(name), "{name}");
        }
    }
}
