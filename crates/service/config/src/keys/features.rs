//! Keys for optional features and access control.

use super::Disposition::Honoured;
use super::Fallback::Is;
use super::Kind::{Csv, LenientBool, StrictBool, YesNo};
use super::Unit::{Count, Milliseconds};
use super::{Key, Kind, NO_COMPONENT, ignored, ignored_unless, int, keys};

pub(super) const ROWS: &[Key] = keys! {
    Property "4lw.commands.whitelist" Csv, Is("srvr"), Honoured,
        "Four-letter words that are answered, or *; srvr always is, isro in read-only mode";
    Bare "readonlymode.enabled" LenientBool, Is("false"), Honoured,
        "Whether a member without a quorum serves reads; a standalone server only allows isro with it";
    Own "reconfigEnabled" StrictBool, Is("false"), Honoured,
        "Whether reconfig is a known request";
    Property "extendedTypesEnabled" LenientBool, Is("false"), Honoured,
        "Whether nodes with a time to live can be made";
    Property "emulate353TTLNodes" LenientBool, Is("false"), Honoured,
        "Whether TTL owners are read as release 3.5.3 wrote them";
    Bare "znode.container.checkIntervalMs" int(1, Milliseconds), Is("60000"), Honoured,
        "Time between two looks for empty containers";
    Bare "znode.container.maxPerMinute" int(1, Count), Is("10000"), Honoured,
        "Containers deleted in a minute";
    Bare "znode.container.maxNeverUsedIntervalMs" LONG_MILLISECONDS, Is("0"), Honoured,
        "A container that never had a child is deleted after this time; 0 is never";
    Property "enforceQuota" LenientBool, Is("false"), Honoured,
        "Whether hard quotas refuse writes";
    Property "skipACL" YesNo, Is("no"), Honoured, "Whether every access check passes";
    Property "enableEagerACLCheck" LenientBool, Is("false"),
        ignored_unless("false", "the leader checks access"),
        "Learners check access before they forward";
    Own "jvm.pause.monitor" StrictBool, Is("false"), ignored_unless("false", NO_COMPONENT),
        "Watches for pauses of the JVM";
    Own "jvm.pause.info-threshold.ms" LONG_MILLISECONDS, Is("1000"), ignored(NO_COMPONENT),
        "Pause that is logged";
    Own "jvm.pause.warn-threshold.ms" LONG_MILLISECONDS, Is("10000"), ignored(NO_COMPONENT),
        "Pause that is warned of";
    Own "jvm.pause.sleep.time.ms" LONG_MILLISECONDS, Is("500"), ignored(NO_COMPONENT),
        "Sleep of the monitor";
};

const LONG_MILLISECONDS: Kind = Kind::Int { min: 0, max: i64::MAX / 1000, unit: Milliseconds };
