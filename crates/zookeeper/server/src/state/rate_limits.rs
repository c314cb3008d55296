//! The rate limits that operators set on a running server. They are kept in memory only.
//!
//! A limit hands out time slots at its rate, in the order in which connections ask for them.
//! Source: the generic cell rate algorithm of ITU-T I.371.

use crate::process::sync::lock;
use crate::status::usage::names::{self, USER_SCHEMES};
use base::Time;
use member_status::RateLimit;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// An IP address or an identity, under the name that `qtop` shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RateLimitKey(String);

impl FromStr for RateLimitKey {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<RateLimitKey, &'static str> {
        if let Ok(address) = text.trim_prefix("ip:").parse::<IpAddr>() {
            return Ok(RateLimitKey(address.to_canonical().to_string()));
        }
        match text.split_once(':') {
            Some(("digest", user)) if user.contains(':') => {
                Err("expected digest:USER, without a password or hash")
            }
            Some((scheme, user)) if USER_SCHEMES.contains(&scheme) => {
                Ok(RateLimitKey(names::identity_name(scheme, user)))
            }
            Some(_) | None => {
                Err("expected an IP address without a port, digest:USER, sasl:NAME or x509:SUBJECT")
            }
        }
    }
}

impl fmt::Display for RateLimitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// All limits, by client.
#[derive(Debug, Default)]
pub(crate) struct RateLimits {
    /// Changes whenever the limits change; 0 while there are none. Every batch of requests reads
    /// it.
    version: AtomicU64,
    /// The limits, and the number of changes so far.
    limits: Mutex<(BTreeMap<String, Arc<ClientRateLimit>>, u64)>,
}

/// One limit, which all connections of its client share.
#[derive(Debug)]
pub(crate) struct ClientRateLimit {
    pub(crate) per_second: NonZeroU32,
    /// The next free slot.
    next: Mutex<Time>,
    delayed: AtomicU64,
}

impl RateLimits {
    #[inline]
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Relaxed)
    }

    /// Sets or removes a limit, and returns the previous one.
    ///
    /// # Errors
    /// If there are too many limits.
    pub(crate) fn set(
        &self,
        key: &RateLimitKey,
        per_second: Option<NonZeroU32>,
    ) -> Result<Option<NonZeroU32>, String> {
        let (limits, changes) = &mut *lock(&self.limits);
        let previous = limits.remove(&key.0).map(|limit| limit.per_second);
        if let Some(per_second) = per_second {
            if limits.len() >= LIMITS_MAX {
                return Err(format!("there are already {LIMITS_MAX} rate limits: remove one"));
            }
            limits.insert(key.0.clone(), Arc::new(ClientRateLimit::new(per_second)));
        }
        *changes += 1;
        self.version.store(if limits.is_empty() { 0 } else { *changes }, Ordering::Relaxed);
        Ok(previous)
    }

    pub(crate) fn list(&self) -> Vec<RateLimit> {
        let row = |(client, limit): (&String, &Arc<ClientRateLimit>)| RateLimit {
            client: client.clone(),
            requests_per_second: limit.per_second.get(),
            delayed: limit.delayed.load(Ordering::Relaxed),
            member: None,
        };
        lock(&self.limits).0.iter().map(row).collect()
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<ClientRateLimit>> {
        lock(&self.limits).0.get(name).cloned()
    }
}

impl ClientRateLimit {
    fn new(per_second: NonZeroU32) -> ClientRateLimit {
        ClientRateLimit { per_second, next: Mutex::default(), delayed: AtomicU64::new(0) }
    }

    /// Reserves a slot for one request, and returns when the request may run. If no slot is free
    /// within `wait_max`, the request runs after that time without a slot.
    pub(crate) fn reserve_slot(&self, now: Time, wait_max: Duration) -> Time {
        let mut next = lock(&self.next);
        let slot = (*next).max(now);
        let due = Time(slot.0.saturating_sub(BURST_NANOS)).max(now);
        if due > now {
            self.delayed.fetch_add(1, Ordering::Relaxed);
        }
        if due > now + wait_max {
            return now + wait_max;
        }
        *next = slot + Duration::from_secs(1) / self.per_second.get();
        due
    }
}

const LIMITS_MAX: usize = 256;
/// A request may run this long before its slot. Timers are too coarse to keep a high rate
/// otherwise.
const BURST_NANOS: u64 = 100_000_000;

#[cfg(test)]
mod tests {
    use super::{ClientRateLimit, RateLimitKey};
    use base::Time;
    use std::time::Duration;

    #[test]
    fn slots_follow_the_rate_and_no_request_waits_longer_than_its_maximum() {
        let limit = ClientRateLimit::new(10.try_into().unwrap());
        let wait = |now| limit.reserve_slot(now, Duration::from_millis(300)).since(now).as_millis();
        let now = Time::ZERO + Duration::from_secs(10);
        assert_eq!([now; 7].map(wait), [0, 0, 100, 200, 300, 300, 300]);
        assert_eq!(wait(now + Duration::from_millis(400)), 0);
    }

    #[test]
    fn a_client_is_an_address_or_an_identity_without_credentials() {
        let name = |text: &str| text.parse::<RateLimitKey>().ok().map(|key| key.to_string());
        assert_eq!(name("ip:::ffff:10.0.0.1").unwrap(), "10.0.0.1");
        assert_eq!(name("x509:CN=a:b").unwrap(), "x509:CN=a:b");
        for wrong in ["", "app", "10.0.0.1:2181", "digest:app:secret", "world:anyone"] {
            assert_eq!(name(wrong), None);
        }
    }
}
