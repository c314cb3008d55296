//! How a member shares the tree with the host's connections.

use keeper::{ClientConnections, WatchTable};
use std::cell::RefCell;
use std::rc::Rc;
use tree::Tree;

/// The host's storage for the tree, the watches and the connections. The server guards them with a
/// lock on which readers do not contend with each other. The simulator simply owns them.
pub trait SharedTreeAccess {
    /// Reads the tree, concurrently with other readers.
    fn read<R>(&self, act: impl FnOnce(&Tree) -> R) -> R;

    /// Reads the tree, and gives access to the connections.
    fn with_clients<R>(&self, act: impl FnOnce(&Tree, &mut dyn ClientConnections) -> R) -> R;

    /// Changes the tree, the watches and the connections. The host blocks all readers of the tree
    /// until `act` returns. Watch events reach the connections during that time, so no client can
    /// read a change before its watchers are notified.
    fn write<R>(
        &self,
        act: impl FnOnce(&mut Tree, &mut WatchTable, &mut dyn ClientConnections) -> R,
    ) -> R;
}

/// The shared state of a single-threaded host. There is no lock, and a clone is another handle to
/// the same state. `C` is the host's connection table.
#[allow(missing_debug_implementations)]
pub struct SingleThreadTreeAccess<C>(pub Rc<RefCell<SingleThreadState<C>>>);

/// The tree, the watches and the connections of a single-threaded host.
#[allow(missing_debug_implementations)]
pub struct SingleThreadState<C> {
    /// The tree.
    pub tree: Tree,
    /// The watches of all connections.
    pub watches: WatchTable,
    /// The connections.
    pub table: C,
}

impl<C: Default> SingleThreadTreeAccess<C> {
    /// The state of a member that has no connections yet.
    #[must_use]
    pub fn new(tree: Tree) -> SingleThreadTreeAccess<C> {
        let (watch_table, table) = (WatchTable::default(), C::default());
        SingleThreadTreeAccess(Rc::new(RefCell::new(SingleThreadState {
            tree,
            watches: watch_table,
            table,
        })))
    }
}

impl<C> Clone for SingleThreadTreeAccess<C> {
    fn clone(&self) -> SingleThreadTreeAccess<C> {
        SingleThreadTreeAccess(Rc::clone(&self.0))
    }
}

impl<C: ClientConnections> SharedTreeAccess for SingleThreadTreeAccess<C> {
    fn read<R>(&self, act: impl FnOnce(&Tree) -> R) -> R {
        act(&self.0.borrow().tree)
    }

    fn with_clients<R>(&self, act: impl FnOnce(&Tree, &mut dyn ClientConnections) -> R) -> R {
        let SingleThreadState { tree, table, .. } = &mut *self.0.borrow_mut();
        act(tree, table)
    }

    fn write<R>(
        &self,
        act: impl FnOnce(&mut Tree, &mut WatchTable, &mut dyn ClientConnections) -> R,
    ) -> R {
        let SingleThreadState { tree, watches: watch_table, table } = &mut *self.0.borrow_mut();
        act(tree, watch_table, table)
    }
}
