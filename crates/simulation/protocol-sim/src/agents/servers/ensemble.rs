//! A model of the ensemble: one log of the members, a leader while a quorum is connected, and
//! admission. The simulators of the engines check that Raft behaves like this.
//!
//! Of the directories that have had a member's id, only the last that was admitted has a vote.
//! Members reach each other by their lines and their views of gossip, and learn of changes late.

use super::world::ServerWorld;
use agent_core::servers::{MemberChange, MemberRole, ServerLine, ServerLines};
use base::Time;
use sim_kit::Violation;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Default)]
pub(super) struct EnsembleModel {
    /// The committed members; none before the founding.
    pub(super) lines: ServerLines,
    pub(super) leader: Option<usize>,
    /// The token of the directory that is admitted, by the member's id.
    admitted: BTreeMap<i64, u64>,
    /// The members that are in sync, by id, each with the time since when.
    synced: BTreeMap<i64, Time>,
    /// When each member was last in sync.
    last_synced: BTreeMap<i64, Time>,
    /// The changes that have not reached the leader yet, each with its result.
    in_flight: Vec<(MemberChange, ServerLines)>,
}

impl EnsembleModel {
    pub(super) fn is_founded(&self) -> bool {
        !self.lines.members.is_empty()
    }
}

impl ServerWorld {
    pub(super) fn run_ensemble(&mut self) -> Result<(), Violation> {
        for host in self.existing_hosts() {
            if self.hosts[host].is_active(self.now) && self.hosts[host].member().is_some() {
                self.age_role(host);
                self.run_empty_member(host)?;
            }
        }
        self.elect_leader();
        let before = std::mem::take(&mut self.ensemble.synced);
        if let Some(leader) = self.ensemble.leader {
            self.replicate(leader, &before);
        }
        if self.rng.one_in(2)
            && let Some((change, next)) = self.ensemble.in_flight.pop()
        {
            self.commit(&change, next)?;
        }
        Ok(())
    }

    /// Forgets an ensemble that no member has served or knows of. Its founder has withdrawn the
    /// proposal at the very moment of the founding.
    pub(super) fn forget_void_ensemble(&mut self) {
        let is_known = self.hosts.iter().any(|host| host.directory.has_identity);
        if !is_known && self.ensemble.last_synced.is_empty() {
            self.ensemble = EnsembleModel::default();
        }
    }

    /// Whether the vote of this host's directory counts.
    pub(super) fn has_vote(&self, host: usize) -> bool {
        let id = self.hosts[host].member_id();
        self.is_admitted(host) && id.is_some_and(|id| self.ensemble.lines.is_voter(id))
    }

    fn is_admitted(&self, host: usize) -> bool {
        let directory = &self.hosts[host].directory;
        let admitted = directory.id.and_then(|id| self.ensemble.admitted.get(&id));
        directory.has_identity && admitted == Some(&directory.token)
    }

    /// Sends a change through this host's member, which reads the current lines first.
    pub(super) fn propose(&mut self, host: usize, change: MemberChange) {
        let id = self.hosts[host].member_id();
        let is_connected = self.ensemble.leader.is_some_and(|leader| self.can_reach(host, leader));
        let is_member = id.is_some_and(|id| self.ensemble.lines.with_id(id).is_some());
        if is_connected
            && is_member
            && self.hosts[host].is_serving()
            && let Ok(Some(next)) = change.apply(&self.ensemble.lines, self.hosts[host].view())
        {
            self.ensemble.in_flight.insert(0, (change, next));
        }
    }

    /// A member notices late that it has lost its quorum, and later still if it was paused.
    fn age_role(&mut self, host: usize) {
        let member = self.hosts[host].member_mut().expect("it runs");
        member.role_ticks = member.role_ticks.saturating_sub(1);
        if member.role_ticks == 0 {
            member.role = MemberRole::Waiting;
        }
    }

    /// The host that runs this line's member, if `from` reaches it.
    fn connect(&self, from: usize, line: &ServerLine) -> Option<usize> {
        if self.hosts[from].member_id() == Some(line.id) {
            return Some(from);
        }
        let to = self.hosts[from].host_of(line)?;
        let host = &self.hosts[to];
        let has_member = host.member().is_some() && host.member_id() == Some(line.id);
        if has_member && self.can_reach(from, to) { Some(to) } else { None }
    }

    /// An empty member joins an ensemble that its own lines lead to, or founds one.
    fn run_empty_member(&mut self, host: usize) -> Result<(), Violation> {
        let directory = &self.hosts[host].directory;
        if directory.has_identity || !self.rng.one_in(3) {
            return Ok(());
        }
        let lines = directory.lines.clone().expect("a member starts from complete files");
        let peers = Vec::from_iter(lines.members.iter().filter_map(|it| self.connect(host, it)));
        let is_complete = peers.len() == lines.members.len();
        if peers.iter().any(|peer| self.hosts[*peer].directory.has_identity) {
            self.hosts[host].directory.has_identity = true;
            let is_vote_suspended = !self.is_admitted(host);
            self.hosts[host].member_mut().expect("it runs").is_vote_suspended = is_vote_suspended;
        } else if directory.is_permitted && is_complete {
            self.found(host, lines, &peers)?;
        }
        Ok(())
    }

