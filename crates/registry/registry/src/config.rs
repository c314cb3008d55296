//! Operator settings, with defaults for a datacenter.

use std::time::Duration;

/// Configuration of one agent's registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// This agent's name.
    pub name: String,
    /// Identifies this run of the agent. It must increase with each start, because peers treat the
    /// highest generation as current. The time in milliseconds since 1970 is a suitable value. If
    /// the clock has gone backwards, the agent detects that and picks a higher generation.
    pub generation: u64,
    /// Maximum size of a rumour that the gossip layer accepts, in bytes.
    pub rumour_max_bytes: usize,
    /// Approximate size limit of an anti-entropy request or response, in bytes. Larger messages
    /// delay other traffic on the same connection; smaller ones need more round trips.
    pub exchange_max_bytes: usize,
    /// How long a peer's state hash must differ from this agent's before anti-entropy starts.
    /// Rumours normally resolve the difference sooner. After a burst of rounds, an agent also
    /// starts only one round in this time, unless it is starting or leaving, or a peer has
    /// returned.
    pub settle_time: Duration,
    /// The maximum startup time. After this time the agent treats its state as complete, even if it
    /// could not synchronize with any peer.
    pub start_max: Duration,
    /// Minimum time that tombstones are kept. A peer that missed a deletion can catch up
    /// incrementally within this time.
    pub tombstone_min: Duration,
    /// How long a failed agent and its records are kept. Must be longer than any partition that
    /// should heal automatically.
    pub dead_max: Duration,
    /// How long to keep an agent that left gracefully, and its records. This gives the agent's last
    /// writes time to spread.
    pub left_max: Duration,
    /// How long the agent may delay gossiping a check's new output if the check's status is
    /// unchanged. Many checks print something different on every run, and such changes are not
    /// worth gossiping immediately.
    pub output_delay_max: Duration,
    /// Rules for which instances are offered to callers.
    pub health: AvailabilityPolicy,
}

/// Rules for when query results stop offering an instance to callers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AvailabilityPolicy {
    /// Whether the mass-failure guard also covers hosts that the cluster has declared dead, and
    /// vanished instances. It always covers the hosts that this agent has lost while it was cut off
    /// itself. The guard keeps offering the instances that it covers if many are lost at once, or if
    /// no other instance of the service is healthy.
    pub has_guard: bool,
    /// Threshold of the guard, in percent. If more than this share of a service's instances is lost
    /// within `guard_window`, the registry assumes that its own view is wrong and keeps offering
    /// the lost instances. An instance whose own checks fail does not count as lost.
    pub guard_percent: u32,
    /// Minimum number of lost instances that can trigger the guard.
    pub guard_min: u32,
    /// The window within which losses are counted together.
    pub guard_window: Duration,
    /// Maximum time that the guard keeps offering lost instances. It limits the damage if they
    /// really have failed.
    pub guard_max: Duration,
    /// With `has_guard`, the grace period for a vanished instance: one whose record disappeared
    /// from its agent without being deregistered. If an agent restarts without its saved state, the
    /// period gives it time to register the instance again. After one period the instance counts as
    /// lost, and after a second period it is removed.
    pub vanished_max: Duration,
    /// How long the last instance of a service is kept after it has vanished.
    pub last_max: Duration,
    /// Half-life of an instance's failure count, for flap damping.
    pub half_life: Duration,
    /// Flap damping: after this many failures in a short time, an instance is not offered to
    /// callers even when it is healthy again. It is offered again once its failure count has
    /// decayed to half of this value. 0 disables damping.
    pub flaps_max: u32,
}

impl Config {
    /// The default configuration for an agent with this name.
    #[must_use]
    pub fn new(name: &str, generation: u64) -> Config {
        Config {
            name: name.to_owned(),
            generation,
            rumour_max_bytes: 1024,
            exchange_max_bytes: 1 << 20,
            settle_time: Duration::from_secs(1),
            start_max: Duration::from_secs(10),
            tombstone_min: Duration::from_secs(3600),
            dead_max: Duration::from_secs(72 * 3600),
            left_max: Duration::from_secs(2),
            output_delay_max: Duration::from_secs(300),
            health: AvailabilityPolicy::default(),
        }
    }
}

impl Default for AvailabilityPolicy {
    fn default() -> AvailabilityPolicy {
        AvailabilityPolicy {
            has_guard: false,
            guard_percent: 50,
            guard_min: 3,
            guard_window: Duration::from_secs(60),
            guard_max: Duration::from_secs(600),
            vanished_max: Duration::from_secs(30),
            last_max: Duration::from_secs(72 * 3600),
            half_life: Duration::from_secs(60),
            flaps_max: 4,
        }
    }
}
