//! Serves DNS over UDP and TCP.

use crate::api::datacenters::DatacenterRouter;
use crate::api::recursors::Recursors;
use crate::host::GossipHost;
use crate::host::peer_requests::ForwardedDnsQuery;
use crate::host::ports;
use crate::host::start::StartError;
use consul::acl::TokenPermissions;
use dns::{NameServer, Transport};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::Semaphore;

/// The DNS server of an agent.
#[derive(Clone, Debug)]
pub(crate) struct DnsServer(Arc<DnsServerInner>);

#[derive(Debug)]
struct DnsServerInner {
    host: GossipHost,
    datacenters: DatacenterRouter,
    name_server: Mutex<NameServer>,
    recursors: Mutex<Arc<Recursors>>,
    /// Limits the UDP queries that are being forwarded to other datacenters or to recursors.
    forward_permits: Arc<Semaphore>,
}

/// Why a query needs the help of other servers.
enum ForwardReason {
    /// The query names this other datacenter.
    Datacenter(String),
    /// The name is in another domain.
    Recursion,
    /// The response refers to names in other domains.
    Alias,
}

impl DnsServer {
    pub(crate) fn new(
        datacenters: DatacenterRouter,
        names: NameServer,
        recursors: Recursors,
    ) -> DnsServer {
        let (host, forward_permits) =
            (datacenters.lan_host.clone(), Arc::new(Semaphore::new(AWAY_MAX)));
        let (name_server, recursors) = (Mutex::new(names), Mutex::new(Arc::new(recursors)));
        DnsServer(Arc::new(DnsServerInner {
            host,
            datacenters,
            name_server,
            recursors,
            forward_permits,
        }))
    }

    /// Replaces the settings.
    pub(crate) fn configure(&self, names: NameServer, recursors: Recursors) {
        *self.lock_name_server() = names;
        *self.0.recursors.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(recursors);
    }

    /// Binds the DNS port and starts serving.
    pub(crate) async fn bind_and_serve(
        &self,
        address: SocketAddr,
    ) -> Result<SocketAddr, StartError> {
        let failed = |error| StartError::Names(address, error);
        let (datagrams, streams) = ports::bind_client_port(address).await.map_err(failed)?;
        let both = SocketAddr::new(address.ip(), datagrams.local_addr().map_err(failed)?.port());
        tokio::spawn(self.clone().receive_datagrams(datagrams.into()));
        let naming = self.clone();
        tokio::spawn(ports::accept_loop(streams, CONNECTIONS_MAX, move |stream, _| {
            let naming = naming.clone();
            async move {
                // The client has disconnected or timed out.
                let _ = naming.serve_tcp_connection(stream).await;
            }
        }));
        Ok(both)
    }

    /// Resolves a query in the local datacenter, with the token that another datacenter has sent,
    /// or else with this agent's token for DNS. `None` if the message needs no response.
    pub(crate) fn look_up(
        &self,
        transport: Transport,
        query: &[u8],
        token: Option<&str>,
    ) -> Option<Vec<u8>> {
        self.0.host.with_core(|core, now, out| {
            let (acl, mut names) = (&core.agent_info().acl, self.lock_name_server());
            let rules = || acl.rules_for_secret(token.or(acl.dns_secret.as_deref())).ok().cloned();
            names.restrict_visibility(
                acl.is_enabled().then(|| Arc::new(TokenDnsAccess(rules())) as _),
            );
            core.with_registry(now, out, |registry, _| {
                names.answer_query(registry, transport, query)
            })
        })
    }

    fn lock_name_server(&self) -> MutexGuard<'_, NameServer> {
        self.0.name_server.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Completes a local response with the help of other servers.
    async fn complete_by_forwarding(
        &self,
        reason: ForwardReason,
        by: Transport,
        query: &[u8],
        mut answer: Vec<u8>,
    ) -> Vec<u8> {
        let recursors = self.recursors();
        match reason {
            ForwardReason::Recursion => return recursors.resolve(by, query, answer).await,
            ForwardReason::Datacenter(name) => {
                let acl = self.0.host.acl();
                let query = ForwardedDnsQuery {
                    message: query.to_vec().into(),
                    is_by_tcp: by == Transport::Tcp,
                    token: acl.effective_secret(acl.dns_secret.as_deref()).to_owned(),
                };
                answer = self.0.datacenters.forward_dns(&name, query).await.unwrap_or(answer);
            }
            ForwardReason::Alias => {}
        }
        recursors.follow_alias(by, query, answer).await
    }

    fn recursors(&self) -> Arc<Recursors> {
        Arc::clone(&self.0.recursors.lock().unwrap_or_else(PoisonError::into_inner))
    }

