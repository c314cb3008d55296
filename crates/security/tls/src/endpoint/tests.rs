//! Handshakes between [`Server`] and [`Client`], with certificates made here and by `keytool`.

use super::{Client, Server, cryptography};
use crate::identity::load_identity;
use crate::session::Session;
use java_config::tls::{
    ClientAuth, KeyOrTrustStore, Options, PasswordSource, RevocationCheckMode, StoreFormat, Version,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio_rustls::{TlsAcceptor, TlsConnector};

const HERE: std::net::IpAddr = std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

/// A test CA, and a directory for the certificates that it signs.
pub(crate) struct TestCa {
    folder: TempDir,
    pub(crate) issuer: CertifiedIssuer<'static, KeyPair>,
}

impl TestCa {
    pub(crate) fn new(name: &str) -> TestCa {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("trust.pem"), issuer.pem()).unwrap();
        TestCa { folder: directory, issuer }
    }

    /// A key store with a certificate for these names.
    pub(crate) fn sign(
        &self,
        names: &[&str],
        change: impl FnOnce(&mut CertificateParams),
    ) -> KeyOrTrustStore {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names.clone()).unwrap();
        params.distinguished_name.push(DnType::CommonName, "signed");
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let path = self.folder.path().join(format!("{}.pem", names.join("-")));
        fs::write(&path, format!("{}{}", key.serialize_pem(), certificate.pem())).unwrap();
        KeyOrTrustStore::at(path)
    }

    pub(crate) fn options(&self, key_store: Option<KeyOrTrustStore>) -> Options {
        let trust_store = Some(KeyOrTrustStore::at(self.folder.path().join("trust.pem")));
        Options { key_store, trust_store, ..Options::default() }
    }
}

fn expire(params: &mut CertificateParams) {
    (params.not_before, params.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 1, 1));
}

fn testdata(name: &str) -> Option<KeyOrTrustStore> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name);
    Some(KeyOrTrustStore {
        password: PasswordSource::Text("quorate".to_owned()),
        ..KeyOrTrustStore::at(path)
    })
}

/// Connects client and server, sends a byte each way, and returns the result on each side as text.
pub(crate) async fn meet(server: &Server, client: &Client, host: &str) -> (String, String) {
    let (ours, theirs) = duplex(1 << 16);
    let accept = async {
        let mut stream = server.accept(ours, HERE).await?;
        let byte = stream.read_u8().await?;
        stream.write_u8(byte).await?;
        stream.flush().await
    };
    let connect = async {
        let mut stream = client.connect(theirs, host).await?;
        stream.write_u8(7).await?;
        stream.flush().await?;
        stream.read_u8().await.map(|byte| assert_eq!(byte, 7))
    };
    let (server, client) = tokio::join!(accept, connect);
    let said =
        |result: std::io::Result<()>| result.map_or_else(|e| e.to_string(), |()| "ok".into());
    (said(server), said(client))
}

async fn check(server: Options, client: Options, host: &str, expected: (&str, &str)) {
    let (server, client) = (Server::open(server).unwrap(), Client::open(client).unwrap());
    let (server, client) = meet(&server, &client, host).await;
    assert_eq!((server.as_str(), client.as_str()), expected);
}

const OK: (&str, &str) = ("ok", "ok");

#[tokio::test]
async fn mutual_tls_works_in_every_version() {
    let authority = TestCa::new("authority");
    let server = authority.options(Some(authority.sign(&["zk1.example"], |_| {})));
    let client = authority.options(Some(authority.sign(&["client"], |_| {})));
    for version in [Version::Tls12, Version::Tls13] {
        let client = Options { versions: vec![version], ..client.clone() };
        check(server.clone(), client, "zk1.example", OK).await;
    }
}

#[tokio::test]
async fn client_without_a_valid_certificate_gets_an_alert() {
    let authority = TestCa::new("authority");
    let key_store = Some(authority.sign(&["zk1.example"], |_| {}));
    let server = authority.options(key_store.clone());
    let none = authority.options(None);
    let refused = ("peer sent no certificates", "received fatal alert: CertificateRequired");
    check(server.clone(), none.clone(), "zk1.example", refused).await;
    for client_auth in [ClientAuth::Want, ClientAuth::None] {
        let server = Options { client_auth, ..server.clone() };
        check(server, none.clone(), "zk1.example", OK).await;
    }
    let expired = authority.sign(&["expired"], expire);
    let client = Client::open(authority.options(Some(expired))).unwrap();
    let (ours, theirs) = meet(&Server::open(server.clone()).unwrap(), &client, "zk1.example").await;
    assert!(ours.starts_with("invalid peer certificate: certificate expired"), "{ours}");
    assert_eq!(theirs, "received fatal alert: CertificateExpired");
    let stranger = TestCa::new("stranger");
    let client = authority.options(Some(stranger.sign(&["client"], |_| {})));
    let refused = ("invalid peer certificate: UnknownIssuer", "received fatal alert: UnknownCA");
    check(server, client, "zk1.example", refused).await;
}

