//! Fuzz targets for every decoder, as plain functions over bytes.
//!
//! Each function takes arbitrary bytes, and panics if the code under test violates a property. For
//! example, decoded values must round-trip, rejected input must change nothing, replies must arrive
//! in order, and a snapshot must restore the same tree. [`TARGETS`] lists the functions, and
//! `fuzz_targets/` has a libFuzzer binary for each. Under `cargo test`, `tests/corpora` runs the
//! seeds in `corpus/` and mutations of them. It also checks that no decoder allocates memory just
//! because a length field is large.

mod access;
mod bridges;
mod config;
mod consul;
mod consul_config;
mod datagrams;
mod dns;
mod files;
mod frames;
mod gossip;
mod harness;
mod http;
mod journal;
mod lab;
mod lines;
mod logins;
mod paxos;
mod peers;
mod queues;
mod records;
mod registry;
mod requests;
mod ring;
mod service;
mod stores;
mod transactions;
mod transfer;
mod trees;
mod txns;
mod words;

/// A function over bytes, and the memory that it may use.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of the target, its corpus and its binary.
    pub name: &'static str,
    /// The function. Panics if a property is violated.
    pub run: fn(&[u8]),
    /// The memory that it may use regardless of the input, in bytes.
    pub memory_base: usize,
    /// The additional memory that it may use for each byte of input, in bytes.
    pub memory_per_byte: usize,
    /// The number of mutations of its corpus that the gate runs.
    pub mutations: u32,
}

const fn target(name: &'static str, run: fn(&[u8])) -> Target {
    Target { name, run, memory_base: 256 << 10, memory_per_byte: 64, mutations: 40_000 }
}

const fn target_with_memory(
    name: &'static str,
    run: fn(&[u8]),
    base: usize,
    per_byte: usize,
) -> Target {
    Target { name, run, memory_base: base, memory_per_byte: per_byte, mutations: 2_000 }
}

/// All targets. The heavy ones have higher memory limits for these reasons:
/// - Files are read through 1 MiB windows.
/// - One byte of gzip expands to up to 1032 bytes, and one byte of snappy to 22. A window, a tree
///   and its copy may each hold the result.
/// - A few bytes of a step can create a request with a kilobyte of data, or request a whole tree.
/// - The rules for principals, which only an operator writes, are compiled regular expressions.
pub const TARGETS: &[Target] = &[
    target("frames", frames::frames),
    target("connect", records::connect),
    target("requests", records::requests),
    target("replies", records::replies),
    target_with_memory("dtm_requests", transactions::dtm_requests, 256 << 10, 512),
    target("transaction_names", transactions::names),
    target("transaction_records", transactions::records),
    target("txn_record", txns::record),
    target_with_memory("txn_replay", txns::replay, 1 << 20, 4096),
    target_with_memory("multi", service::multi, 4 << 20, 4096),
    target_with_memory("multi_read", service::multi_read, 4 << 20, 8192),
    target_with_memory("connection", service::connection, 8 << 20, 16384),
    target_with_memory("session", service::session, 8 << 20, 16384),
    target_with_memory("log_file", files::log, 8 << 20, 4096),
    target_with_memory("log_records", files::log_records, 8 << 20, 4096),
    target_with_memory("snapshot_plain", files::snapshot_plain, 4 << 20, 1024),
    target_with_memory("snapshot_gzip", files::snapshot_gzip, 4 << 20, 16 * 1032),
    target_with_memory("snapshot_snappy", files::snapshot_snappy, 4 << 20, 16 * 22),
    target_with_memory("snapshot_nodes", files::snapshot_nodes, 8 << 20, 4096),
    target_with_memory("snapshot_stream", transfer::snapshot_stream, 4 << 20, 4096),
    target_with_memory("journal_segment", journal::segment, 4 << 20, 1024),
    target_with_memory("journal_records", journal::records, 4 << 20, 1024),
    target("number_files", files::number_files),
    target_with_memory("zoo_cfg", config::zoo_cfg, 1 << 20, 1024),
    target_with_memory("properties_file", config::properties_file, 1 << 20, 1024),
    target("client_properties", config::client_properties),
    target_with_memory("jvm_flags", config::jvm_flags, 1 << 20, 1024),
    target_with_memory("start_script", config::start_script, 16 << 20, 1024),
    target("four_letter_word", words::word),
    target("key_store", stores::jks),
    target("pem_file", stores::pem),
    target_with_memory("certificate_chain", stores::certificate_chain, 1 << 20, 256),
    target("ocsp_answer", stores::ocsp),
    target("revocation_list", stores::revocation_list),
    target("access_list", access::list),
    target("login_tokens", logins::tokens),
    target_with_memory("principal_rules", kerberos::fuzz_rules, 4 << 20, 4096),
    target("line_file", lines::file),
    target("jaas_file", logins::jaas),
    target("queue_items", queues::items),
    target("sealed_datagrams", datagrams::encrypted_datagrams),
    target("quorum_packets", peers::packets),
    target("quorum_opening", peers::opening),
    target("quorum_notifications", peers::notifications),
    target("ordered_request", peers::ordered_request),
    target("paxos_synod", paxos::synod),
    Target {
        mutations: 20_000,
        ..target_with_memory("paxos_member", paxos::member, 1 << 20, 4096)
    },
    Target { mutations: 10_000, ..target_with_memory("ring_member", ring::member, 16 << 20, 4096) },
    target_with_memory("ring_replica", totem::replica::fuzz_round_trip, 1 << 20, 64),
    target_with_memory("member_introduction", replication::fuzz_control_frame, 1 << 20, 256),
    target("dns_query", dns::query),
    target("bridged_node", bridges::node),
    target_with_memory("registry_agent", registry::agent, 1 << 20, 8192),
    target_with_memory("registry_state", registry::state, 1 << 20, 4096),
    target_with_memory("gossip_member", gossip::member, 1 << 20, 4096),
    target_with_memory("ensemble_state", peers::ensemble_state, 1 << 20, 2048),
    target_with_memory("membership_text", peers::membership, 1 << 20, 2048),
    target_with_memory("quota_text", trees::quota_text, 2 << 20, 1024),
    target_with_memory("consul_config", consul_config::file, 4 << 20, 4096),
    target_with_memory("lab_link", lab::link, 4 << 20, 8192),
    target_with_memory("console_input", console::fuzz_all_parsers, 64 << 20, 1024),
    Target {
        mutations: 10_000,
        ..target_with_memory("http_requests", http::requests, 1 << 20, 256)
    },
    target_with_memory("consul_acl_write", consul::acl_write, 4 << 20, 4096),
    target_with_memory("consul_filter", consul::filter, 16 << 20, 1024),
    target_with_memory("consul_request", consul::request, 16 << 20, 1024),
];

/// Runs the target with this name.
///
/// # Panics
/// If no such target exists, or a property is violated.
pub fn run(name: &str, data: &[u8]) {
    let target = TARGETS.iter().find(|target| target.name == name);
    (target.expect("the table has every binary's target").run)(data);
}
