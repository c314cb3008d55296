//! Work on the data directory, and checks that run beside the member.

pub(crate) mod backup;
pub(crate) mod bootstrap;
pub(crate) mod capacity;
pub(crate) mod data_size;
pub(crate) mod disk_probe;
pub(crate) mod disk_space;
pub(crate) mod export;
pub(crate) mod memory_alarm;
pub(crate) mod migration;
pub(crate) mod monitors;
pub(crate) mod offline_restore;
pub(crate) mod oracle;
pub(crate) mod purge;
pub(crate) mod reload;
pub(crate) mod restore;
pub(crate) mod startup_recovery;
pub(crate) mod watchdog;
