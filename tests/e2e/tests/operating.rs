//! Operating procedures: administration, backups, reconfiguration and upgrades.

pub(crate) mod admin;
mod audit;
mod backups;
mod failover;
mod full_disk;
mod fuzzy_snapshots;
mod long_log;
mod migrations;
mod replacements;
mod restores;
mod runbook;
mod slow_disk;
mod stalls;
mod status;
mod survivors;
mod top;
mod totem;
mod validation;
mod volumes;
mod zab;
