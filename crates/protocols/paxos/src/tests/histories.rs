//! Logs that begin with an imported state: which are compatible, and which must be kept apart.

use super::harness::{Setup, members};
use crate::{HISTORY, ROUND};
use sim_kit::cluster::scenarios::ImportScenario;

fn import() -> ImportScenario<Setup> {
    ImportScenario {
        configuration: crate::imported_state_base(members(&[1, 2, 3], &[])),
        registers: [ROUND, HISTORY],
        history: 1 << 61 | 7,
        period_of: |paxos| paxos.status().promised.round,
        history_of: |paxos| paxos.core.history_id(),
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
fn an_empty_member_adopts_the_history_of_its_leaders_snapshot() {
    import().empty_member_adopts_history();
}
