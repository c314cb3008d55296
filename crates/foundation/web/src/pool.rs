//! hyper-util's HTTP/1.1 client and connection pool, over connections that the caller opens.

use axum::body::Body;
use axum::http::{Extensions, Request, Response, Uri};
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use std::error::Error;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// A plain or TLS connection.
pub trait ConnectionIo: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ConnectionIo for S {}

/// Sends requests with absolute URIs.
#[derive(Debug)]
pub struct ConnectionPool {
    pooled: Client<Connector, String>,
    unpooled: Client<Connector, Body>,
}

impl ConnectionPool {
    /// `connect` opens a connection to a URI's host. It needs a timeout of its own, because an
    /// attempt continues if its request gets another connection first.
    pub fn new<F>(connect: impl Fn(Uri) -> F + Send + Sync + 'static) -> ConnectionPool
    where
        F: Future<Output = io::Result<Box<dyn ConnectionIo>>> + Send + 'static,
    {
        let connector = Connector(Arc::new(move |uri| Box::pin(connect(uri))));
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIME_MAX);
        builder.http1_max_buf_size(HEAD_BYTES_MAX);
        ConnectionPool {
            pooled: builder.pool_max_idle_per_host(IDLE_CONNECTIONS_MAX).build(connector.clone()),
            unpooled: builder.pool_max_idle_per_host(0).build(connector),
        }
    }

    /// Sends a request at most once, on a new connection.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn send_once(
        &self,
        request: Request<impl Into<Body>>,
    ) -> io::Result<Response<Incoming>> {
        self.unpooled.request(request.map(Into::into)).await.map_err(|error| cause_of(&error))
    }

    /// Sends a request on an idle connection if there is one. The server may just have closed that
    /// connection, so after a failure the request is sent again on a new one.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn send_idempotent(
        &self,
        request: Request<String>,
    ) -> io::Result<Response<Incoming>> {
        match self.pooled.request(request.clone()).await {
            Ok(response) => {
                if let Some(HasResponded(flag)) = response.extensions().get() {
                    flag.store(true, Ordering::Relaxed);
                }
                Ok(response)
            }
            Err(error) if was_reused(&error) => self.send_once(request).await,
            Err(error) => Err(cause_of(&error)),
        }
    }
}

/// Whether a connection has carried a response.
#[derive(Clone, Default)]
struct HasResponded(Arc<AtomicBool>);

fn was_reused(error: &legacy::Error) -> bool {
    let mut extras = Extensions::new();
    if let Some(connection) = error.connect_info() {
        connection.get_extras(&mut extras);
    }
    extras.get().is_some_and(|HasResponded(flag)| flag.load(Ordering::Relaxed))
}

/// The client's own message only names the stage that has failed.
fn cause_of(error: &legacy::Error) -> io::Error {
    let cause = error.source().unwrap_or(error);
    match cause.downcast_ref::<io::Error>() {
        Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
        None => io_error_with_cause(cause),
    }
}

/// Converts an error, and appends its cause, such as a TLS server's alert. This is needed because
/// hyper omits the cause from its error messages.
pub fn io_error_with_cause(error: &dyn Error) -> io::Error {
    io::Error::other(error.source().map_or(error.to_string(), |cause| format!("{error}: {cause}")))
}

type Attempt<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

#[derive(Clone)]
struct Connector(Arc<dyn Fn(Uri) -> Attempt<Box<dyn ConnectionIo>> + Send + Sync>);

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn ConnectionIo>>;
    type Error = io::Error;
    type Future = Attempt<Self::Response>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let attempt = self.0(uri);
        Box::pin(async { attempt.await.map(TokioIo::new) })
    }
}

impl Connection for Box<dyn ConnectionIo> {
    fn connected(&self) -> Connected {
        Connected::new().extra(HasResponded::default())
    }
}

/// For each host.
const IDLE_CONNECTIONS_MAX: usize = 256;
/// It is short because a firewall may silently drop an idle connection, and the next request would
/// time out.
const IDLE_TIME_MAX: Duration = Duration::from_secs(5);
const HEAD_BYTES_MAX: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::{Arc, ConnectionPool, Ordering, Request};
    use std::sync::atomic::AtomicUsize;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// The server responds this many times on each connection, and closes it at the next request.
    #[test]
    fn only_a_request_on_a_reused_connection_is_repeated() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        for (responses, expected_requests) in [(0, 2), (1, 3), (2, 2)] {
            let requests = Arc::new(AtomicUsize::new(0));
            let counter = Arc::clone(&requests);
            let pool = ConnectionPool::new(move |_| {
                let ((client, mut server), counter) =
                    (tokio::io::duplex(1024), Arc::clone(&counter));
                tokio::spawn(async move {
                    let mut remaining = 0..responses;
                    while server.read(&mut [0; 1024]).await.unwrap() > 0 {
                        counter.fetch_add(1, Ordering::Relaxed);
                        let Some(_) = remaining.next() else { return };
                        server.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
                    }
                });
                async { Ok(Box::new(client) as _) }
            });
            for _ in 0..2 {
                let request = Request::get("http://service/").body(String::new()).unwrap();
                assert_eq!(runtime.block_on(pool.send_idempotent(request)).is_ok(), responses > 0);
                runtime.block_on(tokio::task::yield_now()); // a task returns the connection
            }
            assert_eq!(requests.load(Ordering::Relaxed), expected_requests, "{responses}");
        }
    }
}
