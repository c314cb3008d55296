//! Gauges: values that are sampled when metrics are requested.

use crate::MetricValue;
use crate::table::{MetricDeclaration, MetricKind};
use crate::traffic::SizeStats;

macro_rules! gauges {
    (
        $(#[$doc:meta])*
        pub struct $block:ident {
            $( $group:ident { $( $name:ident: $value:ty = $help:literal, )* } )*
        }
        and { $( $(#[$field_doc:meta])* $field:ident: $field_type:ty, )* }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct $block {
            $($( #[doc = $help] pub $name: $value, )*)*
            $( $(#[$field_doc])* pub $field: $field_type, )*
        }

        impl $block {
            /// The declarations of these gauges.
            pub const DECLARED: &'static [MetricDeclaration] = &[$($( MetricDeclaration {
                name: stringify!($name),
                kind: MetricKind::Gauge,
                group: stringify!($group),
                help: $help,
                is_absent: false,
            }, )*)*];

            fn each_plain(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
                $($( visit(stringify!($name), MetricValue::from(self.$name)); )*)*
            }
        }
    };
}

gauges! {
    /// The gauges of one server. Latencies, packets and reply sizes are in [`crate::TrafficStats`].
    pub struct Gauges {
        connections {
            num_alive_connections: i64 = "Open connections.",
            outstanding_requests: i64 = "Requests received and not yet answered.",
            connection_drop_probability: f64 =
                "Probability that a new connection is refused, 0 to 1.",
            outstanding_tls_handshake: i64 = "TLS handshakes in progress.",
            auth_failed_count: i64 = "Connections whose authentication failed.",
            non_mtls_remote_conn_count: i64 = "Remote connections without TLS, since the start.",
            non_mtls_local_conn_count: i64 = "Local connections without TLS, since the start.",
            global_sessions: i64 = "Global sessions.",
            local_sessions: i64 = "Local sessions.",
        }
        state {
            znode_count: i64 = "Znodes in the tree.",
            watch_count: i64 = "Data and child watches.",
            ephemerals_count: i64 = "Ephemeral nodes.",
            approximate_data_size: i64 = "Bytes of all paths and data.",
        }
        process {
            uptime: i64 = "Milliseconds since this server started serving.",
            open_file_descriptor_count: i64 = "Open file descriptors.",
            max_file_descriptor_count: i64 = "Maximum number of open file descriptors.",
        }
    }
    and {
        /// The number of voters in the ensemble; `None` on a standalone server.
        quorum_size: Option<i64>,
        /// The number of settings in which connected members differ from this one; `None` with ZAB.
        differing_settings_count: Option<i64>,
        /// When the certificate for client connections expires; `None` without TLS.
        client_cert_expiry_timestamp_seconds: Option<i64>,
        /// When the certificate for quorum connections expires; `None` without TLS.
        quorum_cert_expiry_timestamp_seconds: Option<i64>,
        /// When the last backup was taken from this server; `None` if there was none.
        last_backup_timestamp_seconds: Option<i64>,
        /// The estimated memory of the tree; `None` if the host has no limit for it.
        tree_bytes: Option<i64>,
        /// The limit for `tree_bytes`.
        max_tree_bytes: Option<i64>,
        /// Estimated memory of all watches.
        watch_memory_bytes: Option<i64>,
        /// Memory of the requests and replies in buffers.
        connection_buffer_bytes: Option<i64>,
        /// Size of the writes received and not yet answered.
        in_flight_write_bytes: Option<i64>,
        /// Requests refused and connections closed at a limit.
        client_limit_refusals: Option<i64>,
        /// Observers that sync from this follower; `None` if it accepts no observers.
        synced_observers: Option<i64>,
        /// The leader's gauges; `None` on other servers.
        leader: Option<LeaderGauges>,
        /// The gauges of the Totem ring; `None` with other engines.
        ring: Option<TotemRingGauges>,
        /// Which alarms are raised.
        alarms: Option<AlarmGauges>,
        /// The gauges of each namespace that has a quota.
        quotas: Vec<QuotaGauges>,
    }
}

/// The gauges that only a leader has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderGauges {
    /// Connected followers and observers.
    pub learners: i64,
    /// Voters that are up to date.
    pub synced_followers: i64,
    /// Non-voting followers that are up to date.
    pub synced_non_voting_followers: i64,
    /// Observers that are up to date.
    pub synced_observers: i64,
    /// Sync requests that are waiting for a commit.
    pub pending_syncs: i64,
    /// Milliseconds since this server became leader.
    pub leader_uptime: i64,
    /// Proposal sizes in bytes.
    pub proposal_sizes: SizeStats,
}

/// Counts of a Totem ring member since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TotemRingGauges {
    /// Times that this member has received the token.
    pub rotations: i64,
    /// Packets that this member has retransmitted.
    pub packets_resent: i64,
    /// Tokens that this member has retransmitted.
    pub tokens_resent: i64,
    /// Times that the token was lost.
    pub tokens_lost: i64,
    /// Rings that this member has joined.
    pub changes: i64,
    /// UDP datagrams sent.
    pub datagrams_sent: i64,
    /// UDP datagrams received from other members.
    pub datagrams_received: i64,
    /// Datagrams dropped because they were from unknown senders, replayed or malformed.
    pub datagrams_refused: i64,
}

/// Which alarms are raised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a gauge")]
pub struct AlarmGauges {
    /// The tree is near its share of the memory budget.
    pub memory: bool,
    /// The disk will soon be full.
    pub disk_space: bool,
    /// A write to the disk has failed.
    pub disk_failure: bool,
    /// The disk lags behind those of a quorum.
    pub disk_slow: bool,
}

/// The quota limits and usage of one namespace (the first component of a path).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotaGauges {
    /// The name of the namespace.
    pub namespace: String,
    /// The limit on the number of znodes.
    pub count_limit: i64,
    /// The limit in bytes.
    pub bytes_limit: i64,
    /// The current number of znodes.
    pub count_usage: i64,
    /// The current size of the znodes in bytes.
    pub bytes_usage: i64,
}

