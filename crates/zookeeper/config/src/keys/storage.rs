//! Keys for where and how data is stored.

use super::DefaultValue::{Derived, Is, Required, Unset};
use super::KeySupport::Honoured;
use super::Unit::{Bytes, Count, Kibibytes, Milliseconds};
use super::ValueType::{Choice, Interval, LenientBool, Path, YesNo};
use super::{
    KeyDefinition, TEST_AID, ValueType, ignored, ignored_unless, int_at_least, int_or_off, keys,
};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Own "dataDir" Path, Required, Honoured, "Directory for snapshots, myid and the epoch files";
    Own "dataLogDir" Path, Derived("dataDir"), Honoured, "Directory for transaction logs";
    Own "autopurge.snapRetainCount" int_or_off(Count), Is("3"), Honoured,
        "Snapshots that purging keeps; less than 3 becomes 3";
    Own "autopurge.purgeInterval" Interval, Is("0"), Honoured, "Time between purges; 0 is off";
    Property "snapCount" int_or_off(Count), Is("100000"), Honoured,
        "Transactions between snapshots; less than 2 becomes 2. A snapshot is skipped while \
         another is being written, and afterwards for four times as long as that one took";
    Property "snapSizeLimitInKb" KIB, Is("4194304"), Honoured,
        "Log size between snapshots; 0 or less is off";
    Property "txnLogSizeLimitInKb" KIB, Is("-1"), Honoured,
        "Size at which a new log file is started; 0 or less is off";
    Property "preAllocSize" KIB, Is("65536"), Honoured,
        "Preallocation step of log files; 0 or less is off";
    Property "commitLogCount" int_or_off(Count), Is("500"), Honoured,
        "Committed transactions kept in memory; less than 500 becomes 500";
    Property "forceSync" YesNo, Is("yes"), Honoured,
        "Whether a write waits for fsync; with no, acknowledged data can be lost";
    Either "fsync.warningthresholdms" int_at_least(0, Milliseconds), Is("1000"), Honoured,
        "An fsync that takes longer than this is logged";
    Property "flushDelay" int_or_off(Milliseconds), Is("0"), ignored_unless("0", ONE_SYNC),
        "Longest wait for more writes before an fsync; 0 or less is none";
    Property "maxWriteQueuePollTime" int_at_least(0, Milliseconds), Derived("flushDelay / 3"),
        ignored(ONE_SYNC),
        "Longest wait for the next write while a flush is delayed";
    Property "maxBatchSize" int_or_off(Count), Is("1000"), ignored(ONE_SYNC),
        "Maximum writes per fsync; 0 or less is no limit";
    Property "snapshot.compression.method" Choice(&["", "gz", "snappy"]), Is(""), Honoured,
        "Compression of new snapshots; empty is none";
    Property "snapshot.trust.empty" LenientBool, Is("false"), Honoured,
        "Whether logs without any snapshot are loaded";
    Property "datadir.autocreate" LenientBool, Is("true"), Honoured,
        "Whether missing data directories are created";
    Property "db.autocreate" LenientBool, Is("true"), Honoured,
        "Whether an empty data directory counts as a new, empty database";
    Property "digest.enabled" LenientBool, Is("true"), Honoured,
        "Whether the digest of the tree is computed and stored";
    Property "closeSessionTxn.enabled" LenientBool, Is("true"), Honoured,
        "Whether a closeSession transaction lists the ephemeral nodes that it deletes";
    Property "serializeLastProcessedZxid.enabled" LenientBool, Is("true"), Honoured,
        "Whether snapshots carry their last zxid";
    Property "test.allowDiscontinuousProposals" LenientBool, Is("false"),
        ignored_unless("false", TEST_AID), "Allows gaps between proposals";
    Property "testingonly.initialZxid" ValueType::Text, Unset, ignored(TEST_AID),
        "First zxid of an empty database";
    Bare "jute.maxbuffer" int_at_least(1, Bytes), Is("1048575"), Honoured,
        "Maximum request size; must be the same on servers and clients";
    Property "jute.maxbuffer.extrasize" int_or_off(Bytes), Derived("jute.maxbuffer"), Honoured,
        "How much larger than a request a stored record may be; less than 1024 becomes 1024";
};

const ONE_SYNC: &str = "writes that arrive while the disk is busy share one fsync, without a delay";
const KIB: ValueType =
    ValueType::Int { min: i64::MIN / 1024, max: i64::MAX / 1024, unit: Kibibytes };
