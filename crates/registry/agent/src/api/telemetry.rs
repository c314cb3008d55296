//! The metrics of an agent, in Prometheus format and in Consul's format.

use crate::api::server_metrics::ServerMetric;
use crate::host::clock::{format_go_date, wall_time};
use crate::host::{GossipHost, MessageCounts};
use serde_json::{Value, json};
use std::fmt::Write;
use swim::MemberLiveness;

/// A metric: its name, its help text, whether it is a counter, and its value.
struct Metric(&'static str, &'static str, bool, u64);

fn collect_metrics(host: &GossipHost) -> [Metric; 13] {
    let MessageCounts { messages, undecryptable } = host.message_counts();
    let (counters, local, [alive, suspect, dead, left]) = host.with_members(|swim| {
        let mut states = [0; 4];
        for znode in swim.members() {
            states[match znode.state {
                MemberLiveness::Alive => 0,
                MemberLiveness::Suspect => 1,
                MemberLiveness::Dead => 2,
                MemberLiveness::Left => 3,
            }] += 1;
        }
        (swim.counters(), swim.local_health(), states)
    });
    let partial =
        host.with_registry(|registry, _, _| registry.is_partial() || !registry.has_catalog());
    let access = host.with_core(|core, _, _| core.access_report());
    [
        Metric(
            "acl_inherited",
            "1 while this agent denies by default only because its cluster does.",
            false,
            access.is_inherited.into(),
        ),
        Metric(
            "acl_differing",
            "Live agents whose ACL policies differ from this agent's.",
            false,
            access.differing.len() as u64,
        ),
        Metric("members_alive", "Agents that are alive.", false, alive),
        Metric("members_suspect", "Agents that are suspected to have failed.", false, suspect),
        Metric("members_failed", "Agents that have failed.", false, dead),
        Metric("members_left", "Agents that have left gracefully.", false, left),
        Metric(
            "health_score",
            "Local health score: how delayed this agent is, 0 if healthy.",
            false,
            local.into(),
        ),
        Metric(
            "partial",
            "1 while this agent's view of the cluster may be incomplete.",
            false,
            partial.into(),
        ),
        Metric("messages", "Messages received from other agents.", true, messages),
        Metric(
            "foreign_keys",
            "Messages that could not be decrypted or were incomplete.",
            true,
            undecryptable,
        ),
        Metric("strangers", "Messages from other clusters.", true, counters.strangers),
        Metric("damaged", "Malformed messages.", true, counters.damaged),
        Metric("stalls", "Times that this agent was paused.", true, counters.stalls),
    ]
}

/// Renders the metrics in the Prometheus text format.
pub(crate) fn render_prometheus(host: &GossipHost) -> String {
    let mut text = String::new();
    for Metric(name, help, grows, value) in collect_metrics(host) {
        let (kind, end) = if grows { ("counter", "_total") } else { ("gauge", "") };
        let name = format!("quorate_agent_{name}{end}");
        writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}")
            .expect("memory never fails");
    }
    text
}

/// Renders the metrics in Consul's JSON format. Telegraf requires the timestamp, and uses the sums.
pub(crate) fn render_json(host: &GossipHost, of_server: &[ServerMetric]) -> Value {
    let (mut gauges, mut counters) = (Vec::new(), Vec::new());
    for Metric(name, _, grows, value) in collect_metrics(host) {
        let name = format!("quorate.agent.{name}");
        if grows {
            counters.push(json!({ "Name": name, "Count": value, "Sum": value, "Labels": {} }));
        } else {
            gauges.push(json!({ "Name": name, "Value": value, "Labels": {} }));
        }
    }
    // In this format Consul's counters restart every ten seconds, so totals would be misread.
    for ServerMetric { name, value, .. } in of_server.iter().filter(|it| !it.is_counter) {
        gauges.push(json!({ "Name": format!("consul.{name}"), "Value": value, "Labels": {} }));
    }
    json!({
        "Timestamp": format_go_date(wall_time()),
        "Gauges": gauges,
        "Points": [],
        "Counters": counters,
        "Samples": [],
    })
}
