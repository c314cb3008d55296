//! Server selection and reconnect backoff.
//!
//! Hosts are shuffled once and tried in turn. After a round in which no server was reachable, the
//! client backs off. The delay doubles from [`BACKOFF_MIN`] to the given maximum and has jitter, so
//! that the clients of a recovering ensemble do not all reconnect at once.

use crate::Host;
use base::{Rng, Time};
use std::time::Duration;

/// The initial backoff after a round in which no server was reachable.
const BACKOFF_MIN: Duration = Duration::from_millis(50);

/// The shortest time that opening a connection may take.
const DIAL_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// It may take this many times as long as it did for the last stable connection.
const DIAL_TIMEOUT_FACTOR: u32 = 4;

/// The servers in the order in which they are tried, and the client's position in that list.
#[derive(Clone, Debug)]
pub(crate) struct ServerRotation {
    /// Shuffled; never empty.
    hosts: Vec<Host>,
    /// The index of the host that was returned last.
    current: usize,
    /// The number of consecutive failures in this round.
    round_failures: usize,
    /// The next backoff, before jitter.
    backoff: Duration,
    /// How many of the failures in this round were handshakes that timed out.
    handshake_timeouts: usize,
    /// The number of slow rounds since the last success. A round is slow if the handshake timed out
    /// with at least half of the servers.
    slow_rounds: u32,
    dial_began: Time,
    /// How long it took to open the last connection.
    last_dial_duration: Duration,
    /// Unlimited until a stable connection has shown how fast the network is.
    dial_timeout: Duration,
    rng: Rng,
}

impl ServerRotation {
    /// Shuffles the hosts with `seed`.
    pub(crate) fn new(mut hosts: Vec<Host>, seed: u64) -> ServerRotation {
        assert!(!hosts.is_empty(), "a client has a server to go to");
        let mut rng = Rng::new(seed);
        for i in (1..hosts.len()).rev() {
            hosts.swap(i, rng.below(i as u64 + 1) as usize);
        }
        let current = hosts.len() - 1;
        ServerRotation {
            hosts,
            current,
            round_failures: 0,
            backoff: BACKOFF_MIN,
            handshake_timeouts: 0,
            slow_rounds: 0,
            dial_began: Time::ZERO,
            last_dial_duration: Duration::ZERO,
            dial_timeout: Duration::MAX,
            rng,
        }
    }

    /// Moves on to the next server.
    pub(crate) fn advance(&mut self) -> &Host {
        self.current = (self.current + 1) % self.hosts.len();
        &self.hosts[self.current]
    }

    /// The server `step` positions after the current one, without advancing. Used to pick a server
    /// to probe.
    pub(crate) fn peek(&self, step: usize) -> &Host {
        &self.hosts[(self.current + step) % self.hosts.len()]
    }

    /// Records that a connection is being opened, and returns the deadline for that.
    ///
    /// A host that has vanished refuses no connection. Waiting for it for the whole handshake
    /// timeout, after a failover that has already taken a while, would cost the client its locks.
    pub(crate) fn begin_dial(&mut self, now: Time, timeout: Duration) -> Time {
        self.dial_began = now;
        now + self.dial_timeout.min(self.handshake_timeout(timeout))
    }

    /// Records that the connection is open, and returns the deadline for the handshake.
    pub(crate) fn finish_dial(&mut self, now: Time, timeout: Duration) -> Time {
        self.last_dial_duration = now.since(self.dial_began);
        self.dial_began + self.handshake_timeout(timeout)
    }

    /// The handshake timeout. As in ZooKeeper's clients, the session timeout is divided among the
    /// servers so that each can be tried.
    ///
    /// After a round in which at least half of the handshakes timed out, the handshake timeout
    /// doubles, up to half of the session timeout. Without the doubling, a client of slow servers
    /// might never be served. A slow server can still process a connect request after the client
    /// has given up on it, and so take the session away from the client's next connection.
    fn handshake_timeout(&self, timeout: Duration) -> Duration {
        let share = timeout / u32::try_from(self.hosts.len()).unwrap_or(u32::MAX);
        share.saturating_mul(2_u32.saturating_pow(self.slow_rounds)).min(timeout / 2).max(share)
    }

    /// Records that the dial or the handshake timed out. The caller then calls
    /// [`ServerRotation::record_failure`].
    pub(crate) fn record_handshake_timeout(&mut self) {
        self.handshake_timeouts += 1;
        self.dial_timeout = self.dial_timeout.saturating_mul(2);
    }

