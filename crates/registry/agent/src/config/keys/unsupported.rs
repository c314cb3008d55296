//! The rows of the unsupported keys, each with the reason why it is not supported.
//!
//! A row for a block covers all keys inside the block.

use super::{KeySpec, KeySupportLevel};

const fn ignored_key(names: &'static str, reason: &'static str) -> KeySpec {
    KeySpec::new(names, KeySupportLevel::Ignored, reason)
}

const fn refused_key(names: &'static str, reason: &'static str) -> KeySpec {
    KeySpec::new(names, KeySupportLevel::Refused, reason)
}

const NO_RAFT_SETTING: &str = "Quorate's servers have no such setting";
const NO_MESH: &str = "Quorate has no service mesh";
const NO_GRPC: &str = "the agent has no gRPC API";
const NO_CACHE: &str = "each agent responds from its own replica, without a cache";
const NO_UI: &str = "the agent does not serve Consul's web interface";
const RETRY_JOIN_REASON: &str = "the agent retries its join addresses forever, on its own schedule";
const QUERY_TIME: &str = "the default and the limit of a blocking query's wait time are fixed";
const NO_SYSLOG: &str = "the agent does not log to syslog; use log_file or the service manager";
const NO_SEGMENTS: &str = "Quorate has no network segments";
const NO_FILTER: &str =
    "the agent does not filter gossip by address; use a gossip key and a firewall";

