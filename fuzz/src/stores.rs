//! Key stores in Java's own format, and what says whether certificates are revoked. The digest at the
//! end of a store is left out, since no mutation has the right one.

/// The bytes as a store: it has no more entries than fit into it.
pub(crate) fn jks(data: &[u8]) {
    if let Ok(entries) = tls::jks_entries(data, "quorate") {
        assert!(entries * ENTRY_SIZE_MIN <= data.len());
    }
}

/// The bytes as a PEM file: its blocks decode to fewer bytes than it has.
pub(crate) fn pem(data: &[u8]) {
    if let Ok(blocks) = tls::pem_blocks(data) {
        assert!(blocks.iter().map(|(_, content)| content.len()).sum::<usize>() <= data.len());
    }
}

/// The bytes as an answer of OCSP, in all of its layers.
pub(crate) fn ocsp(data: &[u8]) {
    if let Ok(statuses) = tls::ocsp_statuses(data) {
        assert!(statuses * STATUS_SIZE_MIN <= data.len());
    }
}

/// The bytes as a revocation list: it has no more addresses than fit into it.
pub(crate) fn revocation_list(data: &[u8]) {
    if let Ok(addresses) = tls::revocation_list(data) {
        assert!(addresses * 2 <= data.len());
    }
}

/// Bytes of the smallest status: which certificate, what of it, and a date of 17 bytes.
const STATUS_SIZE_MIN: usize = 30;
/// Bytes of the smallest entry: a kind, a name, a date and the length of a certificate.
const ENTRY_SIZE_MIN: usize = 4 + 2 + 8 + 4;
