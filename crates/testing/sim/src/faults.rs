//! The faults that seeds draw, by the kind of run. Adding to a list changes the course of all seeds.

use sim_kit::Fault;

/// The faults that can happen to a server alone.
pub const STANDALONE: [Fault; 14] = [
    Fault::PowerLoss,
    Fault::PowerLossInWrite,
    Fault::Kill,
    Fault::RecoveryCrash,
    Fault::ClientDisconnect,
    Fault::SlowClient,
    Fault::SilentClient,
    Fault::SlowDisk,
    Fault::SyncError,
    Fault::WriteError,
    Fault::DiskFull,
    Fault::Pause,
    Fault::WallClockJump,
    Fault::BitFlip,
];

/// The faults that can happen to an ensemble.
pub const ENSEMBLE: [Fault; 29] = [
    Fault::PowerLoss,
    Fault::PowerLossInWrite,
    Fault::Kill,
    Fault::RecoveryCrash,
    Fault::ClientDisconnect,
    Fault::SlowClient,
    Fault::SilentClient,
    Fault::SlowDisk,
    Fault::SyncError,
    Fault::WriteError,
    Fault::DiskFull,
    Fault::Pause,
    Fault::WallClockJump,
    Fault::Isolate,
    Fault::IsolateLeader,
    Fault::Halves,
    Fault::Bridge,
    Fault::Ring,
    Fault::OneWay,
    Fault::OneLink,
    Fault::Flapping,
    Fault::SlowLink,
    Fault::LinkReset,
    Fault::LeaderBoundary,
    Fault::RollingRestart,
    Fault::MassRestart,
    Fault::ClockRate,
    Fault::ClockJump,
    Fault::Reconfigure,
];

/// The faults of clients that run recipes.
pub const RECIPES: [Fault; 8] = [
    Fault::ProgramPause,
    Fault::ProgramKill,
    Fault::ProgramClock,
    Fault::LostRequest,
    Fault::LostResponse,
    Fault::ClientPartition,
    Fault::IsolateClientsServer,
    Fault::ForeignDelete,
];

/// Faults that come from running an ensemble, and that last.
pub const OPERATIONS: [Fault; 4] =
    [Fault::ChangeSetting, Fault::ClockSkew, Fault::OneWayDial, Fault::SlowMember];

/// Faults that take durable data away. Only ensembles over ZAB have them.
pub const DISKS: [Fault; 2] = [Fault::BitFlip, Fault::Wipe];
