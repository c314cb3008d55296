//! Shows the members of a gossip cluster to the observer of its trace.

use crate::gossip::cluster::GossipCluster;
use crate::gossip::host::{GossipProgram, SimGossipHost};
use sim_kit::view::MemberView;
use swim::MemberLiveness;
use trace::view::{RoleCategory, RoleDescription, comma_separated};

impl<G: GossipProgram> GossipCluster<G> {
    /// Shows all members.
    pub fn trace_member_states(&mut self) {
        (0..self.hosts.len()).for_each(|host| self.trace_member_state(host));
    }

    pub(super) fn trace_member_state(&mut self, at: usize) {
        if !self.trace.is_observed() {
            return;
        }
        let host = &self.hosts[at];
        let role = host.swim.as_ref().map(|program| role_view(self, host, program));
        let is_paused = role.is_some() && !host.is_running();
        let view = MemberView::new("agent", &host.name, role);
        self.trace.record_state(
            self.now,
            at,
            MemberView { is_paused, timer: host.wakes_at, ..view },
        );
    }
}

fn role_view<G: GossipProgram>(
    cluster: &GossipCluster<G>,
    host: &SimGossipHost<G>,
    program: &G,
) -> RoleDescription {
    let swim = program.swim();
    let (mut suspects, mut dead) = (Vec::new(), Vec::new());
    for seen in swim.members() {
        match seen.state {
            MemberLiveness::Suspect => suspects.push(seen.record.name.clone()),
            MemberLiveness::Dead => dead.push(seen.record.name.clone()),
            MemberLiveness::Alive | MemberLiveness::Left => {}
        }
    }
    let mut role = if !suspects.is_empty() {
        let about = "It suspects a member, which has a short time to refute that.";
        RoleDescription::new(RoleCategory::Unsettled, "suspicious", about)
    } else if host.has_latest_broadcast {
        RoleDescription::new(RoleCategory::Done, "informed", "It has the latest update.")
    } else {
        RoleDescription::new(
            RoleCategory::Normal,
            "alive",
            "It probes one member in each protocol period.",
        )
    };
    role.fields = program.trace_fields(cluster);
    role.with(&[
        ("living", &swim.live_member_count()),
        ("suspect", &format_names(&suspects)),
        ("dead", &format_names(&dead)),
        ("incarnation", &swim.me().incarnation),
    ])
}

/// Formats a short list as its names, and a long list as its length.
fn format_names(names: &[swim::Name]) -> String {
    if names.len() > NAMES_MAX {
        format!("{} members", names.len())
    } else {
        comma_separated(names)
    }
}

const NAMES_MAX: usize = 6;
