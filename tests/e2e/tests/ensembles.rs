//! Replication between Quorate and ZooKeeper members, with and without faults.

mod crash;
mod divergence;
mod load;
mod observer_masters;
mod oracle;
mod partitions;
mod priorities;
mod smoke;
mod synchronization;
