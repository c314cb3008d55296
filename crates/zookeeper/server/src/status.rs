//! What the server records about itself: counters, its role, alarms and log lines.

pub(crate) mod alarms;
pub(crate) mod audit;
pub(crate) mod counters;
pub(crate) mod disk_failure;
pub(crate) mod elections;
pub(crate) mod events;
pub(crate) mod limit_log;
pub(crate) mod published;
mod refusals;
pub(crate) mod role_status;
pub(crate) mod usage;
