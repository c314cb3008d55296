//! Tests of ports with slow, silent, numerous or misbehaving clients.

use crate::{
    AccessRules, BlockingBodyReader, BodyError, Client, HttpServer, PortConfig, PortRefusal,
    RequestPeer, StreamingBody, TlsMode, TokenFile, read_body, run_blocking,
};
use axum::Router;
use axum::body::Body;
use axum::extract::Extension;
use axum::http::{Request, Uri};
use axum::routing::{get, post};
use std::io::{Read, Write};
use std::net::{Ipv6Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

const IDLE: Duration = Duration::from_millis(400);

fn routes() -> Router {
    Router::new()
        .route(
            "/",
            get(|Extension(peer): Extension<RequestPeer>| async move { peer.address.to_string() }),
        )
        .route(
            "/small",
            post(|body: Body| async move {
                let body = read_body(body, 10, IDLE).await;
                body.map_err(BodyError::status)
            }),
        )
        .route("/sum", post(sum))
        .route("/large", get(|| async { StreamingBody::begin(std::io::repeat(7), LARGE) }))
}

const LARGE: u64 = 50 << 20;

async fn sum(body: Body) -> String {
    let mut reader = BlockingBodyReader::begin(body, IDLE);
    run_blocking(move || {
        let mut all = Vec::new();
        match reader.read_to_end(&mut all) {
            Ok(_) => all.iter().map(|byte| u64::from(*byte)).sum::<u64>().to_string(),
            Err(error) => error.kind().to_string(),
        }
    })
    .await
}

fn port(port: u16, connections_max: usize) -> PortConfig {
    let address = "127.0.0.1".to_owned();
    PortConfig {
        name: "test port",
        address,
        port,
        idle_max: IDLE,
        connections_max,
        tls_mode: TlsMode::Plain,
        access: AccessRules::default(),
    }
}

fn started(connections_max: usize) -> (HttpServer, SocketAddr) {
    let server = HttpServer::start().unwrap();
    let address = server.open(port(0, connections_max), routes()).unwrap();
    (server, address)
}

/// Reads until the server closes the connection.
fn rest(mut socket: TcpStream) -> String {
    let mut answer = Vec::new();
    socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    // A reset also counts as the end: the server may close before it has read everything.
    let _ = socket.read_to_end(&mut answer);
    String::from_utf8_lossy_owned(answer)
}

fn ask(address: SocketAddr, request: &str) -> String {
    let mut socket = TcpStream::connect(address).unwrap();
    socket.write_all(request.as_bytes()).unwrap();
    rest(socket)
}

const GET: &str = "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";

#[test]
fn requests_are_answered_until_the_stop() {
    let (server, address) = started(4);
    assert!(ask(address, GET).contains("127.0.0.1:"));
    let taken = server.open(port(address.port(), 1), routes()).unwrap_err().to_string();
    assert!(
        taken.contains("test port") && taken.ends_with("another process is using the port"),
        "{taken}"
    );
    let silent = TcpStream::connect(address).unwrap();
    server.stop();
    assert_eq!(rest(silent), "");
    assert!(TcpStream::connect(address).is_err());
}

#[test]
fn connections_apply_the_access_rules() {
    let (server, open) = started(4);
    assert!(ask(open, &GET.replace("Host: x", "Host: a.example.com")).starts_with("HTTP/1.1 403"));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "first").unwrap();
    let tokens = Some(TokenFile::open(file.path()).unwrap());
    let access = AccessRules { tokens, ..AccessRules::default() };
    let guarded = server.open(PortConfig { access, ..port(0, 4) }, routes()).unwrap();
    assert!(ask(guarded, GET).starts_with("HTTP/1.1 401"));
    let with_token = GET.replace("Host: x", "Host: x\r\nAuthorization: Bearer first");
    assert!(ask(guarded, &with_token).starts_with("HTTP/1.1 200"));

    let refusal = |address: SocketAddr, origin: SocketAddr| {
        let client = Client::new(&format!("http://{address}"), tls::Options::default(), None);
        let request = Request::get("/").header("Origin", format!("http://{origin}"));
        let request = request.body(String::new()).unwrap();
        client.unwrap().send(request, Duration::from_mins(1)).unwrap().port_refusal()
    };
    assert_eq!(refusal(open, open), None);
    assert_eq!(refusal(open, guarded), Some(PortRefusal::Host));
    assert_eq!(refusal(guarded, guarded), Some(PortRefusal::Token));
}

