//! Serves one HTTP connection within the port's limits.

use crate::access::ConnectionAccess;
use crate::listener::TlsMode;
use crate::permits::ConnectionPermit;
use crate::pool::ConnectionIo;
use crate::target_escaping::TargetEscapingReader;
use crate::write_timeout::WriteTimeoutSocket;
use axum::Router;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

/// The client of a request. Handlers get it as an `axum::Extension`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestPeer {
    /// The client's address.
    pub address: SocketAddr,
    /// Whether both ends of the connection have loopback addresses. The client's address alone does
    /// not tell: a service mesh forwards from a loopback address to the pod's.
    pub is_loopback: bool,
    /// The subject of the client's certificate, if the port requested and verified one.
    pub subject: Option<Arc<str>>,
}

/// The request handlers of a port.
#[derive(Clone, Debug)]
pub(crate) struct PortHandlers {
    pub(crate) routes: Router,
    /// Whether the port behaves like Go's server: request targets pass through
    /// [`TargetEscapingReader`], and header names are capitalized, which scripts rely on.
    pub(crate) is_lenient: bool,
}

/// Performs the TLS handshake if the port and the client use TLS. Returns the stream and whether it
/// is encrypted; `None` on failure.
pub(crate) async fn maybe_tls_handshake(
    socket: TcpStream,
    peer: &mut RequestPeer,
    mode: TlsMode,
    idle_max: Duration,
    permit: &ConnectionPermit,
) -> Option<(Box<dyn ConnectionIo>, bool)> {
    let begins = async {
        let server = match mode {
            TlsMode::Plain => None,
            TlsMode::Tls(server) => Some(server),
            TlsMode::Both(server) => tls::detect(&socket).await?.then_some(server),
        };
        let socket = WriteTimeoutSocket::new(socket, idle_max, permit.activity());
        io::Result::Ok(match server {
            None => (Box::new(socket) as Box<dyn ConnectionIo>, false),
            Some(server) => {
                let stream = server.accept(socket, peer.address.ip()).await?;
                let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                peer.subject = shown.and_then(tls::subject).map(Arc::from);
                (Box::new(stream) as Box<dyn ConnectionIo>, true)
            }
        })
    };
    match timeout(idle_max, begins).await {
        Ok(Ok(io)) => Some(io),
        Ok(Err(error)) => {
            tracing::debug!(
                address = %peer.address, %error, "an HTTP connection could not be established"
            );
            None
        }
        Err(_) => None,
    }
}

/// Serves a connection until the client or the port closes it.
pub(crate) async fn serve_http_connection(
    mut io: Box<dyn ConnectionIo>,
    (peer, access): (RequestPeer, ConnectionAccess),
    permit: ConnectionPermit,
    PortHandlers { routes, is_lenient }: PortHandlers,
    idle_max: Duration,
    mut stopping: watch::Receiver<bool>,
) {
    if is_lenient {
        let (reader, writer) = tokio::io::split(io);
        io = Box::new(tokio::io::join(TargetEscapingReader::new(reader), writer));
    }
    let routes = TowerToHyperService::new(routes);
    let at_work = permit.activity();
    let client = peer.clone();
    let answer = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(client.clone());
        let headers = request.headers().iter();
        let headers = headers.map(|(name, value)| (name.as_str(), value.as_bytes()));
        let verdict = access.check_request(request.uri().path(), headers);
        let answer =
            verdict.map(|()| routes.call(request)).map_err(|it| access.denial_response(it));
        let at_work = at_work.begin_request();
        async move {
            let answer = match answer {
                Ok(answer) => answer.await,
                Err(refusal) => Ok(refusal),
            };
            drop(at_work);
            answer
        }
    });
    let mut connection = pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(idle_max)
            .title_case_headers(is_lenient)
            .max_buf_size(HEADER_BYTES_MAX)
            .serve_connection(TokioIo::new(io), answer)
    );
    let served = async {
        let mut stopped = pin!(stopping.wait_for(|stopping| *stopping));
        let mut closes = false;
        poll_fn(|cx| {
            if !closes && stopped.as_mut().poll(cx).is_ready() {
                closes = true;
                connection.as_mut().graceful_shutdown();
            }
            connection.as_mut().poll(cx)
        })
        .await
    };
    match race(served, permit.evicted()).await {
        Some(Err(error)) => {
            tracing::debug!(address = %peer.address, %error, "an HTTP connection ended")
        }
        Some(Ok(())) => {}
        None => {
            tracing::debug!(
                address = %peer.address, "closed an idle HTTP connection to free a slot"
            )
        }
    }
}

/// Runs two futures until one of them is ready. Returns the result of `main`; `None` if `other`
/// finished first.
pub(crate) async fn race<T>(
    main: impl Future<Output = T>,
    other: impl Future<Output = ()>,
) -> Option<T> {
    let (mut main, mut other) = (pin!(main), pin!(other));
    poll_fn(|cx| {
        if let Poll::Ready(result) = main.as_mut().poll(cx) {
            return Poll::Ready(Some(result));
        }
        other.as_mut().poll(cx).map(|()| None)
    })
    .await
}

/// The maximum size of a request's headers, and of a connection's read buffer. 16 KiB is enough for
/// any headers that browsers and proxies send.
const HEADER_BYTES_MAX: usize = 16 << 10;
