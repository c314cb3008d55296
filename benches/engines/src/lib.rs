//! Benchmarks Quorate's Raft and Paxos engines against other libraries. Each implementation runs
//! three members in one thread, under the same load.
//!
//! An [`Ensemble`] puts items (opaque commands) into a total order. All three members append each
//! item to an in-memory log and acknowledge it. After the commit, each member applies the item to
//! its state machine, an [`Applied`]. Queues replace the network and memory replaces the disks,
//! both without latency, so only the cost of the protocol is measured. `cargo bench` prints the CPU
//! time and instructions per entry; `README.md` explains what is comparable and what is not.

mod applied;
mod load;
mod omnipaxos;
mod openraft;
mod ours;
mod tikv;

pub use applied::Applied;
pub use load::Load;

/// Three members, one of which is the leader.
pub trait Ensemble {
    /// Orders all items of the load, and returns when every member has applied them.
    fn run(&mut self, load: &Load);

    /// The applied state of each member.
    fn applied(&self) -> Vec<Applied>;
}

/// An implementation under comparison.
pub struct Candidate {
    /// The name in the output and in filters.
    pub name: &'static str,
    /// Starts an ensemble that has a leader.
    pub start: fn() -> Box<dyn Ensemble>,
}

/// The form in which messages cross a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    /// In-memory structs, without serialization.
    Structs,
    /// Serialized bytes, without a checksum.
    Bytes,
}

/// All compared implementations, Quorate's first.
pub const CANDIDATES: &[Candidate] = &[
    Candidate { name: "quorate", start: || Box::new(ours::Members::raft()) },
    Candidate { name: "quorate-paxos", start: || Box::new(ours::Members::paxos()) },
    Candidate { name: "omnipaxos", start: || Box::new(omnipaxos::Members::start(Link::Structs)) },
    Candidate {
        name: "omnipaxos-bytes",
        start: || Box::new(omnipaxos::Members::start(Link::Bytes)),
    },
    Candidate { name: "tikv", start: || Box::new(tikv::Members::start(Link::Structs)) },
    Candidate { name: "tikv-bytes", start: || Box::new(tikv::Members::start(Link::Bytes)) },
    Candidate { name: "openraft", start: || Box::new(openraft::Members::start()) },
];

/// The measured function. The instruction counter finds it by name, so it must not be inlined.
#[inline(never)]
pub fn measured(ensemble: &mut dyn Ensemble, load: &Load) {
    ensemble.run(load);
    std::hint::black_box(ensemble);
}

/// The number of entries that a log keeps in memory. Older entries are dropped.
const RECENT: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::{CANDIDATES, Load};

    #[test]
    fn every_candidate_applies_the_same_items_on_all_members() {
        for candidate in CANDIDATES {
            for window in [1, 16, 256] {
                let mut ensemble = (candidate.start)();
                let loads = [Load::new(3000, 16, window), Load::new(100, 128, window)];
                let mut due = super::Applied::default();
                for load in &loads {
                    ensemble.run(load);
                    load.items.iter().for_each(|item| due.apply(item));
                    assert_eq!(ensemble.applied(), [due; 3], "{} {window}", candidate.name);
                }
            }
        }
    }
}