#[test]
fn wildcard_address_serves_ipv4_and_ipv6_clients() {
    let server = HttpServer::start().unwrap();
    let open =
        |address: &str| server.open(PortConfig { address: address.into(), ..port(0, 4) }, routes());
    let port = open("0.0.0.0").unwrap().port();
    assert!(ask(([127, 0, 0, 1], port).into(), GET).contains("\n127.0.0.1:"));
    if open("::1").is_ok() {
        assert!(ask((Ipv6Addr::LOCALHOST, port).into(), GET).contains("\n[::1]:"));
    }
}

#[test]
fn idle_connections_are_evicted_for_new_clients() {
    let server = HttpServer::start().unwrap();
    // No connection times out, so a new client gets in only by evicting another.
    let patient = PortConfig { idle_max: Duration::from_hours(1), ..port(0, 3) };
    let address = server.open(patient, routes()).unwrap();
    let _silent: Vec<TcpStream> = (0..20).map(|_| TcpStream::connect(address).unwrap()).collect();
    // The port refuses clients until a connection has been idle for long enough.
    let deadline = Instant::now() + Duration::from_mins(1);
    while !ask(address, GET).starts_with("HTTP/1.1 200") {
        assert!(Instant::now() < deadline, "no connection was evicted");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn silent_connections_are_closed() {
    let (_web, address) = started(3);
    let silent: Vec<TcpStream> = (0..20).map(|_| TcpStream::connect(address).unwrap()).collect();
    for mut socket in silent {
        socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
        assert_eq!(socket.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn headers_have_a_size_limit_and_a_timeout() {
    let (_web, address) = started(4);
    let long = format!("GET / HTTP/1.1\r\nHost: x\r\nLong: {}\r\n\r\n", "x".repeat(20 << 10));
    assert!(ask(address, &long).starts_with("HTTP/1.1 431"));
    assert_eq!(ask(address, "GET / HTTP/1.1\r\nHost: x\r\nSlow: "), "");
    assert!(ask(address, "nonsense\r\n\r\n").starts_with("HTTP/1.1 400"));
}

#[test]
fn bodies_are_limited_and_reach_a_reader_whole() {
    let (_web, address) = started(4);
    let post = |path: &str, len: usize, body: &str| {
        let head = "HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length:";
        ask(address, &format!("POST {path} {head} {len}\r\n\r\n{body}"))
    };
    assert!(post("/small", 3, "abc").ends_with("\r\n\r\nabc"));
    assert!(post("/small", 11, "abcdefghijk").starts_with("HTTP/1.1 413"));
    assert!(post("/small", 5, "ab").starts_with("HTTP/1.1 408"));
    let chunked = "POST /small HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n";
    assert!(ask(address, &format!("{chunked}1\r\na\r\nno size\r\n")).starts_with("HTTP/1.1 400"));
    let body = "\u{1}".repeat(300_000);
    assert!(post("/sum", body.len(), &body).ends_with("\r\n\r\n300000"));
    assert!(post("/sum", 5, "ab").ends_with("timed out"));
}

#[test]
fn stalled_reader_is_disconnected_without_blocking_others() {
    let (_web, address) = started(2);
    let request = "GET /large HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    let mut lazy = TcpStream::connect(address).unwrap();
    lazy.write_all(request.as_bytes()).unwrap();
    assert!(ask(address, GET).starts_with("HTTP/1.1 200"));
    thread::sleep(IDLE * 3);
    assert!((rest(lazy).len() as u64) < LARGE);
    let all = ask(address, request);
    assert!(all.len() as u64 > LARGE && all.starts_with("HTTP/1.1 200"));
}

/// The response that a TLS client gets from a port. The client does not verify the server's name.
fn ask_by_tls(address: SocketAddr) -> Option<String> {
    let trusted = concat!(env!("CARGO_MANIFEST_DIR"), "/../../security/tls/testdata/trust.pem");
    let trust_store = Some(tls::KeyOrTrustStore::at(trusted));
    let options = tls::Options { trust_store, ..tls::Options::default() };
    let client = tls::Client::open(tls::Options { check_server_name: false, ..options }).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let socket = tokio::net::TcpStream::connect(address).await.unwrap();
        let mut stream = client.connect(socket, "localhost").await.ok()?;
        tokio::io::AsyncWriteExt::write_all(&mut stream, GET.as_bytes()).await.ok()?;
        let mut answer = String::new();
        tokio::io::AsyncReadExt::read_to_string(&mut stream, &mut answer).await.ok()?;
        Some(answer)
    })
}

#[test]
fn a_port_serves_tls_alone_or_beside_plain_text() {
    let store = concat!(env!("CARGO_MANIFEST_DIR"), "/../../security/tls/testdata/rsa.pem");
    let password = tls::PasswordSource::Text("quorate".to_owned());
    let options = tls::Options {
        key_store: Some(tls::KeyOrTrustStore { password, ..tls::KeyOrTrustStore::at(store) }),
        client_auth: tls::ClientAuth::None,
        ..tls::Options::default()
    };
    let server = Arc::new(tls::Server::open(options).unwrap());
    let http_server = HttpServer::start().unwrap();
    let open =
        |mode| http_server.open(PortConfig { tls_mode: mode, ..port(0, 4) }, routes()).unwrap();
    let (secure, both) = (open(TlsMode::Tls(Arc::clone(&server))), open(TlsMode::Both(server)));
    for address in [secure, both] {
        assert!(ask_by_tls(address).unwrap().starts_with("HTTP/1.1 200"));
    }
    assert!(ask(both, GET).starts_with("HTTP/1.1 200"));
    assert!(!ask(secure, GET).starts_with("HTTP/1.1 200"));
}

#[test]
fn backlog_holds_hundreds_of_connections() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let _inside = runtime.enter();
    let (_listener, address) = crate::listener::bind(&port(0, 500)).unwrap();
    // The connections are never accepted.
    let connect = |_| TcpStream::connect_timeout(&address, Duration::from_millis(900));
    let waiting: Vec<TcpStream> = (0..500).map_while(|n| connect(n).ok()).collect();
    assert_eq!(waiting.len(), 500);
}

#[test]
fn a_lenient_port_answers_pipelined_requests_in_order() {
    let server = HttpServer::with_threads(2).unwrap();
    let routes = routes().fallback(|target: Uri| async move { target.to_string() });
    let address = server.open_lenient(port(0, 4), routes).unwrap();
    let get = |target: &str| format!("GET {target} HTTP/1.1\r\nHost: x\r\n\r\n");
    let body = "POST /small HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc";
    let all = [&get("/path/1"), &get("/path/2"), body, &get("/path/3?\""), GET].concat();
    for cut in [1, 20, get("/path/1").len() + 5, all.len() - 1] {
        let mut socket = TcpStream::connect(address).unwrap();
        socket.write_all(&all.as_bytes()[..cut]).unwrap();
        thread::sleep(Duration::from_millis(20));
        socket.write_all(&all.as_bytes()[cut..]).unwrap();
        let answers = rest(socket);
        let places = ["/path/1", "/path/2", "abc", "/path/3?%22", "127.0.0.1:"]
            .map(|part| answers.find(part).unwrap_or_else(|| panic!("{part} in {answers}")));
        assert!(places.is_sorted() && answers.contains("Content-Length"), "{answers}");
    }
    let silent = TcpStream::connect(address).unwrap();
    assert_eq!(rest(silent), "", "it says nothing for too long");
    let silent = TcpStream::connect(address).unwrap();
    server.stop();
    assert_eq!(rest(silent), "");
}
