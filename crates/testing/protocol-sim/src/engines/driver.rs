//! Performs the effects that hosts request: connections, syncs, starts and crashes.

use crate::engines::events::{Event, World};
use crate::engines::host::{Effect, Job, Link};
use crate::engines::judge::Step;
use broadcast::Input;
use sim_kit::net::{self, LinkEvent, LinkNotice};
use std::time::Duration;

impl World {
    pub(crate) fn perform(&mut self, index: usize, effect: Effect) -> Step {
        let run = self.members[index].host.run;
        match effect {
            Effect::Send { link, bytes } => {
                self.mix_bytes(index, &bytes);
                self.net.send(self.now, (index, link), bytes, &mut self.rng);
            }
            Effect::Finish { link } => self.net.finish(self.now, index, link, &mut self.rng),
            Effect::Dial { link, channel, addresses } => {
                self.net.dial(self.now, (index, link), channel, addresses, &mut self.rng);
            }
            Effect::Listen { channel, addresses } => self.net.listen(index, channel, &addresses),
            Effect::Unlisten { channel } => self.net.unlisten(index, Some(channel)),
            Effect::Job(job) => {
                let factor = match job {
                    Job::ReadLog(..) => 1,
                    Job::Reset => 2,
                    Job::Store(_) => 3,
                };
                let delay = self.disk_time(index) * factor;
                self.schedule(delay, Event::Job { member: index, run, job });
            }
            Effect::Ended { reason } => {
                let evidence = format!("node {}: {reason}", self.members[index].host.node.0);
                return crate::engines::judge::violated("no engine fails fatally", evidence);
            }
            Effect::Crash => {}
        }
        self.plan_net();
        Ok(())
    }

    /// Moves the network's pending events into the event queue.
    pub(crate) fn plan_net(&mut self) {
        let decode = |channel, frame: &_| self.subject.decode(channel, frame);
        self.net.record(self.now, &mut self.run.trace, &decode);
        for (delay, event) in std::mem::take(&mut self.net.due) {
            self.schedule(delay, Event::Net(event));
        }
    }

    pub(crate) fn net(&mut self, event: net::Event) -> Step {
        let news = self.net.take(self.now, event, &mut self.rng);
        self.plan_net();
        news.map_or(Ok(()), |news| self.news(news))
    }

    fn news(&mut self, LinkNotice { member, link, what }: LinkNotice) -> Step {
        match what {
            LinkEvent::Received(bytes) => {
                self.mix(&[6, member as u64, bytes.len() as u64]);
                self.with(member, |host, now, scene| host.received(now, link, bytes, scene))
            }
            LinkEvent::Up { channel, accepted, peer } => {
                let host = &mut self.members[member].host;
                host.links.entry(link).or_insert_with(|| Link::new(channel));
                self.mix(&[5, member as u64, peer as u64]);
                if accepted {
                    let theirs = self.members[peer].host.node.0;
                    self.note(member as u64 + 1, &format!("accepts {link:?} from {theirs}"));
                }
                self.with(member, |host, now, scene| {
                    host.handle(now, Input::LinkUp { link, channel }, scene)
                })
            }
            LinkEvent::Down { reason, dialled } => {
                if dialled {
                    self.mix(&[4, member as u64]);
                }
                let reason = reason.to_owned();
                self.with(member, |host, now, scene| host.link_down(now, link, reason, scene))
            }
        }
    }

    pub(crate) fn start(&mut self, index: usize) -> Step {
        let member = &mut self.members[index];
        if member.frozen || member.host.engine.is_some() {
            return Ok(());
        }
        self.counts.starts += 1;
        self.update_file(index);
        let mut rng = self.rng.fork();
        self.run.trace.record(self.now, || sim_kit::Event::Started { member: index });
        self.with(index, |host, now, scene| {
            host.declare(scene)?;
            host.recover(now, &mut rng, scene)
        })?;
        if self.members[index].crash_loop > 0 {
            self.members[index].crash_loop -= 1;
            let (delay, run) =
                (self.between(Duration::ZERO, self.unit), self.members[index].host.run);
            self.schedule(delay, Event::Crash { member: index, run });
        }
        Ok(())
    }

