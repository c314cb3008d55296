//! Runs the hand-overs under `shuttle`, in seeded random interleavings of their threads.
//!
//! A lost wake-up shows as a deadlock, or as a run that exceeds the limit on steps. The model has
//! no member timer, whose next round would hide the loss.

#![allow(clippy::duplicate_mod, reason = "the same code is compiled with other primitives")]

#[path = "commit_thread.rs"]
mod commit_thread;
#[path = "helper_thread.rs"]
mod helper_thread;
#[path = "mailbox.rs"]
mod mailbox;
mod model;
#[path = "scheduler.rs"]
mod scheduler;
#[path = "standby.rs"]
mod standby;

/// A timeout can expire at any step of the other threads.
mod primitives {
    pub(super) use shuttle::{sync, thread};
    use std::time::Duration;

    pub(super) fn park_timeout(_: Duration) {
        thread::yield_now();
    }

    /// Tokio's `Notify`, but other threads may run just before a wait begins.
    #[derive(Debug, Default)]
    pub(super) struct Notify(tokio::sync::Notify);

    impl Notify {
        pub(super) async fn notified(&self) {
            thread::yield_now();
            self.0.notified().await;
        }
    }

    impl std::ops::Deref for Notify {
        type Target = tokio::sync::Notify;

        fn deref(&self) -> &Self::Target {
            &self.0
        }
    }
}

use model::{Commits, check};

#[test]
fn every_write_becomes_durable() {
    check(Commits::ALL, |server| {
        (0..3).for_each(|client| server.write(client));
        server.wait_until(|progress| progress.durable == 3);
    });
}

#[test]
fn a_thread_that_borrows_the_driver_passes_on_the_writes_that_it_held_up() {
    check(Commits::ALL, |server| {
        server.write(1);
        server.scheduler.with_idle_driver(server, |_| ());
        server.scheduler.with_driver(server, |_| ());
        server.wait_until(|progress| progress.durable == 1);
    });
}

#[test]
fn a_record_that_is_appended_outside_a_round_becomes_durable() {
    check(Commits::ALL, |server| {
        server.write(0);
        server.wait_until(|progress| progress.durable == 1);
        server.scheduler.with_driver(server, |member| member.appended += 1);
        server.wait_until(|progress| progress.durable == 2);
    });
}

#[test]
fn a_member_that_runs_ahead_keeps_working_while_its_disk_hangs() {
    check(&[Commits::Background], |server| {
        server.hang_at_record(2);
        server.write(0);
        server.wait_until(|progress| progress.prepared == 1);
        server.write(1);
        server.wait_until(|progress| progress.is_hanging);
        server.write(0);
        server.wait_until(|progress| progress.prepared == 3);
        server.resume_disk();
        server.wait_until(|progress| progress.durable == 3);
    });
}

#[test]
fn every_workers_connections_are_served_while_the_disk_hangs() {
    check(Commits::ALL, |server| {
        server.hang_at_record(1);
        server.write(1);
        server.wait_until(|progress| progress.is_hanging);
        server.wait_until(|progress| progress.serving_threads.iter().all(|threads| *threads > 0));
        server.resume_disk();
        server.wait_until(|progress| progress.durable == 1);
    });
}

#[test]
fn the_threads_stop_during_a_commit() {
    check(Commits::ALL, |server| {
        server.write(0);
        server.wait_until(|progress| progress.prepared == 1);
    });
}
