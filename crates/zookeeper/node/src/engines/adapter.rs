//! Macros for the adapter code that is the same for Raft, Paxos and Totem, apart from the types.

/// Defines the type `$config`, from which the engine `$engine` starts. `Config` must name the
/// engine's own configuration. `configuration_parser` is for engines that recognize
/// reconfigurations in their log.
macro_rules! engine_config {
    ($config:ident, $engine:ty, $title:literal $(, configuration_parser = $parser:expr)?) => {
        #[doc = concat!("The configuration of a ", $title, " member.")]
        #[derive(Clone, Debug)]
        pub struct $config {
            /// The configuration of the engine.
            pub engine: Config,
            /// The members in the configuration file, which apply until a log entry replaces them.
            /// The addresses in the file apply until an entry with a later version sets new ones.
            /// If dynamic reconfiguration is disabled ([`keeper::Config::reconfig_enabled`]), the
            /// addresses in the file always apply.
            pub membership: Membership,
        }

        impl $config {
            /// The default configuration for the member `own`. That member need not be part of the
            /// membership yet.
            ///
            /// # Errors
            /// If the engine cannot run with these members.
            pub fn new(
                own: &wire::quorum::ServerSpec,
                cluster: u64,
                membership: Membership,
            ) -> Result<Self, replication::ConfigurationError> {
                let me = NodeId(own.id().cast_unsigned());
                let mut engine = Config::new(me, cluster, to_engine_configuration(&membership)?);
                engine.listen = super::journal_adapter::peer_addresses(own);
                $(engine.configuration_parser = $parser;)?
                Ok(Self { engine, membership })
            }
        }

        impl StartEngine for $config {
            fn start(&self, from: EngineStartParams<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
                let Self { engine, membership } = self.clone();
                let me = engine.me;
                let started =
                    JournalEngineAdapter::start(me, membership, from, |log, addresses, rng, now, out| {
                        <$engine>::open(engine, log, addresses, rng, now, out)
                    })?;
                Ok(Box::new(started))
            }
        }
    };
}

/// Implements the methods of `JournalEngine` that Raft and Paxos have with the same signatures. The
/// module must have a function `engine_role` that translates the engine's roles.
macro_rules! delegate {
    () => {
        fn view(&self) -> trace::view::RoleDescription {
            Self::view(self)
        }

        fn leader(&self) -> Option<base::NodeId> {
            Self::leader(self)
        }

        fn learner(&self, link: broadcast::LinkId) -> Option<(base::NodeId, base::Zxid)> {
            Self::follower_progress(self, link)
        }

        fn may_reconfigure(&self) -> bool {
            Self::may_reconfigure(self)
        }

        fn engine_status(&self) -> EngineStatus {
            let status = self.status();
            let progress = |(node, (matched, _))| (node, (matched, self.is_synced(node)));
            EngineStatus {
                role: engine_role(status.role),
                serving: status.serving,
                configuration: status.configuration,
                followers: status.followers.into_iter().map(progress).collect(),
            }
        }
    };
}

pub(super) use {delegate, engine_config};
