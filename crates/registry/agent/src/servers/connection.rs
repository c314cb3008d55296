//! A connection from an agent to a server's gossip port.
//!
//! After the [header](crate::host::rpc) and perhaps a TLS handshake, the server sends a random
//! challenge, and the agent its [`Hello`]. Responses and requests then alternate, each as a length
//! of 4 bytes and a message. The gossip key encrypts each message, and binds it to the previous
//! one. A long HTTP body follows its response in parts, because each message is copied several
//! times.

mod bodies;

pub(super) use bodies::body_channel;

use super::requests::{BODY_PART_BYTES, Hello, ServerRequest, ServerResponse};
use crate::config::RpcTlsConfig;
use crate::config::options::AgentOptions;
use crate::config::settings::tls_options;
use crate::host::rpc::ServerTransport;
use keyring::{Keyring, MessagePurpose};
use minicbor::bytes::{ByteSlice, ByteVec};
use minicbor::{Decode, Encode};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tls::ClientAuth;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use web::ConnectionIo;

pub(super) struct ServerConnection {
    stream: Box<dyn ConnectionIo>,
    keys: Keyring,
    side: Side,
    /// Identifies the last message in either direction.
    previous: Vec<u8>,
}

#[derive(Clone, Copy)]
enum Side {
    Agent,
    Server,
}

impl ServerConnection {
    async fn send(&mut self, message: &impl Encode<()>) -> io::Result<()> {
        let purpose = match self.side {
            Side::Agent => MessagePurpose::ToServer(&self.previous),
            Side::Server => MessagePurpose::FromServer(&self.previous),
        };
        let plain = minicbor::to_vec(message).expect("memory never fails");
        let sealed = self.keys.seal(purpose, &plain);
        self.previous = keyring::unique_prefix(&sealed).to_vec();
        let length = u32::try_from(sealed.len()).map_err(io::Error::other)?;
        self.stream.write_all(&[&length.to_le_bytes(), &sealed[..]].concat()).await?;
        self.stream.flush().await
    }

    /// The buffer grows with the bytes received, not with the declared length.
    pub(super) async fn receive<T: for<'b> Decode<'b, ()>>(&mut self, max: u32) -> io::Result<T> {
        let length = self.stream.read_u32_le().await?;
        if length > max {
            return Err(io::Error::other(format!("a message of {length} bytes is too long")));
        }
        let mut sealed = Vec::new();
        if (&mut self.stream).take(length.into()).read_to_end(&mut sealed).await? < length as usize
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let purpose = match self.side {
            Side::Agent => MessagePurpose::FromServer(&self.previous),
            Side::Server => MessagePurpose::ToServer(&self.previous),
        };
        let plain = self.keys.open(purpose, &sealed);
        let plain = plain.ok_or_else(|| io::Error::other("the gossip keys differ"))?;
        self.previous = keyring::unique_prefix(&sealed).to_vec();
        minicbor::decode(&plain).map_err(io::Error::other)
    }

    /// Completes when the peer hangs up. Call it only while the peer has nothing to send.
    pub(super) async fn closed(&mut self) {
        drop(self.stream.read_u8().await);
    }

    pub(super) async fn respond(&mut self, response: &ServerResponse) -> io::Result<()> {
        self.send(response).await?;
        if let ServerResponse::Http { long_body, .. } = response {
            for part in long_body.chunks(BODY_PART_BYTES) {
                self.send(&<&ByteSlice>::from(part)).await?;
            }
        }
        Ok(())
    }

    /// The caller must receive the response's long body next, or drop the connection.
    pub(super) async fn call(&mut self, request: &ServerRequest) -> io::Result<ServerResponse> {
        self.send(request).await?;
        self.receive(RESPONSE_MAX_BYTES).await
    }

    pub(super) async fn receive_long_body(&mut self, length: usize) -> io::Result<Vec<u8>> {
        if length > RESPONSE_MAX_BYTES as usize {
            return Err(io::Error::other(format!("a body of {length} bytes is too long")));
        }
        let mut body = Vec::with_capacity(length);
        while body.len() < length {
            let part: ByteVec = self.receive(RESPONSE_MAX_BYTES).await?;
            body.extend_from_slice(&part);
        }
        Ok(body)
    }
}

/// Opens an agent's connections to servers, and keeps idle ones.
pub(crate) struct ServerDialer {
    hello: Hello,
    keys: Keyring,
    config: RpcTlsConfig,
    server_name: String,
    /// Loaded at the first use, because a cluster without servers needs no valid files.
    tls: Mutex<Option<Arc<tls::Client>>>,
    idle: Mutex<BTreeMap<SocketAddr, Vec<(Instant, ServerConnection)>>>,
}

