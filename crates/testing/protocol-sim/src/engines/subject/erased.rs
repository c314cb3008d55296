//! Type-erased subjects and engines, so that the simulator is compiled once and not once for each
//! engine.

use super::{Observation, Properties, Subject};
use crate::engines::change::Members;
use crate::engines::disk::Durable;
use crate::engines::explore::Mixer;
use crate::engines::fallback::QuorumInForce;
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, Output};
use std::hash::Hash;
use std::ops::Deref;
use std::rc::Rc;
use trace::view::RoleView;

/// Any subject. It dereferences to the methods of [`Subject`] that take no engine.
pub(crate) struct AnySubject {
    pub(crate) properties: Properties,
    subject: Rc<dyn Subject>,
    recover: Box<Recover>,
}

type Recover = dyn Fn(NodeId, &Durable, Time, &mut Rng, &mut Vec<Output>) -> AnyEngine;

impl AnySubject {
    /// Wraps a subject for seeded runs. Such runs never hash an engine.
    pub(crate) fn new<S: Subject>(subject: S) -> AnySubject {
        AnySubject::with_hash(subject, |_, _| unreachable!("only an exploration hashes engines"))
    }

    /// A subject for explorations.
    pub(crate) fn hashable<S: Subject<Engine: Hash>>(subject: S) -> AnySubject {
        AnySubject::with_hash(subject, Hash::hash)
    }

    fn with_hash<S: Subject>(subject: S, hash: fn(&S::Engine, &mut Mixer)) -> AnySubject {
        let subject = Rc::new(subject);
        AnySubject {
            properties: S::properties(),
            subject: subject.clone(),
            recover: Box::new(move |node, durable, now, rng, out| {
                let engine = S::recover(&subject, node, durable, now, rng, out);
                Box::new(Typed { subject: Rc::clone(&subject), engine, hash })
            }),
        }
    }

    /// See [`Subject::recover`].
    pub(crate) fn recover(
        &self,
        node: NodeId,
        durable: &Durable,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> AnyEngine {
        (self.recover)(node, durable, now, rng, out)
    }
}

impl Deref for AnySubject {
    type Target = dyn Subject;

    fn deref(&self) -> &dyn Subject {
        &*self.subject
    }
}

/// The engine of any subject.
pub(crate) type AnyEngine = Box<dyn RunningEngine>;

/// An engine, with the methods of [`Subject`] that take one.
pub(crate) trait RunningEngine: Machine<Input = Input, Output = Output> {
    fn may_reconfigure(&self, target: &Members) -> bool;
    fn quorum_in_force(&self) -> Option<QuorumInForce>;
    fn has_withdrawn(&mut self) -> bool;
    fn state_replaced(&mut self, change: Option<(Zxid, Members)>);
    fn reset_rng(&mut self, node: NodeId);
    fn observe(&self) -> Option<Observation>;
    fn view(&self) -> RoleView;
    fn hash(&self, mixer: &mut Mixer);
    fn duplicate(&self) -> AnyEngine;
}

impl Clone for AnyEngine {
    fn clone(&self) -> AnyEngine {
        self.duplicate()
    }
}

struct Typed<S: Subject> {
    subject: Rc<S>,
    engine: S::Engine,
    hash: fn(&S::Engine, &mut Mixer),
}

impl<S: Subject> Machine for Typed<S> {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        self.engine.handle(now, input, out);
    }

    fn deadline(&self) -> Option<Time> {
        self.engine.deadline()
    }
}

impl<S: Subject> RunningEngine for Typed<S> {
    fn may_reconfigure(&self, target: &Members) -> bool {
        self.subject.may_reconfigure(&self.engine, target)
    }

    fn quorum_in_force(&self) -> Option<QuorumInForce> {
        self.subject.quorum_in_force(&self.engine)
    }

    fn has_withdrawn(&mut self) -> bool {
        S::has_withdrawn(&mut self.engine)
    }

    fn state_replaced(&mut self, change: Option<(Zxid, Members)>) {
        self.subject.state_replaced(&mut self.engine, change);
    }

    fn reset_rng(&mut self, node: NodeId) {
        self.subject.reset_rng(node, &mut self.engine);
    }

    fn observe(&self) -> Option<Observation> {
        self.subject.observe(&self.engine)
    }

    fn view(&self) -> RoleView {
        self.subject.view(&self.engine)
    }

    fn hash(&self, mixer: &mut Mixer) {
        (self.hash)(&self.engine, mixer);
    }

    fn duplicate(&self) -> AnyEngine {
        let (subject, engine) = (Rc::clone(&self.subject), self.engine.clone());
        Box::new(Typed { subject, engine, hash: self.hash })
    }
}
