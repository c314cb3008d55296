//! HTTP with little CPU time, because the measurements share their machine with the servers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Returns the body of a successful response.
pub(crate) async fn post(
    stream: &mut BufReader<TcpStream>,
    path: &str,
    body: &str,
) -> Result<String> {
    let head = format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length");
    stream.write_all(format!("{head}: {}\r\n\r\n{body}", body.len()).as_bytes()).await?;
    let (head, body) = read_message(stream).await?;
    if head.starts_with("HTTP/1.1 20") { Ok(body) } else { Err(format!("{head}{body}").into()) }
}

/// Responds to every call with 200, and counts those whose head contains `word`.
pub(crate) async fn participate(listener: TcpListener, word: &'static str, count: Arc<AtomicU64>) {
    while let Ok((stream, _)) = listener.accept().await {
        let (mut stream, count) = (BufReader::new(stream), Arc::clone(&count));
        tokio::spawn(async move {
            while let Ok((head, _)) = read_message(&mut stream).await {
                count.fetch_add(head.contains(word).into(), Ordering::Relaxed);
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
            }
        });
    }
}

/// Reads the head and the body of a message that the server has written.
async fn read_message(stream: &mut BufReader<TcpStream>) -> Result<(String, String)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Err("the connection has ended".into());
        }
    }
    let lowercase = head.to_ascii_lowercase();
    let length = lowercase.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap_or("0").parse()?];
    stream.read_exact(&mut body).await?;
    Ok((head, String::from_utf8(body)?))
}