    /// Cuts the power of a member and schedules its restart.
    pub(crate) fn crash(&mut self, index: usize) -> Step {
        if self.members[index].host.engine.is_none() {
            return Ok(());
        }
        self.counts.crashes += 1;
        self.run.trace.record(self.now, || sim_kit::Event::Stopped { member: index });
        let kept = self.members[index].host.disk.writes.survivors(&mut self.rng);
        let member = &mut self.members[index];
        member.host.crash(kept);
        (member.paused, member.sync_trap, member.store_fails) = (false, None, false);
        let deferred = std::mem::take(&mut member.deferred);
        self.net.abandon_all(self.now, index, &mut self.rng);
        self.plan_net();
        // Bytes that arrived while the process was paused are lost in the crash. The deferred
        // `Flow` events for those bytes are rescheduled anyway.
        for event in deferred {
            if let Event::Net(net::Event::Flow { .. }) = event {
                self.schedule(Duration::ZERO, event);
            }
        }
        self.with(index, |host, _, scene| host.declare(scene))?;
        if !self.is_manual {
            let delay = self.around(self.unit);
            self.schedule(delay, Event::Start { member: index });
        }
        Ok(())
    }

    /// Resumes a paused member, and sends it a read request before the events that it missed. The
    /// member does not yet know that time has passed, so it may believe that it is still the
    /// leader.
    pub(crate) fn resume(&mut self, index: usize) -> Step {
        let member = &mut self.members[index];
        if member.frozen || !std::mem::take(&mut member.paused) {
            return Ok(());
        }
        let id = self.next_id;
        self.next_id += 1;
        self.read(index, id)?;
        let member = &mut self.members[index];
        for event in std::mem::take(&mut member.deferred) {
            self.schedule(Duration::ZERO, event);
        }
        Ok(())
    }

    pub(crate) fn checkpoint(&mut self, index: usize) -> Step {
        let delay = self.around(self.options.checkpoint);
        self.schedule(delay, Event::Checkpoint { member: index });
        let host = &mut self.members[index].host;
        if host.engine.is_none() || host.silent || !host.can_checkpoint() {
            return Ok(());
        }
        let (judge, at) = (&self.judge, host.state.last);
        host.disk.checkpoint(host.state, self.options.kept, |chain| judge.is_decided(chain));
        self.counts.checkpoints += 1;
        self.with(index, |host, now, scene| host.handle(now, Input::Checkpointed { at }, scene))
    }

    pub(crate) fn begin_sync(&mut self, index: usize) -> Step {
        let member = &mut self.members[index];
        if member.host.engine.is_none() || !member.host.disk.begin_sync() {
            return Ok(());
        }
        if member.sync_trap == Some(true) {
            return self.crash(index);
        }
        let run = member.host.run;
        let delay = self.disk_time(index);
        self.schedule(delay, Event::Synced { member: index, run });
        Ok(())
    }

    pub(crate) fn synced(&mut self, index: usize) -> Step {
        let synced = self.members[index].host.disk.end_sync();
        if self.members[index].sync_trap == Some(false) {
            return self.crash(index);
        }
        match synced {
            Ok(upto) => {
                self.mix(&[3, index as u64, upto.0]);
                self.with(index, |host, now, scene| host.durable(now, upto, scene))
            }
            Err(at) => {
                self.with(index, |host, now, scene| {
                    host.handle(now, Input::DiskFailed { at }, scene)
                })?;
                // The member restarts later, with a disk that works again.
                let (delay, run) = (self.around(self.unit * 2), self.members[index].host.run);
                self.schedule(delay, Event::Crash { member: index, run });
                Ok(())
            }
        }
    }

    /// Completes a job, or fails it if a fault is armed.
    pub(crate) fn complete(&mut self, index: usize, job: Job) -> Step {
        self.counts.log_reads += u64::from(matches!(job, Job::ReadLog(..)));
        if let Job::Store(link) = job
            && std::mem::take(&mut self.members[index].store_fails)
        {
            return self.with(index, |host, now, scene| host.not_stored(now, link, scene));
        }
        self.with(index, |host, now, scene| host.complete(now, job, scene))
    }

    fn disk_time(&mut self, index: usize) -> Duration {
        let factor = self.members[index].disk_factor;
        self.around(self.options.sync) * factor as u32
    }
}
