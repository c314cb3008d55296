//! What callers see when the registry loses its state, loses hosts, or becomes unreachable.

use super::{Answer, Follower, PACE, Query, Step};
use crate::registry::instance::{Health, Instance};
use crate::registry::known::DOUBT_MAX;
use base::{Rng, Time};
use std::time::Duration;

/// A client and its agents, each of which has a fixed response.
struct World {
    follower: Follower,
    now: Time,
    agents: Vec<Option<Answer>>,
}

fn instances(ids: &str, word: Health) -> Vec<(Instance, Health)> {
    let instance = |id: &str| Instance { id: id.to_owned(), weight: 1, ..Instance::default() };
    ids.split_whitespace().map(|id| (instance(id), word)).collect()
}

/// An agent's view: the healthy instances, and the health of the others.
fn knows(index: u64, working: &str, others: &[(&str, Health)]) -> Option<Answer> {
    let mut all = instances(working, Health::Works);
    all.extend(others.iter().flat_map(|(ids, word)| instances(ids, *word)));
    Some(Answer { index, is_partial: false, instances: all })
}

impl World {
    fn new(agents: &[Option<Answer>]) -> World {
        let follower = Follower::new(agents.len(), Rng::new(1));
        World { follower, now: Time::ZERO + Duration::from_secs(1000), agents: agents.to_vec() }
    }

    /// Advances the time, and returns the listed instances. Doubted instances have a `?`.
    fn pass(&mut self, time: Duration) -> String {
        let end = self.now + time;
        while self.now <= end {
            match self.follower.step(self.now) {
                Step::Wait(until) => self.now = until,
                Step::Ask(agent, question) => self.ask(agent, question),
            }
        }
        let list = self.follower.list();
        let name = |i: &Instance| i.id.clone() + if i.is_doubted { "?" } else { "" };
        list.iter().map(|instance| name(instance)).collect::<Vec<_>>().join(" ")
    }

    fn ask(&mut self, agent: usize, question: Query) {
        let Some(mut answer) = self.agents[agent].clone() else {
            self.now += Duration::from_millis(1);
            return self.follower.failed(self.now);
        };
        if let Query::Working { index, wait } = question {
            answer.instances.retain(|(_, word)| *word == Health::Works);
            self.now += if index == answer.index { wait } else { Duration::from_millis(1) };
        }
        self.follower.answered(self.now, answer);
    }

    fn soon(&mut self) -> String {
        self.pass(PACE * 4)
    }
}

#[test]
fn removals_are_trusted_while_most_instances_are_listed() {
    let mut world = World::new(&[knows(1, "a b c d", &[])]);
    assert_eq!(world.soon(), "a b c d");
    assert!(world.follower.is_ready());
    world.agents[0] = knows(2, "a b c", &[]);
    assert_eq!(world.soon(), "a b c", "one was deregistered");
    world.agents[0] = knows(3, "e f g", &[]);
    assert_eq!(world.soon(), "e f g", "all were replaced");
    world.agents[0] = knows(4, "e", &[("f g", Health::Fails)]);
    assert_eq!(world.soon(), "e", "their own checks are believed always");
    world.agents[0] = knows(5, "", &[("e f g", Health::Fails)]);
    assert_eq!(world.soon(), "");
}

#[test]
fn a_registry_that_lost_its_state_removes_no_instance() {
    let mut world = World::new(&[knows(100, "a b c d", &[])]);
    world.soon();
    world.agents[0] = knows(1, "", &[]);
    assert_eq!(world.soon(), "a? b? c? d?");
    world.agents[0] = knows(2, "b", &[]);
    assert_eq!(world.pass(DOUBT_MAX / 2), "a? b c? d?");
    world.agents[0] = knows(3, "b c", &[]);
    assert_eq!(world.pass(DOUBT_MAX / 4), "a? b c d?", "half of them are no proof against others");
    world.agents[0] = knows(4, "b c d", &[]);
    assert_eq!(world.pass(DOUBT_MAX / 2), "b c d", "it had time to register again");
}

#[test]
fn many_unreachable_hosts_are_kept_but_a_single_one_is_removed() {
    let mut world = World::new(&[knows(1, "a b c d", &[])]);
    world.soon();
    world.agents[0] = knows(2, "a b c", &[("d", Health::Silence)]);
    assert_eq!(world.soon(), "a b c");
    world.agents[0] = knows(3, "a", &[("b c", Health::Silence)]);
    assert_eq!(world.soon(), "a b? c?");
}

#[test]
fn a_partial_response_adds_instances_but_removes_none() {
    let mut world = World::new(&[knows(1, "a b c", &[])]);
    world.soon();
    let partial = Answer { is_partial: true, ..knows(2, "d", &[]).unwrap() };
    world.agents[0] = Some(partial);
    assert_eq!(world.pass(DOUBT_MAX * 2), "a? b? c? d");
    world.agents[0] = knows(3, "b c d", &[]);
    assert_eq!(world.soon(), "b c d", "who knows all is believed at once");
}

#[test]
fn an_agent_with_a_partial_view_is_queried_again_soon() {
    let partial = |ids| Answer { is_partial: true, ..knows(1, ids, &[]).unwrap() };
    let mut world = World::new(&[Some(partial(""))]);
    world.soon();
    assert!(!world.follower.is_ready(), "there may be others");
    world.agents[0] = knows(1, "", &[]);
    world.pass(Duration::from_secs(2));
    assert!(world.follower.is_ready(), "the service has no instances");
    let mut world = World::new(&[Some(partial("a"))]);
    assert_eq!((world.soon(), world.follower.is_ready()), ("a".to_owned(), true));
}

#[test]
fn another_agent_that_knows_more_ends_the_doubt() {
    let mut world = World::new(&[knows(1, "a b c", &[]), knows(7, "a b c", &[])]);
    world.soon();
    world.agents[0] = knows(2, "", &[]);
    assert_eq!(world.soon(), "a b c");
}

#[test]
fn a_doubted_instance_is_removed_when_a_call_fails() {
    let mut world = World::new(&[knows(1, "a b c", &[])]);
    world.soon();
    world.agents[0] = knows(2, "", &[]);
    assert_eq!(world.soon(), "a? b? c?");
    let list = world.follower.list();
    list.calls(&list[1]).unwrap().fail(world.now);
    assert_eq!(world.pass(Duration::from_secs(20)), "a? c?");
}

#[test]
fn instances_are_kept_while_the_registry_is_unreachable() {
    let mut world = World::new(&[knows(1, "a b c", &[]), None]);
    world.soon();
    world.agents[0] = None;
    assert_eq!(world.pass(Duration::from_secs(100_000)), "a b c");
    assert!(world.follower.is_alone());
    world.agents[1] = knows(9, "a b", &[]);
    assert_eq!(world.pass(Duration::from_secs(20)), "a b");
    assert!(!world.follower.is_alone());
}

#[test]
fn saved_instances_are_used_until_an_agent_responds() {
    let mut world = World::new(&[None]);
    let saved = instances("a b c", Health::Works).into_iter().map(|(instance, _)| instance);
    world.follower.remember(world.now, saved.collect());
    assert_eq!(world.pass(Duration::from_secs(1000)), "a? b? c?");
    assert!(!world.follower.is_ready());
    world.agents[0] = knows(1, "b c d", &[]);
    assert_eq!(world.pass(Duration::from_secs(20)), "b c d");
}
