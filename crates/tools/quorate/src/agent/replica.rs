//! Lets an agent read the member in its own process.

use agent::{MemberReplica, ReplicaUnavailable};
use member_status::MemberProgress;
use quorate_client::{Bytes, Stat};
use server::ServerHandle;

pub(super) struct InProcessReplica(pub(super) ServerHandle);

impl MemberReplica for InProcessReplica {
    fn read(&self, path: &str) -> Result<Option<(Bytes, Stat)>, ReplicaUnavailable> {
        let found = self.0.read_committed_tree(|tree| {
            let znode = tree.find(path)?;
            Some((Bytes::copy_from_slice(tree.data(znode).unwrap_or_default()), tree.stat(znode)))
        });
        found.ok_or(ReplicaUnavailable)
    }

    fn stat(&self, path: &str) -> Result<Option<Stat>, ReplicaUnavailable> {
        let found = self.0.read_committed_tree(|tree| Some(tree.stat(tree.find(path)?)));
        found.ok_or(ReplicaUnavailable)
    }

    fn children(&self, path: &str) -> Result<Vec<String>, ReplicaUnavailable> {
        let names = self.0.read_committed_tree(|tree| match tree.find(path) {
            Some(znode) => tree.children(znode).map(str::to_owned).collect(),
            None => Vec::new(),
        });
        names.ok_or(ReplicaUnavailable)
    }

    fn progress(&self) -> Option<MemberProgress> {
        self.0.progress()
    }

    fn metrics(&self) -> Option<metrics::Metrics> {
        Some(self.0.server_view()?.metrics_snapshot().view().metrics.clone())
    }
}

impl std::fmt::Debug for InProcessReplica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InProcessReplica")
    }
}