#[tokio::test]
async fn a_peer_needs_the_private_key_of_its_certificate() {
    let authority = TestCa::new("authority");
    let [options, other] = ["zk1.example", "other"]
        .map(|name| authority.options(Some(authority.sign(&[name], |_| {}))));
    let [own, other] =
        [&options, &other].map(|it| load_identity(it, &cryptography()).unwrap().unwrap());
    let mismatched = CertifiedKey::new(own.cert.clone(), Arc::clone(&other.key));
    let mismatched = Arc::new(SingleCertAndKey::from(mismatched));
    for version in [Version::Tls12, Version::Tls13] {
        let options = Options { versions: vec![version], ..options.clone() };
        let server = Server::open(options.clone()).unwrap();
        let client = Client::open(options).unwrap();

        let mut config = ClientConfig::clone(&client.config());
        config.client_auth_cert_resolver = Arc::<SingleCertAndKey>::clone(&mismatched);
        let (connector, (ours, theirs)) = (TlsConnector::from(Arc::new(config)), duplex(1 << 16));
        let connect = connector.connect("zk1.example".try_into().unwrap(), theirs);
        let (accepted, _) = tokio::join!(server.accept(ours, HERE), connect);
        assert!(accepted.is_err_and(|error| error.to_string().contains("BadSignature")));

        let mut config = ServerConfig::clone(&server.config());
        config.cert_resolver = Arc::<SingleCertAndKey>::clone(&mismatched);
        let (acceptor, (ours, theirs)) = (TlsAcceptor::from(Arc::new(config)), duplex(1 << 16));
        let (_, connected) =
            tokio::join!(acceptor.accept(ours), client.connect(theirs, "zk1.example"));
        assert!(connected.is_err_and(|error| error.to_string().contains("BadSignature")));
    }
}

#[tokio::test]
async fn a_disabled_version_is_refused_and_no_session_is_resumed() {
    let authority = TestCa::new("authority");
    let options = authority.options(Some(authority.sign(&["zk1.example"], |_| {})));
    let only = |version| Options { versions: vec![version], ..options.clone() };
    let server = Server::open(only(Version::Tls13)).unwrap();
    let client = Client::open(only(Version::Tls12)).unwrap();
    assert_ne!(meet(&server, &client, "zk1.example").await.0, "ok");
    assert!(!server.config().session_storage.can_cache());
}

#[tokio::test]
async fn certificate_in_the_trust_store_must_name_the_host() {
    let authority = TestCa::new("authority");
    let store = Some(authority.sign(&["zk1.example"], |_| {}));
    let options = Options { key_store: store.clone(), trust_store: store, ..Options::default() };
    let refused =
        ("received fatal alert: BadCertificate", "invalid peer certificate: NotValidForName");
    check(options.clone(), options, "zk2.example", refused).await;
}

#[tokio::test]
async fn crl_file_must_have_a_list_of_the_issuer() {
    let authority = TestCa::new("authority");
    let options = authority.options(Some(authority.sign(&["zk1.example"], |_| {})));
    let revocation_lists = testdata("v1-good.pem").map(|store| store.path);
    let server = Server::open(Options { revocation_lists, ..options.clone() }).unwrap();
    let (verdict, _) = meet(&server, &Client::open(options).unwrap(), "zk1.example").await;
    assert!(verdict.contains("may be revoked"), "{verdict}");
}

