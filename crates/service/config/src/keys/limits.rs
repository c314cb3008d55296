//! Keys for the memory budget, and for the limits on what clients store in the tree.

use super::Disposition::Honoured;
use super::Fallback::Derived;
use super::{Key, SIZE, keys};

pub(super) const ROWS: &[Key] = keys! {
    Own "quorate.memoryBudget" SIZE, Derived("the lowest of the cgroup's, the process's and the machine's limits"),
        Honoured, "Memory that the server may use; the defaults of other limits are shares of it";
};
