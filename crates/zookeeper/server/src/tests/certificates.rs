//! A test CA, and the certificates that it signs.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;
use tls::{KeyOrTrustStore, Options};

pub(crate) struct TestCa {
    folder: TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl TestCa {
    pub(crate) fn new() -> TestCa {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("trust.pem"), issuer.pem()).unwrap();
        TestCa { folder: directory, issuer }
    }

    /// The trust store file that contains this CA's certificate.
    pub(crate) fn trust(&self) -> PathBuf {
        self.folder.path().join("trust.pem")
    }

    /// Writes a file with a key and a certificate for the common name `name`, valid for loopback.
    pub(crate) fn sign(&self, name: &str) -> PathBuf {
        let names = ["localhost", "127.0.0.1"].map(str::to_owned);
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let path = self.folder.path().join(format!("{name}.pem"));
        fs::write(&path, format!("{}{}", key.serialize_pem(), certificate.pem())).unwrap();
        path
    }

    /// TLS options for an endpoint whose certificate this CA has signed for `name`.
    pub(crate) fn options(&self, name: &str) -> Options {
        let key_store = Some(KeyOrTrustStore::at(self.sign(name)));
        Options {
            key_store,
            trust_store: Some(KeyOrTrustStore::at(self.trust())),
            ..Options::default()
        }
    }
}
