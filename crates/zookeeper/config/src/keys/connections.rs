//! Keys for client connections, sessions and throttling.

use super::DefaultValue::{Derived, Is, Unset};
use super::KeySupport::Honoured;
use super::Unit::{Bytes, Count, Milliseconds, Seconds};
use super::ValueType::{Address, Int, LenientBool, Ratio, Text};
use super::{
    KeyDefinition, NO_COMPONENT, PORT, SIZE, ignored, ignored_unless, int_at_least, int_or_off,
    keys,
};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Own "clientPort" PORT, Unset, Honoured, "Port for clients; 0 is any free port";
    Own "clientPortAddress" Address, Is("0.0.0.0"), Honoured,
        "Address on which clients are served; needs clientPort";
    Own "clientPortListenBacklog" int_or_off(Count), Is("-1"), Honoured,
        "Listen backlog; less than 1 means 1024";
    Own "tickTime" int_at_least(1, Milliseconds), Is("3000"), Honoured, "Base unit of time";
    Own "minSessionTimeout" int_at_least(-1, Milliseconds), Derived("2 x tickTime"), Honoured,
        "Shortest session timeout that is granted; -1 is the default";
    Own "maxSessionTimeout" int_at_least(-1, Milliseconds), Derived("20 x tickTime"), Honoured,
        "Longest session timeout that is granted; -1 is the default";
    Own "maxClientCnxns" int_or_off(Count), Is("60"), Honoured,
        "Maximum connections per client address; 0 or less is no limit";
    Property "maxCnxns" int_or_off(Count), Is("0"), Honoured,
        "Maximum connections in total; 0 is no limit";
    Property "nio.sessionlessCnxnTimeout" int_at_least(1, Milliseconds), Is("10000"), Honoured,
        "A connection without a session is closed after this time";
    Property "clientTcpKeepAlive" LenientBool, Is("false"), Honoured,
        "Whether TCP keepalive is on for clients";
    Property "serverCnxnFactory" Text, Is("org.apache.zookeeper.server.NIOServerCnxnFactory"),
        ignored_unless("org.apache.zookeeper.server.NIOServerCnxnFactory", OWN_NETWORK),
        "Class of the network layer";
    Property "nio.numSelectorThreads" int_at_least(0, Count), Unset, ignored(NO_COMPONENT), "Selector threads";
    Property "nio.numWorkerThreads" int_at_least(0, Count), Unset, ignored(NO_COMPONENT), "Worker threads";
    Property "nio.directBufferBytes" int_at_least(0, Bytes), Is("65536"), ignored(NO_COMPONENT),
        "Size of each thread's direct buffer";
    Property "nio.shutdownTimeout" int_at_least(0, Milliseconds), Is("5000"), ignored(NO_COMPONENT),
        "Shutdown timeout of the network threads";
    Property "netty.advancedFlowControl.enabled" LenientBool, Is("false"),
        ignored_unless("false", NO_COMPONENT), "Flow control of the Netty layer";
    Property "maxResponseCacheSize" int_or_off(Count), Is("400"), ignored(NO_COMPONENT),
        "Cached replies of getData";
    Property "maxGetChildrenResponseCacheSize" int_or_off(Count), Is("400"), ignored(NO_COMPONENT),
        "Cached replies of getChildren";
    Property "intBufferStartingSizeBytes" int_at_least(32, Bytes), Is("1024"), ignored(NO_COMPONENT),
        "Initial size of a reply buffer";
    Property "watchManagerName" Text, Is("org.apache.zookeeper.server.watch.WatchManager"),
        ignored(NO_COMPONENT), "Class that manages watches";
    Property "watcherCleanThreshold" int_or_off(Count), Is("1000"), ignored(NO_COMPONENT),
        "Number of dead watchers that triggers a cleanup";
    Property "watcherCleanIntervalInSeconds" int_or_off(Seconds), Is("600"), ignored(NO_COMPONENT),
        "Time between watcher cleanups";
    Property "watcherCleanThreadsNum" int_or_off(Count), Is("2"), ignored(NO_COMPONENT),
        "Watcher cleanup threads";
    Property "maxInProcessingDeadWatchers" int_or_off(Count), Is("-1"), ignored(NO_COMPONENT),
        "Maximum dead watchers being cleaned up at once";
    Property "bitHashCacheSize" int_or_off(Count), Is("10"), ignored(NO_COMPONENT),
        "Cache of the optimized watch manager";
};