#[rustfmt::skip]
pub(super) const KEYS: &[KeySpec] = &[
    ignored_key("tls.internal_rpc.tls_cipher_suites", "the cipher suites are fixed").with_gossip_key(),
    refused_key("auto_config.enabled",
        "no server sends the gossip key, ACL settings and certificates; put them in this \
        agent's files").with_quiet_values("false"),
    refused_key("audit.enabled", "the agent writes no audit log").with_quiet_values("false"),
    refused_key("serf_lan_allowed_cidrs", NO_FILTER).with_flag("serf-lan-allowed-cidrs"),
    refused_key("serf_wan_allowed_cidrs", NO_FILTER).with_flag("serf-wan-allowed-cidrs"),
    refused_key("tls.defaults.tls_ecdh_curves tls.https.tls_ecdh_curves \
        tls.internal_rpc.tls_ecdh_curves",
        "the agent's curves are fixed: X25519, P-256 and P-384"),
    refused_key("partition",
        "Quorate has no admin partitions to isolate tenants; use a datacenter for each")
        .with_quiet_values("default"),
    ignored_key("read_replica non_voting_server",
        NO_RAFT_SETTING).with_switch("read-replica non-voting-server").with_quiet_values("false"),
    ignored_key("raft_protocol", NO_RAFT_SETTING).with_flag("raft-protocol"),
    ignored_key("autopilot.last_contact_threshold autopilot.max_trailing_logs \
        autopilot.server_stabilization_time autopilot.redundancy_zone_tag \
        autopilot.disable_upgrade_migration autopilot.upgrade_version_tag",
        "every server votes as soon as it has caught up").with_quiet_values("false"),
    ignored_key("performance rpc raft_boltdb raft_logstore raft_snapshot_interval \
        raft_snapshot_threshold raft_trailing_logs raft_prevote_disabled server_name \
        server_rejoin_age_max snapshot_agent",
        NO_RAFT_SETTING),
    ignored_key("auto_config.authorization auto_config.intro_token auto_config.intro_token_file \
        auto_config.server_addresses auto_config.dns_sans auto_config.ip_sans \
        auto_encrypt.dns_san auto_encrypt.ip_san",
        "agents do not issue certificates or settings to each other"),
    ignored_key("audit.sink audit.rpc_enabled", "the agent writes no audit log").with_quiet_values("false"),
    ignored_key("protocol", "agents use Quorate's own protocol").with_flag("protocol"),
    ignored_key("primary_datacenter", "no datacenter depends on another"),
    ignored_key("connect peering", NO_MESH).with_quiet_values("false"),
    ignored_key("primary_gateways", NO_MESH).with_flag("primary-gateway"),
    ignored_key("token_dirs", NO_MESH).with_flag("token-dirs"),
    ignored_key("federation_state_anti_entropy_sync_interval", NO_MESH),
    ignored_key("feature_gates", "Quorate has none of the features that they enable"),
    ignored_key("config_entries xds primary_gateways_interval default_intention_policy \
        enable_central_service_config enable_xds_load_balancing",
        NO_MESH).with_quiet_values("false"),
    ignored_key("ports.proxy_min_port ports.proxy_max_port ports.sidecar_min_port \
        ports.sidecar_max_port ports.expose_min_port ports.expose_max_port",
        NO_MESH).with_quiet_values("0"),
    ignored_key("ports.grpc", NO_GRPC).with_flag("grpc-port").with_quiet_values("-1 0"),
    ignored_key("ports.grpc_tls", NO_GRPC).with_flag("grpc-tls-port").with_quiet_values("-1 0"),
    ignored_key("addresses.grpc addresses.grpc_tls tls.grpc", NO_GRPC),
    ignored_key("tls.https.verify_outgoing",
        "the HTTPS port makes no outgoing connections").with_quiet_values("false"),
    ignored_key("tls_prefer_server_cipher_suites",
        "the TLS library chooses the order of cipher suites").with_quiet_values("false"),
    ignored_key("enable_agent_tls_for_checks",
        "health checks trust the system's CAs, and present no client certificate").with_quiet_values("false"),
    ignored_key("encrypt_verify_incoming encrypt_verify_outgoing",
        "an agent with a gossip key never sends or accepts unencrypted gossip").with_quiet_values("true"),
    ignored_key("acl.policy_ttl acl.role_ttl acl.disabled_ttl",
        "the ensemble tells each agent at once when a policy or a role changes"),
    ignored_key("acl.tokens.managed_service_provider acl.msp_disable_bootstrap",
        "it belongs to Consul's hosted service"),
    ignored_key("acl.enable_token_replication enable_acl_replication acl.tokens.replication \
        acl_replication_token",
        "each datacenter has its own tokens").with_quiet_values("false"),
    ignored_key("acl.tokens.agent acl_agent_token acl.tokens.config_file_service_registration",
        "the agent needs no token to register its node and the services in its files"),
    ignored_key("acl_enforce_version_8", "ACLs always cover nodes, sessions and agents").with_quiet_values("true"),
    ignored_key("retry_interval", RETRY_JOIN_REASON).with_flag("retry-interval"),
    ignored_key("retry_interval_wan", RETRY_JOIN_REASON).with_flag("retry-interval-wan"),
    ignored_key("retry_max", RETRY_JOIN_REASON).with_flag("retry-max").with_quiet_values("0"),
    ignored_key("retry_max_wan", RETRY_JOIN_REASON).with_flag("retry-max-wan").with_quiet_values("0"),
    ignored_key("rejoin_after_leave",
        "a restarted agent always joins again").with_switch("rejoin").with_quiet_values("true"),
    ignored_key("gossip_lan gossip_wan", "the timing of gossip is not configurable"),
    ignored_key("reconnect_timeout_wan advertise_reconnect_timeout",
        "only reconnect_timeout sets how long failed nodes are remembered"),
    ignored_key("advertise_addr_ipv4 advertise_addr_ipv6 advertise_addr_wan_ipv4 \
        advertise_addr_wan_ipv6",
        "a node advertises one address per network; use tagged_addresses for others"),
    ignored_key("translate_wan_addrs",
        "responses always have a node's own address, also for other datacenters").with_quiet_values("false"),
    ignored_key("disable_host_node_id",
        "the node ID is never derived from the host's hardware")
        .with_switch("disable-host-node-id").with_quiet_values("true"),
    ignored_key("disable_coordinates", "the agent computes no network coordinates").with_quiet_values("true"),
    ignored_key("disable_remote_exec", "the agent never runs commands for other agents").with_quiet_values("true"),
    ignored_key("disable_update_check disable_anonymous_signature",
        "the agent never checks for updates").with_quiet_values("true"),
    ignored_key("disable_http_unprintable_char_filter disable_kv_key_validation",
        "the validation of paths and keys is not configurable").with_quiet_values("false"),
    ignored_key("discard_check_output", "the agent always keeps the output of checks").with_quiet_values("false"),
    ignored_key("check_output_max_size",
        "the limit on a check's output is fixed").with_flag("check_output_max_size"),
    ignored_key("default_query_time", QUERY_TIME).with_flag("default-query-time"),
    ignored_key("max_query_time", QUERY_TIME).with_flag("max-query-time"),
    ignored_key("session_ttl_min", "the limits of a session's TTL are fixed"),
    ignored_key("limits http_config.max_header_bytes http_config.read_timeout \
        http_config.read_header_timeout http_config.write_timeout http_config.idle_timeout",
        "the agent's limits on connections, requests and values (512 KiB) are fixed"),
    ignored_key("cache discovery_max_stale dns_config.max_stale dns_config.cache_max_age", NO_CACHE),
    ignored_key("dns_config.allow_stale", NO_CACHE).with_quiet_values("true"),
    ignored_key("use_streaming_backend http_config.use_cache dns_config.use_cache",
        NO_CACHE).with_quiet_values("false"),
    ignored_key("dns_config.disable_compression",
        "name compression is not configurable").with_quiet_values("false"),
    ignored_key("dns_config.enable_additional_node_meta_txt",
        "node metadata is only returned for TXT queries").with_quiet_values("false"),
    ignored_key("dns_config.prefer_namespace", "Quorate has no namespaces").with_quiet_values("false"),
    ignored_key("dns_config.soa.expire dns_config.soa.refresh dns_config.soa.retry",
        "these timers are for zone transfers, which the agent does not serve"),
    ignored_key("unix_sockets", "the agent does not listen on Unix sockets"),
    ignored_key("enable_syslog", NO_SYSLOG).with_switch("syslog").with_quiet_values("false"),
    ignored_key("syslog_facility", NO_SYSLOG),
    ignored_key("log_rotate_duration",
        "the log file is rotated by size only").with_flag("log-rotate-duration"),
    ignored_key("log_sublevels", "log_level applies to the whole agent"),
    ignored_key("enable_debug", "the agent has no Go profiling endpoints").with_quiet_values("false"),
    ignored_key("telemetry", "the agent does not push metrics, and its metrics are not configurable"),
    ignored_key("auto_reload_config",
        "the agent does not watch its files; send SIGHUP to reload them")
        .with_switch("auto-reload-config").with_quiet_values("false"),
    ignored_key("ui_config.dir ui_dir", NO_UI).with_flag("ui-dir"),
    ignored_key("ui_config.content_path ui_content_path", NO_UI).with_flag("ui-content-path"),
    ignored_key("ui_config.metrics_provider ui_config.metrics_provider_files \
        ui_config.metrics_provider_options_json ui_config.metrics_proxy \
        ui_config.dashboard_url_templates ui_config.hcp_enabled",
        NO_UI),
    ignored_key("segment", NO_SEGMENTS).with_flag("segment"),
    ignored_key("segments", NO_SEGMENTS),
    ignored_key("locality", "the agent does not route by region or zone; use node_meta"),
    ignored_key("license_path reporting cloud",
        "Quorate needs no license, and does not contact HashiCorp's services"),
    ignored_key("experiments ae_interval check_deregister_interval_min check_reap_interval consul \
        revision segment_limit segment_name_limit sync_coordinate_interval_min \
        sync_coordinate_rate_target version version_prerelease version_metadata build_date \
        license_poll_base_time license_poll_max_time license_update_base_time \
        license_update_max_time",
        "it is internal to Consul"),
];
