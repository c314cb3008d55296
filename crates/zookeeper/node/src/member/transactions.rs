//! The transactions that requests produce, for hosts whose engine orders requests.

use super::Member;
use crate::shared::SharedTreeAccess;
use base::Zxid;
use broadcast::ItemBytes;

impl<S: SharedTreeAccess> Member<S> {
    /// From now on, keeps the transactions that requests produce, until
    /// [`Member::take_transactions`] takes them.
    pub fn keep_transactions(&mut self) {
        self.keeper.keep_transactions();
    }

    /// The transactions applied since the last call, in order.
    pub fn take_transactions(&mut self) -> Vec<(Zxid, ItemBytes)> {
        self.keeper.take_transactions()
    }
}
