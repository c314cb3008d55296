//! A client that creates znodes during a procedure, and checks every acknowledged one afterwards.

use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::{create_znode, wait_until};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// Writes through each member in turn, until it is dropped.
pub(super) struct CheckedWriter {
    acknowledged: Arc<Mutex<Vec<String>>>,
}

impl CheckedWriter {
    pub(super) fn start(ensemble: &Ensemble) -> CheckedWriter {
        CheckedWriter::on(ensemble.addresses())
    }

    /// Also tries the members that start later.
    pub(super) fn on_all_hosts(ensemble: &Ensemble) -> CheckedWriter {
        CheckedWriter::on((0..ensemble.size()).map(|n| ensemble.address(n)).collect())
    }

    fn on(addresses: Vec<std::net::SocketAddr>) -> CheckedWriter {
        let acknowledged = Arc::<Mutex<Vec<String>>>::default();
        let list = Arc::downgrade(&acknowledged);
        thread::spawn(move || {
            for (number, address) in addresses.iter().cycle().enumerate() {
                let path = format!("/w{number}");
                let is_acknowledged = create_znode(*address, &path).is_ok();
                let Some(list) = list.upgrade() else { return };
                list.lock().expect("no panic").extend(is_acknowledged.then_some(path));
                thread::sleep(PAUSE);
            }
        });
        CheckedWriter { acknowledged }
    }

    fn acknowledged(&self) -> Vec<String> {
        self.acknowledged.lock().expect("no panic").clone()
    }

    /// Waits for a write that began after this call.
    pub(super) fn wait_for_write(&self, when: &str) -> Result<()> {
        let before = self.acknowledged().len();
        let what = format!("a write is acknowledged {when}");
        wait_until(&what, || Ok(self.acknowledged().len() > before + 1))
    }

    /// Checks that every running member has every acknowledged write.
    pub(super) fn check(&self, ensemble: &Ensemble) -> Result<()> {
        let acknowledged = self.acknowledged();
        for n in ensemble.running_members() {
            let paths = BTreeSet::from_iter(ensemble.wait_for_znode_paths(n)?);
            let lost: Vec<_> = acknowledged.iter().filter(|path| !paths.contains(*path)).collect();
            ensure!(lost.is_empty(), "member {} lacks {lost:?}", n + 1);
        }
        Ok(())
    }
}

/// Limits the load on the machine.
const PAUSE: Duration = Duration::from_millis(20);
