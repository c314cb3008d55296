//! Tests of clients that connect with TLS, and of how the ports treat other clients.

use super::certificates::TestCa;
use super::client::{Client, get, set, word};
use super::{TestServer, config, options};
use crate::Server;
use jute::Encode;
use member_status::ServerDataSource;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};
use tls::{Options, rustls};
use wire::{Acl, AuthId, CreateRequest, EncodedAclList, OpCode};

type TlsClient = Client<StreamOwned<ClientConnection, TcpStream>>;

/// Starts a server with certificates and these additional options.
fn start(authority: &TestCa, options: &[(&str, &str)]) -> TestServer {
    let (key, trust) = (authority.sign("server"), authority.trust());
    let mut all = vec![
        ("ssl.keyStore.location", key.to_str().unwrap()),
        ("ssl.trustStore.location", trust.to_str().unwrap()),
    ];
    all.extend(options);
    TestServer::start(&all)
}

fn secure_address(server: &TestServer) -> SocketAddr {
    server.server.as_ref().unwrap().secure_address().unwrap()
}

fn dial(address: SocketAddr, options: Options) -> TlsClient {
    let socket = Client::dial(address).stream;
    let config = tls::Client::open(options).unwrap().config();
    let name = ServerName::try_from("localhost").unwrap();
    let connection = ClientConnection::new(config, name).unwrap();
    Client::on(StreamOwned::new(connection, socket))
}

fn open(address: SocketAddr, options: Options) -> TlsClient {
    let mut key = dial(address, options);
    assert_ne!(key.handshake(0, &[0; 16]).expect("a session").session_id, 0);
    key
}

const SECOND_PORT: (&str, &str) = ("secureClientPort", "0");

#[test]
fn clients_are_served_by_tls_beside_plain_text() {
    let authority = TestCa::new();
    let server = start(&authority, &[SECOND_PORT]);
    let mut secure = open(secure_address(&server), authority.options("client"));
    let mut plain = Client::open(server.address);
    let data = vec![7; 300_000];
    assert_eq!(secure.create("/a", &data), 0);
    assert_eq!(plain.get("/a", true), Ok(data.clone()));
    assert_eq!(secure.get("/a", false), Ok(data));
    assert_eq!(secure.set("/a", b"new"), 0);
    assert!(plain.answer().unwrap().body.ends_with(b"/a"));
    let conf = word(server.address, b"conf");
    let port = secure_address(&server).port();
    assert!(conf.contains(&format!("secureClientPort={port}\n")), "{conf}");
    assert_eq!(word(server.address, b"cons").lines().filter(|l| l.contains("sid=")).count(), 2);
}

/// The plaintext of the next TLS record.
fn read_record(client: &mut TlsClient) -> Vec<u8> {
    let StreamOwned { conn: session, sock: socket } = &mut client.stream;
    let mut record = vec![0; 5];
    socket.read_exact(&mut record).unwrap();
    let length = u16::from_be_bytes([record[3], record[4]]);
    socket.take(length.into()).read_to_end(&mut record).unwrap();
    let mut unread = &record[..];
    while !unread.is_empty() {
        session.read_tls(&mut unread).unwrap();
    }
    let mut plain = vec![0; session.process_new_packets().unwrap().plaintext_bytes_to_read()];
    session.reader().read_exact(&mut plain).unwrap();
    plain
}

/// Reads the records of one packet, and fails if the last one has bytes of the next packet.
fn read_packet_in_own_records(client: &mut TlsClient) -> Vec<u8> {
    let mut packet = read_record(client);
    let size = 4 + u32::from_be_bytes(*packet.first_chunk().unwrap()) as usize;
    while packet.len() < size {
        packet.extend(read_record(client));
    }
    assert_eq!(packet.len(), size, "a record holds bytes of two packets");
    packet
}

