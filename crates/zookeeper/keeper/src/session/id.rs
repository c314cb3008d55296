//! Generates new session ids.

use base::{SessionId, WallTime};
use wire::CONTAINER_OWNER;

/// Generates ids that no session of this ensemble has had: the member's id in the top byte, then
/// the start time in ms, then a counter.
#[derive(Debug)]
pub struct SessionIdGenerator {
    next: i64,
}

impl SessionIdGenerator {
    /// Creates a generator whose ids contain the start time `started`. The start time is wall time.
    /// ZooKeeper uses a monotonic clock, but such a clock may reset on a reboot.
    #[must_use]
    pub fn new(server_id: u8, started: WallTime) -> SessionIdGenerator {
        let time = ((started.0 as u64) << 24) >> 8;
        let next = (time | u64::from(server_id) << 56) as i64;
        // Skip the `ephemeralOwner` value that marks containers. It would be the first id of server
        // 128 at time 0.
        SessionIdGenerator { next: if next == CONTAINER_OWNER { next + 1 } else { next } }
    }

    /// The next id for which `taken` is false.
    pub fn fresh(&mut self, mut taken: impl FnMut(SessionId) -> bool) -> SessionId {
        loop {
            let id = SessionId(self.next);
            self.next = self.next.wrapping_add(1);
            if id != SessionId::NONE && !taken(id) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SessionIdGenerator;
    use base::{SessionId, WallTime};

    #[test]
    fn the_server_is_in_the_top_byte_and_taken_ids_are_skipped() {
        let mut ids = SessionIdGenerator::new(1, WallTime(0));
        assert_eq!(ids.fresh(|_| false), SessionId(0x0100_0000_0000_0000));
        assert_eq!(ids.fresh(|id| id.0 & 0xff == 1), SessionId(0x0100_0000_0000_0002));
        let mut ids = SessionIdGenerator::new(0x81, WallTime(1_700_000_000_000));
        assert_eq!((ids.fresh(|_| false).0 as u64) >> 56, 0x81);
    }
}
