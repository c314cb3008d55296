//! Tests the tunnel against a stand-in for the API server.

use super::api::ApiServer;
use super::{POLL_PERIOD, PodFailure, SILENCE_MAX, STATUS, STDERR, STDOUT, start_tunnel};
use expect_test::{Expect, expect};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};
use tls::rustls::{ServerConnection, StreamOwned};
use tungstenite::protocol::Role;
use tungstenite::{Message, WebSocket};

/// The backup's end of a tunnel, and the container runtime's.
fn open_tunnel(silence_max: Duration) -> (UnixStream, PodFailure, WebSocket<UnixStream>) {
    let (client, server) = UnixStream::pair().unwrap();
    client.set_read_timeout(Some(POLL_PERIOD)).unwrap();
    let client = WebSocket::from_raw_socket(client, Role::Client, None);
    let (stream, failure) = start_tunnel(client, "zk-0", silence_max).unwrap();
    (stream, failure, WebSocket::from_raw_socket(server, Role::Server, None))
}

fn send(runtime: &mut WebSocket<UnixStream>, channel: u8, text: &str) {
    runtime.send(Message::binary([&[channel], text.as_bytes()].concat())).unwrap();
}

fn check_end(messages: &[(u8, &str)], expected: &Expect) {
    let (stream, failure, mut runtime) = open_tunnel(SILENCE_MAX);
    for (channel, text) in messages {
        send(&mut runtime, *channel, text);
    }
    drop(runtime);
    let output = std::io::read_to_string(stream).unwrap();
    expected.assert_eq(&format!("{output}|{}", failure.get().map_or("", String::as_str)));
}

fn exit_status(code: u8) -> String {
    let details = format!(r#"{{"causes":[{{"reason":"ExitCode","message":"{code}"}}]}}"#);
    format!(r#"{{"status":"Failure","message":"exit code {code}","details":{details}}}"#)
}

#[test]
fn the_tunnel_carries_a_request_and_a_response_larger_than_its_buffers() {
    let (mut stream, failure, mut runtime) = open_tunnel(SILENCE_MAX);
    let part = "x".repeat(32 << 10);
    let expected = part.repeat(100);
    thread::spawn(move || {
        assert_eq!(runtime.read().unwrap().into_data(), "\0backup\n");
        for _ in 0..100 {
            send(&mut runtime, STDOUT, &part);
        }
        send(&mut runtime, STATUS, r#"{"status":"Success"}"#);
    });
    stream.write_all(b"backup\n").unwrap();
    assert_eq!(std::io::read_to_string(stream).unwrap(), expected);
    assert_eq!(failure.get(), None);
}

#[test]
fn an_early_end_has_its_cause() {
    check_end(
        &[(STDERR, "quorate: "), (STDERR, "no server\n"), (STATUS, &exit_status(1))],
        &expect!["|pod zk-0: no server"],
    );
    check_end(
        &[(STDOUT, "half"), (STATUS, &exit_status(137))],
        &expect!["half|pod zk-0: exit code 137"],
    );
}

#[test]
fn a_cut_connection_is_a_failure() {
    let (stream, failure, mut runtime) = open_tunnel(SILENCE_MAX);
    send(&mut runtime, STDOUT, "half");
    drop(runtime);
    assert_eq!(std::io::read_to_string(stream).unwrap(), "half");
    assert!(failure.get().unwrap().contains("API server has ended"));
}

#[test]
fn answered_pings_keep_the_tunnel_open_and_silence_ends_it() {
    let (mut stream, failure, mut runtime) = open_tunnel(Duration::from_secs(1));
    for _ in 0..9 {
        assert!(runtime.read().unwrap().is_ping());
        runtime.flush().unwrap();
    }
    assert_eq!(failure.get(), None);
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    expect!["pod zk-0: the Kubernetes API server has sent nothing for 1 s"]
        .assert_eq(failure.get().unwrap());
}

/// Writes an account that trusts a new certificate for `name`. Returns a server that has it.
fn create_account(dir: &Path, name: &str) -> tls::Server {
    let identity = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    let certificate = identity.cert.pem();
    fs::write(dir.join("ca.crt"), &certificate).unwrap();
    fs::write(dir.join("server.pem"), certificate + &identity.signing_key.serialize_pem()).unwrap();
    fs::write(dir.join("token"), "secret\n").unwrap();
    fs::write(dir.join("namespace"), "apps").unwrap();
    let key_store = Some(tls::KeyOrTrustStore::at(dir.join("server.pem")));
    let client_auth = tls::ClientAuth::None;
    tls::Server::open(tls::Options { key_store, client_auth, ..tls::Options::default() }).unwrap()
}

fn api_at(listener: &TcpListener, dir: &Path, time_max: Duration) -> ApiServer {
    let address = listener.local_addr().unwrap();
    let host = address.ip().to_string();
    ApiServer { host, port: address.port(), account_dir: dir.to_owned(), time_max }
}

fn exec_error(api: &ApiServer) -> String {
    api.exec("zk-0", &["relay", "/a b"]).unwrap_err().to_string()
}

/// Refuses one request. Returns what the server has received, and the client's error.
fn refuse(listener: &TcpListener, certified_name: &str) -> (String, String) {
    let dir = tempfile::tempdir().unwrap();
    let session = ServerConnection::new(create_account(dir.path(), certified_name).config());
    let api = api_at(listener, dir.path(), SILENCE_MAX);
    let client = thread::spawn(move || exec_error(&api));
    let mut stream = StreamOwned::new(session.unwrap(), listener.accept().unwrap().0);
    let lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
    let request: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    if !request.is_empty() {
        stream.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n{\"message\":\"no right\"}").unwrap();
    }
    (request.join("\n"), client.join().unwrap())
}

#[test]
fn a_refusal_names_the_rule_over_ipv4_and_ipv6() {
    for host in ["127.0.0.1", "::1"] {
        // Some machines have no IPv6.
        let Ok(listener) = TcpListener::bind((host, 0)) else { continue };
        let (request, error) = refuse(&listener, host);
        expect!["GET /api/v1/namespaces/apps/pods/zk-0/exec?container=quorate&stdin=true&stdout=true&stderr=true&command=relay&command=%2Fa%20b HTTP/1.1"]
            .assert_eq(request.lines().next().unwrap());
        assert!(request.contains(&format!("Host: {}", listener.local_addr().unwrap())));
        assert!(request.contains("authorization: Bearer secret"), "{request}");
        expect!["403 Forbidden: no right; allow this service account the verbs get and create on pods/exec, or set backup.mountData=true in the Helm chart"]
            .assert_eq(&error);
    }
}

#[test]
fn a_server_with_another_name_gets_no_token() {
    let (request, error) = refuse(&TcpListener::bind("127.0.0.1:0").unwrap(), "other.test");
    assert_eq!(request, "");
    assert!(error.contains("certificate"), "{error}");
}

#[test]
fn a_missing_token_and_a_silent_server_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let api = api_at(&listener, dir.path(), Duration::from_millis(100));
    assert!(exec_error(&api).contains("automountServiceAccountToken"));
    create_account(dir.path(), "127.0.0.1");
    assert!(exec_error(&api).contains("has not responded"));
}
