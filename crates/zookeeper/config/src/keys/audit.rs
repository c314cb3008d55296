//! Keys for the audit log.

use super::DefaultValue::{Is, Unset};
use super::KeySupport::Honoured;
use super::ValueType::{LenientBool, Path, Text};
use super::{KeyDefinition, ignored_unless, keys};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Property "audit.enable" LenientBool, Is("false"), Honoured,
        "Enables the audit log of all writes and of server start and stop";
    Property "audit.impl.class" Text, Is(LOGGER),
        ignored_unless(LOGGER, "the audit log always has the fields of ZooKeeper's default class"),
        "Class that writes the audit log";
    Own "quorate.audit.file" Path, Unset, Honoured,
        "Audit log file, which is rotated; if unset, audit lines go to the server's log";
};

const LOGGER: &str = "org.apache.zookeeper.audit.Slf4jAuditLogger";
