//! Tests which data a member keeps when a state transfer replaces it.

use super::full_disk::{connect, leave_first_member_behind, members, start};
use crate::Server;
use storage::Disk;
use storage::simulated::SimulatedDisk;

#[test]
fn only_a_member_with_data_keeps_a_copy_before_a_state_transfer() {
    for engine in ["raft", "paxos", "totem"] {
        let (configs, disks) = (members(engine), [(); 3].map(|()| SimulatedDisk::default()));
        let copy = configs[0].storage.data_dir.join("quorate.replaced");
        let mut others = [1, 2].map(|n| start(&disks[n], &configs[n]));
        for has_data in [false, true] {
            others = leave_first_member_behind(others, &disks, &configs);
            let first = start(&disks[0], &configs[0]);
            drop(connect(&first));
            first.stop();
            assert_eq!(disks[0].exists(&copy).unwrap(), has_data, "{engine}");
        }
        others.into_iter().for_each(Server::stop);
    }
}
