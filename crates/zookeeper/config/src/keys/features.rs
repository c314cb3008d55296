//! Keys for optional features and access control.

use super::DefaultValue::Is;
use super::KeySupport::Honoured;
use super::Unit::{Count, Milliseconds};
use super::ValueType::{Csv, LenientBool, StrictBool, YesNo};
use super::{KeyDefinition, NO_COMPONENT, ValueType, ignored, ignored_unless, int_at_least, keys};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Property "4lw.commands.whitelist" Csv, Is("srvr,qsts"), Honoured,
        "Four-letter words to enable, or *; srvr is always enabled, and isro in read-only mode";
    Bare "readonlymode.enabled" LenientBool, Is("false"), Honoured,
        "Whether a member without a quorum serves reads; on a standalone server it only enables \
         isro";
    Own "reconfigEnabled" StrictBool, Is("false"), Honoured,
        "Enables the reconfig request";
    Property "extendedTypesEnabled" LenientBool, Is("false"), Honoured,
        "Enables TTL nodes";
    Property "emulate353TTLNodes" LenientBool, Is("false"), Honoured,
        "Whether TTL owners are read as release 3.5.3 wrote them";
    Bare "znode.container.checkIntervalMs" int_at_least(1, Milliseconds), Is("60000"), Honoured,
        "Time between checks for empty containers";
    Bare "znode.container.maxPerMinute" int_at_least(1, Count), Is("10000"), Honoured,
        "Maximum containers deleted per minute";
    Bare "znode.container.maxNeverUsedIntervalMs" LONG_MILLISECONDS, Is("0"), Honoured,
        "A container that never had a child is deleted after this time; 0 is never";
    Property "enforceQuota" LenientBool, Is("false"), Honoured,
        "Whether hard quotas refuse writes";
    Property "skipACL" YesNo, Is("no"), Honoured, "Skips all ACL checks";
    Property "enableEagerACLCheck" LenientBool, Is("false"),
        ignored_unless("false", "the leader checks ACLs"),
        "Learners check ACLs before forwarding a request";
    Own "jvm.pause.monitor" StrictBool, Is("false"), ignored_unless("false", NO_COMPONENT),
        "Monitors JVM pauses";
    Own "jvm.pause.info-threshold.ms" LONG_MILLISECONDS, Is("1000"), ignored(NO_COMPONENT),
        "Pause length that is logged";
    Own "jvm.pause.warn-threshold.ms" LONG_MILLISECONDS, Is("10000"), ignored(NO_COMPONENT),
        "Pause length that is logged as a warning";
    Own "jvm.pause.sleep.time.ms" LONG_MILLISECONDS, Is("500"), ignored(NO_COMPONENT),
        "Sleep time of the pause monitor";
};

const LONG_MILLISECONDS: ValueType =
    ValueType::Int { min: 0, max: i64::MAX / 1000, unit: Milliseconds };