    async fn receive_datagrams(self, datagrams: Arc<UdpSocket>) {
        let mut buffer = vec![0; QUERY_MAX];
        loop {
            match datagrams.recv_from(&mut buffer).await {
                Ok((length, from)) => {
                    self.handle_datagram(&datagrams, from, &buffer[..length]).await
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot receive DNS queries");
                    tokio::time::sleep(ports::ERROR_BACKOFF).await;
                }
            }
        }
    }

    async fn handle_datagram(&self, datagrams: &Arc<UdpSocket>, from: SocketAddr, query: &[u8]) {
        let Some(mut answer) = self.look_up(Transport::Udp, query, None) else { return };
        // A client that gets no response retries, so send errors can be ignored.
        if let Some(reason) = self.forward_reason(&mut answer, query)
            && let Ok(permit) = Arc::clone(&self.0.forward_permits).try_acquire_owned()
        {
            let (naming, datagrams, query) = (self.clone(), Arc::clone(datagrams), query.to_vec());
            tokio::spawn(async move {
                let answer =
                    naming.complete_by_forwarding(reason, Transport::Udp, &query, answer).await;
                let _ = datagrams.send_to(&answer, from).await;
                drop(permit);
            });
        } else {
            let _ = datagrams.send_to(&answer, from).await;
        }
    }

    /// The other servers that are needed to complete a local response, if any. Also sets the RA
    /// flag in the response if recursion is available.
    fn forward_reason(&self, answer: &mut [u8], query: &[u8]) -> Option<ForwardReason> {
        let (recursors, code) = (self.recursors(), answer.get(3)? & RCODE_MASK);
        recursors.set_recursion_available(answer);
        if code == RCODE_REFUSED
            && let Some(datacenter) = self.lock_name_server().remote_datacenter(query)
        {
            return Some(ForwardReason::Datacenter(datacenter));
        }
        if recursors.is_empty() {
            return None;
        }
        if code != 0 {
            return self
                .lock_name_server()
                .is_outside_domains(query)
                .then_some(ForwardReason::Recursion);
        }
        Recursors::has_unresolved_alias(answer).then_some(ForwardReason::Alias)
    }

    /// Serves the length-prefixed queries of one TCP connection.
    async fn serve_tcp_connection(self, mut stream: TcpStream) -> io::Result<()> {
        loop {
            let length = tokio::time::timeout(SILENCE_MAX, stream.read_u16()).await??;
            let mut query = vec![0; usize::from(length)];
            tokio::time::timeout(SILENCE_MAX, stream.read_exact(&mut query)).await??;
            let Some(mut answer) = self.look_up(Transport::Tcp, &query, None) else {
                return Ok(());
            };
            if let Some(reason) = self.forward_reason(&mut answer, &query) {
                answer = self.complete_by_forwarding(reason, Transport::Tcp, &query, answer).await;
            }
            let length = u16::try_from(answer.len()).map_err(io::Error::other)?;
            let framed = [&length.to_be_bytes()[..], &answer].concat();
            tokio::time::timeout(SILENCE_MAX, stream.write_all(&framed)).await??;
        }
    }
}

/// Restricts DNS responses to the records that a token may read. `None` if it is not valid.
#[derive(Debug)]
struct TokenDnsAccess(Option<Arc<TokenPermissions>>);

impl dns::RecordVisibility for TokenDnsAccess {
    fn allows(&self, node: &str, service: Option<&str>) -> bool {
        self.0.as_ref().is_some_and(|rules| rules.can_see(node, service))
    }

    fn is_known(&self) -> bool {
        self.0.is_some()
    }
}

/// `RCODE_MASK` masks the response code in the fourth byte of a header. The next constant is the
/// response code REFUSED.
const RCODE_MASK: u8 = 15;
const RCODE_REFUSED: u8 = 5;
/// The largest UDP query that is read, in bytes.
const QUERY_MAX: usize = 4096;
/// The timeout for each read and write on a TCP connection.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The maximum number of concurrent connections. Further connections wait.
const CONNECTIONS_MAX: usize = 256;
/// How many UDP queries may wait for other servers. Further queries get the local response.
const AWAY_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::TokenDnsAccess;
    use consul::acl::TokenStore;
    use dns::RecordVisibility;

    #[test]
    fn dns_records_are_visible_only_if_the_token_may_read_them() {
        for allows_by_default in [true, false] {
            let store = TokenStore::new(allows_by_default);
            let access = TokenDnsAccess(store.rules_for_secret(None).ok().cloned());
            assert_eq!(access.allows("a", Some("web")), allows_by_default);
        }
    }
}
