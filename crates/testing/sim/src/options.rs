//! The parameters of a run that a seed draws: first which faults exist at all, then how often they
//! come.

use crate::apps::Apps;
use crate::ensemble::{Engine, Ensemble};
use base::Rng;
use sim_kit::chance::log_uniform;
use std::fmt;
use std::time::Duration;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The power goes off between two steps of the member.
    PowerLoss,
    /// The power goes off inside an operation of the disk.
    Fuse,
    /// The process is killed; the machine goes on.
    Kill,
    /// The member crashes, and the power goes off again during its next start.
    RecoveryCrash,
    /// A connection between a client and a server breaks.
    LinkLoss,
    /// A client stops reading from its connection for a while.
    SlowClient,
    /// A client sends nothing for a while, mostly until its session has expired.
    SilentClient,
    /// Syncs of the disk take long for a while.
    SlowSync,
    /// A sync of the disk fails.
    SyncError,
    /// A write or a change of a name fails.
    WriteError,
    /// The disk has little room left.
    DiskFull,
    /// The member's process is paused for a while.
    Pause,
    /// The wall clock jumps, ahead or back.
    ClockJump,
    /// A bit flips in durable data while the member is down.
    BitFlip,
    /// One member is cut off from all others.
    Isolate,
    /// The leader is isolated.
    IsolateLeader,
    /// The members are cut in two groups, by chance.
    Halves,
    /// Two halves and one member that reaches both.
    Bridge,
    /// Each member reaches only the two beside it, so that several majorities overlap.
    Ring,
    /// One member cannot send, or cannot receive.
    OneWay,
    /// One direction of one pair is blocked.
    OneLink,
    /// The connection of a pair is blocked and restored many times.
    Flapping,
    /// One direction between two members is slow.
    SlowPeer,
    /// Connections between members break.
    PeerLoss,
    /// The leader crashes between two of its steps.
    LeaderBoundary,
    /// All members restart, one after the other.
    RollingRestart,
    /// All members restart at about the same time.
    MassRestart,
    /// A member's clock runs faster or slower.
    ClockRate,
    /// The clock by which a member measures time jumps ahead.
    TimeJump,
    /// A client changes the members.
    Reconfigure,
    /// A member restarts with a new, empty disk.
    Wipe,
    /// The process of a client that runs recipes sleeps, often until its session has expired.
    ProgramPause,
    /// The process of such a client ends, and another one begins.
    ProgramKill,
    /// The clock of such a client changes its speed.
    ProgramClock,
    /// The connection breaks before the server hears the client's next write.
    LostRequest,
    /// The connection breaks before the client hears the answer to its next write.
    LostAnswer,
    /// Nothing passes between a client and its server for a while.
    ClientPartition,
    /// The server of such a client is cut off from all others.
    LonelyServer,
    /// Somebody deletes nodes that recipes use.
    Meddling,
    /// The operator edits settings in all files, and restarts the members.
    ChangeSetting,
    /// A member's wall clock is minutes early or late from now on.
    ClockSkew,
    /// A member accepts connections from the others, but cannot dial them.
    OneWayDial,
    /// A member has a slow disk, or is paused for most of the time, until the faults end.
    SlowMember,
    /// The operator adds or removes voters by editing all files, and restarts the members.
    EditMembers,
    /// A follower's tree is changed in memory, as by a bug. No seed draws it: a member that differs
    /// can do any harm before the next digest reaches it.
    Diverge,
}

impl Fault {
    /// The faults that can happen to a server alone.
    pub const ALONE: [Fault; 14] = [
        Fault::PowerLoss,
        Fault::Fuse,
        Fault::Kill,
        Fault::RecoveryCrash,
        Fault::LinkLoss,
        Fault::SlowClient,
        Fault::SilentClient,
        Fault::SlowSync,
        Fault::SyncError,
        Fault::WriteError,
        Fault::DiskFull,
        Fault::Pause,
        Fault::ClockJump,
        Fault::BitFlip,
    ];

    /// The faults that can happen to an ensemble.
    pub const AMONG_OTHERS: [Fault; 29] = [
        Fault::PowerLoss,
        Fault::Fuse,
        Fault::Kill,
        Fault::RecoveryCrash,
        Fault::LinkLoss,
        Fault::SlowClient,
        Fault::SilentClient,
        Fault::SlowSync,
        Fault::SyncError,
        Fault::WriteError,
        Fault::DiskFull,
        Fault::Pause,
        Fault::ClockJump,
        Fault::Isolate,
        Fault::IsolateLeader,
        Fault::Halves,
        Fault::Bridge,
        Fault::Ring,
        Fault::OneWay,
        Fault::OneLink,
        Fault::Flapping,
        Fault::SlowPeer,
        Fault::PeerLoss,
        Fault::LeaderBoundary,
        Fault::RollingRestart,
        Fault::MassRestart,
        Fault::ClockRate,
        Fault::TimeJump,
        Fault::Reconfigure,
    ];

    /// The faults of clients that run recipes.
    pub const OF_APPS: [Fault; 8] = [
        Fault::ProgramPause,
        Fault::ProgramKill,
        Fault::ProgramClock,
        Fault::LostRequest,
        Fault::LostAnswer,
        Fault::ClientPartition,
        Fault::LonelyServer,
        Fault::Meddling,
    ];

