//! Kills a server together with its child processes, as a power failure would.
//!
//! PostgreSQL has a process for each connection, and each is in its own process group. These
//! processes keep running for a while after the main process is killed. A new server refuses to
//! start as long as one of them is attached to the old shared memory.

use anyhow::Result;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs;
use std::process::Child;
use std::time::Duration;

/// Kills `parent` and its children, and returns when all of them have exited.
pub(crate) fn kill_with_children(parent: &mut Child) -> Result<()> {
    // Stop the parent first. A stopped process neither forks nor reaps, so the pids of its children
    // stay valid.
    let pid = Pid::from_child(parent);
    kill_process(pid, Signal::STOP)?;
    let stopped_or_exited = WaitIdOptions::STOPPED | WaitIdOptions::EXITED;
    waitid(WaitId::Pid(pid), stopped_or_exited | WaitIdOptions::NOWAIT)?;
    while let children @ [_, ..] = running_children(pid)?.as_slice() {
        children.iter().try_for_each(|&child| kill_process(child, Signal::KILL))?;
        // Poll, because only a process's parent can wait for it.
        std::thread::sleep(Duration::from_millis(1));
    }
    parent.kill()?;
    parent.wait()?;
    Ok(())
}

/// The children of `parent` that have not exited.
fn running_children(parent: Pid) -> Result<Vec<Pid>> {
    let parent = parent.as_raw_nonzero().to_string();
    let child = |entry: fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        // The format is `PID (NAME) STATE PARENT ...`, and the name may contain any character.
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        (fields.next()? != "Z" && fields.next()? == parent).then_some(pid)
    };
    Ok(fs::read_dir("/proc")?.flatten().filter_map(child).collect())
}
