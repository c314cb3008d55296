//! Java key stores (JKS), PEM files, certificates and revocation data. The digest at the end of a
//! key store is not checked, since no mutated input would have a correct digest.

/// Parses the bytes as a key store. It must not yield more entries than fit into the input.
pub(crate) fn jks(data: &[u8]) {
    if let Ok(entries) = tls::jks_entries(data, "quorate") {
        assert!(entries * ENTRY_SIZE_MIN <= data.len());
    }
}

/// Parses the bytes as a PEM file. The decoded blocks must not be larger than the input.
pub(crate) fn pem(data: &[u8]) {
    if let Ok(blocks) = tls::pem_blocks(data) {
        assert!(blocks.iter().map(|(_, content)| content.len()).sum::<usize>() <= data.len());
    }
}

/// Verifies the bytes as a trusted CA and a peer's chain. A valid path has at least one link.
pub(crate) fn certificate_chain(data: &[u8]) {
    assert_ne!(tls::fuzz_certificate_chain(data), Some(0));
}

/// Parses the bytes as an OCSP response, at each of its layers.
pub(crate) fn ocsp(data: &[u8]) {
    if let Ok(statuses) = tls::ocsp_statuses(data) {
        assert!(statuses * STATUS_SIZE_MIN <= data.len());
    }
}

/// Parses the bytes as a revocation list. It must not yield more addresses than fit into the input.
pub(crate) fn revocation_list(data: &[u8]) {
    if let Ok(addresses) = tls::revocation_list(data) {
        assert!(addresses * 2 <= data.len());
    }
}

/// The size of the smallest status, in bytes: the certificate id, its status, and a 17-byte date.
const STATUS_SIZE_MIN: usize = 30;
/// The size of the smallest entry, in bytes: a kind, a name, a date and the length of a
/// certificate.
const ENTRY_SIZE_MIN: usize = 4 + 2 + 8 + 4;

#[cfg(test)]
mod tests {
    /// Mutations start from these seeds, so some must reach the end of the verification.
    #[test]
    fn the_corpus_has_valid_chains() {
        for (name, length) in
            [("valid-constrained", Some(2)), ("valid-pss", Some(1)), ("other-root", None)]
        {
            let path = format!("{}/corpus/certificate_chain/{name}", env!("CARGO_MANIFEST_DIR"));
            let bytes = std::fs::read(path).expect("the corpus has the file");
            assert_eq!(tls::fuzz_certificate_chain(&bytes), length, "{name}");
        }
    }
}
