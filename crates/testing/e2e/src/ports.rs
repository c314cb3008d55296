//! Ports that stay reserved for a server while it is down, so that it can restart on them.
//!
//! They are above the system's ephemeral port range. A process allocates them in blocks and
//! reserves each block with a file lock, so that no other test process uses the same ports.

use anyhow::{Context, Result, bail};
use std::env;
use std::fs::{self, File, TryLockError};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Mutex, PoisonError};

/// The first port of the first block.
const FIRST_PORT: u16 = 61_000;
/// How many blocks there are, and how many ports each has.
const BLOCKS: u16 = 150;
const BLOCK_PORTS: u16 = 30;

/// The blocks that this process holds.
#[derive(Debug)]
struct Held {
    /// The number of each block, with its lock file. The lock is released when the file is closed.
    locks: Vec<(u16, File)>,
    /// How many ports of the last block have been allocated.
    used: u16,
}

/// A port that no other test gets while this process lives, and on which no process listens now.
///
/// # Errors
/// If no port is left, or the lock files cannot be used.
pub(crate) fn lasting_port() -> Result<u16> {
    static HELD: Mutex<Held> = Mutex::new(Held { locks: Vec::new(), used: BLOCK_PORTS });
    let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if held.used == BLOCK_PORTS {
            held.take_block()?;
        }
        let block = held.locks.last().map_or(0, |(block, _)| *block);
        let port = FIRST_PORT + block * BLOCK_PORTS + held.used;
        held.used += 1;
        if TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok() {
            return Ok(port);
        }
    }
}

impl Held {
    fn take_block(&mut self) -> Result<()> {
        let directory = env::temp_dir().join("quorate-e2e-ports");
        fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
        for block in (0..BLOCKS).filter(|b| self.locks.iter().all(|(held, _)| held != b)) {
            let path = directory.join(block.to_string());
            let open = File::options().create(true).truncate(false).write(true).open(&path);
            let file = open.with_context(|| path.display().to_string())?;
            match file.try_lock() {
                Ok(()) => {
                    self.locks.push((block, file));
                    self.used = 0;
                    return Ok(());
                }
                Err(TryLockError::WouldBlock) => {}
                Err(TryLockError::Error(error)) => return Err(error).context("a block's lock"),
            }
        }
        bail!("no block of ports is free")
    }
}

#[cfg(test)]
mod tests {
    use super::{BLOCK_PORTS, lasting_port};
    use std::collections::BTreeSet;

    #[test]
    fn no_port_is_given_twice() {
        let many = usize::from(BLOCK_PORTS) + 5;
        let ports: BTreeSet<u16> = (0..many).map(|_| lasting_port().unwrap()).collect();
        assert_eq!(ports.len(), many);
    }
}