pub(super) const LIMITS: &[KeyDefinition] = keys! {
    Own "quorate.maxWatchBytes" SIZE, Derived("what the tree leaves of the memory pool"), Honoured,
        "Memory for all watches; beyond it the connection with the most is closed";
    Own "quorate.maxWatchBytesPerSession" SIZE, Derived("7/8 of the most that watches can get, or half of a configured quorate.maxWatchBytes"), Honoured,
        "Memory for the watches of one session; further watches are refused";
    Own "quorate.maxBufferBytes" SIZE, Derived("half of the free memory pool, at least 8 x jute.maxbuffer"),
        Honoured, "Memory for the buffers of all connections; beyond it large replies wait, and clients that do not read are disconnected";
    Own "quorate.maxUnreadBytes" SIZE, Derived("quorate.maxReplyBytes + 8m, at least 64m"), Honoured,
        "Replies and events that one client has not read; beyond it the connection is closed";
    Own "quorate.maxReplyBytes" SIZE, Derived("7.5 % of the memory budget, or 3/4 of a configured quorate.maxBufferBytes; at most 128m"), Honoured,
        "Largest reply to getChildren, getEphemerals or multiRead; values above 1g mean 1g";
    Own "quorate.maxInFlightBytes" SIZE, Derived("2.5 % of the memory budget, or 1/4 of a configured quorate.maxBufferBytes; at most 16m"), Honoured,
        "Size of this server's unanswered writes at which large requests wait; one connection gets a quarter";
    Own "quorate.maxIdentities" int_at_least(1, Count), Is("1024"), Honoured,
        "Identities of one connection, including its address";
    Own "quorate.maxIdentityBytes" Int { min: 1024, max: 49_152, unit: Bytes }, Is("32768"), Honoured,
        "Encoded size of the identities of one connection";
    Own "quorate.maxAbandonedSessions" int_at_least(1, Count), Is("50000"), Honoured,
        "Sessions that one address has left without closing them, until they time out; beyond it the address gets no new session";
};

pub(super) const THROTTLING: &[KeyDefinition] = keys! {
    Property "globalOutstandingLimit" int_at_least(1, Count), Is("1000"), Honoured,
        "Outstanding requests at which the server stops reading from connections";
    Property "request_throttle_max_requests" int_or_off(Count), Is("0"), Honoured,
        "Outstanding requests at which new ones must wait; 0 is off";
    Property "request_throttle_stall_time" int_at_least(1, Milliseconds), Is("100"), Honoured,
        "Polling interval while requests are throttled";
    Property "request_throttle_drop_stale" LenientBool, Is("true"), Honoured,
        "Whether stale requests are dropped";
    Property "request_stale_connection_check" LenientBool, Is("true"), Honoured,
        "Whether a request is stale once its connection has closed";
    Property "request_stale_latency_check" LenientBool, Is("false"), ignored_unless("false", UNKNOWN_AGE_REASON),
        "Whether a request is stale once it is older than the session timeout";
    Property "request_throttler.shutdownTimeout" int_or_off(Milliseconds), Is("10000"),
        ignored(NO_COMPONENT), "Shutdown timeout of the throttler";
    Property "throttled_op_wait_time" int_or_off(Milliseconds), Is("0"), Honoured,
        "A request that waits longer than this is rejected as throttled; 0 is off";
    Property "largeRequestMaxBytes" int_at_least(1, Bytes), Is("104857600"), Honoured,
        "Maximum total size of the large requests in progress";
    Property "largeRequestThreshold" int_or_off(Bytes), Is("-1"), Honoured,
        "Size at which a request counts as large; 0 or less is off";
    Property "connection_throttle_tokens" int_or_off(Count), Is("0"), Honoured,
        "Size of the token bucket for connection throttling; 0 is off";
    Property "connection_throttle_fill_time" int_at_least(1, Milliseconds), Is("1"), Honoured,
        "Time between refills of the bucket";
    Property "connection_throttle_fill_count" int_at_least(0, Count), Is("1"), Honoured,
        "Tokens added per refill";
    Property "connection_throttle_freeze_time" int_or_off(Milliseconds), Is("-1"), Honoured,
        "Time between adjustments of the drop probability; less than 0 disables random drops";
    Property "connection_throttle_drop_increase" Ratio, Is("0.02"), Honoured,
        "Step by which the drop probability grows";
    Property "connection_throttle_drop_decrease" Ratio, Is("0.002"), Honoured,
        "Step by which the drop probability falls";
    Property "connection_throttle_decrease_ratio" Ratio, Is("0"), Honoured,
        "The drop probability falls while at most this share of the bucket is used";
    Property "connection_throttle_weight_enabled" LenientBool, Is("false"), Honoured,
        "Whether sessions cost different numbers of tokens";
    Property "connection_throttle_global_session_weight" int_at_least(1, Count), Is("3"), Honoured,
        "Token cost of a new global session";
    Property "connection_throttle_renew_session_weight" int_at_least(1, Count), Is("2"), Honoured,
        "Token cost of a renewed session";
    Property "connection_throttle_local_session_weight" int_at_least(1, Count), Is("1"), Honoured,
        "Token cost of a local session";
};

const UNKNOWN_AGE_REASON: &str =
    "requests wait unread in their sockets, where their age is not known";
const OWN_NETWORK: &str = "Quorate has its own network layer";
