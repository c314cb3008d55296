//! TLS connections to both databases.

use mysql_async::prelude::Queryable;
use quorate_tx::{CommitCompletion, Coordinator, MariaDb, Postgres};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use std::time::Duration;
use tempfile::NamedTempFile;
use test_env::databases::{DatabaseKind, DatabaseServer};
use test_env::free_port;

/// A certificate for `localhost`, from a CA that the operating system does not trust.
struct Certificate {
    pem: String,
    key: String,
    root: NamedTempFile,
}

impl Certificate {
    fn new() -> Certificate {
        let authority_key = KeyPair::generate().unwrap();
        let mut authority = CertificateParams::new(Vec::new()).unwrap();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let root = NamedTempFile::new().unwrap();
        std::fs::write(&root, authority.self_signed(&authority_key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(authority, authority_key);
        let key = KeyPair::generate().unwrap();
        let names = vec!["localhost".to_owned()];
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &issuer).unwrap();
        Certificate { pem: certificate.pem(), key: key.serialize_pem(), root }
    }

    /// What `openssl req -x509` creates: a certificate that is its own CA.
    fn self_signed() -> Certificate {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        let root = NamedTempFile::new().unwrap();
        std::fs::write(&root, &pem).unwrap();
        Certificate { pem, key: key.serialize_pem(), root }
    }

    fn parameter(&self) -> String {
        format!("sslrootcert={}", self.root.path().display())
    }
}

/// Starts a server on a TCP port, and returns that port too.
fn listen(mut server: DatabaseServer) -> (DatabaseServer, u16) {
    let port = free_port();
    server.listen_at(port);
    server.start_again().unwrap();
    (server, port)
}

fn postgres_with_tls(certificate: &Certificate, more: &[&str]) -> DatabaseServer {
    let settings = ["ssl=on", "ssl_cert_file=server.crt", "ssl_key_file=server.key"];
    let settings = Vec::from_iter(settings.iter().chain(more).flat_map(|it| ["-c", it]));
    let server = DatabaseServer::new(DatabaseKind::Postgres, &settings).unwrap();
    server.write_data_file("server.crt", &certificate.pem).unwrap();
    server.write_data_file("server.key", &certificate.key).unwrap();
    server
}

/// Commits a transaction on the database at this URL, and returns whether it has used TLS.
async fn uses_tls(url: &str) -> Result<bool, String> {
    let ensemble = quorate_test::Server::start().unwrap();
    let coordinator = Coordinator::at(ensemble.address()).start().await.unwrap();
    let mut transaction = coordinator.begin(Duration::from_secs(20)).await.unwrap();
    let uses_tls = if url.starts_with("mysql:") {
        let shop = MariaDb::new("shop", url).unwrap();
        let branch = transaction.on(&shop).await.map_err(|error| error.to_string())?;
        let cipher: Option<(String, String)> =
            branch.query_first("SHOW SESSION STATUS LIKE 'Ssl_cipher'").await.unwrap();
        cipher.is_some_and(|(_, cipher)| !cipher.is_empty())
    } else {
        let bank = Postgres::new("bank", url).unwrap();
        let branch = transaction.on(&bank).await.map_err(|error| error.to_string())?;
        let sql = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
        branch.query_one(sql, &[]).await.unwrap().get(0)
    };
    assert_eq!(transaction.commit().await, Ok(CommitCompletion::Everywhere));
    Ok(uses_tls)
}

/// An expected error is a part of the message.
async fn check(url: &str, expected: Result<bool, &str>) {
    match (uses_tls(url).await, expected) {
        (Err(error), Err(part)) => assert!(error.contains(part), "{url}: {error}"),
        (found, _) => assert_eq!(found, expected.map_err(str::to_owned), "{url}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn postgres_uses_tls_by_default_and_verifies_on_request() {
    let certificate = Certificate::new();
    let (root, other_root) = (certificate.parameter(), Certificate::new());
    let (_server, port) = listen(postgres_with_tls(&certificate, &[]));
    for (host, query, expected) in [
        ("localhost", "", Ok(true)),
        ("localhost", "sslmode=prefer", Ok(true)),
        ("localhost", "sslmode=allow", Ok(true)),
        ("localhost", "sslmode=disable", Ok(false)),
        ("localhost", "sslmode=require", Err("with sslrootcert=FILE")),
        ("localhost", &other_root.parameter(), Err("lacks the database's CA")),
        ("localhost", &root, Ok(true)),
        ("127.0.0.1", &format!("sslmode=verify-ca&{root}"), Ok(true)),
        ("127.0.0.1", &format!("sslmode=verify-ca&{}", other_root.parameter()), Err("certificate")),
        ("127.0.0.1", &format!("sslmode=verify-full&{root}"), Err("certificate")),
        ("127.0.0.1", &format!("sslmode=require&{root}"), Err("certificate")),
    ] {
        check(&format!("postgres://postgres@{host}:{port}/postgres?{query}"), expected).await;
    }
    check(&format!("hostaddr=127.0.0.1 port={port} user=postgres"), Ok(true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn the_advice_for_a_self_signed_certificate_works() {
    let certificate = Certificate::self_signed();
    let (_server, port) = listen(postgres_with_tls(&certificate, &[]));
    let url = format!("postgres://postgres@localhost:{port}/postgres?sslmode=require");
    check(&url, Err("with sslrootcert=FILE")).await;
    check(&format!("{url}&{}", certificate.parameter()), Ok(true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn postgres_falls_back_to_plain_text_unless_tls_is_required() {
    let certificate = Certificate::new();
    let without_tls = DatabaseServer::new(DatabaseKind::Postgres, &[]).unwrap();
    let refusing = postgres_with_tls(&certificate, &[]);
    let rules = "local all all trust\nhostnossl all all 127.0.0.1/32 trust\n";
    refusing.write_data_file("pg_hba.conf", rules).unwrap();
    let old_cipher = ["ssl_max_protocol_version=TLSv1.2", "ssl_ciphers=ECDHE-ECDSA-AES128-SHA256"];
    let outdated = postgres_with_tls(&certificate, &old_cipher);
    for (server, cause) in [(without_tls, "TLS"), (refusing, "pg_hba.conf"), (outdated, "TLS")] {
        let (_server, port) = listen(server);
        let url = format!("postgres://postgres@localhost:{port}/postgres");
        check(&url, Ok(false)).await;
        check(&format!("{url}?{}", certificate.parameter()), Err(cause)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn mariadb_uses_tls_by_default_and_verifies_on_request() {
    let certificate = Certificate::new();
    let (root, other_root) = (certificate.parameter(), Certificate::new());
    let (plain, plain_port) =
        listen(DatabaseServer::new(DatabaseKind::MariaDb, &["--skip-ssl"]).unwrap());
    let crt = plain.write_data_file("server.crt", &certificate.pem).unwrap();
    let key = plain.write_data_file("server.key", &certificate.key).unwrap();
    let (crt, key) =
        (format!("--ssl-cert={}", crt.display()), format!("--ssl-key={}", key.display()));
    let (secure, port) = listen(DatabaseServer::new(DatabaseKind::MariaDb, &[&crt, &key]).unwrap());
    for server in [&plain, &secure] {
        server.run_sql("CREATE DATABASE shop").unwrap();
    }
    for (port, query, expected) in [
        (port, "", Ok(true)),
        (port, "charset=utf8mb4&parseTime=true&ssl-mode=PREFERRED", Ok(true)),
        (port, "ssl-mode=DISABLED", Ok(false)),
        (port, "ssl-mode=REQUIRED", Err("certificate")),
        (port, "require_ssl=true", Err("certificate")),
        (port, "sslrootcert=system", Err("with sslrootcert=FILE")),
        (port, &other_root.parameter(), Err("lacks the database's CA")),
        (port, &root, Ok(true)),
        (port, &format!("ssl-mode=VERIFY_IDENTITY&{root}"), Ok(true)),
        (plain_port, "", Ok(false)),
        (plain_port, "ssl-mode=REQUIRED", Err("SSL")),
    ] {
        check(&format!("mysql://root@localhost:{port}/shop?{query}"), expected).await;
    }
    check(&format!("mysql://root@127.0.0.1:{port}/shop?{root}"), Err("certificate")).await;
}