    fn found(
        &mut self,
        by: usize,
        lines: ServerLines,
        founders: &[usize],
    ) -> Result<(), Violation> {
        self.log(by, || format!("founds the ensemble with {lines:?}"));
        if self.ensemble.is_founded() || founders.len() != self.settings.expected {
            let what = format!("host {by} founds {lines:?}, after {:?}", self.ensemble.lines);
            return Err(Violation::new("servers.founding", what));
        }
        for (line, founder) in lines.members.iter().zip(founders) {
            self.ensemble.admitted.insert(line.id, self.hosts[*founder].directory.token);
        }
        self.ensemble.lines = lines;
        self.hosts[by].directory.has_identity = true;
        Ok(())
    }

    fn elect_leader(&mut self) {
        if self.ensemble.leader.is_some_and(|leader| self.can_lead(leader)) {
            return;
        }
        self.ensemble.leader = None;
        let candidate = self.random_host();
        if self.rng.one_in(4) && self.can_lead(candidate) {
            self.log(candidate, || "leads".to_owned());
            self.ensemble.leader = Some(candidate);
        }
    }

    fn can_lead(&self, host: usize) -> bool {
        let is_running =
            self.hosts[host].is_active(self.now) && self.hosts[host].member().is_some();
        let lines = &self.ensemble.lines;
        let reached = lines.voters().filter_map(|line| self.connect(host, line));
        let votes = reached.filter(|voter| self.has_vote(*voter));
        is_running && self.has_vote(host) && 2 * votes.count() > lines.voters().count()
    }

    /// Lets the members that the leader reaches catch up, and readmits them.
    fn replicate(&mut self, leader: usize, synced_before: &BTreeMap<i64, Time>) {
        let lines = self.ensemble.lines.clone();
        for line in &lines.members {
            let Some(host) = self.connect(leader, line) else { continue };
            let is_current = host == leader || self.rng.one_in(3);
            let was_synced = synced_before.contains_key(&line.id) && self.hosts[host].is_serving();
            if !self.hosts[host].directory.has_identity || !(is_current || was_synced) {
                continue;
            }
            if is_current {
                self.hosts[host].directory.lines = Some(lines.clone());
                self.hosts[host].directory.has_data = true;
            }
            if self.rng.one_in(3) {
                self.ensemble.admitted.insert(line.id, self.hosts[host].directory.token);
            }
            if self.is_admitted(host) {
                let since = synced_before.get(&line.id).copied().unwrap_or(self.now);
                self.ensemble.synced.insert(line.id, since);
                self.ensemble.last_synced.insert(line.id, self.now);
            }
            self.confirm_role(host, MemberRole::Following);
        }
        let own = self.hosts[leader].member_id();
        let synced = self.ensemble.synced.keys().copied().filter(|id| Some(*id) != own);
        self.confirm_role(leader, MemberRole::Leading(synced.collect()));
    }

    fn confirm_role(&mut self, host: usize, role: MemberRole) {
        let is_vote_suspended = !self.is_admitted(host);
        let member = self.hosts[host].member_mut().expect("it runs");
        member.role = role;
        member.role_ticks = ROLE_TICKS;
        member.is_vote_suspended = is_vote_suspended;
    }

    fn commit(&mut self, change: &MemberChange, mut next: ServerLines) -> Result<(), Violation> {
        let Some(leader) = self.ensemble.leader else { return Ok(()) };
        let synced = next.voters().filter(|line| self.ensemble.synced.contains_key(&line.id));
        if next.version != self.ensemble.lines.version
            || 2 * synced.count() <= next.voters().count()
        {
            return Ok(());
        }
        self.log(leader, || format!("commits {change:?}: {:?}", next.members));
        next.version += 1;
        let before = std::mem::replace(&mut self.ensemble.lines, next.clone());
        self.hosts[leader].directory.lines = Some(next.clone());
        for line in &before.members {
            if line.is_voter && !next.is_voter(line.id) {
                self.check_removal(change, line)?;
            }
            // A member may or may not learn of its own removal.
            if next.with_id(line.id).is_none()
                && let Some(host) = self.connect(leader, line)
                && self.hosts[host].directory.has_data
                && self.rng.one_in(2)
            {
                self.hosts[host].directory.lines = Some(next.clone());
            }
        }
        Ok(())
    }

    fn check_removal(&mut self, change: &MemberChange, line: &ServerLine) -> Result<(), Violation> {
        if matches!(change, MemberChange::Remove(_) | MemberChange::RemoveNamed(_)) {
            return Ok(());
        }
        self.coverage.dead_voters += 1;
        let EnsembleModel { lines, synced, last_synced, .. } = &self.ensemble;
        let is_recent = |at: &Time| self.now.since(*at) < CHANGE_DELAY_MAX;
        let remaining = lines.voters().filter(|it| last_synced.get(&it.id).is_some_and(is_recent));
        let why = if self.settings.keeps_dead_servers {
            "against the setting"
        } else if remaining.count() < self.settings.voters_min() {
            "without a successor"
        } else if synced.get(&line.id).is_some_and(|since| !is_recent(since)) {
            "while it was in sync"
        } else {
            return Ok(());
        };
        Err(Violation::new("servers.removal", format!("{} was removed {why}", line.name)))
    }
}

const ROLE_TICKS: u64 = 20;
/// What a leader has seen is out of date by this much when its change is committed.
const CHANGE_DELAY_MAX: Duration = Duration::from_secs(6);