impl std::fmt::Debug for ServerDialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ServerDialer")
    }
}

impl ServerDialer {
    pub(crate) fn new(options: &AgentOptions) -> ServerDialer {
        ServerDialer {
            hello: Hello {
                name: options.name.clone(),
                datacenter: options.datacenter.clone(),
                data_id: None,
            },
            keys: options.keys.clone(),
            config: options.config.rpc.clone(),
            server_name: server_certificate_name(options),
            tls: Mutex::default(),
            idle: Mutex::default(),
        }
    }

    /// Tells the servers the id of this agent's data directory.
    pub(super) fn with_data_id(mut self, id: &str) -> ServerDialer {
        self.hello.data_id = Some(id.to_owned());
        self
    }

    /// `None` if the agent connects without TLS.
    pub(crate) fn open_tls(&self) -> Result<Option<Arc<tls::Client>>, String> {
        let mut opened = self.tls.lock().unwrap_or_else(PoisonError::into_inner);
        if opened.is_none() && self.config.is_required() {
            let mut options = tls_options(&self.config.endpoint).map_err(|it| it.to_string())?;
            if options.trust_store.is_none() {
                return Err("TLS to the servers needs ca_file or ca_path".to_owned());
            }
            options.check_server_name = self.config.verify_server_hostname == Some(true);
            *opened = Some(Arc::new(tls::Client::open(options).map_err(|it| it.to_string())?));
        }
        Ok(opened.clone())
    }

    /// An idle connection, or else a new one. The server has received no request if this fails.
    pub(super) async fn connect(&self, address: SocketAddr) -> io::Result<ServerConnection> {
        while let Some(mut connection) = self.take_idle(address) {
            tokio::select! {
                biased;
                () = connection.closed() => {}
                () = std::future::ready(()) => return Ok(connection),
            }
        }
        timeout(CONNECT_MAX, self.dial(address)).await?
    }

    /// Keeps a connection whose response has been read.
    pub(super) fn release(&self, address: SocketAddr, connection: ServerConnection) {
        let mut idle = self.lock_idle();
        for connections in idle.values_mut() {
            connections.retain(|(since, _)| since.elapsed() < IDLE_MAX);
        }
        let connections = idle.entry(address).or_default();
        if connections.len() < IDLE_CONNECTIONS_MAX {
            connections.push((Instant::now(), connection));
        }
    }

    /// Sends a request that may safely be lost or repeated. Returns its result, or why it has none.
    pub(super) async fn call_json<T: DeserializeOwned>(
        &self,
        address: SocketAddr,
        request: &ServerRequest,
        within: Duration,
    ) -> Result<T, String> {
        let response = self.call(address, request, within).await;
        response.map_err(|error| error.to_string())?.into_json()
    }

    async fn call(
        &self,
        address: SocketAddr,
        request: &ServerRequest,
        within: Duration,
    ) -> io::Result<ServerResponse> {
        let mut connection = self.connect(address).await?;
        let response = timeout(within, connection.call(request)).await??;
        self.release(address, connection);
        Ok(response)
    }

    fn lock_idle(&self) -> MutexGuard<'_, BTreeMap<SocketAddr, Vec<(Instant, ServerConnection)>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self, address: SocketAddr) -> Option<ServerConnection> {
        let (since, connection) = self.lock_idle().get_mut(&address)?.pop()?;
        (since.elapsed() < IDLE_MAX).then_some(connection)
    }

    async fn dial(&self, address: SocketAddr) -> io::Result<ServerConnection> {
        let tls = self.open_tls().map_err(io::Error::other)?;
        let mut socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let mut stream: Box<dyn ConnectionIo> = if let Some(tls) = tls {
            socket.write_all(&ServerTransport::Tls.header()).await?;
            Box::new(tls.connect(socket, &self.server_name).await?)
        } else {
            socket.write_all(&ServerTransport::Tcp.header()).await?;
            Box::new(socket)
        };
        let mut previous = vec![0; CHALLENGE_BYTES];
        stream.read_exact(&mut previous).await?;
        let keys = self.keys.clone();
        let mut connection = ServerConnection { stream, keys, side: Side::Agent, previous };
        connection.send(&self.hello).await?;
        let response: ServerResponse = connection.receive(HELLO_MAX_BYTES).await?;
        response.into_json::<()>().map_err(io::Error::other)?;
        Ok(connection)
    }
}

/// Authenticates the connections that a server receives.
#[derive(Debug)]
pub(crate) struct ServerAcceptor {
    datacenter: String,
    keys: Keyring,
    tls: Option<tls::Server>,
    /// `verify_incoming`: agents must use TLS, and servers must have certificates.
    verifies_incoming: bool,
    /// With `verify_server_hostname`, the name that those certificates must have.
    server_name: Option<String>,
}

