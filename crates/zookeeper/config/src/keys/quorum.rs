//! Keys that define and tune ensembles.
//!
//! A key that would change how quorums are formed or how members communicate is refused if Quorate
//! lacks the feature. A standalone server ignores the keys that only tune an ensemble, and does not
//! warn about them.

use super::DefaultValue::{Derived, Is, Unset};
use super::KeySupport::{Honoured, Inert};
use super::Unit::{Bytes, Count, Milliseconds, Ticks};
use super::ValueType::{Choice, Decimal, LenientBool, Member, Path, StrictBool, Text, YesNo};
use broadcast::{BootstrapPolicy, EngineKind};

use super::{
    INT_MAX, KeyDefinition, NO_COMPONENT, ValueType, ignored, ignored_unless, int_at_least,
    int_or_off, keys,
};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Own "server.*" Member, Unset, Honoured,
        "A server of the ensemble; a single one runs standalone";
    Own "group.*" Text, Unset, Honoured, "Servers in a group of a hierarchical quorum";
    Own "weight.*" Text, Unset, Honoured, "Voting weight of a server in its group";
    Own "dynamicConfigFile" Path, Unset, Honoured,
        "File that lists the servers; its name ends in the version";
    Own "standaloneEnabled" StrictBool, Is("true"), Honoured,
        "Whether a single server runs standalone, without a quorum";
    Own "engine" Choice(&EngineKind::NAMES), Is(EngineKind::NAMES[0]), Honoured,
        "Replication protocol: ZooKeeper's ZAB, or Raft, Paxos or Totem among Quorate servers; an \
         extension";
    Own "quorate.bootstrap" Choice(&BootstrapPolicy::NAMES), Is(BootstrapPolicy::NAMES[0]), Honoured,
        "When empty members found a new ensemble: with all voters, with a quorum of them, \
         or never without `quorate init`; an extension";
    Own "quorate.cluster" Text, Is("quorate"), Honoured,
        "Cluster name; except with ZAB, members and data of another cluster are refused; an \
         extension";
    Own "quorate.hostsFile" Text, Unset, Honoured,
        "File with a line `HOST IP:PORT` for each member, which replaces DNS and the port in the \
         server line; not for ZAB or UDP; an extension";
    Own "quorate.memberCertificateName" Text, Unset, Honoured,
        "With TLS between members: a DNS name that every member's certificate must have; an \
         extension";
    Own "quorate.join" StrictBool, Is("false"), Honoured,
        "Not with ZAB: this server stays out of the ensemble until reconfig adds it; an extension";
    Own "quorate.leaseDriftPercent" int_at_least(0, Count), Unset, Honoured,
        "Raft and Paxos: enables linearizable reads by leader lease, assuming at most this clock \
         drift; an extension";
    Own "quorate.paxos.writeQuorum" int_at_least(1, Count), Derived("a majority"), Honoured,
        "Paxos: number of voters that must accept a write; a new leader needs all voters minus \
         this number, plus one; an extension";
    Own "quorate.paxos.priority" int_at_least(0, Count), Is("0"), Honoured,
        "Paxos: the voter with the highest priority leads; an extension";
    Own "quorate.totem.transport" Choice(&["tcp", "udp"]), Is("tcp"), Honoured,
        "Totem: transport for the token and the packets, on the quorum port; an extension";
    Own "quorate.totem.group" Text, Unset, Honoured,
        "Totem over UDP: multicast or broadcast address and port for packets; an extension";
    Own "quorate.totem.interface" Text, Unset, Honoured,
        "Totem with multicast: network interface, if not the one that routing selects; an \
         extension";
    Own "quorate.totem.keyFile" Path, Unset, Honoured,
        "Totem over UDP: file with the shared keys that encrypt datagrams; an extension";
    Own "peerType" Choice(&["participant", "observer"]), Is("participant"),
        Inert("the server's own server.N line decides; a mismatch causes a warning"),
        "Whether this server votes";
    Own "electionAlg" ValueType::Int { min: 3, max: 3, unit: Count }, Is("3"),
        Inert("there is only one algorithm"), "Election algorithm";
    Own "observerMasterPort" super::PORT, Is("0"), Honoured,
        "Port on which a follower serves observers, and to which observers connect; 0 is none";
    Own "oraclePath" Path, Unset, Honoured,
        "File that starts with 1 while this server of a pair may continue without the other";
    OwnOrProperty "multiAddress.enabled" StrictBool, Is("false"), Honoured,
        "Allows multiple addresses per server; must be the same on all servers";
};

