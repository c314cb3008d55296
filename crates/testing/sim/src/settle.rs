//! The final phase of a run: all faults end, and then all clients must be served and all members
//! must agree.

use crate::client::{Client, Phase};
use crate::events::{Event, Step, World};
use crate::server::Host;
use base::Time;
use sim_kit::checker::{Fate, Violation};
use sim_kit::clock::UNIT;
use sim_kit::partition::pairs;
use std::time::Duration;

impl World {
    /// Ends all faults, either for all members or only for a quorum. In the second case, the
    /// members outside the quorum are partitioned away and not repaired.
    pub(crate) fn heal(&mut self) -> Step {
        (self.healed, self.healed_at) = (true, self.now);
        self.note("heal", 0, 0, &[]);
        if self.options.has_random_operator() {
            self.correct_mistakes();
        }
        self.core = self.choose_core();
        self.net.unblock_all();
        for member in 0..self.sites.len() {
            if self.core.contains(&member) {
                self.heal_site(member);
            } else {
                self.freeze(member);
            }
        }
        let is_core = |member: usize| self.core.contains(&member);
        let between: Vec<_> =
            pairs(self.sites.len()).filter(|(a, b)| is_core(*a) != is_core(*b)).collect();
        self.net.block(&between);
        self.net.reflow_all(self.now);
        self.plan_net();
        for client in &mut self.clients {
            client.silent_until = Time::ZERO;
            if client.operates {
                client.script.clear();
            }
        }
        self.abandon_some_sessions();
        let calm = self.options.duration / 4 + Duration::from_secs(1);
        self.schedule(calm, Event::Settle);
        Ok(())
    }

    /// Draws the members to heal: all of them, or a quorum and all observers.
    fn choose_core(&mut self) -> Vec<usize> {
        let mut core = self.listed();
        let Some(ensemble) = self.options.ensemble.as_ref().filter(|e| e.core_only) else {
            return core;
        };
        let voters = ensemble.setup.voters.len();
        let size = self.rng.between(voters as u64 / 2 + 1, voters as u64) as usize;
        let (configurations, whole) = (self.configurations(), self.whole());
        for left in (size + 1..=voters).rev() {
            let out = core[self.rng.below(left as u64) as usize];
            let rest: Vec<usize> = core.iter().copied().filter(|member| *member != out).collect();
            let has_disk = |member: &usize| whole.contains(member) && self.has_vote(*member);
            let able: Vec<usize> = rest.iter().copied().filter(has_disk).collect();
            if configurations.iter().all(|configuration| self.is_quorum(configuration, &able)) {
                core = rest;
            }
        }
        core
    }

    /// Whether a member can count toward a quorum. A member that joined with an empty disk does not
    /// vote until it has caught up, because it looks the same as a member whose disk was replaced.
    fn has_vote(&self, member: usize) -> bool {
        let site = &self.sites[member];
        if self.options.has_journal() { site.has_served } else { site.epochs.held.1 > 0 }
    }

    /// Makes some clients disappear without closing their sessions, which the ensemble must then
    /// expire.
    fn abandon_some_sessions(&mut self) {
        if self.options.ensemble.is_none() || self.options.has_journal() {
            return;
        }
        for index in 0..self.clients.len() {
            if self.clients[index].operates || !self.rng.one_in(4) {
                continue;
            }
            self.clients[index].gone = true;
            self.reached.abandoned += u64::from(self.clients[index].session != 0);
            if let Some(link) = self.clients[index].link().filter(|_| self.rng.one_in(2)) {
                self.drop_link(link);
            }
        }
    }

    fn heal_site(&mut self, member: usize) {
        let among_others = self.options.ensemble.is_some();
        let rate = if among_others { self.calm_rate() } else { UNIT };
        let site = &mut self.sites[member];
        site.boundary = None;
        site.recovery_fuse = None;
        site.slow_sync_until = Time::ZERO;
        site.disk.repair();
        if site.host.as_ref().is_some_and(|host| host.disk_failed) {
            // The operator powers the machine off to repair the disk, so cached data is lost.
            self.crash(member, true);
        }
        if self.has_old_settings(member) || self.has_old_lines(member) {
            self.crash(member, false);
        }
        if among_others {
            self.set_rate(member, rate);
        }
    }

