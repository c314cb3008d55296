//! Forwards DNS queries for other domains to the operator's upstream servers. It caches nothing.

use crate::config::{Config, RecursorStrategy};
use crate::host::ports::with_default_port;
use crate::host::start::random_seeded_rng;
use dns::Transport;
use simple_dns::rdata::{RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, Question, RCODE, TYPE};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket, lookup_host};

/// The upstream servers.
#[derive(Debug)]
pub(crate) struct Recursors {
    /// As `HOST:PORT`.
    servers: Vec<String>,
    /// The time that each server has to respond.
    timeout: Duration,
    is_random: bool,
}

impl Recursors {
    pub(crate) fn new(config: &Config) -> Recursors {
        Recursors {
            servers: config.recursors.iter().map(|server| with_default_port(server, 53)).collect(),
            timeout: config
                .dns
                .recursor_timeout
                .filter(|it| !it.is_zero())
                .unwrap_or(DEFAULT_TIMEOUT),
            is_random: config.dns.recursor_strategy == Some(RecursorStrategy::Random),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.servers.is_empty()
    }

    /// Sets the RA (recursion available) flag of a response if there are recursors. Some resolvers
    /// ignore a server that does not set the flag.
    pub(crate) fn set_recursion_available(&self, response: &mut [u8]) {
        if let Some(flags) = response.get_mut(3).filter(|_| !self.is_empty()) {
            *flags |= RECURSION_AVAILABLE;
        }
    }

    /// Returns the first usable response from a recursor. If there is none, returns `local` with
    /// the code SERVFAIL.
    pub(crate) async fn resolve(&self, by: Transport, query: &[u8], mut local: Vec<u8>) -> Vec<u8> {
        self.query_in_order(by, query).await.unwrap_or_else(|| {
            local[3] = local[3] & !0xf | u16::from(RCODE::ServerFailure) as u8;
            local
        })
    }

    /// Whether a response refers to host names whose addresses it lacks. Stub resolvers and load
    /// balancers do not look such names up themselves.
    pub(crate) fn has_unresolved_alias(response: &[u8]) -> bool {
        Packet::parse(response).is_ok_and(|packet| !unresolved_names(&packet).is_empty())
    }

    /// Looks up [the host names that lack addresses](Recursors::has_unresolved_alias), and appends
    /// as many of the addresses to the response as fit.
    pub(crate) async fn follow_alias(
        &self,
        by: Transport,
        query: &[u8],
        mut response: Vec<u8>,
    ) -> Vec<u8> {
        self.set_recursion_available(&mut response);
        self.append_addresses(by, query, &response).await.unwrap_or(response)
    }

    async fn append_addresses(
        &self,
        by: Transport,
        query: &[u8],
        response: &[u8],
    ) -> Option<Vec<u8>> {
        let mut ours = Packet::parse(response).ok()?;
        let size_max = match by {
            Transport::Tcp => u16::MAX,
            Transport::Udp => {
                Packet::parse(query).ok()?.opt().map_or(0, |opt| opt.udp_packet_size).max(512)
            }
        };
        let asked = ours.questions.first()?.qtype;
        let (is_srv, mut fitting) = (asked == TYPE::SRV.into(), None);
        for name in unresolved_names(&ours) {
            let mut lookup = Packet::new_query(0);
            lookup.set_flags(PacketFlag::RECURSION_DESIRED);
            let kind = if is_srv { TYPE::A.into() } else { asked };
            lookup.questions.push(Question::new(name, kind, CLASS::IN.into(), false));
            // If the recursors fail, stop: looking up the remaining names would only delay the
            // response.
            let Some(found) = self.query_in_order(by, &lookup.build_bytes_vec().ok()?).await else {
                break;
            };
            for record in Packet::parse(&found).ok()?.answers {
                let section = if is_srv { &mut ours.additional_records } else { &mut ours.answers };
                section.push(record.into_owned());
                match ours.build_bytes_vec_compressed().ok()? {
                    bytes if bytes.len() <= usize::from(size_max) => fitting = Some(bytes),
                    _ => return fitting,
                }
            }
        }
        fitting
    }

    /// Asks the servers in turn, until one knows whether the name exists.
    async fn query_in_order(&self, by: Transport, query: &[u8]) -> Option<Vec<u8>> {
        let mut rng = random_seeded_rng();
        let first = if self.is_random { rng.next_u64() as usize } else { 0 };
        // Use a new ID and a new source port, so that responses are hard to forge even if the
        // client's ID is predictable.
        let id = (rng.next_u64() as u16).to_be_bytes();
        let forwarded = [&id, query.get(2..)?].concat();
        let count = self.servers.len();
        for server in (0..count).map(|at| &self.servers[(first % count + at) % count]) {
            let response =
                tokio::time::timeout(self.timeout, query_recursor(server, by, &forwarded)).await;
            match response.map_err(io::Error::from).flatten() {
                Ok(mut response)
                    if [RCODE::NoError, RCODE::NameError]
                        .contains(&u16::from(response[3] & 0xf).into()) =>
                {
                    response[..2].copy_from_slice(&query[..2]);
                    return Some(response);
                }
                Ok(response) => {
                    tracing::debug!(server, code = response[3] & 0xf, "a recursor has failed")
                }
                Err(error) => tracing::debug!(server, %error, "a recursor does not respond"),
            }
        }
        None
    }
}

/// The names in other domains that a response refers to. These are SRV targets, at most `NAMES_MAX`
/// of them. If the client asked for addresses and the last answer record is a CNAME, the name is
/// that record's target.
fn unresolved_names(packet: &Packet<'_>) -> Vec<Name<'static>> {
    let Some(question) = packet.questions.first() else { return Vec::new() };
    let mut names: Vec<&Name<'_>> = Vec::new();
    if matches!(question.qtype, QTYPE::TYPE(TYPE::A | TYPE::AAAA))
        && let Some(RData::CNAME(target)) = packet.answers.last().map(|record| &record.rdata)
        // If the response has an SOA record, the CNAME's target is in the agent's own domain.
        && packet.name_servers.is_empty()
    {
        names.push(&target.0);
    }
    for record in &packet.answers {
        let RData::SRV(SRV { target, .. }) = &record.rdata else { continue };
        // The agent's own targets have the form NAME.node.DC.DOMAIN or HEX.addr.DC.DOMAIN.
        let mut labels = target.get_labels().iter().skip(1).map(ToString::to_string);
        if !labels.any(|label| label == "node" || label == "addr") && !names.contains(&target) {
            names.push(target);
        }
    }
    names.into_iter().take(NAMES_MAX).map(|name| name.clone().into_owned()).collect()
}

/// Sends a query, and returns a response that has the query's ID and a complete header.
async fn query_recursor(server: &str, by: Transport, query: &[u8]) -> io::Result<Vec<u8>> {
    let is_response =
        |it: &[u8]| it.len() >= 12 && it[..2] == query[..2] && it[2] & IS_RESPONSE != 0;
    let address = lookup_host(server).await?.next().ok_or(io::ErrorKind::NotFound)?;
    if by == Transport::Tcp {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&[&(query.len() as u16).to_be_bytes(), query].concat()).await?;
        let mut response = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut response).await?;
        return is_response(&response).then_some(response).ok_or(io::ErrorKind::InvalidData.into());
    }
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(address).await?;
    socket.send(query).await?;
    loop {
        let mut response = Vec::with_capacity(u16::MAX.into());
        socket.recv_buf(&mut response).await?;
        if is_response(&response) {
            return Ok(response);
        }
    }
}

/// The QR flag in the third byte of a header, and the RA flag in the fourth.
const IS_RESPONSE: u8 = 0x80;
const RECURSION_AVAILABLE: u8 = 0x80;
/// Consul's default for `recursor_timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(2);
/// How many names are looked up for one response.
const NAMES_MAX: usize = 8;
