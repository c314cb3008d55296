//! Moves keys, sessions and locks from Consul, so that they have one home at any time.
//!
//! Until the import, the ensemble serves no key. Agents pass such requests to Consul if a bridge
//! does that for them (`proxy`), and refuse them otherwise. The `export` reads Consul only once it
//! can no longer commit, and the `import` then opens the ensemble.

mod export;
mod external;
mod import;
mod keys;
mod lost_quorum;
mod proxy;
mod single_server;
mod trial_import;

pub use export::{ConsulExport, ExportOptions, export_consul};
pub(crate) use import::ASSUME_STOPPED_PARAMETER;
pub use import::{ConsulImportReport, ConsulStopCheck, import_consul};
pub(crate) use proxy::{ConsulKeyProxy, ConsulStatus, ask_bridges_about_consul, forward_to_consul};
