//! Who may found an ensemble.

/// When a member without data founds a new ensemble, instead of waiting to join an existing one.
///
/// A member cannot tell a new disk from a replaced one, and a silent voter may hold all the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum BootstrapPolicy {
    /// Only when all voters are connected and empty, or if this member alone is a quorum.
    #[default]
    All,
    /// Together with a quorum of empty voters, as ZooKeeper does. The ensemble is provisional until
    /// the other voters have joined.
    Quorum,
    /// Never. The member still takes part if another member founds the ensemble with all voters.
    Never,
}

impl BootstrapPolicy {
    /// The names in configuration files. The first is the default.
    pub const NAMES: [&'static str; 3] = ["all", "quorum", "never"];

    /// The value with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<BootstrapPolicy> {
        let all = [BootstrapPolicy::All, BootstrapPolicy::Quorum, BootstrapPolicy::Never];
        all.into_iter().find(|value| BootstrapPolicy::NAMES[*value as usize] == name)
    }
}
