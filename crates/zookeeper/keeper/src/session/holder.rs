//! Tracks which member holds a session. This is used with engines that order requests.
//!
//! All members must agree on the holder, including a member that starts from a snapshot or a state
//! transfer. Snapshots and state transfers use ZooKeeper's format, in which a session is only an id
//! and a timeout. The holder is therefore encoded in the timeout, whose low bits contain the
//! member's id and a count of the session's moves. As a result, the timeout can be about a second
//! longer than the client requested.

/// The encoded timeout of a session that `member` now holds. `before` is the session's previous
/// timeout, if it already existed.
#[must_use]
pub(crate) fn encode_holder(timeout_ms: i32, member: u8, before: Option<i32>) -> i32 {
    let turn = before.map_or(0, |before| (before >> MEMBER_BITS) + 1) & MOVE_COUNTER_MASK;
    let mark = turn << MEMBER_BITS | i32::from(member);
    let least = timeout_ms.clamp(0, i32::MAX - 2 * HOLDER_COMBINATIONS);
    let held = least / HOLDER_COMBINATIONS * HOLDER_COMBINATIONS + mark;
    if held < least { held + HOLDER_COMBINATIONS } else { held }
}

/// The member that holds a session with this timeout.
#[must_use]
pub(crate) fn decode_holder(timeout_ms: i32) -> u8 {
    timeout_ms.to_be_bytes()[3]
}

const MEMBER_BITS: u32 = 8;
/// The mask for the counter of a session's moves, which wraps at four. The counter shows whether a
/// request to close the session was proposed before or after the session moved.
const MOVE_COUNTER_MASK: i32 = 0b11;
/// The number of distinct combinations of member and move counter.
const HOLDER_COMBINATIONS: i32 = (MOVE_COUNTER_MASK + 1) << MEMBER_BITS;

#[cfg(test)]
mod tests {
    use super::{HOLDER_COMBINATIONS, decode_holder, encode_holder};

    #[test]
    fn a_time_out_names_the_member_and_changes_with_each_move() {
        for asked in [-1, 0, 1, 80, 6000, 40_000, i32::MAX] {
            let mut before = None;
            for member in [1, 3, 3, 255, 0] {
                let now = encode_holder(asked, member, before);
                assert_eq!(decode_holder(now), member);
                assert_ne!(Some(now), before);
                let wanted = asked.clamp(0, i32::MAX - 2 * HOLDER_COMBINATIONS);
                assert!((wanted..wanted + HOLDER_COMBINATIONS).contains(&now), "{asked}: {now}");
                before = Some(now);
            }
        }
    }
}
