//! Queries a server's status with the four-letter word `srvr`, over plaintext or TLS.

use quorate_client::Properties;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// Returns the server's response. If the port uses TLS, `tls_flags` holds the variables with the
/// ZooKeeper client settings.
pub(super) fn query_srvr(
    host: &str,
    port: u16,
    tls_flags: Option<&BTreeMap<&str, String>>,
) -> Result<String, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let answer = async {
        let asked = tokio::time::timeout(ANSWER_MAX, query_address(host, port, tls_flags)).await;
        asked.map_err(|_| format!("no response within {ANSWER_MAX:?}"))?
    };
    runtime.block_on(answer)
}

async fn query_address(
    host: &str,
    port: u16,
    tls_flags: Option<&BTreeMap<&str, String>>,
) -> Result<String, String> {
    let text = |error: io::Error| error.to_string();
    let stream = TcpStream::connect((host, port)).await.map_err(text)?;
    let Some(flags) = tls_flags else { return send_srvr(stream).await.map_err(text) };
    let variable = |name: &str| flags.get(name).cloned().unwrap_or_default();
    let properties = Properties::of_variables(variable, None).map_err(|error| error.to_string())?;
    let options = properties.tls.ok_or(WITHOUT_TLS)?;
    let client = tls::Client::open(options).map_err(|error| error.to_string())?;
    send_srvr(client.connect(stream, host).await.map_err(text)?).await.map_err(text)
}

async fn send_srvr(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<String> {
    stream.write_all(b"srvr").await?;
    let mut answer = Vec::new();
    match stream.read_to_end(&mut answer).await {
        // A server may close the connection without a TLS close_notify.
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
        Ok(_) | Err(_) => {}
    }
    Ok(String::from_utf8_lossy_owned(answer))
}

const WITHOUT_TLS: &str = "this port accepts only TLS: CLIENT_JVMFLAGS must have \
                           -Dzookeeper.client.secure=true and the trust store, \
                           -Dzookeeper.ssl.trustStore.location=FILE";
/// The timeout for connecting and receiving the response.
const ANSWER_MAX: Duration = Duration::from_secs(5);
