//! Ports for tests that must know a port before a server binds it, or while the server is down.
//!
//! Binding port 0 and closing the socket is not enough: the system can then assign the same port to
//! any process. This module uses ports above Linux's ephemeral range, because the system never
//! assigns those ports by itself. A process reserves the ports in blocks. It holds a block by
//! listening on the block's first port until the process exits.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// The ports above these belong to the stored data in `tests/e2e/testdata/releases`.
const PORTS: Range<u16> = 61_000..65_500;
const BLOCK_PORTS: u16 = 30;

/// The blocks that this process holds.
struct ReservedPorts {
    /// The first port of each block, oldest first, and the socket that reserves the block.
    blocks: VecDeque<(u16, TcpListener)>,
    /// The ports of the newest block that have not been given out.
    unused: Range<u16>,
}

/// A port, for TCP or UDP, that has no listener and is not given to any other test.
///
/// A process that has used up all 4,350 ports gets its oldest ones again.
///
/// # Panics
/// If other processes hold all ports.
#[must_use]
pub fn free_port() -> u16 {
    static HELD: Mutex<ReservedPorts> =
        Mutex::new(ReservedPorts { blocks: VecDeque::new(), unused: 0..0 });
    let mut ports = HELD.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        match ports.unused.next() {
            // A killed test can leave a server behind, so check that the port is free. Check by
            // connecting, not by binding: a child process that is forked at this moment would
            // inherit the bound socket, and keep it open until the child calls `exec`.
            Some(port) if TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() => return port,
            Some(_) => {}
            None => ports.take_block(),
        }
    }
}

impl ReservedPorts {
    fn take_block(&mut self) {
        let reserve = |port| Some((port, TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?));
        let new = PORTS.step_by(BLOCK_PORTS.into()).find_map(reserve);
        let block = new.or_else(|| self.blocks.pop_front()).expect("no block of ports is free");
        self.unused = block.0 + 1..block.0 + BLOCK_PORTS;
        self.blocks.push_back(block);
    }
}

#[cfg(test)]
mod tests {
    use super::{BLOCK_PORTS, free_port};
    use std::collections::BTreeSet;

    #[test]
    fn no_port_is_given_twice() {
        let many = usize::from(BLOCK_PORTS) + 5;
        let ports: BTreeSet<u16> = (0..many).map(|_| free_port()).collect();
        assert_eq!(ports.len(), many);
    }
}