impl Gauges {
    pub(crate) fn for_each(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        self.for_each_unkeyed(visit);
        for quota in &self.quotas {
            for (name, value) in quota.values() {
                visit(&format!("{}_{name}", quota.namespace), value.into());
            }
        }
    }

    /// Visits the gauges that have no key.
    pub(crate) fn for_each_unkeyed(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        self.each_plain(visit);
        for (name, value) in [
            ("quorum_size", self.quorum_size),
            ("watch_memory_bytes", self.watch_memory_bytes),
            ("connection_buffer_bytes", self.connection_buffer_bytes),
            ("in_flight_write_bytes", self.in_flight_write_bytes),
            ("client_limit_refusals", self.client_limit_refusals),
            ("differing_settings_count", self.differing_settings_count),
            ("client_cert_expiry_timestamp_seconds", self.client_cert_expiry_timestamp_seconds),
            ("quorum_cert_expiry_timestamp_seconds", self.quorum_cert_expiry_timestamp_seconds),
            ("last_backup_timestamp_seconds", self.last_backup_timestamp_seconds),
            ("tree_bytes", self.tree_bytes),
            ("max_tree_bytes", self.max_tree_bytes),
            ("synced_observers", self.synced_observers),
        ] {
            if let Some(value) = value {
                visit(name, value.into());
            }
        }
        if let Some(leader) = &self.leader {
            leader.for_each(visit);
        }
        if let Some(ring) = &self.ring {
            ring.for_each(visit);
        }
        if let Some(alarms) = self.alarms {
            visit("alarm_memory", i64::from(alarms.memory).into());
            visit("alarm_disk_space", i64::from(alarms.disk_space).into());
            visit("alarm_disk_failure", i64::from(alarms.disk_failure).into());
            visit("alarm_disk_slow", i64::from(alarms.disk_slow).into());
        }
    }
}

impl LeaderGauges {
    fn for_each(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        for (name, value) in [
            ("learners", self.learners),
            ("synced_followers", self.synced_followers),
            ("synced_non_voting_followers", self.synced_non_voting_followers),
            ("synced_observers", self.synced_observers),
            ("pending_syncs", self.pending_syncs),
            ("leader_uptime", self.leader_uptime),
            ("last_proposal_size", self.proposal_sizes.last),
            ("max_proposal_size", self.proposal_sizes.max),
            ("min_proposal_size", self.proposal_sizes.min),
        ] {
            visit(name, value.into());
        }
    }
}

impl TotemRingGauges {
    fn for_each(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        for (name, value) in [
            ("ring_rotations", self.rotations),
            ("ring_packets_resent", self.packets_resent),
            ("ring_tokens_resent", self.tokens_resent),
            ("ring_tokens_lost", self.tokens_lost),
            ("ring_changes", self.changes),
            ("ring_datagrams_sent", self.datagrams_sent),
            ("ring_datagrams_received", self.datagrams_received),
            ("ring_datagrams_refused", self.datagrams_refused),
        ] {
            visit(name, value.into());
        }
    }
}

