//! Behaviour that clients see, compared with ZooKeeper's.

mod c_client;
mod data_files;
mod deviations;
mod differential;
mod linearizable_reads;
mod local_sessions;
mod read_only;
mod sequences;
mod session_moves;
