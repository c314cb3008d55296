//! What an operator sets.

use crate::centres::DATACENTER;
use keyring::Keyring;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The settings of an agent.
#[derive(Clone, Debug)]
pub struct Options {
    /// Unique in the data centre.
    pub name: String,
    /// The data centre: only agents of one hear each other.
    pub datacenter: String,
    /// Which agents hear each other.
    pub pool: Pool,
    /// To reach other data centres, and be a way to them for the others of this one.
    pub wide: Option<Wide>,
    /// Where it hears other agents, by datagrams and connections alike.
    pub bind: SocketAddr,
    /// Where others reach it, if that is another address than `bind`'s.
    pub advertise: Option<IpAddr>,
    /// Other agents, as `HOST` or `HOST:PORT`.
    pub join: Vec<String>,
    /// What its operator says of this host.
    pub meta: BTreeMap<String, String>,
    /// For what must survive a restart; `None` to keep nothing.
    pub data: Option<PathBuf>,
    /// The cluster's keys.
    pub keys: Keyring,
    /// What other agents are told of this one, beside its address.
    pub tags: BTreeMap<String, String>,
    /// For the HTTP API; `None` for none.
    pub http: Option<SocketAddr>,
    /// Whether the HTTP API uses TLS, and who may call it.
    pub protection: web::PortFlags,
    /// For queries of names; `None` for none.
    pub dns: Option<SocketAddr>,
    /// Below which all names are.
    pub domain: String,
    /// Files that define services and checks of this host.
    pub services: Vec<PathBuf>,
    /// Whether these files may have programs run as checks. Callers never may.
    pub runs_programs: bool,
    /// Services of the ensemble that are bridged to the registry, and the other way round.
    pub bridges: Vec<crate::bridge::Target>,
    /// An ensemble for what needs a quorum, as ZooKeeper's clients name it: `HOST:PORT,…/FOLDER`.
    pub ensemble: Option<String>,
}

impl Options {
    /// An agent of this name that talks to others here, and to nobody else.
    #[must_use]
    pub fn new(name: &str, bind: SocketAddr) -> Options {
        Options {
            name: name.to_owned(),
            datacenter: "dc1".to_owned(),
            pool: Pool::Site,
            wide: None,
            bind,
            advertise: None,
            join: Vec::new(),
            meta: BTreeMap::new(),
            data: None,
            keys: Keyring::default(),
            tags: BTreeMap::new(),
            http: None,
            protection: web::PortFlags::default(),
            dns: None,
            domain: "consul".to_owned(),
            services: Vec::new(),
            runs_programs: false,
            bridges: Vec::new(),
            ensemble: None,
        }
    }
}

/// Agents that hear each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pool {
    /// Those of one data centre.
    #[default]
    Site,
    /// One or a few of each data centre.
    Wide,
}

/// How an agent takes part in the pool of all data centres.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wide {
    /// The port for agents of other data centres; 0 for any.
    pub port: u16,
    /// Some of these agents, as `HOST` or `HOST:PORT`.
    pub join: Vec<String>,
}

impl Pool {
    /// The usual port of these agents. They are those of Consul.
    #[must_use]
    pub const fn port(self) -> u16 {
        match self {
            Pool::Site => 8301,
            Pool::Wide => 8302,
        }
    }
}

impl Options {
    /// The same agent as a member of the pool of all data centres.
    pub(crate) fn in_wide_pool(&self, wide: &Wide) -> Options {
        let name = format!("{}.{}", self.name, self.datacenter);
        let tags = [(DATACENTER.to_owned(), self.datacenter.clone())];
        Options {
            pool: Pool::Wide,
            advertise: self.advertise,
            join: wide.join.clone(),
            tags: tags.into(),
            keys: self.keys.clone(),
            ..Options::new(&name, SocketAddr::new(self.bind.ip(), wide.port))
        }
    }
}
