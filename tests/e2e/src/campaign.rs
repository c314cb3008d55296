//! Compares two servers by running many random programs.
//!
//! The programs run one after the other on the same pair of servers, each starting from an empty
//! tree. The state that a program leaves behind (the zxid and the root's counters) is the same on
//! both servers. If a program shows a difference, it is rerun alone on a fresh pair. If the
//! difference reproduces, the program is shrunk. If it does not reproduce, the difference depends
//! on earlier programs, and the report says so.

use crate::compare::{Divergence, ServerPair};
use crate::coverage::Coverage;
use crate::generate::{self, CommonRequestSet};
use crate::play::SUPER_DIGEST;
use crate::program::Program;
use crate::servers::{Config, ServerKind};
use crate::shrink::shrink;
use anyhow::Result;
use std::fmt;
use std::time::{Duration, Instant};

/// Which servers to compare, and for how long.
#[derive(Clone, Debug)]
pub struct DifferentialCampaign {
    /// The reference, and the server under test.
    pub kinds: (ServerKind, ServerKind),
    /// The seed of the first program. Later programs use consecutive seeds.
    pub seed: u64,
    /// The number of requests after which the campaign ends, unless it finds a difference first.
    pub requests: usize,
    /// Whether to look for the smallest program that shows a difference.
    pub shrink: bool,
}

/// The progress or final result of a campaign.
#[derive(Debug, Default)]
pub struct Report {
    /// The number of requests that were sent to each server.
    pub requests: usize,
    /// The number of programs that were run.
    pub programs: usize,
    /// The time since the campaign began.
    pub elapsed: Duration,
    /// How often each operation, error and event occurred.
    pub coverage: Coverage,
    /// The first difference, if there was one.
    pub failure: Option<DivergentProgram>,
}

/// A program on which the servers differ.
#[derive(Debug)]
pub struct DivergentProgram {
    /// The seed from which the program was generated.
    pub seed: u64,
    /// The name of the [`ServerProfile`] that the servers ran with.
    pub profile: &'static str,
    /// The program, shrunk if the campaign has shrinking enabled.
    pub program: Program,
    /// The first difference that the program shows.
    pub divergence: Divergence,
    /// Whether the difference reproduces on a fresh pair of servers. If not, it also depends on the
    /// earlier programs.
    pub reproduces_on_fresh_pair: bool,
}

impl fmt::Display for DivergentProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# seed {}, profile {}", self.seed, self.profile)?;
        if !self.reproduces_on_fresh_pair {
            writeln!(f, "# a fresh pair agrees: the programs before this one are needed")?;
        }
        writeln!(f, "{}\n{}", self.program, self.divergence)?;
        match self.program.steps.get(self.divergence.step) {
            Some(step) => write!(f, "that step is\n{step}"),
            None => write!(f, "that is the tree at the end"),
        }
    }
}

/// Options with which both servers run.
#[derive(Debug)]
pub struct ServerProfile {
    /// The name of the profile in reports and on the command line.
    pub name: &'static str,
    lines: &'static [&'static str],
    /// The share of programs that use this profile, in tenths.
    tenths: usize,
}

/// The first profile enables quotas and TTL znodes; the second enables reconfiguration.
pub const PROFILES: &[ServerProfile] = &[
    ServerProfile {
        name: "extended",
        lines: &["extendedTypesEnabled=true", "enforceQuota=true"],
        tenths: 7,
    },
    ServerProfile { name: "plain", lines: &["reconfigEnabled=true"], tenths: 3 },
];
/// Lines of `zoo.cfg` that all profiles share. Session timeouts are much longer than a program
/// takes to run, so that a session cannot expire on one server but not on the other. Fsync is off,
/// since no test here simulates a power failure.
const COMMON_CONFIG_LINES: &[&str] = &[
    "tickTime=2000",
    "minSessionTimeout=30000",
    "maxSessionTimeout=120000",
    "maxClientCnxns=0",
    "4lw.commands.whitelist=*",
    "forceSync=no",
    "snapCount=20000",
    SUPER_DIGEST,
];
/// Servers look for empty containers only once a day, so that no container disappears while a
/// program runs.
const JVM_PROPERTIES: &[&str] = &["znode.container.checkIntervalMs=86400000"];
/// A fresh pair of servers is started after this many programs. This limits how many programs a
/// developer must inspect when a difference depends on several programs.
const PROGRAMS_PER_PAIR: usize = 400;
/// The maximum number of attempts to shrink a program. Each attempt runs on both servers.
const SHRINK_ATTEMPTS: usize = 400;

impl ServerProfile {
    /// The configuration with which both servers start.
    #[must_use]
    pub fn config(&self) -> Config {
        let lines =
            COMMON_CONFIG_LINES.iter().chain(self.lines).map(|line| (*line).to_owned()).collect();
        let properties = JVM_PROPERTIES.iter().map(|line| (*line).to_owned()).collect();
        Config { lines, properties }
    }
}

impl DifferentialCampaign {
    /// Runs programs until enough requests are sent or a difference is found. Calls `progress`
    /// after every program.
    ///
    /// # Errors
    /// If a pair cannot be started.
    pub fn run(&self, mut progress: impl FnMut(&Report)) -> Result<Report> {
        let started = Instant::now();
        let mut report = Report::default();
        let mut seed = self.seed;
        while report.requests < self.requests && report.failure.is_none() {
            for profile in PROFILES {
                let programs = self.programs_per_pair(profile);
                self.run_on_pair(profile, &mut seed, programs, &mut report, |report| {
                    report.elapsed = started.elapsed();
                    progress(report);
                })?;
            }
        }
        report.elapsed = started.elapsed();
        Ok(report)
    }