/// An agent that has connected.
pub(super) struct Caller {
    pub(super) name: String,
    pub(super) data_id: Option<String>,
    /// Whether it has the credentials that Raft requires of a server.
    pub(super) may_be_server: bool,
}

impl ServerAcceptor {
    pub(crate) fn new(options: &AgentOptions) -> Result<ServerAcceptor, String> {
        let config = &options.config.rpc;
        let verifies_incoming = config.endpoint.verify_incoming == Some(true);
        let mut tls = tls_options(&config.endpoint).map_err(|error| error.to_string())?;
        if config.is_required() && (tls.key_store.is_none() || tls.trust_store.is_none()) {
            return Err(
                "a server with TLS needs cert_file, key_file, and ca_file or ca_path".into()
            );
        }
        if !verifies_incoming {
            tls.client_auth = ClientAuth::None;
        } else if config.allows_auto_encrypt == Some(true) {
            tls.client_auth = ClientAuth::Want;
        }
        let tls = tls.key_store.is_some().then(|| tls::Server::open(tls)).transpose();
        let verifies_name = config.verify_server_hostname == Some(true);
        Ok(ServerAcceptor {
            datacenter: options.datacenter.clone(),
            keys: options.keys.clone(),
            tls: tls.map_err(|error| error.to_string())?,
            verifies_incoming,
            server_name: verifies_name.then(|| server_certificate_name(options)),
        })
    }

    /// The caller must apply a timeout.
    pub(super) async fn accept(
        &self,
        socket: TcpStream,
        transport: ServerTransport,
    ) -> io::Result<(ServerConnection, Caller)> {
        socket.set_nodelay(true)?;
        let mut may_be_server = !self.verifies_incoming;
        let mut stream: Box<dyn ConnectionIo> = match (transport, &self.tls) {
            (ServerTransport::Tcp, _) => Box::new(socket),
            (ServerTransport::Tls, Some(tls)) => {
                let remote = socket.peer_addr()?.ip();
                let stream = tls.accept(socket, remote).await?;
                may_be_server |= self.has_server_certificate(stream.get_ref().1);
                Box::new(stream)
            }
            (ServerTransport::Tls, None) => {
                return Err(io::Error::other("it uses TLS, but this server has no cert_file"));
            }
        };
        let mut previous = vec![0; CHALLENGE_BYTES];
        getrandom::fill(&mut previous).expect("the system has random numbers");
        stream.write_all(&previous).await?;
        stream.flush().await?;
        let keys = self.keys.clone();
        let mut connection = ServerConnection { stream, keys, side: Side::Server, previous };
        let hello: Hello = connection.receive(HELLO_MAX_BYTES).await?;
        if let Some(why) = self.refusal(&hello, transport) {
            connection.send(&ServerResponse::Failed(why.to_owned())).await?;
            return Err(io::Error::other(why));
        }
        connection.send(&ServerResponse::json(&())).await?;
        Ok((connection, Caller { name: hello.name, data_id: hello.data_id, may_be_server }))
    }

    fn has_server_certificate(&self, connection: &tls::rustls::CommonState) -> bool {
        match &self.server_name {
            Some(name) => tls::require_peer_name(connection, name).is_ok(),
            None => connection.peer_certificates().is_some(),
        }
    }

    fn refusal(&self, hello: &Hello, transport: ServerTransport) -> Option<&'static str> {
        if self.verifies_incoming && transport == ServerTransport::Tcp {
            Some("the server requires TLS: give the agent verify_outgoing and its certificates")
        } else if hello.datacenter != self.datacenter {
            Some("the server is in another datacenter")
        } else if !(1..=swim::NAME_MAX).contains(&hello.name.len()) {
            Some("the agent's name is invalid")
        } else {
            None
        }
    }
}

/// The name that `consul tls cert create -server` puts into a certificate.
pub(super) fn server_certificate_name(options: &AgentOptions) -> String {
    format!("server.{}.{}", options.datacenter, options.domain.trim_end_matches('.'))
}

/// Fits the largest body that the HTTP port accepts.
pub(super) const REQUEST_MAX_BYTES: u32 = 2 << 20;
/// Fits the largest list of keys, in Base64, and 100,000 tokens.
const RESPONSE_MAX_BYTES: u32 = 256 << 20;
const HELLO_MAX_BYTES: u32 = 1024;
const CHALLENGE_BYTES: usize = 24;
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// The server waits twice as long, so it never closes a connection that the agent is about to use.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(15);
/// For each server.
const IDLE_CONNECTIONS_MAX: usize = 64;
