//! The limits on what connections hold, with defaults that are derived from the memory budget.

use crate::settings::pool::FRAMES_BUFFERED_MIN;
use crate::settings::{Settings, size_or_default, to_usize};
use keeper::{ConnectionLimitKind, ConnectionLimits, OUTBOX_MAX_BYTES};

/// The limits for each connection and in sum. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResourceLimits {
    pub(crate) connection: ConnectionLimits,
    pub(crate) watch_bytes: usize,
    pub(crate) buffer_bytes: usize,
    pub(crate) in_flight_bytes: usize,
}

impl ResourceLimits {
    /// The limits of a server that holds nothing yet.
    pub(crate) fn new(settings: &Settings) -> ResourceLimits {
        let (held, highest) =
            (settings.config.limits.held, settings.memory_pool().highest_limits());
        let (watch_bytes, buffer_bytes) = (highest.watches, highest.buffers);
        // A single reply or write does not wait for room, so these limits must suit a full pool.
        let frames = settings.keeper.frame_size_max.saturating_mul(FRAMES_BUFFERED_MIN);
        let usual_buffers =
            size_or_default(held.buffer_bytes, (settings.memory.bytes / 10).max(frames));
        let in_flight_bytes =
            size_or_default(held.in_flight_bytes, (usual_buffers / 4).min(IN_FLIGHT_BYTES));
        let reply_bytes =
            size_or_default(held.reply_bytes, (usual_buffers / 4 * 3).min(REPLY_BYTES));
        let of_session =
            if held.watch_bytes.is_some() { watch_bytes / 2 } else { watch_bytes / 8 * 7 };
        let reply_bytes = reply_bytes.min(REPLY_BYTES_MAX);
        let output_bytes = (reply_bytes + OUTPUT_BESIDE_REPLY_BYTES).max(OUTBOX_MAX_BYTES);
        let connection = ConnectionLimits {
            watch_bytes: size_or_default(held.session_watch_bytes, of_session),
            reply_bytes,
            output_bytes: size_or_default(held.unread_bytes, output_bytes),
            in_flight_bytes: in_flight_bytes / 4,
            identities: to_usize(held.identities),
            identity_bytes: to_usize(held.identity_bytes),
        };
        ResourceLimits { connection, watch_bytes, buffer_bytes, in_flight_bytes }
    }

    /// The limits of a connection while each worker has `spare_bytes` that no other limit claims.
    /// An operator must be able to list a runaway queue that ZooKeeper lists in the same memory.
    pub(crate) fn of_connection(settings: &Settings, spare_bytes: usize) -> ConnectionLimits {
        let held = settings.config.limits.held;
        let mut limits = ResourceLimits::new(settings).connection;
        let doubled = (limits.reply_bytes * 2).min(REPLY_BYTES);
        let configured = held.reply_bytes.or(held.buffer_bytes).or(held.unread_bytes);
        if configured.is_none() && doubled <= spare_bytes {
            limits.reply_bytes = doubled;
            limits.output_bytes = limits.output_bytes.max(doubled + OUTPUT_BESIDE_REPLY_BYTES);
        }
        limits
    }

    /// The configuration key of a limit, and its value.
    pub(crate) fn describe(&self, limit: ConnectionLimitKind) -> (&'static str, usize) {
        match limit {
            ConnectionLimitKind::Watches => {
                ("quorate.maxWatchBytesPerSession", self.connection.watch_bytes)
            }
            ConnectionLimitKind::Reply => ("quorate.maxReplyBytes", self.connection.reply_bytes),
            ConnectionLimitKind::Output => ("quorate.maxUnreadBytes", self.connection.output_bytes),
            ConnectionLimitKind::Identities => {
                ("quorate.maxIdentities", self.connection.identities)
            }
            ConnectionLimitKind::IdentityBytes => {
                ("quorate.maxIdentityBytes", self.connection.identity_bytes)
            }
            ConnectionLimitKind::TotalWatches => ("quorate.maxWatchBytes", self.watch_bytes),
            ConnectionLimitKind::TotalBuffers => ("quorate.maxBufferBytes", self.buffer_bytes),
        }
    }
}

/// The highest default for writes in flight. A link to another member keeps 64 MiB of unsent output
/// in memory, and a leader's links carry the writes of all members.
const IN_FLIGHT_BYTES: usize = 16 << 20;
/// The highest default for a reply. Writes wait while a reply is built.
const REPLY_BYTES: usize = 128 << 20;
/// The length of a frame must fit in an `i32`.
const REPLY_BYTES_MAX: usize = 1 << 30;
/// The room for other output next to a reply of the largest size.
const OUTPUT_BESIDE_REPLY_BYTES: usize = 8 << 20;
