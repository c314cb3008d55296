//! Logs that begin with an imported state: which are compatible, and which must be kept apart.

use super::harness::{Cluster, Setup, members};
use crate::{HISTORY, TERM};
use replication::HandshakeGreeting;
use sim_kit::cluster::scenarios::{IMPORTED_ZXID, ImportScenario};

fn import() -> ImportScenario<Setup> {
    let mut configuration = Vec::new();
    members(&[1, 2, 3], &[]).encode(&mut configuration);
    ImportScenario {
        configuration: configuration.into(),
        registers: [TERM, HISTORY],
        history: 1 << 63 | 7,
        period_of: |raft| raft.status().term,
        history_of: |raft| raft.core.history_id(),
    }
}

#[test]
fn the_order_continues_after_an_imported_state() {
    import().order_continues();
}

#[test]
fn members_that_began_with_other_states_do_not_count_each_other() {
    import().other_histories_do_not_count();
}

#[test]
fn an_empty_start_is_incompatible_with_an_imported_history() {
    let mut cluster = import().start_cluster(Some((IMPORTED_ZXID, import().history)));
    let link = cluster.dial_without_greeting(9, 1);
    let greeting = HandshakeGreeting { history: 1, ..Cluster::greeting(9, Some(1)) };
    cluster.send_bytes(9, link, Cluster::handshake(greeting));
    assert_eq!(cluster.take_received(9, link), None, "the connection is closed");
}

#[test]
fn an_empty_member_adopts_the_history_of_its_leaders_snapshot() {
    import().empty_member_adopts_history();
}
