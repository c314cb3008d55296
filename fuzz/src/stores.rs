//! Java key stores (JKS), PEM files, and certificate revocation data. The digest at the end of a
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