#[tokio::test]
async fn names_are_checked_on_both_sides() {
    let authority = TestCa::new("authority");
    let server = authority.options(Some(authority.sign(&["zk1.example"], |_| {})));
    let client = authority.options(Some(authority.sign(&["127.0.0.1"], |_| {})));
    let elsewhere = authority.options(Some(authority.sign(&["127.0.0.2"], |_| {})));
    let refused =
        ("received fatal alert: BadCertificate", "invalid peer certificate: NotValidForName");
    check(server.clone(), client.clone(), "zk2.example", refused).await;
    let careless = Options { check_server_name: false, ..client.clone() };
    check(server.clone(), careless, "zk2.example", OK).await;

    let strict = Options { check_client_name: true, ..server };
    check(strict.clone(), client, "zk1.example", OK).await;
    let refused = (refused.1, refused.0);
    check(strict.clone(), elsewhere, "zk1.example", refused).await;

    let name =
        crate::host_verification::verified_reverse_name(HERE).await.expect("loopback has a name");
    let named = authority.options(Some(authority.sign(&[&name], |_| {})));
    for (reverse_lookup, expected) in [(true, OK), (false, refused)] {
        let server = Options { reverse_lookup, ..strict.clone() };
        check(server, named.clone(), "zk1.example", expected).await;
    }
}

#[tokio::test]
async fn members_may_have_only_names_or_only_addresses() {
    let authority = TestCa::new("authority");
    let name =
        crate::host_verification::verified_reverse_name(HERE).await.expect("loopback has a name");
    for (certified, dialled, reverse_lookup, is_accepted) in [
        (&*name, &*name, true, true),
        (&*name, "127.0.0.1", true, true),
        (&*name, "127.0.0.1", false, false),
        ("127.0.0.1", &*name, false, true),
        ("127.0.0.2", &*name, true, false),
        ("other.example", "127.0.0.1", true, false),
    ] {
        let options = authority.options(Some(authority.sign(&[certified], |_| {})));
        let options = Options { check_client_name: true, reverse_lookup, ..options };
        let server = Server::open(options.clone()).unwrap();
        let (client, (ours, theirs)) = (Client::open(options).unwrap(), duplex(1 << 16));
        let (accepted, connected) = tokio::join!(
            server.accept_member(ours, HERE, &[]),
            client.connect_member(theirs, dialled, HERE)
        );
        let verdicts = [accepted.is_ok(), connected.is_ok(), server.is_valid_for_member(dialled)];
        assert_eq!(verdicts, [is_accepted; 3], "{certified} at {dialled}, {reverse_lookup}");
    }
}

#[tokio::test]
async fn a_listed_member_may_connect_from_any_address() {
    let authority = TestCa::new("authority");
    let members = ["zk1.example", "127.0.0.2"].map(str::to_owned);
    for (certified, is_accepted) in
        [("zk1.example", true), ("*.example", true), ("127.0.0.2", true), ("app.example", false)]
    {
        let options = authority.options(Some(authority.sign(&[certified], |_| {})));
        let server = Server::open(Options { check_client_name: true, ..options.clone() }).unwrap();
        let client = Client::open(Options { check_server_name: false, ..options }).unwrap();
        let (ours, theirs) = duplex(1 << 16);
        let (accepted, _) = tokio::join!(
            server.accept_member(ours, HERE, &members),
            client.connect_member(theirs, "127.0.0.1", HERE)
        );
        assert_eq!(accepted.is_ok(), is_accepted, "{certified}");
    }
}

#[tokio::test]
async fn keytool_stores_work_without_a_ca() {
    for (server, name) in [("ec.jks", "ec.example"), ("rsa.p12", "rsa.example")] {
        let options = |store| Options {
            key_store: testdata(store),
            trust_store: testdata("trust.jks"),
            ..Options::default()
        };
        for client in ["ec.jks", "rsa.pem"] {
            check(options(server), options(client), name, OK).await;
        }
    }
}

#[tokio::test]
async fn expired_certificate_in_the_trust_store_is_accepted() {
    let authority = TestCa::new("authority");
    let expired = authority.sign(&["expired"], expire);
    let (key_store, trust_store) = (Some(expired.clone()), Some(expired));
    let options = Options { key_store, trust_store, ..Options::default() };
    check(options.clone(), options, "expired", OK).await;
}

#[tokio::test]
async fn certificates_of_version_1_are_checked_as_others() {
    let options = Options {
        key_store: testdata("v1.pem"),
        trust_store: testdata("v1-authority.pem"),
        ..Options::default()
    };
    let lists = |name| testdata(name).map(|store| store.path);
    for version in [Version::Tls12, Version::Tls13] {
        let client = Options { versions: vec![version], ..options.clone() };
        check(options.clone(), client.clone(), "v1.example", OK).await;
        for revocation_online in [RevocationCheckMode::Off, RevocationCheckMode::Responders] {
            let revocation_lists = lists("v1-good.pem");
            let server = Options { revocation_lists, revocation_online, ..options.clone() };
            check(server, client.clone(), "v1.example", OK).await;
        }
        let revocation_lists = lists("v1-revoked.pem");
        let server = Options { revocation_lists, ..options.clone() };
        let refused =
            ("invalid peer certificate: Revoked", "received fatal alert: CertificateRevoked");
        check(server, client.clone(), "v1.example", refused).await;
        let server = Options { trust_store: testdata("trust.pem"), ..options.clone() };
        let refused =
            ("invalid peer certificate: UnknownIssuer", "received fatal alert: UnknownCA");
        check(server, client, "v1.example", refused).await;
    }
}

