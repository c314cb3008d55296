//! The engine of a standalone server. The order of writes is simply the order of the server's own
//! log.

use super::{EngineStartParams, MemberEngine, StartEngine};
use crate::recovery::RecoverError;
use broadcast::StandaloneEngine;
use tree::Tree;

/// The configuration of [`StandaloneEngine`], which has no settings.
#[derive(Debug)]
pub(crate) struct StandaloneConfig;

impl StartEngine for StandaloneConfig {
    fn start(&self, startup: EngineStartParams<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
        let EngineStartParams { tree, out, .. } = startup;
        Ok(Box::new(StandaloneEngine::recover(tree.last_zxid(), out)))
    }
}

impl MemberEngine for StandaloneEngine {
    fn replaced(&mut self, tree: &Tree) {
        self.resume_after(tree.last_zxid());
    }
}
