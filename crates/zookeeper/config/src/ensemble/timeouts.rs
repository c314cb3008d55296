//! Timeouts for elections, connections and synchronization.

use std::sync::Arc;
use std::time::Duration;

use crate::assemble::{check_min_below_max, report_missing_key};
use crate::model::EnsembleTimeouts;
use crate::settings::ResolvedSettings;

pub(super) fn read_timeouts(
    settings: &mut ResolvedSettings,
    file: Option<&Arc<str>>,
) -> EnsembleTimeouts {
    let init_ticks = read_required_ticks(settings, file, "initLimit", INIT_TICKS_DEFAULT);
    let sync_ticks = read_required_ticks(settings, file, "syncLimit", SYNC_TICKS_DEFAULT);
    let opening = settings.int_if_set("quorumCnxnTimeoutMs").and_then(|ms| u64::try_from(ms).ok());
    let opening = opening.filter(|ms| *ms > 0).map(Duration::from_millis);
    let [min, max] = [NOTIFY_MIN, NOTIFY_MAX].map(|name| (name, settings.int(name)));
    check_min_below_max(settings, min, max, settings.setting(NOTIFY_MAX).is_some());
    EnsembleTimeouts {
        init_ticks,
        sync_ticks,
        epoch_wait_after_revote: u64::try_from(settings.int("leader.maxTimeToWaitForEpoch"))
            .ok()
            .map(Duration::from_millis),
        learner_connect_retry: settings.millis("leaderConnectDelayDuringRetryMs"),
        election_connect: settings.millis("cnxTimeout"),
        election_handshake: opening.unwrap_or(settings.millis("tickTime") * sync_ticks),
        notify_min: settings.millis(NOTIFY_MIN),
        notify_max: settings.millis(NOTIFY_MAX),
    }
}

/// Reads a timeout, given in ticks, that an ensemble's configuration file must set.
fn read_required_ticks(
    settings: &mut ResolvedSettings,
    file: Option<&Arc<str>>,
    name: &'static str,
    default: u32,
) -> u32 {
    let allowed = format!("a number of ticks, such as {name}={default}");
    match settings.int_if_set(name).map(u32::try_from) {
        Some(Ok(ticks)) if ticks > 0 => return ticks,
        Some(_) => settings.reject_key(name, "must be greater than 0 in an ensemble", &allowed),
        None => {
            if let Some(file) = file
                && !settings.is_mentioned(name)
            {
                report_missing_key(settings, file, name, allowed);
            }
        }
    }
    default
}

const NOTIFY_MIN: &str = "fastleader.minNotificationInterval";
const NOTIFY_MAX: &str = "fastleader.maxNotificationInterval";
/// `initLimit` if there is no file.
const INIT_TICKS_DEFAULT: u32 = 10;
/// `syncLimit` if there is no file.
const SYNC_TICKS_DEFAULT: u32 = 5;