    /// Faults that come from running an ensemble, and that last.
    pub const OF_OPERATIONS: [Fault; 4] =
        [Fault::ChangeSetting, Fault::ClockSkew, Fault::OneWayDial, Fault::SlowMember];

    /// Faults that take durable data away. Only ensembles over ZAB have them.
    pub const OF_DISKS: [Fault; 2] = [Fault::BitFlip, Fault::Wipe];
}

/// The parameters of a run. They are printed before it, and a replay uses the same ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The kinds of faults that may happen to a server alone. An ensemble has planned ones instead.
    pub faults: Vec<Fault>,
    /// The mean time between two faults.
    pub fault_every: Duration,
    /// How long faults may happen.
    pub duration: Duration,
    /// The number of clients.
    pub clients: u32,
    /// The most requests without a reply that a client may have.
    pub window: u32,
    /// The mean time between two requests of a client.
    pub think: Duration,
    /// The unit of the members' times (`tickTime`).
    pub tick: Duration,
    /// The most transactions between two snapshots.
    pub snap_count: u64,
    /// By how many bytes a log file grows at a time.
    pub preallocation: u64,
    /// The size at which a new log file is begun.
    pub log_size: Option<u64>,
    /// Whether old snapshots are purged.
    pub purge: bool,
    /// Whether the tree is large enough for snapshots of several batches.
    pub bulk: bool,
    /// Whether the member goes on while a sync is under way.
    pub overlap: bool,
    /// Whether clients can create nodes with a time to live.
    pub ttl_nodes: bool,
    /// Whether some clients authenticate and use access lists.
    pub auth: bool,
    /// The most bytes that a node's data has.
    pub data_max: u64,
    /// Whether a crash can lose any change of a name that was not synced, as POSIX allows.
    /// Otherwise the earlier changes survive, as on ext4.
    pub strict_names: bool,
    /// The compression of snapshots: 0 for none, 1 for gzip, 2 for snappy.
    pub compression: u8,
    /// The parameters of an ensemble; `None` for a server alone.
    pub ensemble: Option<Ensemble>,
    /// The clients that run recipes, if there are any.
    pub apps: Option<Apps>,
}

impl Options {
    /// Draws the parameters for a server alone.
    #[must_use]
    pub fn draw(rng: &mut Rng) -> Options {
        let mut faults: Vec<Fault> = Fault::ALONE.into_iter().filter(|_| rng.percent(50)).collect();
        // Most flipped bits end a run, so they are rare: other faults need time to happen, too.
        if !rng.one_in(4) {
            faults.retain(|fault| *fault != Fault::BitFlip);
        }
        let ms =
            |rng: &mut Rng, low: u64, high: u64| Duration::from_millis(log_uniform(rng, low, high));
        Options {
            faults,
            fault_every: ms(rng, 100, 3000),
            duration: Duration::from_secs(rng.between(4, 12)),
            clients: rng.between(1, 6) as u32,
            window: log_uniform(rng, 1, 24) as u32,
            think: ms(rng, 4, 120),
            tick: ms(rng, 50, 1000),
            snap_count: log_uniform(rng, 2, 400),
            preallocation: *rng.pick(&[0, 4096, 8192, 65536]),
            log_size: rng.one_in(4).then_some(16384),
            purge: rng.percent(50),
            bulk: rng.one_in(8),
            overlap: rng.percent(50),
            ttl_nodes: rng.percent(50),
            auth: rng.percent(40),
            data_max: *rng.pick(&[8, 64, 2000]),
            strict_names: rng.percent(50),
            compression: rng.below(3) as u8,
            ensemble: None,
            apps: None,
        }
    }

    /// The length of a journal's segments. It is short, so that a run has many of them.
    pub(crate) fn segments(&self) -> storage::journal::Options {
        storage::journal::Options { segment_size: 4096.max(self.preallocation) }
    }

    /// The words of the command line that play these options.
    pub(crate) fn scenario(&self) -> String {
        let what = match (&self.apps, &self.ensemble) {
            (Some(apps), _) => format!("recipes --recipe {}", apps.program),
            (None, Some(_)) => "members".to_owned(),
            (None, None) => "standalone".to_owned(),
        };
        match self.ensemble.as_ref().map(|ensemble| &ensemble.engine) {
            Some(Engine::Raft(_)) => format!("{what} --engine raft"),
            Some(Engine::Paxos(_)) => format!("{what} --engine paxos"),
            Some(Engine::Totem(_)) => format!("{what} --engine totem"),
            Some(Engine::Zab | Engine::Other(_)) | None => what,
        }
    }

    /// Whether this fault can happen in the run.
    #[must_use]
    pub fn has(&self, fault: Fault) -> bool {
        let mut planned = self.strikes().iter();
        self.faults.contains(&fault) || planned.any(|strike| strike.fault == fault)
    }
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(Ensemble { strikes, .. }) = &self.ensemble else { return write!(f, "{self:?}") };
        let mut others = self.clone();
        others.ensemble.iter_mut().for_each(|ensemble| ensemble.strikes = Vec::new());
        write!(f, "{others:?}, {} strikes", strikes.len())
    }
}
