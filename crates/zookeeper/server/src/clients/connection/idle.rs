//! The timers of a connection: the idle timeout, the retry timer while the server has too
//! many requests in flight, and delays, such as the one after a failed authentication.

use super::ConnectionTask;
use crate::process::clock::Clock;
use crate::process::sync::lock;
use base::Time;
use std::future::Future;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::Interest;
use tokio::time::{Instant, Sleep, sleep_until};

/// The idle timer, which may fire early. Each frame moves the deadline, but the timer is reset only
/// after it fires. That is cheaper than resetting it for each frame.
#[derive(Debug, Default)]
pub(super) struct IdleTimer {
    timer: Option<ArmedSleep>,
}

#[derive(Debug)]
struct ArmedSleep {
    sleep: Pin<Box<Sleep>>,
    /// The time at which the timer fires.
    fires_at: Time,
    /// Whether the task's waker is registered with the timer.
    is_armed: bool,
}

impl IdleTimer {
    /// Ready once `deadline` has passed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, clock: &Clock, deadline: Time) -> Poll<()> {
        let at = || Instant::from_std(clock.instant_of(deadline));
        let armed_sleep = self.timer.get_or_insert_with(|| ArmedSleep {
            sleep: Box::pin(sleep_until(at())),
            fires_at: deadline,
            is_armed: false,
        });
        // Usually the task was woken for another reason, and the timer is left unchanged.
        if armed_sleep.is_armed
            && armed_sleep.fires_at <= deadline
            && clock.now() < armed_sleep.fires_at
        {
            return Poll::Pending;
        }
        armed_sleep.is_armed = false;
        loop {
            // The session timeout may have become shorter since the timer was set.
            if armed_sleep.fires_at > deadline {
                armed_sleep.set(deadline, at());
            }
            if armed_sleep.sleep.as_mut().poll(cx).is_pending() {
                armed_sleep.is_armed = true;
                return Poll::Pending;
            }
            if deadline <= clock.now() {
                return Poll::Ready(());
            }
            armed_sleep.set(deadline, at());
        }
    }
}

impl ArmedSleep {
    fn set(&mut self, rings: Time, at: Instant) {
        self.sleep.as_mut().reset(at);
        self.fires_at = rings;
    }
}

/// The state of a connection that is not being read because the server has too many requests in
/// flight.
#[derive(Debug, Default)]
pub(super) struct OverloadReadPause {
    since: Option<Time>,
    /// Whether this connection was already counted as having stale requests.
    is_counted: bool,
    sleep: Option<Pin<Box<Sleep>>>,
}

/// A delay of a connection's input or output.
#[derive(Debug, Default)]
pub(super) struct IoDelayTimer(Option<Pin<Box<Sleep>>>);

impl IoDelayTimer {
    pub(super) fn begin(&mut self, duration: Duration) {
        self.0 = Some(Box::pin(sleep_until(Instant::now() + duration)));
    }

    /// Returns true once per `period`, and wakes the task for that.
    pub(super) fn poll_interval(&mut self, cx: &mut Context<'_>, period: Duration) -> bool {
        let is_due = self.0.is_some() && self.poll(cx).is_ready();
        if self.0.is_none() {
            self.begin(period);
            if self.poll(cx).is_ready() {
                cx.waker().wake_by_ref();
            }
        }
        is_due
    }

    /// Ready if no delay is pending.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(sleep) = &mut self.0 {
            std::task::ready!(sleep.as_mut().poll(cx));
            self.0 = None;
        }
        Poll::Ready(())
    }
}

/// The delay before a client receives the rejection of its authentication, so that passwords cannot
/// be guessed at network speed.
///
/// kazoo also depends on this delay. Its `start` method waits for the session, which is established
/// before authentication. If the rejection arrives before that wait has ended, `start` reports a
/// timeout instead of the authentication failure.
pub(super) const AUTH_FAILURE_DELAY: Duration = Duration::from_millis(100);

/// Whether a connection may be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadPermission {
    /// The connection may be read.
    Read,
    /// Not now: the server has too many requests in flight.
    Wait,
    /// The client disconnected while its requests waited. They are dropped, and the connection is
    /// closed.
    Drop,
}

impl ConnectionTask {
    /// Decides whether the connection may be read, based on the number of requests in flight on the
    /// server. If the connection must wait and has requests in flight itself, the responses to
    /// those requests wake the task. If it has none, the task checks again after the stall time.
    pub(super) fn read_permission(
        &mut self,
        cx: &mut Context<'_>,
        outstanding: usize,
    ) -> ReadPermission {
        let limits = &self.service.settings.config.limits;
        let total = self.service.inbox.outstanding_requests();
        if outstanding > 0 && total > limits.outstanding_requests_max as usize {
            return ReadPermission::Wait;
        }
        let is_full = limits.requests.requests_max.is_some_and(|max| total >= max as usize);
        if !is_full {
            self.stall.sleep = None;
            let has_waited = self.stall.since.take().is_some();
            return if has_waited && self.should_drop_requests(cx) {
                ReadPermission::Drop
            } else {
                ReadPermission::Read
            };
        }
        let stall_time = limits.requests.stall;
        if self.stall.since.is_none() {
            self.stall.since = Some(self.service.clock.now());
            let counters = &mut lock(&self.worker.counters).metrics.counters;
            counters.request_throttle_wait_count += 1;
        }
        let next = || Instant::now() + stall_time;
        let sleep = self.stall.sleep.get_or_insert_with(|| Box::pin(sleep_until(next())));
        while sleep.as_mut().poll(cx).is_ready() {
            sleep.as_mut().reset(next());
        }
        ReadPermission::Wait
    }

    /// Returns true if the waiting requests must be dropped because their client has disconnected.
    /// They were never read, so their number is unknown, and the metrics count them as one request.
    fn should_drop_requests(&mut self, cx: &mut Context<'_>) -> bool {
        let throttle = &self.service.settings.config.limits.requests;
        if !throttle.stale_without_connection || !self.is_client_gone(cx) {
            return false;
        }
        if std::mem::replace(&mut self.stall.is_counted, true) {
            return throttle.drop_stale;
        }
        let counters = &mut lock(&self.worker.counters).metrics.counters;
        if throttle.drop_stale {
            counters.stale_requests_dropped += 1;
        } else {
            counters.stale_requests += 1;
        }
        throttle.drop_stale
    }

    /// Whether the client has closed its side, even if some of its bytes are still unread.
    fn is_client_gone(&self, cx: &mut Context<'_>) -> bool {
        match pin!(self.stream.socket().ready(Interest::READABLE)).poll(cx) {
            Poll::Ready(Ok(ready)) => ready.is_read_closed(),
            Poll::Ready(Err(_)) => true,
            Poll::Pending => false,
        }
    }
}
