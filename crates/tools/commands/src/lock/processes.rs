//! Finds all descendants of this process, whatever process groups and sessions they have created.

use platform::ProcessEntry;
use rustix::process::{Pid, Signal, getpid, kill_process};
use std::collections::BTreeMap;

/// The descendants that were running at the last look. They are remembered because not every
/// system lets this process adopt orphans, which then no longer descend from it.
#[derive(Default)]
pub(crate) struct Descendants(Vec<ProcessEntry>);

impl Descendants {
    /// Drops the processes that have exited, and adds the new ones after their parents.
    pub(crate) fn refresh(&mut self) {
        let is_known = |process: &ProcessEntry| {
            self.0.iter().any(|it| (it.pid, it.started) == (process.pid, process.started))
        };
        let (mut found, others): (Vec<_>, Vec<_>) =
            platform::list_processes().into_iter().partition(is_known);
        let mut children: BTreeMap<i32, Vec<ProcessEntry>> = BTreeMap::new();
        for process in others {
            children.entry(Pid::as_raw(process.parent)).or_default().push(process);
        }
        let mut parents: Vec<Pid> = found.iter().map(|it| it.pid).chain([getpid()]).collect();
        while let Some(parent) = parents.pop() {
            let processes = children.remove(&parent.as_raw_pid()).unwrap_or_default();
            parents.extend(processes.iter().map(|it| it.pid));
            found.extend(processes);
        }
        self.0 = found;
    }

    /// Sends a signal to all current descendants.
    pub(crate) fn signal(&mut self, signal: Signal) {
        self.refresh();
        for process in &self.0 {
            let _ = kill_process(process.pid, signal); // it may have exited already
        }
    }

    pub(crate) fn pids(&self) -> Vec<i32> {
        self.0.iter().map(|process| process.pid.as_raw_pid()).collect()
    }
}