pub(super) const TUNING: &[KeyDefinition] = keys! {
    Own "initLimit" int_at_least(0, Ticks), Derived("none in an ensemble's file; 10 without a file"),
        Honoured, "Timeout for connecting to and synchronizing with a leader";
    Own "syncLimit" int_at_least(0, Ticks), Derived("none in an ensemble's file; 5 without a file"),
        Honoured, "Heartbeat timeout between a leader and its followers";
    Own "connectToLearnerMasterLimit" int_at_least(0, Ticks), Derived("initLimit"),
        Inert(
            "a refused connection to the leader is retried for a second, then a new election starts"
        ),
        "Timeout for connecting to a leader; 0 is the default";
    Own "localSessionsEnabled" StrictBool, Is("false"), Honoured,
        "New sessions are local: only their server knows them";
    Own "localSessionsUpgradingEnabled" StrictBool, Is("false"), Honoured,
        "Local sessions become global when they create an ephemeral node; otherwise they cannot \
         create one";
    Own "quorate.reads" Choice(&["local", "linearizable"]), Is("local"), Honoured,
        "Read consistency: the connected server's state, or all acknowledged writes; an extension";
    Own "syncEnabled" StrictBool, Is("true"), Honoured,
        "Whether an observer stores its state on disk instead of fetching it at each start; ZAB \
         only";
    Property "observer.syncEnabled" LenientBool, Derived("syncEnabled"), Honoured,
        "Overrides syncEnabled";
    Own "quorumListenOnAllIPs" StrictBool, Is("false"), Honoured,
        "Listens for peers on all addresses";
    OwnOrProperty "multiAddress.reachabilityCheckEnabled" StrictBool, Is("true"),
        ignored(NO_REACHABILITY_CHECK), "Checks which addresses of a server are reachable";
    OwnOrProperty "multiAddress.reachabilityCheckTimeoutMs" int_at_least(0, Milliseconds), Is("1000"),
        ignored(NO_REACHABILITY_CHECK), "Timeout of the reachability check";
    Own "quorum.cnxn.threads.size" int_or_off(Count), Is("20"), ignored(NO_COMPONENT),
        "Threads for connections between servers";
    Property "tcpKeepAlive" LenientBool, Is("false"), Honoured, "TCP keepalive between servers";
    Property "cnxTimeout" int_at_least(1, Milliseconds), Is("5000"), Honoured,
        "Connect timeout for election connections";
    Property "quorumCnxnTimeoutMs" int_or_off(Milliseconds), Derived("tickTime x syncLimit"), Honoured,
        "Handshake timeout for election connections; 0 or less is the default";
    Property "electionPortBindRetry" int_or_off(Count), Is("3"),
        ignored_unless("0", "binding the election port is retried until it succeeds"),
        "Attempts to bind the election port; 0 is unlimited";
    Property "fastleader.minNotificationInterval" int_at_least(1, Milliseconds), Is("200"), Honoured,
        "Minimum interval between election notifications";
    Property "fastleader.maxNotificationInterval" int_at_least(1, Milliseconds), Is("60000"), Honoured,
        "Maximum interval between election notifications";
    Property "leaderServes" YesNo, Is("yes"), Honoured, "Whether the leader accepts clients";
    Property "leader.maxConcurrentSnapSyncs" int_at_least(1, Count), Is("10"), Honoured,
        "Maximum concurrent snapshot transfers to learners; above it observers wait, followers do \
         not";
    Property "leader.maxConcurrentDiffSyncs" int_at_least(1, Count), Is("100"), Honoured,
        "Maximum concurrent diff transfers to learners; above it observers wait, followers do not";
    Property "leader.maxTimeToWaitForEpoch" int_or_off(Milliseconds), Is("-1"), Honoured,
        "How long a new leader waits for its quorum once one of its voters looks for another \
         leader; less than 0 is off. It never waits if the other voters are too few";
    Property "leader.ackLoggingFrequency" int_or_off(Count), Is("1000"), Honoured,
        "Samples one in this many proposals for ack_latency; 0 or less is none";
    Property "leader.closeSocketAsync" LenientBool, Is("false"), Inert(IN_BACKGROUND),
        "Closes links in the background";
    Property "learner.closeSocketAsync" LenientBool, Is("false"), Inert(IN_BACKGROUND),
        "Closes links in the background";
    Property "learner.asyncSending" LenientBool, Is("false"), Inert(IN_BACKGROUND),
        "Sends in the background";
    Property "leaderConnectDelayDuringRetryMs" int_at_least(1, Milliseconds), Is("100"), Honoured,
        "Maximum delay between attempts to connect to a leader";
    Property "observer.reconnectDelayMs" int_or_off(Milliseconds), Is("0"), Inert(NO_DELAY_NEEDED),
        "Maximum delay before an observer reconnects; added to observer.election.DelayMs";
    Property "observer.election.DelayMs" int_or_off(Milliseconds), Is("200"), Inert(NO_DELAY_NEEDED),
        "Maximum delay before an observer looks for a leader";
    Property "observerMaster.sizeLimit" int_or_off(Bytes), Is("33554432"),
        Inert("observers catch up from the history that is kept for all learners"),
        "Size of the transactions kept for observers";
    Property "follower.skipLearnerRequestToNextProcessor" LenientBool, Is("false"),
        ignored_unless("false", NO_COMPONENT), "Shortens a follower's pipeline";
    Property "forward_learner_requests_to_commit_processor_disabled" LenientBool, Is("false"),
        ignored_unless("false", NO_COMPONENT), "Shortens a leader's pipeline";
    Property "snapshotSizeFactor" Decimal, Is("0.33"), Honoured,
        "How much log a leader sends before it prefers a snapshot; less than 0 sends no log from \
         disk";
    Property "forceSnapshotSync" LenientBool, Is("false"), Honoured,
        "Always synchronizes learners with a snapshot";
    Property "commitProcessor.numWorkerThreads" int_or_off(Count), Unset, ignored(NO_COMPONENT),
        "Threads that serve reads";
    Property "commitProcessor.maxReadBatchSize" int_or_off(Count), Is("-1"), ignored(NO_COMPONENT),
        "Reads between two writes";
    Property "commitProcessor.maxCommitBatchSize" int_or_off(Count), Is("1"), ignored(NO_COMPONENT),
        "Writes between two reads";
    Property "commitProcessor.shutdownTimeout" ValueType::Int { min: 0, max: INT_MAX, unit: Milliseconds },
        Is("5000"), ignored(NO_COMPONENT), "Shutdown timeout of the commit processor's threads";
    Bare "leader.nodelay" LenientBool, Is("true"), ignored_unless("true", NO_DELAY),
        "TCP_NODELAY on a leader's links";
    Bare "follower.nodelay" LenientBool, Is("true"), ignored_unless("true", NO_DELAY),
        "TCP_NODELAY on a follower's link";
};

const NO_REACHABILITY_CHECK: &str = "an unreachable address is detected when connecting to it";
const IN_BACKGROUND: &str = "links are always written and closed in the background";
const NO_DELAY: &str = "TCP_NODELAY is always on between servers";
const NO_DELAY_NEEDED: &str = "observers reconnect immediately, and back off when they are refused";