#[test]
fn a_watch_event_and_a_reply_do_not_share_a_tls_record() {
    let authority = TestCa::new();
    let server = start(&authority, &[SECOND_PORT]);
    let mut client = open(secure_address(&server), authority.options("client"));
    assert_eq!(client.create("/a", b""), 0);
    client.get("/a", true).unwrap();
    let xid = client.send(OpCode::SetData, |out| set("/a", b"new").encode(out));
    assert!(read_packet_in_own_records(&mut client).ends_with(b"/a"));
    assert_eq!(read_packet_in_own_records(&mut client)[4..8], xid.to_be_bytes());
}

#[test]
fn pipelined_replies_of_any_size_do_not_share_a_tls_record() {
    let authority = TestCa::new();
    let server = start(&authority, &[SECOND_PORT]);
    let mut client = open(secure_address(&server), authority.options("client"));
    // A reply has 92 bytes beside the data, so these include one that fills a record exactly.
    let sizes = [0, 100, 16_291, 16_292, 16_293, 70_000, 3, 900_000];
    for size in sizes {
        assert_eq!(client.create(&format!("/{size}"), &vec![7; size]), 0);
    }
    // The replies are more than the sockets hold, so the server also has to continue writes.
    let mut expected = Vec::new();
    for size in sizes.repeat(20) {
        let xid = client.send(OpCode::GetData, |out| get(&format!("/{size}"), false).encode(out));
        expected.push((xid, size));
    }
    for (xid, size) in expected {
        let packet = read_packet_in_own_records(&mut client);
        assert_eq!(packet[4..8], xid.to_be_bytes());
        assert_eq!(packet.len(), 92 + size);
    }
}

#[test]
fn a_four_letter_word_is_answered_over_tls() {
    let authority = TestCa::new();
    let server = start(&authority, &[SECOND_PORT]);
    for (word, end) in [(b"ruok", "imok"), (b"isro", "rw"), (b"mntr", "\n")] {
        let mut client = dial(secure_address(&server), authority.options("client"));
        client.stream.write_all(word).unwrap();
        assert!(String::from_utf8(client.rest()).unwrap().ends_with(end));
    }
}

#[test]
fn only_plaintext_connections_count_as_without_mtls() {
    let authority = TestCa::new();
    let server = start(&authority, &[SECOND_PORT]);
    let _secure = open(secure_address(&server), authority.options("client"));
    drop(Client::open(server.address));
    let metrics = word(server.address, b"mntr");
    assert!(metrics.contains("zk_non_mtls_local_conn_count\t2\n"), "{metrics}");
    assert!(metrics.contains("zk_non_mtls_remote_conn_count\t0\n"), "{metrics}");
}

#[test]
fn certificate_subject_is_an_acl_identity() {
    let authority = TestCa::new();
    let superuser = ("X509AuthenticationProvider.superUser", "CN=boss");
    let server = start(&authority, &[SECOND_PORT, superuser]);
    let address = secure_address(&server);
    let mut owner = open(address, authority.options("owner"));
    let id = AuthId { scheme: "x509".into(), id: "CN=owner".into() };
    let mut acl = 1_i32.to_be_bytes().to_vec();
    Acl { perms: 31, id }.encode(&mut acl);
    let acl = EncodedAclList::decode(&mut jute::Reader::new(&acl)).unwrap();
    let made = owner.call(OpCode::Create, |out| {
        CreateRequest { acl, ..super::create("/o", b"1") }.encode(out);
    });
    assert_eq!(made.header.err, 0);
    assert_eq!(owner.get("/o", false), Ok(b"1".to_vec()));
    let no_auth = Err(wire::ErrorCode::NoAuth.number());
    assert_eq!(open(address, authority.options("other")).get("/o", false), no_auth);
    assert_eq!(Client::open(server.address).get("/o", false), no_auth);
    assert_eq!(open(address, authority.options("boss")).get("/o", false), Ok(b"1".to_vec()));
}

#[test]
fn unified_port_accepts_plaintext_and_tls() {
    let authority = TestCa::new();
    let server = start(&authority, &[("client.portUnification", "true")]);
    assert_eq!(Client::open(server.address).create("/plain", b""), 0);
    assert_eq!(open(server.address, authority.options("client")).create("/secure", b""), 0);
    assert_eq!(word(server.address, b"ruok"), "imok");
}

