//! Macros for the adapter code that is the same for Raft, Paxos and Totem, apart from the types.
//! These engines have methods with the same names and signatures, but no common trait declares
//! them.

/// Implements `StartEngine` for a configuration with the fields `engine` and `membership`.
macro_rules! start_engine {
    ($config:ty, $engine:ty) => {
        impl StartEngine for $config {
            fn start(&self, from: Beginning<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
                let Self { engine, membership } = self.clone();
                let me = engine.me;
                let started =
                    Elected::start(me, membership, from, |log, addresses, rng, now, out| {
                        <$engine>::open(engine, log, addresses, rng, now, out)
                    })?;
                Ok(Box::new(started))
            }
        }
    };
}

/// Implements the methods of `JournalEngine` that just call the engine's own method of the same
/// name. The argument `leader` adds the methods that exist only in engines with a leader.
macro_rules! delegate {
    () => {
        fn members_in_force(&self) -> &replication::Configuration {
            Self::members_in_force(self)
        }

        fn view(&self) -> trace::view::RoleView {
            Self::view(self)
        }

        fn relations(&self) -> replication::Relations {
            Self::relations(self)
        }

        fn set_profile(&mut self, profile: replication::Profile, out: &mut Vec<broadcast::Output>) {
            Self::set_profile(self, profile, out);
        }

        fn follow_addresses_of_log(&mut self) {
            Self::follow_addresses_of_log(self);
        }
    };
    (leader) => {
        delegate!();

        fn leader(&self) -> Option<base::NodeId> {
            Self::leader(self)
        }

        fn learner(&self, link: broadcast::LinkId) -> Option<(base::NodeId, base::Zxid)> {
            Self::learner(self, link)
        }

        fn may_reconfigure(&self) -> bool {
            Self::may_reconfigure(self)
        }
    };
}

pub(super) use {delegate, start_engine};
