//! Reads the system's memory limit and what is charged against it, has the driver review the
//! memory, and raises an alarm when the tree or the process is close to its limit.

use crate::process::memory::SystemMemoryLimit;
use crate::process::periodic::PeriodicThread;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::status::alarms::{AlarmKind, CHECK_INTERVAL};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Starts the thread that evaluates the alarms that need no disk access. It waits neither for the
/// disk nor for the driver.
pub(crate) fn start_alarm_thread(state: &Arc<SharedServerState>) -> io::Result<PeriodicThread> {
    let state = Arc::clone(state);
    let mut known = SystemMemoryLimit::read();
    let mut other_charges = known.other_charges();
    let mut next_check = Instant::now();
    let check = move || {
        if Instant::now() >= next_check {
            next_check = Instant::now() + CHECK_INTERVAL;
            let limit = SystemMemoryLimit::read();
            if std::mem::replace(&mut known, limit) != limit {
                *lock(&state.published.system_memory) = Some(limit);
                other_charges = limit.other_charges();
            }
            state.published.alarms.set(AlarmKind::Memory, memory_alarm_message(&state));
        }
        state.published.other_charges.store(other_charges.bytes(), Ordering::Relaxed);
        // The driver reviews the memory in its rounds. Watches and buffers grow without any.
        state.scheduler.slow_disk.wake();
    };
    PeriodicThread::start("alarms", REVIEW_INTERVAL, Box::new(check))
}

/// The message of [`AlarmKind::Memory`], if it must be raised.
fn memory_alarm_message(server_state: &SharedServerState) -> Option<String> {
    let used = server_state.shared.tree().memory();
    let max = server_state.published.tree_limit.load(Ordering::Relaxed);
    if server_state.published.is_memory_short.load(Ordering::Relaxed) {
        let others = server_state.published.other_charges.load(Ordering::Relaxed);
        let mut message = format!(
            "the process is close to its memory limit, so the tree cannot grow beyond {max} bytes: \
             delete znodes, give the servers more memory, or compact it: on one server at a time, \
             take a snapshot and restart"
        );
        if others > 0 {
            message += &format!(
                "; sockets, tmpfs, the kernel and other processes take {others} bytes of the limit"
            );
        }
        return Some(message);
    }
    let state = match used {
        _ if used >= max => "writes that grow it are refused",
        _ if used >= max / 100 * MEMORY_ALARM_PERCENT => "writes that grow it will soon be refused",
        _ => return None,
    };
    Some(format!(
        "the tree uses {used} of {max} bytes (quorate.maxTreeBytes), and {state}: delete znodes, \
         or give all servers more memory; `quorate top` shows where the data is"
    ))
}

/// The longest time between two reviews. Clients can add a few megabytes of watches in it.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);
/// The share of its limit at which the tree raises the alarm.
const MEMORY_ALARM_PERCENT: usize = 90;