    /// Excludes a member from healing: for the rest of the run it is stopped, paused or isolated.
    fn freeze(&mut self, member: usize) {
        self.sites[member].frozen = true;
        match self.rng.below(3) {
            0 => self.crash(member, true),
            1 => self.sites[member].paused_until = Time(u64::MAX),
            _ => {}
        }
    }

    /// Ends the run if all clients have been served and all members agree; otherwise checks again
    /// later.
    pub(crate) fn settle(&mut self) -> Step {
        if !self.is_settling() {
            self.settle_by = self.now + self.options.settles_within();
        }
        self.check_synced_followers()?;
        let has_abandoned_sessions = self.has_abandoned_sessions()?;
        let quiet = self.links.values().all(|link| {
            // A server may have closed the connection because of a limit. Its client must notice.
            let is_closing = self.options.greedy.is_some() && !link.server_up;
            link.in_flight == 0 && !is_closing
                || !link.client_up
                || !self.core.contains(&link.member)
        });
        let idle = self.required().iter().all(|member| {
            let site = &self.sites[*member];
            site.serves()
                && site.host.as_ref().is_some_and(Host::is_idle)
                && self.follows_its_file(*member)
        });
        // Recipe clients need only a quorum. Other runs check that all members agree.
        let settled = if self.apps.is_empty() {
            self.clients.iter().all(is_done) && quiet && idle && self.agree()
        } else {
            self.apps_have_left()
        };
        if settled && self.enable_reconfig() {
            self.settle_by = self.now + self.options.settles_within();
        } else if settled {
            if !has_abandoned_sessions {
                return self.end();
            }
            // Wait for abandoned sessions to expire, which takes as long as their timeouts.
            self.settle_by = self.settle_by.max(self.now + Duration::from_secs(1));
        }
        if self.now > self.settle_by {
            return Err(Violation::new("liveness", self.what_is_missing(quiet, idle)));
        }
        self.schedule(Duration::from_millis(20), Event::Settle);
        Ok(())
    }

    /// Whether all required members have applied everything that is decided, and have logged
    /// nothing else.
    fn agree(&self) -> bool {
        let decided = self.ledger.decided();
        let has_all = |member: &usize| {
            let site = &self.sites[*member];
            let last = site.host.as_ref().map_or(0, Host::last);
            self.ledger.entry_in(last, site.tip) == decided && site.tip == decided
        };
        self.options.ensemble.is_none() || self.required().iter().all(has_all)
    }

    fn what_is_missing(&self, quiet: bool, idle: bool) -> String {
        let mut waiting: Vec<String> = self
            .clients
            .iter()
            .filter(|client| !is_done(client))
            .map(|c| format!("{:?} {:#x} {:?}", c.phase, c.session, c.outstanding.front()))
            .collect();
        waiting.extend(self.unserved_apps());
        let members: Vec<String> = self
            .required()
            .iter()
            .map(|member| {
                let site = &self.sites[*member];
                let last = site.host.as_ref().map(Host::last);
                let (node, serves, tip) = (site.node.0, site.serves(), site.tip);
                let wanted = site.host.as_ref().map(|it| it.member.keeper().settings_not_in_force());
                let is_idle = site.host.as_ref().map(Host::is_idle);
                format!("{node} serves {serves} applied {last:x?} logged {tip:#x} idle {is_idle:?} wants {wanted:?}")
            })
            .collect();
        let decided = self.ledger.decided();
        format!(
            "members idle {idle}, links quiet {quiet}, decided {decided:#x}: {members:?}, waiting: \
             {waiting:?}"
        )
    }

    fn end(&mut self) -> Step {
        let required = self.required();
        for member in &required {
            self.see_tree(*member)?;
        }
        for client in &mut self.clients {
            // A removed member may lack decided entries, so its clients may not have received all
            // their replies and events.
            let link = client.link().and_then(|link| self.links.get(&link));
            let is_served = link.is_none_or(|link| required.contains(&link.member));
            let is_whole = is_served && !client.gone;
            client.disconnected(if is_whole { Fate::Whole } else { Fate::Broken });
        }
        self.has_ended = true;
        Ok(())
    }
}

fn is_done(client: &Client) -> bool {
    let open = matches!(client.phase, Phase::Open(_)) && !client.reads_alone();
    client.gone || client.outstanding.is_empty() && (open || client.retired)
}
