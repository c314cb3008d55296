//! What a provider wants to have checked, and how.

use crate::Subject;
use minicbor::{Decode, Encode};
use registry::model::Status;
use std::time::Duration;

/// A check of a host, or of an instance on it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Definition {
    /// Names it among the checks of its host.
    #[n(0)]
    pub id: String,
    /// For people.
    #[n(1)]
    pub name: String,
    /// The instance that it judges; `None` if it judges the whole host.
    #[n(2)]
    pub service: Option<String>,
    /// What its provider says of it.
    #[n(3)]
    pub notes: String,
    /// How it looks.
    #[n(4)]
    pub kind: Kind,
    /// From one run to the next. Without meaning for those that do not run by themselves.
    #[n(5)]
    pub interval: Duration,
    /// For one run; zero for the default of its kind.
    #[n(6)]
    pub timeout: Duration,
    /// What counts until the first run has ended.
    #[n(7)]
    pub initial: Status,
    /// So many runs in a row must succeed before it passes; 0 is as 1.
    #[n(8)]
    pub successes: u32,
    /// So many runs in a row must fail before it warns. It never does if that is not less than
    /// `failures`, or 0.
    #[n(9)]
    pub failures_before_warning: u32,
    /// So many runs in a row must fail before it is critical; 0 is as 1.
    #[n(10)]
    pub failures: u32,
    /// Its instance is deregistered after it was critical for so long.
    #[n(11)]
    pub deregister_after: Option<Duration>,
}

/// How a check finds out.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Kind {
    /// It passes with a status of 200 to 299, and warns with 429.
    #[n(0)]
    Http {
        /// With `http` or `https`.
        #[n(0)]
        url: String,
        /// Such as `GET`.
        #[n(1)]
        method: String,
        /// In their order. A name can come several times.
        #[n(2)]
        headers: Vec<(String, String)>,
        /// Of the request.
        #[n(3)]
        body: String,
        /// Whether redirections are followed.
        #[n(4)]
        follows: bool,
        /// How a certificate is checked.
        #[n(5)]
        tls: Tls,
    },
    /// It passes if a connection is accepted.
    #[n(1)]
    Tcp {
        /// Host and port.
        #[n(0)]
        address: String,
        /// `None` for a plain connection.
        #[n(1)]
        tls: Option<Tls>,
    },
    /// It passes if anything comes back for an empty datagram.
    #[n(2)]
    Udp {
        /// Host and port.
        #[n(0)]
        address: String,
    },
    /// gRPC's own health protocol.
    #[n(3)]
    Grpc {
        /// Host and port.
        #[n(0)]
        address: String,
        /// Which of its services; empty for the whole server.
        #[n(1)]
        service: String,
        /// `None` for a plain connection.
        #[n(2)]
        tls: Option<Tls>,
    },
    /// A command: it passes with exit code 0, and warns with 1.
    #[n(4)]
    Script {
        /// The program, and its arguments.
        #[n(0)]
        args: Vec<String>,
    },
    /// Its provider reports, at least once in this time.
    #[n(5)]
    Ttl(#[n(0)] Duration),
    /// It is as another host or instance is.
    #[n(6)]
    Alias {
        /// The host; `None` for this one.
        #[n(0)]
        node: Option<String>,
        /// The instance; `None` for the host alone.
        #[n(1)]
        service: Option<String>,
    },
}

impl Kind {
    /// Whom the check follows, if it is an alias.
    #[must_use]
    pub fn subject(&self) -> Option<Subject> {
        match self {
            Kind::Alias { node, service } => {
                Some(Subject { node: node.clone(), service: service.clone() })
            }
            Kind::Http { .. }
            | Kind::Tcp { .. }
            | Kind::Udp { .. }
            | Kind::Grpc { .. }
            | Kind::Script { .. }
            | Kind::Ttl(_) => None,
        }
    }
}

/// How the certificate of a server is checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Tls {
    /// The name that it must have; empty for that of the address.
    #[n(0)]
    pub server_name: String,
    /// Whether any certificate will do.
    #[n(1)]
    pub skips_verification: bool,
}
