//! The engine of a standalone server. The order of writes is simply the order of the server's own
//! log.

use super::{Beginning, MemberEngine, StartEngine};
use crate::recovery::RecoverError;
use broadcast::Solo;
use tree::Tree;

/// The configuration of [`Solo`], which has no settings.
#[derive(Debug)]
pub(crate) struct SoloConfig;

impl StartEngine for SoloConfig {
    fn start(&self, beginning: Beginning<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
        let Beginning { tree, out, .. } = beginning;
        Ok(Box::new(Solo::recover(tree.last_zxid(), out)))
    }
}

impl MemberEngine for Solo {
    fn replaced(&mut self, tree: &Tree) {
        self.go_on_after(tree.last_zxid());
    }
}
