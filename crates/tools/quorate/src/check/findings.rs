//! Collects the findings of a check, from whose kinds its last line follows.
//!
//! Invariant: the configuration is called valid only if there is no finding. So every warning about
//! a defect or a missing fact goes through [`Findings`]; a plain log line is only advice.

use std::collections::BTreeSet;
use std::fmt::Display;

/// Why a server that starts would not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Defect {
    Settings,
    Certificate,
}

/// What the check could not decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unknown {
    Data,
    Clients,
    JvmFlags,
    Certificate,
    Ports,
}

#[derive(Debug, Default)]
pub(super) struct Findings {
    defects: BTreeSet<Defect>,
    unknowns: BTreeSet<Unknown>,
}

impl Findings {
    /// Logs a warning about a defect.
    pub(super) fn defect(&mut self, kind: Defect, message: impl Display) {
        tracing::warn!("{message}");
        self.defects.insert(kind);
    }

    /// Logs a warning about a missing fact.
    pub(super) fn unknown(&mut self, kind: Unknown, message: impl Display) {
        tracing::warn!("{message}");
        self.unknowns.insert(kind);
    }

    /// Logs the last line of a check that has found no error.
    pub(super) fn log_verdict(&self) {
        let defects = Vec::from_iter(self.defects.iter().map(|it| it.clause())).join(", and ");
        let unknowns = Vec::from_iter(self.unknowns.iter().map(|it| it.clause())).join(", and ");
        match (defects.is_empty(), unknowns.is_empty()) {
            (true, true) => tracing::info!("the configuration is valid"),
            (true, false) => {
                tracing::warn!("the settings have no error, but it is unknown {unknowns}");
            }
            (false, true) => tracing::warn!("a server would start, but {defects}"),
            (false, false) => {
                tracing::warn!("a server would start, but {defects}; it is unknown {unknowns}");
            }
        }
    }
}

impl Defect {
    fn clause(self) -> &'static str {
        match self {
            Defect::Settings => "not with the settings that its clients need",
            Defect::Certificate => "its certificate would be refused",
        }
    }
}

impl Unknown {
    fn clause(self) -> &'static str {
        match self {
            Unknown::Data => "whether the settings suit the data",
            Unknown::Clients => "whether the clients fit the limits",
            Unknown::JvmFlags => "whether ZooKeeper has further settings in its JVM flags",
            Unknown::Certificate => "whether the other members accept the certificate",
            Unknown::Ports => "whether the server can open all its ports",
        }
    }
}
