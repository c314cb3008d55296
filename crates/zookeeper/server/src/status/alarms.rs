//! Alarms: conditions that need an operator's attention, and that clear when their cause is gone.
//!
//! The log, the metrics, `qsts` and `/readyz` show the same alarms. An alarm is logged once when it
//! is raised and once when it clears, however often its message changes in between.

use crate::process::sync::lock;
use metrics::AlarmGauges;
use std::sync::Mutex;
use std::time::Duration;

/// The kinds of alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AlarmKind {
    /// The tree is near its share of the memory budget.
    Memory,
    /// The data directory or the log directory will soon be full.
    DiskSpace,
    /// A write to the disk has failed, so the server accepts no writes.
    DiskFailure,
    /// The disk lags behind those of a quorum, or hangs.
    DiskSlow,
}

impl AlarmKind {
    const ALL: [AlarmKind; 4] =
        [AlarmKind::Memory, AlarmKind::DiskSpace, AlarmKind::DiskFailure, AlarmKind::DiskSlow];

    fn name(self) -> &'static str {
        match self {
            AlarmKind::Memory => "memory",
            AlarmKind::DiskSpace => "disk_space",
            AlarmKind::DiskFailure => member_status::Alarm::DISK_FAILURE,
            AlarmKind::DiskSlow => member_status::Alarm::DISK_SLOW,
        }
    }
}

/// The message of each raised alarm. The lock is held only briefly.
#[derive(Debug, Default)]
pub(crate) struct ActiveAlarms(Mutex<[Option<String>; AlarmKind::ALL.len()]>);

impl ActiveAlarms {
    /// Raises an alarm or updates its message; `None` clears it.
    pub(crate) fn set(&self, alarm: AlarmKind, message: Option<String>) {
        let before = std::mem::replace(&mut lock(&self.0)[alarm as usize], message.clone());
        let name = alarm.name();
        match (before, message, alarm) {
            (None, Some(message), AlarmKind::DiskSpace | AlarmKind::DiskSlow) => {
                tracing::warn!(alarm = name, "alarm raised: {message}");
            }
            (None, Some(message), AlarmKind::Memory | AlarmKind::DiskFailure) => {
                tracing::error!(alarm = name, "alarm raised: {message}");
            }
            (Some(_), None, _) => tracing::info!(alarm = name, "alarm cleared"),
            (None, None, _) | (Some(_), Some(_), _) => {}
        }
    }

    /// The message of an alarm; `None` unless it is raised.
    pub(crate) fn message(&self, alarm: AlarmKind) -> Option<String> {
        lock(&self.0)[alarm as usize].clone()
    }

    /// The alarms that are raised.
    pub(crate) fn raised(&self) -> Vec<member_status::Alarm> {
        let raised = |alarm: AlarmKind| {
            let message = self.message(alarm)?;
            Some(member_status::Alarm { name: alarm.name().to_owned(), message })
        };
        AlarmKind::ALL.into_iter().filter_map(raised).collect()
    }

    pub(crate) fn gauges(&self) -> AlarmGauges {
        let [memory, disk_space, disk_failure, disk_slow] =
            lock(&self.0).each_ref().map(Option::is_some);
        AlarmGauges { memory, disk_space, disk_failure, disk_slow }
    }
}

/// How often the alarms are evaluated.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{ActiveAlarms, AlarmKind};
    use metrics::AlarmGauges;

    #[test]
    fn each_alarm_shows_its_latest_message_until_it_clears() {
        let alarms = ActiveAlarms::default();
        let shown = || Vec::from_iter(alarms.raised().iter().map(ToString::to_string));
        alarms.set(AlarmKind::DiskSpace, Some("2 MiB free".to_owned()));
        alarms.set(AlarmKind::Memory, Some("full".to_owned()));
        alarms.set(AlarmKind::DiskSpace, Some("1 MiB free".to_owned()));
        assert_eq!(shown(), ["alarm memory: full", "alarm disk_space: 1 MiB free"]);
        alarms.set(AlarmKind::Memory, None);
        assert_eq!(shown(), ["alarm disk_space: 1 MiB free"]);
        assert_eq!(alarms.gauges(), AlarmGauges { disk_space: true, ..AlarmGauges::default() });
    }
}
