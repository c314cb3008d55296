//! Holds the ensemble's addresses, and sends four-letter words to them.

use client_core::{ConnectString, FRAME_SIZE_MAX_DEFAULT, Host};
use member_status::{NOT_SERVING, Word};
use quorate_client::{Builder, Client, Properties};
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// The client ports of an ensemble.
#[derive(Clone)]
pub struct EnsembleEndpoints {
    /// The connect string, as it was given.
    pub text: String,
    /// The chroot and the hosts, each of them once.
    pub connect: ConnectString,
    /// The servers' `jute.maxbuffer`. A server closes the connection if it receives a larger
    /// request.
    pub request_bytes_max: usize,
    /// Opens sessions with the ensemble.
    pub builder: Builder,
    tls: Option<Arc<tls::Client>>,
}

/// A server's reaction to a four-letter word.
#[derive(Debug)]
pub enum FourLetterResponse {
    /// The word's response.
    Text(String),
    /// The server serves no clients, and the word needs that.
    NotServing,
    /// The word is missing from the whitelist.
    NotAllowed,
    /// The server has closed the connection without a response.
    UnknownWord,
}

impl EnsembleEndpoints {
    /// Parses a connect string. `properties` has the settings for TLS.
    ///
    /// # Errors
    /// If the connect string is invalid, or a certificate cannot be read.
    pub fn new(text: &str, properties: &Properties) -> Result<EnsembleEndpoints, Box<dyn Error>> {
        let mut connect: ConnectString = text.parse()?;
        // A member that is listed twice would count twice toward the quorum.
        let mut seen = std::collections::BTreeSet::new();
        connect.hosts.retain(|host| seen.insert(host.to_string()));
        let request_bytes_max = properties.frame_size_max.unwrap_or(FRAME_SIZE_MAX_DEFAULT);
        let builder = Client::builder(text)
            .request_timeout(REQUEST_TIME_MAX)
            .properties(properties)
            .read_only(true)
            .frame_size_max(request_bytes_max.max(RESPONSE_BYTES_MAX));
        let tls = properties.tls.clone().map(tls::Client::open).transpose()?.map(Arc::new);
        Ok(EnsembleEndpoints { text: text.to_owned(), connect, request_bytes_max, builder, tls })
    }

    /// Runs `work` for all servers concurrently, so that a dead server does not delay the others.
    pub async fn run_on_each<F>(&self, work: impl Fn(ServerEndpoint) -> F) -> Vec<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let tasks: Vec<_> = self.all().map(|server| tokio::spawn(work(server))).collect();
        let mut results = Vec::new();
        for task in tasks {
            results.push(task.await.expect("the task neither panics nor is aborted"));
        }
        results
    }

    /// The servers, in the order of the connect string.
    pub fn all(&self) -> impl Iterator<Item = ServerEndpoint> {
        self.connect.hosts.iter().map(|host| ServerEndpoint {
            host: host.clone(),
            tls: self.tls.clone(),
            time_max: WORD_TIME_MAX,
        })
    }
}

/// One client port.
pub struct ServerEndpoint {
    /// Its address.
    pub host: Host,
    /// The timeout of [`ServerEndpoint::send_four_letter_word`].
    pub time_max: Duration,
    tls: Option<Arc<tls::Client>>,
}

impl ServerEndpoint {
    /// Sends a word on a new connection.
    ///
    /// # Errors
    /// If the connection fails, or the response is late or too long.
    pub async fn send_four_letter_word(
        &self,
        word: Word,
        argument: &[u8],
    ) -> io::Result<FourLetterResponse> {
        let request = [word.name().as_bytes(), argument].concat();
        let exchange = async {
            let socket = TcpStream::connect((self.host.name.as_str(), self.host.port)).await?;
            match &self.tls {
                Some(tls) => {
                    write_then_read(tls.connect(socket, &self.host.name).await?, &request).await
                }
                None => write_then_read(socket, &request).await,
            }
        };
        let seconds = self.time_max.as_secs_f32();
        let late =
            |_| io::Error::new(io::ErrorKind::TimedOut, format!("no response within {seconds} s"));
        let text = tokio::time::timeout(self.time_max, exchange).await.map_err(late)??;
        Ok(match text {
            _ if text.is_empty() => FourLetterResponse::UnknownWord,
            _ if text.starts_with(NOT_SERVING) => FourLetterResponse::NotServing,
            _ if text == word.not_whitelisted_response() => FourLetterResponse::NotAllowed,
            _ => FourLetterResponse::Text(text),
        })
    }
}

async fn write_then_read(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &[u8],
) -> io::Result<String> {
    stream.write_all(request).await?;
    let mut response = Vec::new();
    // ZooKeeper may reset the connection, or omit TLS's closing message, after its response.
    let ends = [io::ErrorKind::ConnectionReset, io::ErrorKind::UnexpectedEof];
    match stream.take(RESPONSE_BYTES_MAX as u64).read_to_end(&mut response).await {
        Err(error) if !ends.contains(&error.kind()) => Err(error),
        Ok(RESPONSE_BYTES_MAX) => Err(io::Error::other("the response exceeds 64 MiB")),
        Ok(_) | Err(_) => Ok(String::from_utf8_lossy_owned(response)),
    }
}

const RESPONSE_BYTES_MAX: usize = 64 << 20;
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);
/// The timeout for one word. It is shorter than the poll interval.
const WORD_TIME_MAX: Duration = Duration::from_millis(1_500);
