//! Reads key stores and trust stores of every format into a common representation.
//!
//! A file is read completely, subject to a size limit. Its password is verified if the format has
//! one. Errors name the file and the cause.

mod jks;
mod pem;
mod pkcs12;

use crate::error::Error;
use java_config::tls::{KeyOrTrustStore, PasswordSource, StoreFormat};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

pub use pem::pem_blocks;

/// The contents of a store.
#[derive(Debug, Default)]
pub(crate) struct StoreContents {
    /// The private keys with their certificates.
    pub(crate) keys: Vec<KeyEntry>,
    /// The certificates that the file declares as trusted.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
}

/// A private key, with its certificate followed by the chain to a CA.
#[derive(Debug)]
pub(crate) struct KeyEntry {
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) chain: Vec<CertificateDer<'static>>,
}

/// Reads a store.
pub(crate) fn read_store(store: &KeyOrTrustStore) -> Result<StoreContents, Error> {
    let path = &store.path;
    let files = store_files(path);
    let format = store.format.or_else(|| format_by_extension(&files[0]));
    let Some(format) = format else {
        return Err(Error::file(path, EXTENSION_UNKNOWN));
    };
    if format == StoreFormat::Bcfks {
        return Err(Error::file(path, BCFKS_UNSUPPORTED));
    }
    if files.len() > 1 && format != StoreFormat::Pem {
        return Err(Error::file(path, "no such file; only PEM files can be given as a list"));
    }
    let mut bytes = Vec::new();
    for file in &files {
        bytes.extend(read_file(file).map_err(|error| Error::file(file, error))?);
    }
    let password = resolve_password(&store.password)?;
    let contents = match format {
        StoreFormat::Pem => pem::read(&bytes, &password),
        // Like Java, distinguish JKS from PKCS#12 by the first bytes, regardless of the file name.
        StoreFormat::Jks | StoreFormat::Pkcs12 | StoreFormat::Bcfks if jks::is_jks(&bytes) => {
            jks::read(&bytes, &password)
        }
        StoreFormat::Jks | StoreFormat::Pkcs12 | StoreFormat::Bcfks => {
            pkcs12::read(&bytes, &password)
        }
    };
    contents.map_err(|cause| Error::file(path, cause))
}

/// The files of a store; never empty. If `location` is not an existing file, it may be a
/// comma-separated list of files.
pub(crate) fn store_files(location: &Path) -> Vec<PathBuf> {
    match location.to_str().filter(|_| !location.exists()) {
        Some(list) => list.split(',').map(|file| file.trim().into()).collect(),
        None => vec![location.to_owned()],
    }
}

/// Parses the body of a JKS file, and returns the number of keys and certificates. This function
/// exists for the fuzzer. The body excludes the file's trailing digest, because a fuzzer could not
/// produce a valid one.
///
/// # Errors
/// If the file is corrupt, or the password is wrong.
pub fn jks_entries(body: &[u8], password: &str) -> Result<usize, String> {
    let StoreContents { keys, trusted } = jks::read_body(body, &jks::utf_16(password))?;
    Ok(keys.len() + trusted.len())
}

/// Reads a file of at most [`FILE_SIZE_MAX`] bytes.
pub(crate) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_SIZE_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_SIZE_MAX {
        let cause = format!("larger than {FILE_SIZE_MAX} bytes, the limit for TLS files");
        return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
    }
    Ok(bytes)
}

fn format_by_extension(path: &Path) -> Option<StoreFormat> {
    match path.extension()?.to_str()? {
        "jks" => Some(StoreFormat::Jks),
        "pem" | "crt" | "cer" | "key" => Some(StoreFormat::Pem),
        "p12" | "pfx" => Some(StoreFormat::Pkcs12),
        "bcfks" => Some(StoreFormat::Bcfks),
        _ => None,
    }
}

fn resolve_password(password: &PasswordSource) -> Result<String, Error> {
    match password {
        PasswordSource::None => Ok(String::new()),
        PasswordSource::Text(text) => Ok(text.clone()),
        PasswordSource::File(path) => {
            let bytes = read_file(path).map_err(|error| Error::file(path, error))?;
            let text = String::from_utf8(bytes)
                .map_err(|_| Error::file(path, "the password is not valid UTF-8"))?;
            Ok(text.trim_suffix('\n').to_owned())
        }
    }
}

/// The file size limit. It is a hundred times the combined size of all CA certificates that
/// browsers trust.
const FILE_SIZE_MAX: u64 = 16 << 20;
const EXTENSION_UNKNOWN: &str = "cannot determine the format from the extension: name the file \
                                 .jks, .p12 or .pem, or set its type to JKS, PKCS12 or PEM";
const BCFKS_UNSUPPORTED: &str = "BCFKS, the format of BouncyCastle's FIPS library, is not supported: convert \
                     the file to PKCS#12 with keytool -importkeystore -deststoretype PKCS12";

#[cfg(test)]
mod tests;
