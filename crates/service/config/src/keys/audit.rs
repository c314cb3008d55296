//! Keys for the audit log.

use super::Disposition::Honoured;
use super::Fallback::{Is, Unset};
use super::Kind::{LenientBool, Path, Text};
use super::{Key, ignored_unless, keys};

pub(super) const ROWS: &[Key] = keys! {
    Property "audit.enable" LenientBool, Is("false"), Honoured,
        "Whether there is an audit log, of all writes and of the server's start and stop";
    Property "audit.impl.class" Text, Is(LOGGER),
        ignored_unless(LOGGER, "there is one form of the audit log, that of ZooKeeper's own class"),
        "Class that writes the audit log";
    Own "quorate.audit.file" Path, Unset, Honoured,
        "File of the audit log, which is rotated; without it the lines are in the server's log";
};

const LOGGER: &str = "org.apache.zookeeper.audit.Slf4jAuditLogger";