    /// The dialect of the campaign: the set of requests that both servers treat in the same way.
    #[must_use]
    pub fn dialect(&self) -> CommonRequestSet {
        CommonRequestSet::between(&self.kinds.0, &self.kinds.1)
    }

    /// How many programs a pair with this profile runs.
    fn programs_per_pair(&self, profile: &ServerProfile) -> usize {
        /// The average number of requests in a program.
        const REQUESTS: usize = 500;
        let all = (self.requests / REQUESTS + 1).min(PROGRAMS_PER_PAIR);
        (all * profile.tenths).div_ceil(10)
    }

    fn run_on_pair(
        &self,
        profile: &'static ServerProfile,
        seed: &mut u64,
        programs: usize,
        report: &mut Report,
        mut progress: impl FnMut(&mut Report),
    ) -> Result<()> {
        if report.failure.is_some() || report.requests >= self.requests {
            return Ok(());
        }
        let mut pair = ServerPair::start(&self.kinds, &profile.config())?;
        for _ in 0..programs {
            let program = generate::program(*seed, self.dialect());
            let (divergence, coverage) = pair.run(&program);
            report.coverage.add(&coverage);
            report.requests += program.request_count();
            report.programs += 1;
            progress(report);
            if let Some(divergence) = divergence {
                drop(pair);
                report.failure =
                    Some(self.confirm_divergence(*seed, profile, program, divergence)?);
                return Ok(());
            }
            *seed += 1;
            if report.requests >= self.requests {
                return Ok(());
            }
        }
        Ok(())
    }

    fn confirm_divergence(
        &self,
        seed: u64,
        profile: &'static ServerProfile,
        program: Program,
        divergence: Divergence,
    ) -> Result<DivergentProgram> {
        let profile_name = profile.name;
        let Some(found) = self.run_on_fresh_pair(profile, &program)? else {
            let reproduces_on_fresh_pair = false;
            return Ok(DivergentProgram {
                seed,
                profile: profile_name,
                program,
                divergence,
                reproduces_on_fresh_pair,
            });
        };
        let (program, divergence) = if self.shrink {
            self.shrink_program(profile, &program, &found)?.unwrap_or((program, found))
        } else {
            (program, found)
        };
        Ok(DivergentProgram {
            seed,
            profile: profile_name,
            program,
            divergence,
            reproduces_on_fresh_pair: true,
        })
    }

    /// Runs a program on a fresh pair.
    ///
    /// # Errors
    /// If the pair cannot be started.
    pub fn run_on_fresh_pair(
        &self,
        profile: &ServerProfile,
        program: &Program,
    ) -> Result<Option<Divergence>> {
        Ok(ServerPair::start(&self.kinds, &profile.config())?.run(program).0)
    }

    /// Looks for the smallest program that shows a difference. Returns that program and its
    /// difference, or `None` if the difference does not reproduce on a fresh pair of servers.
    ///
    /// # Errors
    /// If a pair cannot be started.
    pub fn shrink_program(
        &self,
        profile: &ServerProfile,
        program: &Program,
        divergence: &Divergence,
    ) -> Result<Option<(Program, Divergence)>> {
        let mut program = program.clone();
        program.steps.truncate(divergence.step + 1);
        // The first search keeps using a pair of servers even after they have shown a difference.
        // That saves a restart, but the servers' counters may have diverged, which may mislead the
        // search. If the first search was misled, a second search starts a fresh pair after each
        // difference.
        for reuse in [ServerPairReuse::AsLongAsTheyRun, ServerPairReuse::AsLongAsTheyAgree] {
            let small = self.shrink_on_pairs(profile, &program, reuse)?;
            if let Some(divergence) = self.run_on_fresh_pair(profile, &small)? {
                return Ok(Some((small, divergence)));
            }
        }
        Ok(None)
    }

    fn shrink_on_pairs(
        &self,
        profile: &ServerProfile,
        from: &Program,
        reuse: ServerPairReuse,
    ) -> Result<Program> {
        let mut pair = None;
        let mut start_error = None;
        let small = shrink(from, SHRINK_ATTEMPTS, |candidate| {
            let started =
                pair.take().map_or_else(|| ServerPair::start(&self.kinds, &profile.config()), Ok);
            let mut running = match started {
                Ok(running) => running,
                Err(error) => {
                    start_error.get_or_insert(error);
                    return false;
                }
            };
            let found = running.run(candidate).0;
            let usable = match (&found, reuse) {
                (None, _) => true,
                (Some(found), ServerPairReuse::AsLongAsTheyRun) => found.complete,
                (Some(_), ServerPairReuse::AsLongAsTheyAgree) => false,
            };
            pair = usable.then_some(running);
            found.is_some()
        });
        start_error.map_or(Ok(small), Err)
    }
}

/// How long the shrinker keeps using one pair of servers.
#[derive(Clone, Copy, Debug)]
enum ServerPairReuse {
    AsLongAsTheyRun,
    AsLongAsTheyAgree,
}