#[tokio::test]
async fn self_signed_ca_is_accepted_as_a_peer() {
    let authority = TestCa::new("authority");
    let path = authority.folder.path().join("own.pem");
    let key = authority.issuer.key().serialize_pem();
    fs::write(&path, format!("{key}{}", authority.issuer.pem())).unwrap();
    let options = authority.options(Some(KeyOrTrustStore::at(path)));
    check(options.clone(), options, "authority", OK).await;
}

#[tokio::test]
async fn reload_applies_valid_files_and_ignores_invalid_ones() {
    let authority = TestCa::new("authority");
    let store = authority.sign(&["old.example"], |_| {});
    let path: PathBuf = store.path.clone();
    let server = Options { reload: true, ..authority.options(Some(store)) };
    let server = Server::open(Options { client_auth: ClientAuth::None, ..server }).unwrap();
    let client = Client::open(authority.options(None)).unwrap();
    let before = server.config();
    fs::write(&path, "no certificate").unwrap();
    tokio::time::sleep(Duration::from_millis(1200)).await;
    assert!(Arc::ptr_eq(&before, &server.config()));
    assert_eq!(meet(&server, &client, "old.example").await.0, "ok");
    let next = authority.sign(&["new.example"], |_| {});
    fs::copy(next.path, &path).unwrap();
    while meet(&server, &client, "new.example").await.0 != "ok" {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let authority = TestCa::new("authority");
    let store = authority.sign(&["zk1.example"], |_| {});
    let good = authority.options(Some(store.clone()));
    let suites = |names: &[&str]| {
        let cipher_suites = Some(names.iter().map(ToString::to_string).collect());
        Server::open(Options { cipher_suites, ..good.clone() })
            .map(|_| ())
            .map_err(|e| e.to_string())
    };
    assert_eq!(suites(&["TLS_RSA_WITH_AES_128_CBC_SHA", "TLS_AES_256_GCM_SHA384"]), Ok(()));
    assert!(suites(&["TLS_RSA_WITH_AES_128_CBC_SHA"]).unwrap_err().contains("none of the cipher"));
    for wrong in [
        authority.options(None),
        Options { trust_store: None, ..good.clone() },
        Options { versions: Vec::new(), ..good.clone() },
        Options { trust_store: testdata("ec.jks"), ..good.clone() },
        Options { key_store: testdata("trust.jks"), ..good.clone() },
        Options { revocation_lists: Some(store.path.clone()), ..good.clone() },
    ] {
        Server::open(wrong).unwrap_err();
    }
    assert_eq!(StoreFormat::named("pkcs12"), Some(StoreFormat::Pkcs12));
}

/// Two sides of an established connection.
pub(crate) fn pair() -> (Session, Session) {
    thread_local! {
        static SIDES: (Server, Client) = {
            let server = Options { key_store: testdata("ec.jks"), ..Options::default() };
            let server = Options { client_auth: ClientAuth::None, ..server };
            let client = Options { trust_store: testdata("trust.pem"), ..Options::default() };
            (Server::open(server).unwrap(), Client::open(client).unwrap())
        };
    }
    let name = "ec.example".try_into().unwrap();
    let (mut server, mut client) = SIDES.with(|(server, client)| {
        let server = ServerConnection::new(server.config()).unwrap();
        (server, ClientConnection::new(client.config(), name).unwrap())
    });
    while client.is_handshaking() || server.is_handshaking() {
        let (mut to_server, mut to_client) = (Vec::new(), Vec::new());
        client.write_tls(&mut to_server).unwrap();
        server.read_tls(&mut &to_server[..]).unwrap();
        server.process_new_packets().unwrap();
        server.write_tls(&mut to_client).unwrap();
        client.read_tls(&mut &to_client[..]).unwrap();
        client.process_new_packets().unwrap();
    }
    (Session::new(client.into()), Session::new(server.into()))
}