#[test]
fn only_connections_to_the_tls_port_are_listed_as_secure() {
    let authority = TestCa::new();
    let server = start(&authority, &[SECOND_PORT, ("client.portUnification", "true")]);
    let _plain = Client::open(server.address);
    let _unified = open(server.address, authority.options("client"));
    let secure = open(secure_address(&server), authority.options("client"));
    let all = server.server.as_ref().unwrap().handle().server_view().unwrap().connections();
    let listed: Vec<_> = all.iter().filter(|it| it.is_at_secure_port).map(|it| it.remote).collect();
    assert_eq!((all.len(), listed), (3, vec![secure.stream.sock.local_addr().unwrap()]));
}

#[test]
fn tls_port_rejects_invalid_clients_immediately() {
    let (authority, stranger) = (TestCa::new(), TestCa::new());
    let server = start(&authority, &[SECOND_PORT]);
    let address = secure_address(&server);
    assert_eq!(word(address, b"ruok"), "This port accepts only TLS.\n");
    let mut plain = Client::dial(address);
    assert!(plain.handshake(0, &[0; 16]).is_none());
    let without = Options { key_store: None, ..authority.options("client") };
    let foreign = Options { key_store: stranger.options("client").key_store, ..without.clone() };
    for (options, alert) in [(without, "CertificateRequired"), (foreign, "DecryptError")] {
        let mut stream = dial(address, options).stream;
        let error = stream.write_all(b"....").and_then(|()| stream.read(&mut [0; 9])).unwrap_err();
        assert!(error.to_string().contains(alert), "{error}");
    }
    // The server updates the counter shortly after it has sent the alert.
    let began = Instant::now();
    while !word(server.address, b"mntr").contains("zk_unsuccessful_handshake\t4\n") {
        assert!(began.elapsed() < Duration::from_secs(20), "{}", word(server.address, b"mntr"));
    }
}

#[test]
fn stalled_handshakes_block_no_client_and_are_cleaned_up() {
    let authority = TestCa::new();
    let limits = [("netty.server.outstandingHandshake.limit", "20"), ("maxClientCnxns", "0")];
    let server = start(&authority, &[SECOND_PORT, limits[0], limits[1]]);
    let address = secure_address(&server);
    let mut stalled: Vec<TcpStream> = (0..30).map(|_| Client::dial(address).stream).collect();
    stalled.iter().for_each(|stream| stream.set_nonblocking(true).unwrap());
    while stalled.len() > 20 {
        stalled.retain(|mut stream| match stream.read(&mut [0; 1]) {
            Err(error) => error.kind() == ErrorKind::WouldBlock,
            Ok(_) => false,
        });
    }
    let mut key = Client::open(server.address);
    assert_eq!(key.create("/a", b""), 0);
    stalled.truncate(10);
    let began = Instant::now();
    while dial(address, authority.options("client")).handshake(0, &[0; 16]).is_none() {
        assert!(began.elapsed() < Duration::from_secs(20));
    }
    let mut server = server;
    let began = Instant::now();
    server.stop();
    // The stalled handshakes would take 10 seconds to time out.
    assert!(began.elapsed() < Duration::from_secs(5), "a stop does not wait for them");
}

#[test]
fn certificates_that_cannot_be_used_stop_the_start() {
    let authority = TestCa::new();
    let directory = tempfile::tempdir().unwrap();
    let trust = authority.trust();
    let config = config(
        directory.path(),
        &[
            SECOND_PORT,
            ("ssl.keyStore.location", trust.to_str().unwrap()),
            ("ssl.trustStore.location", trust.to_str().unwrap()),
        ],
    );
    let error = Server::start(config, options()).err().unwrap();
    assert_eq!(error.exit_code(), 2);
    assert!(error.to_string().contains("trust.pem: it has no private key"), "{error}");
}