    /// Makes `host` the next to try.
    pub(crate) fn prefer(&mut self, host: &Host) {
        if let Some(i) = self.hosts.iter().position(|h| h == host) {
            self.current = (i + self.hosts.len() - 1) % self.hosts.len();
        }
    }

    /// Records that the current server could not be used. Returns how long to wait before trying
    /// the next server, which is zero until all servers have failed.
    pub(crate) fn record_failure(&mut self, wait_max: Duration) -> Duration {
        self.round_failures += 1;
        if self.round_failures < self.hosts.len() {
            return Duration::ZERO;
        }
        self.round_failures = 0;
        let is_late = std::mem::take(&mut self.handshake_timeouts) * 2 >= self.hosts.len();
        self.slow_rounds = self.slow_rounds.saturating_add(is_late.into());
        let wait = self.backoff.min(wait_max);
        self.backoff = (self.backoff * 2).min(wait_max.max(BACKOFF_MIN));
        let nanos = u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX);
        Duration::from_nanos(self.rng.between(nanos / 2, nanos))
    }

    /// Records that the connection to the current server has been stable, and resets the backoff.
    pub(crate) fn record_success(&mut self) {
        (self.handshake_timeouts, self.slow_rounds) = (0, 0);
        self.dial_timeout = (self.last_dial_duration * DIAL_TIMEOUT_FACTOR).max(DIAL_TIMEOUT_MIN);
        self.round_failures = 0;
        self.backoff = BACKOFF_MIN;
    }
}

#[cfg(test)]
mod tests {
    use super::ServerRotation;
    use crate::Host;
    use std::time::Duration;

    fn hosts(n: u16, seed: u64) -> ServerRotation {
        let list = (0..n).map(|i| Host { name: "h".into(), port: i + 1 }).collect();
        ServerRotation::new(list, seed)
    }

    #[test]
    fn every_host_is_tried_before_any_wait_and_waits_grow_to_the_maximum() {
        let mut rotation = hosts(3, 1);
        let mut ports: Vec<u16> = (0..3).map(|_| rotation.advance().port).collect();
        ports.sort_unstable();
        assert_eq!(ports, [1, 2, 3]);
        let max = Duration::from_millis(300);
        let waits: Vec<Duration> = (0..30).map(|_| rotation.record_failure(max)).collect();
        assert!(waits.iter().enumerate().all(|(i, w)| (i % 3 == 2) != w.is_zero()), "{waits:?}");
        assert!(waits[2] <= Duration::from_millis(50) && waits[2] >= Duration::from_millis(25));
        assert!(waits[29] <= max && waits[29] >= max / 2);
        rotation.record_success();
        assert!(
            (0..3).map(|_| rotation.record_failure(max)).sum::<Duration>()
                <= Duration::from_millis(50)
        );
    }

    #[test]
    fn handshakes_get_longer_only_if_most_servers_were_too_slow() {
        let (mut rotation, timeout) = (hosts(8, 1), Duration::from_millis(800));
        let mut after = |failures: &[bool]| {
            for is_late in failures {
                if *is_late {
                    rotation.record_handshake_timeout();
                }
                rotation.record_failure(timeout);
            }
            rotation.handshake_timeout(timeout).as_millis()
        };
        assert_eq!(after(&[true, false, false, false].repeat(8)), 100);
        assert_eq!([(); 3].map(|()| after(&[true, true, true, false].repeat(2))), [200, 400, 400]);
        assert_eq!(after(&[false; 8]), 400, "a connection that does not last proves nothing");
        rotation.record_success();
        assert_eq!(rotation.handshake_timeout(timeout).as_millis(), 100);
    }

    #[test]
    fn seeds_shuffle_differently_and_the_preferred_comes_next() {
        let order = |seed| {
            let mut rotation = hosts(8, seed);
            (0..8).map(|_| rotation.advance().port).collect::<Vec<_>>()
        };
        assert_eq!(order(1), order(1));
        assert_ne!(order(1), order(2));
        let mut rotation = hosts(5, 3);
        rotation.prefer(&Host { name: "h".into(), port: 4 });
        assert_eq!(rotation.peek(1).port, 4);
        assert_eq!(rotation.advance().port, 4);
    }
}
