//! Joins other agents by address, and detects if Consul listens at such an address instead.

use super::Host;
use crate::ports::with_port;
use base::boxed;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use swim::Input;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

impl Host {
    /// Resolves the addresses of other agents and joins them. Names that do not resolve yet are
    /// retried.
    pub(crate) async fn join(self, mut names: Vec<String>) {
        while !names.is_empty() {
            let (mut seeds, mut later) = (Vec::new(), Vec::new());
            for name in names {
                match self.resolve(&name).await {
                    Ok(found) => seeds.extend(found),
                    Err(error) => {
                        tracing::warn!(name, %error, "cannot resolve the address of an agent to join yet");
                        later.push(name);
                    }
                }
            }
            for seed in &seeds {
                tokio::spawn(boxed(self.clone().diagnose(*seed)));
            }
            self.tell(Input::Join(seeds));
            names = later;
            if !names.is_empty() {
                sleep(LOOK_UP_AGAIN).await;
            }
        }
    }

    /// Advice for the operator if this agent was told to join an address at which Consul listens.
    pub(crate) async fn advice(&self, name: &str) -> Option<String> {
        let address = self.resolve(name).await.ok()?.into_iter().next()?;
        is_consul(address).await.then(|| advice(address))
    }

    async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        Ok(lookup_host(with_port(name, self.0.pool.port())).await?.collect())
    }

    /// Waits until a seed has become a member, and logs a message if Consul turns out to listen at
    /// the seed's address. Gossip keeps trying that address, because its host may migrate to
    /// Quorate.
    async fn diagnose(self, seed: SocketAddr) {
        let mut pause = Duration::from_secs(1);
        loop {
            sleep(pause).await;
            if self.with_members(|swim| swim.members().any(|seen| seen.record.address == seed)) {
                return;
            }
            if is_consul(seed).await {
                return tracing::error!("{}", advice(seed));
            }
            pause = DIAGNOSE_MAX.min(pause * 2);
        }
    }
}

fn advice(address: SocketAddr) -> String {
    format!(
        "cannot join {address}: it is a Consul agent, and Quorate has its own gossip protocol. Join only Quorate agents, and let one of them share services with Consul: quorate {{ consul_bridge {{ url = \"http://{}\" }} }}",
        SocketAddr::new(address.ip(), 8500)
    )
}

/// Whether memberlist, Consul's gossip library, listens at an address. The probe sends an encrypted
/// message that memberlist cannot read. Memberlist responds with an error message, which may be
/// plain, compressed or encrypted.
async fn is_consul(address: SocketAddr) -> bool {
    const ENCRYPTED: u8 = 10;
    const ERROR_TYPES: [u8; 3] = [13, 9, ENCRYPTED];
    let first_byte = async {
        let mut stream = TcpStream::connect(address).await?;
        // A Quorate agent reads these bytes as a frame of ten bytes, and sends nothing back.
        stream.write_all(&[ENCRYPTED, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0]).await?;
        stream.read_u8().await
    };
    matches!(timeout(PROBE_MAX, first_byte).await, Ok(Ok(kind)) if ERROR_TYPES.contains(&kind))
}

const LOOK_UP_AGAIN: Duration = Duration::from_secs(5);
const PROBE_MAX: Duration = Duration::from_secs(1);
/// The longest interval between two attempts to find out why a seed is not a member.
const DIAGNOSE_MAX: Duration = Duration::from_secs(300);