impl QuotaGauges {
    /// The names and values of the gauges, without the namespace key.
    pub(crate) fn values(&self) -> [(&'static str, i64); 4] {
        [
            ("quota_count_limit_per_namespace", self.count_limit),
            ("quota_bytes_limit_per_namespace", self.bytes_limit),
            ("quota_count_usage_per_namespace", self.count_usage),
            ("quota_bytes_usage_per_namespace", self.bytes_usage),
        ]
    }
}

/// The gauges reported by [`crate::TrafficStats`], an ensemble member or a leader.
pub(crate) const OTHER_GAUGES: &[MetricDeclaration] = &[
    declare_gauge("avg_latency", "traffic", "Average milliseconds from a request to its reply."),
    declare_gauge("min_latency", "traffic", "Minimum milliseconds from a request to its reply."),
    declare_gauge("max_latency", "traffic", "Maximum milliseconds from a request to its reply."),
    declare_gauge("packets_received", "traffic", "Requests received."),
    declare_gauge("packets_sent", "traffic", "Replies and watch events sent."),
    declare_gauge("last_client_response_size", "traffic", "Bytes of the last reply."),
    declare_gauge("min_client_response_size", "traffic", "Bytes of the smallest reply."),
    declare_gauge("max_client_response_size", "traffic", "Bytes of the largest reply."),
    declare_gauge("tree_bytes", "state", "Estimated memory of all znodes, ACLs and sessions."),
    declare_gauge(
        "max_tree_bytes",
        "state",
        "The tree_bytes at which writes that grow the tree are refused.",
    ),
    declare_gauge(
        "alarm_memory",
        "alarms",
        "1 while the tree is near its share of the memory budget.",
    ),
    declare_gauge("alarm_disk_space", "alarms", "1 while the disk is nearly full."),
    declare_gauge("alarm_disk_failure", "alarms", "1 while the server cannot write to its disk."),
    declare_gauge("alarm_disk_slow", "alarms", "1 while the disk lags behind those of a quorum."),
    declare_gauge("quorum_size", "member", "Number of voters in the ensemble."),
    declare_gauge(
        "differing_settings_count",
        "member",
        "Settings in which connected members differ from this one.",
    ),
    declare_gauge(
        "client_cert_expiry_timestamp_seconds",
        "tls",
        "Expiry of the certificate for clients, or of its CA, as Unix time.",
    ),
    declare_gauge(
        "quorum_cert_expiry_timestamp_seconds",
        "tls",
        "Expiry of the certificate for members, or of its CA, as Unix time.",
    ),
    declare_gauge(
        "last_backup_timestamp_seconds",
        "storage",
        "The last `quorate backup --local` of this server, as Unix time.",
    ),
    declare_gauge("watch_memory_bytes", "connections", "Estimated memory of all watches."),
    declare_gauge(
        "connection_buffer_bytes",
        "connections",
        "Memory of the requests and replies in buffers.",
    ),
    declare_gauge(
        "in_flight_write_bytes",
        "connections",
        "Size of the writes received and not yet answered.",
    ),
    declare_gauge(
        "client_limit_refusals",
        "connections",
        "Requests refused and connections closed at a limit.",
    ),
    declare_gauge("synced_observers", "member", "Observers that are up to date."),
    declare_gauge("learners", "leader", "Connected followers and observers."),
    declare_gauge("synced_followers", "leader", "Voters that are up to date."),
    declare_gauge(
        "synced_non_voting_followers",
        "leader",
        "Non-voting followers that are up to date.",
    ),
    declare_gauge("pending_syncs", "leader", "Sync requests waiting for a commit."),
    declare_gauge("leader_uptime", "leader", "Milliseconds since this server became the leader."),
    declare_gauge("last_proposal_size", "leader", "Bytes of the last proposal."),
    declare_gauge("min_proposal_size", "leader", "Bytes of the smallest proposal."),
    declare_gauge("max_proposal_size", "leader", "Bytes of the largest proposal."),
    declare_gauge("ring_rotations", "ring", "Times that this member received the Totem token."),
    declare_gauge("ring_packets_resent", "ring", "Packets that this member retransmitted."),
    declare_gauge("ring_tokens_resent", "ring", "Tokens that this member retransmitted."),
    declare_gauge("ring_tokens_lost", "ring", "Times that the token was lost."),
    declare_gauge("ring_changes", "ring", "Rings that this member has joined since it started."),
    declare_gauge("ring_datagrams_sent", "ring", "UDP datagrams sent."),
    declare_gauge("ring_datagrams_received", "ring", "UDP datagrams received from members."),
    declare_gauge(
        "ring_datagrams_refused",
        "ring",
        "Datagrams rejected as foreign, replayed or malformed.",
    ),
];

const fn declare_gauge(
    name: &'static str,
    group: &'static str,
    help: &'static str,
) -> MetricDeclaration {
    MetricDeclaration { name, kind: MetricKind::Gauge, group, help, is_absent: false }
}
